//! Generates settings and properties for the comparison with Kafka. The same seed gives the same inputs.

use std::hash::{DefaultHasher, Hash, Hasher};

use kraftlet::kafka;
use kraftlet::kafka::KafkaVersion;

#[derive(Debug, Clone)]
pub(crate) struct OracleInput {
    /// `broker` or `controller` for a dedicated node; `None` for a combined one.
    pub role: Option<&'static str>,
    /// The top-level keys that are added to the settings of a new cluster.
    pub settings: String,
    /// The lines of `all.properties`.
    pub lines: Vec<String>,
}

/// A sequence of choices: the hashes of the seed and a counter.
struct Choices {
    seed: u64,
    count: u64,
}

const OWN_VALIDATOR: &str = "PreflightPropertiesOracle$OwnValidator";

/// Keys with a type that kraftlet sets itself.
const DERIVED_KEYS: [&str; 5] =
    ["broker.id", "node.id", "process.roles", "security.inter.broker.protocol", "ssl.client.auth"];

const NUMBERS: [&str; 12] =
    ["-2", "-1", "0", "1", "2", "7", "1000", "20000", "50000", "1048577", "2147483647", "2147483648"];

const OTHER_VALUES: [&str; 12] =
    ["", "true", "FALSE", "yes", "0.5", "1e3", "+8", "30s", "1,000", "\"5\"", "5 # five", "${SIZE}"];

/// Parts of the names of keys that Kafka compares with each other.
const RELATED_KEYS: [&[&str]; 12] = [
    &["replica.fetch.wait", "replica.socket.timeout", "replica.lag.time"],
    &["connections.max.idle", "failed.authentication.delay"],
    &["queued.max.request.bytes", "socket.request.max.bytes"],
    &["log.cleaner.threads", "dedupe.buffer.size", "compaction.lag"],
    &["log.retention.ms", "log.retention.minutes", "log.retention.hours", "log.roll."],
    &["log.flush.interval.ms", "log.flush.scheduler"],
    &["log.local.retention", "log.retention.ms", "log.retention.bytes"],
    &["heartbeat.interval.ms"],
    &["session.timeout.ms"],
    &["assignment.interval.ms", "task.offset.interval"],
    &["record.lock", "delivery.count"],
    &["standby.replicas", "warmup.replicas", "compression."],
];

/// Inputs that random values would not give. Semicolons with a blank after them separate the lines of one.
const CHOSEN_LINES: [&str; 36] = [
    "connections.max.idle.ms=-1",
    "max.connections.per.ip=0",
    "max.connections.per.ip=0; max.connections.per.ip.overrides=127.0.0.1:10, ::1:5",
    "max.connections.per.ip.overrides=10.0.0.1",
    "max.connections.per.ip.overrides=10.0.0.0/8:5",
    "early.start.listeners=CONTROLLER,INTERNAL",
    "early.start.listeners=controller",
    "cordoned.log.dirs=*",
    "cordoned.log.dirs=/other",
    "group.coordinator.rebalance.protocols=classic,consumer",
    "group.coordinator.rebalance.protocols=consumer",
    "group.share.max.size=500; group.share.max.share.sessions=100",
    "metrics.recording.level=debug",
    "metrics.recording.level=WARN",
    "metric.reporters=a.B,",
    "compression.gzip.level=0",
    "remote.log.storage.manager.class.name=",
    "remote.log.storage.system.enable=true; log.retention.bytes=100; log.local.retention.bytes=-1",
    "remote.log.storage.system.enable=true; log.retention.hours=1; log.local.retention.ms=7200000",
    "create.topic.policy.class.name=",
    "create.topic.policy.class.name=com.example.Missing",
    "num.io.threads=4 \t",
    "num.io.threads=${file:/dev/null:threads}",
    "config.providers=secrets; \
     config.providers.secrets.class=org.apache.kafka.common.config.provider.FileConfigProvider",
    "config.providers.vault.param.password.file=/etc/vault/password",
    "config.providers.vault.param.password=secret",
    "listener.name.client.max.connections=many",
    "listener.name.client.max.connections=10",
    "controller.quorum.auto.join.enable=TRUE",
    "authorizer.class.name=PreflightPropertiesOracle$OwnAuthorizer",
    "ssl.keystore.type=PEM",
    "super.users=User:admin",
    "log.retention.hour=5",
    "zookeeper.connect=zk:2181",
    "min.insync.replicas=3",
    "my.plug.in=\u{201c}x\u{201d}",
];

