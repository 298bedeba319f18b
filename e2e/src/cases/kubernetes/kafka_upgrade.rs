//! Follows docs/upgrade-kafka.md while clients produce and consume.

use anyhow::Result;

use crate::cases::kubernetes::combined::create_volumes;
use crate::cases::kubernetes::page_reader::{PageReader, read_page};
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::manifests::{KafkaVolumes, with_anonymous_clients};
use crate::kubernetes::{KAFKA_VERSION, images};

const EARLIER_VERSION: &str = "4.3.1";

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.cluster.node.import_image(&images::kafka(kafka.context, EARLIER_VERSION)?)?;
    create_volumes(kafka)?;
    let example = kafka.example("combined", KafkaVolumes::Persistent)?.replace(KAFKA_VERSION, EARLIER_VERSION);
    let example = example.replace("        name: kafka\n", "        name: kafka\n        imagePullPolicy: Never\n");
    kafka.apply(&with_anonymous_clients(&example))?;
    kafka.expect_healthy()?;
    kafka.start_clients_of_signer()?;

    let reader = PageReader::new(kafka)?;
    let guide = read_page("upgrade-kafka.md")?;
    // Nobody can confirm here, and the nodes have not been healthy for the default of ten minutes.
    reader.follow_text(&guide.replace("--finalize\n```", "--finalize --yes --healthy-for 0s\n```"))?;
    reader.run("kubectl kraftlet upgrade\n", "FeaturesFinalized")?;
    kafka.expect_healthy()?;
    kafka.stop_clients()
}
