//! Which pods of applications get a certificate, and with which name.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::base::{Reason, ReportedError};
use crate::cluster::certificate::{CertificateConfig, parse_lifetime};
use crate::cluster::client_settings::{ANY_ACCOUNT, AllowedClient, ClientFinding, ClientSettings, default_name};
use crate::cluster::listener::Listener;
use crate::cluster::listener_settings::{ClientAuth, SecurityProtocol};
use crate::cluster::source::ConfiguredSource;
use crate::kubernetes::is_dns_name;
use crate::pki::MAX_COMMON_NAME;

/// The validated setting `clients`.
#[derive(Debug, Clone)]
pub struct ClientPolicy {
    pub listener: Listener,
    lifetime: Duration,
    /// By namespace and service account.
    allowed: BTreeMap<(String, String), AllowedAccount>,
    /// The names of nodes and super users, in lower case.
    reserved_names: BTreeSet<String>,
}

/// What an entry sets in place of the defaults.
#[derive(Debug, Clone)]
struct AllowedAccount {
    common_name: Option<String>,
    lifetime: Option<Duration>,
    principal: Option<String>,
}

impl ClientPolicy {
    /// The namespace and the service account of each entry, and the common name if it sets one.
    pub(crate) fn service_accounts(&self) -> impl Iterator<Item = (&String, &String, Option<&String>)> {
        self.allowed.iter().map(|((namespace, account), entry)| (namespace, account, entry.common_name.as_ref()))
    }

    /// `None` if no entry has pods, and no listener would accept them.
    pub(crate) fn new(
        settings: &ClientSettings,
        listeners: &[Listener],
        certificates: &BTreeMap<String, CertificateConfig>,
        super_users: &[String],
    ) -> Result<Option<Self>, Vec<ClientFinding>> {
        let mut findings = Vec::new();
        let reserved_names = reserved_names(certificates, super_users);
        let mut allowed = BTreeMap::new();
        for (index, entry) in settings.allow.iter().enumerate() {
            if let Err(message) = add_entry(entry, &reserved_names, &mut allowed) {
                findings.push((vec!["allow".to_owned(), index.to_string()], message));
            }
        }
        let mut add = |key: &str, message| findings.push((vec![key.to_owned()], message));
        let lifetime = parse_lifetime(&settings.lifetime).map_err(|message| add("lifetime", message));
        let listener = choose_listener(settings.listener.as_deref(), listeners, certificates);
        if let Err(message) = &listener
            && (settings.listener.is_some() || !allowed.is_empty())
        {
            add("listener", message.clone());
        }
        match lifetime {
            Ok(lifetime) if findings.is_empty() => {
                Ok(listener.ok().map(|listener| Self { listener: listener.clone(), lifetime, allowed, reserved_names }))
            }
            _ => Err(findings),
        }
    }

    /// The common name for the pods of a service account; `None` if they get no certificate.
    pub fn common_name(&self, namespace: &str, service_account: &str) -> Result<Option<String>, ReportedError> {
        let Some(entry) = self.matching_entry(namespace, service_account) else { return Ok(None) };
        let name = entry.common_name.clone().unwrap_or_else(|| default_name(namespace, service_account));
        check_name(&name, &self.reserved_names)
            .map_err(|message| ReportedError::new(Reason::ClientNameNotPermitted, message))?;
        let is_from_wildcard = entry.common_name.is_none() && self.entry(namespace, service_account).is_none();
        let mut configured = self.allowed.values().filter_map(|other| other.common_name.as_ref());
        if is_from_wildcard && configured.any(|other| other.eq_ignore_ascii_case(&name)) {
            let message =
                format!("common name {name:?} is the commonName of another entry: choose a different commonName");
            return Err(ReportedError::new(Reason::ClientNameNotPermitted, message));
        }
        Ok(Some(name))
    }

    pub fn lifetime(&self, namespace: &str, service_account: &str) -> Duration {
        self.matching_entry(namespace, service_account).and_then(|entry| entry.lifetime).unwrap_or(self.lifetime)
    }

    /// Whether the pods of some service account get this common name.
    pub fn has_name(&self, name: &str) -> bool {
        let (namespace, account) = name.split_once('.').unwrap_or_default();
        let is_default = self.common_name(namespace, account).is_ok_and(|found| found.as_deref() == Some(name));
        is_default || self.allowed.values().any(|entry| entry.common_name.as_deref() == Some(name))
    }

    /// The common names that do not depend on which service accounts exist.
    pub(crate) fn fixed_names(&self) -> impl Iterator<Item = String> {
        self.allowed.iter().filter_map(|((namespace, account), entry)| {
            entry.common_name.clone().or_else(|| (account != ANY_ACCOUNT).then(|| default_name(namespace, account)))
        })
    }

    /// The principal of the certificates of an entry, and its `principal`, for the first entry in which they differ.
    pub(crate) fn foreign_principal(&self) -> Option<(String, &str)> {
        self.allowed.iter().find_map(|((namespace, account), entry)| {
            let principal = entry.principal.as_deref().filter(|principal| *principal != "User:*")?;
            let name = entry.common_name.clone().unwrap_or_else(|| default_name(namespace, account));
            let subject = format!("User:CN={name}");
            (subject != principal).then_some((subject, principal))
        })
    }

