//! Runs the selected cases. libtest-mimic prints the results, the scheduler starts them.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use std::{fs, thread};

use anyhow::Result;
use libtest_mimic::{Arguments, Completion, Failed, Trial};

use crate::cluster::spec::ClusterSpec;
use crate::cluster::{TestCluster, training};
use crate::harness::case::{CaseBody, CaseContext, TestCase};
use crate::harness::journey::JourneyState;
use crate::harness::options::RunOptions;
use crate::harness::passed::{PassedCases, RunInputs};
use crate::harness::report::CaseOutcome;
use crate::harness::scheduler::{MachineCapacity, ScheduledJob};
use crate::harness::shared::SharedCluster;
use crate::harness::{grouping, report, scheduler};
use crate::kubernetes::KubernetesCluster;
use crate::logs::log_tails;
use crate::machine;
use crate::testbed::Testbed;
use crate::testbed::programs::BuildProfile;

type TrialResult = Result<Completion, Failed>;

/// Prints the names of the cases, each with its last pass.
pub fn list(cases: &[TestCase], passed: &PassedCases) {
    let width = cases.iter().map(|case| case.name.len()).max().unwrap_or_default();
    println!("{:width$}  LAST PASS", "CASE");
    for case in cases {
        let pass = passed.last(&case.name).map_or_else(|| "none".to_owned(), ToString::to_string);
        println!("{:width$}  {pass}", case.name);
    }
}

/// Runs the cases whose prerequisites are met, and returns the exit code. With `CI=true`, the other cases fail.
pub fn run(options: &RunOptions, cases: Vec<TestCase>, passed: &PassedCases, run_folder: PathBuf) -> Result<u8> {
    let mut testbed = Testbed::new(run_folder, training::train)?;
    testbed.profile = options.profile();
    testbed.is_full_size = options.full_size;

    // Outside a git checkout there is no commit, so no pass is recorded, and a run cannot be resumed.
    let inputs = RunInputs::observe(options);
    let inputs = if options.resume { Some(inputs?) } else { inputs.ok() };
    let is_done = |name: &str| options.resume && passed.last(name).map(|pass| &pass.inputs) == inputs.as_ref();

    let advice = |case: &TestCase| Some((case.name.clone(), machine::advice(&testbed.cache, &case.prerequisites)?));
    let skipped: BTreeMap<String, String> = cases.iter().filter_map(advice).collect();
    eprint!("{}", report::skipped(&skipped));

    // Builds the programs first, because some cases lock cargo's target folder for minutes. An error is ignored here:
    // each case that needs the programs reports it.
    let _ = testbed.binary(BuildProfile::Dev);
    let _ = testbed.programs();

    let (trials, senders) = trials(&cases, is_done, &skipped);
    let remaining: Vec<TestCase> = cases.into_iter().filter(|case| senders.contains_key(&case.name)).collect();
    let progress = RunProgress {
        total: remaining.len(),
        running: BTreeSet::new(),
        outcomes: Vec::new(),
        reports: String::new(),
        started_at: Instant::now(),
    };
    let run = TestRun { options, testbed: &testbed, passed, inputs, senders, progress: Mutex::new(progress) };

    let arguments = Arguments { test_threads: Some(trials.len()), ..Arguments::default() };
    let conclusion = thread::scope(|scope| {
        scope.spawn(|| run.run_all(remaining));
        libtest_mimic::run(&arguments, trials)
    });

    let progress = run.progress.lock().unwrap_or_else(PoisonError::into_inner);
    println!("{}{}{}", report::table(&progress.outcomes), progress.reports, report::skipped(&skipped));
    println!("{} passed, {} failed, {} skipped", conclusion.num_passed, conclusion.num_failed, conclusion.num_ignored);
    Ok(u8::from(conclusion.has_failed()))
}