const MAPPING_RULES: [&str; 6] = [
    "DEFAULT",
    "RULE:^CN=(.*?)$/$1/L , DEFAULT",
    "RULE:^CN=(a\\\\/b),OU=(.*)$/$1@$2/,",
    "RULE:^CN=(.*?)$/$1",
    "RULE:^CN=(.*?)$/$1/X,DEFAULT",
    "default",
];

const PLAINTEXT: &str = "securityProtocol: PLAINTEXT";

pub(crate) fn generate(seed: u64, version: KafkaVersion) -> Vec<OracleInput> {
    let mut choices = Choices { seed, count: 0 };
    let has_rule =
        |value_type, valid: &str| !matches!(value_type, "string" | "list" | "password" | "class") || !valid.is_empty();
    let keys = kafka::supported_keys(version)
        .filter(|key| has_rule(key.value_type, key.valid) && !DERIVED_KEYS.contains(&key.name));
    let keys: Vec<(&str, &str)> = keys.map(|key| (key.name, key.valid)).collect();
    let mut inputs = Vec::new();
    for lines in CHOSEN_LINES {
        inputs.push(without_security(None, lines.split("; ").map(str::to_owned).collect()));
    }
    for _ in 0..120 {
        let (key, valid) = choices.pick(&keys);
        let mut values: Vec<&str> = valid.trim_start_matches('~').split('|').flat_map(|one| one.split("..")).collect();
        values.extend([choices.pick(&NUMBERS), choices.pick(&NUMBERS), choices.pick(&OTHER_VALUES)]);
        inputs.push(without_security(choices.role(), vec![format!("{key}={}", choices.pick(&values))]));
    }
    for parts in RELATED_KEYS.iter().cycle().take(120) {
        let related: Vec<_> = keys.iter().filter(|(key, _)| parts.iter().any(|part| key.contains(part))).collect();
        let count = choices.pick(&[1, 2]);
        let mut lines: Vec<String> =
            (0..count).map(|_| format!("{}={}", choices.pick(&related).0, choices.pick(&NUMBERS))).collect();
        lines.push(format!("remote.log.storage.system.enable={}", choices.pick(&[true, false])));
        inputs.push(without_security(choices.role(), lines));
    }
    inputs.extend((0..70).map(|_| client_login(&mut choices)));
    inputs.extend((0..70).map(|_| node_login(&mut choices)));
    for rules in MAPPING_RULES {
        let settings = listeners(["clientAuth: required"; 3]);
        inputs.push(OracleInput { role: None, settings, lines: vec![format!("ssl.principal.mapping.rules={rules}")] });
    }
    inputs
}

impl Choices {
    fn pick<T: Copy>(&mut self, options: &[T]) -> T {
        self.count += 1;
        let mut hasher = DefaultHasher::new();
        (self.seed, self.count).hash(&mut hasher);
        options[hasher.finish() as usize % options.len()]
    }

    fn role(&mut self) -> Option<&'static str> {
        self.pick(&[None, None, Some("broker"), Some("controller")])
    }
}

/// The security of the listeners for controllers, for brokers and for clients.
fn listeners([controllers, brokers, clients]: [&str; 3]) -> String {
    format!(
        "listeners:\n- {{name: CONTROLLER, port: 9093, for: [controllers], {controllers}}}\n\
         - {{name: INTERNAL, port: 9091, for: [brokers], {brokers}}}\n\
         - {{name: CLIENT, port: 9092, for: [clients], {clients}}}\n"
    )
}

fn without_security(role: Option<&'static str>, lines: Vec<String>) -> OracleInput {
    OracleInput { role, settings: listeners([PLAINTEXT; 3]) + "authorizer: none\n", lines }
}

fn sasl(mechanism: &str) -> String {
    format!("securityProtocol: SASL_PLAINTEXT, saslMechanisms: [{mechanism}]")
}

fn login_module(mechanism: &str) -> &'static str {
    match mechanism {
        "PLAIN" => "org.apache.kafka.common.security.plain.PlainLoginModule",
        "OAUTHBEARER" => "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule",
        "GSSAPI" => "com.sun.security.auth.module.Krb5LoginModule",
        _ => "org.apache.kafka.common.security.scram.ScramLoginModule",
    }
}

