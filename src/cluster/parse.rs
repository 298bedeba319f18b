//! Parses a settings file to a cluster, or to all findings in it.

use schemars::schema_for;
use serde_json::Value as Json;

use crate::base::yaml::{TextPosition, YamlNode, YamlValue};
use crate::cluster::finding::{SettingsError, SettingsFinding};
use crate::cluster::model::Cluster;
use crate::cluster::schema_check::UnknownKeys;
use crate::cluster::settings::ClusterSettings;
use crate::cluster::{migration, schema_check, settings_tree, validate};

/// The JSON schema of the settings (draft 2020-12).
pub fn settings_schema() -> Json {
    schema_for!(ClusterSettings).to_value()
}

/// Parses and validates the settings; `file` is their name in messages.
pub fn parse_settings(file: &str, bytes: &[u8]) -> Result<Cluster, SettingsError> {
    let text = settings_tree::decode_settings(bytes).map_err(|finding| SettingsError::new(file, "", vec![finding]))?;
    let invalid = |findings| SettingsError::new(file, &text, findings);
    let mut root = settings_tree::parse_text(&text).map_err(|finding| invalid(vec![finding]))?;
    let migrated = migration::migrate(&text, &mut root).map_err(|finding| invalid(vec![finding]))?;
    let findings = schema_check::check(&root, &settings_schema());
    if !findings.is_empty() {
        return Err(invalid(findings));
    }
    // A tree that matches the schema is expected to deserialize. If it does not, serde's message is reported. The
    // limits of the tree also apply here, because the text has the same values and serde-saphyr's own limits (`Budget`: depth
    // 64, a million nodes) are higher.
    let options = serde_saphyr::options! { strict_booleans: true, with_snippet: false };
    let settings: ClusterSettings = serde_saphyr::from_str_with_options(&migrated, options).map_err(|error| {
        let position = error.location().map_or(TextPosition::START, |at| {
            TextPosition::new(usize::try_from(at.line()).unwrap_or(1), usize::try_from(at.column()).unwrap_or(1))
        });
        invalid(vec![SettingsFinding::new(position, error.to_string())])
    })?;
    validate::validate(settings, &root).map_err(invalid)
}

/// The settings without the keys that this release does not know, such as those of a later one. A misspelt key
/// counts as the right one, so that its correction is no change. This is only for the comparison with their replacement:
/// no node may run with them.
pub fn parse_known_settings(bytes: &[u8]) -> Option<Cluster> {
    let text = settings_tree::decode_settings(bytes).ok()?;
    let mut root = settings_tree::parse_text(&text).ok()?;
    migration::migrate(&text, &mut root).ok()?;
    let known = render_known(&root, &schema_check::unknown_keys(&root, &settings_schema()));
    parse_settings("", known.as_bytes()).ok()
}

/// YAML in flow style. It is not JSON, in which the release 4.10 would become 4.1.
fn render_known(node: &YamlNode, unknown_keys: &UnknownKeys) -> String {
    let render = |node| render_known(node, unknown_keys);
    match &node.kind {
        YamlValue::Scalar { text, .. } if node.value().is_string() => Json::from(text.as_str()).to_string(),
        YamlValue::Scalar { text, .. } => text.clone(),
        YamlValue::Sequence(items) => format!("[{}]", Vec::from_iter(items.iter().map(render)).join(", ")),
        YamlValue::Mapping(entries) => {
            let rendered = entries.iter().filter_map(|entry| {
                let key = unknown_keys.get(&entry.position).map_or(Some(&entry.key), Option::as_ref)?;
                Some(format!("{}: {}", Json::from(key.as_str()), render(&entry.value)))
            });
            format!("{{{}}}", Vec::from_iter(rendered).join(", "))
        }
    }
}

