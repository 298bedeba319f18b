//! Compares what `kraftlet init` does with generated settings and properties with what Kafka's own classes do.
//!
//! Kafka gets the file that `init` has written. If `init` refuses, Kafka gets the file that it writes for the same
//! settings, and the refused lines after it. `KRAFTLET_ORACLE_SEED` selects other inputs.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::cases::property_oracle_inputs::{OracleInput, generate};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::process::{ProcessOutput, output_of, run_command};
use crate::repository;

const RELEASE: &str = "4.4.0";

const DOCUMENT: &str = "docs/reference/checks.md";

/// The differences that are intended: the beginning of the row in [`DOCUMENT`], a text in the output of `init` or of
/// Kafka, and the verdicts of both.
const DOCUMENTED: [(&str, &str, &str, &str); 6] = [
    ("a key that kraftlet sets itself", "cannot be set here", "fails", "starts"),
    ("a password as a parameter of a config provider", "would be a secret in plain text", "fails", "starts"),
    ("`authorizer.class.name` that contradicts", "`authorizer: none` from the settings", "fails", "starts"),
    ("a misspelt key for records", "a new cluster does not start with", "fails", "starts"),
    ("a mechanism without a JAAS line", "[JaasLineMissing]", "starts", "fails"),
    ("a class that Kafka does not find", "could not be found", "starts", "fails"),
];

/// Runs `init` for one node after the other, each in a folder of its own.
struct InitRunner<'a> {
    context: &'a CaseContext<'a>,
    /// The settings of a new cluster, by whether its nodes are dedicated.
    new_clusters: BTreeMap<bool, String>,
    /// The `server.properties` of a node without lines of the user, by its role and its settings.
    plain_files: BTreeMap<(Option<&'static str>, String), PathBuf>,
}

pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::standalone(CaseTag::Java, "java/preflight-oracle/properties", 1, compare)]
}

fn compare(context: &CaseContext<'_>) -> Result<()> {
    let seed = std::env::var("KRAFTLET_ORACLE_SEED").map_or(Ok(1), |seed| seed.parse())?;
    let inputs = generate(seed, RELEASE.parse()?);
    let mut runner = InitRunner::new(context)?;
    let mut outputs = Vec::new();
    let mut files = String::new();
    for (number, input) in inputs.iter().enumerate() {
        let (output, of_input) = runner.init_and_files(&number.to_string(), input)?;
        outputs.push(output);
        files.push_str(&format!("{of_input}\n"));
    }
    let answers = ask_kafka(context, &files)?;
    ensure!(answers.len() == inputs.len(), "Kafka has {} verdicts for {} inputs", answers.len(), inputs.len());
    let mut agreed: BTreeMap<&str, usize> = BTreeMap::new();
    let mut documented: BTreeMap<&str, usize> = BTreeMap::new();
    let mut differences = Vec::new();
    for ((input, output), answer) in inputs.iter().zip(&outputs).zip(&answers) {
        let of_init = verdict_of_init(output)?;
        let of_kafka = answer.split('\t').next().unwrap_or_default();
        let printed = format!("init: {of_init}\n{}Kafka: {answer}", output.output());
        let row = DOCUMENTED
            .iter()
            .find(|(_, text, init, kafka)| (*init, *kafka) == (of_init, of_kafka) && printed.contains(text));
        match row {
            _ if of_init == of_kafka => *agreed.entry(of_init).or_default() += 1,
            Some((row, ..)) => *documented.entry(row).or_default() += 1,
            None => differences.push(format!("{input:?}\n{printed}")),
        }
    }
    context.report(&format!(
        "properties: {} inputs with seed {seed}; init and Kafka {RELEASE} agree on {agreed:?}\n\
         documented differences: {documented:#?}\nother differences: {}\n",
        inputs.len(),
        differences.len()
    ));
    context.verify_observed("there is no other difference", differences.is_empty(), differences.join("\n\n"))?;
    context.verify("nodes start, fail and are denied", agreed.len() == 3)?;
    check_document(context, &documented)
}

/// In the words of Kafka's verdicts.
fn verdict_of_init(output: &ProcessOutput) -> Result<&'static str> {
    let is_denied =
        ["[NodePrincipalDenied]", "[JaasLoginUnusable]"].iter().any(|reason| output.stdout.contains(reason));
    ensure!(matches!(output.code(), 0 | 64), "init has ended with {}: {}", output.code(), output.output());
    Ok(match (output.code(), is_denied) {
        (0, false) => "starts",
        (0, true) => "denied",
        _ => "fails",
    })
}

