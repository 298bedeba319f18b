//! Executes steps on a system, and records the history.
//!
//! The steps run on the caller's thread. Other threads do the work, and keep asking Kafka for its state and kraftlet for
//! its verdicts. So every permission is checked, and not only those that a stop uses.

use std::fs;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread::{self, Scope};
use std::time::Duration;

use anyhow::{Context, Error, Result, anyhow};
use serde::Deserialize;

use crate::faults::checker::{self, Violation};
use crate::faults::client::HistoryClient;
use crate::faults::history::{AgentUsage, Diagnosis, Event, History, Observation, Recorder};
use crate::faults::steps::{Fault, Step, Topology, Work};
use crate::faults::system::SystemUnderTest;
use crate::faults::write_rules::are_writes_failing;
use crate::process::resident_kb;
use crate::testbed::context::CaseContext;
use crate::wait;

pub struct Driver<'scope, 'run> {
    scope: &'scope Scope<'scope, 'run>,
    run: &'run SharedRun<'run>,
    faults: Vec<Fault>,
    /// The findings of the healthy cluster, which are about its set-up.
    usual_findings: Vec<Diagnosis>,
    certificates: u32,
    /// The time within which the cluster must heal.
    pub time_to_heal: Duration,
}

#[derive(Debug)]
pub struct RunOutcome {
    pub history: History,
    pub violations: Vec<Violation>,
    /// Why the run has ended early.
    pub error: Option<Error>,
}

/// What all threads of a run use.
struct SharedRun<'a> {
    context: &'a CaseContext<'a>,
    system: &'a dyn SystemUnderTest,
    recorder: &'a Recorder,
    client: HistoryClient,
    has_ended: AtomicBool,
    unfinished_work: AtomicUsize,
    /// The error with which a thread has ended.
    failure: Mutex<Option<Error>>,
}

/// Enough for a rolling restart of six nodes on a busy machine. The agents wait two minutes before they remove a voter.
const TIME_TO_HEAL: Duration = Duration::from_mins(10);

const OBSERVATION_PAUSE: Duration = Duration::from_secs(1);
const VERDICT_PAUSE: Duration = Duration::from_millis(500);
const MEASUREMENT_PAUSE: Duration = Duration::from_secs(5);
const WORK_PAUSE: Duration = Duration::from_secs(1);

/// Waits until the system is healthy, runs `script`, lets the cluster heal, reads all records, and checks the history.
pub fn drive(
    context: &CaseContext<'_>,
    system: &dyn SystemUnderTest,
    script: impl FnOnce(&mut Driver<'_, '_>) -> Result<()>,
) -> Result<RunOutcome> {
    let run = SharedRun {
        context,
        system,
        recorder: system.recorder(),
        client: HistoryClient::start(system.client_command()?, &context.folder.join("history-client.log"))?,
        has_ended: AtomicBool::new(false),
        unfinished_work: AtomicUsize::new(0),
        failure: Mutex::new(None),
    };
    let (result, history) = thread::scope(|scope| {
        let mut driver = Driver {
            scope,
            run: &run,
            faults: Vec::new(),
            usual_findings: Vec::new(),
            certificates: 0,
            time_to_heal: TIME_TO_HEAL,
        };
        let _end = EndOnDrop(&run.has_ended);
        let result = driver.begin().and_then(|()| script(&mut driver)).and_then(|()| driver.finish());
        let history = driver.history();
        // Work that a fault holds up must be able to end, and the system may be used again.
        let mended = driver.mend_all();
        (result.and(mended), history)
    });
    Ok(RunOutcome { violations: checker::check(&history), history, error: result.err() })
}

