//! Warnings about objects that Kubernetes accepts, but with which Kafka will not start or will lose data.
//!
//! Few are refusals, because something that is not in the objects may make them work. The webhook makes these
//! checks when a StatefulSet is applied, and not for each of its pods, whose warnings no person sees.

pub(super) mod annotations;
pub(super) mod config_map;
pub(super) mod names;
mod heap;
mod pod_spec;
mod ports;
pub(super) mod volumes;
pub(super) mod properties;
pub(super) mod stateful_set;
pub(super) mod start;
