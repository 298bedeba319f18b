//! Entries of `topics` in the webhook, in `inject --check` and in `init`, and the files of `scramUsersFolder`.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed unwrap fails the test")]

use std::collections::BTreeMap;

use kraftlet::cluster::{FollowedUsers, ServerProperties, parse_settings};
use kraftlet::inject::{ManifestInputs, check_files};
use kraftlet::kafka::ScramMechanism;
use kraftlet::operations::declarations::{MountedUsers, OWN_ITERATIONS, RecordKey, UserPlanner};
use serde_json::{Value, json};

use crate::settings_changes::{assert_refused, commit, config_map, update};

const DEFECTS: [(&str, &str); 17] = [
    ("{name: a, partitions: 86400000}", "expected at most 10000"),
    ("{name: 'a b'}", "the name is invalid"),
    ("{name: '..'}", "the name is invalid"),
    ("{name: a}, {name: a}", "two entries"),
    ("{name: a.b}, {name: a_b}", "two entries"),
    ("{name: __consumer_offsets}", "Kafka creates this topic itself"),
    ("{name: a, partitions: 0}", "below 1"),
    ("{name: a, replicationFactor: 4}", "at most 3 (the number of brokers)"),
    ("{name: a, config: {log.retention.ms: 1}}", "did you mean retention.ms?"),
    ("{name: a, config: {retention.ms: 7d}}", "expected a whole number from -1"),
    ("{name: a, config: {message.format.version: '3.0'}}", "Kafka 4.0 has removed the config"),
    ("{name: a, config: {message.timestamp.difference.max.ms: 1}}", "use message.timestamp.before.max.ms and"),
    ("{name: a, config: {retention.days: 1}}", "have no config"),
    ("{name: a, partitions: -1}", "omit it to use the default"),
    ("{name: a, config: {min.compaction.lag.ms: 2, max.compaction.lag.ms: 1}}", "must not be above max.compaction"),
    ("{name: a, config: {remote.storage.enable: true, cleanup.policy: compact}}", "a compacted topic cannot have"),
    (
        "{name: a, config: {remote.storage.enable: true, retention.ms: 1, local.retention.ms: -1}}",
        "local.retention.ms must",
    ),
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

#[tokio::test]
async fn new_entry_is_checked_with_the_defaults() {
    for (properties, entry, want) in [
        ("", "replicationFactor: 2", Some("min.insync.replicas 2, writes with acks=all fail")),
        ("", "config: {min.insync.replicas: 3}", Some("replication factor of 3")),
        ("min.insync.replicas: 1", "replicationFactor: 2", None),
        ("", "replicationFactor: 2, config: {min.insync.replicas: 1}", None),
        ("", "config: {unclean.leader.election.enable: true}", Some("acknowledged records are lost")),
        ("unclean.leader.election.enable: true", "config: {unclean.leader.election.enable: false}", None),
        ("log.cleaner.max.compaction.lag.ms: 1", "config: {min.compaction.lag.ms: 2}", Some("declare both")),
        ("", "config: {remote.storage.enable: true}", Some("without tiered storage")),
        ("", "config: {confluent.value.schema.validation: false}", Some("unless your image supports it")),
    ] {
        let before = format!("properties: {{all: {{{properties}}}}}");
        let now = format!("{before}\ntopics: [{{name: a, {entry}}}]");
        let about_topics =
            |warnings: Vec<String>| warnings.into_iter().find(|warning| warning.starts_with("topics: a:"));
        for found in [commit(&before, &now).await, update(&Value::Null, &config_map(&now), None).await] {
            let found = about_topics(found.unwrap());
            assert_eq!(found.is_some(), want.is_some(), "{now}: {found:?}");
            assert!(found.zip(want).is_none_or(|(found, want)| found.contains(want)), "{now}");
        }
        let with_other = now.replace("topics: [", "topics: [{name: b}, ");
        assert_eq!(about_topics(commit(&now, &with_other).await.unwrap()), None);
    }
}

#[tokio::test]
async fn unknown_config_of_a_newer_patch_is_only_a_warning() {
    let settings =
        |version: &str, key: &str| format!("kafkaVersion: {version}\ntopics: [{{name: a, config: {{{key}: 1}}}}]");
    for (version, key, is_admitted) in [
        ("4.3.1", "max.decompressed.message.bytes", false),
        ("4.3.2", "max.decompressed.message.bytes", true),
        ("4.3.2", "retention.mss", false),
    ] {
        let result = update(&Value::Null, &config_map(&settings(version, key)), None).await;
        assert_eq!(result.is_ok(), is_admitted, "{version} {key}: {result:?}");
    }
}

#[tokio::test]
async fn refusal_counts_the_entries_that_it_omits() {
    let entries = Vec::from_iter((0..8).map(|number| format!("{{name: a{number}, partitions: 0}}"))).join(", ");
    assert_refused("", &format!("topics: [{entries}]"), "3 further problems").await;
}

#[tokio::test]
async fn comma_in_braces_gets_the_advice_to_quote() {
    let refusal = commit("", "topics: [{name: a, config: {cleanup.policy: compact,delete}}]").await.unwrap_err();
    assert!(refusal.contains("quote that value"), "{refusal}");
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
async fn shorter_retention_gets_a_warning() {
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
        assert_eq!(commit(&old, &new).await.unwrap().concat().contains("deletes records"), want, "{new}");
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
fn secret_of_one_login_is_recognised() {
    let is_refused =
        |keys: &[&str]| MountedUsers::new(&Vec::from_iter(keys.iter().map(|key| (*key, &b"x"[..])))).is_err();
    for key in ["KAFKA_USERNAME", "sasl.username", "saslUserName", "user-name", "KAFKA_PASSWORD", "client-passwords"] {
        assert!(is_refused(&["ann", key]), "{key}");
    }
    for pair in [["sasl-user", "sasl-password"], ["KAFKA_USER", "KAFKA_PASS"], ["user", "pwd"]] {
        assert!(is_refused(&pair), "{pair:?}");
    }
    assert!(!is_refused(&["orders-user", "user", "reset-password", "password-service", "username-checker"]));
}

/// The users whose logins are deleted, and the key that would confirm deletions that are held back. Kafka has the
/// users `node`, `kraftlet:v1:keep` and those in `existing`, which were all set by hand.
fn deletions(existing: &[&str], files: &[(&str, &str)]) -> (Vec<String>, Option<String>) {
    let mechanism = ScramMechanism::Sha512;
    let settings =
        &FollowedUsers { folder: None, mechanisms: [mechanism].into(), of_nodes: ["node".to_owned()].into() };
    let mounted = &MountedUsers::new(&Vec::from_iter(files.iter().map(|(key, text)| (*key, text.as_bytes())))).unwrap();
    let users = existing.iter().chain(&["node", "kraftlet:v1:keep"]);
    let key = &RecordKey::new(&("kraftlet:v1:key:1".to_owned(), mechanism), b"key");
    // Without any record, the first plan would only write records.
    let record = (key.record(&("former".to_owned(), mechanism), "any"), OWN_ITERATIONS);
    let logins = &users.map(|user| (((*user).to_owned(), mechanism), 4096)).chain([record]).collect();

    let plan = UserPlanner { settings, mounted, key, logins, seen: &BTreeMap::new() }.plan(|_, _| false);
    let deleted = plan.changes.into_iter().flat_map(|change| change.deletions).map(|(user, _)| user);
    (deleted.collect(), plan.held_back.map(|held| held.confirmation))
}

#[test]
fn empty_key_spares_nodes_and_bookkeeping() {
    let (deleted, held_back) =
        deletions(&["a", "b"], &[("a", ""), ("node", ""), ("kraftlet:v1:keep", ""), ("new", "")]);
    assert_eq!(deleted, ["a"]);
    assert_eq!(held_back, None);
}

#[test]
fn login_of_a_former_field_can_be_deleted() {
    assert_eq!(deletions(&["KAFKA_USERNAME"], &[("KAFKA_USERNAME", "")]).0, ["KAFKA_USERNAME"]);
}

#[test]
fn only_the_login_with_the_password_null_is_deleted() {
    let mechanism = ScramMechanism::Sha512;
    let settings = &FollowedUsers { folder: None, mechanisms: [mechanism].into(), of_nodes: [].into() };
    let mounted = &MountedUsers::new(&[("a", b"null"), ("b", b"null")]).unwrap();
    let key = &RecordKey::new(&("kraftlet:v1:key:1".to_owned(), mechanism), b"key");
    let [public, secret] = ["a", "b"].map(|user| (user.to_owned(), mechanism));
    let stored = [key.record(&public, "null"), key.record(&secret, "real"), public.clone(), secret];
    let logins = &stored.map(|login| (login, OWN_ITERATIONS)).into();

    let plan = UserPlanner { settings, mounted, key, logins, seen: &BTreeMap::new() }.plan(|_, _| false);
    assert_eq!(plan.changes.len(), 1);
    assert!(plan.changes[0].deletions.contains(&public));
}

#[test]
fn deletion_of_most_users_needs_its_confirmation() {
    let existing = ["a", "b", "c", "d", "x", "y", "z"];
    let emptied = [("a", ""), ("b", ""), ("c", "")];
    let with = |more: &[(&str, &str)]| deletions(&existing, &[&emptied, more].concat());
    assert_eq!(deletions(&existing, &emptied[..2]).0, ["a", "b"]);
    assert_eq!(with(&[("x", "1"), ("y", "1"), ("z", "1")]).0, ["a", "b", "c"]);

    let (deleted, confirmation) = with(&[("x", "1"), ("y", "1"), ("new", "1")]);
    assert!(deleted.is_empty());
    let confirmation = confirmation.unwrap();
    assert_eq!(with(&[(&confirmation, "")]).0, ["a", "b", "c"]);
    assert_eq!(with(&[(&confirmation, "true")]).0, ["a", "b", "c"]);
    assert!(with(&[(&confirmation, ""), ("d", "")]).0.is_empty());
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
