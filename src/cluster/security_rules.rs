//! Checks that each listener can be built, and that the nodes can log in and are authorized.
//!
//! Kafka reads the JAAS line and the classes of a mechanism only from keys with the prefix of both the listener and the
//! mechanism (JaasContext.loadServerContext, SaslChannelBuilder). It ignores the same keys with a shorter prefix.

use crate::base::Reason;
use crate::cluster::listener::Listener;
use crate::cluster::listener_settings::{ClientAuth, SaslMechanism, SecurityProtocol};
use crate::cluster::password_references::password_reference_findings;
use crate::cluster::plain_handler::{JAAS_KEY, PLAIN_HANDLER, VALIDATOR_KEY};
use crate::cluster::principal_mapping::{BUILDER_KEY, RULES_KEY};
use crate::cluster::property_check::{PropertyCheck, UnseenInputs, property_warning};
use crate::cluster::property_keys::{AUTHORIZER_KEY, STANDARD_AUTHORIZER};
use crate::cluster::settings::Authorizer;
use crate::cluster::{principal_mapping, property_keys};
use crate::kafka::{JaasEntry, JaasError};

const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";
pub(super) const OAUTH_MODULE: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule";
const KERBEROS_MODULE: &str = "com.sun.security.auth.module.Krb5LoginModule";
const MODULES: [&str; 4] = [PLAIN_MODULE, SCRAM_MODULE, OAUTH_MODULE, KERBEROS_MODULE];

pub(crate) fn check_security(check: &mut PropertyCheck<'_>) {
    let cluster = check.cluster;
    let properties = check.lines.iter().map(|(key, line)| (*key, line.value.as_str())).collect();
    check.findings.extend(password_reference_findings(&properties));

    for listener in &cluster.listeners {
        let is_served =
            if listener.is_for_controllers() { check.roles.is_controller() } else { check.roles.is_broker() };
        let is_client = cluster.controller_listener() == Some(listener) || (is_served && listener.is_for_brokers());
        if !is_served && !is_client {
            continue;
        }
        check.mapping_rules(listener);
        // Nodes use the first mechanism among themselves.
        for (index, mechanism) in listener.sasl_mechanisms.iter().enumerate() {
            let entry = if is_served || index == 0 { check.jaas_entry(listener, *mechanism) } else { None };
            if let Some(entry) = entry.filter(|_| is_client && index == 0) {
                check.node_login(listener, *mechanism, &entry, is_served);
            }
        }
        if is_client && listener.security_protocol.has_sasl() && cluster.agent.sasl.is_none() {
            let message = format!(
                "listener {} requires SASL credentials, and the agent has none, so it cannot query Kafka on this \
                 listener: set agent.sasl in the settings",
                listener.name
            );
            check.findings.push(property_warning(Reason::QuorumNotObservable, &message));
        }
        if is_client && !listener.security_protocol.has_sasl() && listener.client_auth == ClientAuth::None {
            let cause = "has neither client certificates nor SASL";
            check.node_principal(listener, "User:ANONYMOUS", cause);
        }
    }
}

/// The class of a plug-in replaces Kafka's StandardAuthorizer, and gets the same `super.users`.
pub(crate) fn check_authorizer(check: &mut PropertyCheck<'_>) {
    let Some(class) = check.value(AUTHORIZER_KEY) else { return };
    if let Some(message) = authorizer_conflict(check.cluster.authorizer, class) {
        check.refuse(AUTHORIZER_KEY, message);
    }
}

/// Why this value of `authorizer.class.name` does not fit the setting.
pub fn authorizer_conflict(authorizer: Authorizer, class: &str) -> Option<&'static str> {
    let message = match (authorizer, class) {
        (Authorizer::Standard, "") => {
            "the value is empty; to run without an authorizer, set `authorizer: none` in the settings"
        }
        (
            Authorizer::Standard,
            "kafka.security.authorizer.AclAuthorizer" | "kafka.security.auth.SimpleAclAuthorizer",
        ) => "this class needs ZooKeeper",
        (Authorizer::Standard, class) if class != STANDARD_AUTHORIZER && is_misspelt(class, STANDARD_AUTHORIZER) => {
            "the class is misspelt; remove this property to use Kafka's StandardAuthorizer"
        }
        (Authorizer::Standard, _) | (Authorizer::None, "") => return None,
        (Authorizer::None, _) => "the nodes would not be super users; remove `authorizer: none` from the settings",
    };
    Some(message)
}

