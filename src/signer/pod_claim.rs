//! Checks the token of a request, and the pod that it is for. Only what the API server confirms is trusted.
//!
//! The namespace is the trust boundary. A user who can create pods, StatefulSets and ConfigMaps in a namespace can
//! get any name in a certificate of this namespace's CAs, and none in those of another namespace. Within it, a pod
//! gets the names that the settings give to a pod of its name, and not those of another pod.

use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use k8s_openapi::api::authentication::v1::{TokenReviewStatus, UserInfo};
use serde::Deserialize;

use crate::base::Reason;
use crate::certificates::TOKEN_AUDIENCE;
use crate::kubernetes::{CLUSTER_ANNOTATION, PodName};
use crate::signer::refusal::{RefusalKind, SignerRefusal};
use crate::workloads::Pod;

/// The pod that a request is for, as its token or the kubelet describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodClaim {
    pub namespace: String,
    pub service_account: String,
    pub pod: String,
    pub uid: String,
    /// The Kubernetes node; tokens name it since Kubernetes 1.30.
    pub node_name: Option<String>,
}

/// The claims of a token (RFC 7519).
#[derive(Deserialize)]
struct Claims {
    aud: Audience,
    exp: u64,
}

/// RFC 7519, 4.1.3: a single audience may be written without a list.
#[derive(Deserialize)]
#[serde(untagged)]
enum Audience {
    One(String),
    Several(Vec<String>),
}

const SERVICE_ACCOUNT: &str = "system:serviceaccount:";

const MALFORMED: &str = "it is not a JSON Web Token with an audience and an expiry";

/// This clock may differ by so much from that of the API server, which decides.
const MAX_CLOCK_SKEW: Duration = Duration::from_secs(5 * 60);

/// Checks form, audience and expiry of a token, without its signature. Returns why no TokenReview would accept it: a
/// token that cannot be valid does not cost the API server one.
pub fn check_claims(token: &str, now: SystemTime) -> Result<(), &'static str> {
    let mut parts = token.split('.');
    let (Some(_), Some(claims), Some(_), None) = (parts.next(), parts.next(), parts.next(), parts.next()) else {
        return Err(MALFORMED);
    };
    let json = BASE64_URL_SAFE_NO_PAD.decode(claims).map_err(|_| MALFORMED)?;
    let Claims { aud, exp } = serde_json::from_slice(&json).map_err(|_| MALFORMED)?;
    let is_accepted = match aud {
        Audience::One(one) => one == TOKEN_AUDIENCE,
        Audience::Several(all) => all.iter().any(|one| one == TOKEN_AUDIENCE),
    };
    if !is_accepted {
        return Err("it is for another audience");
    }
    let latest = SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(exp));
    let has_expired = latest.and_then(|at| at.checked_add(MAX_CLOCK_SKEW)).is_some_and(|latest| latest < now);
    if has_expired { Err("it has expired") } else { Ok(()) }
}

impl PodClaim {
    pub fn from_token_review(status: TokenReviewStatus) -> Result<Self, SignerRefusal> {
        if status.authenticated != Some(true) {
            let error = status.error.unwrap_or_default();
            return Err(SignerRefusal::rejected_token(&error.chars().take(256).collect::<String>()));
        }
        // An authenticator without support for audiences returns none, and accepts a token for any audience.
        if status.audiences.iter().flatten().all(|one| one != TOKEN_AUDIENCE) {
            return Err(SignerRefusal::rejected_token("it is for another audience"));
        }
        let UserInfo { username, extra, .. } = status.user.unwrap_or_default();
        let (username, extra) = (username.unwrap_or_default(), extra.unwrap_or_default());
        let attribute = |name: &str| match extra.get(name).map(Vec::as_slice) {
            Some([one]) if !one.is_empty() => Some(one.clone()),
            _ => None,
        };
        // A token that is not bound to a pod was created by a person, or copied.
        let not_bound = || {
            let username: String = username.chars().take(128).collect();
            let want = "expected the projected service account token of a pod";
            let message = format!("the token of {username:?} is not bound to a pod, {want}");
            SignerRefusal::new(RefusalKind::NotPermitted, Reason::TokenNotBoundToPod, message)
        };
        let account = username.strip_prefix(SERVICE_ACCOUNT).and_then(|rest| rest.split_once(':'));
        let (namespace, service_account) = account.ok_or_else(not_bound)?;
        Ok(Self {
            namespace: namespace.to_owned(),
            service_account: service_account.to_owned(),
            pod: attribute("authentication.kubernetes.io/pod-name").ok_or_else(not_bound)?,
            uid: attribute("authentication.kubernetes.io/pod-uid").ok_or_else(not_bound)?,
            node_name: attribute("authentication.kubernetes.io/node-name"),
        })
    }

