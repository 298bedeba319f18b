//! Copies of the variables of Kafka's container, from which `init` resolves references and reads the user's list of
//! addresses for OAuth. Their names have a prefix, so that a variable such as `HTTPS_PROXY` does not change the agent.

use serde_json::{Value, json};

use crate::cluster::ALLOWED_URLS_OPTION;
use crate::inject::server_options::{EXTRA_ARGS, KAFKA_OPTS, MEMORY_LIMIT};
use crate::kubernetes::{COMMAND_COPY_VARIABLE, COPY_PREFIX, has_named, text};
use crate::manifest::KafkaContainer;

/// The injection sets these. A repeated injection must have the same result.
const INJECTED_VARIABLES: [&str; 3] = ["CLASSPATH", "LOG_DIR", MEMORY_LIMIT];

/// For the variables that are not among those `of_agent`, and for a command that may set further ones.
pub(super) fn copies(kafka: &KafkaContainer<'_>, of_agent: &[Value]) -> Vec<Value> {
    let mut copies = Vec::new();
    for variable in kafka.list("env") {
        let name = text(variable, "name").unwrap_or_default();
        if has_named(of_agent, name) || INJECTED_VARIABLES.contains(&name) {
            continue;
        }

        let copy_name = format!("{COPY_PREFIX}{name}");
        let value = referring_to(&copies, text(variable, "value").unwrap_or_default());
        if let Some(source) = variable.get("valueFrom") {
            copies.push(json!({"name": copy_name, "valueFrom": source}));
        } else if [EXTRA_ARGS, KAFKA_OPTS].contains(&name) {
            // The injection changes their other options.
            let list = value.split_whitespace().rfind(|option| option.starts_with(ALLOWED_URLS_OPTION));
            copies.extend(list.map(|list| json!({"name": copy_name, "value": list})));
        } else if value.is_empty() {
            // The API server stores no empty value.
            copies.push(json!({"name": copy_name}));
        } else {
            copies.push(json!({"name": copy_name, "value": value}));
        }
    }

    let command = Vec::from_iter(kafka.list("command").iter().chain(kafka.list("args")).filter_map(Value::as_str));
    let command = referring_to(&copies, &command.join(" "));
    let is_of_shell = |word: &str| matches!(word.rsplit('/').next(), Some("sh" | "bash" | "-c" | "-ec" | "exec"));
    let program = command.split_whitespace().find(|word| !is_of_shell(word));
    if program.is_some_and(|program| !program.contains("kafka-server-start")) {
        copies.push(json!({"name": COMMAND_COPY_VARIABLE, "value": command}));
    }
    copies
}

/// Points each `$(NAME)` at its copy. For the kubelet, `$$` is a literal dollar sign.
fn referring_to(copies: &[Value], value: &str) -> String {
    let mut parts = Vec::from_iter(value.split("$$").map(str::to_owned));
    for name in copies.iter().filter_map(|copy| text(copy, "name")?.strip_prefix(COPY_PREFIX)) {
        for part in &mut parts {
            *part = part.replace(&format!("$({name})"), &format!("$({COPY_PREFIX}{name})"));
        }
    }
    parts.join("$$")
}
