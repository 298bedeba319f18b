//! Reads a node from its files, as the sidecar does in attach mode.

use std::fs;

use kraftlet::reload::{AttachedNode, NodeListener, NotReloadableCondition, ReloadMethod, read_node};

use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit};

fn read_attached(cluster: &LocalCluster) -> AttachedNode {
    let version = "4.4.0".parse().unwrap();
    read_node(&cluster.path("pods/demo-0/run/server.properties"), Some(version)).unwrap()
}

fn channels_with(attached: &AttachedNode, matches: fn(&ReloadMethod) -> bool) -> Vec<String> {
    let channels = attached.node.channels.iter().filter(|channel| matches(&channel.leaf_reload));
    channels.map(|channel| channel.name.to_string()).collect()
}

#[test]
fn a_node_is_read_from_the_properties_that_init_wrote() {
    let cluster = LocalCluster::new(&[]);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    let attached = read_attached(&cluster);
    assert_eq!((attached.node.node_id.get(), attached.node.roles.to_string().as_str()), (0, "broker,controller"));
    assert!(attached.findings.is_empty() && attached.certificates.iter().all(|one| one.findings.is_empty()));
    let [certificate] = attached.certificates.as_slice() else { panic!("{:?}", attached.certificates) };
    let bundle = certificate.bundle().unwrap();
    assert!(bundle.key().matches(bundle.leaf()));
    for NodeListener { name, tls_name, .. } in attached.node.tls_listeners(&certificate.listeners) {
        let host = tls_name.clone().unwrap();
        assert!(host.is_covered_by(bundle.leaf()), "{name} is advertised as {host}");
    }
}

#[test]
fn with_the_admin_api_only_the_raft_client_needs_a_restart() {
    let cluster = LocalCluster::new(&[]);
    cluster.edit("formed: false", "reload: adminApi\nformed: false");
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    let node = read_attached(&cluster);
    assert_eq!(
        channels_with(&node, |method| *method == ReloadMethod::NotReloadable(NotReloadableCondition::RaftClient)),
        ["raft client"]
    );
    assert_eq!(channels_with(&node, |method| *method == ReloadMethod::AdminApi).len(), node.node.channels.len() - 1);
}

#[test]
fn the_password_of_a_pkcs12_store_is_found() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    let password = cluster.path("password");
    fs::write(&password, "change it-1\n").unwrap();
    let store = format!("  node:\n    store: pkcs12\n    storePasswordFile: {}\n", password.display());
    cluster.edit("  node:\n", &store);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    let attached = read_attached(&cluster);
    assert!(attached.certificates[0].bundle().is_some(), "{:?}", attached.certificates[0].findings);
    assert!(!format!("{attached:?}").contains("change it-1"));
    // The password is in another file, to which this one refers.
    let properties = fs::read_to_string(cluster.path("pods/demo-0/run/server.properties")).unwrap();
    assert!(properties.contains("secrets.properties") && !properties.contains("change it-1"));
}

#[test]
fn reading_a_node_writes_nothing() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    let before = cluster.files("");
    read_attached(&cluster);
    assert!(cluster.files("") == before);
}