    pub fn pod_not_found(&self) -> SignerRefusal {
        let message = format!("there is no pod {}/{} with uid {}", self.namespace, self.pod, self.uid);
        SignerRefusal::new(RefusalKind::PodNotFound, Reason::PodNotFound, message)
    }
}

/// Compares the claim with the pod. Returns the pod's name and the name of the ConfigMap with its settings.
///
/// The owner is not looked up: a user who can create a pod can name any owner that exists.
pub(crate) fn check_pod<'a>(claim: &PodClaim, pod: &'a Pod) -> Result<(PodName, &'a str), SignerRefusal> {
    check_identity(claim, pod)?;
    let metadata = &pod.metadata;
    let refused = |reason, message: String| SignerRefusal::new(RefusalKind::NotPermitted, reason, message);
    let owner = metadata.controlling_owner().ok_or_else(|| {
        let want = "expected a StatefulSet, or another owner that names its pods <name>-<ordinal>";
        // A StatefulSet adopts a pod that was restored before it, and a kubelet never repeats a denied request.
        let was_in_stateful_set = metadata.labels.revision.is_some();
        let kind = if was_in_stateful_set { RefusalKind::Unavailable } else { RefusalKind::NotPermitted };
        SignerRefusal::new(kind, Reason::PodOwnerMissing, format!("the pod has no controlling owner, {want}"))
    })?;
    let name: Option<PodName> = metadata.name.parse().ok();
    let name = name.filter(|name| name.stateful_set() == owner.name).ok_or_else(|| {
        let (pod, owner) = (&metadata.name, format!("{} {}", owner.kind, owner.name));
        let want = "expected <owner's name>-<ordinal>";
        refused(Reason::PodNameMismatch, format!("pod name {pod:?} does not match its owner {owner:?}, {want}"))
    })?;
    let not_injected = |annotation| {
        let message = format!("the pod has no annotation {annotation}");
        SignerRefusal::new(RefusalKind::Misconfigured, Reason::PodNotInjected, message)
    };
    if metadata.annotations.inject != "true" {
        return Err(not_injected("kraftlet.dev/inject: \"true\""));
    }
    let config_map = metadata.annotations.cluster.as_deref();
    let config_map = config_map.filter(|name| !name.is_empty()).ok_or_else(|| not_injected(CLUSTER_ANNOTATION))?;
    Ok((name, config_map))
}

/// Checks that this is the pod of the claim, and that it has not ended.
pub(crate) fn check_identity(claim: &PodClaim, pod: &Pod) -> Result<(), SignerRefusal> {
    let Pod { metadata, spec, status } = pod;
    if metadata.uid != claim.uid || metadata.uid.is_empty() {
        return Err(claim.pod_not_found());
    }
    let refused = |reason, message: String| SignerRefusal::new(RefusalKind::NotPermitted, reason, message);
    let claimed_node = claim.node_name.as_ref().unwrap_or(&spec.node_name);
    for (what, claimed, found) in [
        ("nodeName", claimed_node, &spec.node_name),
        ("service account", &claim.service_account, &spec.service_account_name),
    ] {
        if claimed != found {
            let message = format!("the {what} of the pod is {found:?}, but the request has {claimed:?}");
            return Err(refused(Reason::PodMismatch, message));
        }
    }
    if metadata.deletion_timestamp.is_some() || status.has_ended() {
        return Err(refused(Reason::PodTerminating, "the pod is terminating".to_owned()));
    }
    Ok(())
}

