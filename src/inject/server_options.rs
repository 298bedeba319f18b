//! The options of the JVM that Kafka's server gets, and Kafka's tools in the same container do not.

use serde_json::{Value, json};

use crate::cluster;
use crate::cluster::ALLOWED_URLS_FILE;
use crate::kubernetes::{has_named, position_of_named, text};
use crate::manifest::{KafkaContainer, PatchOperation};

/// kafka-server-start.sh passes these arguments on, and the JVM gets its options after those of `KAFKA_LOG4J_OPTS`.
/// That variable would also apply to Kafka's tools in the container, and mix their log with their output.
pub(super) const EXTRA_ARGS: &str = "EXTRA_ARGS";

/// The default of [`EXTRA_ARGS`] without `-loggc`. That log grows to 1.1 GB, and above a limit for ephemeral storage
/// the kubelet evicts a pod without calling the webhook. Brokers that have started together get there together.
const SERVER_ARGUMENTS: &str = "-name kafkaServer";

/// Takes the place of the options for log4j, so that the injected variable differs from one of the user.
const MARKER_OPTION: &str = "-Dkraftlet.injected=true";

/// The options for the server and for all tools (kafka-run-class.sh).
pub(super) const KAFKA_OPTS: &str = "KAFKA_OPTS";

/// In bytes. It is from the downward API, so it follows a change of the limit after the injection.
pub(super) const MEMORY_LIMIT: &str = "KRAFTLET_MEMORY_LIMIT";

/// Java before 21.0.10 takes the machine's memory for the container's if the kernel lacks cgroup v1 (JDK-8347811).
const MEMORY_OPTION: &str = "-XX:MaxRAM=$(KRAFTLET_MEMORY_LIMIT)";

/// By default, the JVM keeps the address of a deleted pod for 30 s, and writes with `acks=all` wait while a follower dials it.
/// The preStop hook of the next pod takes longer than these 3 s. With less, slow DNS makes a healthy broker miss its
/// heartbeats after a change of the quorum's leader.
///
/// The security property `networkaddress.cache.ttl` takes precedence (`sun.net.InetAddressCachePolicy`).
pub const DNS_CACHE_OPTION: &str = "-Dsun.net.inetaddr.ttl=3";

/// Where users put system properties.
const OPTION_VARIABLES: [&str; 4] = [KAFKA_OPTS, "KAFKA_JVM_PERFORMANCE_OPTS", "JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS"];

/// Returns whether Kafka then has a configuration of log4j that `init` writes.
pub(crate) fn add(
    kafka: &mut KafkaContainer<'_>,
    run_folder: &str,
    logs_to_console: bool,
    needs_allowed_urls: bool,
) -> bool {
    let was_selected = has_option(kafka, &format!("{run_folder}/log4j"));
    let file = needs_allowed_urls.then(|| argument_file(run_folder));
    if has_named(kafka.list("env"), EXTRA_ARGS) {
        if let Some(file) = &file {
            append_to_own_arguments(kafka, file);
        }
        return was_selected;
    }

    // Admission does not see the names in `envFrom`, and a variable of `env` would replace one of them. Only the argument
    // file makes up for that.
    if !kafka.list("envFrom").is_empty() {
        if let Some(file) = &file {
            let value = format!("{SERVER_ARGUMENTS} {MARKER_OPTION} {file}");
            kafka.patch.push(&kafka.pointer, "env", json!({"name": EXTRA_ARGS, "value": value}));
        }
        return was_selected;
    }

    let mut options = Vec::new();
    if !may_set_dns_cache(kafka) {
        options.push(DNS_CACHE_OPTION);
    }
    options.extend(add_memory_limit(kafka));
    options.extend(take_exporter(kafka));
    options.extend(file.as_deref());

    let first = if logs_to_console { cluster::console_log_options(run_folder) } else { MARKER_OPTION.to_owned() };
    let value = format!("{SERVER_ARGUMENTS} {first} {}", options.join(" "));
    kafka.patch.push(&kafka.pointer, "env", json!({"name": EXTRA_ARGS, "value": value.trim_end()}));
    logs_to_console || was_selected
}

/// Whether [`add`] has added this variable to Kafka's container.
pub(crate) fn is_injected_variable(kafka: &KafkaContainer<'_>, variable: &Value, run_folder: &str) -> bool {
    matches!(text(variable, "name"), Some(EXTRA_ARGS | MEMORY_LIMIT)) && injected_options(kafka, run_folder).is_some()
}

/// The operation that returns the JMX exporter to [`KAFKA_OPTS`], if [`add`] has moved it.
pub(crate) fn restore_exporter(kafka: &KafkaContainer<'_>, run_folder: &str) -> Option<PatchOperation> {
    let exporter = injected_options(kafka, run_folder)?.into_iter().find(|option| is_exporter(option))?;
    let (pointer, others) = find_variable(kafka, KAFKA_OPTS)?;
    // An exporter that the user has added since replaces the moved one.
    if others.split_whitespace().any(is_exporter) {
        return None;
    }

    let value = format!("{others} {exporter}");
    Some(PatchOperation { path: format!("{pointer}/value"), value: json!(value.trim_start()) })
}

