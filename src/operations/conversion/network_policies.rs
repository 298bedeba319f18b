//! The NetworkPolicy that opens the new ports of a pool, if the policies of the file would close them.
//!
//! Policies only add to each other. But the first one for a pod and a direction closes all else, so the added policy has
//! only the pods and directions that another one has already.

use serde_json::{Value, json};

use crate::kubernetes::{SYSTEM_NAMESPACE, list, text};
use crate::operations::conversion::changes::{ManifestChanges, new_object, set_field};
use crate::operations::conversion::file_objects::namespace;
use crate::operations::conversion::former_pool::FormerPool;

/// The pods at the other end of a connection.
#[derive(Clone, Copy)]
enum PolicyPeer<'p> {
    Pool(&'p FormerPool<'p>),
    /// The webhook or the signer.
    System,
}

const POLICY: &str = "NetworkPolicy";
const NAME_LABEL: &str = "kubernetes.io/metadata.name";

/// The defaults of the settings.
const BROKER_PORT: u16 = 9091;
const CONTROLLER_PORT: u16 = 9093;
const AGENT_PORT: u16 = 9640;
const SIGNER_PORT: u16 = 9643;

const DNS_PORT: u16 = 53;

pub(super) fn add(
    changes: &mut ManifestChanges,
    pool: &FormerPool<'_>,
    pools: &[FormerPool<'_>],
    client_ports: &[u16],
) {
    let mut selector = pool.selector();
    let (mut spec, mut types) = (json!({}), Vec::new());
    for (kind, field, peers) in [("Ingress", "ingress", "from"), ("Egress", "egress", "to")] {
        let specs = pool.objects.of_kind(POLICY).filter_map(|policy| policy.get("spec"));
        let specs = Vec::from_iter(specs.filter(|spec| applies(spec, kind, pool)));
        let Some(first) = specs.first() else { continue };
        let rules = Vec::from_iter(specs.iter().flat_map(|spec| list(Some(spec), field)));

        let is_ingress = kind == "Ingress";
        let mut needed = vec![(PolicyPeer::System, vec![if is_ingress { AGENT_PORT } else { SIGNER_PORT }])];
        needed.extend(pools.iter().map(|peer| (PolicyPeer::Pool(peer), ports(if is_ingress { pool } else { peer }))));
        let mut added = Vec::new();
        for (peer, ports) in needed {
            let admitting = Vec::from_iter(rules.iter().filter(|rule| admits(list(Some(rule), peers), peer, pool)));
            if !ports.iter().all(|port| admitting.iter().any(|rule| has_port(rule, *port, pool))) {
                added.push(json!({peers: [peer.selector()], "ports": port_list(&ports)}));
            }
        }
        if is_ingress && pool.roles.is_broker() {
            added.extend(client_rules(&rules, pool, client_ports));
        }
        // The address of the resolver differs between clusters, and may be one of the machine (NodeLocal DNSCache).
        let dns = json!({"ports": [{"port": DNS_PORT, "protocol": "UDP"}, {"port": DNS_PORT}]});
        if !is_ingress && !rules.contains(&&dns) && !rules.contains(&&json!({})) {
            added.push(dns);
        }

        if !added.is_empty() {
            narrow(&mut selector, first.get("podSelector"));
            set_field(&mut spec, &[field], json!(added));
            types.push(kind);
        }
    }
    if types.is_empty() {
        return;
    }

    set_field(&mut spec, &["podSelector"], selector);
    set_field(&mut spec, &["policyTypes"], json!(types));
    let mut policy = new_object(POLICY, &format!("{}-kraftlet", pool.name()), pool.set);
    set_field(&mut policy, &["apiVersion"], json!("networking.k8s.io/v1"));
    set_field(&mut policy, &["spec"], spec);
    changes.note(&policy, "added, because your policies would close ports that the new nodes need");
    changes.add(policy);
}

impl PolicyPeer<'_> {
    fn selector(self) -> Value {
        match self {
            Self::Pool(pool) => json!({"podSelector": pool.selector()}),
            Self::System => json!({"namespaceSelector": {"matchLabels": {NAME_LABEL: SYSTEM_NAMESPACE}}}),
        }
    }
}

fn ports(pool: &FormerPool<'_>) -> Vec<u16> {
    let of_roles =
        [pool.roles.is_broker().then_some(BROKER_PORT), pool.roles.is_controller().then_some(CONTROLLER_PORT)];
    of_roles.into_iter().flatten().chain([AGENT_PORT]).collect()
}

