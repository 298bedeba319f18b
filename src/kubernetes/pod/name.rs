//! The name of a pod, split into StatefulSet and ordinal.

use std::fmt;
use std::str::FromStr;

/// The name of a pod of a StatefulSet: `<stateful-set>-<ordinal>` (Kubernetes, "StatefulSets": ordinal index).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PodName {
    stateful_set: String,
    /// Counted from `.spec.ordinals.start`, which is not always 0.
    ordinal: u32,
}

/// `.spec.replicas` and `.spec.ordinals.start` are int32 (k8s.io/api/apps/v1).
pub const MAX_ORDINAL: u32 = i32::MAX as u32;

impl PodName {
    pub fn new(stateful_set: &str, ordinal: u32) -> Self {
        Self { stateful_set: stateful_set.to_owned(), ordinal }
    }

    pub fn stateful_set(&self) -> &str {
        &self.stateful_set
    }

    pub fn ordinal(&self) -> u32 {
        self.ordinal
    }
}

/// Whether Kubernetes accepts this as an object name (RFC 1123 subdomain; apimachinery `validation.go`).
pub fn is_dns_name(name: &str) -> bool {
    !name.is_empty() && name.len() <= 253 && name.split('.').all(is_dns_label)
}

fn is_dns_label(label: &str) -> bool {
    let is_alphanumeric = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    label.len() <= 63
        && label.starts_with(is_alphanumeric)
        && label.ends_with(is_alphanumeric)
        && label.chars().all(|c| is_alphanumeric(c) || c == '-')
}

impl FromStr for PodName {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let error = |problem| format!("pod name {:?}{problem}", name.chars().take(253).collect::<String>());
        if !is_dns_name(name) {
            return Err(error(" is not a DNS name, expected at most 253 lower-case letters, digits, '-' and '.'"));
        }
        let (stateful_set, digits) = name.rsplit_once('-').unwrap_or_default();
        let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
        // A StatefulSet writes ordinals without leading zeros, so "kafka-007" is not one of its pods.
        let is_padded = digits.len() > 1 && digits.starts_with('0');
        if stateful_set.is_empty() || !is_number || is_padded {
            return Err(error(" has no ordinal, expected <stateful-set>-<ordinal>"));
        }
        let ordinal = digits.parse::<u32>().ok().filter(|ordinal| *ordinal <= MAX_ORDINAL);
        let ordinal = ordinal.ok_or_else(|| error(": ordinal is greater than 2147483647"))?;
        Ok(Self::new(stateful_set, ordinal))
    }
}

impl fmt::Display for PodName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.stateful_set, self.ordinal)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_is_split_at_the_last_hyphen() {
        let name: PodName = "kafka-controller-12".parse().unwrap();
        assert_eq!((name.stateful_set(), name.ordinal()), ("kafka-controller", 12));
        assert_eq!(name.to_string(), "kafka-controller-12");
    }

    #[test]
    fn invalid_name_is_reported_with_the_expected_form() {
        let check = |input: &str, want: &str| {
            assert_eq!(input.parse::<PodName>().unwrap_err(), want);
        };
        check("kafka", r#"pod name "kafka" has no ordinal, expected <stateful-set>-<ordinal>"#);
        check("kafka-x", r#"pod name "kafka-x" has no ordinal, expected <stateful-set>-<ordinal>"#);
        check("kafka-01", r#"pod name "kafka-01" has no ordinal, expected <stateful-set>-<ordinal>"#);
        check("kafka-4294967296", r#"pod name "kafka-4294967296": ordinal is greater than 2147483647"#);
        check("kafka-2147483648", r#"pod name "kafka-2147483648": ordinal is greater than 2147483647"#);
        for name in ["", "-0", "Kafka-0", "kafka-\u{661}", "kafka-0\n", "kafka/../-0"] {
            let error = name.parse::<PodName>().unwrap_err();
            assert!(error.contains("is not a DNS name"), "{name:?}: {error}");
        }
    }
}
