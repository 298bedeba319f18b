//! The changes to Kafka's own container: its command, mounts, probes and preStop hook.

use std::time::Duration;

use serde_json::{Value, json};

use crate::agent_api::{ORDER_HEADER, ORDER_HEADER_VALUE, PRESTOP_PATH};
use crate::base::Reason;
use crate::cluster::{AgentSettings, Cluster, REPORT_FOLDER, ReloadSetting};
use crate::inject::repair::contains_injected;
use crate::inject::{agent_containers, mesh, mount};
use crate::kubernetes::{INJECTED_ANNOTATION, RUN_VOLUME, annotation, text};
use crate::manifest::{InjectionRefusal, KafkaContainer};
use crate::{cluster, health};

pub(crate) const CLASS_PATH: &str = "CLASSPATH";

/// Refuses a command of the user that does not start Kafka with the file of `init`.
pub(crate) fn check_command(kafka: &mut KafkaContainer<'_>, cluster: &Cluster) -> Result<(), InjectionRefusal> {
    let properties = format!("{}/server.properties", cluster.templates.run_folder);
    let command: Vec<&Value> = kafka.list("command").iter().chain(kafka.list("args")).collect();
    if command.is_empty() || command.iter().any(|word| word.as_str().is_some_and(|word| word.contains(&properties))) {
        return Ok(());
    }

    let problem = format!("its command does not name {properties}, which Kafka must be started with");
    let message = format!("container {}: {problem}; remove command and args", kafka.name);
    kafka.refuse_unless_accepted(Reason::CommandMismatch, message)
}

/// Makes Kafka start with the files that `init` writes.
pub(crate) fn manage(kafka: &mut KafkaContainer<'_>, cluster: &Cluster) -> Result<(), InjectionRefusal> {
    let run_folder = &cluster.templates.run_folder.to_string();
    // Read-only: this container must not replace files that the agent reads back, or that Kafka's next start loads.
    add_mount(kafka, mount::read_only(&agent_containers::run_mount(run_folder)));
    let properties = format!("{run_folder}/server.properties");
    if kafka.list("command").is_empty() && kafka.list("args").is_empty() {
        kafka.patch.set(&kafka.pointer, "command", json!([kafka.start_script()?, properties]));
    }
    if cluster.reload == ReloadSetting::Engine {
        // The kubelet creates this folder in the volume if `init` has not.
        let report_folder = cluster::report_folder(run_folder.as_ref()).display().to_string();
        let (volume, folder) = (RUN_VOLUME, REPORT_FOLDER);
        add_mount(kafka, json!({"name": volume, "mountPath": report_folder, "subPath": folder}));
        add_engine_to_class_path(kafka, run_folder)?;
    }
    Ok(())
}

/// Adds a readiness probe on the agent's read port, and a preStop hook that calls the agent before a shutdown. `grace`
/// is the pod's `terminationGracePeriodSeconds`.
pub(crate) fn add_probe_and_hook(kafka: &mut KafkaContainer<'_>, agent: &AgentSettings, grace: u64) {
    let (port, orders_port) = (agent.port, agent.orders_port);
    let KafkaContainer { patch, container, name, pointer, .. } = kafka;
    if patch.pod.pointer("/spec/hostNetwork") == Some(&Value::Bool(true)) {
        let risk = "any process on its machine can request a stop or a renewal";
        patch.warnings.push(format!("the pod has hostNetwork: {risk} on port {orders_port}"));
    }
    patch.warnings.extend(mesh::agent_port_warning(patch.pod, port));
    let was_injected = annotation(patch.pod, INJECTED_ANNOTATION).is_some();
    let ready = json!({"path": "/readyz", "port": port});
    match container.get("readinessProbe") {
        None => patch.set(pointer, "readinessProbe", readiness_probe(port)),
        Some(probe) if probe.get("httpGet").is_some_and(|found| contains_injected(found, &ready)) => {}
        Some(probe) if was_injected && mesh::is_rewritten_probe(probe) => {}
        Some(_) => patch.warnings.push(own_probe_warning(name, "readinessProbe")),
    }
    let hook = pre_stop_hook(orders_port, Duration::from_secs(grace));
    match container.pointer("/lifecycle/preStop") {
        None => patch.set(&format!("{pointer}/lifecycle"), "preStop", hook),
        Some(found) if *found == hook => {}
        // No other hook has this path: it is kraftlet's, and was changed or is of another version.
        Some(found) if found.to_string().contains(PRESTOP_PATH) => {
            patch.set(&format!("{pointer}/lifecycle"), "preStop", hook);
            let message = "the preStop hook was changed after the injection and has been restored";
            patch.warnings.push(format!("container {name}: {message}"));
        }
        Some(_) => patch.warnings.push(format!(
            "container {name} keeps its own preStop hook, so a shutdown does not wait until the quorum can spare \
             this node"
        )),
    }
    for probe in ["livenessProbe", "startupProbe"].into_iter().filter(|probe| container.get(probe).is_some()) {
        patch.warnings.push(own_probe_warning(name, probe));
    }
}

