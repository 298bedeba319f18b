//! `kraftlet inject` gives the same objects for every form of the same manifests. `source/manifest-oracle` in e2e
//! compares many more forms with the real kubectl.

use assert_cmd::Command;
use kraftlet::base::yaml;
use serde_json::{Value, json};

use crate::support::changed_manifests::{MANIFEST, changed};

const INJECTED: &str = include_str!("../fixtures/inject/combined.injected.yaml");

const INJECT: [&str; 3] = ["inject", "--image", "kraftlet:test"];

/// The fixture has this warning in every form, because it names no user. `platforms.rs` tests it.
const FIXTURE_WARNING: &str = "container kafka has no runAsUser";

/// The exit code, standard output and standard error for this input, without [`FIXTURE_WARNING`].
fn run(arguments: &[&str], input: impl AsRef<[u8]>) -> (i32, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kraftlet"));
    let output = command.args(arguments).args(["-f", "-"]).write_stdin(input.as_ref()).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let notes = text(output.stderr).split_inclusive('\n').filter(|line| !line.contains(FIXTURE_WARNING)).collect();
    (output.status.code().unwrap(), text(output.stdout), notes)
}

/// The output of an injection without warnings.
fn injected(input: impl AsRef<[u8]>) -> String {
    let (code, output, notes) = run(&INJECT, input);
    assert!(code == 0 && !notes.contains("warning"), "{notes}");
    output
}

fn values(file: &str) -> Vec<Value> {
    yaml::read_manifests(file).into_iter().map(|document| document.content.unwrap().value).collect()
}

#[test]
fn every_encoding_gives_the_same_text() {
    let marked = format!("\u{feff}{MANIFEST}");
    assert_eq!(injected(marked.replace("---\n", "---\n\u{feff}")), INJECTED);
    assert_eq!(injected(Vec::from_iter(marked.encode_utf16().flat_map(u16::to_be_bytes))), INJECTED);
    let of_powershell = marked.replace('\n', "\r\n");
    let output = injected(Vec::from_iter(of_powershell.encode_utf16().flat_map(u16::to_le_bytes)));
    assert_eq!(output, INJECTED.replace('\n', "\r\n"));
}

#[test]
fn latin_1_is_refused_and_not_damaged() {
    let config_map = b"---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {city: Z\xfcrich}}\n";
    for command in [&INJECT[..], &["uninject"]] {
        let (code, output, notes) = run(command, [MANIFEST.as_bytes(), config_map].concat());
        assert_eq!((code, output.as_str()), (64, ""));
        assert!(notes.contains("an invalid byte at line") && notes.contains("save the file as UTF-8"), "{notes}");
    }
}

#[test]
fn json_stream_remains_a_json_stream() {
    let stream: String = values(MANIFEST).iter().map(|object| format!("{object:#}\n")).collect();
    let output = injected(stream);
    let objects = serde_json::Deserializer::from_str(&output).into_iter::<Value>();
    assert_eq!(objects.map(Result::unwrap).collect::<Vec<_>>(), values(INJECTED));
}

#[test]
fn items_of_a_list_are_injected_in_place() {
    let list = |objects: Vec<Value>| json!({"apiVersion": "v1", "kind": "List", "items": vec![objects; 12].concat()});
    let output = injected(format!("{}# The end.\n", yaml::render_documents(&[list(values(MANIFEST))])));
    assert_eq!(values(&output), [list(values(INJECTED))]);
    assert!(output.ends_with("# The end.\n"));
}

#[test]
fn items_of_a_typed_list_need_no_kind() {
    let mut objects = values(MANIFEST);
    objects[2].as_object_mut().unwrap().remove("kind");
    objects[2] = json!({"apiVersion": "apps/v1", "kind": "StatefulSetList", "items": [objects[2]]});
    let output = values(&injected(yaml::render_documents(&objects)));
    assert_eq!(output[2]["items"][0]["spec"], values(INJECTED)[2]["spec"]);
}

