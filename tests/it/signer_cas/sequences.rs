//! Sequences of imports, stages, restores and restarts, compared with the signer of the last release.
//!
//! `source/signer-rollback` sets `KRAFTLET_EARLIER_BINARY`, so that both releases take turns. Without it, this build plays
//! both parts. `tests/fixtures/ca-keys.txt` has the keys that both keep after each step.

use std::time::{Duration, SystemTime};

use base64::prelude::{BASE64_STANDARD, Engine};
use kraftlet::certificates::BundleSource;
use kraftlet::state::CaSecret;
use rcgen::KeyPair;
use serde_json::{Value, json};

use crate::signer_cas::trial::{limited_to, without_room_below};
use crate::signer_cas::users_secret::{
    ALLOWED_NAMES, FLAGS, company_ca, issued_by, issuer_below, reissued, self_signed, users_secret,
};
use crate::signer_cas::{SECRET, TestCa, annotate, certificates, confirm, copy_path};
use crate::simulation::SeededRandom;
use crate::support::aged_ca::aged_ca;
use crate::support::signer_bench::{SignerTestBench, THIS_BUILD, request};
use crate::support::wait::wait_for;

/// A cluster that begins with a CA of the signer.
struct CaHistory {
    bench: SignerTestBench,
    /// The path of the user's Secret.
    input: &'static str,
    root: TestCa,
    /// The CAs that were offered and pass the trial.
    usable: Vec<TestCa>,
    /// Each public key with its name in the trace.
    keys: Vec<(String, String)>,
    backup: Option<(String, Value)>,
    marks: u32,
}

const OTHER_INPUT: &str = "/api/v1/namespaces/cas/secrets/events-ca";

/// With a number, the CA of another cluster, which the signer maintains last.
const MARKER: &str = "/api/v1/namespaces/cas/secrets/z.marker";

const STAGES: [&str; 2] = ["kraftlet.dev/next-trusted-since", "kraftlet.dev/old-until"];

#[test]
fn keys_come_and_go_as_in_0_6_0() {
    let earlier = earlier_binary();
    let mut pairs = vec![[earlier.as_str(); 2], [THIS_BUILD, &earlier], [THIS_BUILD; 2]];
    pairs.dedup();

    for binaries in pairs {
        // Most of the time passes between the signer's watches.
        let found = std::thread::scope(|scope| {
            let runs = Vec::from_iter((1..=5).map(|seed| scope.spawn(move || trace(seed, binaries))));
            String::from_iter(runs.into_iter().map(|run| run.join().unwrap()))
        });
        println!("{found}");
        let want = std::fs::read_to_string("tests/fixtures/ca-keys.txt").unwrap();
        assert!(found == want, "{binaries:?}: {:?}", found.lines().zip(want.lines()).find(|(one, other)| one != other));
    }
}

#[test]
fn each_release_writes_back_and_continues_each_stage() {
    let earlier = earlier_binary();
    for (input, [writer, reader]) in [(SECRET, [earlier.as_str(), THIS_BUILD]), (OTHER_INPUT, [THIS_BUILD, &earlier])] {
        let mut history = CaHistory::begin(input, writer);
        for is_imported in [false, true, true] {
            let before = history.stored("tls.key");
            if is_imported {
                history.import_new_ca();
            } else {
                annotate(&history.bench, SECRET, "kraftlet.dev/rotate", "now");
            }
            history.settle();

            for _ in STAGES {
                history.expect_written_back(reader);
                history.end_stage();
                history.restart(writer);
            }
            history.expect_written_back(reader);
            assert_ne!(history.stored("tls.key"), before);
            history.restart(writer);
        }

        // A rotation to the same key below another root.
        history.restart(THIS_BUILD);
        history.root = company_ca();
        let moved = reissued(history.usable.last().unwrap(), &history.root, &aged_ca("issuer", 0, 80));
        history.offer(&moved, &[&history.root]);
        history.settle();
        history.expect_written_back(&earlier);
        for want_anchors in [2, 1] {
            history.end_stage();
            history.restart(&earlier);
            let bundle = history.bench.fetch().unwrap();
            assert_eq!(bundle.intermediates(), certificates(&moved.certificate));
            assert_eq!(bundle.anchors().len(), want_anchors);
        }
    }
}

