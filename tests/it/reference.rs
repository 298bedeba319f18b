//! Generates the pages of `docs/reference` from the code, and compares them with the files.
//!
//! `KRAFTLET_UPDATE_REFERENCE=1 cargo test reference` writes them.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed unwrap fails the test")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;

use kraftlet::base::{NamedEnum, Reason};
use kraftlet::cluster::CHANGE_RULES;
use kraftlet::kubernetes::POD_ANNOTATIONS;
use serde_json::{Value, json};

use crate::support::metrics::all_metrics;

const UPDATE: &str = "KRAFTLET_UPDATE_REFERENCE";

const DOCUMENTS: [&str; 8] =
    ["docs", "manifests", "images", "src", "e2e/README.md", "README.md", "CONTRIBUTING.md", "CHANGELOG.md"];

fn check_page(name: &str, text: &str) {
    let want = format!("<!-- Generated from the code: {UPDATE}=1 cargo test reference -->\n{text}");
    check_file(&format!("docs/reference/{name}.md"), &want);
}

fn check_file(file: &str, want: &str) {
    if std::env::var_os(UPDATE).is_some() {
        fs::write(file, want).unwrap();
    }
    assert!(fs::read_to_string(file).unwrap() == want, "{file} is outdated; run {UPDATE}=1 cargo test reference");
}

#[test]
fn settings_are_in_the_reference() {
    let schema = kraftlet::cluster::settings_schema();
    let head = concat!(
        include_str!("../fixtures/settings-introduction.md"),
        "| key | value | default | meaning |\n|---|---|---|---|\n"
    );
    let rules =
        CHANGE_RULES.iter().map(|rule| format!("| `{}` | {} | {} |\n", rule.keys.join("`, `"), rule.kind, rule.note));
    let head = head.replace("@CHANGES@\n", &rules.collect::<String>());
    check_page("settings", &(head + &setting_rows(&schema, &schema, "")));
}

#[test]
fn every_setting_has_one_rule_for_its_change() {
    let schema = kraftlet::cluster::settings_schema();
    let rows = setting_rows(&schema, &schema, "");
    let paths = Vec::from_iter(rows.lines().map(|row| row.split('`').nth(1).unwrap()));
    let keys = Vec::from_iter(CHANGE_RULES.iter().flat_map(|rule| rule.keys).copied());
    for key in &keys {
        assert!(paths.contains(key), "{key} is no setting");
    }
    for path in paths.iter().filter(|path| !paths.iter().any(|other| is_below(other, path))) {
        let rules = keys.iter().filter(|key| path == *key || is_below(path, key)).count();
        assert_eq!(rules, 1, "{path} needs one entry in src/cluster/change/rules.rs");
    }
}

fn is_below(path: &str, parent: &str) -> bool {
    path.starts_with(&format!("{parent}."))
}

#[test]
fn chart_has_the_restarts_of_the_reference() {
    let head = format!(
        "# Generated from the code: {UPDATE}=1 cargo test reference\n# A change of these settings restarts no pod.\n"
    );
    let keys = CHANGE_RULES.iter().filter(|rule| !rule.kind.needs_restart()).flat_map(|rule| rule.keys);
    let lines = BTreeSet::from_iter(keys.map(|key| format!("- {}\n", key.replace("[]", ""))));
    assert!(lines.iter().all(|line| line.matches('.').count() <= 1), "the chart's template follows only two levels");
    check_file("manifests/kafka/settings-without-restart.yaml", &(head + &String::from_iter(lines)));
}

#[test]
fn chart_has_the_live_properties_of_the_reference() {
    let mut text = format!(
        "# Generated from the code: {UPDATE}=1 cargo test reference\n\
         # A change of these properties restarts no pod.\n"
    );
    // The chart needs this release or a newer one.
    for key in kraftlet::cluster::keys_without_restart("3.9".parse().unwrap()) {
        text += &format!("- {key}\n");
    }
    check_file("manifests/kafka/properties-without-restart.yaml", &text);
}