/// A listener for clients with a JAAS line as people write it, right or wrong.
fn client_login(choices: &mut Choices) -> OracleInput {
    let mechanism = choices.pick(&["PLAIN", "PLAIN", "SCRAM-SHA-256", "OAUTHBEARER", "GSSAPI"]);
    let module = login_module(mechanism);
    let options = match mechanism {
        "OAUTHBEARER" => "",
        "GSSAPI" => {
            "isInitiator=false useKeyTab=true storeKey=true keyTab=\"/dev/null\" principal=\"kafka/a@EXAMPLE.TEST\""
        }
        _ => choices.pick(&[
            "user_a=\"b\"",
            "user_a = 'b c' user_d=e-1.f",
            "user_a=\"b\\\\\"; c\" /* d */",
            "user_a=123",
            "user_a=b!c",
            "user_a@b=\"c\"",
            "user_a=\"b\", user_c=\"d\"",
            "user_a=\u{201c}b\u{201d}",
            "user_a=\"b",
        ]),
    };
    let line = match choices.pick(&[0, 0, 0, 0, 0, 0, 1, 2, 3, 4, 5, 6]) {
        0 => format!("{module} required {options};"),
        1 => format!("{module} required {options}"),
        2 => format!("{module} {options};"),
        3 => format!("{} required {options};", module.replace("Module", "Modul")),
        4 => format!("KafkaServer {{ {module} required {options}; }};"),
        5 => format!("{module} required {options}; {module} required;"),
        _ => format!("{module} REQUIRED \\\n  {options} ; // a comment"),
    };
    let prefix = format!("listener.name.client.{}.", mechanism.to_lowercase());
    let mut any_prefix = || choices.pick(&[&prefix, &prefix, &prefix, &prefix, "listener.name.client.", ""]).to_owned();
    let mut lines = vec![format!("{}sasl.jaas.config={line}", any_prefix())];
    match mechanism {
        "OAUTHBEARER" => lines.push(format!("{}sasl.server.callback.handler.class={OWN_VALIDATOR}", any_prefix())),
        "GSSAPI" => lines.push(format!("{}sasl.kerberos.service.name=kafka", choices.pick(&["", "", "#"]))),
        _ => {}
    }
    let settings = listeners([PLAINTEXT, PLAINTEXT, &sasl(mechanism)]) + "authorizer: none\n";
    OracleInput { role: None, settings, lines }
}

/// One of the listeners between nodes has each kind of security, with and without what the authorizer needs.
fn node_login(choices: &mut Choices) -> OracleInput {
    let name = choices.pick(&["controller", "internal"]);
    let scram = if name == "internal" { "SCRAM-SHA-512" } else { "PLAIN" };
    let kind = choices.pick(&[PLAINTEXT, "clientAuth: none", "clientAuth: requested", "PLAIN", "PLAIN", scram, scram]);
    let mut lines = Vec::new();
    let mut security = kind.to_owned();
    if !kind.contains(':') {
        security = sasl(kind);
        let options = choices.pick(&[
            "username=broker password=secret user_broker=secret",
            "username=\"broker\" password=\"secret\" user_broker=\"secret\"",
            "username=broker password=secret user_broker=other",
            "username=other password=secret",
            "user_broker=secret",
        ]);
        let key = format!("listener.name.{name}.{}.sasl.jaas.config", kind.to_lowercase());
        lines.push(format!("{key}={} required {options};", login_module(kind)));
    }
    let other = "clientAuth: required";
    let between_nodes: [&str; 2] = if name == "controller" { [&security, other] } else { [other, &security] };
    let mut settings = listeners([between_nodes[0], between_nodes[1], PLAINTEXT]);
    settings.push_str("scramUsers: [{name: broker, mechanism: SCRAM-SHA-512, passwordFile: \"@/password\"}]\n");
    settings.push_str(choices.pick(&["", "superUsers: ['User:broker']\n", "superUsers: ['User:ANONYMOUS']\n"]));
    let authorizer = "authorizer.class.name=PreflightPropertiesOracle$OwnAuthorizer";
    lines.push(choices.pick(&["", "", "", "allow.everyone.if.no.acl.found=true", authorizer]).to_owned());
    OracleInput { role: None, settings, lines }
}
