//! Follows docs/upgrade-kafka.md without the chart, while clients produce and consume.

use anyhow::Result;

use crate::cases::kubernetes::page_reader::{PageReader, split_page};
use crate::kubernetes::images;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::own_manifests::OwnManifests;

const EARLIER_VERSION: &str = "4.3.1";

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.cluster.node.import_image(&images::kafka(kafka.context, EARLIER_VERSION)?)?;
    let mut manifests = OwnManifests::of_new_cluster(kafka, "events", &format!("--kafka-version {EARLIER_VERSION}"))?;
    manifests.allow_anonymous_clients()?;
    kafka.install_manifests(&manifests)?;
    kafka.start_clients_of_signer()?;

    let reader = PageReader::new(kafka)?;
    reader.follow("how-to/without-helm.md#Upgrade Kafka")?;
    let (check, finalization) = split_page("upgrade-kafka.md", "## 3. Finalize")?;
    reader.follow_text(&check)?;
    // Nobody can confirm here, and the nodes have not been healthy for the default of ten minutes.
    let finalization = finalization.replace("--finalize\n```", "--finalize --yes --healthy-for 1s\n```");
    kafka.expect_healthy()?;
    reader.follow_text(&finalization)?;
    reader.run("kubectl kraftlet upgrade\n", "FeaturesFinalized")?;
    kafka.expect_healthy()?;
    kafka.stop_clients()
}
