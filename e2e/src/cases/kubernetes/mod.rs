//! kraftlet and real Kafka in the pods of a real Kubernetes. The cases share one cluster, each in its own namespace.

mod admission;
mod adopt;
mod attach;
mod autoscaling;
mod cert_manager;
mod chart;
mod combined;
mod drain;
mod fleet;
mod guides;
mod overload;
mod page_reader;
mod pod_certificates;
mod power_failure;
mod scale;
mod signer;

use anyhow::Result;

use crate::harness::case::{CaseTag, KUBERNETES, RELEASE_BUILD, TestCase, WHOLE_MACHINE};
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::{BuildProfile, MemoryUse};

/// Three JVMs and the control plane. This is also the weight of the build of the release binary, so that the first case
/// can start as soon as that build ends.
const WEIGHT: u32 = 7;

const COMBINED_PODS: &[&str] = &["events-0", "events-1", "events-2"];

/// The case of the default run covers injection, signer, renewal and a restart. That run has no time for a release build.
pub fn cases() -> Vec<TestCase> {
    vec![
        case_with(BuildProfile::Dev, "signer", signer::PODS, signer::run),
        case("chart", &[], chart::run).only_in_all(),
        case("upgrade-chart", COMBINED_PODS, guides::upgrade_chart).only_in_all(),
        case("guides", COMBINED_PODS, guides::run).only_in_all(),
        case("guides-of-sources", &[], guides::other_sources).only_in_all(),
        case("combined", COMBINED_PODS, combined::run).only_in_all(),
        case("scale", COMBINED_PODS, scale::run).only_in_all(),
        case("three-rounds-4-4", COMBINED_PODS, |kafka| scale::three_rounds(kafka, "4.4.0")).only_on_request(),
        case("three-rounds-4-3", COMBINED_PODS, |kafka| scale::three_rounds(kafka, "4.3.1")).only_on_request(),
        case("three-rounds-3-9", COMBINED_PODS, |kafka| scale::three_rounds(kafka, "3.9.2")).only_on_request(),
        case("autoscaling", autoscaling::PODS, autoscaling::run).only_in_all(),
        // Without the JVM of the clients, it is no heavier than the cases with three pods.
        TestCase { weight: WEIGHT, ..case("drain", autoscaling::PODS, drain::run) }.only_in_all(),
        case("power-failure", COMBINED_PODS, power_failure::run).only_in_all(),
        case("admission", COMBINED_PODS, admission::run).only_in_all(),
        case("adopt", COMBINED_PODS, adopt::run).only_in_all(),
        case("attach", COMBINED_PODS, attach::run).only_in_all(),
        case("attacked", &[], overload::run).only_in_all(),
        case("pod-certificates", COMBINED_PODS, pod_certificates::run).only_in_all(),
        case("cert-manager", COMBINED_PODS, cert_manager::certificate_requests).only_in_all(),
        case("cert-manager-secret", COMBINED_PODS, cert_manager::mounted_certificate).only_in_all(),
        TestCase { weight: WHOLE_MACHINE, ..case("fleet", &[], fleet::run) }.only_in_all(),
    ]
}

type PodsCaseBody = fn(&mut KafkaPods<'_>) -> Result<()>;

fn case(name: &'static str, pods: &'static [&'static str], body: PodsCaseBody) -> TestCase {
    case_with(BuildProfile::Release, name, pods, body)
}

fn case_with(profile: BuildProfile, name: &'static str, pods: &'static [&'static str], body: PodsCaseBody) -> TestCase {
    // All pods are in one cgroup, which gets one of two cores while another case is busy. Six JVMs that start at once
    // need about 1.4. That is the likely cause of a run in which their controllers did not respond for 15 s.
    let weight = if pods.len() > COMBINED_PODS.len() { WHOLE_MACHINE } else { WEIGHT };
    TestCase::standalone(CaseTag::Kubernetes, format!("kubernetes/{name}"), weight, move |context| {
        context.testbed.kubernetes.with(context, profile, |cluster| {
            let mut kafka = KafkaPods::new(context, cluster, name, pods)?;
            if let Err(error) = body(&mut kafka).and_then(|()| verify_system_memory(&kafka)) {
                context.note(kafka.cluster.pods_and_logs(name));
                return Err(error);
            }
            kafka.delete()
        })
    })
    .exclusive(KUBERNETES)
    .exclusive(RELEASE_BUILD)
}

fn verify_system_memory(kafka: &KafkaPods<'_>) -> Result<()> {
    for MemoryUse { pod_name, peak_mib, limit_mib } in kafka.cluster.system_memory()? {
        let claim = format!("{pod_name} has used at most 75 % of its memory limit, {limit_mib} MiB");
        kafka.context.verify_observed(&claim, peak_mib <= 0.75 * limit_mib, format_args!("{peak_mib:.1} MiB"))?;
    }
    Ok(())
}
