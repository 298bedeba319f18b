//! Compares the files that kraftlet encodes with the files that Kafka's storage tool wrote from the same inputs.
//!
//! `tests/golden/kafka-<version>/<case>/` has `case.json` (the inputs of the tool) and `disk/` (the files it wrote).
//! Only values that differ in each run are copied from the golden file: times and random ids.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use serde::Deserialize;

use kraftlet::base::system_time;
use kraftlet::kafka::{
    BOOTSTRAP_CHECKPOINT, FIRST_SNAPSHOT, InitialVoter, KafkaVersion, METADATA_PARTITION, MetaProperties,
    MetadataRecord, MetadataVersion, NodeId, ScramCredential, Uuid, decode_checkpoint, encode_bootstrap_checkpoint,
    encode_first_snapshot, feature_levels,
};

/// The inputs of the tool that change the bytes.
#[derive(Deserialize)]
struct GoldenCase {
    kafka_version: String,
    node_id: i32,
    cluster_id: String,
    quorum: GoldenQuorum,
    controller_listener_name: String,
    controller_listener: Option<GoldenAddress>,
    release_version: Option<String>,
    scram_users: Vec<GoldenScramUser>,
    log_dirs: Vec<String>,
    metadata_log_dir: Option<String>,
    written: Vec<GoldenEntry>,
}

#[derive(Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
enum GoldenQuorum {
    Static {},
    Dynamic { formation: GoldenFormation },
}

#[derive(Deserialize)]
#[serde(tag = "flag", rename_all = "snake_case")]
enum GoldenFormation {
    InitialControllers { voters: Vec<GoldenVoter> },
    Standalone,
    NoInitialControllers,
    None,
}

#[derive(Deserialize)]
struct GoldenVoter {
    node_id: i32,
    address: GoldenAddress,
    directory_id: String,
}

#[derive(Deserialize)]
struct GoldenAddress {
    host: String,
    port: u16,
}

#[derive(Deserialize)]
struct GoldenScramUser {
    mechanism: String,
    name: String,
    password: String,
    salt_base64: String,
    iterations: u32,
}

#[derive(Deserialize)]
struct GoldenEntry {
    path: PathBuf,
    kind: String,
}

impl GoldenCase {
    fn metadata_log_dir(&self) -> &str {
        self.metadata_log_dir.as_ref().unwrap_or(&self.log_dirs[0])
    }

    fn records(&self) -> Vec<MetadataRecord> {
        let kafka: KafkaVersion = self.kafka_version.parse().unwrap();
        let metadata: MetadataVersion = match &self.release_version {
            Some(release) => release.parse().unwrap(),
            None => kafka.default_metadata_version(),
        };
        kafka.check_metadata_version(metadata).unwrap();
        let features = feature_levels(metadata).into_iter();
        features.chain(self.scram_users.iter().map(|user| user.record(kafka))).collect()
    }

    fn first_snapshot(&self, own_directory_id: Uuid) -> Vec<u8> {
        let kafka: KafkaVersion = self.kafka_version.parse().unwrap();
        let records = if kafka.is_at_least(4, 4) { self.records() } else { vec![] };
        let voter = |node_id: i32, directory_id: Uuid, address: &GoldenAddress| InitialVoter {
            node_id: NodeId::try_from(node_id).unwrap(),
            directory_id,
            listener_name: self.controller_listener_name.clone(),
            host: address.host.clone(),
            port: address.port,
        };
        let (kraft_version, voters) = match &self.quorum {
            GoldenQuorum::Static {} => (None, None),
            GoldenQuorum::Dynamic { formation } => match formation {
                GoldenFormation::InitialControllers { voters } => {
                    let voter_of =
                        |input: &GoldenVoter| voter(input.node_id, input.directory_id.parse().unwrap(), &input.address);
                    // Reversed, because the result must not depend on the order of the voters.
                    (Some(1), Some(voters.iter().rev().map(voter_of).collect::<Vec<_>>()))
                }
                GoldenFormation::Standalone => {
                    let address = self.controller_listener.as_ref().unwrap();
                    (Some(1), Some(vec![voter(self.node_id, own_directory_id, address)]))
                }
                GoldenFormation::NoInitialControllers | GoldenFormation::None => (Some(1), None),
            },
        };
        encode_first_snapshot(kraft_version, voters.as_deref(), &records, 0)
    }
}

impl GoldenScramUser {
    fn record(&self, kafka: KafkaVersion) -> MetadataRecord {
        let salt = BASE64_STANDARD.decode(&self.salt_base64).unwrap();
        let mechanism = self.mechanism.parse().unwrap();
        // The tool of 3.7 and 3.8 splits its argument at each `=` outside quotes and loses the rest of the password.
        // kraftlet uses the whole password, so the test cuts it as the tool did.
        let split = if kafka.is_at_least(3, 9) { None } else { self.password.split_once('=') };
        let password = split.map_or(self.password.as_str(), |(kept, _)| kept).as_bytes();
        let derived = ScramCredential::derive(mechanism, &self.name, password, &salt, self.iterations);
        MetadataRecord::UserScramCredential(derived.unwrap())
    }
}