impl PropertyCheck<'_> {
    fn mapping_rules(&mut self, listener: &Listener) {
        let own_key = listener.property_key(RULES_KEY);
        // kraftlet's own line of a listener ends with the rules of the user.
        let key = if self.lines.contains_key(own_key.as_str()) { own_key.as_str() } else { RULES_KEY };
        let is_used = listener.security_protocol == SecurityProtocol::Ssl;
        if is_used && self.literal(key).is_some_and(|rules| !principal_mapping::is_well_formed(rules)) {
            let want = "expected a list of DEFAULT and RULE:<pattern>/<replacement>/, optionally followed by L or U";
            self.refuse(key, &format!("a rule is malformed, {want}"));
        }
    }

    /// The JAAS line, if it is valid and has Kafka's own login module for the mechanism.
    fn jaas_entry(&mut self, listener: &Listener, mechanism: SaslMechanism) -> Option<JaasEntry> {
        let key = listener.mechanism_key(mechanism, JAAS_KEY);
        let Some(text) = self.value(&key) else {
            if self.unseen == UnseenInputs::Nothing {
                let message = format!("{key} is not set, so Kafka starts only with a JAAS file in KAFKA_OPTS");
                self.warn(Reason::JaasLineMissing, &key, &message);
            }
            return None;
        };
        let entry = match JaasEntry::parse(text) {
            Ok(entry) => entry,
            Err(JaasError::UnquotedBrace) if property_keys::providers_in(text).next().is_some() => return None,
            Err(error) => {
                self.refuse(&key, &error.to_string());
                return None;
            }
        };
        let wanted = match mechanism {
            SaslMechanism::Plain => PLAIN_MODULE,
            SaslMechanism::ScramSha256 | SaslMechanism::ScramSha512 => SCRAM_MODULE,
            SaslMechanism::OauthBearer => OAUTH_MODULE,
            SaslMechanism::Gssapi => KERBEROS_MODULE,
        };
        if entry.module == wanted {
            self.kerberos_service(listener, &key, &entry);
            return Some(entry);
        }
        if MODULES.contains(&entry.module.as_str()) {
            let message =
                format!("the JAAS configuration has the login module of another mechanism, expected {wanted}");
            self.warn(Reason::JaasLoginUnusable, &key, &message);
        } else if is_misspelt(&entry.module, wanted) {
            self.refuse(
                &key,
                &format!("the JAAS configuration has the login module {}, expected {wanted}", entry.module),
            );
        }
        None
    }

    /// KerberosLogin.getServiceName.
    fn kerberos_service(&mut self, listener: &Listener, key: &str, entry: &JaasEntry) {
        let name = "sasl.kerberos.service.name";
        let has_name = self.value(name).or(self.value(&listener.property_key(name))).or(entry.option("serviceName"));
        let has_own_login = self.value(&listener.mechanism_key(SaslMechanism::Gssapi, "sasl.login.class")).is_some();
        let is_needed = entry.module == KERBEROS_MODULE && !has_own_login && self.unseen != UnseenInputs::Properties;
        if is_needed && has_name.is_none() {
            self.refuse(key, &format!("the JAAS configuration has no serviceName: add that option, or set {name}"));
        }
    }

    /// A node logs in at others with the line that it checks their logins with.
    fn node_login(&mut self, listener: &Listener, mechanism: SaslMechanism, entry: &JaasEntry, is_served: bool) {
        let own_classes = ["sasl.login.class", "sasl.login.callback.handler.class"];
        let client_handler = "sasl.client.callback.handler.class";
        let mut keys = Vec::from(own_classes.map(|key| listener.mechanism_key(mechanism, key)));
        keys.extend([listener.property_key(client_handler), client_handler.to_owned()]);
        if mechanism.login_mechanism().is_none() || keys.iter().any(|key| self.value(key).is_some()) {
            return;
        }
        let key = listener.mechanism_key(mechanism, JAAS_KEY);
        let consequence = format!("so nodes cannot log in on listener {}", listener.name);
        let Some((user, password)) = entry.option("username").zip(entry.option("password")) else {
            if self.unseen != UnseenInputs::Properties {
                let message = format!("the JAAS configuration has no username and password, {consequence}");
                self.warn(Reason::JaasLoginUnusable, &key, &message);
            }
            return;
        };
        if user.contains("${") {
            return;
        }
        let validator = self.value(&listener.mechanism_key(mechanism, VALIDATOR_KEY));
        let has_own_validator = validator.is_some_and(|class| !class.starts_with(PLAIN_HANDLER));
        let defect = if mechanism.is_scram() {
            let mut users = self.cluster.scram_users.iter();
            // Kafka's tools may have added the user to a running cluster.
            let exists =
                self.cluster.is_formed() == Ok(true) || users.any(|one| one.name == user && one.mechanism == mechanism);
            (!exists)
                .then(|| format!("scramUsers does not have the JAAS configuration's user {user:?} with {mechanism}"))
        } else {
            let may_match = |known: &str| known == password || known.contains("${") || password.contains("${");
            let is_accepted = !is_served || entry.option(&format!("user_{user}")).is_some_and(may_match);
            (!is_accepted).then(|| format!("the JAAS configuration has no option user_{user} with its own password"))
        };
        if let Some(defect) = defect.filter(|_| !has_own_validator) {
            self.warn(Reason::JaasLoginUnusable, &key, &format!("{defect}, {consequence}"));
        }
        self.node_principal(listener, &format!("User:{user}"), &format!("uses {mechanism}"));
    }

    /// A new cluster has no ACLs. In a running one an ACL may allow the principal, so this is no refusal.
    fn node_principal(&mut self, listener: &Listener, principal: &str, cause: &str) {
        let builder = self.value(&listener.property_key(BUILDER_KEY)).or(self.value(BUILDER_KEY));
        let is_standard = self.value(AUTHORIZER_KEY) == Some(STANDARD_AUTHORIZER)
            && builder.is_none_or(|class| class == principal_mapping::DEFAULT_BUILDER);
        let mut super_users = self.value("super.users").unwrap_or_default().split(';');
        let is_allowed =
            self.is_true("allow.everyone.if.no.acl.found") || super_users.any(|one| one.trim() == principal);
        if is_standard && !is_allowed {
            let message = format!(
                "listener {} {cause}, so the nodes authenticate as {principal}, which is not in superUsers; without \
                 ACLs for it, the authorizer denies them",
                listener.name
            );
            self.findings.push(property_warning(Reason::NodePrincipalDenied, &message));
        }
    }
}

/// Whether a class is Kafka's module without its package, or with up to two wrong letters.
pub(super) fn is_misspelt(module: &str, wanted: &str) -> bool {
    let is_close = module.len().abs_diff(wanted.len()) <= 2 && strsim::osa_distance(module, wanted) <= 2;
    is_close || wanted.rsplit('.').next() == Some(module)
}
