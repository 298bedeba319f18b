//! Settings, properties and passwords as editors and shells save them.

use std::fs;

use kraftlet::node;

use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit, text};

/// The same text with other line ends, marks and encodings.
fn saved_forms(clean: &str) -> [Vec<u8>; 4] {
    let windows = format!("\u{feff}{}", clean.replace('\n', "\r\n"));
    [
        clean.replace('\n', " \t\n").into_bytes(),
        windows.clone().into_bytes(),
        windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        windows.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ]
}

fn explained(cluster: &LocalCluster) -> String {
    let output = cluster.run(&["explain"], &[POD_VARIABLE]);
    assert_exit(&output, 0, &[]);
    text(&output.stdout)
}

#[test]
fn saved_settings_and_properties_equal_clean_ones() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    fs::create_dir(cluster.path("properties")).unwrap();
    fs::write(cluster.path("properties/all.properties"), "num.partitions=3\n# c\ncompression.type=zstd\n").unwrap();
    let want = explained(&cluster);
    for file in ["cluster.yaml", "properties/all.properties"] {
        for bytes in saved_forms(&fs::read_to_string(cluster.path(file)).unwrap()) {
            fs::write(cluster.path(file), &bytes).unwrap();
            assert_eq!(explained(&cluster), want, "{file}: {:?}", &bytes[..8]);
        }
    }
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
}

#[test]
fn text_with_nul_is_refused() {
    for file in ["cluster.yaml", "properties/all.properties"] {
        let cluster = LocalCluster::new(&["--replicas", "1"]);
        fs::create_dir(cluster.path("properties")).unwrap();
        fs::write(cluster.path("properties/all.properties"), "log.retention.ms=-1\n").unwrap();
        let clean = fs::read_to_string(cluster.path(file)).unwrap();
        let utf_16: Vec<u8> = clean.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let utf_32 = format!("\u{feff}{clean}").chars().map(u32::from).flat_map(u32::to_le_bytes).collect();
        for bytes in [utf_16, utf_32] {
            fs::write(cluster.path(file), bytes).unwrap();
            assert_exit(&cluster.init(&[POD_VARIABLE]), 64, &[file, "a NUL", "save the file as UTF-8"]);
        }
    }
}

#[test]
fn properties_in_latin_1_are_read_as_kafka_does() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    fs::create_dir(cluster.path("properties")).unwrap();
    fs::write(cluster.path("properties/all.properties"), b"# caf\xe9\na.b=Z\xfcrich\n").unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    let written = fs::read_to_string(cluster.path("pods/demo-0/run/server.properties")).unwrap();
    assert!(written.to_lowercase().contains("a.b=z\\u00fcrich\n"), "{written}");
}

#[test]
fn characters_that_look_like_others_are_named() {
    for (from, to, want) in [
        ("kafkaVersion: 4.4.0", "kafkaVersion: \u{201c}4.4.0\u{201d}", "a typographic quote (U+201C)"),
        ("  replicas: 1", "\treplicas: 1", "a tab in its indentation"),
        ("apiVersion: ", "apiVersion:\u{a0}", "line 1 has a typographic space"),
        ("replicas: 1", "replicas: 1\u{a0}", "a typographic space (U+00A0)"),
        ("formed:", "superUsers: [\u{2018}User:a\u{2019}]\nformed:", "a typographic quote (U+2018)"),
        ("formed:", "properties: {all: {a.b: \u{201e}c\u{201c}}}\nformed:", "a typographic quote (U+201E)"),
    ] {
        let cluster = LocalCluster::new(&["--replicas", "1"]);
        cluster.edit(from, to);
        let output = cluster.run(&["explain"], &[POD_VARIABLE]);
        let printed = text(&output.stdout) + &text(&output.stderr);
        assert!(printed.contains(want), "want {want} in\n{printed}");
    }
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    fs::create_dir(cluster.path("properties")).unwrap();
    fs::write(cluster.path("properties/all.properties"), "a.b=Zürich\nc.d=e \n\u{feff}f.g=h\n").unwrap();
    let printed = explained(&cluster);
    for want in ["Kafka reads it as ISO-8859-1", "the value ends with whitespace", "a byte order mark (U+FEFF)"] {
        assert!(printed.contains(want), "want {want} in\n{printed}");
    }
}

/// A cluster of an earlier release has stored the credential with the mark, and its agent must still log in.
#[test]
fn mark_in_a_scram_password_is_kept_and_reported() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    let file = cluster.path("password");
    let login = format!("mechanism: SCRAM-SHA-256, passwordFile: {file:?}");
    let users = format!("scramUsers: [{{name: a, {login}}}]\nagent: {{sasl: {{username: a, {login}}}}}\n");
    cluster.edit("formed:", &format!("{users}superUsers: ['User:a']\nformed:"));
    fs::write(&file, "\u{feff}correct-horse\r\n").unwrap();
    let output = cluster.init(&[POD_VARIABLE]);
    assert_exit(&output, 0, &[]);
    let printed = text(&output.stdout);
    assert_eq!(printed.matches("the password has a byte order mark").count(), 1, "{printed}");
    assert_eq!(node::read_password(&file).unwrap().as_str(), "\u{feff}correct-horse");
}

#[test]
fn mark_in_a_store_password_is_dropped() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    let file = cluster.path("password");
    fs::write(&file, "\u{feff}correct-horse\r\n").unwrap();
    cluster.edit("  node:\n", &format!("  node:\n    store: pkcs12\n    storePasswordFile: {file:?}\n"));
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    let secrets = fs::read_to_string(cluster.path("pods/demo-0/run/secrets.properties")).unwrap();
    assert!(secrets.contains("ssl.keystore.password=correct-horse\n"));
}