/// The values of the chart have the settings, without those that the chart sets.
#[test]
fn chart_has_the_schema_of_the_reference() {
    let file = "manifests/kafka/values.schema.json";
    let mut settings = kraftlet::cluster::settings_schema();
    let mut definitions = settings["$defs"].take();
    let keys = settings["properties"].as_object_mut().unwrap();
    for key in ["apiVersion", "kind", "name", "namespace", "service", "bootstrapService", "pools"] {
        keys.remove(key).unwrap();
    }
    // It is also the tag of the image.
    keys["kafkaVersion"]["pattern"] = json!(r"^[0-9]+\.[0-9]+\.[0-9]+$");
    definitions["QuorumKind"] = json!({"enum": ["dynamic"]});
    definitions["ListenerSettings"]["properties"]["advertisedPort"]["type"] = json!(["string", "integer", "null"]);
    // Helm reads numbers as floats, which change 1.10 and whole numbers beyond these limits.
    let limit = (1_i64 << 53) - 1;
    let value = json!({"type": ["string", "boolean", "integer"], "minimum": -limit, "maximum": limit});
    let allow_numbers = |group: &mut Value| {
        group["additionalProperties"] = value.clone();
        group["patternProperties"] = json!({r"\.ratio$": {"type": ["string", "number"]}});
    };
    definitions["PropertiesByRole"]["properties"].as_object_mut().unwrap().values_mut().for_each(allow_numbers);
    allow_numbers(&mut definitions["TopicSettings"]["properties"]["config"]);
    // The chart refuses such a key itself, because the schema's message would hide the cure.
    definitions["TopicSettings"]["properties"]["config"]["additionalProperties"]["type"] =
        json!(["string", "boolean", "integer", "null"]);
    allow_keys_without_entries(keys, &mut definitions);
    let found = fs::read_to_string(file).unwrap();
    let mut schema: Value = serde_json::from_str(&found).unwrap();
    let required = ["kafkaVersion", "listeners"];
    let lists = json!({
        "topics": keys["topics"], "allow": definitions["ClientSettings"]["properties"]["allow"], "approvals": keys["approvals"],
    });
    let team = json!({"type": ["object", "null"], "additionalProperties": false, "properties": lists});
    // With --reuse-values, Helm drops a null before the chart sees it, and restores the former team.
    let team = json!({"if": {"const": false}, "else": team});
    schema["properties"]["teams"] = json!({"type": ["object", "null"], "additionalProperties": team});
    schema["properties"]["settings"] =
        json!({"type": "object", "additionalProperties": false, "required": required, "properties": keys});
    schema["$defs"] = definitions;
    check_file(file, &format!("{schema:#}\n"));
}

/// A list or a map is null after its last entry was deleted. The chart removes such keys from the settings.
fn allow_keys_without_entries(keys: &mut serde_json::Map<String, Value>, definitions: &mut Value) {
    definitions["ClientSettings"].as_object_mut().unwrap().remove("required");
    for name in [
        "AgentSettings",
        "CertificateSettings",
        "MembershipSettings",
        "PropertiesByRole",
        "QuorumSettings",
        "StorageSettings",
    ] {
        definitions[name]["type"] = json!(["object", "null"]);
    }

    let mappings = definitions.as_object_mut().unwrap().values_mut();
    let nested = mappings.filter_map(|mapping| mapping.get_mut("properties")?.as_object_mut()).flatten();
    for (key, field) in nested.chain(keys) {
        let is_required = ["listeners", "for", "roles", "logDirs"].contains(&key.as_str());
        if !is_required && matches!(field.get("type").and_then(Value::as_str), Some("array" | "object")) {
            field["type"] = json!([field["type"], "null"]);
        }
    }
}

/// A row for each key of a mapping, each followed by the rows of the keys below it.
fn setting_rows(root: &Value, mapping: &Value, prefix: &str) -> String {
    let mut rows = String::new();
    for (key, field) in mapping["properties"].as_object().into_iter().flatten() {
        let (suffix, item) = match resolve(root, field) {
            list if list["items"].is_object() => ("[]", resolve(root, &list["items"])),
            map if map["additionalProperties"].is_object() => (".<name>", resolve(root, &map["additionalProperties"])),
            single => ("", single),
        };
        let is_required = mapping["required"].as_array().is_some_and(|keys| keys.iter().any(|one| one == key));
        let default = match &field["default"] {
            _ if is_required => "required".to_owned(),
            Value::Null => String::new(),
            default => format!("`{default}`"),
        };
        let (path, meaning) = (format!("{prefix}{key}{suffix}"), description(field));
        // These share their type with the mechanisms of a listener, and accept only those in their description.
        let values = if key == "mechanism" { "string".to_owned() } else { value_text(item) };
        rows += &format!("| `{path}` | {values} | {default} | {meaning} |\n");
        rows += &setting_rows(root, item, &format!("{path}."));
    }
    rows
}

