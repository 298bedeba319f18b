//! Compares the values of configs as Kafka parses them.

/// Whether Kafka reads both texts as the same number, boolean or list (`ConfigDef.parseType`).
pub fn is_same_value(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(str::trim);
    if let (Ok(one), Ok(other)) = (one.parse::<i64>(), other.parse::<i64>()) {
        return one == other;
    }
    if let (Ok(one), Ok(other)) = (one.parse::<f64>(), other.parse::<f64>()) {
        return one.total_cmp(&other).is_eq();
    }
    if one.to_lowercase().parse::<bool>().is_ok() {
        return one.eq_ignore_ascii_case(other);
    }
    one.split(',').map(str::trim).eq(other.split(',').map(str::trim))
}
