//! Decides the next step of `kubectl kraftlet rotate-ca`.
//!
//! The stage follows from the CA's Secret and from the truststores of the nodes, so a new run continues where another
//! one was interrupted. A stage ends when everything that it depends on was observed. What is unknown holds it.

use std::collections::BTreeSet;
use std::fmt;

use crate::agent_api::OrderKind;
use crate::base::reporting::BoundedText;
use crate::certificates::AnchorFingerprints;
use crate::health::{ClientEngineState, ClientSidecarStatus};
use crate::operations::access::{ClientEvidence, RETIRED_HINT, RotationHold};
use crate::operations::rotation::signer_order::CaRotationOrder;
use crate::pki::Fingerprint;

#[derive(Debug, Clone)]
pub(crate) struct RotationObservation {
    pub signing: Fingerprint,
    pub next: Option<Fingerprint>,
    /// The earlier CAs in the Secret.
    pub old: AnchorFingerprints,
    /// All trust anchors in the Secret, and the roots above them.
    pub for_clients: AnchorFingerprints,
    /// Whether the signer has carried out all orders, and has published the CAs of the Secret.
    pub is_published: bool,
    /// One for each certificate of a node that is from this CA.
    pub stores: Vec<NodeStore>,
    /// The nodes that are missing or do not respond.
    pub unknown_nodes: Vec<RotationHold>,
    /// The listeners that present a leaf of this CA.
    pub listeners: BTreeSet<String>,
    pub clients: ClientEvidence,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NodeStore {
    pub pod: String,
    pub certificate: String,
    /// Not with the source `podCertificate`: there the kubelet fetches leaves and anchors.
    pub fetches_on_order: bool,
    /// Whether the agent can fetch and verify trust anchors without a new leaf.
    pub refreshes_trust: bool,
    pub installed: AnchorFingerprints,
    /// Those that every channel of Kafka has loaded.
    pub loaded: AnchorFingerprints,
    /// The installed anchors that the signer no longer names.
    pub former: AnchorFingerprints,
    /// Whether the agent has noticed that, and keeps them only for clients.
    pub retains_former: bool,
    pub leaf: Option<Fingerprint>,
    pub leaf_anchor: Option<Fingerprint>,
    /// The anchors of the leaf that all channels use; `None` if that is unknown.
    pub needed: Option<AnchorFingerprints>,
    /// How the agent describes its state, and what a person can do.
    pub state: String,
}

/// What a person has decided.
#[derive(Debug, Clone, Default)]
pub(crate) struct RotationOverrides {
    pub is_trusted_outside: bool,
    /// The names of clients that hold no stage.
    pub locked_out: Vec<String>,
    /// Whether sidecars that fetch their files hold the stage all the same. That takes them less than a second.
    pub waits_for_sidecars: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RotationStage {
    /// No rotation is in progress.
    Idle,
    Trust,
    Issue,
    Remove,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RotationAction {
    Signer(CaRotationOrder),
    /// A renewal also fetches the trust anchors.
    Renew {
        pod: String,
        certificate: String,
    },
    RefreshTrust {
        pod: String,
        certificate: String,
    },
    Forget {
        pod: String,
        certificate: String,
    },
    /// Makes the sidecar of an application query the signer.
    Refresh {
        pod: String,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RotationStep {
    pub stage: RotationStage,
    pub actions: Vec<RotationAction>,
    pub holds: Vec<RotationHold>,
}

/// In [`RotationOverrides::locked_out`], it stands for every client.
pub(crate) const ALL_CLIENTS: &str = "all";

pub(crate) fn next_step(observed: &RotationObservation, overrides: &RotationOverrides) -> RotationStep {
    let mut planner = StagePlanner { observed, overrides, actions: Vec::new(), holds: observed.unknown_nodes.clone() };
    let former = observed.stores.iter().flat_map(|store| &store.former);
    let old: AnchorFingerprints = observed.old.iter().chain(former).copied().collect();
    let stage = if !observed.is_published {
        let cause = "the latest step is still pending; run kubectl kraftlet check to see whether the signer is running";
        planner.holds.push(RotationHold::new("signer", cause));
        if observed.next.is_some() || old.is_empty() { RotationStage::Trust } else { RotationStage::Remove }
    } else if let Some(next) = observed.next {
        planner.trust(next);
        RotationStage::Trust
    } else if old.is_empty() {
        planner.order_if_free(CaRotationOrder::CreateNext);
        RotationStage::Idle
    } else if planner.issue() {
        planner.remove(&old);
        RotationStage::Remove
    } else {
        RotationStage::Issue
    };
    RotationStep { stage, actions: planner.actions, holds: planner.holds }
}

struct StagePlanner<'a> {
    observed: &'a RotationObservation,
    overrides: &'a RotationOverrides,
    actions: Vec<RotationAction>,
    holds: Vec<RotationHold>,
}

impl StagePlanner<'_> {
    fn trust(&mut self, next: Fingerprint) {
        for store in &self.observed.stores {
            if !store.installed.contains(&next) {
                self.actions.extend(store.trust_refresh());
            }
            if !store.loaded.contains(&next) {
                self.holds.push(store.hold("Kafka has not loaded the next CA"));
            }
        }
        self.check_applications("it does not have the next CA", |status| status.anchors.contains(&next));
        if !self.overrides.is_trusted_outside {
            self.hold_for_clients(self.observed.clients.pods_without_engine());
            self.hold_for_clients(self.observed.clients.outside_clients(&self.observed.listeners));
        }
        self.order_if_free(CaRotationOrder::SignWithNext);
    }

    /// Returns whether all nodes and applications have a leaf of the new CA.
    fn issue(&mut self) -> bool {
        let signing = self.observed.signing;
        for store in &self.observed.stores {
            // An agent installs a leaf of the new CA only when it has seen that all nodes trust it.
            if store.leaf_anchor != Some(signing) && self.observed.unknown_nodes.is_empty() {
                self.actions.extend(store.renewal());
            }
            if store.leaf_anchor != Some(signing) || store.needed != Some(AnchorFingerprints::from([signing])) {
                self.holds.push(store.hold("Kafka may still use a certificate of the old CA"));
            }
        }
        self.check_applications("it has no certificate of the new CA", |status| status.leaf_anchors.contains(&signing));
        self.holds.is_empty()
    }

    /// The nodes come last: only their truststores show a later run that the rotation is not complete.
    fn remove(&mut self, old: &AnchorFingerprints) {
        self.hold_for_clients(self.observed.clients.old_ca_users(old));
        if !self.observed.old.is_empty() {
            return self.order_if_free(CaRotationOrder::RemoveOld);
        }
        let all = &self.observed.for_clients;
        self.check_applications("it still trusts the old CA", |status| {
            status.anchors.iter().all(|one| all.contains(one))
        });
        if !self.holds.is_empty() {
            return;
        }
        for store in self.observed.stores.iter().filter(|store| !store.former.is_empty()) {
            if !store.retains_former {
                self.actions.extend(store.trust_refresh());
            }
            if store.retains_former || store.fetches_on_order {
                self.actions
                    .push(RotationAction::Forget { pod: store.pod.clone(), certificate: store.certificate.clone() });
            }
            self.holds.push(store.hold("it still trusts the old CA"));
        }
    }

    fn check_applications(&mut self, cause: &str, has_files: impl Fn(&ClientSidecarStatus) -> bool) {
        let mut holds = Vec::new();
        for pod in self.observed.clients.served_pods() {
            let cause = match &pod.status {
                Err(error) => format!("its sidecar does not confirm its files: {error}"),
                Ok(status) if !has_files(status) => {
                    self.actions.push(RotationAction::Refresh { pod: pod.name.clone() });
                    status
                        .error
                        .as_ref()
                        .map_or_else(|| cause.to_owned(), |error| format!("{cause}: {error}; {RETIRED_HINT}"))
                }
                Ok(status) if status.engine == ClientEngineState::Outdated => {
                    "its Java clients have not loaded the current files".to_owned()
                }
                Ok(_) => continue,
            };
            let hold = RotationHold::new(&pod.name, cause);
            if self.overrides.waits_for_sidecars && pod.status.as_ref().is_ok_and(|status| status.error.is_none()) {
                self.holds.push(hold);
            } else {
                holds.push(hold);
            }
        }
        self.hold_for_clients(holds);
    }

    fn hold_for_clients(&mut self, holds: Vec<RotationHold>) {
        let locked_out = &self.overrides.locked_out;
        let is_overruled =
            |hold: &RotationHold| locked_out.iter().any(|name| name == ALL_CLIENTS || *name == hold.name);
        self.holds.extend(holds.into_iter().filter(|hold| !is_overruled(hold)));
    }

    fn order_if_free(&mut self, order: CaRotationOrder) {
        if self.holds.is_empty() {
            self.actions.push(RotationAction::Signer(order));
        }
    }
}

impl NodeStore {
    fn renewal(&self) -> Option<RotationAction> {
        let renewal = RotationAction::Renew { pod: self.pod.clone(), certificate: self.certificate.clone() };
        self.fetches_on_order.then_some(renewal)
    }

    fn trust_refresh(&self) -> Option<RotationAction> {
        let refresh = RotationAction::RefreshTrust { pod: self.pod.clone(), certificate: self.certificate.clone() };
        if self.refreshes_trust { self.fetches_on_order.then_some(refresh) } else { self.renewal() }
    }

    fn hold(&self, cause: &str) -> RotationHold {
        RotationHold::new(&self.pod, format!("{cause} (certificate {}: {})", self.certificate, self.state))
    }
}

impl RotationAction {
    /// The pod of the cluster that gets the order.
    pub(crate) fn node_order(&self) -> Option<(&str, OrderKind)> {
        match self {
            Self::Renew { pod, certificate } => {
                Some((pod, OrderKind::Renew { certificate: Some(BoundedText::new(certificate)) }))
            }
            Self::RefreshTrust { pod, certificate } => {
                Some((pod, OrderKind::RefreshTrust { certificate: Some(BoundedText::new(certificate)) }))
            }
            Self::Forget { pod, certificate } => {
                Some((pod, OrderKind::ForgetOldTrust { certificate: BoundedText::new(certificate) }))
            }
            Self::Signer(_) | Self::Refresh { .. } => None,
        }
    }
}

impl RotationStage {
    /// The number of stages before this one.
    pub(crate) fn completed(self) -> u64 {
        match self {
            Self::Idle | Self::Trust => 0,
            Self::Issue => 1,
            Self::Remove => 2,
        }
    }
}

impl fmt::Display for RotationStage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Idle => "no rotation is in progress",
            Self::Trust => "stage 1 of 3, trust the next CA",
            Self::Issue => "stage 2 of 3, issue certificates with the next CA",
            Self::Remove => "stage 3 of 3, remove the old CA",
        })
    }
}