    /// The namespaces that have an entry.
    pub fn namespaces(&self) -> BTreeSet<&str> {
        self.allowed.keys().map(|(namespace, _)| namespace.as_str()).collect()
    }

    fn matching_entry(&self, namespace: &str, service_account: &str) -> Option<&AllowedAccount> {
        self.entry(namespace, service_account).or_else(|| self.entry(namespace, ANY_ACCOUNT))
    }

    fn entry(&self, namespace: &str, service_account: &str) -> Option<&AllowedAccount> {
        self.allowed.get(&(namespace.to_owned(), service_account.to_owned()))
    }
}

/// A super user such as `User:admin` counts too, because `ssl.principal.mapping.rules` often remove `CN=`.
fn reserved_names(certificates: &BTreeMap<String, CertificateConfig>, super_users: &[String]) -> BTreeSet<String> {
    let subjects = super_users.iter().filter_map(|principal| principal.split_once(':'));
    let attributes = subjects.flat_map(|(_, subject)| subject.split(',')).map(|part| part.trim().to_lowercase());
    let of_super_users = attributes.map(|part| part.strip_prefix("cn=").unwrap_or(&part).to_owned());
    let of_nodes = certificates.values().map(|certificate| certificate.common_name.to_lowercase());
    of_nodes.chain(of_super_users).collect()
}

fn add_entry(
    entry: &AllowedClient,
    reserved_names: &BTreeSet<String>,
    allowed: &mut BTreeMap<(String, String), AllowedAccount>,
) -> Result<(), String> {
    let (Some(namespace), Some(account)) = (&entry.namespace, &entry.service_account) else {
        return check_entry_without_pods(entry);
    };
    if namespace.contains('.') || !is_dns_name(namespace) {
        return Err(format!("invalid namespace {namespace:?}, expected the name of one namespace"));
    }
    if account != ANY_ACCOUNT && !is_dns_name(account) {
        return Err(format!("invalid serviceAccount {account:?}, expected the name of a service account, or \"*\""));
    }
    // Other names are checked when a pod requests them.
    if let Some(name) = entry.fixed_common_name() {
        check_name(&name, reserved_names)?;
    }
    let lifetime = entry.lifetime.as_deref().map(parse_lifetime).transpose()?;
    let values =
        AllowedAccount { common_name: entry.common_name.clone(), lifetime, principal: entry.principal.clone() };
    match allowed.insert((namespace.clone(), account.clone()), values) {
        Some(_) => Err(format!("{namespace}/{account} is listed twice")),
        None => Ok(()),
    }
}

fn check_entry_without_pods(entry: &AllowedClient) -> Result<(), String> {
    if entry.namespace.is_some() || entry.service_account.is_some() || entry.principal.is_none() {
        return Err("the entry is incomplete: set both namespace and serviceAccount, or only a principal".to_owned());
    }
    if entry.common_name.is_some() || entry.lifetime.is_some() {
        return Err("an entry with only a principal gets no certificate: remove commonName and lifetime".to_owned());
    }
    Ok(())
}

/// Mapping rules can change the case of a name and cut it at a dot, so each part is compared too.
fn check_name(name: &str, reserved_names: &BTreeSet<String>) -> Result<(), String> {
    let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_'));
    if !is_plain || !(1..=MAX_COMMON_NAME).contains(&name.len()) {
        return Err(format!(
            "invalid common name {name:?}, expected a commonName of 1 to 64 letters, digits, '-', '.' and '_'"
        ));
    }
    let lower_case = name.to_lowercase();
    let mut names = lower_case.split('.').chain([lower_case.as_str()]);
    match names.find(|part| reserved_names.contains(*part)) {
        Some(part) => Err(format!(
            "common name {name:?} contains {part:?}, the name of the nodes or of a super user: choose a different \
             commonName"
        )),
        None => Ok(()),
    }
}

fn choose_listener<'a>(
    name: Option<&str>,
    listeners: &'a [Listener],
    certificates: &BTreeMap<String, CertificateConfig>,
) -> Result<&'a Listener, String> {
    let takes_certificates = |one: &&Listener| {
        one.is_for_clients() && one.security_protocol == SecurityProtocol::Ssl && one.client_auth != ClientAuth::None
    };
    let is_named = |one: &&Listener| name.is_none_or(|name| one.name.eq_ignore_ascii_case(name));
    let Some(listener) = listeners.iter().filter(takes_certificates).find(is_named) else {
        let called = name.map(|name| format!(" called {name}")).unwrap_or_default();
        return Err(format!(
            "no listener{called} is for clients, uses SSL and requests client certificates: add such a listener"
        ));
    };
    let certificate = listener.certificate.as_ref().and_then(|name| certificates.get(name));
    let source = certificate.map(|certificate| &certificate.source);
    if !matches!(source, Some(ConfiguredSource::Signer(_) | ConfiguredSource::PodCertificate(_))) {
        let want = "give it a certificate with the source signer or podCertificate";
        return Err(format!("listener {} does not trust the signer's CA: {want}", listener.name));
    }
    Ok(listener)
}
