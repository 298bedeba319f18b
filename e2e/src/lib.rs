//! End-to-end tests with real Kafka and real Kubernetes.
//!
//! `harness` runs the test cases of `main.rs`. A case works with a [`cluster::TestCluster`], which owns the processes of
//! a Kafka cluster, with a [`workload::Workload`], whose Java clients count what they send and receive, and with the
//! programs and releases of `testbed`. Cases wait for conditions with [`wait::until`] and never sleep.
//!
//! A module uses only modules that `lib.rs` lists before it. `tests/tidy.rs` checks this.
//!
//! | module | content |
//! |---|---|
//! | [`wait`] | waits for conditions with a deadline |
//! | [`process`] | child processes that end with their owner |
//! | [`cache`] | files that are slow to create |
//! | [`machine`] | the prerequisites of the cases, and their installation |
//! | [`supervisor`] | cleans up after a run, even if it is killed |
//! | [`testbed`] | the programs under test, Kafka's releases, the folder and log of a case |
//! | [`http_client`], [`agent`] | clients for the sidecar's HTTP interface |
//! | [`tls`], [`openssl`] | the leaf that a listener presents; certificates that openssl creates |
//! | [`recorded_metrics`] | the alerts that the rules give for real metrics |
//! | [`yaml_forms`] | the same manifests in many forms of YAML and JSON |
//! | [`java_client`], [`kraftlet_client`] | Kafka's Java clients in one JVM; kraftlet's own Kafka client |
//! | [`connection_client`] | Java clients that keep connections and TLS sessions between the steps of a case |
//! | [`cluster`] | nodes with real init, sidecar and Kafka |
//! | [`logs`] | the ends of the logs of a failure |
//! | [`api_stand_in`] | a stand-in for the API server, with which `kubectl kraftlet` reaches these nodes |
//! | [`workload`], [`agent_poller`] | clients that count records and failures; the responses of all agents |
//! | [`saturating_producers`] | load that uses all the CPU of the brokers |
//! | [`cluster_under_load`] | restarts and CA rotation while clients are running |
//! | [`kubernetes`] | a real Kubernetes, and Kafka in its pods |
//! | [`faults`] | random faults during work, a recorded history, and its checker |
//! | [`harness`] | definition, scheduling and reports of the cases |
//! | [`bench`](mod@bench) | benchmark figures with goals and limits |
//! | [`golden`] | the golden files in `tests/golden` |
//! | [`manual`] | the commands, samples and values in the pages of `docs` |

pub mod wait;
pub mod process;
pub mod cache;
pub mod machine;
pub mod supervisor;
pub mod testbed;
pub mod http_client;
pub mod agent;
pub mod tls;
pub mod openssl;
pub mod recorded_metrics;
pub mod dashboards;
pub mod yaml_forms;
pub mod java_client;
pub mod kraftlet_client;
pub mod connection_client;
pub mod engine_handshake;
pub mod cluster;
pub mod logs;
pub mod api_stand_in;
pub mod workload;
pub mod saturating_producers;
pub mod cluster_under_load;
pub mod agent_poller;
pub mod kubernetes;
pub mod faults;
pub mod harness;
pub mod bench;
pub mod golden;
pub mod manual;

use std::path::Path;

/// The checkout that contains the source of this program.
pub fn repository() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
}