#[test]
fn secrets_of_older_formats_are_read_without_a_change() {
    let ca = company_ca();
    for mut secret in [ca.format_1_secret(SECRET), ca.format_2_secret(SECRET)] {
        secret["data"]["former.key"] = secret["data"]["tls.key"].clone();
        let read: CaSecret = serde_json::from_value(secret.clone()).unwrap();
        kraftlet::state::parse_ca_secret(&read).unwrap();
        assert_eq!(json!(read), secret);
    }
}

fn earlier_binary() -> String {
    std::env::var("KRAFTLET_EARLIER_BINARY").unwrap_or_else(|_| THIS_BUILD.to_owned())
}

/// One line for each step. The binaries take turns at each restart.
fn trace(seed: u64, mut binaries: [&str; 2]) -> String {
    let mut random = SeededRandom::new(seed, 0);
    let mut history = CaHistory::begin(if seed.is_multiple_of(2) { SECRET } else { OTHER_INPUT }, binaries[0]);
    let mut lines = String::new();

    for number in 1..=24 {
        let before = history.stored("tls.key");
        // A restart also resets the rate limit of the pod.
        let step = if number % 5 == 0 {
            binaries.reverse();
            history.restart(binaries[0]);
            "restart"
        } else {
            // The random steps begin in different stages of the signer's own rotations.
            let step = if number < seed { history.rotate_created_ca() } else { history.take_step(&mut random) };
            history.settle();
            step
        };
        let outcome = history.request_leaf();

        let [signing, next, old] = ["tls.key", "next.key", "old.key"].map(|key| history.stored(key));
        lines += &format!("{seed}.{number} {step}: signing [{signing}] next [{next}] old [{old}] {outcome}\n");
        assert!(!signing.is_empty() && !format!("{signing}{next}{old}").contains("defective"), "{lines}");
        assert!(signing == before || ["end stage", "restore"].contains(&step), "{lines}");
    }
    lines
}

impl CaHistory {
    fn begin(input: &'static str, binary: &str) -> Self {
        let bench = SignerTestBench::without_signer();
        let created = self_signed(&aged_ca("kraftlet CA prod.events 0", 30, 3000));
        bench.objects.put(SECRET, created.format_2_secret(SECRET));
        annotate(&bench, SECRET, ALLOWED_NAMES, "events-node");

        let mut history =
            Self { bench, input, root: company_ca(), usable: Vec::new(), keys: Vec::new(), backup: None, marks: 0 };
        history.restart(binary);
        history.request_leaf();
        history
    }

