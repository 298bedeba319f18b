//! kraftlet runs beside Apache Kafka (KRaft) in a Kubernetes pod, and manages configuration, storage and
//! certificates.
//!
//! # Where to start
//!
//! Six short walks follow the main job through the code, and name each function on the way. Begin with the one that is
//! nearest to your change:
//!
//! - [From a pod to its injection](#from-a-pod-to-its-injection)
//! - [From a pod's name to a formatted disk](#from-a-pods-name-to-a-formatted-disk)
//! - [From a due certificate to a verified reload](#from-a-due-certificate-to-a-verified-reload)
//! - [From the quorum to a probe's response](#from-the-quorum-to-a-probes-response)
//! - [From an eviction to its verdict](#from-an-eviction-to-its-verdict)
//! - [From changed settings to their admission](#from-changed-settings-to-their-admission)
//!
//! Then read the [invariants](#invariants), which every change must keep.
//!
//! # Programs
//!
//! One binary has all programs. It needs neither a JVM nor a shell.
//!
//! - `kraftlet init` runs before Kafka. It derives the node id from the pod's name, writes
//!   `server.properties`, formats the log directories, and installs a certificate. `kraftlet explain` prints
//!   the same plan and writes nothing.
//! - `kraftlet sidecar` runs as long as Kafka. It renews the certificates without a restart of Kafka,
//!   observes the controller quorum, and serves probes, metrics and status.
//! - `kraftlet webhook` adds both to pods. `kraftlet inject` makes the same changes to manifests.
//! - `kraftlet signer` has a CA for each cluster and issues certificates to its pods.
//! - `kraftlet client-sidecar` renews the certificate of an application in its pod.
//! - `kraftlet doctor` checks a cluster. `kubectl kraftlet` shows and changes whole clusters from a person's
//!   machine.
//!
//! ```text
//!  settings (ConfigMap)    pod metadata    certificate source (Secret, signer, cert-manager …)
//!            |                  |              |                |
//!            +-------- kraftlet init ----------+        kraftlet sidecar ---> probes, metrics, status
//!              |                |              |          |           |
//!      server.properties   log directories   keystore, truststore     | handshakes, requests,
//!              |                |              |                      | report of the SSL engine
//!              +----------------+---- Kafka ---+----------------------+
//! ```
//!
//! # Modules
//!
//! A module uses only modules that are listed above it, here and in each `mod.rs`. The files of a module are
//! private, and the `pub use` block in its `mod.rs` is all that other modules and the tests can use.
//! `tests/tidy.rs` checks both. This is not a library for other programs: `cargo doc --document-private-items`
//! shows all of it.
//!
//! | foundations | content |
//! |---|---|
//! | [`base`] | errors, findings and reasons, safe text, YAML, changes to files that survive a crash, TCP and HTTP |
//! | [`pki`] | keys, certificates, chains, keystores and truststores |
//! | [`kafka`] | Kafka's versions, file formats and protocol |
//! | [`kubernetes`] | the client for the API server, the identity of a pod, and kraftlet's annotations |
//!
//! | the node | content |
//! |---|---|
//! | [`cluster`] | the settings, the cluster that they describe, its images, and the properties of each node |
//! | [`workloads`] | pods and StatefulSets, and which container is Kafka |
//! | [`manifest`] | the objects and the settings in a file with manifests |
//! | [`storage`] | the observed and the desired log directories, and the steps that format them |
//! | [`certificates`] | certificate sources, preflight checks, installation, renewal and CA rotation |
//! | [`reload`] | the TLS channels of a node, how they reload their stores, and how a reload is verified |
//! | [`clients`] | the clients that the nodes have seen |
//! | [`state`] | the stored records of a cluster: its identity, CAs, revocations and last recovery, and the ends of its logs |
//! | [`quorum`] | observations of controllers, brokers and partitions, their evaluation, and whether a node may stop |
//! | [`health`] | the snapshot of a node, and its probes, metrics and status |
//! | [`agent_api`] | the agent's HTTP routes, orders, server, client and page |
//! | [`program`] | exit codes, log, Events and the HTTPS server, which the programs share |
//! | [`node`] | the inputs, certificates and storage of this node, which `init`, sidecar and doctor share |
//! | [`agent`] | the context that the loops of the sidecar share |
//!
//! | operations | content |
//! |---|---|
//! | [`inject`] | the changes to pods and manifests |
//! | [`validation`] | whether the webhook admits a change of settings, StatefulSets or Services |
//! | [`diagnosis`] | the findings of `doctor`, and their reduction to causes |
//! | [`on_call`] | the status table and the orders of both command lines |
//! | [`session`] | the connection of a command of `kubectl kraftlet` to a cluster |
//! | [`operations::adoption`] | the settings for a running cluster that kraftlet did not configure |
//! | [`operations::conversion`] | the manifests of a Kafka without kraftlet, changed into those of a new cluster |
//! | [`operations::diff`] | what a change of the manifests does to Kafka |
//! | [`operations::membership`] | the changes that make voters, brokers and features match the settings |
//! | [`operations::replacement`] | the replacement of a lost machine or disk |
//! | [`operations::outage`] | the partitions that clients cannot use |
//! | [`operations::recovery`] | the recovery of a lost quorum |
//! | [`operations::rounds`] | the choice of the agent that writes properties, topics and users for the whole cluster |
//! | [`operations::properties`] | the properties that change without a restart |
//! | [`operations::declarations`] | the topics of the settings, and the SCRAM users of a Secret |
//! | [`operations::access`] | the rights of applications, the revocation of certificates, and the commands about clients |
//! | [`operations::lag`] | the lag of consumer groups, for the metrics |
//! | [`operations::rotation`] | the rotation of a CA on call |
//! | [`operations::life`] | the commands that stop, start, enlarge and remove a cluster |
//!
//! | programs | content |
//! |---|---|
//! | [`init`] | `kraftlet init` and `kraftlet explain` |
//! | [`sidecar`] | `kraftlet sidecar`, with its loops in `tls` and `quorum` |
//! | [`client_sidecar`] | `kraftlet client-sidecar`, in the pods of applications |
//! | [`webhook`] | `kraftlet webhook`: injection, scale-downs and disruptions |
//! | [`signer`] | `kraftlet signer` |
//! | [`doctor`] | the checks of `kraftlet doctor` and `kubectl kraftlet doctor` |
//! | [`plugin`] | `kubectl kraftlet` |
//! | [`cli`] | the command line of `kraftlet` |
//!
//! # Observe, plan, apply
//!
//! A file that uses the clock, the disk, the network or random numbers says so at the end of its header. All other files
//! compute values from values, so that tests need no environment.
//! `init` has three parts:
//!
//! 1. **Observe**: [`storage::observe`] reads the log directories. It decides nothing.
//! 2. **Plan**: [`storage::plan_storage`] returns a list of [`DiskStep`](base::disk::DiskStep)s, or all refusals at
//!    once.
//! 3. **Apply**: [`base::disk::apply`] executes the steps in their order. It decides nothing.
//!
//! Every step can be repeated, so the next run completes the work of a run that was killed. Processes that never end
//! are state machines: [`certificates::step_renewal`] takes a state, an event and the time, and returns the next state
//! and an action. The caller executes the action and passes its result as the next event. The orders and the planned
//! truststore are in that state too. The executor keeps key material and timings.
//!
//! # Invariants
//!
//! 1. A refusal has changed no log directory, no store and no property file. After a recovery of the quorum, `init`
//!    first moves an older metadata log aside (`src/operations/recovery/node_start.rs`).
//! 2. kraftlet never writes to a log directory of another node or cluster, and never deletes Kafka's data. Only
//!    two commands delete a volume: `replace` while other nodes have its data (`src/operations/replacement`), and `remove`
//!    after its cluster is uninstalled (`src/operations/life`). Only one repair adds to a snapshot that Kafka has
//!    written (`src/storage/snapshot_repair.rs`).
//! 3. An empty disk of a controller is not formatted while committed metadata could be lost
//!    (`src/storage/empty_disk.rs`), nor that of a broker while Kafka could elect its empty replicas
//!    (`src/storage/broker_disk.rs`). A disk that is known to be outdated waits as well (`src/storage/outdated_disk.rs`), and
//!    so does a broker whose settings lack a directory (`src/node/disk_note.rs`).
//! 4. Keys and passwords are never logged, and never on a command line. `init` moves passwords from `server.properties` to
//!    a file of their own. The exception is a value that also refers to a config provider: it stays, with any password in
//!    it (`src/cluster/server_properties.rs`).
//! 5. Key and chain are in one file, which is replaced by a rename. So Kafka never reads the key of one leaf with the
//!    chain of another.
//! 6. A certificate counts as renewed only after handshakes in which every listener has presented it. A channel that
//!    cannot reload is reported with the time by which Kafka must be restarted.
//! 7. During a CA rotation, every node trusts the leaves of all its peers (`src/certificates/ca_rotation.rs`). A new pod
//!    is the exception, because it has only the CAs that its source names.
//! 8. Kafka continues to run if the sidecar ends.
//! 9. Input from outside has a maximum size. An unknown value is an error, except in the documents of another agent,
//!    which may have another release. There it permits nothing ([`base::reporting::open_enum`]).
//! 10. `init` and the agents shorten no retention without an approval (`src/cluster/approvals.rs`), and a change that cannot
//!     be compared counts as shorter (`src/cluster/retention.rs`). That holds for brokers
//!     (`src/operations/properties/retention_guard.rs`) and for declared topics (`src/operations/declarations/topic_plan.rs`).
//!     An approval works once. A property for records takes effect, or is refused or reported
//!     (`src/cluster/dead_lines.rs`). `tests/it/simulation/retention` searches for exceptions.
//! 11. No wait of a command outlasts its `--timeout`, and the error names what it waited for. Each goes through
//!     `CommandWait::limit` (`src/on_call/wait.rs`). The exceptions have limits of their own: `revoke`, and the last check
//!     of `recover-quorum`.
//!
//! # From a pod to its injection
//!
//! 1. `plan_injection` in `src/webhook/handler.rs` gets the review of a new pod. [`inject::requested_injection`] reads its
//!    annotations, and `src/webhook/settings_reader.rs` the ConfigMap that they name.
//! 2. [`inject::plan_pod`] leads to `manage` in `src/inject/plan.rs`, which checks the pod against the settings. It then
//!    adds the volumes, Kafka's command, probe and preStop hook, and the agent's two containers.
//! 3. `src/webhook/identities.rs` records the ids of the cluster, and whether it has formed.
//! 4. [`inject::render_review`] returns these changes as a JSON patch, or the refusal.
//!
//! # From a pod's name to a formatted disk
//!
//! [`init::run`] has these steps:
//!
//! 1. [`node::read_with_settings`] reads the settings and the pod's name. [`Cluster::node`](cluster::Cluster::node) finds
//!    the pool of its StatefulSet. The pool has the roles, and gives the node id for the ordinal.
//!    [`cluster::node_properties()`] builds and checks the lines of `server.properties`.
//! 2. `check_unlocked` refuses a disk that Kafka holds. After the recovery of a quorum, `NodeRecovery::prepare` may move
//!    the metadata log aside. Then `InitPlanner::plan` in `src/init/plan.rs` observes the log directories.
//!    [`node::check_without_peers`] has all refusals that need no other node, also for `explain` and `doctor`.
//!    `src/init/formed_mark.rs` asks the other agents for a disk that was taken for a new one. The certificates follow.
//! 3. `plan` in `src/init/storage.rs` queries the other nodes if a disk is empty. [`storage::plan_storage`] then decides for
//!    each directory: keep it, format it, skip a broken disk, or refuse. `check_broker_disk` and `check_outdated_disk` can
//!    still refuse that plan.
//! 4. [`base::disk::apply`] writes the stores and the properties, and formats the directories last.
//!
//! Two functions answer whether the cluster has formed:
//!
//! | function | sources | readers |
//! |---|---|---|
//! | [`Cluster::is_formed`](cluster::Cluster::is_formed) | the settings, the webhook's record, a recorded recovery | the checks of webhook, plugin and agent |
//! | [`storage::is_new_cluster`] | that, the other nodes, and this node's disks | the storage plan, and through it the rest of `init` |
//!
//! # From a due certificate to a verified reload
//!
//! 1. `src/sidecar/tls/renewal_loop.rs` has one loop for each certificate, with one [`certificates::RenewalState`].
//!    `wait_for_events` lists all triggers, and returns a `Tick` after at most 10 s.
//! 2. [`certificates::step_renewal`] finds the leaf due (`src/certificates/schedule.rs`). It returns the task `Fetch`, and
//!    then one task after the other. If another program issues the leaf, `Fetch` waits until the mounted files change.
//! 3. `src/sidecar/tls/renewal_executor.rs`: `RenewalExecutor::execute` executes each task. `CheckPeers` is in
//!    `src/sidecar/tls/rotation_planner.rs`; the other first ones go through `src/agent/certificate_stores.rs`.
//!    - `Fetch`: a file in `src/certificates/sources` gets key, chain and trust anchors.
//!    - `Preflight`: `preflight` in `src/certificates/preflight.rs` checks them against the requirements of Kafka.
//!    - `CheckPeers`: [`certificates::next_rotation_step`] decides whether the peers trust the new leaf. If this node
//!      lacks a CA of the source, the task returns the trust anchors to install first.
//!    - `Install`: [`certificates::install_steps`] plans the new files, [`base::disk::apply`] writes them.
//!    - `Reload`: nothing with `reload: engine`, because the engine in Kafka loads changed files itself. With
//!      `adminApi`, `src/sidecar/tls/reload.rs` sends a request to Kafka.
//!    - `Verify`: [`reload::verify_listeners`] makes handshakes with every listener until all present the new leaf, and
//!      `evaluate` in `src/reload/verify.rs` evaluates them. [`reload::read_engine_report`] reads what the engine has
//!      loaded.
//!    - `RollBack`: restores the previous leaf. It only follows on the verdict
//!      [`NewLeafBroken`](reload::ListenerVerdict::NewLeafBroken) of `Verify`, which the log calls
//!      `NewLeafHandshakeFailed`. `certificates::renewal::task_results` decides about it.
//! 4. `publish` in `src/sidecar/tls/publish_renewal.rs` writes the result to the snapshot and to the log.
//!
//! ## When a node drops a CA
//!
//! Beside the tasks, `RotationPlanner::plan` in `src/sidecar/tls/rotation_planner.rs` compares the truststore with the
//! source: every 30 s, and every 2 s during a rotation (less often in a large cluster). It writes no store. Its event
//! `TruststorePlanned` puts the wanted trust anchors into the state, and `TruststoreDue` has the state machine install,
//! reload and verify them. [`certificates::next_rotation_step`] removes a CA when all of this holds:
//!
//! 1. The source no longer names the CA, and the truststore has all CAs that the source names.
//! 2. No fetched leaf waits, and the installed leaf is of a CA that the source names, or is expired or untrusted anyway.
//! 3. No client may need the CA. Either no listener verifies clients with this truststore, or the CA has expired, or the
//!    source names a renewed certificate of the same CA, or an order `forget-old-trust` covers it.
//! 4. No node that uses the certificate, this one included, has a leaf that needs the CA. Both its agent and its listeners
//!    must show that. An unreachable node is waited for without a time limit, also after an order.
//!
//! An installation writes the latest plan, and does not check these again. Apart from that, a running node loses a CA only
//! if the truststore that has added it breaks handshakes and is rolled back, or if a store is missing or unreadable. Both
//! stores are then written anew from the source.
//!
//! ## Orders
//!
//! `src/sidecar/tls/open_orders.rs` turns each order into an event, and reports its progress from the state.
//!
//! | order | field of the state | effect | done when |
//! |---|---|---|---|
//! | `renew` | `order` | `Fetch` starts, whatever the schedule | the fetched leaf is verified |
//! | `refresh-trust`, from `rotate-ca` | `refresh_order` | the task `RefreshTrust` asks the source, and uses no cache | no other truststore is planned, and the installed one is verified |
//! | `forget-old-trust` | `removal_order` | it covers the CAs that the source does not name at the next plan, and no later ones | they are out of the truststore, and Kafka has loaded it or is unreachable |
//!
//! An order that arrives during a reload, or during any other task, is recorded at once and cancels no task. The reload
//! and its verification end first, and so does a rollback that follows. Then a due truststore is installed, and then an
//! ordered task starts. Planning goes on during a task, and the planned truststore is installed after it. Open orders of
//! one kind end together. An order fails if its source refuses, or does not respond within 30 s. Until it ends, its status names
//! what it waits for.
//!
//! ## What survives a crash of the sidecar
//!
//! Kafka continues to run, and the files remain: keystore, truststore and their backups. The state is only in memory. So
//! these are lost: open orders, a fetched key that was not installed, the planned truststore, the waits before retries, and
//! which leaf was rolled back. A lost order has to be given again; until then, a CA that was kept for clients stays.
//!
//! `initial_state` in `src/sidecar/tls/renewal_loop.rs` takes the installed leaf as not verified. So the next sidecar first
//! reloads and verifies it, and can roll it back to its backup. It cannot roll back a truststore that the former one
//! installed. A CA rotation continues, because each plan follows from the stores, the source and the peers.
//!
//! # From the quorum to a probe's response
//!
//! Two loops write what readiness depends on to the snapshot, independently of probes. `src/sidecar/tls/channel_loop.rs`
//! makes handshakes with the listeners. In `src/sidecar/quorum/quorum_loop.rs`, `observe_quorum` queries the controllers,
//! `evaluate_quorum` (`src/quorum/quorum_state.rs`) decides the state, and `publish` writes it.
//!
//! 1. [`base::network::serve`] accepts the kubelet's connection and reads the request for `/readyz`.
//! 2. `src/agent_api/server.rs`: `respond` calls `route` in `src/agent_api/routes.rs`, which returns
//!    `HttpRoute::Probe`.
//! 3. `src/agent_api/server.rs`: `probe_response` passes the latest snapshot to [`health::readyz`], which returns a
//!    [`ProbeResult`](health::ProbeResult). No request is sent to Kafka.
//! 4. The response has the status 200 or 503, and the failed checks as text.
//!
//! `src/health/metrics.rs` renders the response to `/metrics` from the same snapshot.
//!
//! # From an eviction to its verdict
//!
//! 1. `review` in `src/webhook/disruptions/checks.rs` has 8 s. Its `query_agent` requests `/v1/safe-to-stop`, and lets the
//!    agent wait until the fifth second.
//! 2. `check_peers` in `src/agent_api/verdict_wait.rs` asks the peer loop for one round after the other.
//! 3. A round takes a second at most: `query` in `src/sidecar/quorum/peer_queries.rs` observes the listeners and the agent
//!    of each peer. Late requests stay open for the next round, and so does the check of the log end offsets
//!    (`src/sidecar/quorum/progress_check.rs`).
//! 4. [`quorum::PeerRound::judge`] decides for each peer whether it counts as a spare, whether it is about to stop, and whether
//!    it is late. `src/quorum/stop/peer_verdict.rs` has the table.
//! 5. [`quorum::StopInputs::evaluate`] adds the quorum and the in-sync replicas, which the quorum loop observes, and returns the
//!    blockers. `src/quorum/stop/evidence_age.rs` lists how old each observation may be.
//! 6. The rounds end with the caller's time, or as soon as no late response can make the stop safe
//!    ([`quorum::StopInputs::is_undecided`]). `verdict_response` in `src/agent_api/server.rs` then reads the snapshot.
//! 7. `src/webhook/disruptions/decision.rs` checks the verdict and the other pods, and `record_stop` notes the admitted pod.
//!
//! # From changed settings to their admission
//!
//! 1. `check_change` in `src/webhook/settings_changes.rs` parses the old and the new ConfigMap.
//! 2. `review_change` in `src/validation/settings_change.rs` has all steps: it compares the two by [`cluster::CHANGE_RULES`],
//!    and then with the StatefulSets, the pods and the record of the cluster.
//! 3. `src/validation/waivers.rs` lists the cases that turn a refusal into a warning.
//! 4. `check_records` refuses a change that would lose the only copy of a stored record.

#![allow(rustdoc::private_intra_doc_links, reason = "the documentation is for contributors, with the private items")]
// These macros panic if the stream is a closed pipe.
#![cfg_attr(not(test), warn(clippy::print_stdout, clippy::print_stderr))]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests make and break files as they like"))]

// Foundations
pub mod base;
pub mod pki;
pub mod kafka;
pub mod kubernetes;

// The node
pub mod cluster;
pub mod workloads;
pub mod manifest;
pub mod storage;
pub mod certificates;
pub mod reload;
pub mod clients;
pub mod state;
pub mod quorum;
pub mod health;
pub mod agent_api;
pub mod program;
pub mod node;
pub mod agent;

// Operations, after what they share with doctor and plugin
pub mod inject;
pub mod validation;
pub mod diagnosis;
pub mod on_call;
pub mod session;
pub mod operations;

// Programs
pub mod init;
pub mod sidecar;
pub mod client_sidecar;
pub mod webhook;
pub mod signer;
pub mod doctor;
pub mod plugin;
pub mod cli;
