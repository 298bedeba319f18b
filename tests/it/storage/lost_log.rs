//! A formatted directory whose metadata log is gone, outdated, or has empty files.

use kraftlet::base::{HasReason, error_chain};
use kraftlet::cluster::ProcessRoles;
use kraftlet::storage::{ClusterFormation, InitialVoters, StorageRefusal, check_outdated_voter, needs_quorum_query};

use crate::storage::{
    TestDirectoryIds, format_disk, leader_response, make_plan, node, observe_disk, quick_tempdir, reasons, voters,
    wanted, write_file,
};

/// The reasons to wait while the settings have `formed: false`, and with `formed: true`.
type WaitReasons = [&'static [&'static str]; 2];

const NO_LEADER: &[&str] = &["EmptyDiskLeaderMissing"];

/// Every combination of a segment with Kafka's other files, for a voter whose peers do not respond.
#[test]
fn lost_log_differs_from_log_of_a_killed_kafka() {
    const EPOCHS: &str = "leader-epoch-checkpoint";
    const STATE: &str = "quorum-state";
    const SNAPSHOT: &str = "00000000000000000500-0000000003.checkpoint";
    const FIRST: &str = "00000000000000000000.log";
    const RENAMED: &str = "00000000000000000500.log.deleted";
    let kept: WaitReasons = [&[], &[]];
    let never_started: WaitReasons = [&[], NO_LEADER];
    let lost: WaitReasons = [NO_LEADER, NO_LEADER];
    let without_segment: [(&[&str], WaitReasons); 8] = [
        (&[], never_started),
        (&[EPOCHS], never_started),
        (&[STATE], lost),
        (&[SNAPSHOT], lost),
        (&[EPOCHS, STATE], lost),
        (&[EPOCHS, SNAPSHOT], lost),
        (&[STATE, SNAPSHOT], lost),
        (&[EPOCHS, STATE, SNAPSHOT], lost),
    ];
    for (others, without_segment) in without_segment {
        // A log is empty after a snapshot. Without one, an empty segment is no more than a formatted directory.
        let with_empty_segment = if others.contains(&SNAPSHOT) { kept } else { never_started };
        for (segment, want) in [
            (None, without_segment),
            (Some((FIRST, "")), with_empty_segment),
            (Some((FIRST, "records")), kept),
            (Some((RENAMED, "")), with_empty_segment),
            (Some((RENAMED, "records")), lost),
        ] {
            for initial_voters in [None, voters()] {
                check(others, segment, initial_voters, want);
            }
        }
    }
}

fn check(others: &[&str], segment: Option<(&str, &str)>, initial_voters: Option<InitialVoters>, want: WaitReasons) {
    let root = quick_tempdir();
    let mut wanted = wanted(root.path(), "4.3.1");
    wanted.initial_voters = initial_voters;
    format_disk(&wanted);
    let files = others.iter().map(|name| (*name, "x")).chain(segment);
    for (name, content) in files {
        write_file(root.path().join("data-0/__cluster_metadata-0").join(name), content.as_bytes());
    }
    let healthy = [leader_response(Some(100), &[(1, 90, 9_000), (2, 101, 0), (3, 100, 400)])];
    for (cluster, want) in [
        (ClusterFormation::NeverFormed, want[0]),
        (ClusterFormation::Formed, want[1]),
        // A person's confirmation is enough, and so are the responses of the other voters.
        (ClusterFormation::FormedAndLossAccepted, &[]),
    ] {
        wanted.formation = cluster;
        let case = format!("{others:?} {segment:?} {:?} {cluster:?}", wanted.initial_voters);
        assert_eq!(reasons(make_plan(&wanted, &[], &mut TestDirectoryIds(9))), want, "{case}");
        assert!(want.is_empty() || needs_quorum_query(&observe_disk(&wanted), &wanted), "{case}");
        assert_eq!(reasons(make_plan(&wanted, &healthy, &mut TestDirectoryIds(9))), Vec::<&str>::new(), "{case}");
    }
    // A broker has no vote.
    (wanted.roles, wanted.formation) = (ProcessRoles::Broker, ClusterFormation::Formed);
    assert_eq!(reasons(make_plan(&wanted, &[], &mut TestDirectoryIds(9))), Vec::<&str>::new());
}

