//! Kubernetes Events, which `kubectl describe` shows for a pod or a CA. Written by the signer and the sidecar.

pub mod event;
pub mod io;