/// Opens the new ports for clients to the peers that could reach a former listener.
fn client_rules(rules: &[&Value], pool: &FormerPool<'_>, client_ports: &[u16]) -> Vec<Value> {
    let former_ports = pool.config.broker_ports();
    let mut added = Vec::new();
    for &rule in rules.iter().filter(|rule| former_ports.iter().any(|port| has_port(rule, *port, pool))) {
        let has_same_peers =
            |other: &&&Value| list(Some(other), "from").is_empty() || other.get("from") == rule.get("from");
        let mut closed = client_ports.to_vec();
        closed.retain(|port| !rules.iter().filter(has_same_peers).any(|other| has_port(other, *port, pool)));

        let mut rule = rule.clone();
        set_field(&mut rule, &["ports"], port_list(&closed));
        added.extend((!closed.is_empty()).then_some(rule));
    }
    added
}

fn port_list(ports: &[u16]) -> Value {
    ports.iter().map(|port| json!({"port": port})).collect()
}

/// Without `policyTypes`, a policy is for ingress, and for egress if it has such rules.
fn applies(spec: &Value, kind: &str, pool: &FormerPool<'_>) -> bool {
    let has_kind = match list(Some(spec), "policyTypes") {
        [] => kind == "Ingress" || !list(Some(spec), "egress").is_empty(),
        types => types.iter().any(|one| one == kind),
    };
    has_kind && selects(spec.get("podSelector"), pool.labels())
}

/// Whether the peers of a rule of `owner` certainly include this one.
fn admits(peers: &[Value], peer: PolicyPeer<'_>, owner: &FormerPool<'_>) -> bool {
    let includes = |entry: &Value| {
        let [pods, namespaces] =
            ["podSelector", "namespaceSelector"].map(|key| entry.get(key).filter(|v| !v.is_null()));
        match peer {
            _ if entry.get("ipBlock").is_some() => false,
            PolicyPeer::Pool(pool) => {
                selects(namespaces, &json!({NAME_LABEL: namespace(owner.set)})) && selects(pods, pool.labels())
            }
            PolicyPeer::System => {
                let has_namespace = namespaces.is_some() && selects(namespaces, &json!({NAME_LABEL: SYSTEM_NAMESPACE}));
                has_namespace && selects(pods, &Value::Null)
            }
        }
    };
    peers.is_empty() || peers.iter().any(includes)
}

fn has_port(rule: &Value, port: u16, pool: &FormerPool<'_>) -> bool {
    let includes = |entry: &Value| {
        let Some(first) = entry.get("port") else { return true };
        let Some(first) = pool.port_number(first) else { return false };
        let last = entry.get("endPort").and_then(|last| pool.port_number(last));
        (first..=last.unwrap_or(first)).contains(&port)
    };
    let entries = list(Some(rule), "ports");
    entries.is_empty() || entries.iter().filter(|one| text(one, "protocol").is_none_or(|is| is == "TCP")).any(includes)
}

/// Whether a `LabelSelector` matches these labels.
fn selects(selector: Option<&Value>, labels: &Value) -> bool {
    let holds = |expression: &Value| {
        let value = text(expression, "key").and_then(|key| labels.get(key));
        let is_listed = value.is_some_and(|value| list(Some(expression), "values").contains(value));
        match text(expression, "operator") {
            Some("In") => is_listed,
            Some("NotIn") => !is_listed,
            Some("Exists") => value.is_some(),
            _ => value.is_none(),
        }
    };
    match_labels(selector).all(|(key, value)| labels.get(key) == Some(value))
        && list(selector, "matchExpressions").iter().all(holds)
}

/// Adds the conditions of another selector.
fn narrow(selector: &mut Value, other: Option<&Value>) {
    for (key, value) in match_labels(other) {
        set_field(selector, &["matchLabels", key], value.clone());
    }
    let expressions = [list(Some(selector), "matchExpressions"), list(other, "matchExpressions")].concat();
    set_field(selector, &["matchExpressions"], json!(expressions));
}

fn match_labels(selector: Option<&Value>) -> impl Iterator<Item = (&String, &Value)> {
    selector.and_then(|one| one.get("matchLabels")?.as_object()).into_iter().flatten()
}