#[test]
fn encoded_files_equal_those_of_kafkas_storage_tool() {
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden");
    let mut compared = 0;
    for version in ["3.7.2", "3.9.2", "4.1.2", "4.3.1", "4.4.0"] {
        for folder in fs::read_dir(golden.join(format!("kafka-{version}"))).unwrap() {
            let folder = folder.unwrap().path();
            let case: GoldenCase = serde_json::from_slice(&fs::read(folder.join("case.json")).unwrap()).unwrap();
            assert_eq!(case.kafka_version, version);
            for written in case.written.iter().filter(|written| written.kind == "file") {
                compare_file(&case, &folder.join("disk"), &written.path);
                compared += 1;
            }
        }
    }
    assert!(compared > 150, "only {compared} golden files were found");
}

fn compare_file(case: &GoldenCase, disk: &Path, path: &Path) {
    let bytes = fs::read(disk.join(path)).unwrap();
    let name = path.file_name().unwrap().to_str().unwrap();
    let encoded = match name {
        "meta.properties" => {
            let directory_id = MetaProperties::decode(&bytes).unwrap().directory_id;
            let expected = expected_directory_id(case, path);
            assert_eq!(expected.or(directory_id), directory_id, "{}", path.display());
            let encoded = MetaProperties {
                cluster_id: case.cluster_id.clone(),
                node_id: NodeId::try_from(case.node_id).unwrap(),
                directory_id,
            };
            encoded.encode(date_in(&bytes))
        }
        BOOTSTRAP_CHECKPOINT => with_times_of(&bytes, encode_bootstrap_checkpoint(&case.records(), 0), false),
        FIRST_SNAPSHOT => {
            assert_eq!(path.parent().unwrap().file_name().unwrap(), METADATA_PARTITION);
            let meta = fs::read(disk.join(case.metadata_log_dir()).join("meta.properties")).unwrap();
            let own_id = MetaProperties::decode(&meta).unwrap().directory_id.unwrap();
            with_times_of(&bytes, case.first_snapshot(own_id), true)
        }
        other => panic!("no rule for {other}"),
    };
    assert_eq!(encoded, bytes, "{}", disk.join(path).display());
    if name != "meta.properties" {
        // Decoding and encoding again gives the same bytes.
        let decoded = decode_checkpoint(&bytes).unwrap();
        let encoded_again = match name {
            BOOTSTRAP_CHECKPOINT => encode_bootstrap_checkpoint(&decoded.records, 0),
            _ => encode_first_snapshot(decoded.kraft_version, decoded.voters.as_deref(), &decoded.records, 0),
        };
        assert_eq!(with_times_of(&bytes, encoded_again, name == FIRST_SNAPSHOT), bytes);
    }
}

/// The directory id in the inputs of the tool, if there is one for this directory.
fn expected_directory_id(case: &GoldenCase, path: &Path) -> Option<Uuid> {
    let GoldenQuorum::Dynamic { formation: GoldenFormation::InitialControllers { voters } } = &case.quorum else {
        return None;
    };
    let named = voters.iter().find(|voter| voter.node_id == case.node_id)?;
    path.starts_with(case.metadata_log_dir()).then(|| named.directory_id.parse().unwrap())
}

/// The date in the second line. The tool ran in UTC.
fn date_in(bytes: &[u8]) -> SystemTime {
    let text = std::str::from_utf8(bytes).unwrap();
    let date = text.lines().nth(1).unwrap().strip_prefix('#').unwrap();
    let date = DateTime::strptime("%a %b %d %H:%M:%S UTC %Y", date).unwrap();
    system_time(date.to_zoned_datetime(TimeZone::UTC).unwrap().timestamp())
}

/// Copies the times of the golden checkpoint into `encoded` and updates the checksums.
fn with_times_of(golden: &[u8], mut encoded: Vec<u8>, header_has_time: bool) -> Vec<u8> {
    // Offsets in a batch: length 8, checksum 17 (of all bytes from 21 on), first and last timestamp 27, records 61.
    // In the first record, the time follows five bytes of record header, four of key, one of length, two of version.
    const TIMES: std::ops::Range<usize> = 27..43;
    const HEADER_TIME: std::ops::Range<usize> = 73..81;
    let mut start = 0;
    while start + 61 <= encoded.len() && start + 61 <= golden.len() {
        let length = i32::from_be_bytes(encoded[start + 8..start + 12].try_into().unwrap()) as usize;
        let batch = &mut encoded[start..start + 12 + length];
        batch[TIMES].copy_from_slice(&golden[start..][TIMES]);
        if start == 0 && header_has_time {
            batch[HEADER_TIME].copy_from_slice(&golden[HEADER_TIME]);
        }
        let checksum = crc32c::crc32c(&batch[21..]);
        batch[17..21].copy_from_slice(&checksum.to_be_bytes());
        start += 12 + length;
    }
    encoded
}
