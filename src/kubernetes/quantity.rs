//! The quantities of Kubernetes, in which resources are written.

use serde_json::Value;

/// The JSON pointer to the size in a claim or its template.
pub const STORAGE_REQUEST: &str = "/spec/resources/requests/storage";

/// Empty if the claim has no size.
pub fn requested_storage(claim: &Value) -> &str {
    claim.pointer(STORAGE_REQUEST).and_then(Value::as_str).unwrap_or_default()
}

/// Empty if the claim has no volume.
pub fn claim_capacity(claim: &Value) -> &str {
    claim.pointer("/status/capacity/storage").and_then(Value::as_str).unwrap_or_default()
}

/// In whole bytes, so that `1.2Ti` equals the thousandths in which Kubernetes stores it.
pub fn quantity_bytes(quantity: &str) -> Option<f64> {
    quantity_value(quantity).map(f64::round)
}

/// The value of a quantity such as `512Mi`, `1.5G`, `1e9` or `100m`.
pub(crate) fn quantity_value(quantity: &str) -> Option<f64> {
    const UNITS: [(&str, &str); 6] = [("k", "Ki"), ("M", "Mi"), ("G", "Gi"), ("T", "Ti"), ("P", "Pi"), ("E", "Ei")];
    for (unit, parts) in [('m', 1e3), ('u', 1e6), ('n', 1e9)] {
        if let Some(number) = quantity.strip_suffix(unit) {
            return Some(positive_number(number)? / parts);
        }
    }

    for (exponent, (decimal, binary)) in (1..).zip(UNITS) {
        for (unit, base) in [(decimal, 1000.0_f64), (binary, 1024.0)] {
            if let Some(number) = quantity.strip_suffix(unit) {
                return Some(positive_number(number)? * base.powi(exponent));
            }
        }
    }
    positive_number(quantity)
}

/// `None` unless the text is a finite number above zero.
pub fn positive_number(text: &str) -> Option<f64> {
    text.parse().ok().filter(|number: &f64| number.is_finite() && *number > 0.0)
}
