//! kraftlet must read and write properties files as `java.util.Properties` does.
//!
//! Needs a JDK, because `java` compiles the source file of the reference program.

use std::cell::RefCell;
use std::io::{BufReader, Read, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};

use kraftlet::kafka;

/// Enough to find rare differences. The tests take some seconds.
const FILE_COUNT: u32 = 12_000;

type Pairs = Vec<(String, String)>;

/// A JVM that parses one file after another (`PropertiesOracle.java`).
struct JavaProperties {
    process: Child,
    requests: ChildStdin,
    responses: BufReader<ChildStdout>,
}

impl JavaProperties {
    fn start() -> Self {
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("java/src/PropertiesOracle.java");
        let mut process = Command::new("java")
            .args(["-XX:+UseSerialGC", "-Xmx64m"])
            .arg(source)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("there is no JDK; run apt-get install openjdk-17-jdk-headless");
        let requests = process.stdin.take().unwrap();
        let responses = BufReader::new(process.stdout.take().unwrap());
        Self { process, requests, responses }
    }

    /// The pairs in the order of the file, with duplicates. `None` if Java rejects the file.
    fn read(&mut self, file: &[u8]) -> Option<Pairs> {
        self.requests.write_all(&u32::try_from(file.len()).unwrap().to_be_bytes()).unwrap();
        self.requests.write_all(file).unwrap();
        self.requests.flush().unwrap();
        let count = usize::try_from(self.number()).ok()?;
        Some((0..count).map(|_| (self.text(), self.text())).collect())
    }

    fn number(&mut self) -> i32 {
        let mut bytes = [0; 4];
        self.responses.read_exact(&mut bytes).expect("the JVM has ended");
        i32::from_be_bytes(bytes)
    }

    fn text(&mut self) -> String {
        let mut bytes = vec![0; usize::try_from(self.number()).unwrap()];
        self.responses.read_exact(&mut bytes).unwrap();
        let units: Vec<u16> = bytes.as_chunks().0.iter().copied().map(u16::from_be_bytes).collect();
        String::from_utf16_lossy(&units)
    }
}

impl Drop for JavaProperties {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Prints the random seed. `KRAFTLET_SEED=7 cargo test` repeats the test with the same files.
fn runner(test: &str) -> TestRunner {
    let seed: u64 = std::env::var("KRAFTLET_SEED").ok().and_then(|seed| seed.parse().ok()).unwrap_or_else(|| {
        std::time::UNIX_EPOCH.elapsed().map_or(0, |elapsed| u64::try_from(elapsed.as_micros()).unwrap())
    });
    println!("{test}: KRAFTLET_SEED={seed}");
    let config = Config {
        cases: FILE_COUNT,
        failure_persistence: None,
        rng_seed: proptest::test_runner::RngSeed::Fixed(seed),
        ..Config::default()
    };
    TestRunner::new(config)
}

/// Texts with a meaning for the parser, which random bytes would rarely contain. Few of them make a file malformed, so
/// that the other rules are tested too.
fn piece() -> impl Strategy<Value = Vec<u8>> {
    let fixed =
        |pieces: &'static [&'static str]| prop::sample::select(pieces).prop_map(|piece| piece.as_bytes().to_vec());
    prop_oneof![
        6 => fixed(&["a", "b", "listeners", "node.id", "n", "t", "0041", "é", "😀"]),
        5 => fixed(&["=", ":", " ", "\t", "\x0c", "==", " = ", "#", "!", "\0"]),
        5 => fixed(&["\n", "\r", "\r\n", "\n\n", "\n\r", "\\\n", "\\\r\n", "\\\r", "\\\n   ", "\\\n#", "\\\n\n"]),
        4 => fixed(&["\\", "\\\\", "\\\\\\", "\\=", "\\:", "\\ ", "\\#", "\\t", "\\n", "\\r", "\\f", "\\z", "\\\t"]),
        3 => fixed(&["\\u00e9", "\\uD83D\\uDE00", "\\ud83d", "\\ude00", "\\u0000", "\\u000a", "\\u005c"]),
        2 => prop::collection::vec(any::<u8>(), 1..4),
    ]
}

/// Some files have an escape that may be malformed. Some have a text at the end of the first 8,192 bytes, which is the
/// size of Java's buffer.
fn file() -> impl Strategy<Value = Vec<u8>> {
    let pieces = || prop::collection::vec(piece(), 0..30).prop_map(|pieces| pieces.concat());
    let escape = prop::collection::vec(prop::sample::select(b"0123456789abcdefABCDEFgGu \n\\".as_slice()), 0..6);
    prop_oneof![
        30 => pieces(),
        10 => (pieces(), escape, pieces())
            .prop_map(|(left, escape, right)| [left, b"\\u".to_vec(), escape, right].concat()),
        1 => (8_150usize..8_200, pieces()).prop_map(|(filler, pieces)| [vec![b'x'; filler], pieces].concat()),
    ]
}

#[test]
fn kraftlet_reads_what_java_reads() {
    let oracle = RefCell::new(JavaProperties::start());
    let rejected = RefCell::new(0u32);
    runner("reading")
        .run(&file(), |file| {
            let java = oracle.borrow_mut().read(&file);
            *rejected.borrow_mut() += u32::from(java.is_none());
            prop_assert_eq!(kafka::parse_properties(&file).ok(), java, "{:?}", String::from_utf8_lossy(&file));
            Ok(())
        })
        .unwrap_or_else(|failure| panic!("{failure}"));
    println!("Java has rejected {} of {FILE_COUNT} files", rejected.borrow());
}

#[test]
fn java_reads_what_kraftlet_writes() {
    let oracle = RefCell::new(JavaProperties::start());
    let text = || prop_oneof![any::<String>(), "[ a=:#!\\\\\t\n\r\x0cé😀]{0,12}"];
    let pairs = prop::collection::vec((text(), text()), 0..12);
    runner("writing")
        .run(&pairs, |pairs| {
            let lines: Vec<String> =
                pairs.iter().map(|(key, value)| kafka::render_property(key, value) + "\n").collect();
            prop_assert!(lines.concat().is_ascii());
            prop_assert_eq!(oracle.borrow_mut().read(lines.concat().as_bytes()), Some(pairs));
            Ok(())
        })
        .unwrap_or_else(|failure| panic!("{failure}"));
}