/// Checks that a request comes from an address of the pod, so that a copied token cannot be used elsewhere.
///
/// Pods with `hostNetwork` are not checked: their requests may come from any address of the Kubernetes node.
pub(crate) fn check_source_address(pod: &Pod, from: IpAddr) -> Result<(), SignerRefusal> {
    let addresses = pod.status.addresses();
    if pod.spec.host_network || addresses.iter().any(|ip| ip.to_canonical() == from) {
        return Ok(());
    }
    // The kubelet reports it within the pod's first second.
    if addresses.is_empty() {
        let message = "the pod has no IP address yet, and its token is accepted only from that address";
        return Err(SignerRefusal::new(RefusalKind::Unavailable, Reason::PodAddressUnknown, message));
    }
    let message = format!(
        "the pod's token was sent from {from}, which is not an address of the pod: the token was copied, or the \
         network rewrites source addresses (in that case, start the signer with --any-address, or set \
         signing.anyAddress in its chart)"
    );
    // After its sandbox was recreated, a pod has a new address that the API server does not know yet. It tries again.
    Err(SignerRefusal::new(RefusalKind::NotAuthenticated, Reason::PodAddressMismatch, message))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::base::HasReason;
    use crate::pki::testing;

    fn token() -> Value {
        json!({
            "authenticated": true,
            "audiences": ["kraftlet-signer"],
            "user": {"username": "system:serviceaccount:prod:kafka", "extra": {
                "authentication.kubernetes.io/pod-name": ["kafka-0"],
                "authentication.kubernetes.io/pod-uid": ["u-1"],
                "authentication.kubernetes.io/node-name": ["machine-1"],
            }},
        })
    }

    fn pod() -> Value {
        json!({
            "metadata": {
                "name": "kafka-0", "namespace": "prod", "uid": "u-1",
                "annotations": {"kraftlet.dev/inject": "true", "kraftlet.dev/cluster": "events"},
                "ownerReferences": [{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "kafka", "uid": "s-1", "controller": true}],
            },
            "spec": {"nodeName": "machine-1", "serviceAccountName": "kafka"},
            "status": {"phase": "Pending"},
        })
    }

    /// The reason of the refusal after `change` was applied to the token and the pod.
    fn reason_after(change: impl Fn(&mut Value, &mut Value)) -> &'static str {
        let (mut token, mut pod) = (token(), pod());
        change(&mut token, &mut pod);
        let admit = || {
            let status: TokenReviewStatus = serde_json::from_value(token).unwrap();
            let claim = PodClaim::from_token_review(status)?;
            assert_eq!((claim.namespace.as_str(), claim.pod.as_str()), ("prod", "kafka-0"));
            let pod: Pod = serde_json::from_value(pod).unwrap();
            check_pod(&claim, &pod).map(|(name, config_map)| assert_eq!((name.ordinal(), config_map), (0, "events")))
        };
        admit().map_or_else(|refusal: SignerRefusal| refusal.reason().name(), |()| "Admitted")
    }

    #[test]
    fn only_a_pod_that_matches_its_token_is_admitted() {
        assert_eq!(reason_after(|_, _| {}), "Admitted");
        let extra = "/user/extra/authentication.kubernetes.io~1";
        let at = |part: &str| format!("{extra}{part}");
        let check = |path: &str, value: Value, want: &str| {
            let found = reason_after(|token, pod| {
                let (object, pointer) = path.split_at(1);
                let object = if object == "t" { token } else { pod };
                *object.pointer_mut(pointer).unwrap() = value.clone();
            });
            assert_eq!(found, want, "{path} {value}");
        };
        check("t/authenticated", json!(false), "TokenInvalid");
        check("t/audiences", json!([]), "TokenInvalid");
        check("t/audiences", json!(["https://kubernetes.default.svc"]), "TokenInvalid");
        check("t/user/username", json!("system:admin"), "TokenNotBoundToPod");
        check("t/user/extra", json!({}), "TokenNotBoundToPod");
        check(&format!("t{}", at("pod-uid")), json!(["u-1", "u-2"]), "TokenNotBoundToPod");
        check(&format!("t{}", at("pod-uid")), json!(["u-2"]), "PodNotFound");
        check(&format!("t{}", at("node-name")), json!(["machine-2"]), "PodMismatch");
        check(&format!("t{}", at("node-name")), json!([]), "Admitted");
        check("t/user/username", json!("system:serviceaccount:prod:other"), "PodMismatch");
        check("p/metadata/uid", json!(""), "PodNotFound");
        check("p/metadata/ownerReferences", json!([]), "PodOwnerMissing");
        check("p/metadata/ownerReferences/0/controller", json!(false), "PodOwnerMissing");
        check("p/metadata/ownerReferences/0/kind", json!("PetSet"), "Admitted");
        check("p/metadata/ownerReferences/0/name", json!("kafka-5d8f"), "PodNameMismatch");
        check("p/metadata/name", json!("zookeeper-0"), "PodNameMismatch");
        check("p/metadata/name", json!("kafka-00"), "PodNameMismatch");
        check("p/metadata/annotations", json!({}), "PodNotInjected");
        check("p/metadata/annotations/kraftlet.dev~1cluster", json!(""), "PodNotInjected");
        check("p/status/phase", json!("Failed"), "PodTerminating");
        let terminating = |_: &mut Value, pod: &mut Value| {
            pod["metadata"]["deletionTimestamp"] = json!("2026-11-23T12:00:00Z");
        };
        assert_eq!(reason_after(terminating), "PodTerminating");
    }

    #[test]
    fn a_token_is_accepted_only_from_its_pods_address() {
        let check = |spec: Value, status: Value, want: &str| {
            let pod: Pod = serde_json::from_value(json!({"spec": spec, "status": status})).unwrap();
            let found = check_source_address(&pod, "10.1.2.3".parse().unwrap());
            assert_eq!(found.map_or_else(|refusal| refusal.reason().name(), |()| "Accepted"), want, "{status}");
        };
        check(json!({}), json!({"podIP": "10.1.2.3"}), "Accepted");
        check(json!({}), json!({"podIP": "fd00::1", "podIPs": [{"ip": "fd00::1"}, {"ip": "10.1.2.3"}]}), "Accepted");
        check(json!({}), json!({"podIP": "10.1.2.4", "podIPs": [{"ip": "10.1.2.4"}]}), "PodAddressMismatch");
        check(json!({}), json!({}), "PodAddressUnknown");
        check(json!({"hostNetwork": true}), json!({"podIP": "10.1.2.4"}), "Accepted");
    }

    #[test]
    fn an_invalid_token_is_refused_by_its_claims() {
        let now = testing::now();
        let seconds = now.duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs();
        let checked = |token: &str| check_claims(token, now);
        let of = |claims: String| checked(&format!("e30.{}.c2ln", BASE64_URL_SAFE_NO_PAD.encode(claims)));
        assert_eq!(of(format!(r#"{{"aud":["kraftlet-signer"],"exp":{seconds},"sub":"a"}}"#)), Ok(()));
        assert_eq!(of(format!(r#"{{"aud":"kraftlet-signer","exp":{}}}"#, u64::MAX)), Ok(()));
        assert_eq!(of(format!(r#"{{"aud":["other"],"exp":{seconds}}}"#)), Err("it is for another audience"));
        assert_eq!(of(format!(r#"{{"aud":[],"exp":{seconds}}}"#)), Err("it is for another audience"));
        let expired = seconds - 301;
        assert_eq!(of(format!(r#"{{"aud":["kraftlet-signer"],"exp":{expired}}}"#)), Err("it has expired"));
        for claims in ["", "[]", r#"{"aud":["kraftlet-signer"]}"#, r#"{"exp":1}"#] {
            assert_eq!(of(claims.to_owned()), Err(MALFORMED), "{claims}");
        }
        for token in ["", "a.b", "a.e30.c.d", "a.!.c", "token-0"] {
            assert_eq!(checked(token), Err(MALFORMED), "{token}");
        }
    }
}
