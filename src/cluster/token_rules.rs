//! Makes each OAUTHBEARER listener verify the signatures of tokens, or else reject all. Checks that it starts.
//!
//! Only Kafka's own classes are judged. The case `kafka/token-rules` compares the rules with real releases.

use crate::base::{Finding, Reason, Severity};
use crate::cluster::derived_properties::super_users;
use crate::cluster::listener::Listener;
use crate::cluster::listener_settings::SaslMechanism;
use crate::cluster::model::Cluster;
use crate::cluster::plain_handler::{JAAS_KEY, VALIDATOR_KEY};
use crate::cluster::property_check::{PropertyCheck, UnseenInputs, property_warning};
use crate::cluster::property_line::{PropertyLine, PropertyOrigin};
use crate::cluster::security_rules::{OAUTH_MODULE, is_misspelt};
use crate::cluster::server_properties::ServerProperties;
use crate::cluster::settings::Authorizer;
use crate::cluster::ssl_engine::is_engine_configured;
use crate::kafka::{JaasEntry, KafkaVersion};

const PACKAGE: &str = "org.apache.kafka.common.security.oauthbearer.";
const HANDLER: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler";
/// The same handler, under a name that Kafka 4.0 has removed.
const OLD_HANDLER: &str = "org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerValidatorCallbackHandler";
const BROKER_VALIDATOR: &str = "org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator";
const UNSECURED_HANDLER: &str = ".OAuthBearerUnsecuredValidatorCallbackHandler";
/// Kafka's handler for Kerberos. It does not support the callback for tokens, so every such login fails.
const CLOSING_HANDLER: &str = "org.apache.kafka.common.security.authenticator.SaslServerCallbackHandler";

/// The subclass of Kafka's handler in kraftlet's jar, which also rejects the principals in `RESERVED_KEY`.
pub const TOKEN_HANDLER: &str = "dev.kraftlet.sasl.TokenHandler";
const RESERVED_KEY: &str = "kraftlet.reserved.principals";

pub const JWKS_KEY: &str = "sasl.oauthbearer.jwks.endpoint.url";
const JWT_VALIDATOR_KEY: &str = "sasl.oauthbearer.jwt.validator.class";

/// The system property with the addresses that Kafka 4 may call for keys and tokens.
pub const ALLOWED_URLS_OPTION: &str = "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=";

/// The JVM's argument file with that option, in the run folder.
pub const ALLOWED_URLS_FILE: &str = "oauthbearer.allowed.urls";

/// Returns the value of a key in the properties of a node.
type PropertyLookup<'a, 'b> = &'b dyn Fn(&str) -> Option<&'a str>;

struct TokenListener<'a, 'b> {
    name: &'a str,
    /// `None` if an attached Kafka has an unknown one.
    release: Option<KafkaVersion>,
    lookup: PropertyLookup<'a, 'b>,
}

/// The class to which Kafka's handler passes tokens.
#[derive(Clone, Copy, PartialEq, Eq)]
enum JwtValidator {
    Default,
    Broker,
    Client,
    /// Another name in Kafka's package, or one that is close to [`BROKER_VALIDATOR`].
    Misspelt,
}

/// The classes that users have not named. `lines` have increasing precedence.
pub(super) fn default_lines(cluster: &Cluster, lines: &[PropertyLine]) -> Vec<PropertyLine> {
    let lookup = |key: &str| lines.iter().rfind(|line| line.key == key).map(|line| line.value.trim());

    // The principals of the nodes, which the agents share unless they have a login in `superUsers`.
    let mut reserved = super_users(cluster);
    reserved.retain(|principal| !cluster.super_users.contains(principal));
    let can_reserve = !reserved.is_empty() && cluster.authorizer != Authorizer::None && is_engine_configured(lines);

    let mut defaults = Vec::new();
    for listener in token_listeners(Some(cluster.kafka_version), &lookup) {
        let is_login_of_nodes = cluster.listener(listener.name).is_some_and(|one| {
            one.is_between_nodes() && one.sasl_mechanisms.first() == Some(&SaslMechanism::OauthBearer)
        });
        let Some(handler) = listener.handler().or(listener.default_handler(is_login_of_nodes)) else { continue };
        let is_for_clients = cluster.listener(listener.name).is_some_and(Listener::is_for_clients);
        if can_reserve && is_for_clients && !is_login_of_nodes && handler == HANDLER {
            defaults.push(PropertyLine::new(listener.handler_key(), TOKEN_HANDLER, PropertyOrigin::Default));
            defaults.push(PropertyLine::new(RESERVED_KEY, reserved.join(";"), PropertyOrigin::Default));
        } else {
            defaults.push(PropertyLine::new(listener.handler_key(), handler, PropertyOrigin::Default));
        }

        // Only 4.1.0 and 4.1.1 need it (CVE-2026-33557), but an image may be newer than `kafkaVersion`.
        let has_keys = listener.value(JWKS_KEY).is_some();
        if handler == HANDLER && has_keys && listener.listener_value(JWT_VALIDATOR_KEY).is_none() {
            let key = listener.key(JWT_VALIDATOR_KEY);
            defaults.push(PropertyLine::new(key, BROKER_VALIDATOR, PropertyOrigin::Default));
        }
    }
    defaults.retain(|line| lookup(&line.key).is_none());
    defaults
}