/// One trial for each case, and the sender of the outcome of each case that must run. The trial of a case that has passed
/// before succeeds at once. `skipped` has the advice for each case whose prerequisites are not met.
fn trials(
    cases: &[TestCase],
    is_done: impl Fn(&str) -> bool,
    skipped: &BTreeMap<String, String>,
) -> (Vec<Trial>, BTreeMap<String, Sender<TrialResult>>) {
    // A CI system reads only the exit code, so a skipped case would count as passed there.
    let may_skip = !std::env::var("CI").is_ok_and(|value| value == "true");
    let mut senders = BTreeMap::new();
    let mut trials = Vec::new();
    for case in cases {
        let trial = if let Some(advice) = skipped.get(&case.name) {
            let failure = format!("with CI=true, no case may be skipped; {advice}");
            Trial::test(&case.name, move || Err(failure.into())).with_ignored_flag(may_skip)
        } else if is_done(&case.name) {
            Trial::test(&case.name, || Ok(()))
        } else {
            let (sender, receiver) = channel();
            senders.insert(case.name.clone(), sender);
            Trial::ignorable_test(&case.name, move || wait_for_result(&receiver))
        };
        trials.push(trial.with_kind(format!("{:?}", case.tag).to_lowercase()));
    }
    (trials, senders)
}

fn wait_for_result(receiver: &Receiver<TrialResult>) -> TrialResult {
    receiver.recv().unwrap_or_else(|_| Err(Failed::from("the run ended before the case was finished")))
}

struct TestRun<'a> {
    options: &'a RunOptions,
    testbed: &'a Testbed,
    passed: &'a PassedCases,
    inputs: Option<RunInputs>,
    senders: BTreeMap<String, Sender<TrialResult>>,
    progress: Mutex<RunProgress>,
}

