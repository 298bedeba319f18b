//! The certificates of the running nodes, as sources of the settings.
//!
//! kraftlet reads PEM files. If the pods have a Secret with the certificate in this form, it becomes the source, and
//! whatever renews it continues to do so. Otherwise the content of the stores is copied to the new Secret.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::base::error_chain;
use crate::certificates::{CertificateBundle, preflight};
use crate::cluster::SecurityProtocol;
use crate::operations::adoption::draft::{AdoptionDraft, SECRET_FOLDER, mapping};
use crate::operations::adoption::running::RunningNode;
use crate::pki;
use crate::pki::{Certificate, PrivateKey};
use crate::reload::{ListenerName, ListenerPurpose};

#[derive(Default)]
pub(crate) struct AdoptedCertificates {
    /// The entries of `certificates`.
    pub lines: Vec<String>,
    /// The name of the certificate of each listener with TLS.
    pub names: BTreeMap<ListenerName, String>,
    /// The existing Secrets that are sources.
    pub secrets: BTreeSet<String>,
    /// The principals of the leaves by which nodes authenticate to each other.
    pub node_principals: BTreeSet<String>,
}

/// The stores of one listener on each node that has them.
type NodeBundles<'a> = Vec<(&'a RunningNode, CertificateBundle)>;

/// The certificate that a listener has unless it names another.
pub(crate) const DEFAULT_CERTIFICATE: &str = "node";

/// `listeners` are all of the cluster, those between the nodes first.
pub(crate) fn derive(
    draft: &mut AdoptionDraft<'_>,
    listeners: &[&ListenerName],
    now: SystemTime,
) -> AdoptedCertificates {
    check_stores(draft, now);
    let mut adopted = AdoptedCertificates::default();
    let mut certificates: Vec<(String, NodeBundles<'_>)> = Vec::new();
    for listener in listeners {
        let bundles = bundles_of(draft, listener);
        if bundles.is_empty() {
            continue;
        }
        let authenticates_nodes = |node: &&RunningNode| {
            let own = node.files.node.listeners.iter().find(|one| one.name == **listener);
            own.is_some_and(|one| {
                one.purpose != ListenerPurpose::Clients && one.security_protocol == SecurityProtocol::Ssl
            })
        };
        if draft.nodes.iter().any(authenticates_nodes) {
            adopted
                .node_principals
                .extend(bundles.iter().map(|(_, bundle)| format!("User:{}", bundle.leaf().subject())));
        }
        let name = match certificates.iter().find(|(_, known)| includes(known, &bundles)) {
            Some((name, _)) => name.clone(),
            None => {
                let own_name = listener.as_str().to_lowercase().replace('_', "-");
                let name = if certificates.is_empty() { DEFAULT_CERTIFICATE.to_owned() } else { own_name };
                certificates.push((name.clone(), bundles));
                name
            }
        };
        adopted.names.insert((*listener).clone(), name);
    }
    for (name, bundles) in &certificates {
        let secret = existing_secret(draft, bundles);
        let source = match &secret {
            Some(secret) => json!({"secret": {"name": secret}}),
            None => copy(draft, name, bundles),
        };
        adopted.secrets.extend(secret);
        let common_name = bundles.first().and_then(|(_, bundle)| common_name(bundle.leaf()));
        adopted.lines.push(format!("{name}: {}", mapping(&[("source", source), ("commonName", json!(common_name))])));
    }
    if certificates.is_empty() {
        adopted
            .lines
            .push(format!("{DEFAULT_CERTIFICATE}: {{source: {{signer: {{}}}}}} # for listeners that get TLS later"));
    }
    adopted
}

/// Reports stores that cannot be read, and certificates that `init` would refuse.
fn check_stores(draft: &mut AdoptionDraft<'_>, now: SystemTime) {
    for node in &draft.nodes {
        for certificate in &node.files.certificates {
            let causes: Vec<String> = match certificate.bundle().filter(|bundle| !bundle.anchors().is_empty()) {
                None => certificate.findings.iter().chain(&node.files.findings).map(|one| error_chain(one)).collect(),
                Some(bundle) => {
                    let findings = preflight(&bundle, &node.files.requirements(certificate, None), now);
                    findings.iter().filter(|finding| finding.is_refusal()).map(ToString::to_string).collect()
                }
            };
            let object =
                format!("the certificate of listener {} of {}", certificate.name.to_uppercase(), node.facts.name);
            draft.obstacles.extend(causes.iter().map(|cause| format!("{object}: {cause}")));
        }
    }
}

fn bundles_of<'a>(draft: &AdoptionDraft<'a>, listener: &ListenerName) -> NodeBundles<'a> {
    let of_node = |node: &&'a RunningNode| {
        let certificate = node.files.certificates.iter().find(|one| one.listeners.contains(listener))?;
        Some((*node, certificate.bundle()?))
    };
    draft.nodes.iter().filter_map(of_node).collect()
}