fn resolve<'a>(root: &'a Value, schema: &'a Value) -> &'a Value {
    let reference = schema["$ref"].as_str().or(schema["anyOf"][0]["$ref"].as_str());
    reference.map_or(schema, |reference| root.pointer(&reference[1..]).unwrap())
}

fn description(schema: &Value) -> String {
    schema["description"].as_str().unwrap().replace('\n', " ")
}

/// The type of a value, or its choices.
fn value_text(schema: &Value) -> String {
    let Some(choices) = schema["oneOf"].as_array() else {
        return schema["type"].as_str().or(schema["type"][0].as_str()).unwrap().to_owned();
    };
    let choice = |one: &Value| format!("`{}`: {}", one["const"].as_str().unwrap(), description(one));
    choices.iter().map(choice).collect::<Vec<_>>().join("<br>")
}

#[test]
fn commands_are_in_the_reference() {
    let head = include_str!("../fixtures/commands-introduction.md");
    check_page("commands", &(head.to_owned() + &help_sections(&["--kubernetes"]) + &help_sections(&[])));
}

/// The help of a command and of its subcommands.
fn help_sections(arguments: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_kraftlet")).args(arguments).arg("-h").env_clear().output().unwrap();
    let help = String::from_utf8(output.stdout).unwrap();
    let title = [&["kraftlet"], arguments].concat().join(" ").replace("kraftlet --kubernetes", "kubectl kraftlet");
    let is_repeated = |paragraph: &str| paragraph.starts_with("Global options:") && arguments != ["--kubernetes"];
    let shown = Vec::from_iter(help.split("\n\n").filter(|paragraph| !is_repeated(paragraph))).join("\n\n");
    let trimmed: String = shown.lines().map(|line| format!("{}\n", line.trim_end())).collect();
    let mut text = format!("\n## {title}\n\n```text\n{trimmed}```\n");
    let listed = help.lines().skip_while(|line| *line != "Commands:").skip(1).take_while(|line| !line.is_empty());
    // A line that continues a description has more indentation.
    let names = listed.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    for name in names.filter(|name| !["", "help"].contains(name)) {
        text += &help_sections(&[arguments, &[name]].concat());
    }
    text
}

#[test]
fn metrics_are_in_the_reference() {
    let rendered = all_metrics();
    let mut rows = BTreeMap::new();
    for family in rendered.split("# HELP ").skip(1) {
        let (name, help) = family.lines().next().unwrap().split_once(' ').unwrap();
        let kind = family.lines().nth(1).unwrap().rsplit(' ').next().unwrap();
        let samples = family.lines().skip(1).filter(|line| !line.starts_with('#'));
        let parts = samples.flat_map(|sample| sample.split(['{', ',']).skip(1));
        let labels: BTreeSet<&str> = parts.filter_map(|part| Some(part.split_once("=\"")?.0)).collect();
        let suffix = [("counter", "_total"), ("info", "_info")].into_iter().find(|(of, _)| *of == kind);
        let (suffix, labels) = (suffix.unwrap_or_default().1, Vec::from_iter(labels).join(", "));
        rows.insert(name, format!("| `{name}{suffix}` | {kind} | {labels} | {help} |\n"));
    }
    // A metric without samples is not rendered, so the fixture must have a value for each.
    let code = include_str!("../../src/health/metrics.rs").split("#[cfg(test)]").next().unwrap();
    for name in code.split('"').filter(|text| text.starts_with("kraftlet_")) {
        assert!(rows.keys().any(|listed| listed.starts_with(name)), "tests/fixtures/status.json has no {name}");
    }
    let head = "# Metrics\n\nThe path is `/metrics`. An agent serves it on port 9640. With TLS, the webhook serves \
                `kraftlet_webhook_*` on port 9443, and the signer `kraftlet_signer_*` on port 9643. An unknown value has \
                no sample.\n\n\
                | metric | type | labels | meaning |\n|---|---|---|---|\n";
    check_page("metrics", &(head.to_owned() + &rows.into_values().collect::<String>()));
}