impl fmt::Display for RotationAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Signer(CaRotationOrder::CreateNext) => f.write_str("signer: create the next CA"),
            Self::Signer(CaRotationOrder::SignWithNext) => f.write_str("signer: issue certificates with the next CA"),
            Self::Signer(CaRotationOrder::RemoveOld) => f.write_str("signer: remove the old CA"),
            Self::Renew { pod, certificate } => write!(f, "{pod}: renew certificate {certificate}"),
            Self::RefreshTrust { pod, certificate } => write!(f, "{pod}: fetch the CAs of certificate {certificate}"),
            Self::Forget { pod, certificate } => write!(f, "{pod}: remove the old CA of certificate {certificate}"),
            Self::Refresh { pod } => write!(f, "{pod}: update the files"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::base::Reason;
    use crate::clients::testing::{DAY, at, certificate, client, cluster, failure, node, stamped};
    use crate::clients::{CoverageGap, FailedHandshakes, FailureCause, ObservedClient};
    use crate::operations::access::{ApplicationPod, NeededFiles};
    use crate::state::RevocationList;
    use crate::state::testing::revocation;

    const NOW: u64 = DAY / 2;

    fn ca(name: &str) -> Fingerprint {
        Fingerprint::of(name.as_bytes())
    }

    fn cas(names: &[&str]) -> AnchorFingerprints {
        names.iter().map(|name| ca(name)).collect()
    }

    /// One node and one Java application, which have a leaf of the CA `signing` and trust these CAs.
    fn observed(signing: &str, trusted: &[&str]) -> RotationObservation {
        let store = NodeStore {
            pod: "kafka-0".to_owned(),
            certificate: "node".to_owned(),
            fetches_on_order: true,
            refreshes_trust: false,
            installed: cas(trusted),
            loaded: cas(trusted),
            former: cas(&[]),
            retains_former: false,
            leaf: None,
            leaf_anchor: Some(ca(signing)),
            needed: Some(cas(&[signing])),
            state: String::new(),
        };
        let status = ClientSidecarStatus {
            pod_uid: BoundedText::new("uid"),
            cluster: "prod.events".to_owned(),
            anchors: cas(trusted).into_iter().collect(),
            leaf_anchors: vec![ca(signing)],
            serials: vec!["a1".parse().unwrap()],
            leaf: Some(certificate("CN=shop.web", "a1")),
            engine: ClientEngineState::Current,
            error: None,
        };
        let clients = ClientEvidence {
            seen: cluster(vec![Ok(node(Vec::new()))]),
            revoked: RevocationList::default(),
            pods: vec![ApplicationPod { name: "shop/web".to_owned(), status: Ok(status) }],
            quiet_period: Duration::from_secs(600),
            now: at(NOW),
        };
        RotationObservation {
            signing: ca(signing),
            next: None,
            old: cas(&[]),
            for_clients: cas(&[signing]),
            is_published: true,
            stores: vec![store],
            unknown_nodes: Vec::new(),
            listeners: BTreeSet::from(["CLIENT".to_owned()]),
            clients,
        }
    }

    fn all_trust_next() -> RotationObservation {
        RotationObservation { next: Some(ca("new")), ..observed("old", &["old", "new"]) }
    }

    fn all_use_new() -> RotationObservation {
        RotationObservation { old: cas(&["old"]), ..observed("new", &["old", "new"]) }
    }

    fn only_node_has_old() -> RotationObservation {
        let mut observed = observed("new", &["new"]);
        observed.stores[0].former = cas(&["old"]);
        observed
    }

    fn application(observed: &mut RotationObservation) -> &mut ClientSidecarStatus {
        observed.clients.pods[0].status.as_mut().unwrap()
    }

    /// A client whose last connection has ended so many seconds ago; with 0, it is connected.
    fn seen(subject: &str, serial: &str, anchor: &str, seconds_ago: u64) -> ObservedClient {
        let client = client(&certificate(subject, serial), u32::from(seconds_ago == 0));
        ObservedClient { anchors: vec![ca(anchor)], last_seen_at: at(NOW - seconds_ago), ..client }
    }

    fn with_clients(mut observed: RotationObservation, clients: &[ObservedClient]) -> RotationObservation {
        observed.clients.seen = cluster(vec![Ok(node(clients.to_vec()))]);
        observed
    }

    /// The stage, the actions, and the names that it waits for.
    fn summary(observed: &RotationObservation, overrides: &RotationOverrides) -> String {
        let step = next_step(observed, overrides);
        let actions = step.actions.iter().map(ToString::to_string);
        let holds = step.holds.iter().map(|hold| format!("wait for {}", hold.name));
        format!("{:?}: {}", step.stage, Vec::from_iter(actions.chain(holds)).join("; "))
    }

    #[track_caller]
    fn check(observed: &RotationObservation, want: &str) {
        assert_eq!(summary(observed, &RotationOverrides::default()), want);
    }

    const SIGN: &str = "Trust: signer: issue certificates with the next CA";
    const REMOVE: &str = "Remove: signer: remove the old CA";

    #[test]
    fn each_state_of_a_rotation_has_its_step() {
        let both = "kafka-0: renew certificate node; shop/web: update the files; wait for kafka-0; wait for shop/web";
        check(&observed("old", &["old"]), "Idle: signer: create the next CA");
        check(&RotationObservation { is_published: false, ..observed("old", &["old"]) }, "Trust: wait for signer");
        check(&RotationObservation { next: Some(ca("new")), ..observed("old", &["old"]) }, &format!("Trust: {both}"));
        check(&all_trust_next(), SIGN);
        let switched =
            RotationObservation { signing: ca("new"), old: cas(&["old"]), ..observed("old", &["old", "new"]) };
        check(&switched, &format!("Issue: {both}"));
        check(&all_use_new(), REMOVE);
        let mut removed = only_node_has_old();
        let forget = "kafka-0: remove the old CA of certificate node; wait for kafka-0";
        check(&removed, &format!("Remove: kafka-0: renew certificate node; {forget}"));
        removed.stores[0].refreshes_trust = true;
        check(&removed, &format!("Remove: kafka-0: fetch the CAs of certificate node; {forget}"));
        removed.stores[0].retains_former = true;
        check(&removed, &format!("Remove: {forget}"));
        application(&mut removed).anchors.push(ca("old"));
        check(&removed, "Remove: shop/web: update the files; wait for shop/web");
    }

    #[test]
    fn each_client_of_a_full_list_holds_the_old_ca() {
        let gone = |number| seen(&format!("CN=job-{number}"), &format!("7f{number:04x}"), "old", 3600);
        let observed = with_clients(all_use_new(), &Vec::from_iter((0..3000).map(gone)));
        assert_eq!(next_step(&observed, &RotationOverrides::default()).holds.len(), 3000);
    }

    #[test]
    fn unknown_node_or_application_ends_no_stage() {
        type Change = fn(&mut RotationObservation);
        let changes: [(&str, Change); 3] = [
            ("kafka-1", |observed| observed.unknown_nodes.push(RotationHold::new("kafka-1", "no pod"))),
            ("shop/web", |observed| observed.clients.pods[0].status = Err("no response".to_owned())),
            ("shop/web", |observed| application(observed).engine = ClientEngineState::Outdated),
        ];
        for (name, change) in changes {
            for (mut observed, stage) in
                [(all_trust_next(), "Trust"), (all_use_new(), "Issue"), (only_node_has_old(), "Issue")]
            {
                change(&mut observed);
                check(&observed, &format!("{stage}: wait for {name}"));
            }
        }
    }

    #[test]
    fn files_of_a_node_count_only_when_kafka_uses_them() {
        let mut not_loaded = all_trust_next();
        not_loaded.stores[0].loaded = cas(&["old"]);
        check(&not_loaded, "Trust: wait for kafka-0");
        for needed in [None, Some(cas(&["old", "new"]))] {
            let mut in_use = all_use_new();
            in_use.stores[0].needed = needed;
            check(&in_use, "Issue: wait for kafka-0");
        }
    }

    #[test]
    fn client_without_sidecar_holds_the_first_stage() {
        let check_client = |client, want| check(&with_clients(all_trust_next(), &[client]), want);
        check_client(seen("CN=shop", "b1", "old", 9000), "Trust: wait for User:CN=shop");
        let anonymous = ObservedClient { certificate: None, ..seen("CN=shop", "b1", "old", 0) };
        check_client(anonymous.clone(), "Trust: wait for (no certificate)");
        check_client(ObservedClient { listener: BoundedText::new("PUBLIC"), ..anonymous }, SIGN);
        check_client(seen("CN=shop.web", "a1", "old", 0), SIGN);
    }

    #[test]
    fn only_the_certificate_tells_that_a_pod_has_ended() {
        let of = |holder: &str, issued_at, seconds_ago| ObservedClient {
            certificate: Some(stamped("CN=retired.job", holder, issued_at)),
            ..seen("CN=retired.job", "c1", "old", seconds_ago)
        };
        for (client, is_awaited) in [
            (of("retired/job-1", 0, 1), false),
            // The pod that has this name now reports another certificate.
            (of("shop/web", 0, 1), false),
            (of("retired/job-1", 0, 0), true),
            // One in a Secret, and one of another CA whose number begins like one of the signer.
            (of("", 0, 9000), true),
            (of("retired/job-1", DAY, 9000), true),
        ] {
            for (observed, stage, done) in [(all_trust_next(), "Trust", SIGN), (all_use_new(), "Remove", REMOVE)] {
                let want = if is_awaited { format!("{stage}: wait for User:CN=retired.job") } else { done.to_owned() };
                check(&with_clients(observed, std::slice::from_ref(&client)), &want);
            }
        }

        let mut silent = with_clients(all_use_new(), &[of("shop/web", 0, 1)]);
        silent.clients.pods[0].status = Err("no response".to_owned());
        assert_eq!(silent.clients.old_ca_users(&silent.old).len(), 1);
    }

    #[test]
    fn client_without_a_certificate_needs_a_truststore() {
        let in_secret = seen("CN=shop", "b1", "old", 0);
        for (certificate, want) in [
            (None, Some(NeededFiles::Truststore)),
            (in_secret.certificate.clone(), Some(NeededFiles::Certificate)),
            (Some(stamped("CN=shop", "shop/job", 0)), None),
        ] {
            let observed = with_clients(all_trust_next(), &[ObservedClient { certificate, ..in_secret.clone() }]);
            let hold = next_step(&observed, &RotationOverrides::default()).holds.remove(0);
            assert_eq!(hold.needs, want);
            assert_eq!(hold.cause.ends_with("delete its pod"), want.is_none(), "{hold}");
        }
    }

    #[test]
    fn full_list_holds_only_for_clients_without_a_successor() {
        let client = |number: u32, anchor, ago| {
            seen(&format!("CN=job-{}", number % 2000), &format!("1{number:05}"), anchor, ago)
        };
        let gone = (0..2000).map(|number| client(number, "old", 9000));
        let successors = (2000..3000).map(|number| client(number, "new", 0));
        let observed = with_clients(all_use_new(), &Vec::from_iter(gone.chain(successors)));

        let holds = observed.clients.old_ca_users(&observed.old);
        assert!(holds.into_iter().map(|hold| hold.name).eq((1000..2000).map(|number| format!("User:CN=job-{number}"))));
    }

    #[test]
    fn seen_application_without_engine_holds_the_first_stage() {
        let mut observed = all_trust_next();
        application(&mut observed).engine = ClientEngineState::NotUsed;
        check(&observed, SIGN);
        let observed = with_clients(observed, &[seen("CN=shop.web", "a1", "old", 9000)]);
        check(&observed, "Trust: wait for shop/web");
        let trusted = RotationOverrides { is_trusted_outside: true, ..Default::default() };
        assert_eq!(summary(&observed, &trusted), SIGN);
    }

    #[test]
    fn client_of_the_old_ca_holds_the_last_stage() {
        let held = "Remove: wait for User:CN=shop";
        let old = |seconds_ago| seen("CN=shop", "b1", "old", seconds_ago);
        let new = seen("CN=shop", "b2", "new", 0);
        let mut expired = old(0);
        expired.certificate.as_mut().unwrap().not_after = at(NOW - 1);
        for (clients, want) in [
            (vec![old(0)], held),
            (vec![old(599), new.clone()], held),
            (vec![old(601), new.clone()], REMOVE),
            // A nightly job has not shown a new certificate.
            (vec![old(9000)], held),
            (vec![ObservedClient { anchors: Vec::new(), ..new }], held),
            // The removal would end a connection that it cannot open again.
            (vec![expired.clone()], held),
            (vec![ObservedClient { connections: 0, ..expired }], REMOVE),
            (vec![seen("CN=shop.job", "c1", "old", 601)], "Remove: wait for User:CN=shop.job"),
        ] {
            check(&with_clients(all_use_new(), &clients), want);
        }
        check(&with_clients(only_node_has_old(), &[old(0)]), held);
    }

    #[test]
    fn old_connection_is_harmless_only_with_the_engine() {
        let mut observed = with_clients(all_use_new(), &[seen("CN=shop.web", "a1", "old", 0)]);
        check(&observed, REMOVE);
        application(&mut observed).engine = ClientEngineState::NotUsed;
        check(&observed, "Remove: wait for shop/web");
        application(&mut observed).serials.push("a2".parse().unwrap());
        let idle = seen("CN=shop.web", "a1", "old", 601);
        let mut expired = idle.clone();
        expired.certificate.as_mut().unwrap().not_after = at(NOW - 1);
        for (clients, want) in [
            (vec![idle.clone()], "Remove: wait for shop/web"),
            (vec![idle, seen("CN=shop.web", "a2", "new", 0)], REMOVE),
            (vec![expired], REMOVE),
        ] {
            check(&with_clients(observed.clone(), &clients), want);
        }
    }

    #[test]
    fn incomplete_list_of_clients_is_no_evidence() {
        let mut restarted = node(Vec::new());
        restarted.observing_since = at(NOW - 599);
        let gap = Err(CoverageGap::new(Reason::EngineNotUsed, "adminApi"));
        for responses in [vec![Ok(restarted)], vec![Ok(node(Vec::new())), gap], Vec::new()] {
            for (mut observed, stage) in [(all_trust_next(), "Trust"), (all_use_new(), "Remove")] {
                observed.clients.seen = cluster(responses.clone());
                check(&observed, &format!("{stage}: wait for unknown"));
            }
        }
    }

    #[test]
    fn revoked_client_holds_no_stage() {
        for (observed, want) in [(all_trust_next(), SIGN), (all_use_new(), REMOVE)] {
            let mut observed = with_clients(observed, &[seen("CN=shop", "b1", "old", 9)]);
            let mut in_crl = observed.clone();
            observed.clients.revoked = vec![revocation("b1", 0), revocation("a1", 0)].into();
            application(&mut observed).anchors.clear();
            check(&observed, want);
            let refused = failure(&certificate("CN=shop", "b1"));
            in_crl.clients.seen.failures =
                vec![FailedHandshakes { cause: FailureCause::Revoked, last_failed_at: at(NOW), ..refused }];
            check(&in_crl, want);
        }
    }

    #[test]
    fn sidecar_that_responds_gets_its_files_before_a_lock_out() {
        let mut observed = all_trust_next();
        application(&mut observed).anchors.clear();
        let mut overrides =
            RotationOverrides { locked_out: vec!["all".to_owned()], waits_for_sidecars: true, ..Default::default() };
        assert_eq!(summary(&observed, &overrides), "Trust: shop/web: update the files; wait for shop/web");
        overrides.waits_for_sidecars = false;
        assert!(summary(&observed, &overrides).ends_with("signer: issue certificates with the next CA"));
    }

    #[test]
    fn person_overrules_clients_but_no_node() {
        let clients = [seen("CN=shop", "b1", "old", 0), seen("CN=bank", "b2", "old", 0)];
        let trusted = RotationOverrides { is_trusted_outside: true, ..Default::default() };
        let lock_out = |name: &str| RotationOverrides { locked_out: vec![name.to_owned()], ..Default::default() };
        assert_eq!(summary(&with_clients(all_trust_next(), &clients), &trusted), SIGN);
        let mut last = with_clients(all_use_new(), &clients);
        assert_eq!(summary(&last, &trusted), "Remove: wait for User:CN=bank; wait for User:CN=shop");
        assert_eq!(summary(&last, &lock_out("User:CN=bank")), "Remove: wait for User:CN=shop");
        assert_eq!(summary(&last, &lock_out("all")), REMOVE);
        last.stores[0].needed = None;
        assert_eq!(summary(&last, &lock_out("all")), "Issue: wait for kafka-0");
    }
}