impl TestRun<'_> {
    fn run_all(&self, cases: Vec<TestCase>) {
        let jobs = grouping::by_cluster(cases).into_iter().map(|cases| ScheduledJob {
            weight: cases.iter().map(|case| case.weight).max().unwrap_or_default(),
            exclusive: cases.iter().flat_map(|case| case.exclusive.clone()).collect(),
            run: Box::new(move || self.run_group(&cases)),
        });
        let closes_at = self.options.stalest.map(|minutes| Instant::now() + Duration::from_mins(minutes));
        scheduler::run(jobs.collect(), MachineCapacity::of_machine(), closes_at, scheduler::has_spare_cpu);

        // A trial reads only its first result, so this reaches the cases that have not started.
        for sender in self.senders.values() {
            let _ = sender.send(Ok(Completion::ignored_with("the time is over")));
        }
    }

    fn run_group(&self, cases: &[TestCase]) {
        let mut shared = SharedSlot::default();
        for case in cases {
            let started_at = Instant::now();
            self.progress.lock().unwrap_or_else(PoisonError::into_inner).running.insert(case.name.clone());
            let failure = self.run_case(case, &mut shared).err().map(|error| format!("{error:#}"));
            self.end(CaseOutcome { name: case.name.clone(), took: started_at.elapsed(), failure });
        }
        if let Err(error) = shared.end() {
            eprintln!("{error:#}");
        }
    }

    fn end(&self, outcome: CaseOutcome) {
        if outcome.failure.is_none()
            && let Some(inputs) = &self.inputs
            && let Err(error) = self.passed.add(&outcome.name, inputs, outcome.took)
        {
            eprintln!("{error:#}");
        }
        let line = self.progress.lock().unwrap_or_else(PoisonError::into_inner).end(outcome.clone());
        eprintln!("{line}");
        if let Some(sender) = self.senders.get(&outcome.name) {
            // The receiver exists as long as the run lasts.
            let _ = sender.send(outcome.failure.map_or(Ok(Completion::Completed), |failure| Err(failure.into())));
        }
    }

    /// Runs a case in its own folder. The error contains the ends of all logs.
    fn run_case(&self, case: &TestCase, shared: &mut SharedSlot) -> Result<()> {
        let folder = self.testbed.run_folder.join(case.name.replace('/', "-"));
        let log = self.testbed.cache.folder("logs").join(format!("{}.log", case.name.replace('/', "-")));
        let context = CaseContext::new(self.testbed, folder.clone(), &log, self.options.nocapture)?;
        let result = catch_unwind(AssertUnwindSafe(|| match &case.body {
            CaseBody::Standalone(body) => body(&context),
            CaseBody::Shared(spec, body) => self.run_shared(&context, spec, shared, body),
            CaseBody::Kubernetes(setup, body) => body(&context, &mut KubernetesCluster::start(&context, *setup)?),
            CaseBody::Step(journey, body) => shared.journey.take_step(&context, journey, body),
        }));
        let result = result.unwrap_or_else(|panic| Err(anyhow::anyhow!("panicked: {}", panic_message(&*panic))));
        let report = context.take_report();
        if !report.is_empty() {
            let mut progress = self.progress.lock().unwrap_or_else(PoisonError::into_inner);
            progress.reports.push_str(&format!("\n{}\n{report}", case.name));
        }
        let Err(error) = result else {
            return remove(&folder);
        };
        // Stops the processes of the cluster first, so that their logs are complete.
        let folders: Vec<PathBuf> = shared.abandon().into_iter().chain([folder]).collect();
        let logs: String = folders.iter().map(|folder| log_tails(folder)).collect();
        context.note(format_args!("FAILED: {error:#}\n{logs}"));
        let mut message = format!("{}: {error:#}\nlog of the case: {}\n", case.name, log.display());
        for folder in folders.iter().filter(|folder| folder.exists()) {
            if self.options.keep {
                message.push_str(&format!("folder: {}\n", folder.display()));
            } else {
                remove(folder)?;
            }
        }
        // The error comes last, because a terminal shows the end of the output.
        anyhow::bail!("{logs}\n{message}")
    }

    /// Runs a case in the shared cluster, and fails if the case has changed the cluster.
    fn run_shared(
        &self,
        context: &CaseContext<'_>,
        spec: &ClusterSpec,
        shared: &mut SharedSlot,
        body: &(dyn Fn(&CaseContext<'_>, &mut TestCluster) -> Result<()> + Send + Sync),
    ) -> Result<()> {
        if shared.cluster.is_none() {
            context.note(format_args!("starting {spec}"));
            shared.started += 1;
            let folder = self.testbed.run_folder.join(format!("shared-{spec}-{}", shared.started));
            shared.folder = Some(folder.clone());
            shared.cluster = Some(SharedCluster::start(self.testbed, &folder, spec)?);
        }
        let Some(current) = &mut shared.cluster else { return Ok(()) };
        body(context, &mut current.cluster)?;
        current.verify_unchanged()
    }
}

/// The cluster that the cases of a group share, started when a case needs it, and replaced after a failure.
#[derive(Default)]
struct SharedSlot {
    cluster: Option<SharedCluster>,
    folder: Option<PathBuf>,
    started: u32,
    journey: JourneyState,
}

impl SharedSlot {
    /// Stops the cluster and removes its folder.
    fn end(&mut self) -> Result<()> {
        self.abandon().map_or(Ok(()), |folder| remove(&folder))
    }

    /// Stops the cluster and returns its folder.
    fn abandon(&mut self) -> Option<PathBuf> {
        self.cluster = None;
        self.folder.take()
    }
}

fn remove(folder: &std::path::Path) -> Result<()> {
    crate::supervisor::release_mounts(folder);
    Ok(fs::remove_dir_all(folder)?)
}

fn panic_message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_default()
}

struct RunProgress {
    /// The number of cases of the run.
    total: usize,
    running: BTreeSet<String>,
    outcomes: Vec<CaseOutcome>,
    reports: String,
    started_at: Instant,
}

impl RunProgress {
    /// Records the outcome and returns the progress line for it.
    fn end(&mut self, outcome: CaseOutcome) -> String {
        self.running.remove(&outcome.name);
        let status = if outcome.failure.is_some() { "FAILED" } else { "ok" };
        let (name, seconds) = (outcome.name.clone(), outcome.took.as_secs());
        self.outcomes.push(outcome);
        let (done, total, minutes) = (self.outcomes.len(), self.total, self.started_at.elapsed().as_secs() / 60);
        let running = self.running.iter().cloned().collect::<Vec<_>>().join(", ");
        format!("{minutes:3} min  {status:6} {seconds:4} s  {name}; {done} of {total} done; running: {running}")
    }
}
