//! Runs `init` and Kafka on each input, and classifies their results.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, SystemTime};
use std::{env, fs};

use anyhow::{Context, Result, ensure};
use regex::Regex;

use crate::cases::certificate_oracle::files::InputFiles;
use crate::cases::certificate_oracle::input::OracleInput;
use crate::cases::certificate_oracle::kafka::KafkaOracle;
use crate::cases::certificate_oracle::variations::{DELIBERATE_REFUSALS, Variation, generate};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::process::run_command;
use crate::{repository, wait};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Comparison {
    /// The agent's handshake has succeeded too.
    BothAccept,
    BothRefuse,
    /// With the reasons of `init`.
    DeliberateRefusal(BTreeSet<String>),
    /// Kafka or the agent's handshake has failed, and `init` has given this warning.
    Warning(&'static str),
    Difference(String),
}

/// With another number in this variable, other variations are combined.
const SEED_VARIABLE: &str = "KRAFTLET_ORACLE_SEED";
const COMBINATIONS: usize = 150;

/// Parts of the two warnings that predict a failure.
const SIZE_WARNING: &str = "jdk.tls.maxHandshakeMessageSize";
const AGENT_WARNING: &str = "the agent cannot connect";

pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::standalone(CaseTag::Java, "java/preflight-oracle/certificates", 1, compare_all)]
}

fn compare_all(context: &CaseContext<'_>) -> Result<()> {
    let seed = env::var(SEED_VARIABLE).map_or(Ok(1), |text| text.parse()).context(SEED_VARIABLE)?;
    let mut files = InputFiles::new(context.folder.join("pki"))?;
    let mut inputs = Vec::new();
    for (number, variations) in generate(seed, COMBINATIONS).into_iter().enumerate() {
        let mut input = OracleInput::plain();
        variations.iter().for_each(|(_, change)| change(&mut input));
        let folder = context.folder.join(number.to_string());
        files.write(&input, &folder).with_context(|| describe(number, &variations))?;
        inputs.push((variations, input, folder));
    }
    let expired_at = SystemTime::now() + Duration::from_secs(1);
    let mut kafka = KafkaOracle::start(context)?;
    context.eventually("the certificates for 0 days have expired", || {
        wait::holds(SystemTime::now() > expired_at, String::new)
    })?;
    let mut results: BTreeMap<Comparison, Vec<String>> = BTreeMap::new();
    for (number, (variations, input, folder)) in inputs.iter().enumerate() {
        let name = describe(number, variations);
        context.note(&name);
        let result = compare(context, &mut kafka, variations, input, folder).with_context(|| name.clone())?;
        results.entry(result).or_default().push(name);
    }
    context.report(&summary(seed, &results));
    let has_difference = results.keys().any(|result| matches!(result, Comparison::Difference(_)));
    context.verify("there is no difference except the deliberate ones", !has_difference)?;
    let accepted = results.get(&Comparison::BothAccept).map_or(0, Vec::len);
    context.verify_observed("a third of the inputs is accepted", accepted * 3 > inputs.len(), accepted)?;
    check_documented(context, &results)
}

fn describe(number: usize, variations: &[Variation]) -> String {
    let names: Vec<&str> = variations.iter().map(|(name, _)| *name).collect();
    format!("input {number} ({})", names.join(" + "))
}

