//! A Kubernetes that several cases use one after another, as the steps of one user.
//!
//! Each step works directly after the beginning too. So `--only` can select it, and a failed step hides no later one.

use anyhow::{Result, bail};

use crate::kubernetes::{KubernetesCluster, KubernetesSetup};
use crate::testbed::context::CaseContext;

#[derive(Debug, Clone, Copy)]
pub struct Journey {
    pub name: &'static str,
    pub setup: KubernetesSetup,
    /// Installs what all steps need in an empty Kubernetes.
    pub begin: fn(&CaseContext<'_>, &mut KubernetesCluster) -> Result<()>,
}

#[derive(Debug, Default)]
pub enum JourneyState {
    /// No step has run, or the last one has failed.
    #[default]
    NoCluster,
    Running(Box<KubernetesCluster>),
    /// Another attempt would take as long, and most likely fail in the same way.
    BeginningFailed,
}

impl JourneyState {
    pub fn take_step(
        &mut self,
        context: &CaseContext<'_>,
        journey: &Journey,
        step: impl FnOnce(&CaseContext<'_>, &mut KubernetesCluster) -> Result<()>,
    ) -> Result<()> {
        let mut cluster = match std::mem::replace(self, Self::BeginningFailed) {
            Self::Running(cluster) => cluster,
            Self::BeginningFailed => bail!("the cluster of {} did not start for an earlier step", journey.name),
            Self::NoCluster => {
                let mut cluster = KubernetesCluster::start(context, journey.setup)?;
                (journey.begin)(context, &mut cluster)?;
                Box::new(cluster)
            }
        };

        *self = Self::NoCluster;
        step(context, &mut cluster)?;
        *self = Self::Running(cluster);
        Ok(())
    }
}