/// The operation that removes the argument file from an [`EXTRA_ARGS`] of the user.
pub(crate) fn restore_own_arguments(kafka: &KafkaContainer<'_>, run_folder: &str) -> Option<PatchOperation> {
    let (pointer, value) = find_variable(kafka, EXTRA_ARGS)?;
    let own = value.strip_suffix(&argument_file(run_folder))?;
    Some(PatchOperation { path: format!("{pointer}/value"), value: json!(own.trim_end()) })
}

/// The kubelet replaces only references to earlier variables, and the JVM does not start with the reference itself.
pub(crate) fn define_limit_before_use(variables: &mut Vec<Value>) {
    let limit = position_of_named(variables, MEMORY_LIMIT);
    let arguments = position_of_named(variables, EXTRA_ARGS);
    if let Some((limit, arguments)) = limit.zip(arguments)
        && arguments < limit
    {
        let moved = variables.remove(limit);
        variables.insert(arguments, moved);
    }
}

/// The JVM reads further arguments from this file, which `init` writes.
fn argument_file(run_folder: &str) -> String {
    format!("@{run_folder}/{ALLOWED_URLS_FILE}")
}

fn append_to_own_arguments(kafka: &mut KafkaContainer<'_>, file: &str) {
    match find_variable(kafka, EXTRA_ARGS) {
        Some((_, value)) if value.contains(file) => {}
        Some((pointer, value)) => kafka.patch.set(&pointer, "value", json!(format!("{value} {file}").trim_start())),
        None => kafka.patch.warnings.push(format!(
            "container {}: {EXTRA_ARGS} has a valueFrom, and Kafka will not start with OAuth unless that value ends with {file}",
            kafka.name
        )),
    }
}

/// Whether the user has set the option, or has options whose values admission does not see.
fn may_set_dns_cache(kafka: &KafkaContainer<'_>) -> bool {
    let is_hidden = |name: &&str| has_named(kafka.list("env"), name) && find_variable(kafka, name).is_none();
    has_option(kafka, "-Dsun.net.inetaddr.ttl=") || OPTION_VARIABLES.iter().any(is_hidden)
}

/// If the heap is a share of the container's limit, adds the variable with that limit, and returns the option for it.
fn add_memory_limit(kafka: &mut KafkaContainer<'_>) -> Option<&'static str> {
    let has_limit = kafka.container.pointer("/resources/limits/memory").is_some();
    if !has_limit || !has_option(kafka, "-XX:MaxRAMPercentage=") || has_option(kafka, "-XX:MaxRAM=") {
        return None;
    }

    if !has_named(kafka.list("env"), MEMORY_LIMIT) {
        let source = json!({"resourceFieldRef": {"resource": "limits.memory", "divisor": "1"}});
        kafka.patch.push(&kafka.pointer, "env", json!({"name": MEMORY_LIMIT, "valueFrom": source}));
    }
    Some(MEMORY_OPTION)
}

/// Removes the JMX exporter from [`KAFKA_OPTS`], and returns it. A tool that loads it ends, because its port is in use.
fn take_exporter<'a>(kafka: &mut KafkaContainer<'a>) -> Option<&'a str> {
    let (pointer, value) = find_variable(kafka, KAFKA_OPTS)?;
    let exporters = Vec::from_iter(value.split_whitespace().filter(|option| is_exporter(option)));
    let &[exporter] = exporters.as_slice() else { return None };
    // A command of the user may not pass the variable on.
    if !kafka.list("command").is_empty() || !kafka.list("args").is_empty() {
        return None;
    }

    let others = Vec::from_iter(value.split_whitespace().filter(|option| *option != exporter));
    kafka.patch.set(&pointer, "value", json!(others.join(" ")));
    Some(exporter)
}

/// An option with a reference does not count, because its value depends on its place among the variables.
fn is_exporter(option: &str) -> bool {
    option.starts_with("-javaagent:") && option.contains("jmx") && !option.contains('$')
}

/// The options after those for log4j; `None` unless [`add`] has written the whole variable.
fn injected_options<'a>(kafka: &KafkaContainer<'a>, run_folder: &str) -> Option<Vec<&'a str>> {
    let (_, value) = find_variable(kafka, EXTRA_ARGS)?;
    let console = cluster::console_log_options(run_folder);
    let rest = value.strip_prefix(SERVER_ARGUMENTS)?.trim_start();
    let rest = rest.strip_prefix(console.as_str()).or_else(|| rest.strip_prefix(MARKER_OPTION))?;

    let options = Vec::from_iter(rest.split_whitespace());
    let may_be_moved = find_variable(kafka, KAFKA_OPTS).is_some();
    let is_injected = options.iter().all(|option| {
        [DNS_CACHE_OPTION, MEMORY_OPTION].contains(option)
            || *option == argument_file(run_folder)
            || (may_be_moved && is_exporter(option))
    });
    is_injected.then_some(options)
}

fn has_option(kafka: &KafkaContainer<'_>, option: &str) -> bool {
    kafka.list("env").iter().filter_map(|variable| text(variable, "value")).any(|value| value.contains(option))
}

/// The JSON pointer and the value of a variable without `valueFrom`. The API server omits an empty value.
fn find_variable<'a>(kafka: &KafkaContainer<'a>, name: &str) -> Option<(String, &'a str)> {
    let (index, variable) = kafka.list("env").iter().enumerate().rfind(|(_, one)| text(one, "name") == Some(name))?;
    let pointer = format!("{}/env/{index}", kafka.pointer);
    let value = text(variable, "value").unwrap_or_default();
    variable.get("valueFrom").is_none().then_some((pointer, value))
}
