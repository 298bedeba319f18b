//! Estimates the memory of a parsed AdmissionReview from its bytes, before it is parsed.

/// The first node of an object, which has space for eleven keys and values (`BTreeMap` of `serde_json::Value`), and
/// the strings of its first key and value, which the allocator rounds up.
const OBJECT_BYTES: usize = 768;

/// A further value: its share of a half-full node or of a list that has just doubled, and its strings, rounded up.
const VALUE_BYTES: usize = 192;

/// An upper bound for the memory of the parsed value, its strings and containers. It holds for any bytes.
pub(crate) fn estimate_json(json: &[u8]) -> usize {
    let mut estimated_bytes = json.len();
    let mut rest = json;
    while let Some((byte, after)) = rest.split_first() {
        rest = after;
        estimated_bytes += match byte {
            b'"' => {
                rest = skip_string(rest);
                0
            }
            // An empty object has no node. Managed fields have hundreds of them.
            b'{' if rest.first() != Some(&b'}') => OBJECT_BYTES,
            b'{' | b'[' | b',' => VALUE_BYTES,
            _ => 0,
        };
    }
    estimated_bytes
}

/// The bytes after the string in which `json` begins. Most of an AdmissionReview is strings: only this loop reads them.
fn skip_string(mut json: &[u8]) -> &[u8] {
    while let Some(at) = json.iter().position(|byte| matches!(byte, b'"' | b'\\')) {
        let is_end = json.get(at) == Some(&b'"');
        // A backslash escapes the next byte.
        json = json.get(at + if is_end { 1 } else { 2 }..).unwrap_or_default();
        if is_end {
            return json;
        }
    }
    &[]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn estimate_counts_objects_and_values() {
        let check = |json: &str, want: usize| assert_eq!(estimate_json(json.as_bytes()) - json.len(), want, "{json}");
        check("", 0);
        check("\"{[,\"", 0);
        check(r#""\"{""#, 0);
        check(r#""\\"{"#, OBJECT_BYTES);
        check(r#"{"a":{},"b":[1,2]}"#, OBJECT_BYTES + 4 * VALUE_BYTES);
        check("[[[", 3 * VALUE_BYTES);
        assert!(estimate_json("{\"\":0},".repeat(1000).as_bytes()) > 900_000);
        let value = size_of::<serde_json::Value>();
        assert!(11 * (size_of::<String>() + value) < OBJECT_BYTES - 64 && 2 * value < VALUE_BYTES - 64);
    }
}