    fn rotate_created_ca(&mut self) -> &'static str {
        if self.stored("next.key").is_empty() {
            annotate(&self.bench, SECRET, "kraftlet.dev/rotate", "now");
            return "order a rotation";
        }
        self.end_stage();
        "end stage"
    }

    fn take_step(&mut self, random: &mut SeededRandom) -> &'static str {
        let path = self.signers_secret();
        let choice = usize::try_from(random.between(0, 999)).unwrap();
        match random.between(0, 11) {
            0 | 1 => {
                self.import_new_ca();
                "import a new CA"
            }
            2 | 3 if !self.usable.is_empty() => {
                let ca = self.usable.iter().rev().take(3).cycle().nth(choice).unwrap();
                self.offer(&reissued(ca, &self.root, &self.new_params()), &[&self.root]);
                "import a known key"
            }
            4 if !self.usable.is_empty() => {
                let above = [without_room_below(&self.root), limited_to("example.com")][choice % 2].clone();
                let ca = issuer_below(&above);
                self.name(&ca.key, "defective");
                self.offer(&ca, &[&above, &self.root]);
                "import a CA that fails"
            }
            5 | 6 => match self.backup.take().filter(|(saved, _)| *saved == path) {
                Some((_, secret)) => {
                    self.bench.objects.put(&path, secret);
                    "restore"
                }
                None => {
                    self.backup = self.bench.objects.get(&path).map(|secret| (path, secret));
                    "back up"
                }
            },
            _ => {
                self.end_stage();
                "end stage"
            }
        }
    }

    /// The start of a CA is a part of its revision, so it must not depend on the speed of the test.
    fn new_params(&self) -> rcgen::CertificateParams {
        let mut params = aged_ca("issuer", 1, 80);
        params.not_before = rcgen::date_time_ymd(2020, 1, 1);
        params.serial_number = Some(u64::from(self.marks).into());
        params
    }

    fn import_new_ca(&mut self) {
        let ca = issued_by(&self.root, &self.new_params());
        self.name(&ca.key, "imported");
        self.offer(&ca, &[&self.root]);
        self.usable.push(ca);
    }

    fn offer(&self, ca: &TestCa, above: &[&TestCa]) {
        let mut secret = users_secret(self.input, ca, above);
        secret["metadata"]["annotations"]["kraftlet.dev/anchors"] = json!("issuer");
        let is_followed = self.annotation("kraftlet.dev/ca-input").is_string();
        self.bench.objects.put(self.input, secret);
        if self.input == OTHER_INPUT && !is_followed {
            annotate(&self.bench, SECRET, "kraftlet.dev/ca-input", "events-ca");
        }
    }

    fn end_stage(&self) {
        if let Some(stage) = STAGES.iter().find(|stage| self.annotation(stage).is_string()) {
            annotate(&self.bench, &self.signers_secret(), stage, "2000-01-01T00:00:00Z");
        }
    }

    fn restart(&mut self, binary: &str) {
        self.bench.kill_signers();
        binary.clone_into(&mut self.bench.binary);
        self.mark();
        self.bench.start_signer("one", FLAGS);
        self.await_mark();
    }

    /// Confirms an old backup, if the signer asks for that.
    fn request_leaf(&mut self) -> String {
        match self.bench.source(Duration::ZERO).fetch(&request(), SystemTime::now()) {
            Ok(bundle) => format!("anchors {}", bundle.anchors().len()),
            Err(error) => {
                let refusal = kraftlet::base::error_chain(&error);
                assert!(refusal.ends_with("[CaLost]"), "{refusal}");
                confirm(&self.bench, &refusal);
                self.settle();
                format!("confirmed, {}", self.request_leaf())
            }
        }
    }

    /// The signer removes an outdated refusal, and so writes the whole Secret. No signer runs afterwards.
    fn expect_written_back(&mut self, binary: &str) {
        self.request_leaf();
        self.bench.kill_signers();
        let path = self.signers_secret();
        self.bench.objects.edit(&path, |secret| secret["data"]["unknown"] = json!("eA=="));
        let mut want = self.bench.objects.get(&path).unwrap();
        annotate(&self.bench, &path, "kraftlet.dev/input-refused", "outdated");

        self.restart(binary);
        let found = self.bench.objects.get(&path).unwrap();
        want["metadata"]["resourceVersion"] = found["metadata"]["resourceVersion"].clone();
        assert_eq!(found, want);
        self.bench.kill_signers();
    }

    /// Waits until the signer has handled all changes. It handles them in their order.
    fn settle(&mut self) {
        self.mark();
        self.await_mark();
    }

    /// Each mark is a new Secret. An earlier event of the same Secret could publish it before the other changes.
    fn mark(&mut self) {
        self.marks += 1;
        let path = format!("{MARKER}-{:03}", self.marks);
        self.bench.objects.put(&path, self_signed(&aged_ca("marker", 30, 3000)).format_2_secret(&path));
    }

    fn await_mark(&self) {
        let mark = format!("marker-{:03}", self.marks);
        let published = || self.bench.objects.get("/api/v1/namespaces/z/configmaps/kraftlet-trust");
        wait_for(&mark, || published().filter(|trust| trust.to_string().contains(&mark)));
    }

    fn signers_secret(&self) -> String {
        let copy = copy_path(SECRET);
        if self.bench.objects.get(&copy).is_some() { copy } else { SECRET.to_owned() }
    }

    fn annotation(&self, name: &str) -> Value {
        self.bench.objects.get(&self.signers_secret()).unwrap()["metadata"]["annotations"][name].clone()
    }

    /// The names of the private keys in this entry of the signer's Secret.
    fn stored(&mut self, entry: &str) -> String {
        let secret = self.bench.objects.get(&self.signers_secret()).unwrap();
        let pem = BASE64_STANDARD.decode(secret["data"][entry].as_str().unwrap_or_default()).unwrap();
        let keys = str::from_utf8(&pem).unwrap().split_inclusive("-----END PRIVATE KEY-----\n");
        Vec::from_iter(keys.map(|key| self.name(key, "created"))).join(" ")
    }

    /// A key that is new gets a name of this kind.
    fn name(&mut self, key: &str, kind: &str) -> String {
        let public = KeyPair::from_pem(key).unwrap().public_key_pem();
        if let Some((_, name)) = self.keys.iter().find(|(known, _)| *known == public) {
            return name.clone();
        }
        let name = format!("{kind}-{}", self.keys.len());
        self.keys.push((public, name.clone()));
        name
    }
}
