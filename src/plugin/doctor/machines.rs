//! Reads the machines of the pods, which Kubernetes calls nodes.
//!
//! This file does I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use serde::Deserialize;
use serde_json::Value;

use crate::base::error_chain;
use crate::diagnosis::DoctorReport;
use crate::kubernetes::{ApiClient, ApiResource, ApiResult, MachineObject};
use crate::plugin::doctor::logs::MAX_CONCURRENT_READS;
use crate::session::ClusterSession;
use crate::workloads::ClusterPod;
use crate::{doctor, program};

/// The `Node` objects by their names; `None` for one that does not exist.
pub(super) struct Machines(BTreeMap<String, ApiResult<Option<Value>>>);

impl Machines {
    pub(super) async fn read(session: &ClusterSession) -> Self {
        let names = session.pods.iter().map(|pod| pod.machine()).filter(|name| !name.is_empty());
        let reads = BTreeSet::from_iter(names).into_iter().map(|name| {
            let api = session.api.clone();
            let name = name.to_owned();
            async move {
                let machine = read_machine(&api, &name).await;
                (name, machine)
            }
        });
        Self(program::run_concurrently(MAX_CONCURRENT_READS, reads).await.into_iter().collect())
    }

    pub(super) fn check(&self, pods: &[ClusterPod], report: &mut DoctorReport) {
        let now = SystemTime::now();
        let findings = pods.iter().filter_map(|pod| doctor::check_machine(pod, self.0.get(pod.machine())?, now));
        report.add_checks(self.0.len(), findings);
        match self.0.values().find_map(|machine| machine.as_ref().err()) {
            Some(error) if error.is_forbidden() => {
                report.add_unchecked("machines and racks: no permission to get nodes")
            }
            Some(error) => report.add_unchecked(format_args!("machines and racks: {}", error_chain(error))),
            None => {}
        }
    }

    pub(super) fn of(&self, pod: &ClusterPod) -> Option<&Value> {
        self.0.get(pod.machine())?.as_ref().ok()?.as_ref()
    }

    pub(super) fn zone_of(&self, pod: &ClusterPod) -> Option<String> {
        pod.zone().map(str::to_owned).or_else(|| MachineObject::deserialize(self.of(pod)?).ok()?.zone())
    }
}

async fn read_machine(api: &ApiClient, name: &str) -> ApiResult<Option<Value>> {
    api.find(&ApiResource::NODES.cluster_scoped(name)?).await
}
