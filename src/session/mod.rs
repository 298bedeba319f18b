//! What the commands of `kubectl kraftlet` share: the connection to a cluster, its pods and settings, and the display
//! of progress.

mod network_proxy;
mod proxy;
mod object_name;
mod pod_owner;
mod stateful_sets;
mod cluster_session;
mod pod_selection;
mod field_owners;
mod settings;
mod progress;
mod next_pod_check;
mod published_trust;
mod container_log;

pub(crate) use cluster_session::{
    ClusterArgs, ClusterSession, CommandAccess, MAX_CONCURRENT_CLUSTERS, OrdersPortArgs, RESPONSE_TIMEOUT,
    for_first_request, list_labelled_pods, until_signal, with_api, with_cluster,
};
pub(crate) use container_log::{FEW_LOG_LINES, read_last_lines};
pub(crate) use field_owners::FieldOwners;
pub(crate) use next_pod_check::find_obstacle;
pub(crate) use object_name::ObjectName;
pub(crate) use pod_owner::PodOwner;
pub(crate) use pod_selection::PodSelectionArgs;
pub(crate) use progress::{CommandProgress, StepError};
pub(crate) use proxy::KubeconfigArgs;
pub(crate) use published_trust::{ca_place, published_data};
pub(crate) use settings::{SettingsConfigMap, check_formed_mark};
pub(crate) use stateful_sets::sets_of_cluster;
