//! kraftlet and real Kafka in the pods of a real Kubernetes. Each case has a Kubernetes of its own, except for the steps of `journey`.

mod access;
mod admission;
mod adopt;
mod after_rotation;
mod attach;
mod autoscaling;
mod ca_changes;
mod cert_manager;
mod chart;
mod change_benchmark;
pub(super) mod clients;
mod combined;
mod company_ca;
mod copied_truststore;
mod cures;
mod default_guards;
mod disruptions;
mod drain;
mod expired_leaves;
mod fleet;
mod from_git;
mod getting_started;
mod guides;
mod host_ip;
mod incident;
mod ipv6;
mod silence;
pub(super) mod journey;
mod kafka_upgrade;
mod kubeconfigs;
mod leaked_ca;
mod life;
mod machines;
mod mounts;
mod old_disk;
mod old_records;
mod on_call;
mod overload;
mod page_reader;
mod monitoring;
mod own_ca;
mod pipeline;
mod pod_certificates;
mod pool_retention;
mod declarations;
mod teams;
mod production;
mod random_commits;
mod random_faults;
mod rehearsal;
mod repairs;
mod power_failure;
mod rotation_benchmark;
mod runbooks;
mod scale;
mod signer;
mod effective_state;
mod undo;
mod upgrade;
mod vault;

pub(super) use guides::clients::python_client;

use anyhow::Result;

use crate::cases::kubernetes::from_git::{HELM_4, REDIS};
use crate::harness::case::{CARGO, CaseTag, TestCase, WHOLE_MACHINE};
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::machine::KubernetesDelays;
use crate::kubernetes::network::{IPV4, IPV6};
use crate::kubernetes::stand_ins::BITNAMI_PODS;
use crate::kubernetes::{KubernetesSetup, MemoryUse};
use crate::machine::kubernetes_programs::KubernetesRelease;
use crate::machine::{GO, Prerequisite, WORKERS, apt};
use crate::testbed::programs::BuildProfile;

/// Three JVMs and the control plane. Three such cases fit on two cores, because they mostly wait.
const WEIGHT: u32 = 5;

const COMBINED_PODS: &[&str] = &["events-0", "events-1", "events-2"];

const USUAL: KubernetesSetup = KubernetesSetup {
    release: KubernetesRelease::V1_34,
    profile: None,
    delays: KubernetesDelays::Short,
    addresses: IPV4,
};
const REAL_DELAYS: KubernetesSetup = KubernetesSetup { delays: KubernetesDelays::Default, ..USUAL };
const ONLY_IPV6: KubernetesSetup = KubernetesSetup { addresses: IPV6, ..USUAL };
const OLDEST: KubernetesSetup = KubernetesSetup { release: KubernetesRelease::V1_30, ..USUAL };
const NEWEST: KubernetesSetup = KubernetesSetup { release: KubernetesRelease::V1_37, ..USUAL };

