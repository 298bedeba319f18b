//! Copies the zone of a machine to the Kafka pod that is scheduled on it, where it becomes `broker.rack`.
//!
//! The scheduler creates a `Binding`, and the API server copies its annotations to the pod before any container
//! starts. So the pod needs no permission to read its machine. From 1.35 on, Kubernetes does the same with a label.
//!
//! This file does I/O.

use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::timeout;

use crate::base::network::{RateLimiter, TokenBucketRate};
use crate::base::{error_chain, lock, steady_now};
use crate::inject;
use crate::inject::{AdmissionRequest, InjectionPlan};
use crate::kubernetes::{ApiClient, ApiError, ApiResource, MachineObject, ZONE_ANNOTATION, text};
use crate::workloads::Pod;

#[derive(Debug)]
pub(crate) struct ZoneCopier {
    api: ApiClient,
    /// How often one caller may have pods read.
    read_limit: Mutex<RateLimiter>,
}

#[derive(Debug, thiserror::Error)]
enum ZoneUnknown {
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error("too many pods are being scheduled")]
    Busy,
    #[error("the API server did not respond in time")]
    TimedOut,
}

/// After 3 s, the API server binds the pod without a zone (manifests/chart/objects/webhook-configuration.yaml).
const READ_TIMEOUT: Duration = Duration::from_millis(2500);

pub(crate) fn is_binding(request: &AdmissionRequest) -> bool {
    request.resource.resource == "pods" && request.sub_resource == "binding"
}

impl ZoneCopier {
    pub(crate) fn new(api: ApiClient) -> Self {
        // A scheduler binds about 100 pods a second at most.
        let rate = TokenBucketRate { burst: 1024, every: Duration::from_millis(5) };
        Self { api, read_limit: Mutex::new(RateLimiter::new(rate, 4096)) }
    }

    /// Never refuses, because the pods of other workloads are reviewed too. A missing zone is a warning of the plan.
    pub(crate) async fn review(&self, request: &AdmissionRequest, from: IpAddr) -> InjectionPlan {
        let zone = timeout(READ_TIMEOUT, self.read_zone(request, from)).await.unwrap_or(Err(ZoneUnknown::TimedOut));
        match zone {
            Ok(Some(zone)) => inject::plan_annotation(&request.object, ZONE_ANNOTATION, &zone),
            Ok(None) => InjectionPlan::default(),
            Err(error) => {
                let warning = format!("kraftlet cannot read the zone of the pod's machine: {}", error_chain(&error));
                InjectionPlan { operations: Vec::new(), warnings: vec![warning] }
            }
        }
    }

    /// `None` if the pod is not one of Kafka, or its machine has no zone.
    async fn read_zone(&self, request: &AdmissionRequest, from: IpAddr) -> Result<Option<String>, ZoneUnknown> {
        lock(&self.read_limit).acquire(&from.to_string(), steady_now()).map_err(|_| ZoneUnknown::Busy)?;
        let pod: Pod = self.api.get(&ApiResource::PODS.named(&request.namespace, &request.name)?).await?;
        if pod.cluster().is_empty() {
            return Ok(None);
        }
        let name = request.object.get("target").and_then(|target| text(target, "name"));
        let path = ApiResource::NODES.cluster_scoped(name.unwrap_or_default())?;
        let machine: MachineObject = self.api.get(&path).await?;
        Ok(machine.zone())
    }
}
