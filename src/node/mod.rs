//! This node as `init`, the sidecar and `doctor` all derive it: its inputs, its certificates, and its peers.

pub mod accepted_settings;
pub mod inputs;
pub mod certificates;
pub mod engine;
pub mod notes;
pub mod desired_storage;
pub mod next_start;
pub mod controllers;
pub mod start_inputs;
pub mod attach_args;
pub mod local_agent;
pub mod channels;