pub(crate) fn cases() -> Vec<TestCase> {
    let with_history = |case: TestCase| case.needs_programs(&[apt::GIT]);
    let from_git = |name, body| {
        let case = case(USUAL, name, COMBINED_PODS, body).needs(WORKERS).needs([Prerequisite::Conda(HELM_4)]);
        TestCase { weight: WHOLE_MACHINE, ..case }
    };
    let examples = |name, body: PodsCaseBody| {
        with_history(before_installation(USUAL, name, COMBINED_PODS, body)).needs([GO, Prerequisite::Conda(HELM_4)])
    };
    let commits = |name, body| case(USUAL, name, &[], body).needs([GO, Prerequisite::Conda(HELM_4)]);
    let latest_upgrade =
        before_installation(USUAL, "upgrade-from-release/228caae", COMBINED_PODS, upgrade::from_228caae);

    vec![
        // The gate's pods run alone, so that its result does not depend on how a machine shares its CPU time.
        TestCase { weight: WHOLE_MACHINE, ..with_history(latest_upgrade) },
        case(USUAL, "signer", signer::PODS, signer::run),
        commits("commits", random_commits::one_seed),
        commits("restores", random_commits::known_lives),
        commits("random-restores", random_commits::random_lives),
        commits("random-commits", random_commits::all_keys),
        case(USUAL, "disruptions", COMBINED_PODS, disruptions::run),
        case(USUAL, "chart", &[], chart::run).needs([GO]),
        before_installation(USUAL, "default-guards", &[], default_guards::run),
        case(USUAL, "production", production::PODS, production::run),
        before_installation(ONLY_IPV6, "ipv6", COMBINED_PODS, ipv6::run),
        case(USUAL, "mounts", &[], mounts::run),
        case(USUAL, "access", COMBINED_PODS, access::run).needs_programs(&[apt::KCAT, apt::TINYPROXY]),
        case(USUAL, "life", COMBINED_PODS, life::run).needs_programs(&[apt::KCAT]),
        before_installation(USUAL, "guides/clients", COMBINED_PODS, guides::clients::run)
            .needs_programs(&[apt::KCAT, apt::PIP]),
        before_installation(USUAL, "guides/cas", COMBINED_PODS, guides::cas::run).needs_programs(&[apt::KCAT]),
        before_installation(USUAL, "guides/recipes", COMBINED_PODS, guides::recipes::run).needs_programs(&[apt::KCAT]),
        before_installation(USUAL, "guides/gateway", COMBINED_PODS, guides::gateway::run)
            .needs([GO, Prerequisite::Conda(guides::gateway::TRAEFIK)])
            .needs_programs(&[apt::KCAT]),
        before_installation(USUAL, "guides/from-strimzi", COMBINED_PODS, guides::migration::from_strimzi)
            .needs([Prerequisite::Conda(guides::gateway::TRAEFIK)])
            .needs_programs(&[apt::KCAT]),
        before_installation(USUAL, "guides/from-bitnami", COMBINED_PODS, guides::migration::from_bitnami)
            .needs(WORKERS)
            .needs_programs(&[apt::KCAT]),
        before_installation(USUAL, "guides/without-helm", COMBINED_PODS, guides::without_helm),
        TestCase {
            weight: WHOLE_MACHINE,
            ..case(USUAL, "own-statefulset/new", COMBINED_PODS, guides::own_statefulset::new_cluster)
        },
        case(USUAL, "own-statefulset/own-image", COMBINED_PODS, guides::own_statefulset::own_image).needs(WORKERS),
        case(USUAL, "own-statefulset/parallel", COMBINED_PODS, guides::own_statefulset::data_with_parallel),
        case(USUAL, "own-statefulset/ordered", COMBINED_PODS, guides::own_statefulset::data_with_ordered_ready),
        case(USUAL, "combined", COMBINED_PODS, combined::run),
        case(USUAL, "clients", clients::PODS, clients::run).needs_programs(&[apt::KCAT]),
        TestCase { weight: WHOLE_MACHINE, ..case(USUAL, "pipeline", COMBINED_PODS, pipeline::run) },
        // Without the JVM of the clients, it is no heavier than the cases with three pods.
        TestCase { weight: WEIGHT, ..case(USUAL, "drain", autoscaling::PODS, drain::run) },
        case(USUAL, "pool-retention", &["events-0"], pool_retention::run),
        case(USUAL, "declarations", COMBINED_PODS, declarations::run),
        case(USUAL, "topics-before-acls", COMBINED_PODS, declarations::topics_before_acls),
        case(USUAL, "teams", &["events-0"], teams::run),
        case(USUAL, "new-pool", &["events-0"], pool_retention::new_pool),
        case(USUAL, "undo/helm-3", COMBINED_PODS, undo::with_helm_3),
        TestCase { weight: WHOLE_MACHINE, ..case(USUAL, "undo/helm-4", COMBINED_PODS, undo::with_helm_4) }
            .needs([Prerequisite::Conda(HELM_4)]),
        with_history(case(USUAL, "rollbacks", &[], random_commits::rollbacks)).needs([Prerequisite::Conda(HELM_4)]),
        case(USUAL, "guides/leave", COMBINED_PODS, guides::leave::run),
        case(USUAL, "guides/scaled-by-hand", &[], guides::scaled_by_hand::run).needs([Prerequisite::Conda(HELM_4)]),
        case(USUAL, "power-failure", COMBINED_PODS, power_failure::run),
        case(USUAL, "closed-port", COMBINED_PODS, power_failure::closed_port),
        case(USUAL, "restore-elsewhere", COMBINED_PODS, rehearsal::run).needs([Prerequisite::Conda(HELM_4)]),
        case(USUAL, "old-disk", COMBINED_PODS, old_disk::run),
        case(USUAL, "cures", COMBINED_PODS, cures::run),
        case(USUAL, "replace-disk", COMBINED_PODS, repairs::replace_disk),
        case(USUAL, "on-call", COMBINED_PODS, on_call::run),
        case(USUAL, "runbooks", COMBINED_PODS, runbooks::run),
        case(USUAL, "monitoring", COMBINED_PODS, monitoring::run).needs([Prerequisite::Conda(monitoring::PROMETHEUS)]),
        case(USUAL, "expired-leaves", COMBINED_PODS, expired_leaves::run),
        case(USUAL, "upgrade-kafka", COMBINED_PODS, kafka_upgrade::run),
        case(USUAL, "adopt", BITNAMI_PODS, adopt::bitnami),
        case(USUAL, "hand-made-to-tls", COMBINED_PODS, adopt::hand_made),
        case(USUAL, "attach", COMBINED_PODS, attach::run),
        case(USUAL, "kubedb-dedicated", attach::DEDICATED_PODS, attach::kubedb_dedicated),
        case(USUAL, "cert-manager", COMBINED_PODS, cert_manager::certificate_requests).needs([GO]),
        case(USUAL, "cert-manager-vault", vault::PODS, vault::run).needs([GO, Prerequisite::Conda(vault::VAULT)]),
        case(USUAL, "ca-changes/company", COMBINED_PODS, company_ca::run).needs([GO]).needs_programs(&[
            apt::KCAT,
            apt::JQ,
            apt::PIP,
        ]),
        case(USUAL, "ca-changes/truststore", &["events-0"], copied_truststore::run).needs_programs(&[apt::PIP]),
        case(USUAL, "ca-changes/vault", vault::PODS, company_ca::from_vault)
            .needs([GO, Prerequisite::Conda(vault::VAULT)])
            .needs_programs(&[apt::PIP]),
        case(USUAL, "leaked-ca", COMBINED_PODS, leaked_ca::run),
        // They judge the first verdict, for which each handshake must take less than a second.
        TestCase {
            weight: WHOLE_MACHINE,
            ..case(measured(USUAL), "after-rotation/combined", COMBINED_PODS, after_rotation::combined)
        },
        case(measured(USUAL), "after-rotation/dedicated", signer::PODS, after_rotation::dedicated),
        case(REAL_DELAYS, "ca-changes/signer", COMBINED_PODS, ca_changes::of_signer).needs([GO]),
        case(REAL_DELAYS, "ca-changes/requests", COMBINED_PODS, ca_changes::of_requests).needs([GO]),
        case(REAL_DELAYS, "ca-changes/secret", COMBINED_PODS, ca_changes::of_secret).needs([GO]),
        case(REAL_DELAYS, "incident", COMBINED_PODS, incident::run),
        case(REAL_DELAYS, "scale", COMBINED_PODS, scale::run),
        case(REAL_DELAYS, "recover-quorum", COMBINED_PODS, repairs::recover_quorum),
        benchmark("changes", COMBINED_PODS, change_benchmark::run),
        case(measured(USUAL), "hundred-brokers", &[], random_commits::hundred_brokers)
            .needs([Prerequisite::Conda(HELM_4)]),
        benchmark("rotation/combined", COMBINED_PODS, rotation_benchmark::combined),
        benchmark("rotation/dedicated", machines::PODS, rotation_benchmark::dedicated),
        case(USUAL, "machines", machines::PODS, machines::run).needs(WORKERS),
        case(USUAL, "host-ip", COMBINED_PODS, host_ip::run).needs(WORKERS).needs_programs(&[apt::KCAT]),
        examples("from-git/flux", from_git::with_flux),
        examples("from-git/argo", from_git::with_argo).needs([Prerequisite::Conda(REDIS)]),
        from_git("from-git/kustomization", from_git::with_kustomization),
        from_git("from-git/helm", from_git::with_helm),
        TestCase {
            name: "faults/pods".to_owned(),
            weight: WHOLE_MACHINE,
            ..case(USUAL, "faults", COMBINED_PODS, random_faults::run).needs(WORKERS)
        },
        case(OLDEST, "oldest/chart", &[], chart::run).needs([GO]),
        before_installation(OLDEST, "oldest/default-guards", &[], default_guards::run),
        case(OLDEST, "oldest/admission", COMBINED_PODS, admission::webhook),
        case(OLDEST, "oldest/combined", COMBINED_PODS, combined::renew_and_evict),
        case(NEWEST, "admission", COMBINED_PODS, admission::webhook_and_policies),
        case(NEWEST, "pod-certificates", COMBINED_PODS, pod_certificates::run),
        before_installation(NEWEST, "guides-of-sources", COMBINED_PODS, guides::sources::run),
        case(NEWEST, "autoscaling", autoscaling::PODS, autoscaling::run),
        case(measured(NEWEST), "attacked", &[], overload::run),
        TestCase { weight: WHOLE_MACHINE, ..case(measured(NEWEST), "fleet", &[], fleet::run) },
        case(USUAL, "three-rounds-4-4", COMBINED_PODS, |kafka| scale::three_rounds(kafka, "4.4.0")),
        case(USUAL, "three-rounds-4-3", COMBINED_PODS, |kafka| scale::three_rounds(kafka, "4.3.1")),
        case(USUAL, "three-rounds-3-9", COMBINED_PODS, |kafka| scale::three_rounds(kafka, "3.9.2")),
    ]
}

