//! The report in which kraftlet's `SslEngineFactory` lists the leaf and the trust anchors that it has loaded in Kafka.
//!
//! `images/ssl-engine` writes one JSON object a line. The first has the Kafka process and the number of lines that
//! follow. Each other line describes all instances of one listener and side that share their stores and therefore
//! their state. An instance has only its listener's prefix and whether it was used as a server or as a client: the
//! raft client and the broker-to-controller channels share a prefix. The file is untrusted input, and may be
//! malformed or large.
//!
//! Engine and agent may be of different releases. A key never changes its meaning, so the reader takes the keys that it
//! needs from a report of any format version. The version is the prefix `v<number>-` of the process.

use std::time::{Duration, SystemTime};

use serde::Deserialize;

use crate::base::{Reason, ReportedError};
use crate::certificates::CertificateBundle;
use crate::pki::Fingerprint;
use crate::reload::start_note::StoreFingerprint;

/// The state of one or more instances of the engine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EngineState {
    /// The listener's name in lower case, as in `listener.name.<name>.`.
    pub listener: String,
    pub usage: EngineUsage,
    pub instances: u32,
    /// The leaf for new connections; `None` without a keystore.
    pub leaf: Option<Fingerprint>,
    /// The trust anchors for new connections: SHA-256 over the concatenated fingerprints of the anchors in hex,
    /// sorted, without duplicates. `None` without a truststore.
    pub trust: Option<Fingerprint>,
    /// When the instances last loaded files or rejected them.
    pub at: SystemTime,
    /// Why the files on disk are not loaded; `None` if they are.
    pub error: Option<String>,
}

/// The sides of connections on which an instance has been used. An unused instance is not reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EngineUsage {
    Server,
    Client,
    /// Kafka verifies the inter-broker listener with a handshake with itself when it starts. An unknown value
    /// counts for both sides too, so that outdated stores are not overlooked.
    #[serde(other)]
    Both,
}

/// The engine writes at most 48 lines. A line with the longest possible error has little more than 1 KiB.
pub(crate) const MAX_BYTES: usize = 64 * 1024;

/// The engine cuts its error messages here.
const MAX_ERROR_CHARS: usize = 300;

/// The format version that the built-in engine writes (`StatusFile.FORMAT_VERSION`).
const FORMAT_VERSION: u32 = 1;

#[derive(Deserialize)]
struct EngineReportHeader {
    /// The format version, and an id that differs after each start of Kafka.
    #[serde(default)]
    process: String,
    lines: usize,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct EngineReportLine {
    listener: String,
    side: EngineUsage,
    leaf: Option<String>,
    trust: Option<String>,
    at_ms: u64,
    error: Option<String>,
    instances: u32,
}

impl EngineReportHeader {
    fn format_version(&self) -> u32 {
        let prefix = self.process.strip_prefix('v').and_then(|rest| rest.split_once('-'));
        prefix.and_then(|(number, _)| number.parse().ok()).unwrap_or(1)
    }
}

impl EngineState {
    pub fn has_loaded(&self, bundle: &CertificateBundle) -> bool {
        let trust = StoreFingerprint::of_trust(bundle.anchors()).map(|trust| trust.fingerprint);
        self.leaf == Some(bundle.leaf().fingerprint()) && self.trust == trust
    }
}

/// The states are empty after a Kafka that stops has closed its channels.
pub fn parse_engine_report(bytes: &[u8]) -> Result<Vec<EngineState>, ReportedError> {
    if bytes.len() > MAX_BYTES {
        let message = format!("the engine's report has more than {MAX_BYTES} bytes");
        return Err(ReportedError::new(Reason::EngineReportTooLarge, message));
    }
    let bytes = bytes.strip_suffix(b"\n").unwrap_or(bytes);
    let mut lines = bytes.split(|byte| *byte == b'\n').zip(1..);
    let (head, number) = lines.next().unwrap_or((b"", 1));
    let head: EngineReportHeader = serde_json::from_slice(head).map_err(|error| malformed(number, &error))?;
    let version = head.format_version();
    parse_states(lines, head.lines).map_err(|error| {
        if version > FORMAT_VERSION {
            error.context(format_args!("format version {version} is newer than version {FORMAT_VERSION} of this agent"))
        } else {
            error
        }
    })
}

/// `lines` have their numbers in the report.
fn parse_states<'a>(
    lines: impl Iterator<Item = (&'a [u8], usize)>,
    wanted: usize,
) -> Result<Vec<EngineState>, ReportedError> {
    let mut states = Vec::new();
    for (line, number) in lines {
        let line: EngineReportLine = serde_json::from_slice(line).map_err(|error| malformed(number, &error))?;
        states.push(state(line).map_err(|what| malformed(number, what))?);
    }
    if states.len() != wanted {
        // Without all states, the report does not describe the whole node.
        let found = states.len();
        let message = format!("the engine's report has {found} states, but declares {wanted}");
        return Err(ReportedError::new(Reason::EngineReportIncomplete, message));
    }
    Ok(states)
}

fn malformed(line: usize, what: impl ToString) -> ReportedError {
    let what = sanitize(&what.to_string());
    ReportedError::new(Reason::EngineReportInvalid, format!("line {line} of the engine's report: {what}"))
}

fn state(line: EngineReportLine) -> Result<EngineState, &'static str> {
    let fingerprint = |text: Option<String>| {
        text.map(|text| text.parse::<Fingerprint>()).transpose().map_err(|_| "a fingerprint is invalid")
    };
    if !is_name(&line.listener) {
        return Err("the listener name is invalid");
    }
    Ok(EngineState {
        listener: line.listener,
        usage: line.side,
        instances: line.instances,
        leaf: fingerprint(line.leaf)?,
        trust: fingerprint(line.trust)?,
        at: SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(line.at_ms)).ok_or("the time is out of range")?,
        error: line.error.as_deref().map(sanitize),
    })
}