fn own_probe_warning(container: &str, probe: &str) -> String {
    format!(
        "container {container} keeps its own {probe}, which never passes if it uses a tool without TLS or a port \
         without a listener, and also fails when Kafka is slow; remove it, because kraftlet adds the only probe that \
         Kafka needs"
    )
}

pub(crate) fn readiness_probe(port: u16) -> Value {
    let ready = json!({"path": "/readyz", "port": port});
    json!({"httpGet": ready, "periodSeconds": 5, "timeoutSeconds": 2, "failureThreshold": 3})
}

/// The hook that calls the agent's orders port before Kafka is stopped, and ends with the first line of the response.
///
/// Other pods must not be able to make this call, so it comes from inside the pod: the orders port is on loopback.
/// An `httpGet` hook would come from the Kubernetes node, whose source address depends on the network, and its
/// headers are in the pod's manifest, where a token would not be secret. A command in Kafka's container can use only
/// what the image has: bash, which Kafka's own scripts need, and which can connect to `/dev/tcp/HOST/PORT` without
/// other programs. If no agent runs, the connection is refused and Kafka is stopped at once. The wait for the agent
/// is limited, because Kafka needs the rest of `grace`, the pod's `terminationGracePeriodSeconds`.
pub fn pre_stop_hook(orders_port: u16, grace: Duration) -> Value {
    let request =
        format!(r"POST {PRESTOP_PATH} HTTP/1.1\r\nHost: localhost\r\n{ORDER_HEADER}: {ORDER_HEADER_VALUE}\r\n\r\n");
    let within = health::max_prestop_wait(grace).as_secs() + 1;
    let script =
        format!("exec 3<>/dev/tcp/127.0.0.1/{orders_port} && printf '{request}' >&3 && read -r -t {within} <&3");
    json!({"exec": {"command": ["/bin/bash", "-c", script]}})
}

/// Adds a mount, unless the container has one at the same path.
fn add_mount(kafka: &mut KafkaContainer<'_>, mount: Value) {
    let path = text(&mount, "mountPath");
    if kafka.list("volumeMounts").iter().all(|one| text(one, "mountPath") != path) {
        kafka.patch.push(&kafka.pointer, "volumeMounts", mount);
    }
}

/// Puts the engine's jar at the beginning of the class path.
fn add_engine_to_class_path(kafka: &mut KafkaContainer<'_>, run_folder: &str) -> Result<(), InjectionRefusal> {
    let jar = cluster::jar_path(run_folder.as_ref()).display().to_string();
    // Of several variables with the same name, the kubelet uses the last.
    let found = kafka.list("env").iter().enumerate().rfind(|(_, one)| text(one, "name") == Some(CLASS_PATH));
    match found.map(|(index, one)| (index, text(one, "value"))) {
        None => kafka.patch.push(&kafka.pointer, "env", json!({"name": CLASS_PATH, "value": jar})),
        Some((_, Some(value))) if value.split(':').any(|part| part == jar) => {}
        Some((index, Some(value))) => {
            let both = if value.is_empty() { jar } else { format!("{jar}:{value}") };
            kafka.patch.set(&format!("{}/env/{index}", kafka.pointer), "value", json!(both));
        }
        Some((_, None)) => {
            let problem = format!("{CLASS_PATH} has a valueFrom, so {jar} cannot be added to it");
            let want = "give it a plain value, or set `reload: adminApi` in the settings";
            let message = format!("container {}: {problem}; {want}", kafka.name);
            return Err(InjectionRefusal::new(Reason::ClassPathUnsupported, message));
        }
    }
    Ok(())
}