/// Whether each node of `part` has the same stores in `all`.
fn includes(all: &NodeBundles<'_>, part: &NodeBundles<'_>) -> bool {
    part.iter()
        .all(|(node, bundle)| all.iter().any(|(other, known)| other.facts == node.facts && is_same(known, bundle)))
}

fn is_same(one: &CertificateBundle, other: &CertificateBundle) -> bool {
    one.has_same_key_and_chain(other) && has_anchors(one, other.anchors())
}

fn has_anchors(bundle: &CertificateBundle, anchors: &[Certificate]) -> bool {
    pki::truststore_pem(bundle.anchors()) == pki::truststore_pem(anchors)
}

/// The Secret with the same subject, names and trust anchors. Its leaf may be newer than the one in the stores, but
/// not older, and its chain is complete.
fn existing_secret(draft: &AdoptionDraft<'_>, bundles: &NodeBundles<'_>) -> Option<String> {
    let is_source = |secret: &Value| {
        let file = |key: &str| BASE64_STANDARD.decode(secret.get("data")?.get(key)?.as_str()?).ok().map(Zeroizing::new);
        let key = PrivateKey::from_pem(&file("tls.key")?).ok()?;
        let chain = pki::parse_pem(&file("tls.crt")?).ok()?;
        let anchors = pki::parse_pem(&file("ca.crt")?).ok()?;
        let leaf = chain.iter().find(|leaf| key.matches(leaf))?;
        let succeeds = |bundle: &CertificateBundle| {
            let in_use = bundle.leaf();
            in_use.subject() == leaf.subject()
                && in_use.host_names() == leaf.host_names()
                && in_use.not_after() <= leaf.not_after()
                && bundle.needed_chain().count() <= chain.len()
                && has_anchors(bundle, &anchors)
        };
        Some(bundles.iter().all(|(_, bundle)| succeeds(bundle)))
    };
    draft.running.secrets.iter().find(|(_, secret)| is_source(secret) == Some(true)).map(|(name, _)| name.clone())
}

/// Adds the content of the stores to the new Secret, and returns the source that reads it.
fn copy(draft: &mut AdoptionDraft<'_>, name: &str, bundles: &NodeBundles<'_>) -> Value {
    let is_shared = bundles.windows(2).all(|pair| matches!(pair, [(_, one), (_, next)] if is_same(one, next)));
    let folder = if is_shared { name.to_owned() } else { format!("{name}/{{pod}}") };
    for (node, bundle) in bundles {
        let folder = folder.replace("{pod}", &node.facts.name.to_string());
        let chain: String = bundle.chain().map(pki::certificate_pem).collect();
        let files = [
            ("tls.key", bundle.key().to_pem().as_bytes().to_vec()),
            ("tls.crt", chain.into_bytes()),
            ("ca.crt", pki::truststore_pem(bundle.anchors())),
        ];
        draft.secret_files.extend(files.map(|(file, bytes)| (format!("{folder}/{file}"), Zeroizing::new(bytes))));
    }
    if let Some(not_after) = bundles.iter().map(|(_, bundle)| bundle.leaf().not_after()).min() {
        draft.notes.push(format!(
            "certificate {name} is copied to the Secret {}, where nothing renews it; before {}, update that Secret \
             or choose a different source",
            draft.secret_name(),
            pki::timestamp(not_after)
        ));
    }
    json!({"mounted": {"folder": format!("{SECRET_FOLDER}/{folder}")}})
}

/// The common name of the subject, if the settings accept it.
fn common_name(leaf: &Certificate) -> Option<&str> {
    let name = leaf.subject().split(',').find_map(|part| part.strip_prefix("CN="))?;
    name.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c)).then_some(name)
}