#[test]
fn selector_that_shares_an_anchor_does_not_change() {
    let selector = "  selector: {matchLabels: {app: events}}\n";
    let alias_in_pod =
        changed(&[("matchLabels: {", "matchLabels: &labels {"), (" labels: {app: events}", " labels: *labels")]);
    let alias_in_selector = changed(&[
        (selector, ""),
        (" labels: {", " labels: &labels {"),
        ("  volumeClaimTemplates:", "  selector: {matchLabels: *labels}\n  volumeClaimTemplates:"),
    ]);
    for manifest in [alias_in_pod, alias_in_selector] {
        let output = injected(manifest);
        assert_eq!(values(&output), values(INJECTED));
        assert!(output.contains("# the disk"));
        assert_eq!(values(&run(&["uninject"], output).1), values(&run(&["uninject"], INJECTED).1));
    }
}

#[test]
fn fields_without_a_value_are_not_set() {
    let of_container =
        "        readinessProbe:\n        lifecycle: {preStop: ~}\n        command: null\n        env:\n";
    let of_pod = "      initContainers:\n      securityContext:\n        fsGroup:\n      containers:\n";
    let manifest = changed(&[("        env:\n", of_container), ("      containers:\n", of_pod)]);
    assert_eq!(values(&injected(manifest)), values(INJECTED));
}

#[test]
fn colon_of_an_empty_value_in_brackets_keeps_its_blank() {
    let output =
        injected(changed(&[("      containers:\n", "      securityContext: {runAsGroup: }\n      containers:\n")]));
    assert!(output.contains("{runAsGroup: , "), "{output}");
}

#[test]
fn scalars_are_those_of_yaml_1_1() {
    let of_pod = "      enableServiceLinks: no\n      securityContext: {runAsUser: 01751}\n      containers:\n";
    let output = injected(changed(&[("      containers:\n", of_pod), ("\n  replicas: 3", "\n  replicas: 3.0")]));
    assert!(output.contains("enableServiceLinks: no\n") && output.contains("runAsUser: 1001\n"), "{output}");
}

#[test]
fn repeated_key_is_a_warning_and_the_last_counts() {
    let (code, output, notes) =
        run(&INJECT, changed(&[("        env:\n", "        env: [{name: A}]\n        env:\n")]));
    assert_eq!((code, values(&output)), (0, values(INJECTED)));
    assert!(notes.starts_with("warning: -: line 48: the key \"env\" is repeated"), "{notes}");
}

#[test]
fn document_that_cannot_be_edited_is_written_anew() {
    // For kubectl, the merge key overrides the entry before it.
    let of_pod = "      enableServiceLinks: true\n      <<: {enableServiceLinks: true}\n      containers:\n";
    let (code, output, notes) = run(&INJECT, changed(&[("      containers:\n", of_pod)]));
    assert_eq!((code, values(&output)), (0, values(INJECTED)));
    assert!(notes.starts_with("warning: -: StatefulSet events: its text cannot be edited in place"), "{notes}");
}

#[test]
fn syntax_error_in_the_config_map_is_named() {
    let (code, _, notes) = run(&INJECT, changed(&[("  name: events\ndata", "\tname: events\ndata")]));
    assert!(code == 64 && notes.contains("a document with settings cannot be read: -: line 5: not YAML"), "{notes}");
}

#[test]
fn other_document_that_is_not_yaml_is_kept() {
    let (code, output, notes) = run(&INJECT, format!("a: [\n---\n{MANIFEST}"));
    assert_eq!((code, output), (0, format!("a: [\n---\n{INJECTED}")));
    assert!(notes.starts_with("warning: -: line ") && notes.contains("printed unchanged"), "{notes}");
}

#[test]
fn input_beyond_a_limit_is_refused() {
    let level = |at: usize| format!("a{at}: &a{at} [{}]\n", format!("*a{}, ", at - 1).repeat(9));
    let aliases = format!("a0: &a0 x\n{}", (1..30).map(level).collect::<String>());
    for (input, want) in [(aliases, "expand to more than 32 MiB"), ("{\"a\":".repeat(1000), "deeper than 128 levels")] {
        let (code, output, notes) = run(&INJECT, input);
        assert!(code == 64 && output.is_empty() && notes.contains(want), "{notes}");
    }
}