type PodsCaseBody = fn(&mut KafkaPods<'_>) -> Result<()>;

/// A case that begins with webhook and signer installed.
fn case(setup: KubernetesSetup, name: &'static str, pods: &'static [&'static str], body: PodsCaseBody) -> TestCase {
    before_installation(setup, name, pods, move |kafka| {
        kafka.cluster.install(kafka.context)?;
        body(kafka)
    })
}

/// A case that installs kraftlet itself.
fn before_installation(
    setup: KubernetesSetup,
    name: &'static str,
    pods: &'static [&'static str],
    body: impl Fn(&mut KafkaPods<'_>) -> Result<()> + Send + Sync + 'static,
) -> TestCase {
    let namespace = name.replace('/', "-");
    // All pods are in one cgroup, which gets two thirds of a core while the other cases are busy. Six JVMs that start at
    // once need about 1.4.
    let weight = if pods.len() > COMBINED_PODS.len() { WHOLE_MACHINE } else { WEIGHT };
    TestCase::on_kubernetes(format!("kubernetes/{name}"), weight, setup, move |context, cluster| {
        run_with_logs(&mut KafkaPods::new(context, cluster, &namespace, pods)?, &body)
    })
}

/// Also checks the memory of webhook and signer. After a failure, the log of the case gets those of the pods.
fn run_with_logs(kafka: &mut KafkaPods<'_>, body: impl FnOnce(&mut KafkaPods<'_>) -> Result<()>) -> Result<()> {
    let result = body(kafka).and_then(|()| verify_system_memory(kafka));
    result.inspect_err(|_| kafka.context.note(kafka.cluster.pods_and_logs(&kafka.namespace)))
}

/// Figures and their limits are those of the release binary.
fn measured(setup: KubernetesSetup) -> KubernetesSetup {
    KubernetesSetup { profile: Some(BuildProfile::Release), ..setup }
}

fn benchmark(name: &'static str, pods: &'static [&'static str], body: PodsCaseBody) -> TestCase {
    let case = case(measured(REAL_DELAYS), name, pods, body).exclusive(CARGO);
    TestCase { name: format!("bench/{name}"), tag: CaseTag::Bench, weight: WHOLE_MACHINE, ..case }
}

fn verify_system_memory(kafka: &KafkaPods<'_>) -> Result<()> {
    // A container that has ended with its machine cannot be told from one that has exceeded its limit.
    if !kafka.cluster.workers.is_empty() {
        return Ok(());
    }
    for MemoryUse { pod_name, peak_mib, limit_mib } in kafka.cluster.system_memory()? {
        let claim = format!("{pod_name} has used at most 75 % of its memory limit, {limit_mib} MiB");
        kafka.context.verify_observed(&claim, peak_mib <= 0.75 * limit_mib, format_args!("{peak_mib:.1} MiB"))?;
    }
    Ok(())
}
