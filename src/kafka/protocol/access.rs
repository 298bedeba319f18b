//! Names the principal and the ACL behind a request that Kafka's authorizer has denied. Kafka's response has neither.

use std::fmt;

use crate::kafka::protocol::endpoint::Endpoint;
use crate::kafka::protocol::requests::{ErrorCode, KafkaApi, ResponseError};
use crate::pki::PresentedCertificates;

/// The principal of a connection, by the rules of `DefaultKafkaPrincipalBuilder`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum KafkaPrincipal {
    Login(String),
    /// The subject of the client's leaf. Kafka may map it to another name.
    Subject(String),
    Anonymous,
}

impl KafkaPrincipal {
    /// `presented` is the result of the handshake with `endpoint`.
    pub(crate) fn of(endpoint: &Endpoint, presented: &PresentedCertificates) -> Self {
        match (&endpoint.login, &endpoint.tls) {
            (Some(login), _) => Self::Login(login.username().to_owned()),
            (None, Some(tls)) if presented.requests_client_leaf => Self::Subject(tls.client.subject().to_owned()),
            (None, _) => Self::Anonymous,
        }
    }

    /// Adds the principal and the ACL to a denial of `api`, whose message may name the topic.
    /// Other errors are returned as they are.
    pub(crate) fn explain_denial(&self, api: KafkaApi, error: ResponseError) -> ResponseError {
        let is_denied = is_denial(&error);
        match error {
            ResponseError::Rejected { code, message: found } if is_denied => {
                let resource = if code == ErrorCode::TOPIC_AUTHORIZATION_FAILED { "the topics" } else { "the cluster" };
                let message = match api.acl {
                    Some(operation) => format!("{self} needs the ACL {operation} on {resource}"),
                    None => format!("{self} lacks an ACL on {resource}"),
                };
                let found = found.map(|found| format!(": {found}")).unwrap_or_default();
                ResponseError::Rejected { code, message: Some(message + &found) }
            }
            other => other,
        }
    }
}

impl fmt::Display for KafkaPrincipal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Login(name) => write!(f, "User:{name}"),
            Self::Subject(subject) => write!(f, "User:{subject}, or the name that Kafka maps it to,"),
            Self::Anonymous => f.write_str("User:ANONYMOUS"),
        }
    }
}

pub(crate) fn is_denial(error: &ResponseError) -> bool {
    matches!(
        error,
        ResponseError::Rejected {
            code: ErrorCode::TOPIC_AUTHORIZATION_FAILED | ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
            ..
        }
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn denial_names_the_principal_and_the_acl() {
        let login = KafkaPrincipal::Login("agent".to_owned());
        let subject = KafkaPrincipal::Subject("CN=node".to_owned());
        let mapped = "User:CN=node, or the name that Kafka maps it to, needs the ACL Alter on the cluster";
        for (principal, api, code, want) in [
            (&login, KafkaApi::DESCRIBE_QUORUM, 31, "User:agent needs the ACL Describe on the cluster"),
            (&login, KafkaApi::DESCRIBE_CONFIGS, 29, "User:agent needs the ACL DescribeConfigs on the topics"),
            (&subject, KafkaApi::ADD_RAFT_VOTER, 31, mapped),
            (&subject, KafkaApi::UNREGISTER_CONTROLLER, 31, mapped),
            (&KafkaPrincipal::Anonymous, KafkaApi::API_VERSIONS, 31, "User:ANONYMOUS lacks an ACL on the cluster"),
            (&login, KafkaApi::DESCRIBE_QUORUM, 6, "from Kafka"),
        ] {
            let error =
                |message: &str| ResponseError::Rejected { code: ErrorCode(code), message: Some(message.into()) };
            let want = if code == 6 { want.to_owned() } else { format!("{want}: from Kafka") };
            assert_eq!(principal.explain_denial(api, error("from Kafka")), error(&want));
        }
    }
}