fn compare(
    context: &CaseContext<'_>,
    kafka: &mut KafkaOracle,
    variations: &[Variation],
    input: &OracleInput,
    folder: &Path,
) -> Result<Comparison> {
    let mut init = context.testbed.programs()?.command(&["init", "--settings"]);
    let finished = run_command(init.arg(folder.join("settings.yaml")).env("POD_NAME", "demo-0"))?;
    let output = finished.output();
    if finished.status.success() {
        let stores = folder.join("run/tls/node");
        let unless_warned = |warning, difference| {
            if output.contains(warning) { Comparison::Warning(warning) } else { Comparison::Difference(difference) }
        };
        if let Some(error) = kafka.rejection(input, &stores)? {
            return Ok(unless_warned(SIZE_WARNING, format!("init passes, and Kafka ends with {error}")));
        }
        return Ok(match kafka.handshake_error(&stores)? {
            Some(error) => unless_warned(AGENT_WARNING, format!("the agent's handshake fails: {error}")),
            None if output.contains(AGENT_WARNING) || output.contains(SIZE_WARNING) => {
                Comparison::Difference(format!("Kafka and the agent work, and init warns: {output}"))
            }
            None => Comparison::BothAccept,
        });
    }
    ensure!(matches!(finished.code(), 2 | 64), "init ends with {}: {output}", finished.status);
    // init has written no stores, so Kafka gets the mounted files.
    let read = |name| fs::read_to_string(folder.join(name));
    fs::write(folder.join("keystore.pem"), read("tls.key")? + &read("tls.crt")?)?;
    fs::write(folder.join("truststore.pem"), read("ca.crt")?)?;
    if let Some(error) = kafka.rejection(input, folder)? {
        context.note(format_args!("  init: {}\n  Kafka: {error}", output.trim()));
        return Ok(Comparison::BothRefuse);
    }
    let reasons = captures(r"(?m)\[(\w+)\]$", &output)?;
    let is_deliberate = |found: &String| {
        let is_applied = |name: &str| variations.iter().any(|(applied, _)| *applied == name);
        DELIBERATE_REFUSALS.iter().any(|(reason, (name, _))| reason.name() == found && is_applied(name))
    };
    Ok(if !reasons.is_empty() && reasons.iter().all(is_deliberate) {
        Comparison::DeliberateRefusal(reasons)
    } else {
        Comparison::Difference(format!("Kafka starts, and init refuses: {output}"))
    })
}

fn summary(seed: u64, results: &BTreeMap<Comparison, Vec<String>>) -> String {
    let count: usize = results.values().map(Vec::len).sum();
    let mut text = format!("{count} inputs of certificates, {SEED_VARIABLE}={seed}\n");
    for (result, inputs) in results {
        let label = match result {
            Comparison::BothAccept => "init, Kafka and the agent's handshake accept".to_owned(),
            Comparison::BothRefuse => "init and Kafka refuse".to_owned(),
            Comparison::DeliberateRefusal(reasons) => format!("Kafka accepts, init refuses on purpose: {reasons:?}"),
            Comparison::Warning(warning) => format!("a handshake fails, as init warns: {warning:?}"),
            Comparison::Difference(difference) => format!("DIFFERENCE in {}: {difference}", inputs.join(", ")),
        };
        text += &format!("{:5}  {label}\n", inputs.len());
    }
    text
}

/// The table in the documentation must have exactly the deliberate refusals that have occurred.
fn check_documented(context: &CaseContext<'_>, results: &BTreeMap<Comparison, Vec<String>>) -> Result<()> {
    let page = fs::read_to_string(repository().join("docs/reference/checks.md"))?;
    let (_, rest) = page.split_once("### Deliberate refusals").context("the page has no deliberate refusals")?;
    let documented = captures(r"(?m)^\| `(\w+)` \|", rest.split("\n#").next().unwrap_or_default())?;
    let mut occurred = BTreeSet::new();
    for result in results.keys() {
        if let Comparison::DeliberateRefusal(reasons) = result {
            occurred.extend(reasons.iter().cloned());
        }
    }
    let observed = format!("documented: {documented:?}; occurred: {occurred:?}");
    context.verify_observed("docs/reference/checks.md lists the deliberate refusals", documented == occurred, observed)
}

fn captures(pattern: &str, text: &str) -> Result<BTreeSet<String>> {
    Ok(Regex::new(pattern)?.captures_iter(text).map(|found| found[1].to_owned()).collect())
}