pub(crate) fn check_tokens(check: &mut PropertyCheck<'_>) {
    let version = check.cluster.kafka_version;
    let lookup = |key: &str| check.value(key);

    let mut findings = Vec::new();
    for listener in token_listeners(Some(version), &lookup) {
        findings.extend(listener.findings(version));
    }
    if check.unseen == UnseenInputs::Properties {
        for finding in &mut findings {
            finding.severity = Severity::Warning;
            finding.message.push_str(", unless the pod's variables or files set it");
        }
    }
    check.findings.extend(findings);
}

/// Why a node with only these properties would accept unsigned tokens by mistake, reject all tokens, or not start.
///
/// If a listener `is_new`, the keys that it lacks may come with the pods' next variables, and no client depends on it yet.
pub(super) fn token_defects(
    version: KafkaVersion,
    properties: &ServerProperties,
    is_new: impl Fn(&str) -> bool,
) -> Vec<String> {
    let values = properties.values();
    let lookup = |key: &str| values.get(key).map(|value| value.trim());

    let mut listeners = token_listeners(Some(version), &lookup);
    listeners.retain(|listener| !is_new(listener.name) || !listener.may_await_keys());
    let findings = listeners.iter().flat_map(|listener| listener.findings(version));
    let defects = findings.filter(|finding| finding.is_refusal() || finding.reason == Reason::TokenLoginClosed);
    defects.map(|finding| finding.message).collect()
}

/// A finding for each listener that rejects all tokens, or accepts them without a signature (KIP-255) or from every
/// issuer.
pub(super) fn unverified_token_findings<'a>(
    release: Option<KafkaVersion>,
    value: impl Fn(&str) -> Option<&'a str>,
) -> Vec<Finding> {
    let listeners = token_listeners(release, &value);
    let finding =
        |one: &TokenListener<'_, '_>| one.unsigned_finding().or(one.closed_finding()).or(one.issuer_finding());
    listeners.iter().filter_map(finding).collect()
}

fn token_listeners<'a, 'b>(
    release: Option<KafkaVersion>,
    lookup: PropertyLookup<'a, 'b>,
) -> Vec<TokenListener<'a, 'b>> {
    let items = |list: Option<&'a str>| list.unwrap_or_default().split(',').map(str::trim);
    let mut listeners = Vec::new();
    for (name, _) in items(lookup("listeners")).filter_map(|listener| listener.split_once("://")) {
        let mut protocols = items(lookup("listener.security.protocol.map")).filter_map(|entry| entry.split_once(':'));
        let protocol = protocols.find(|(of, _)| of.eq_ignore_ascii_case(name)).map_or(name, |(_, protocol)| protocol);

        let listener = TokenListener { name, release, lookup };
        let mut mechanisms = items(listener.listener_value("sasl.enabled.mechanisms"));
        if protocol.to_uppercase().contains("SASL_") && mechanisms.any(|one| one == "OAUTHBEARER") {
            listeners.push(listener);
        }
    }
    listeners
}

