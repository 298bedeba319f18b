//! Follows the tutorial, with its renewal, and rotates the CA, in a Kubernetes that has only IPv6.

use std::net::Ipv6Addr;

use anyhow::Result;

use crate::cases::kubernetes::getting_started::continue_with;
use crate::cases::kubernetes::journey::rotate_ca;
use crate::kubernetes::kafka::KafkaPods;

/// All addresses of machines, pods and Services.
const ADDRESSES: &str =
    "-o=jsonpath={.items[*].status.podIPs[*].ip} {.items[*].status.hostIPs[*].ip} {.items[*].spec.clusterIPs[*]}";

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    continue_with(kafka, |kafka, reader| {
        let addresses = kafka.cluster.kubectl(&["get", "pods,services", "--all-namespaces", ADDRESSES])?;
        let is_ipv6 = |address: &str| address == "None" || address.parse::<Ipv6Addr>().is_ok();
        kafka.context.verify_observed(
            "all addresses are IPv6",
            addresses.split_whitespace().all(is_ipv6),
            &addresses,
        )?;

        kafka.expect_healthy()?;
        reader.follow("getting-started.md#4. Look at the cluster")?;

        let shop = kafka.kubectl(&["get", "pods", "-l", "job-name=shop", "-o=jsonpath={.items[0].status.podIP}"])?;
        kafka.context.verify_observed("kubectl prints a short address", shop.contains("::"), &shop)?;
        kafka.context.eventually("`clients` prints the application's address as kubectl does", || {
            reader.run("kubectl kraftlet clients\n", &format!("User:CN=kafka.shop ... {shop}"))
        })?;

        rotate_ca(kafka, reader)?;
        reader.follow("getting-started.md#6. Remove everything")
    })
}
