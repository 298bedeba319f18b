//! The settings file of a Kafka cluster, and the configuration of each node that follows from it.

pub mod finding;
pub mod settings_tree;
pub mod template;
pub mod source;
pub mod settings;
pub mod schema_check;
pub mod pool;
pub mod listener;
pub mod certificate;
pub mod property_keys;
pub mod model;
pub mod certificate_names;
pub mod property_line;
pub mod ssl_engine;
pub mod principal_mapping;
pub mod derived_properties;
pub mod plugin_clients;
pub mod dynamic_configs;
pub mod server_properties;
pub mod kafka_rules;
pub mod validate;
pub mod parse;
pub mod io;
pub mod image;
pub mod pods;

#[cfg(test)]
pub(crate) mod testing;