impl<'a> TokenListener<'a, '_> {
    /// `None` if either handler would reject the nodes. Without a class for their login, they send unsigned tokens.
    fn default_handler(&self, is_login_of_nodes: bool) -> Option<&'static str> {
        if is_login_of_nodes {
            return (self.missing_keys().is_empty() && self.has_login_class()).then_some(HANDLER);
        }
        Some(if self.unverified_keys().is_empty() { HANDLER } else { CLOSING_HANDLER })
    }

    /// The messages do not name the release, so that the webhook can compare those of two releases.
    fn findings(&self, version: KafkaVersion) -> Vec<Finding> {
        let mut findings = Vec::from_iter(self.closed_finding());

        if let Some(mut finding) = self.unsigned_finding() {
            if !self.has_unsecured_handler() {
                finding.severity = Severity::Refusal;
            }
            findings.push(finding);
        }

        for want in self.wants_for_start() {
            let message = format!("Kafka does not start with listener {}: set {want}", self.name);
            let mut finding = property_warning(Reason::PropertiesInvalid, &message);
            // A newer release may accept what the known ones reject.
            if version.is_known() {
                finding.severity = Severity::Refusal;
            }
            findings.push(finding);
        }
        findings
    }

    fn closed_finding(&self) -> Option<Finding> {
        if self.handler() != Some(CLOSING_HANDLER) {
            return None;
        }
        let message = format!(
            "listener {} rejects all OAUTHBEARER tokens, because it cannot verify them: set {}",
            self.name,
            self.unverified_keys().first().unwrap_or(&self.handler_key())
        );
        Some(property_warning(Reason::TokenLoginClosed, &message))
    }

    /// Tenants of one provider may share its keys. Kafka 4.4 does not start without an issuer.
    fn issuer_finding(&self) -> Option<Finding> {
        if self.is_at_least(4, 4) || !matches!(self.jwt_validator()?, JwtValidator::Default | JwtValidator::Broker) {
            return None;
        }
        let message = format!(
            "listener {} accepts the OAUTHBEARER tokens of every issuer that shares the keys: set {}",
            self.name,
            self.missing_claim("issuer")?
        );
        Some(property_warning(Reason::TokenIssuerUnverified, &message))
    }

    fn unsigned_finding(&self) -> Option<Finding> {
        let validator = self.jwt_validator();
        let is_default = validator == Some(JwtValidator::Default);
        // CVE-2026-33557.
        let ignores_keys = self.release.is_some_and(|release| release.is_patch_before(4, 1, 2));

        let want = if self.handler().is_none() || self.has_unsecured_handler() {
            format!("a validator in {}", self.handler_key())
        } else if validator == Some(JwtValidator::Client) || (is_default && ignores_keys) {
            format!("{}={BROKER_VALIDATOR}", self.key(JWT_VALIDATOR_KEY))
        } else if self.value(JWKS_KEY).is_none() && self.starts_without_keys() {
            self.key(JWKS_KEY)
        } else {
            return None;
        };

        let message = format!(
            "listener {} accepts unsigned OAUTHBEARER tokens, so anyone can log in as any user: set {want}",
            self.name
        );
        Some(property_warning(Reason::UnsignedTokensAccepted, &message))
    }

    /// Whether it lacks nothing but keys, and either starts closed or shows not even their address.
    fn may_await_keys(&self) -> bool {
        let lacks_keys = self.handler() == Some(CLOSING_HANDLER) || self.value(JWKS_KEY).is_none();
        lacks_keys && self.wants_beside_keys().is_empty() && self.jwt_validator() != Some(JwtValidator::Client)
    }

    /// What Kafka needs to start, and does not have.
    fn wants_for_start(&self) -> Vec<String> {
        let mut wants = self.wants_beside_keys();
        if !matches!(self.jwt_validator(), None | Some(JwtValidator::Client)) && !self.starts_without_keys() {
            wants.extend(self.missing_keys());
        }
        wants
    }

    fn wants_beside_keys(&self) -> Vec<String> {
        let mut wants = Vec::new();

        if self.has_wrong_handler() {
            wants.push(format!("the class {HANDLER}"));
        }
        if self.jwt_validator() == Some(JwtValidator::Misspelt) {
            wants.push(format!("the class {BROKER_VALIDATOR}"));
        }
        if self.lacks_own_login() {
            wants.push("the option unsecuredLoginStringClaim_sub=\"unused\" in its JAAS configuration".to_owned());
        }
        wants
    }

    /// The keys that Kafka's own validator needs, and does not have.
    fn missing_keys(&self) -> Vec<String> {
        let mut wants = Vec::new();
        if self.value(JWKS_KEY).is_none() {
            wants.push(self.key(JWKS_KEY));
        }
        // CVE-2026-110952.
        if self.is_at_least(4, 4) {
            wants.extend(["audience", "issuer"].into_iter().filter_map(|claim| self.missing_claim(claim)));
        }
        wants
    }

    /// The same for a handler that kraftlet supplies, which needs an issuer on every release.
    fn unverified_keys(&self) -> Vec<String> {
        let mut wants = self.missing_keys();
        if !self.is_at_least(4, 4) {
            wants.extend(self.missing_claim("issuer"));
        }
        wants
    }

    /// The key for the expected value of a claim, if it is neither set nor waived.
    fn missing_claim(&self, claim: &str) -> Option<String> {
        let key = format!("sasl.oauthbearer.expected.{claim}");
        let waiver = self.value(&format!("sasl.oauthbearer.allow.unverified.{claim}"));
        // Kafka 4.4 checks the value, which may be a reference. Earlier releases ignore it.
        let is_waived = waiver.is_some_and(|value| {
            if self.is_at_least(4, 4) {
                !value.eq_ignore_ascii_case("false")
            } else {
                value.eq_ignore_ascii_case("true")
            }
        });
        (self.value(&key).is_none() && !is_waived).then(|| self.key(&key))
    }

    fn has_unsecured_handler(&self) -> bool {
        self.handler().is_some_and(|class| class.ends_with(UNSECURED_HANDLER))
    }

    fn has_wrong_handler(&self) -> bool {
        match self.handler() {
            None | Some(HANDLER) => false,
            Some(OLD_HANDLER) => self.is_at_least(4, 0),
            Some(class) => {
                is_misspelt(class, HANDLER) || (class.starts_with(PACKAGE) && !class.ends_with(UNSECURED_HANDLER))
            }
        }
    }

    /// If the JAAS line has any option, the broker makes a token for itself, which needs a subject
    /// (`OAuthBearerUnsecuredLoginCallbackHandler`).
    fn lacks_own_login(&self) -> bool {
        let Ok(entry) = JaasEntry::parse(self.mechanism_value(JAAS_KEY).unwrap_or_default()) else { return false };
        let subject =
            entry.option("unsecuredLoginStringClaim_sub").or(entry.option("unsecuredLoginPrincipalClaimName"));
        entry.module == OAUTH_MODULE && entry.has_options() && !self.has_login_class() && subject.is_none()
    }

    fn has_login_class(&self) -> bool {
        self.mechanism_value("sasl.login.callback.handler.class").or(self.mechanism_value("sasl.login.class")).is_some()
    }

    /// Some releases then verify no signature (CVE-2026-110985).
    fn starts_without_keys(&self) -> bool {
        let is_affected = self.release.is_none_or(|version| {
            version.release == (4, 1) || version.is_patch_before(4, 2, 2) || version.is_patch_before(4, 3, 1)
        });
        is_affected && self.jwt_validator() == Some(JwtValidator::Default)
    }

    /// `None` if the handler or the validator is not Kafka's.
    fn jwt_validator(&self) -> Option<JwtValidator> {
        if ![HANDLER, OLD_HANDLER].contains(&self.handler()?) {
            return None;
        }
        if !self.is_at_least(4, 1) {
            return Some(JwtValidator::Broker);
        }

        // Kafka ignores this key with the prefix of the mechanism (`ConfigurationUtils.getConfiguredInstance`).
        let Some(class) = self.listener_value(JWT_VALIDATOR_KEY) else { return Some(JwtValidator::Default) };
        if is_misspelt(class, BROKER_VALIDATOR) && class != BROKER_VALIDATOR {
            return Some(JwtValidator::Misspelt);
        }
        match class.strip_prefix(PACKAGE)? {
            "DefaultJwtValidator" => Some(JwtValidator::Default),
            "BrokerJwtValidator" => Some(JwtValidator::Broker),
            "ClientJwtValidator" => Some(JwtValidator::Client),
            _ => Some(JwtValidator::Misspelt),
        }
    }

    /// kraftlet's subclass counts as Kafka's handler.
    fn handler(&self) -> Option<&'a str> {
        self.mechanism_value(VALIDATOR_KEY).map(|class| if class == TOKEN_HANDLER { HANDLER } else { class })
    }

    fn handler_key(&self) -> String {
        self.key(&format!("oauthbearer.{VALIDATOR_KEY}"))
    }

    fn is_at_least(&self, major: u8, minor: u8) -> bool {
        self.release.is_none_or(|release| release.is_at_least(major, minor))
    }

    /// The value with the longest prefix, unless it is empty.
    fn value(&self, key: &str) -> Option<&'a str> {
        self.mechanism_value(key).or(self.listener_value(key)).filter(|value| !value.is_empty())
    }

    fn mechanism_value(&self, key: &str) -> Option<&'a str> {
        (self.lookup)(&self.key(&format!("oauthbearer.{key}")))
    }

    fn listener_value(&self, key: &str) -> Option<&'a str> {
        (self.lookup)(&self.key(key)).or((self.lookup)(key))
    }

    fn key(&self, key: &str) -> String {
        format!("listener.name.{}.{key}", self.name.to_lowercase())
    }
}