fn ask_kafka(context: &CaseContext<'_>, files: &str) -> Result<Vec<String>> {
    let list = context.folder.join("files.txt");
    fs::write(&list, files)?;
    let source = repository().join("e2e/java/src/PreflightPropertiesOracle.java");
    let mut java = context.testbed.release(RELEASE)?.program(&source.display().to_string());
    Ok(output_of(java.arg(list))?.lines().map(str::to_owned).collect())
}

/// The table in the document has the documented differences and no others, and each has occurred.
fn check_document(context: &CaseContext<'_>, occurred: &BTreeMap<&str, usize>) -> Result<()> {
    let document = fs::read_to_string(repository().join(DOCUMENT))?;
    let (_, section) = document.split_once("### Differences from Kafka").context("the section is missing")?;
    let table = section.lines().skip_while(|line| !line.starts_with("|---")).skip(1);
    let rows: Vec<&str> = table.map_while(|line| line.strip_prefix("| ")).collect();
    let is_same =
        rows.len() == DOCUMENTED.len() && rows.iter().zip(DOCUMENTED).all(|(row, (start, ..))| row.starts_with(start));
    context.verify_observed(&format!("{DOCUMENT} lists these differences"), is_same, rows.join("\n"))?;
    context.verify("each documented difference has occurred", occurred.len() == DOCUMENTED.len())
}

impl<'a> InitRunner<'a> {
    fn new(context: &'a CaseContext<'a>) -> Result<Self> {
        fs::write(context.folder.join("password"), "secret")?;
        let folder = context.folder.display().to_string();
        let mut new_clusters = BTreeMap::new();
        for (is_dedicated, mode) in [(false, &[][..]), (true, &["--mode", "dedicated", "--controllers", "1"])] {
            let mut command =
                context.testbed.programs()?.command(&["new-cluster", "--replicas", "1", "--local", &folder]);
            let settings = output_of(command.args(["--kafka-version", RELEASE]).args(mode))?;
            // The engine has its own tests, and its jar is not in the oracle's class path.
            new_clusters.insert(is_dedicated, settings + "\nreload: adminApi\n");
        }
        Ok(Self { context, new_clusters, plain_files: BTreeMap::new() })
    }

    /// The output of `init`, and the files for Kafka, separated by a tab.
    fn init_and_files(&mut self, name: &str, input: &OracleInput) -> Result<(ProcessOutput, String)> {
        let folder = self.context.folder.join(name);
        let output = self.init(&folder, input)?;
        if output.code() == 0 {
            return Ok((output, server_properties(&folder).display().to_string()));
        }
        let plain_file = self.plain_file(&self.context.folder.join(format!("{name}-plain")), input)?;
        Ok((output, format!("{}\t{}", plain_file.display(), folder.join("properties/all.properties").display())))
    }

    fn plain_file(&mut self, folder: &Path, input: &OracleInput) -> Result<PathBuf> {
        let key = (input.role, input.settings.clone());
        if let Some(file) = self.plain_files.get(&key) {
            return Ok(file.clone());
        }
        let plain = OracleInput { lines: Vec::new(), ..input.clone() };
        self.init(folder, &plain)?.require_success("init without properties")?;
        self.plain_files.insert(key, server_properties(folder));
        Ok(server_properties(folder))
    }

    fn init(&self, folder: &Path, input: &OracleInput) -> Result<ProcessOutput> {
        let (shared, own) = (self.context.folder.display(), folder.display());
        let settings = self.new_clusters[&input.role.is_some()]
            .replace(&format!("{shared}/pods/{{pod}}"), &own.to_string())
            .replace(&format!("{shared}/properties"), &format!("{own}/properties"));
        fs::create_dir_all(folder.join("properties"))?;
        fs::write(folder.join("properties/all.properties"), input.lines.join("\n"))?;
        fs::write(folder.join("cluster.yaml"), settings + &input.settings.replace('@', &shared.to_string()))?;
        let pod = input.role.map_or("kafka-0".to_owned(), |role| format!("kafka-{role}-0"));
        let mut command = self.context.testbed.programs()?.command(&["init", "--pod-name", &pod, "--settings"]);
        run_command(command.arg(folder.join("cluster.yaml")).env_clear())
    }
}

fn server_properties(folder: &Path) -> PathBuf {
    folder.join("run/server.properties")
}
