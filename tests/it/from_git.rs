//! Settings as a chart renders them: without ids, and with a bootstrap Service.
#![allow(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use std::fs;

use kraftlet::base::Reason;
use kraftlet::certificates::LeafSpec;
use kraftlet::cluster::{bootstrap_address, parse_settings};
use kraftlet::manifest::InjectionRefusal;
use kraftlet::validation::admit_dry_run;
use serde_json::json;

use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit, text};

const CLUSTER_ID: &str = "Xk3vXo2uTwq9ZQbn0eM1Jw";
const DIRECTORY_ID: &str = "JEXY6aqzQY-32P5TStzaFg";

/// One node with a dynamic quorum.
fn without_ids() -> LocalCluster {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    let settings = fs::read_to_string(cluster.path("cluster.yaml")).unwrap();
    let kept = settings.lines().filter(|line| !line.starts_with("clusterId") && !line.starts_with("formed"));
    fs::write(cluster.path("cluster.yaml"), Vec::from_iter(kept).join("\n") + "\nquorum: {type: dynamic}\n").unwrap();
    cluster
}

fn record(cluster: &LocalCluster, cluster_id: &str, formed: bool) {
    let voters = if formed { json!({}) } else { json!({"0": DIRECTORY_ID}) };
    let identity = json!({"formatVersion": 1, "clusterId": cluster_id, "formed": formed, "initialControllers": voters});
    fs::create_dir_all(cluster.path("kraftlet-state")).unwrap();
    fs::write(cluster.path("kraftlet-state/identity.json"), identity.to_string()).unwrap();
}

#[test]
fn init_formats_with_the_ids_of_the_record() {
    let cluster = without_ids();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 64, &["`clusterId` is missing", "demo.identity.json"]);
    assert!(cluster.files("pods").is_empty());
    record(&cluster, CLUSTER_ID, false);
    let output = cluster.init(&[POD_VARIABLE]);
    assert_exit(&output, 0, &[]);
    // The webhook refuses `formed` in settings without an id.
    let printed = text(&output.stdout) + &text(&output.stderr);
    assert!(printed.contains("the webhook marks it as formed") && !printed.contains("formed: true"), "{printed}");
    let meta = fs::read_to_string(cluster.path("pods/demo-0/data/meta.properties")).unwrap();
    assert!(meta.contains(CLUSTER_ID) && meta.contains(DIRECTORY_ID), "{meta}");
    assert!(fs::read_to_string(cluster.path("pods/demo-0/run/accepted-settings.json")).unwrap().contains(CLUSTER_ID));
}

#[test]
fn empty_disk_of_a_formed_cluster_is_not_taken_for_new() {
    let cluster = without_ids();
    record(&cluster, CLUSTER_ID, true);
    let advice = "all its disks were deleted on purpose: `kubectl kraftlet doctor --cluster demo` checks this";
    assert_exit(&cluster.init(&[POD_VARIABLE]), 2, &["EmptyDiskOtherControllersMissing", advice]);
    let flipped = LocalCluster::new(&["--replicas", "1"]);
    flipped.edit("formed: false", "formed: true");
    assert_exit(&flipped.init(&[POD_VARIABLE]), 2, &["only if the cluster is new", "a new `clusterId`"]);
}

#[test]
fn record_of_other_controllers_is_refused_with_a_command() {
    let cluster = without_ids();
    record(&cluster, CLUSTER_ID, false);
    let file = cluster.path("kraftlet-state/identity.json");
    fs::write(&file, fs::read_to_string(&file).unwrap().replace("\"0\"", "\"2\"")).unwrap();
    let command = "`kubectl kraftlet remove demo -n prod --confirm`";
    assert_exit(
        &cluster.init(&[POD_VARIABLE, ("POD_NAMESPACE", "prod")]),
        64,
        &["lack one of the controllers", command],
    );
}

#[test]
fn disk_of_a_lost_record_is_kept_and_its_id_named() {
    let cluster = without_ids();
    record(&cluster, CLUSTER_ID, false);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    record(&cluster, "q0vKzSbHQm6oXGrJv8mYmA", false);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 2, &[CLUSTER_ID, "this disk has no records"]);
    fs::create_dir(cluster.path("pods/demo-0/data/orders-0")).unwrap();
    let output = cluster.init(&[POD_VARIABLE]);
    assert_exit(
        &output,
        2,
        &[CLUSTER_ID, "do not delete the disk", "kubectl patch", "revocations are not stored on the disks"],
    );
    assert_eq!(text(&output.stdout), "");
}

