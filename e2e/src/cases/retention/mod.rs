//! Ordinary changes after which a record that is dated ten days back must still be there. No webhook runs, so the
//! agent and `init` alone must keep the record.

mod trial;
mod oracle;

pub(crate) use trial::RETENTION_NOTE;

use anyhow::Result;

use crate::cases::retention::trial::Step::{
    AgentRestarts, Approve, ApproveForRestart, ByHand, Commit, ExpectDeleted, File, KafkaRestartsAlone, LoseNote,
    NewPod, Produce, Revert, Snapshot,
};
use crate::cases::retention::trial::{PodKind, Step, Trial};
use crate::harness::case::{CaseContext, CaseTag, TestCase};

/// A name and its steps. Each sequence begins in the state that the one before it leaves.
type Sequence = (&'static str, &'static [Step]);

const WEEK: &str = "log.retention.hours: 168";
const MONTH: &str = "log.retention.hours: 720";
const FOR_EVER: &str = "log.retention.ms: -1";
/// Each sequence needs a stored retention that would delete its record.
const RESET: Step = Approve("");
const USUAL_POD: Step = NewPod(MONTH, PodKind::Usual);

const OVERRIDE: Sequence = ("an override", &[LoseNote, NewPod("", PodKind::WithOverride), Produce, Commit("")]);

const LIVE: &[Sequence] = &[
    OVERRIDE,
    (
        "a reverted property",
        &[NewPod("", PodKind::Usual), Commit(MONTH), Produce, Commit(WEEK), AgentRestarts, Commit("")],
    ),
    ("a lost file", &[RESET, File("log.retention.ms=-1"), Commit(""), Produce, File(""), Commit("")]),
    (
        "an uncovered unit",
        &[RESET, Commit("log.retention.hours: 24, log.retention.ms: -1"), Produce, Commit("log.retention.hours: 24")],
    ),
    ("a reinstallation after a live change", &[RESET, Commit(FOR_EVER), Produce, NewPod("", PodKind::Usual)]),
    ("a lost variable", &[RESET, NewPod(WEEK, PodKind::WithVariable), Produce, NewPod(WEEK, PodKind::Usual)]),
    (
        "a reverted cut in a snapshot",
        &[
            USUAL_POD,
            Produce,
            Approve("log.retention.hours: 1"),
            ExpectDeleted,
            Snapshot,
            Revert,
            Produce,
            KafkaRestartsAlone,
        ],
    ),
    ("a key that Kafka lacks", &[Commit(MONTH), Produce, Commit("log.retention.days: 60")]),
    (
        "a removed policy",
        &[Approve("log.cleanup.policy: compact, log.retention.hours: 1"), Produce, Commit("log.retention.hours: 1")],
    ),
    ("an overridden property", &[Approve(MONTH), USUAL_POD, ByHand("7776000000"), Commit(MONTH), Produce, Commit("")]),
    (
        "a value by hand in git",
        &[ByHand("-1"), Commit(FOR_EVER), Produce, Commit(""), Snapshot, LoseNote, NewPod("", PodKind::Usual)],
    ),
];

/// For a release with KAFKA-17584.
const NOT_LIVE: &[Sequence] = &[
    ("a new message size", &[USUAL_POD, Produce, Commit(MONTH)]),
    (
        "a longer retention and a restart",
        &[Commit("log.retention.hours: 1000"), Produce, Snapshot, NewPod("log.retention.hours: 1000", PodKind::Usual)],
    ),
    ("a revert", &[Produce, NewPod(WEEK, PodKind::Usual)]),
    (
        "an approved cut, and its revert",
        &[Produce, ApproveForRestart(WEEK), NewPod(WEEK, PodKind::Usual), ExpectDeleted, USUAL_POD, Produce],
    ),
    OVERRIDE,
];

pub(crate) fn cases() -> Vec<TestCase> {
    let case = |(release, sequences): (&'static str, &'static [Sequence])| {
        let name = format!("kafka/retention/{release}/records");
        TestCase::standalone(CaseTag::Kafka, name, 1, move |context| run(context, release, sequences))
    };
    let oracle = TestCase::standalone(CaseTag::Java, "java/retention-oracle", 1, oracle::compare).exclusive("cargo");
    [("4.4.0", LIVE), ("3.8.0", NOT_LIVE)].map(case).into_iter().chain([oracle]).collect()
}

fn run(context: &CaseContext<'_>, release: &str, sequences: &[Sequence]) -> Result<()> {
    let mut trial = Trial::new(context, release)?;
    let mut lost = Vec::new();
    for (name, steps) in sequences {
        context.note(name);
        if !trial.keeps_record(steps)? {
            lost.push(*name);
        }
    }
    context.verify_observed("no sequence loses its record", lost.is_empty(), lost.join("\n"))
}