impl<'scope, 'run: 'scope> Driver<'scope, 'run> {
    pub fn execute(&mut self, steps: impl IntoIterator<Item = Step>) -> Result<()> {
        for step in steps {
            self.run.check_threads()?;
            self.run.context.note(format_args!("{step:?}"));
            match step {
                Step::Begin(work) => self.begin_work(work)?,
                Step::Strike(fault) => {
                    let from = self.run.recorder.now();
                    self.run.system.strike(&fault).with_context(|| format!("cannot cause that {fault}"))?;
                    self.run.recorder.record_since(from, Event::Struck(fault.clone()));
                    self.faults.push(fault);
                }
                Step::Mend(fault) => self.mend(fault)?,
                Step::Pause(time) => wait::pause(time),
                Step::Diagnose => {
                    let from = self.run.recorder.now();
                    let is_usual =
                        |finding: &Diagnosis| self.usual_findings.iter().any(|usual| usual.reason == finding.reason);
                    let first = self.run.run_doctor().into_iter().find(|finding| !is_usual(finding));
                    self.run.recorder.record_since(from, Event::Diagnosed(first));
                }
                Step::Heal => self.heal()?,
            }
        }
        Ok(())
    }

    pub fn topology(&self) -> &'run Topology {
        self.run.system.topology()
    }

    pub fn history(&self) -> History {
        History { topology: self.topology().clone(), entries: self.run.recorder.since(Duration::ZERO) }
    }

    /// Waits for a new observation of which `select` makes a value.
    pub fn wait_for<T>(&self, condition: &str, select: impl Fn(&Observation) -> Option<T>) -> Result<T> {
        let from = self.run.recorder.now();
        wait::poll(wait::DEADLINE, condition, || {
            self.run.check_threads()?;
            let history = History { entries: self.run.recorder.since(from), ..History::default() };
            let found = history.observations().find_map(|(_, observation)| select(observation));
            Ok(found.ok_or_else(|| anyhow!("{:?}", history.observations().last())))
        })
    }

    /// The pod of the quorum's leader, according to Kafka.
    pub fn leader(&self) -> Result<String> {
        let id = self.wait_for("the quorum has a leader", |observation| Some(observation.quorum.as_ref()?.leader))?;
        self.topology().pod_of(id).map(str::to_owned).with_context(|| format!("no pod has the node id {id}"))
    }

    fn begin(&mut self) -> Result<()> {
        let SharedRun { system, recorder, client, .. } = self.run;
        self.repeat(OBSERVATION_PAUSE, move || {
            let from = recorder.now();
            recorder.record_since(from, Event::Observed(client.observe()?));
            let from = recorder.now();
            if let Ok(pods) = system.pods_not_ready() {
                recorder.record_since(from, Event::NotReady(pods));
            }
            Ok(())
        });
        for node in &system.topology().nodes {
            self.repeat(VERDICT_PAUSE, move || {
                let from = recorder.now();
                if system.permits_stop(&node.pod) {
                    recorder.record_since(from, Event::StopPermitted(node.pod.clone()));
                }
                Ok(())
            });
        }
        self.repeat(MEASUREMENT_PAUSE, move || {
            for node in &system.topology().nodes {
                // An agent can end at any time.
                if let Some(Ok(usage)) = system.agent_pid(&node.pod).map(|pid| measure(&node.pod, pid)) {
                    recorder.record(Event::Measured(usage));
                }
            }
            Ok(())
        });
        let run = self.run;
        self.repeat(MEASUREMENT_PAUSE, move || {
            if are_writes_failing(&History { entries: recorder.since(Duration::ZERO), ..History::default() }) {
                run.run_doctor();
            }
            Ok(())
        });
        self.heal()?;
        self.usual_findings = self.run.run_doctor();
        self.usual_findings.retain(|finding| finding.severity == "warning");
        Ok(())
    }

    fn finish(&mut self) -> Result<()> {
        self.heal()?;
        self.read_records()
    }

    /// Reads the whole topic, for the rule that no record is lost.
    pub fn read_records(&self) -> Result<()> {
        let from = self.run.recorder.now();
        let records =
            wait::poll(wait::DEADLINE, "the topic is read", || Ok(self.run.client.read()?.context("a timeout")))?;
        self.run.recorder.record_since(from, Event::Read(records));
        Ok(())
    }

    /// Calls `act` on a new thread until the run ends.
    fn repeat(&self, pause: Duration, act: impl Fn() -> Result<()> + Send + 'scope) {
        let run = self.run;
        self.scope.spawn(move || {
            while !run.has_ended.load(Ordering::Relaxed) {
                if let Err(error) = act() {
                    *run.failure.lock().unwrap_or_else(PoisonError::into_inner) = Some(error);
                    return;
                }
                wait::pause(pause);
            }
        });
    }

    fn begin_work(&mut self, work: Work) -> Result<()> {
        let run = self.run;
        let certificate = if work == Work::Revocation { Some(self.present_new_certificate()?) } else { None };
        run.unfinished_work.fetch_add(1, Ordering::SeqCst);
        run.recorder.record(Event::WorkBegan(work.clone()));
        self.scope.spawn(move || {
            while let Err(error) = run.system.work(&work) {
                run.recorder.record(Event::WorkFailed(work.clone(), format!("{error:#}")));
                if run.has_ended.load(Ordering::Relaxed) {
                    return;
                }
                wait::pause(WORK_PAUSE);
            }
            if let Some(name) = certificate {
                run.recorder.record(Event::Revoked(name));
            }
            run.recorder.record(Event::WorkEnded(work));
            run.unfinished_work.fetch_sub(1, Ordering::SeqCst);
        });
        Ok(())
    }

    /// Makes the client try a new certificate. Waits until a broker serves it, because otherwise its later
    /// refusal would show nothing. Returns its name.
    pub fn present_new_certificate(&mut self) -> Result<String> {
        self.certificates += 1;
        let name = format!("client-{}", self.certificates);
        self.run.client.try_certificate(&name, &self.run.system.issue_client_certificate(&name)?)?;
        self.wait_for(&format!("a broker serves {name}"), |observation| {
            observation.served.iter().any(|served| served.certificate == name).then_some(())
        })?;
        Ok(name)
    }

    fn mend(&mut self, fault: Fault) -> Result<()> {
        self.faults.retain(|other| *other != fault);
        let from = self.run.recorder.now();
        self.run.system.mend(&fault).with_context(|| format!("cannot mend that {fault}"))?;
        self.run.recorder.record_since(from, Event::Mended(fault));
        Ok(())
    }

    fn mend_all(&mut self) -> Result<()> {
        self.faults.clone().into_iter().try_for_each(|fault| self.mend(fault))
    }

    fn heal(&mut self) -> Result<()> {
        self.mend_all()?;
        self.run.recorder.record(Event::HealingBegan);
        let from = self.run.recorder.now();
        wait::poll(self.time_to_heal, "the cluster heals", || {
            self.run.check_threads()?;
            let unfinished_work = self.run.unfinished_work.load(Ordering::SeqCst);
            let obstacle =
                checker::obstacle_to_healing(self.topology(), &self.run.recorder.since(from), unfinished_work);
            Ok(obstacle.map_or(Ok(()), |obstacle| Err(Error::msg(obstacle))))
        })
    }
}

