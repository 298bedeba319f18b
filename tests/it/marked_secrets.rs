//! Marked secrets in every input, also in lines that are refused. No output, route or log may have one.
//!
//! The agent's Events have the texts of its log. `adopt/command.rs` does the same for an adopted cluster.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Output;

use serde_json::json;

use crate::support::disruption_reviews::{replica, review};
use crate::support::fake_api_server::FakeApiObjects;
use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, text};
use crate::support::running_sidecar::{initialized, single_node, start_sidecar, status_with};

const MARK: &str = "m4rked-s3cret";

const KIND: &str = "kind: KafkaCluster\n";

/// Each makes the settings invalid in or beside a line with the secret.
const REFUSED_SETTINGS: [&str; 8] = [
    "properties:\n  all:\n    ssl.keystore.password: m4rked-s3cret\n",
    "properties:\n  all:\n    sasl.jaas.config: Login required password=\"m4rked-s3cret\": x;\n",
    "properties:\n  all:\n    my.secret: [m4rked-s3cret]\n",
    "properties:\n  all:\n    my.token: \"m4rked-s3cret\n",
    "properties:\n  all:\n    my.password: m4rked-s3cret\n    my.password: m4rked-s3cret\n",
    "properties: {all: {node.id: 3, my.password: m4rked-s3cret}}\n",
    "properties:\n  all:\n    my.password: |\n      m4rked-s3cret\n   bad indentation: 1\n",
    "password: m4rked-s3cret\n",
];

/// Some are accepted, and some refused.
const PROPERTY_LINES: [&str; 6] = [
    "listener.name.client.plain.sasl.jaas.config=Login required password=\"m4rked-s3cret\";",
    "listener.name.client.plain.sasl.jaas.config=Login password=\"m4rked-s3cret",
    "ssl.keystore.password=m4rked-s3cret",
    "ssl.key.pasword=m4rked-s3cret",
    "delegation.token.secret.key=m4rked-s3cret",
    "my.password=m4rked-s3cret\\uXYZW",
];

#[track_caller]
fn assert_unmarked(place: &str, input: &str, found: &str) {
    assert!(!found.contains(MARK), "{place} shows the secret of {input:?}:\n{found}");
}

fn printed(output: &Output) -> String {
    text(&output.stdout) + &text(&output.stderr)
}

fn check_commands(cluster: &LocalCluster, input: &str, variables: &[(&str, &str)]) {
    let variables = [&[POD_VARIABLE], variables].concat();
    for command in ["explain", "init", "doctor", "explain"] {
        assert_unmarked(command, input, &printed(&cluster.run(&[command], &variables)));
    }
}

/// Waits until the status has `reason`, and reads the port for all pods and the log.
fn check_sidecar(cluster: &LocalCluster, input: &str, variables: &[(&str, &str)], reason: &str) {
    let _sidecar = start_sidecar(cluster, variables);
    status_with(cluster, reason);
    let settings = fs::read_to_string(cluster.path("first.yaml")).unwrap();
    let host = settings.lines().find_map(|line| line.strip_prefix("host: ")).unwrap();
    let host = host.trim_matches('"').split('{').next().unwrap().to_owned() + "1";
    for route in ["/", "/v1/status", "/metrics", "/readyz"] {
        let mut stream = TcpStream::connect((host.as_str(), 9640)).unwrap();
        write!(stream, "GET {route} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        assert!(response.starts_with("HTTP/1.1"), "{response}");
        assert_unmarked(route, input, &response);
    }
    assert_unmarked("the log", input, &fs::read_to_string(cluster.path("sidecar.log")).unwrap());
}

#[tokio::test]
async fn refused_settings_show_no_secret() {
    for lines in REFUSED_SETTINGS {
        let cluster = initialized(single_node());
        cluster.edit(KIND, &format!("{KIND}{lines}"));
        check_sidecar(&cluster, lines, &[], "SettingsRefused");
        check_commands(&cluster, lines, &[]);
        let settings = fs::read_to_string(cluster.path("cluster.yaml")).unwrap();
        let object = json!({"metadata": {"name": "demo"}, "data": {"cluster.yaml": settings}});
        let request =
            json!({"uid": "1", "resource": {"resource": "configmaps"}, "namespace": "prod", "object": object});
        let response = review(&replica(&FakeApiObjects::default()), request).await;
        assert_eq!(response["allowed"], false, "{lines}");
        assert_unmarked("the webhook", lines, &response.to_string());
    }
}

#[test]
fn properties_and_variables_show_no_secret() {
    for line in PROPERTY_LINES {
        let (key, value) = line.split_once('=').unwrap();
        let name = format!("KAFKA_{}", key.to_uppercase().replace('.', "_"));
        for is_variable in [false, true] {
            let cluster = initialized(single_node());
            let variables = Vec::from_iter(is_variable.then_some((name.as_str(), value)));
            if !is_variable {
                fs::create_dir(cluster.path("properties")).unwrap();
                fs::write(cluster.path("properties/all.properties"), line).unwrap();
            }
            check_sidecar(&cluster, line, &variables, "observedAt\":\"");
            check_commands(&cluster, line, &variables);
        }
    }
}
