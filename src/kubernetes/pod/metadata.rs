//! The metadata of a pod from the Kubernetes downward API.
//!
//! It comes from environment variables and from the files of a mounted volume. If both contain a value, the values
//! must be equal: one of them would be outdated, and it is unknown which one.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::base::{Reason, ReportedError};
use crate::kubernetes::pod::name::PodName;

/// The metadata of one pod. Only the name is always present: outside Kubernetes there is no namespace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodMetadata {
    pub name: PodName,
    pub namespace: Option<String>,
    /// `status.podIP`.
    pub ip: Option<IpAddr>,
    /// `status.hostIP`.
    pub host_ip: Option<IpAddr>,
    /// `spec.nodeName`.
    pub node_name: Option<String>,
    /// The zone of the pod's machine, from the pod's label or else from the webhook's annotation.
    pub zone: Option<String>,
}

/// Not `HOST_IP`: many manifests have that variable, and `init` gets those that Kafka's properties refer to.
pub const HOST_IP_VARIABLE: &str = "POD_HOST_IP";

/// Combines the environment with the files in the folder of the downward API. `files` has their content by name.
pub fn parse_pod_metadata(
    environment: &BTreeMap<String, String>,
    folder: &str,
    files: &BTreeMap<String, String>,
) -> Result<PodMetadata, ReportedError> {
    let invalid = |message: String| ReportedError::new(Reason::PodMetadataInvalid, message);
    let trimmed = |values: &BTreeMap<String, String>, key: &str| {
        values.get(key).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
    };
    let read_value = |variable: &str, file: &str| match (trimmed(environment, variable), trimmed(files, file)) {
        (Some(a), Some(b)) if a != b => Err(invalid(format!(
            "{variable} is {a:?}, but {folder}/{file} contains {b:?}: use the same value in both, or set only one"
        ))),
        (a, b) => Ok(a.or(b)),
    };
    let name = read_value("POD_NAME", "name")?.ok_or_else(|| {
        let wanted = "set it to the pod's name, <stateful-set>-<ordinal>";
        invalid(format!("POD_NAME is not set, and there is no file {folder}/name: {wanted}"))
    })?;
    let read_ip = |variable: &str, file: &str| {
        let Some(text) = read_value(variable, file)? else { return Ok(None) };
        text.parse::<IpAddr>().map(Some).map_err(|_| {
            let is_in_environment = trimmed(environment, variable).is_some();
            let origin = if is_in_environment { variable.to_owned() } else { format!("{folder}/{file}") };
            invalid(format!("{origin}: {text:?} is not an IP address"))
        })
    };
    Ok(PodMetadata {
        name: name.parse::<PodName>().map_err(|error| invalid(format!("POD_NAME: {error}")))?,
        namespace: read_value("POD_NAMESPACE", "namespace")?,
        ip: read_ip("POD_IP", "ip")?,
        host_ip: read_ip(HOST_IP_VARIABLE, "host-ip")?,
        node_name: read_value("NODE_NAME", "node")?,
        zone: read_value("POD_ZONE", "zone")?.or_else(|| trimmed(environment, "NODE_ZONE")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_pairs(environment: &[(&str, &str)], files: &[(&str, &str)]) -> Result<PodMetadata, ReportedError> {
        let map = |pairs: &[(&str, &str)]| {
            pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
        };
        parse_pod_metadata(&map(environment), "/etc/podinfo", &map(files))
    }

    #[test]
    fn environment_and_files_are_combined() {
        let found = parse_pairs(
            &[("POD_NAME", "kafka-1"), ("POD_IP", "10.1.2.3")],
            &[("namespace", "prod\n"), ("name", "kafka-1"), ("zone", "eu-1a")],
        )
        .unwrap();
        assert_eq!(found.name.to_string(), "kafka-1");
        assert_eq!(found.namespace.as_deref(), Some("prod"));
        assert_eq!(found.zone.as_deref(), Some("eu-1a"));
        assert_eq!(found.ip, Some("10.1.2.3".parse().unwrap()));
    }

    #[test]
    fn missing_and_invalid_values_are_reported() {
        let check = |environment: &[(&str, &str)], files: &[(&str, &str)], want: &str| {
            let error = parse_pairs(environment, files).unwrap_err();
            assert_eq!(error.to_string(), want);
        };
        check(
            &[],
            &[],
            "POD_NAME is not set, and there is no file /etc/podinfo/name: set it to the pod's name, \
             <stateful-set>-<ordinal>",
        );
        check(
            &[("POD_NAME", "kafka")],
            &[],
            r#"POD_NAME: pod name "kafka" has no ordinal, expected <stateful-set>-<ordinal>"#,
        );
        check(&[("POD_NAME", "kafka-0"), ("POD_IP", "ten")], &[], r#"POD_IP: "ten" is not an IP address"#);
        check(&[("POD_NAME", "kafka-0")], &[("ip", "ten")], r#"/etc/podinfo/ip: "ten" is not an IP address"#);
        check(
            &[("POD_NAME", "kafka-0")],
            &[("name", "kafka-1")],
            r#"POD_NAME is "kafka-0", but /etc/podinfo/name contains "kafka-1": use the same value in both, or set only one"#,
        );
    }
}