#[test]
fn lost_log_is_reported_with_the_remaining_files() {
    let root = quick_tempdir();
    let wanted = wanted(root.path(), "4.3.1");
    format_disk(&wanted);
    let state = br#"{"clusterId":"","leaderId":2,"leaderEpoch":9,"votedId":-1,"appliedOffset":0,"currentVoters":[],"data_version":0}"#;
    write_file(root.path().join("data-0/__cluster_metadata-0/quorum-state"), state);
    let refusals = make_plan(&wanted, &[], &mut TestDirectoryIds(9)).unwrap_err();
    assert!(refusals.iter().all(StorageRefusal::is_retryable));
    let message = error_chain(&refusals[0]).replace(root.path().to_str().unwrap(), "<root>");
    assert_eq!(
        message,
        "metadata log directory <root>/data-0 of node.id 1 holds no metadata log: __cluster_metadata-0 has \
         quorum-state, which Kafka writes only beside a log segment (*.log), so its log was deleted, but no leader has \
         confirmed that the other voters hold all its records (none was queried)"
    );
}

#[test]
fn outdated_voter_needs_a_majority_with_all_records() {
    let may_start = |high_watermark, voters: &[(i32, i64, i64)]| {
        check_outdated_voter(node(1), &[leader_response(high_watermark, voters)], "").is_ok()
    };
    assert!(may_start(Some(100), &[(1, 100, 9_000), (2, 101, 0), (3, 100, 400)]));
    assert!(!may_start(Some(100), &[(1, 100, 400), (2, 101, 0), (3, 90, 400)]));
    assert!(!may_start(Some(100), &[(1, 100, 400), (2, 101, 0), (3, 100, 9_000)]));
    assert!(!may_start(None, &[(1, 100, 9_000), (2, 101, 0), (3, 100, 400)]));
    // This node was scaled away, and returns without a vote.
    assert!(may_start(Some(100), &[(2, 101, 0), (3, 90, 400)]));
}

#[test]
fn empty_file_is_named_with_its_remedy() {
    const OLDER: &str = "00000000000000000300-0000000003.checkpoint";
    const NEWEST: &str = "00000000000000000500-0000000003.checkpoint";
    const WHOLE_LOG: &str = "00000000000000000000.log";
    const LATER_LOG: &str = "00000000000000000200.log";
    for (empty, others, remedy) in [
        ("quorum-state", vec![WHOLE_LOG], Some("delete this file")),
        (NEWEST, vec![WHOLE_LOG], Some("delete this file")),
        (NEWEST, vec![LATER_LOG, OLDER], Some("delete this file")),
        (NEWEST, vec![LATER_LOG], Some("the log no longer has the records of this snapshot, so replace the disk")),
        (OLDER, vec![LATER_LOG, NEWEST], None),
    ] {
        let root = quick_tempdir();
        let wanted = wanted(root.path(), "4.3.1");
        format_disk(&wanted);
        let folder = root.path().join("data-0/__cluster_metadata-0");
        for name in others {
            write_file(folder.join(name), b"records");
        }
        write_file(folder.join(empty), b"");
        let refusals = make_plan(&wanted, &[], &mut TestDirectoryIds(9)).err().unwrap_or_default();
        assert_eq!(refusals.len(), usize::from(remedy.is_some()), "{empty}");
        if let Some(remedy) = remedy {
            let want = format!(
                "{} is empty, and Kafka would exit when it reads the file; {remedy}",
                folder.join(empty).display()
            );
            assert!(error_chain(&refusals[0]).starts_with(&want), "{refusals:?}");
        }
    }
}
