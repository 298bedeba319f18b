//! Splits a list response into its objects while it is received, so that only one object is in memory.

use serde::Deserialize;

#[derive(Debug, Default)]
pub(crate) struct ListSplitter {
    max_object_bytes: usize,
    depth: usize,
    state: JsonStringState,
    is_in_items: bool,
    object: Vec<u8>,
    rest: Vec<u8>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ListMeta {
    /// The version from which a watch can continue.
    pub resource_version: String,
    /// The token of the next page; empty on the last one.
    pub r#continue: String,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum JsonStringState {
    #[default]
    Outside,
    Inside,
    Escaped,
}

/// The depth inside `{"items": [`.
const LIST_DEPTH: usize = 2;

/// A list without its objects: kind, version and the token of the next page.
const MAX_REST_BYTES: usize = 16 * 1024;

impl ListSplitter {
    pub(crate) fn new(max_object_bytes: usize) -> Self {
        Self { max_object_bytes, ..Self::default() }
    }

    /// Adds the next bytes of the list, and passes each completed object to `take`. One that is too large is cut off
    /// after one byte more than allowed.
    pub(crate) fn push<E>(&mut self, bytes: &[u8], mut take: impl FnMut(&[u8]) -> Result<(), E>) -> Result<(), E> {
        for byte in bytes {
            let previous_depth = self.depth;
            self.step(*byte);
            let is_between_objects = self.is_in_items && previous_depth == LIST_DEPTH;
            if self.is_in_items && self.depth.max(previous_depth) > LIST_DEPTH {
                if self.object.len() <= self.max_object_bytes {
                    self.object.push(*byte);
                }
                if self.depth == LIST_DEPTH {
                    take(&std::mem::take(&mut self.object))?;
                }
            } else if !is_between_objects && self.rest.len() < MAX_REST_BYTES {
                self.rest.push(*byte);
            }
        }
        Ok(())
    }

    pub(crate) fn buffered_bytes(&self) -> usize {
        self.object.len()
    }

    /// Returns the metadata of the list. Must be called after its last byte.
    pub(crate) fn finish(&self) -> Result<ListMeta, serde_json::Error> {
        #[derive(Deserialize)]
        struct ListEnvelope {
            #[serde(default)]
            metadata: ListMeta,
        }
        serde_json::from_slice::<ListEnvelope>(&self.rest).map(|list| list.metadata)
    }

    fn step(&mut self, byte: u8) {
        match (self.state, byte) {
            (JsonStringState::Escaped, _) | (JsonStringState::Outside, b'"') => self.state = JsonStringState::Inside,
            (JsonStringState::Inside, b'\\') => self.state = JsonStringState::Escaped,
            (JsonStringState::Inside, b'"') => self.state = JsonStringState::Outside,
            (JsonStringState::Outside, b'{' | b'[') => {
                self.depth += 1;
                // The array of objects is the only one at this depth.
                if self.depth == LIST_DEPTH {
                    self.is_in_items = byte == b'[';
                }
            }
            (JsonStringState::Outside, b'}' | b']') => {
                self.depth = self.depth.saturating_sub(1);
                self.is_in_items &= self.depth >= LIST_DEPTH;
            }
            (JsonStringState::Inside | JsonStringState::Outside, _) => {}
        }
    }
}

/// Finds namespace and name in the beginning of an object: `metadata` begins with them.
pub(crate) fn object_name(beginning: &[u8]) -> String {
    let text = String::from_utf8_lossy(beginning.get(..1024).unwrap_or(beginning));
    let field = |name: &str| {
        let value = text.split_once(&format!("\"{name}\":\"")).and_then(|(_, rest)| rest.split_once('"'));
        value.map_or("?", |(value, _)| value).to_owned()
    };
    format!("{}/{}", field("namespace"), field("name"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the objects, too large ones in angle brackets, and the metadata.
    fn split(list: &str, chunk: usize) -> (Vec<String>, ListMeta) {
        let (mut items, mut objects) = (ListSplitter::new(24), Vec::new());
        for bytes in list.as_bytes().chunks(chunk) {
            let take = |json: &[u8]| {
                let text = String::from_utf8_lossy(json);
                objects.push(if json.len() > 24 { format!("<{text}>") } else { text.into_owned() });
                Ok::<_, std::convert::Infallible>(())
            };
            items.push(bytes, take).unwrap();
            assert!(items.buffered_bytes() <= 25);
        }
        (objects, items.finish().unwrap())
    }

    #[test]
    fn lists_are_split_at_any_chunk_size() {
        let check = |list: &str, objects: &[&str], version: &str, next: &str| {
            for chunk in [1, 2, 7, 1000] {
                let (found, meta) = split(list, chunk);
                assert_eq!(found, objects, "{list}");
                assert_eq!((meta.resource_version.as_str(), meta.r#continue.as_str()), (version, next));
            }
        };
        check(r#"{"metadata":{},"items":[]}"#, &[], "", "");
        check(r#"{"kind":"List","items":null}"#, &[], "", "");
        check(
            r#"{"kind":"PodList","metadata":{"resourceVersion":"7","continue":"a[{"},"items":[{"a":1}, {"b":[{}]}]}"#,
            &[r#"{"a":1}"#, r#"{"b":[{}]}"#],
            "7",
            "a[{",
        );
        // Lists of custom resources, such as those of cert-manager, are sorted by key.
        check(
            r#"{"items":[{"a":"]}\\\"}"},{}],"metadata":{"resourceVersion":"8"}}"#,
            &[r#"{"a":"]}\\\"}"}"#, "{}"],
            "8",
            "",
        );
        check(
            r#"{"items":[{"a":"0123456789012345678901234567"},{"b":2}]}"#,
            &[r#"<{"a":"0123456789012345678>"#, r#"{"b":2}"#],
            "",
            "",
        );
    }

    #[test]
    fn name_is_found_in_a_truncated_object() {
        let check = |json: &str, want: &str| assert_eq!(object_name(json.as_bytes()), want);
        check(r#"{"metadata":{"name":"req-x","generateName":"req-","namespace":"prod","annot"#, "prod/req-x");
        check(r#"{"a":"#, "?/?");
    }
}
