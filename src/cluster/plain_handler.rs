//! Gives SASL/PLAIN listeners the handler in kraftlet's jar, which rejects the text of a reference as a password.

use crate::cluster::listener::Listener;
use crate::cluster::listener_settings::SaslMechanism;
use crate::cluster::model::{Cluster, ClusterNode};
use crate::cluster::pool::ProcessRoles;
use crate::cluster::property_line::{PropertyLine, PropertyOrigin};
use crate::cluster::settings::ReloadSetting;
use crate::cluster::ssl_engine::is_engine_configured;
use crate::kafka::JaasEntry;

/// The class for listeners that are only for clients.
pub const PLAIN_HANDLER: &str = "dev.kraftlet.sasl.PlainHandler";

pub(super) const JAAS_KEY: &str = "sasl.jaas.config";
pub(super) const VALIDATOR_KEY: &str = "sasl.server.callback.handler.class";

impl Cluster {
    /// Whether Kafka's JVM needs a list of addresses for OAuth.
    pub fn needs_allowed_urls(&self) -> bool {
        self.has_mechanism(SaslMechanism::OauthBearer) && self.kafka_version.is_at_least(4, 0)
    }

    /// Whether `init` must resolve references to Kafka's variables: for OAuth, or in passwords that no handler of kraftlet
    /// checks, such as that of the nodes.
    pub fn init_needs_all_variables(&self) -> bool {
        let has_tls = self.listeners.iter().any(|listener| listener.security_protocol.has_tls());
        let has_jar = self.reload == ReloadSetting::Engine && has_tls;
        self.has_mechanism(SaslMechanism::OauthBearer)
            || self.listeners.iter().any(has_plain_nodes)
            || (self.has_mechanism(SaslMechanism::Plain) && !has_jar)
    }

    /// The JAAS line of dedicated brokers, if they log in at this listener of the controllers. It is empty unless the
    /// settings have it.
    pub(super) fn login_of_brokers(&self, listener: &Listener) -> Option<&str> {
        let has_brokers = self.pools.iter().any(|pool| !pool.roles.is_controller());
        let line = self.properties.value(ProcessRoles::Broker, &listener.mechanism_key(SaslMechanism::Plain, JAAS_KEY));
        (has_brokers && listener.is_for_controllers() && has_plain_nodes(listener))
            .then(|| line.map_or("", String::as_str))
    }

    fn has_mechanism(&self, mechanism: SaslMechanism) -> bool {
        self.listeners.iter().any(|listener| listener.sasl_mechanisms.contains(&mechanism))
    }
}

/// Whether nodes log in there with PLAIN.
pub(super) fn has_plain_nodes(listener: &Listener) -> bool {
    listener.is_between_nodes() && listener.sasl_mechanisms.first() == Some(&SaslMechanism::Plain)
}

/// The handlers that users have not named. `lines` have increasing precedence.
pub(super) fn default_lines(cluster: &Cluster, node: &ClusterNode, lines: &[PropertyLine]) -> Vec<PropertyLine> {
    let mut defaults = Vec::new();
    if !is_engine_configured(lines) {
        return defaults;
    }

    for listener in cluster.listeners_of(node).filter(|one| one.sasl_mechanisms.contains(&SaslMechanism::Plain)) {
        let key = |name| listener.mechanism_key(SaslMechanism::Plain, name);
        let find = |name| lines.iter().rfind(|line| line.key == key(name));

        // Without a line, the users are in a JAAS file.
        let sees_all_passwords = find(JAAS_KEY).is_some_and(|line| !line.value.contains("${"));
        // The handler spares only the user of its own line.
        let user = |line: &str| JaasEntry::parse(line).ok()?.option("username").map(str::to_owned);
        let own = find(JAAS_KEY).and_then(|line| user(&line.value));
        let may_reject_brokers =
            cluster.login_of_brokers(listener).is_some_and(|line| own.is_none() || user(line) != own);
        if sees_all_passwords || find(VALIDATOR_KEY).is_some() || may_reject_brokers {
            continue;
        }
        if let Some(login) = cluster.agent.sasl.as_ref().filter(|_| listener.is_between_nodes()) {
            defaults.push(PropertyLine::new("kraftlet.agent.username", &login.username, PropertyOrigin::Default));
        }
        let variant = if listener.is_between_nodes() { "$BetweenNodes" } else { "" };
        defaults.push(PropertyLine::new(
            key(VALIDATOR_KEY),
            format!("{PLAIN_HANDLER}{variant}"),
            PropertyOrigin::Default,
        ));
    }
    defaults
}