/// Checks the file and the heading of each link between the documents.
#[test]
fn links_between_documents_have_a_target() {
    let mut checked = 0;
    for file in files(&DOCUMENTS, "*.md").iter().map(Path::new) {
        let text = fs::read_to_string(file).unwrap();
        let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://")) {
            let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if path.is_empty() { file.to_owned() } else { file.with_file_name(path) };
            assert!(has_target(&target, anchor), "{}: {link}", file.display());
            checked += 1;
        }
    }
    assert!(checked > 50, "found only {checked} links");
}

/// People follow the messages and alerts of the release that they run, in the newest manual. So the list only grows.
#[test]
fn places_that_messages_and_alerts_cite_stay() {
    let listed = BTreeSet::from_iter(include_str!("../fixtures/cited-pages.txt").lines());
    for link in &listed {
        let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
        assert!(has_target(Path::new(path), anchor), "a message or an alert cites {link}");
    }

    let cited = cited_links();
    assert!(cited.len() > 50, "found only {cited:?}");
    for link in cited {
        assert!(listed.contains(link.as_str()), "add {link} to tests/fixtures/cited-pages.txt");
    }
}

/// The links to the manual in the code, the charts and the alerts, without those in comments.
fn cited_links() -> BTreeSet<String> {
    let is_in_link = |char: char| char.is_ascii_alphanumeric() || "/-.#".contains(char);
    let mut links = BTreeSet::new();
    for file in ["*.rs", "*.yaml", "*.tpl", "*.txt"].iter().flat_map(|pattern| files(&["src", "manifests"], pattern)) {
        let text = fs::read_to_string(file).unwrap();
        let code = text.lines().map(str::trim).filter(|line| !line.starts_with("//") && !line.starts_with('#'));
        let words = code.flat_map(|line| line.split(|char| !is_in_link(char)));
        let paths = words.filter_map(|word| Some(word[word.find("docs/")?..].trim_end_matches(['.', '#'])));
        links.extend(paths.filter(|path| path.contains(".md")).map(str::to_owned));
    }
    links
}

fn has_target(file: &Path, anchor: &str) -> bool {
    if anchor.is_empty() {
        return file.exists();
    }

    let text = fs::read_to_string(file).unwrap_or_default().to_lowercase();
    let headings = text.lines().filter_map(|line| line.strip_prefix('#')?.split_once(' '));
    let is_omitted = |char: char| !char.is_alphanumeric() && char != '-';
    headings.map(|(_, title)| title.replace(' ', "-").replace(is_omitted, "")).any(|one| one == anchor)
}

/// A static site has only the pages of this list, and no file outside of `docs`.
#[test]
fn every_page_is_in_the_table_of_contents() {
    let contents = fs::read_to_string("docs/SUMMARY.md").unwrap();
    let index = fs::read_to_string("docs/README.md").unwrap();
    for page in files(&["docs"], "*.md").iter().filter(|page| !page.ends_with("SUMMARY.md")) {
        let path = page.strip_prefix("docs/").unwrap();
        assert!(contents.contains(&format!("]({path})")), "docs/SUMMARY.md does not list {path}");
        assert!(path == "README.md" || index.contains(&format!("]({path})")), "docs/README.md does not list {path}");
        let outside = format!("]({}", "../".repeat(path.split('/').count()));
        assert!(!fs::read_to_string(page).unwrap().contains(&outside), "{page} has a link that leaves docs");
    }
}

fn files(folders: &[&str], pattern: &str) -> Vec<String> {
    let listed = Command::new("find").args(folders).args(["-name", pattern]).output().unwrap();
    String::from_utf8(listed.stdout).unwrap().lines().map(str::to_owned).collect()
}

/// The string literals in the code of these folders that consist of `prefix` and a name, without those of tests.
fn literals(folders: &[&str], prefix: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for file in files(folders, "*.rs") {
        let text = fs::read_to_string(file).unwrap();
        let code = text.split("#[cfg(test)]").next().unwrap();
        let names = code.split('"').filter_map(|part| part.strip_prefix(prefix));
        let is_name = |name: &&str| name.chars().all(|char| char.is_ascii_alphanumeric() || "-/".contains(char));
        found.extend(names.filter(is_name).map(|name| format!("{prefix}{name}")));
    }
    found
}