/// Text that is safe to print: lower case letters, digits, `-` and `_`, at most 255.
fn is_name(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-' || byte == b'_';
    (1..=255).contains(&text.len()) && text.bytes().all(is_plain)
}

/// One line of printable ASCII, at most [`MAX_ERROR_CHARS`] long.
fn sanitize(text: &str) -> String {
    let printable = |c: char| if c == ' ' || c.is_ascii_graphic() { c } else { '?' };
    text.chars().take(MAX_ERROR_CHARS).map(printable).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEAD: &str = r#"{"process":"5d1611a1-4074","lines":1}"#;

    fn line(listener: &str, leaf: &str, at_ms: &str, error: &str) -> String {
        format!(
            r#"{{"listener":"{listener}","side":"client","leaf":{leaf},"trust":null,"anchors":["0a1b2c3d"],"atMs":{at_ms},"error":{error},"instances":7}}"#
        )
    }

    fn of(line: &str) -> Result<Vec<EngineState>, ReportedError> {
        parse_engine_report(format!("{HEAD}\n{line}\n").as_bytes())
    }

    #[test]
    fn reports_are_parsed_as_the_engine_writes_them() {
        let leaf = Fingerprint::of(b"leaf");
        let want = EngineState {
            listener: "controller".to_owned(),
            usage: EngineUsage::Client,
            instances: 7,
            leaf: Some(leaf),
            trust: None,
            at: SystemTime::UNIX_EPOCH + Duration::from_millis(1_763_844_000_123),
            error: None,
        };
        let found = of(&line("controller", &format!("\"{leaf}\""), "1763844000123", "null")).unwrap();
        assert_eq!(found, [want]);
        assert_eq!(parse_engine_report(b"{\"process\":\"p\",\"lines\":0}\n").unwrap(), []);
    }

    #[test]
    fn reports_of_other_releases_are_read() {
        let known = line("client", "null", "0", "null");
        let want = of(&known).unwrap();
        let newer = known.replace(r#""anchors":["0a1b2c3d"]"#, r#""anchors":{"count":1},"more":[1]"#);
        for head in [HEAD, r#"{"process":"v1-5d16","lines":1}"#, r#"{"process":"v2-5d16","lines":1,"more":{}}"#] {
            for line in [&known, &newer] {
                assert_eq!(parse_engine_report(format!("{head}\n{line}\n").as_bytes()).unwrap(), want, "{head} {line}");
            }
        }
        let unknown_side = known.replace(r#""side":"client""#, r#""side":"peer""#);
        assert_eq!(of(&unknown_side).unwrap()[0].usage, EngineUsage::Both);
    }

    #[test]
    fn malformed_reports_are_errors_with_a_line_number() {
        let check = |bytes: &[u8], want: &str| {
            let error = parse_engine_report(bytes).unwrap_err();
            assert!(error.to_string().starts_with(want), "{error}; want {want}");
            assert!(error.to_string().is_ascii() && error.to_string().len() < 400, "{error}");
        };
        check(b"", "line 1 of the engine's report: EOF");
        check(b"\xff\xfe", "line 1 of the engine's report: expected value");
        check(b"{\"process\":\"p\",\"lines\":2}\n", "the engine's report has 0 states, but declares 2");
        check(b"{\"process\":\"p\",\"lines\":18446744073709551615}", "the engine's report has 0 states");
        check(b"{\"process\":\"\x1b[2J\",\"lines\":0}", "line 1 of the engine's report");
        check(b"{\"process\":\"p\"}", "line 1 of the engine's report: missing field `lines`");
        check(b"{\"process\":\"v2-p\",\"lines\":1}\n{}", "format version 2 is newer than version 1 of this agent");
        check(&[b'\n'; MAX_BYTES + 1], "the engine's report has more than 65536 bytes");
        check(&"[".repeat(MAX_BYTES).into_bytes(), "line 1 of the engine's report");
        let good = line("client", "null", "0", "null");
        let lines = [
            (good.replace("\"instances\":7", "\"instances\":-7"), "invalid value"),
            (good[..good.len() / 2].to_owned(), "EOF"),
            (line("CLIENT", "null", "0", "null"), "the listener name is invalid"),
            (line("../client", "null", "0", "null"), "the listener name is invalid"),
            (line("client", "\"ab\"", "0", "null"), "a fingerprint is invalid"),
        ];
        for (line, want) in lines {
            check(format!("{HEAD}\n{line}\n").as_bytes(), &format!("line 2 of the engine's report: {want}"));
        }
    }

    #[test]
    fn errors_are_sanitized_and_late_times_do_not_panic() {
        let long = format!("\"no\\nlines, no {} \\u001b[31m {}\"", '\u{202e}', "x".repeat(1000));
        let error = of(&line("client", "null", "0", &long)).unwrap()[0].error.clone().unwrap();
        assert!(error.starts_with("no?lines, no ? ?[31m xxx") && error.len() == MAX_ERROR_CHARS, "{error}");
        // The largest time of a SystemTime depends on the platform.
        let _ = of(&line("client", "null", "18446744073709551615", "null"));
    }

    #[test]
    fn truncated_reports_are_errors() {
        let whole = format!("{HEAD}\n{}\n", line("client", "null", "0", "null"));
        for end in 0..whole.len() - 1 {
            assert!(parse_engine_report(&whole.as_bytes()[..end]).is_err(), "{end}");
        }
        assert!(parse_engine_report(whole.as_bytes()).is_ok());
    }
}
