//! A test case: its name, tag, weight and body.

use anyhow::Result;

use crate::cluster::TestCluster;
use crate::cluster::spec::ClusterSpec;
use crate::harness::journey::Journey;
use crate::kubernetes::{KubernetesCluster, KubernetesSetup};
use crate::machine;
use crate::machine::Prerequisite;
use crate::machine::apt::SystemProgram;
pub use crate::testbed::context::CaseContext;

/// A weight above the capacity of any machine, so that no other case runs at the same time.
pub const WHOLE_MACHINE: u32 = u32::MAX;

/// Resources for [`TestCase::exclusive`]. Cargo locks a target folder, and so does the build of Kubernetes.
pub const CARGO: &str = "cargo";
pub const RELEASE_BUILD: &str = "release build";
pub const KUBERNETES_BUILD: &str = "kubernetes build";

/// What a case tests. Its result shows it in lower case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CaseTag {
    /// The source code: format, lints, and tests without a cluster.
    Source,
    /// A build that later cases use.
    Build,
    /// Kafka's Java programs without a cluster.
    Java,
    Kafka,
    Kubernetes,
    /// A benchmark. It fails only if a figure misses its limit.
    Bench,
}

/// The runs that include a case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CaseSuite {
    /// The run without options.
    Default,
    Gate,
    /// `--functional` includes the two suites above as well.
    Functional,
    /// `--functional` together with `--full-size`.
    FullSize,
    Benchmarks,
    Packaging,
    /// Only runs that select the case by name, because it takes longer than all others together.
    OnRequest,
}

type StandaloneBody = Box<dyn Fn(&CaseContext<'_>) -> Result<()> + Send + Sync>;
type SharedBody = Box<dyn Fn(&CaseContext<'_>, &mut TestCluster) -> Result<()> + Send + Sync>;
type KubernetesBody = Box<dyn Fn(&CaseContext<'_>, &mut KubernetesCluster) -> Result<()> + Send + Sync>;

pub enum CaseBody {
    /// The case starts its own processes, if any.
    Standalone(StandaloneBody),
    /// The case uses a shared cluster and leaves it unchanged, so that cases with the same spec can use it too.
    Shared(ClusterSpec, SharedBody),
    /// The case gets a new Kubernetes cluster.
    Kubernetes(KubernetesSetup, KubernetesBody),
    /// The case continues with the Kubernetes cluster of the step before it.
    Step(Journey, KubernetesBody),
}

#[must_use]
pub struct TestCase {
    /// Unique, with slashes, as in `kafka/renewals/4.4.0-combined-static-engine`.
    pub name: String,
    pub tag: CaseTag,
    /// The load on the machine, in units of one Kafka node's JVM. See [`crate::harness::scheduler::MachineCapacity`].
    pub weight: u32,
    /// Cases with a resource in common never run at the same time.
    pub exclusive: Vec<&'static str>,
    /// The case is skipped on a machine that cannot meet them.
    pub prerequisites: Vec<Prerequisite>,
    pub body: CaseBody,
}

impl TestCase {
    /// A case that starts its own processes.
    pub fn standalone(
        tag: CaseTag,
        name: impl Into<String>,
        weight: u32,
        body: impl Fn(&CaseContext<'_>) -> Result<()> + Send + Sync + 'static,
    ) -> Self {
        let body = CaseBody::Standalone(Box::new(body));
        let prerequisites = match tag {
            CaseTag::Source | CaseTag::Build => Vec::new(),
            CaseTag::Java | CaseTag::Kafka | CaseTag::Kubernetes | CaseTag::Bench => machine::KAFKA.to_vec(),
        };
        Self { name: name.into(), tag, weight, exclusive: Vec::new(), prerequisites, body }
    }

    /// A case that uses a shared cluster and leaves it unchanged.
    pub fn shared(
        name: impl Into<String>,
        spec: ClusterSpec,
        body: impl Fn(&CaseContext<'_>, &mut TestCluster) -> Result<()> + Send + Sync + 'static,
    ) -> Self {
        // One more for the client.
        let weight = spec.nodes() + 1;
        let body = CaseBody::Shared(spec, Box::new(body));
        Self { body, ..Self::standalone(CaseTag::Kafka, name, weight, |_| Ok(())) }
    }

    /// A case on Kubernetes.
    pub fn on_kubernetes(
        name: impl Into<String>,
        weight: u32,
        setup: KubernetesSetup,
        body: impl Fn(&CaseContext<'_>, &mut KubernetesCluster) -> Result<()> + Send + Sync + 'static,
    ) -> Self {
        let body = CaseBody::Kubernetes(setup, Box::new(body));
        let case = Self { body, ..Self::standalone(CaseTag::Kubernetes, name, weight, |_| Ok(())) };
        let case = case.needs(machine::for_pods(setup.release));
        if setup.release.is_built() { case.exclusive(KUBERNETES_BUILD) } else { case }
    }

    pub fn step(
        journey: Journey,
        name: &str,
        weight: u32,
        body: impl Fn(&CaseContext<'_>, &mut KubernetesCluster) -> Result<()> + Send + Sync + 'static,
    ) -> Self {
        let name = format!("{}/{name}", journey.name);
        let body = CaseBody::Step(journey, Box::new(body));
        Self { body, ..Self::on_kubernetes(name, weight, journey.setup, |_, _| Ok(())) }
    }

    /// A case that only compiles and computes. It uses [`CaseContext::run_in_background`], so it
    /// needs no capacity.
    pub fn background(tag: CaseTag, name: &str, body: fn(&CaseContext<'_>) -> Result<()>) -> Self {
        Self::standalone(tag, name, 0, body).exclusive(CARGO)
    }

    /// A case that has the machine for itself. Its resource excludes the cases in the background.
    pub fn benchmark(name: &str, body: fn(&CaseContext<'_>) -> Result<()>) -> Self {
        Self::standalone(CaseTag::Bench, name, WHOLE_MACHINE, body).exclusive(CARGO)
    }

    /// It is equal for the cases that share a cluster.
    pub fn cluster_name(&self) -> String {
        match &self.body {
            CaseBody::Standalone(_) | CaseBody::Kubernetes(..) => self.name.clone(),
            CaseBody::Shared(spec, _) => format!("{spec:?}"),
            CaseBody::Step(journey, _) => journey.name.to_owned(),
        }
    }

    pub fn needs(mut self, prerequisites: impl IntoIterator<Item = Prerequisite>) -> Self {
        self.prerequisites.extend(prerequisites);
        self
    }

    pub fn needs_programs(self, programs: &[SystemProgram]) -> Self {
        self.needs(programs.iter().copied().map(Prerequisite::Program))
    }

    pub fn exclusive(mut self, resource: &'static str) -> Self {
        self.exclusive.push(resource);
        self
    }
}
