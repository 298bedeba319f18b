//! Lists the requests and logins that Kafka has denied to clients. A denial can be right, so each is only a note.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::iter::once;
use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use crate::base::reporting::BoundedText;
use crate::doctor::checks::kafka_log::split_timestamp;
use crate::on_call::span;

pub struct LoggedDenial {
    age: Duration,
    /// The principal, the operation and the type of the resource. A login has its address in place of a resource.
    request: String,
    resource: String,
    remedy: String,
}

/// A client that is still denied has tried again within this time.
const RECENT: Duration = Duration::from_mins(10);

const MAX_NOTES: usize = 10;

/// The resources that one note names.
const MAX_RESOURCES: usize = 3;

/// They share the room of the longest name of a topic, so that the remedy is not cut off.
const MAX_RESOURCE_CHARS: usize = 249;

/// A part of Kafka's cause, and the text of the note. A client chooses the rest of the first cause, so none is quoted.
const LOGIN_CAUSES: [(&str, &str); 4] = [
    ("Unsupported SASL mechanism", "the listener does not offer the client's SASL mechanism"),
    ("SASL mechanism SCRAM", "the SCRAM user does not exist, or has a different password"),
    ("Invalid username or password", "the PLAIN user does not exist, or has a different password"),
    ("invalid_token", "the OAuth token is invalid"),
];

/// Kafka logs these as failed authentications too, but no login was tried. The agents' own checks can cause them.
const NOT_LOGINS: [&str; 4] = ["SSL handshake", "post-handshake", "Unexpected Kafka request", "invalid receive size"];

/// `log` is the end of Kafka's log, with timestamps.
pub fn recent_denials(log: &str, now: SystemTime) -> Vec<LoggedDenial> {
    log.lines().filter_map(|line| parse(line, now)).filter(|denial| denial.age <= RECENT).collect()
}

/// The newest first. The resources of one request share a note, so that one client does not hide the others.
pub fn denial_notes(mut denials: Vec<LoggedDenial>) -> Vec<BoundedText> {
    denials.sort_by_key(|denial| Reverse(denial.age));
    let mut notes = Vec::new();
    while let Some(LoggedDenial { age, request, resource, remedy }) = denials.pop() {
        if notes.len() == MAX_NOTES {
            notes.push(BoundedText::new("Kafka's log has further denials"));
            break;
        }
        let same = denials.extract_if(.., |other| other.request == request && other.remedy == remedy);
        let others: BTreeSet<_> = same.map(|other| other.resource).filter(|other| *other != resource).collect();
        let mut others = others.iter().map(String::as_str);
        let named = Vec::from_iter(once(resource.as_str()).chain(others.by_ref().take(MAX_RESOURCES - 1))).join(", ");
        let more = if others.len() == 0 { String::new() } else { format!(" and {} more", others.len()) };
        notes.push(BoundedText::new(format_args!(
            "Kafka has denied {request} {named:.MAX_RESOURCE_CHARS$}{more}, most recently {} ago; {remedy}",
            span(age)
        )));
    }
    notes
}

fn parse(line: &str, now: SystemTime) -> Option<LoggedDenial> {
    let (logged_at, line) = split_timestamp(line);
    let age = now.duration_since(logged_at?).unwrap_or_default();
    parse_login(line, age).or_else(|| parse_request(line, age))
}

/// The line is from `Selector.pollSelectionKeys`, and has no user. The node's own clients log it without `SocketServer`.
fn parse_login(line: &str, age: Duration) -> Option<LoggedDenial> {
    let (_, rest) = line.split_once("[SocketServer ")?.1.split_once("authentication with ")?;
    let (host, cause) = rest.split_once(" (channelId=")?;
    // `InetAddress.toString` prints `name/address%scope`.
    let address: IpAddr = host.split(['/', '%']).nth(1)?.parse().ok()?;
    if NOT_LOGINS.iter().any(|text| cause.contains(text)) {
        return None;
    }
    let known = LOGIN_CAUSES.iter().find(|(text, _)| cause.contains(text));
    let remedy = known.map_or("Kafka's log has the cause", |(_, remedy)| remedy).to_owned();
    Some(LoggedDenial { age, request: "a login from".to_owned(), resource: address.to_string(), remedy })
}