/// The pod has no token, so each attempt to call the signer ends with an error that names it.
#[test]
fn signer_is_not_called_if_the_node_is_refused_anyway() {
    for (case, replicas, want) in [
        ("foreign disk", "3", "LogDirClusterIdMismatch"),
        ("empty disk", "1", "EmptyDiskOtherControllersMissing"),
        ("damaged revocations", "3", "RevocationListInvalid"),
        ("empty disk", "3", "signer"),
    ] {
        let cluster = LocalCluster::new(&["--replicas", replicas]);
        cluster.edit("formed: false", "formed: true");
        cluster.edit("localCa:\n        folder:", "signer: {address: \"localhost:1\"} #");
        if case == "foreign disk" {
            fs::create_dir_all(cluster.path("pods/demo-0/data")).unwrap();
            let meta = format!("version=1\nnode.id=0\ncluster.id={CLUSTER_ID}\n");
            fs::write(cluster.path("pods/demo-0/data/meta.properties"), meta).unwrap();
        } else if case == "damaged revocations" {
            fs::write(cluster.path("revoked-certificates.json"), "{").unwrap();
        }
        let errors = text(&cluster.init(&[POD_VARIABLE]).stderr);
        assert!(errors.contains(want), "{case}: {errors}");
        assert_eq!(errors.contains("signer"), want == "signer", "{case}: {errors}");
    }
}

#[test]
fn other_issuers_get_only_the_name_that_the_settings_ask_for() {
    let bootstrap = "in.prod.svc.cluster.local";
    for (more, source, want_required, want_address) in [
        ("", "certManager: {issuer: {name: a}}", false, false),
        ("bootstrapService: in", "certManager: {issuer: {name: a}}", true, true),
        ("bootstrapService: in", "signer: {}", true, true),
        ("bootstrapService: in", "secret: {name: a}", true, false),
    ] {
        let settings = format!(
            "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: ev\nkafkaVersion: 4.4.0\n{more}\n\
             pools: [{{statefulSet: b, roles: [broker], replicas: 1}},\n\
             \x20 {{statefulSet: c, roles: [controller], replicas: 1, nodeIds: {{first: 1000}}}}]\n\
             certificates: {{node: {{source: {{{source}}}}}}}\n"
        );
        let cluster = parse_settings("cluster.yaml", settings.as_bytes()).unwrap();
        let spec = |node| LeafSpec::for_node(&cluster, node, cluster.certificates.get("node").unwrap()).unwrap();
        let nodes = cluster.nodes(Some("prod"));
        let broker = spec(nodes.first().unwrap());
        assert_eq!(broker.hosts().iter().any(|host| host.to_string() == bootstrap), want_required, "{more} {source}");
        assert!(broker.optional_hosts().iter().any(|host| host.to_string() == "ev.prod.svc.cluster.local"));
        let controller = spec(nodes.last().unwrap());
        assert_eq!((controller.hosts().len(), controller.optional_hosts().len()), (1, 0));
        let address = bootstrap_address(&cluster, cluster.listeners.last().unwrap(), "prod");
        assert_eq!(address, want_address.then(|| format!("{bootstrap}:9092")), "{more} {source}");
    }
}

#[test]
fn dry_run_fails_only_on_what_no_settings_can_mend() {
    for (resource, sub_resource, dry_run, reason, want) in [
        ("statefulsets", "", true, Reason::StatefulSetUnknown, true),
        ("statefulsets", "", true, Reason::NodeNotDrained, true),
        ("statefulsets", "", false, Reason::NodeNotDrained, false),
        ("statefulsets", "", true, Reason::AnnotationInvalid, false),
        ("statefulsets", "scale", true, Reason::ReplicasBelowSettings, false),
        ("configmaps", "", true, Reason::SettingsInvalid, false),
        ("pods", "", true, Reason::StatefulSetUnknown, false),
    ] {
        let request =
            json!({"uid": "1", "resource": {"resource": resource}, "subResource": sub_resource, "dryRun": dry_run});
        let outcome =
            admit_dry_run(&serde_json::from_value(request).unwrap(), Err(InjectionRefusal::new(reason, "cause")));
        let has_warning = outcome.is_ok_and(|plan| plan.warnings.concat().ends_with(": cause"));
        assert_eq!(has_warning, want, "{resource} {sub_resource} {dry_run} {reason}");
    }
}

#[test]
fn choices_that_will_not_work_are_named() {
    let cluster = LocalCluster::new(&[]);
    for (flags, want) in [
        ("--lifetime 365d -o all", "the signer refuses a lifetime above 90d"),
        ("--replicas 2", "with two controllers"),
        ("--memory 8Gi", "--memory has no effect, because no StatefulSet is printed; add -o all"),
    ] {
        assert_exit(
            &cluster.run(&Vec::from_iter(["new-cluster"].into_iter().chain(flags.split(' '))), &[]),
            0,
            &[want],
        );
    }
    assert_eq!(text(&cluster.run(&["new-cluster", "--memory", "8Gi", "-o", "all"], &[]).stderr), "");
}
