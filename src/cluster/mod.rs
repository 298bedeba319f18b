//! The settings file of a Kafka cluster, and the configuration of each node that follows from it.

mod typography;
mod property_keys;
mod finding;
mod settings_tree;
mod template;
mod source;
mod listener_settings;
mod client_settings;
mod schema_check;
mod config_values;
mod retention;
mod declared_topics;
mod approvals;
mod topic_retention;
mod settings;
mod migration;
mod pool;
mod settings_text;
mod listener;
mod certificate;
mod client_policy;
mod client_rights;
mod identity;
mod accepted_loss;
mod model;
mod certificate_names;
mod property_line;
mod ssl_engine;
mod jmx_exporter;
mod principal_mapping;
mod derived_properties;
mod kafka_tools;
mod plugin_clients;
mod dynamic_configs;
mod record_keys;
mod server_properties;
mod followed_users;
mod broker_retention;
mod live_properties;
mod kafka_rules;
mod property_check;
mod value_rules;
mod plain_handler;
mod password_references;
mod security_rules;
mod token_rules;
mod login_findings;
mod access_rules;
mod denied_clients;
mod topology_rules;
mod property_readers;
mod dead_lines;
mod topic_warnings;
mod node_properties;
mod validate;
mod parse;
mod input_files;
mod image;
mod pool_size;
mod change;