/// The line is from `StandardAuthorizerData.buildAuditMessage`.
fn parse_request(line: &str, age: Duration) -> Option<LoggedDenial> {
    let (_, rest) = line.split_once("Principal = ")?;
    let (principal, rest) = rest.split_once(" is Denied operation = ")?;
    let (operation, rest) = rest.split_once(" from host = ")?;
    let (_, rest) = rest.split_once(" on resource = ")?;
    let (kind, rest) = rest.split_once(":LITERAL:")?;
    let (resource, rest) = rest.rsplit_once(" for request = ")?;

    // Clients ask for the creation of a missing topic by default, also consumers (`allow.auto.create.topics`).
    let is_topic_missing = operation == "CREATE" && rest.starts_with("Metadata ");
    let remedy = match permitting_key(kind, operation) {
        _ if is_topic_missing => "the topic does not exist, so declare it in topics".to_owned(),
        _ if rest.contains("permissionType=DENY") => "a DENY ACL forbids it".to_owned(),
        Some(key) => format!("{key} in clients.allow would permit it"),
        None => "no key of clients.allow permits it".to_owned(),
    };
    let request = format!("{principal:.200} {operation} on {kind}");
    Some(LoggedDenial { age, request, resource: resource.to_owned(), remedy })
}

/// The narrowest keys, by the ACLs in `src/operations/access/right_acls.rs` and those that they imply.
fn permitting_key(kind: &str, operation: &str) -> Option<&'static str> {
    Some(match (kind, operation) {
        ("Topic", "READ") => "consume",
        ("Topic", "WRITE") => "produce",
        ("Topic", "DESCRIBE") => "consume or produce",
        ("Topic", "CREATE") => "produce or manage",
        ("Topic", "DESCRIBE_CONFIGS") => "manage or observe",
        ("Topic", "DELETE" | "ALTER" | "ALTER_CONFIGS") => "manage",
        ("Group", "READ" | "DESCRIBE") => "groups",
        ("TransactionalId", "WRITE" | "DESCRIBE") => "transactionalIds",
        ("Group" | "Cluster", "DESCRIBE_CONFIGS") | ("Cluster", "DESCRIBE") => "observe",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::reporting::rfc3339;
    use crate::health::testing::at;

    fn line(seconds_ago: u64, principal: &str, operation: &str, resource: &str, rule: &str) -> String {
        format!(
            "{} [2027-01-15 08:00:00,000] INFO Principal = {principal} is Denied operation = {operation} from host = \
             10.244.0.9 on resource = {resource} for request = Metadata with resourceRefCount = 1 based on rule {rule} \
             (kafka.authorizer.logger)\n",
            rfc3339(at(1000 - seconds_ago))
        )
    }

    fn notes(lines: impl IntoIterator<Item = String>) -> Vec<String> {
        let denials = recent_denials(&String::from_iter(lines), at(1000));
        denial_notes(denials).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn each_recent_denial_names_its_key() {
        let deny = "MatchingAcl(acl=StandardAcl[resourceType=TOPIC, operation=READ, permissionType=DENY])";
        let found = notes([
            line(601, "User:old", "READ", "Topic:LITERAL:a", "DefaultDeny"),
            line(50, "User:CN=a b", "WRITE", "Topic:LITERAL:a", "DefaultDeny"),
            line(40, "User:CN=a b", "WRITE", "Topic:LITERAL:b", "DefaultDeny"),
            line(30, "User:CN=a b", "WRITE", "Topic:LITERAL:b", "DefaultDeny"),
            line(5, "User:c", "DESCRIBE", "TransactionalId:LITERAL:connect-cluster-c", "DefaultDeny"),
            line(20, "User:c", "ALTER", "Cluster:LITERAL:kafka-cluster", "DefaultDeny"),
            line(10, "User:c", "READ", "Topic:LITERAL:a", deny),
            line(1, "User:c", "READ", "Topic:LITERAL:a", "x").replace("Denied", "Allowed"),
        ]);
        let want = [
            (
                "User:c DESCRIBE on TransactionalId connect-cluster-c",
                5,
                "transactionalIds in clients.allow would permit it",
            ),
            ("User:c READ on Topic a", 10, "a DENY ACL forbids it"),
            ("User:c ALTER on Cluster kafka-cluster", 20, "no key of clients.allow permits it"),
            ("User:CN=a b WRITE on Topic b, a", 30, "produce in clients.allow would permit it"),
        ];
        let note = |(what, age, remedy)| {
            format!("Kafka has denied {what}, most recently {} ago; {remedy}", span(Duration::from_secs(age)))
        };
        assert_eq!(found, want.map(note));
    }

    fn failed_login(seconds_ago: u64, host: &str, cause: &str) -> String {
        format!(
            "{} [2027-01-15 08:00:00,000] INFO [SocketServer listenerType=BROKER, nodeId=0] Failed authentication with \
             {host} (channelId=10.244.0.6:9095-10.244.0.9:41522-3-0) ({cause}) (org.apache.kafka.common.network.Selector)\n",
            rfc3339(at(1000 - seconds_ago))
        )
    }

    const WRONG_SCRAM: &str =
        "Authentication failed during authentication due to invalid credentials with SASL mechanism SCRAM-SHA-512";

    #[test]
    fn failed_logins_are_listed_by_their_cause() {
        let forged = line(1, "User:x", "READ", "Topic:LITERAL:a", "DefaultDeny");
        let found = notes([
            failed_login(601, "/10.0.0.1", WRONG_SCRAM),
            failed_login(9, "shop.example.com/10.0.0.2", WRONG_SCRAM),
            failed_login(1, "/fe80:0:0:0:0:0:0:7%2", WRONG_SCRAM).replace(" authentication ", " re-authentication "),
            failed_login(2, "/10.0.0.3", "Authentication failed: Invalid username or password"),
            failed_login(3, "/10.0.0.4", r#"{"status":"invalid_token"}"#),
            failed_login(4, "/10.0.0.5", "Unsupported SASL mechanism \u{1b}[2J SASL mechanism SCRAM"),
            failed_login(5, "/10.0.0.6", &format!("Unsupported SASL mechanism {}", forged.trim())),
            failed_login(6, "/10.0.0.7", "a plug-in's text with password=secret"),
        ]);
        let want = [
            ("fe80::7, 10.0.0.2", 1, "the SCRAM user does not exist, or has a different password"),
            ("10.0.0.3", 2, "the PLAIN user does not exist, or has a different password"),
            ("10.0.0.4", 3, "the OAuth token is invalid"),
            ("10.0.0.5, 10.0.0.6", 4, "the listener does not offer the client's SASL mechanism"),
            ("10.0.0.7", 6, "Kafka's log has the cause"),
        ];
        let note = |(addresses, age, cause)| {
            format!(
                "Kafka has denied a login from {addresses}, most recently {} ago; {cause}",
                span(Duration::from_secs(age))
            )
        };
        assert_eq!(found, want.map(note));
    }

    #[test]
    fn probes_and_the_nodes_own_clients_are_no_failed_logins() {
        let found = notes([
            failed_login(1, "/10.0.0.1", "SSL handshake failed"),
            failed_login(1, "/10.0.0.1", "Failed to process post-handshake messages"),
            failed_login(1, "/10.0.0.1", "Unexpected Kafka request of type DESCRIBE_CONFIGS during SASL handshake."),
            failed_login(1, "/10.0.0.1", "Failing SASL authentication due to invalid receive size"),
            failed_login(1, "/10.0.0.1", WRONG_SCRAM).replace("SocketServer listenerType=BROKER,", "ReplicaFetcher"),
            failed_login(1, "/no-address", WRONG_SCRAM),
        ]);
        assert_eq!(found, [""; 0]);
    }

    #[test]
    fn missing_topics_need_no_permission() {
        let create = |name| line(5, "User:c", "CREATE", &format!("Topic:LITERAL:{name}"), "DefaultDeny");
        let missing = notes(["b", "c", "d", "e", "a"].map(create));
        assert!(missing[0].contains(" CREATE on Topic a, b, c and 2 more, "), "{missing:?}");
        assert!(missing[0].ends_with("; the topic does not exist, so declare it in topics"), "{missing:?}");

        let requested = notes([create("a").replace("Metadata", "CreateTopics")]);
        assert!(requested[0].ends_with("; produce or manage in clients.allow would permit it"), "{requested:?}");
    }

    #[test]
    fn long_names_and_many_clients_keep_the_notes_short() {
        let group = format!("Group:LITERAL:{}", "g".repeat(5000));
        let found = notes((0..50).map(|number| line(number, &format!("User:{number}"), "READ", &group, "DefaultDeny")));
        assert_eq!(found.len(), MAX_NOTES + 1);
        assert!(found[0].ends_with("groups in clients.allow would permit it"), "{}", found[0]);
    }
}
