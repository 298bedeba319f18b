//! The client of the Kubernetes API server.
//!
//! Objects are deserialized into small types that have only the fields in use. The complete types of Kubernetes would
//! double the size of the binary, and small types fit objects of older and newer Kubernetes releases.

mod pod;
mod client_pod;
mod annotations;
mod error;
mod object_meta;
mod resource;
mod fair_share;
mod list_items;
mod response;
mod kubectl_process;
mod kubectl_forwards;
mod api_client;
mod fields;
mod deployment_tools;
mod container_exit;
mod machine;
mod quantity;

pub use annotations::{
    ACCEPT_ANNOTATION, AGENT_CONTAINERS, CERTIFICATE_ANNOTATION, CHART_ANNOTATION, CLUSTER_ANNOTATION,
    COMMAND_COPY_VARIABLE, CONFIG_MAP_VARIABLE, CONTAINER_ANNOTATION, COPY_PREFIX, GUARD_LABEL,
    IMAGE_PROFILE_ANNOTATION, IMAGE_PROFILE_VARIABLE, IMAGE_RELEASE_VARIABLE, INIT_CONTAINER, INJECT_ANNOTATION,
    INJECTED_ANNOTATION, KAFKA_VERSION_ANNOTATION, LOGIN_MECHANISM_ANNOTATION, LOGIN_SECRET_ANNOTATION,
    MODE_ANNOTATION, OWN_PROVIDERS_VARIABLE, POD_ANNOTATIONS, REFUSED_ANNOTATION, REPLACES_ANNOTATION,
    RESOURCES_ANNOTATION, REVISION_ANNOTATION, RUN_FOLDER_VARIABLE, RUN_VOLUME, SECRETS_ANNOTATION,
    SERVER_PROPERTIES_ANNOTATION, SERVES_ANNOTATION, SERVING_CA_CONFIG_MAP, SETTINGS_FOLDER, SETTINGS_KEY,
    SIDECAR_CONTAINER, SIGNER_LEASE, STOPPED_ANNOTATION, STOPPED_REPLICAS_ANNOTATION, SYSTEM_NAMESPACE,
    TRUST_CONFIG_MAP, UNUSED_VALUES_ANNOTATION, USER_ANNOTATION, ZONE_ANNOTATION, ZONE_LABEL, policy_key,
    restored_at_key, roots_key, trust_bundle_name,
};
pub use api_client::{ApiClient, SERVICE_ACCOUNT_DIR, TENANT_PAGE_SIZE};
pub use client_pod::{
    CLIENT_ANNOTATION, CLIENT_CONTAINERS_ANNOTATION, CLIENT_FOLDER, CLIENT_INIT_CONTAINER, CLIENT_REPORT_FOLDER,
    CLIENT_SIDECAR_CONTAINER, CLIENT_SIDECAR_PORT, SettingsReference,
};
pub use container_exit::{ContainerExit, ExitSequel};
pub(crate) use deployment_tools::deployment_tool_notes;
pub use error::{ApiError, ApiResult};
pub use fair_share::namespace_to_reduce;
pub use fields::{
    annotation, annotation_lists, guard_of, has_named, list, lists, object_name, position_of_named, text,
};
pub(crate) use kubectl_forwards::KubectlForwards;
pub(crate) use kubectl_process::KubectlProcess;
pub use machine::{MachineObject, MachinePower, OUT_OF_SERVICE_TAINT};
pub use object_meta::{ObjectMeta, OwnerReference};
pub use pod::downward_api::{read_downward_api, read_environment};
pub use pod::metadata::{HOST_IP_VARIABLE, PodMetadata, parse_pod_metadata};
pub use pod::name::{MAX_ORDINAL, PodName, is_dns_name};
pub(crate) use quantity::quantity_value;
pub use quantity::{STORAGE_REQUEST, claim_capacity, positive_number, quantity_bytes, requested_storage};
pub use resource::{ApiResource, ResourcePath};
pub use response::{MAX_CONCURRENT_REQUESTS, MAX_OBJECT_BYTES, WatchStream, with_timeout};
