//! Entries of `topics` in the webhook, in `inject --check` and in `init`, and the files of `scramUsersFolder`.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed unwrap fails the test")]

use kraftlet::cluster::{FollowedUsers, ServerProperties, parse_settings};
use kraftlet::inject::{ManifestInputs, check_files};
use kraftlet::operations::declarations::MountedUsers;
use serde_json::{Value, json};

use crate::settings_changes::{assert_refused, commit, config_map, update};

const DEFECTS: [(&str, &str); 11] = [
    ("{name: a, partitions: 86400000}", "want at most 10000"),
    ("{name: 'a b'}", "the name is invalid"),
    ("{name: '..'}", "the name is invalid"),
    ("{name: a}, {name: a}", "two entries"),
    ("{name: a.b}, {name: a_b}", "two entries"),
    ("{name: __consumer_offsets}", "Kafka creates this topic itself"),
    ("{name: a, partitions: 0}", "below 1"),
    ("{name: a, replicationFactor: 4}", "at most the 3 brokers"),
    ("{name: a, config: {log.retention.ms: 1}}", "did you mean retention.ms?"),
    ("{name: a, config: {retention.ms: 7d}}", "want a whole number from -1"),
    ("{name: a, config: {message.format.version: '3.0'}}", "have no config"),
];

#[tokio::test]
async fn only_an_added_or_changed_entry_is_refused() {
    for (entries, want) in DEFECTS {
        let settings = format!("topics: [{entries}]");
        assert_refused("", &settings, want).await;
        assert!(update(&Value::Null, &config_map(&settings), None).await.unwrap_err().contains(want));

        commit(&settings, &format!("topics: [{entries}, {{name: other}}]")).await.unwrap();
        commit(&settings, "").await.unwrap();
    }
    assert_refused("topics: [{name: a}]", "topics: [{name: a}, {name: a}]", "two entries").await;
    commit("", "topics: [{name: a, partitions: 6, replicationFactor: 3, config: {cleanup.policy: 'compact, delete'}}]")
        .await
        .unwrap();
}

#[test]
fn check_refuses_entries_that_stop_no_node() {
    for (entries, want) in DEFECTS {
        let mut manifest = config_map(&format!("topics: [{entries}]"));
        parse_settings("", manifest["data"]["cluster.yaml"].as_str().unwrap().as_bytes()).unwrap();

        manifest["apiVersion"] = json!("v1");
        manifest["kind"] = json!("ConfigMap");
        let refusals = check_files(&[&manifest.to_string()], &ManifestInputs::default()).remove(0).unwrap_err();
        assert!(refusals[0].to_string().contains(want), "{refusals:?}");
    }
}

#[tokio::test]
async fn value_that_keeps_less_gets_a_warning() {
    for (old, new, want) in [
        ("retention.ms: 2", "retention.ms: 1", true),
        ("retention.ms: 1", "retention.ms: -1", false),
        ("retention.bytes: -1", "retention.bytes: 1", true),
        ("cleanup.policy: delete", "cleanup.policy: compact", true),
        ("cleanup.policy: compact", "cleanup.policy: delete", true),
        ("cleanup.policy: 'compact,delete'", "cleanup.policy: compact", false),
        ("remote.storage.enable: true", "remote.storage.enable: false", true),
        ("segment.ms: 2", "segment.ms: 1", false),
    ] {
        let [old, new] = [old, new].map(|config| format!("topics: [{{name: a, config: {{{config}}}}}]"));
        assert_eq!(commit(&old, &new).await.unwrap().concat().contains("DELETES records"), want, "{new}");
    }
}

#[test]
fn folder_that_is_no_list_of_users_changes_nothing() {
    for (files, want) in
        [(&[][..], "empty or missing"), (&[("username", &b"app"[..]), ("password", b"x")], "the key username")]
    {
        assert!(MountedUsers::new(files).err().unwrap().contains(want));
    }
}

#[test]
fn users_of_nodes_are_protected_even_if_unseen() {
    let protected = |protocol: &str| {
        let settings = config_map(&format!(
            "scramUsersFolder: /users\nsuperUsers: ['User:admin', 'User:agent']\n\
             scramUsers: [{{name: node, mechanism: SCRAM-SHA-512, passwordFile: /node}}]\n\
             agent: {{sasl: {{mechanism: PLAIN, username: agent, passwordFile: /agent}}}}\n\
             listeners: [{{name: C, port: 1, for: [controllers]}}, {{name: B, port: 2, for: [brokers], {protocol}}}]"
        ));
        let cluster = parse_settings("", settings["data"]["cluster.yaml"].as_str().unwrap().as_bytes()).unwrap();
        let users = FollowedUsers::of(&cluster, &cluster.nodes(Some("prod"))[0], &ServerProperties::default()).unwrap();
        Vec::from_iter(users.of_nodes)
    };
    assert_eq!(protected("securityProtocol: SSL"), ["agent"]);
    assert_eq!(protected("securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-512]"), ["admin", "agent", "node"]);
}