#[test]
fn annotations_are_in_the_reference() {
    let page = fs::read_to_string("docs/reference/annotations.md").unwrap();
    let first_cells: String = page.lines().filter_map(|line| line.strip_prefix("| ")?.split('|').next()).collect();
    // The API version, the name of the signer, and the authors of Events.
    let others = ["v", "v1", "kafka-node", "signer", "sidecar", "kubectl"].map(|name| format!("kraftlet.dev/{name}"));
    let names = &literals(&["src"], "kraftlet.dev/") - &BTreeSet::from(others);
    assert!(POD_ANNOTATIONS.iter().all(|name| names.contains(*name)), "{names:?}");
    for name in names.iter().filter(|name| !name.ends_with('/')) {
        assert!(first_cells.contains(&format!("`{name}`")), "docs/reference/annotations.md has no row for {name}");
    }
}

#[test]
fn http_paths_are_in_the_reference() {
    let page = fs::read_to_string("docs/reference/http.md").unwrap().replace("<number>", "");
    let servers = ["src/health", "src/agent_api", "src/base/network", "src/webhook/handler.rs", "src/signer/server.rs"];
    let paths =
        &literals(&servers, "/") | &literals(&["src/certificates/signer_api.rs", "src/webhook/review_paths.rs"], "/");
    let listed = page.split('`').filter_map(|part| part.strip_prefix("GET ").or(part.strip_prefix("POST ")));
    let paths: BTreeSet<&str> = paths.iter().map(String::as_str).filter(|path| !path.starts_with("/proc/")).collect();
    assert_eq!(listed.collect::<BTreeSet<_>>(), paths);
}

#[test]
fn reasons_are_in_the_reference() {
    let areas = fs::read_to_string("src/base/reasons/mod.rs").unwrap();
    let areas = areas.lines().filter_map(|line| line.strip_prefix("mod ")?.strip_suffix(';'));
    let mut page = include_str!("../fixtures/messages-introduction.md").to_owned();
    for area in areas {
        page += &reason_section(&fs::read_to_string(format!("src/base/reasons/{area}.rs")).unwrap());
    }
    let rows = page.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next());
    assert_eq!(Vec::from_iter(rows), Vec::from_iter(Reason::ALL.iter().map(|reason| reason.name())));
    check_page("messages", &page);
}

/// The comment of each reason becomes a row, and all other comments become the text between the tables.
fn reason_section(source: &str) -> String {
    let mut section = String::new();
    let mut is_in_table = false;
    let blocks = source.split("\n\n").flat_map(|block| block.split("$($earlier)*\n"));
    for block in blocks.filter(|block| !block.starts_with("macro_rules!")) {
        let lines = Vec::from_iter(block.lines().map(str::trim).filter(|line| *line != "}}}"));
        let texts = Vec::from_iter(lines.iter().map(|line| line.trim_start_matches(['/', '!']).trim()));
        if !lines[0].starts_with("///") {
            let heading_level = if lines[0].starts_with("//! #") { "#" } else { "" };
            section += &format!("\n{heading_level}{}\n", texts.join("\n"));
            is_in_table = false;
            continue;
        }
        if !is_in_table {
            section += "\n| reason | meaning | what to do |\n|---|---|---|\n";
            is_in_table = true;
        }
        let (name, comment) = texts.split_last().unwrap();
        let cells = Vec::from_iter(comment.split(|line| line.is_empty()).map(|paragraph| paragraph.join(" ")));
        assert_eq!(cells.len(), 2, "{name} needs one paragraph with its meaning, and one with what to do");
        section += &format!("| `{}` | {} |\n", name.trim_end_matches(','), cells.join(" | "));
    }
    section
}

/// Alerts and scripts depend on the reasons. A release adds its new ones to the file; none is ever removed.
#[test]
fn no_released_reason_is_renamed() {
    let released = include_str!("../fixtures/reasons.txt").split_whitespace();
    assert_eq!(released.filter(|name| Reason::from_name(name).is_none()).collect::<Vec<_>>(), [""; 0]);
}