pub use accepted_loss::AcceptedLoss;
pub(crate) use access_rules::{ALLOW_EVERYONE_KEY, is_open_without_acls};
pub use access_rules::{LISTENER_FOR_OTHER_CAS, broker_lines, ineffective_right, super_user_certificates};
pub use approvals::{Approval, Approvals, HeldChange};
pub use broker_retention::{
    RetentionBasis, StoredRetention, broker_retention, describe_held_retention, is_lost_retention, with_held_retention,
};
pub use certificate::CertificateConfig;
pub(crate) use certificate::{parse_duration, parse_lifetime};
pub use certificate_names::{
    advertised_names, bootstrap_address, certificate_names, external_names, node_specific_name, owns_name,
    service_names,
};
pub(crate) use change::access::{makes_anonymous_a_super_user, opened_resources};
pub use change::members::{check_voters, id_refusal};
pub(crate) use change::records::{pool_properties, pool_retention, shorter_retention};
pub use change::rules::{CHANGE_RULES, ChangeKind, ChangeRule};
pub(crate) use change::rules::{changed_staged_key, values_at};
pub use change::topics::check_entries;
pub(crate) use change::topics::held_topic_changes;
pub use change::update::SettingsUpdate;
pub use client_policy::ClientPolicy;
pub use client_rights::{ClientRight, ClientRights, RightEntry, RightKind};
pub use config_values::is_same_value;
pub use dead_lines::{DeadLine, PodLines, dead_lines, dead_lines_of_node};
pub(crate) use dead_lines::{SeenVariables, added_dead_lines, new_cluster_dead_lines};
pub use declared_topics::{DeclaredTopics, TopicSettings, is_topic_of_kafka};
pub(crate) use denied_clients::needs_acls;
pub use derived_properties::{RenderContext, client_lines, host_port, super_users};
pub use dynamic_configs::{
    ConfigComparison, ConfigTool, PLACEHOLDER_CONFIG, config_number, in_smallest_unit, keys_in_all_units,
    overridden_keys, smallest_unit_key,
};
pub use followed_users::FollowedUsers;
pub use identity::{ClusterIdentity, IDENTITY_KEY};
pub(crate) use image::console_log::LEVEL_VARIABLES;
pub use image::console_log::{console_log_files, console_log_options, log_levels};
pub use image::entry_point::{
    entry_point_environment, literal_environment, properties_from_variables, used_by_init, variables_without_effect,
};
pub(crate) use image::entry_point::{is_from_service_link, variable_key};
pub use image::profile::ImageProfile;
pub use input_files::{random_identity, read_file, read_folder, read_no_follow, read_standard_input};
pub use jmx_exporter::{JMX_EXPORTER_VARIABLE, JMX_FILES, JMX_IMAGE_FOLDER, names_jmx_file};
pub use kafka_rules::{ignored_properties, rejected_properties};
pub use kafka_tools::{TOOL_SCRIPT_FILE, tool_properties, tool_script};
pub use listener::Listener;
pub use listener_settings::{ClientAuth, SecurityProtocol};
pub use live_properties::{
    LiveValue, WantedProperties, WantedValue, keys_without_restart, live_revision, may_forget_retention,
};
pub use login_findings::{OPEN_LOGIN_REASONS, login_findings};
pub(crate) use model::EXAMPLE_HOST_IP;
pub use model::{Cluster, ClusterNode, QuorumVoters, RecordNotRead};
pub use node_properties::{CheckedProperties, node_properties, pool_warnings};
pub(crate) use node_properties::{INIT_WILL_REFUSE, new_cluster_warning, pool_token_defects};
pub use parse::{max_memory_bytes, parse_known_settings, parse_settings, settings_schema};
pub use password_references::{
    has_provider, is_login_of_cluster, is_login_of_nodes, is_placeholder, placeholder_finding, placeholder_findings,
    placeholders_of_other_roles, referenced_passwords,
};
pub use plain_handler::PLAIN_HANDLER;
pub use plugin_clients::{UnreloadedClient, unreloaded_clients};
pub(crate) use pool::DEFAULT_NODE_ID_COUNT;
pub use pool::{Pool, ProcessRoles};
pub use pool_size::{PoolSize, REQUEST_LIFETIME, ScaleDownPolicy, ScaleDownRequest};
pub use principal_mapping::{
    BUILDER_KEY, RULES_KEY, demoted_principals, has_own_builder, has_rules, is_node_subject, listener_value,
};
pub use property_check::{UNKNOWN_VALUE, UnseenInputs, property_warning};
pub use property_keys::{AUTHORIZER_KEY, STANDARD_AUTHORIZER, is_secret};
pub(crate) use property_keys::{key_rejection, origin_of_value, references_in};
pub use property_line::{PropertyDifference, PropertyLine, PropertyOrigin, property_differences, without_passwords};
pub(crate) use property_readers::is_read_by;
pub use property_readers::misplaced_properties;
pub use record_keys::{decides_fate_of_records, kafka_default, protects_less};
pub use retention::{
    RETENTION_TIME, Retention, RetentionChange, is_cleanup_policy, is_longer, is_retention, is_shorter,
};
pub(crate) use retention::{readable_value, retention_keys};
pub use schema_check::nearest_name;
pub use security_rules::authorizer_conflict;
pub use server_properties::{
    SECRETS_FILE, ServerProperties, merge_properties, properties_from_files, properties_from_settings,
    render_properties,
};
pub(crate) use settings::default_properties_folder;
pub use settings::{
    AgentSettings, Authorizer, DEFAULT_ORDERS_PORT, DEFAULT_TERMINATION_GRACE_PERIOD_SECONDS, MembershipMode,
    MembershipSettings, QuorumKind, ReloadSetting, ScramUserSettings, StoreType, default_cluster_domain,
    default_run_folder,
};
pub(crate) use settings_text::{PoolEntry, PropertyGroups, render_pools, render_property_groups};
pub use settings_tree::parse_settings_tree;
pub(crate) use source::SIGNER_ADDRESS;
pub use source::{ConfiguredSource, Issuer, SIGNER_NAME, mounted_folder};
pub use ssl_engine::{
    BUILT_IN_JAR, ENGINE_CLASS, REPORT_FOLDER, is_engine_configured, jar_path, report_folder, report_path,
};
pub use template::{Template, TemplateError, TemplateVariable};
pub use token_rules::{ALLOWED_URLS_FILE, ALLOWED_URLS_OPTION, JWKS_KEY, TOKEN_HANDLER};
pub use topic_retention::{TOPIC_RETENTION_KEYS, TopicChange, describe_topic_change, waits_for_entry};
pub use topology_rules::design_warnings;
pub use typography::stray_character;