impl SharedRun<'_> {
    /// Empty if `doctor` fails, which is a miss like any other.
    fn run_doctor(&self) -> Vec<Diagnosis> {
        #[derive(Deserialize)]
        struct DoctorOutput {
            findings: Vec<Diagnosis>,
        }
        let from = self.recorder.now();
        let finished = match self.system.doctor() {
            Ok(finished) => finished,
            Err(error) => {
                self.context.note(format_args!("doctor: {error:#}"));
                return Vec::new();
            }
        };
        if finished.code() == 0 {
            self.recorder.record_since(from, Event::DoctorPassed);
        }
        let output = finished.output();
        self.context.note(format_args!("doctor: {}", Vec::from_iter(output.lines().map(str::trim)).join(" ")));
        serde_json::from_str::<DoctorOutput>(&finished.stdout).map(|output| output.findings).unwrap_or_default()
    }

    fn check_threads(&self) -> Result<()> {
        self.failure.lock().unwrap_or_else(PoisonError::into_inner).take().map_or(Ok(()), Err)
    }
}

/// Sets the flag by which the threads of a scope end. The scope waits for them, also after a panic.
pub struct EndOnDrop<'a>(pub &'a AtomicBool);

impl Drop for EndOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn measure(pod: &str, pid: u32) -> Result<AgentUsage> {
    let descriptors = fs::read_dir(format!("/proc/{pid}/fd"))?.count();
    Ok(AgentUsage { pod: pod.to_owned(), pid, memory_kb: resident_kb(pid, "RssAnon")?, descriptors })
}