/// The most bytes of memory for settings with this text. A value takes up to 256 bytes more than its text. A brace can
/// begin a calculation with a list for each of its terms, or a certificate, which takes more than a kilobyte with its
/// defaults. Without braces, a certificate has at least two lines.
pub fn max_memory_bytes(text: &str) -> usize {
    let bytes_of = |byte: u8| match byte {
        b'{' => 1280,
        b'\n' => 640,
        b',' => 256,
        _ => 4,
    };
    text.bytes().map(bytes_of).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    use crate::cluster::certificate::CertificateConfig;
    use crate::cluster::finding::MAX_FINDINGS;
    use crate::cluster::settings::CertificateSettings;
    use crate::kubernetes::PodMetadata;

    const HEAD: &str = "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: kafka\n\
                        clusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\nkafkaVersion: 4.4.0\n";
    const POOL: &str = "pools:\n- {statefulSet: kafka, roles: [broker, controller], replicas: 3}\n";

    fn findings(yaml: &str) -> Vec<String> {
        match parse_settings("cluster.yaml", yaml.as_bytes()) {
            Ok(_) => Vec::new(),
            Err(found) => {
                let line = |p: &SettingsFinding| format!("{}:{} {}", p.position.line, p.position.column, p.message);
                found.findings.iter().map(line).collect()
            }
        }
    }

    #[test]
    fn minimal_settings_are_valid() {
        let cluster = parse_settings("cluster.yaml", format!("{HEAD}{POOL}").as_bytes()).unwrap();
        let nodes = cluster.nodes(Some("prod"));
        let controller = cluster.controller_listener().unwrap();
        let voters: Vec<String> = nodes
            .iter()
            .map(|node| {
                let (host, port) = cluster.address(node, controller).unwrap();
                format!("{}@{host}:{port}", node.node_id)
            })
            .collect();
        assert_eq!(
            voters,
            [
                "0@kafka-0.kafka.prod.svc.cluster.local:9093",
                "1@kafka-1.kafka.prod.svc.cluster.local:9093",
                "2@kafka-2.kafka.prod.svc.cluster.local:9093"
            ]
        );
        assert_eq!(cluster.certificates["node"].principal(), "User:CN=kafka-node");
    }

    #[test]
    fn known_settings_lack_only_the_unknown_keys() {
        let settings = |[top, pool, certificate]: [&str; 3]| {
            format!(
                "{top}{HEAD}pools:\n- {{{pool}statefulSet: kafka, roles: [broker, controller], replicas: 3}}\n\
                 clusterDomain: no\nnamespace:\ncertificates:\n  node:\n    renewAtPercent: 80\n{certificate}\
                 properties:\n  all:\n    log.cleanup.policy: compact,delete\n    a.b: 4.10\n    c.d: '\"é\\'\n"
            )
        };
        let want = parse_settings("f", settings([""; 3]).as_bytes()).unwrap();
        let later = settings(["later: [{a: 1}]\n", "later: 1, ", "    later:\n      a: 1\n"]);
        assert!(parse_settings("f", later.as_bytes()).is_err());
        assert_eq!(format!("{:?}", parse_known_settings(later.as_bytes()).unwrap()), format!("{want:?}"));
        assert!(parse_known_settings(later.replace("replicas: 3", "replicas: many").as_bytes()).is_none());
    }

    #[test]
    fn a_pool_may_start_at_node_id_1000() {
        let pools = "pools:\n- {statefulSet: kf-broker, roles: [broker], replicas: 2}\n\
                     - {statefulSet: kf-controller, roles: [controller], replicas: 3, nodeIds: {first: 1000}}\n";
        let cluster = parse_settings("f", format!("{HEAD}{pools}").as_bytes()).unwrap();
        let ids: Vec<String> = cluster.nodes(None).iter().map(|node| node.node_id.to_string()).collect();
        assert_eq!(ids, ["0", "1", "1000", "1001", "1002"]);
    }

    #[test]
    fn the_limit_of_replicas_is_for_all_pools() {
        let pools = |replicas: u32| {
            format!(
                "{HEAD}pools:\n\
                 - {{statefulSet: a, roles: [broker, controller], replicas: 9999, nodeIds: {{last: 9999}}}}\n\
                 - {{statefulSet: b, roles: [broker], replicas: {replicas}, nodeIds: {{first: 10000}}}}\n"
            )
        };
        assert_eq!(findings(&pools(1)), [] as [&str; 0]);
        assert_eq!(findings(&pools(2)), ["8:37 the pools have 10001 replicas, expected at most 10000 in total"]);
    }

    #[test]
    fn a_pod_outside_the_pools_is_rejected() {
        let cluster = parse_settings("f", format!("{HEAD}{POOL}").as_bytes()).unwrap();
        let check = |pod: &str, want: &str| {
            let facts = PodMetadata {
                name: pod.parse().unwrap(),
                namespace: None,
                ip: None,
                host_ip: None,
                node_name: None,
                zone: None,
            };
            assert_eq!(cluster.node(&facts).unwrap_err().to_string(), want);
        };
        check(
            "zookeeper-0",
            r#"POD_NAME: pod zookeeper-0 belongs to StatefulSet "zookeeper", but the settings have pools only for kafka"#,
        );
        check(
            "kafka-1000",
            "POD_NAME: pod kafka-1000 has no node id; pool kafka has the node ids 0..999, one for each ordinal",
        );
        check(
            "kafka-3",
            "POD_NAME: controller kafka-3 (node 3) is not among the voters; a static quorum has one voter for each of \
             the pool's `replicas`, so raise `replicas` and restart all other nodes before this controller starts",
        );
    }

    #[test]
    fn all_findings_are_reported_at_once() {
        let yaml = "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: Kafka\nclusterId: ''\n\
                    kafkaVersion: 3.8\nmetadataVersion: 4.0\nquorum: {type: dynamic}\n\
                    pools:\n- {statefulSet: a, roles: [controller], replicas: 3}\n- {statefulSet: b, roles: [controller], replicas: 1}\n\
                    superUsers: [admin]\nproperties: {all: {node.id: 7, num.partitions: 3}}\n\
                    storage: {logDirs: [data]}\ncertificates: {node: {store: pkcs12, keyAlgorithm: ed25519}}\n\
                    agent: {sasl: {mechanism: OAUTHBEARER, username: '', passwordFile: f}}\n";
        let found = findings(yaml);
        for want in [
            r#"3:1 "Kafka" is not a DNS name"#,
            "4:1 ",
            "6:1 ",
            "8:1 no pool has the role broker: add one",
            "10:3 node ids of pools a (0..999) and b (0..999) overlap: change `first` or `last` in `nodeIds`",
            "11:14 invalid principal \"admin\", expected <type>:<name>",
            "12:20 `node.id` cannot be set here; its value comes from `pools[].nodeIds` and the pod's ordinal",
            "13:21 invalid path \"data\", expected an absolute path",
            "14:23 a PKCS12 store needs `storePasswordFile`",
            "14:38 ",
            "15:16 the agent cannot log in with OAUTHBEARER, expected PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512",
            "15:40 the agent's SASL credentials have no user name",
            "7:1 4 controllers form a dynamic quorum: set `initialControllers`",
        ] {
            assert!(found.iter().any(|one| one.starts_with(want)), "{want}\n{found:#?}");
        }
        assert_eq!(found.len(), 13, "{found:#?}");
    }

    #[test]
    fn a_missing_or_malformed_value_is_reported_once() {
        let yaml = format!("{HEAD}{POOL}").replace("name: kafka", "name: ~");
        assert_eq!(findings(&yaml), ["3:7 `name` is empty, expected a string"]);
        let bad_host = format!("{HEAD}{POOL}host: '{{pod'\n");
        assert_eq!(findings(&bad_host), [r#"8:1 template "{pod": '{' is never closed"#], "reported once");
    }

    #[test]
    fn facts_of_a_running_cluster_need_its_id() {
        let without_id = format!("{HEAD}{POOL}").replace("clusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\n", "");
        assert_eq!(findings(&format!("{without_id}quorum: {{type: dynamic}}")), [] as [&str; 0]);
        assert_eq!(findings(&format!("{without_id}clusterId:")), ["7:1 `clusterId` is empty, expected a string"]);
        assert_eq!(
            findings(&format!("{without_id}formed: true")),
            ["7:1 `formed` needs `clusterId`; without a `clusterId`, kraftlet records this value in its own state"]
        );
    }

    #[test]
    fn common_mistakes_show_the_right_form() {
        for (line, want) in [
            ("quorum: dynamic", "`quorum` is \"dynamic\", expected a mapping, such as {type: dynamic}"),
            ("certificates: {node: {source: signer}}", "expected a mapping, such as {signer: {}}"),
            ("host: {pod}.example.com", "line 8 has a value that begins with {, which needs quotes"),
        ] {
            let found = findings(&format!("{HEAD}{POOL}{line}\n"));
            assert!(found[0].ends_with(want), "{found:?}");
        }
    }

    #[test]
    fn a_template_has_the_values_of_its_node() {
        let cluster = parse_settings("f", format!("{HEAD}{POOL}").as_bytes()).unwrap();
        let facts = PodMetadata {
            name: "kafka-2".parse().unwrap(),
            namespace: None,
            ip: None,
            host_ip: None,
            node_name: Some("worker-7".to_owned()),
            zone: None,
        };
        let node = cluster.node(&facts).unwrap();
        let render = |template: &str| {
            cluster.render(&template.parse().unwrap(), &node).unwrap_or_else(|error| error.to_string())
        };
        assert_eq!(render("{pod} {statefulSet} {ordinal} {nodeId} {name}"), "kafka-2 kafka 2 2 kafka");
        assert_eq!(render("{service}.{clusterDomain} {nodeName}"), "kafka.cluster.local worker-7");
        assert_eq!(
            render("{namespace}"),
            r#"template "{namespace}" needs the namespace: set POD_NAMESPACE, or `namespace` in the settings"#
        );
        assert_eq!(
            render("{podIp}"),
            r#"template "{podIp}" needs POD_IP, which is available only in the pod itself, and only if the variable is set"#
        );
    }

    #[test]
    fn a_host_is_a_dns_name_or_an_address() {
        let address = |host: &str| {
            let yaml = format!("{HEAD}{POOL}host: {host:?}\n");
            let cluster = parse_settings("f", yaml.as_bytes()).unwrap();
            let nodes = cluster.nodes(None);
            cluster.address(&nodes[0], cluster.controller_listener().unwrap()).map_err(|error| error.to_string())
        };
        assert_eq!(address("10.0.0.{nodeId+1}").unwrap(), ("10.0.0.1".to_owned(), 9093));
        assert_eq!(address("[fd00::{nodeId+1}]").unwrap().0, "fd00::1");
        for odd in ["", "a,b", "foo bar", "a@b", "/etc", "x:9", "::", "0.0.0.0", "[kafka]", "b\u{fc}cher"] {
            let error = address(odd).unwrap_err();
            assert!(error.contains("expected a DNS name, or an IP address"), "{odd:?}: {error}");
        }
    }

    #[test]
    fn controllers_and_brokers_need_a_listener() {
        let listeners = "listeners:\n- {name: A, port: 9092, for: [clients]}\n- {name: a, port: 9092, for: [clients], certificate: web}\n";
        assert_eq!(
            findings(&format!("{HEAD}{POOL}{listeners}")),
            [
                "8:1 0 listeners are for brokers, expected exactly one. `listeners` replaces the defaults, so also \
                 list {name: CONTROLLER, port: 9093, for: [controllers]} and {name: INTERNAL, port: 9091, for: \
                 [brokers]}",
                "8:1 no listener is for controllers: add one",
                "10:4 two listeners are called A",
                r#"10:41 no certificate is called "web", expected a name from `certificates`"#,
            ]
        );
    }

    #[test]
    fn initial_controllers_belong_to_pools() {
        let quorum = "quorum:\n  type: dynamic\n  initialControllers:\n  - {nodeId: 0, directoryId: JEXY6aqzQY-32P5TStzaFg}\n  \
                      - {nodeId: 7, directoryId: JEXY6aqzQY-32P5TStzaFg}\n  - {nodeId: 0, directoryId: AAAAAAAAAAAAAAAAAAAAAA}\n";
        let found = findings(&format!("{HEAD}{POOL}{quorum}"));
        assert!(
            found.iter().any(|one| one.starts_with("12:6 no controller of any pool has node id 7; if")),
            "{found:#?}"
        );
        assert!(found.iter().any(|one| one.starts_with("13:17 ")), "{found:#?}");
        let formed = findings(&format!("{HEAD}{POOL}{quorum}formed: true\n"));
        assert!(!formed.iter().any(|one| one.contains("node id 7")), "a removed controller: {formed:#?}");
    }

    /// Every list and map of the settings: what comes before and after its entries, one entry, its name and its
    /// bound. The `#` of an entry is its number.
    const LISTS: &[(&str, &str, &str, &str, usize)] = &[
        ("pools: [", "{statefulSet: a, roles: [broker], replicas: 1},", "]", "pools", 64),
        ("pools: [{roles: [", "broker,", "]}]", "pools[0].roles", 64),
        ("listeners: [", "{name: A, port: 1, for: [clients], certificate: z},", "]", "listeners", 64),
        ("listeners: [{for: [", "clients,", "]}]", "listeners[0].for", 64),
        ("listeners: [{saslMechanisms: [", "PLAIN,", "]}]", "listeners[0].saslMechanisms", 64),
        ("clients: {allow: [", "{namespace: a, serviceAccount: b},", "]}", "clients.allow", 1000),
        ("clients: {allow: [{produce: [", "a,", "]}]}", "clients.allow[0].produce", 1000),
        ("clients: {allow: [{consume: [", "a,", "]}]}", "clients.allow[0].consume", 1000),
        ("clients: {allow: [{groups: [", "a,", "]}]}", "clients.allow[0].groups", 1000),
        ("clients: {allow: [{transactionalIds: [", "a,", "]}]}", "clients.allow[0].transactionalIds", 1000),
        ("clients: {allow: [{manage: [", "a,", "]}]}", "clients.allow[0].manage", 1000),
        ("storage: {logDirs: [", "/a,", "]}", "storage.logDirs", 64),
        ("storage: {formatEmptyDiskOf: [", "a,", "]}", "storage.formatEmptyDiskOf", 1000),
        ("certificates: {", "a#: {lifetime: 1s},", "}", "certificates", 64),
        ("certificates: {a: {names: [", "'{x}',", "]}}", "certificates.a.names", 64),
        ("certificates: {a: {trust: [", "a,", "]}}", "certificates.a.trust", 64),
        ("certificates: {a: {crls: [", "a,", "]}}", "certificates.a.crls", 64),
        ("superUsers: [", "a,", "]", "superUsers", 1000),
        ("scramUsers: [", "{name: a, mechanism: PLAIN, passwordFile: f},", "]", "scramUsers", 1000),
        ("approvals: [", "{resource: a, from: {}, to: {}, expires: a},", "]", "approvals", 1000),
        ("approvals: [{resource: a, to: {}, expires: a, from: {", "a#: x,", "}}]", "approvals[0].from", 100),
        ("approvals: [{resource: a, from: {}, expires: a, to: {", "a#: x,", "}}]", "approvals[0].to", 100),
        ("topics: [", "{name: a#},", "]", "topics", 5000),
        ("topics: [{name: a, config: {", "a#: x,", "}}]", "topics[0].config", 100),
        (
            "quorum: {type: dynamic, initialControllers: [",
            "{nodeId: 7, directoryId: x},",
            "]}",
            "quorum.initialControllers",
            64,
        ),
        ("properties: {all: {", "a#: x,", "}}", "properties.all", 1000),
        ("properties: {broker: {", "a#: x,", "}}", "properties.broker", 1000),
        ("properties: {controller: {", "a#: x,", "}}", "properties.controller", 1000),
        ("properties: {combined: {", "a#: x,", "}}", "properties.combined", 1000),
    ];

    #[test]
    fn a_list_that_is_too_long_is_one_finding() {
        for (before, entry, after, key, most) in LISTS {
            let entries =
                |count: usize| -> String { (0..count).map(|number| entry.replace('#', &number.to_string())).collect() };
            let pools = if before.starts_with("pools") { "" } else { POOL };
            let yaml = |count| format!("{HEAD}{pools}{before}{}{after}\n", entries(count));
            let message = format!("`{key}` has {} entries, expected at most {most}", most + 1);
            let found = findings(&yaml(most + 1));
            assert!(found.iter().any(|one| one.ends_with(&message)), "{message}\n{found:#?}");
            for found in [found, findings(&yaml(2000.max(most + 1000)))] {
                assert!((1..=5).contains(&found.len()), "{key}: {found:#?}");
            }
            let found = findings(&yaml(*most));
            assert!(!found.iter().any(|one| one.contains("entries")), "{key}: {found:#?}");
            assert!(found.len() <= MAX_FINDINGS, "{} of {key}", found.len());
        }
    }

    #[test]
    fn every_list_and_map_has_a_limit() {
        let mut open = vec![settings_schema()];
        let mut found = 0;
        while let Some(one) = open.pop() {
            let is_map = one.get("additionalProperties").is_some_and(Json::is_object);
            for (is_so, keyword) in [(one["type"] == "array", "maxItems"), (is_map, "maxProperties")] {
                found += usize::from(is_so);
                assert!(!is_so || one[keyword].is_u64(), "{one}");
            }
            match one {
                Json::Object(entries) => open.extend(entries.into_iter().map(|(_, value)| value)),
                Json::Array(items) => open.extend(items),
                _ => {}
            }
        }
        assert_eq!(found, LISTS.len());
    }

    #[test]
    fn memory_of_short_values_is_not_underestimated() {
        // Measured: 624 such names in each of 20 ConfigMaps took 40 MiB.
        let name = format!("'{}',", "{1}".repeat(12));
        assert!(max_memory_bytes(&name) > 40 * 1024 * 1024 / (20 * 624));
        // A map can have space for twice as many entries as it has.
        let entry = 2 * size_of::<(String, CertificateSettings)>() + size_of::<(String, CertificateConfig)>();
        for certificate in ["a: {},", "a:\n store: pem\n"] {
            assert!(max_memory_bytes(certificate) > entry, "{certificate}");
        }
    }

    #[test]
    fn findings_in_hostile_settings_are_limited() {
        let certificates: String = (0..64).map(|number| format!("a{number}: {{}},")).collect();
        let unknown: String = (0..8000).map(|number| format!("x{number}: 1\n")).collect();
        let long = "\u{1}".repeat(4000);
        for yaml in [
            format!("{HEAD}{POOL}certificates: {{{certificates}}}\n")
                .replace("name: kafka\n", &format!("name: {:?}\n", "x".repeat(30_000))),
            format!("{HEAD}{POOL}{unknown}"),
            format!("{HEAD}{POOL}superUsers: [{}]\n", format!("{long:?},").replace("\\u{1}", "\\x01").repeat(12)),
            format!("{HEAD}{POOL}certificates: {{{}: {{lifetime: 1s, store: pkcs12}}}}\n", "A".repeat(30_000)),
            format!("{HEAD}{POOL}superUsers: [{}]\n", "a,".repeat(1000)),
        ] {
            let error = parse_settings("f", yaml.as_bytes()).unwrap_err();
            assert!(error.findings.len() <= MAX_FINDINGS, "{}", error.findings.len());
            let bytes: usize = error.findings.iter().map(|one| one.message.len()).sum();
            assert!(bytes < 120_000, "{bytes} bytes in {} problems", error.findings.len());
            assert!(error.to_string().len() < 40_000);
        }
        let many = parse_settings("f", format!("{HEAD}{POOL}{unknown}").as_bytes()).unwrap_err().to_string();
        assert!(many.ends_with("\nf: 81 more like these; the check stopped there"), "{many}");
    }
}
