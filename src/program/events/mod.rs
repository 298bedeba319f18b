//! Kubernetes Events, which `kubectl describe` shows for a pod or a CA. Written by the signer and the sidecar.

pub(super) mod event;
pub(super) mod writer;
