//! The days of one cluster: its metrics, and its outages. An outage follows from the certificates alone.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use kraftlet::certificates::{CaLocation, LeafIssuance};
use kraftlet::state::CaOrigin;

use super::node::{AgentSurroundings, NODES, SimulatedAgent};
use super::source::{SimulatedSource, SourcePlan};
use super::{SeededRandom, YEAR, day};

#[derive(Debug, Clone)]
pub(super) struct ClusterPlan {
    pub name: &'static str,
    pub source: SourcePlan,
    pub location: CaLocation,
    /// Whether another program renews the leaves, and passes on no roots.
    pub is_mounted: bool,
    /// From this day on, the source issues nothing.
    pub source_ends_on: u32,
    /// Whether an agent asks its source when it meets an unknown CA at a peer.
    pub heals: bool,
    /// Whether each agent gets the order `forget-old-trust` every day.
    pub forgets_old_cas: bool,
    /// `None` for a cluster that must have no outage.
    pub alert: Option<ExpectedAlert>,
}

#[derive(Debug, Clone)]
pub(super) struct ExpectedAlert {
    pub name: &'static str,
    /// It must begin to fire so many days before an outage.
    pub days_before: RangeInclusive<u32>,
}

pub(super) struct ClusterHistory {
    pub plan: ClusterPlan,
    pub namespace: String,
    pub days: u32,
    /// The first days on which a node or a client could not connect.
    pub outages: Vec<u32>,
    /// The days on which a request to the source has failed.
    pub failed_fetches: Vec<u32>,
    /// In the signer's Secret, or in a truststore.
    pub max_cas: usize,
    /// How many CAs the last agent has removed before they expired. Its pod is never replaced.
    pub early_removals: usize,
    /// For each pod, its metrics from each day on which they have changed.
    pub scrapes: BTreeMap<&'static str, Vec<(u32, String)>>,
}

pub(super) const SIGNER_POD: &str = "signer";
const PODS: [&str; NODES] = ["kafka-0", "kafka-1"];
const LEAF_DAYS: u32 = 90;

/// Fetch and trust, see that the peers trust, install.
const HEALING_ROUNDS: u64 = 3;

impl ClusterPlan {
    pub(super) fn new(
        name: &'static str,
        source: SourcePlan,
        location: CaLocation,
        alert: Option<ExpectedAlert>,
    ) -> Self {
        Self {
            name,
            source,
            location,
            is_mounted: location == CaLocation::Files,
            source_ends_on: u32::MAX,
            heals: true,
            forgets_old_cas: false,
            alert,
        }
    }
}

impl ClusterHistory {
    pub(super) fn simulate(plan: &ClusterPlan, seed: u64, days: u32) -> Self {
        let mut history = Self {
            plan: plan.clone(),
            namespace: format!("seed-{seed}"),
            days,
            outages: Vec::new(),
            failed_fetches: Vec::new(),
            max_cas: 0,
            early_removals: 0,
            scrapes: BTreeMap::new(),
        };
        history.run(plan, SeededRandom::new(seed, plan.name.bytes().map(u64::from).sum()));
        history
    }

    fn run(&mut self, plan: &ClusterPlan, mut random: SeededRandom) {
        let mut source = SimulatedSource::new(plan.source, &self.namespace, plan.name);
        let mut files = source.issue("node", LEAF_DAYS, day(0)).unwrap();
        let issuance = if plan.is_mounted { LeafIssuance::External } else { LeafIssuance::OnRequest };
        let cluster_id = random.next().to_string();
        let mut agents =
            Vec::from_iter((0..NODES).map(|rank| SimulatedAgent::new(&cluster_id, rank, issuance, files.clone())));
        let mut copied_truststore = source.issuer.anchors.clone();
        for today in 0..self.days {
            source.maintain(day(today));
            if source.issuer.origin() == CaOrigin::OfOneCluster
                && !copied_truststore.contains(source.issuer.ca.certificate())
            {
                // Any node can present a leaf of the next CA now. The client is repaired, and gets a new certificate.
                self.outages.push(today);
                copied_truststore = source.issue("client", YEAR, day(today)).unwrap().bundle.anchors().to_vec();
            }
            if !can_connect(&agents, today) {
                self.outages.push(today);
                self.days = today;
                return;
            }
            self.scrape(today, &source, &mut agents);
            let has_new_files = plan.is_mounted && today % (LEAF_DAYS / 2) == 0 && today < plan.source_ends_on;
            if has_new_files {
                files = source.issue("node", LEAF_DAYS, day(today)).unwrap_or(files);
            }
            let is_source_down = random.happens_per_mille(30);
            if plan.alert.is_none() && !is_source_down && random.happens_per_mille(50) {
                let first =
                    if plan.is_mounted { files.clone() } else { source.issue("node", LEAF_DAYS, day(today)).unwrap() };
                agents[0] = SimulatedAgent::new(&cluster_id, 0, issuance, first);
            }

            let published =
                if plan.is_mounted { files.bundle.anchors().to_vec() } else { source.issuer.anchors.clone() };
            let source_anchors = (plan.location != CaLocation::CertManager).then_some(published.as_slice());
            let fetch = &mut |now| {
                if plan.is_mounted {
                    return Some(files.clone());
                }
                if is_source_down {
                    self.failed_fetches.push(today);
                    return None;
                }
                source.issue("node", LEAF_DAYS, now).ok()
            };
            for minute in 0..HEALING_ROUNDS {
                if !plan.heals || !agents.iter().any(|agent| agents.iter().any(|peer| agent.doubts(peer))) {
                    break;
                }
                let peers = &Vec::from_iter(agents.iter().map(SimulatedAgent::as_peer));
                let mut world = AgentSurroundings { fetch, source_anchors, peers };
                agents
                    .iter_mut()
                    .for_each(|agent| agent.ask_source(&mut world, day(today) + Duration::from_mins(minute)));
            }

            let peers = &Vec::from_iter(agents.iter().map(SimulatedAgent::as_peer));
            let mut world = AgentSurroundings { fetch, source_anchors, peers };
            if plan.forgets_old_cas {
                agents.iter_mut().for_each(|agent| agent.order_removal(&mut world, day(today)));
            }
            agents.iter_mut().for_each(|agent| agent.run_day(today, has_new_files, &mut world));
            self.early_removals = agents[NODES - 1].early_removals;
        }
        // The alerts of the last days may announce a change of the CA that comes after them.
        for today in self.days..self.days + YEAR {
            source.maintain(day(today));
            if source.issuer.origin() == CaOrigin::OfOneCluster
                && !copied_truststore.contains(source.issuer.ca.certificate())
            {
                return self.outages.push(today);
            }
        }
    }

    fn scrape(&mut self, today: u32, source: &SimulatedSource, agents: &mut [SimulatedAgent]) {
        self.record(SIGNER_POD, today, &source.metrics(day(today)));
        let client_roots = if self.plan.is_mounted { &[] } else { source.issuer.roots.as_slice() };
        for (pod, agent) in PODS.into_iter().zip(agents) {
            self.record(pod, today, agent.metrics(client_roots, self.plan.location, day(today)));
            self.max_cas = self.max_cas.max(agent.installed.bundle.anchors().len()).max(source.issuer.anchors.len());
        }
    }

    fn record(&mut self, pod: &'static str, today: u32, metrics: &str) {
        let earlier = self.scrapes.entry(pod).or_default();
        if earlier.last().is_none_or(|(_, last)| last != metrics) {
            earlier.push((today, metrics.to_owned()));
        }
    }
}

fn can_connect(agents: &[SimulatedAgent], today: u32) -> bool {
    agents.iter().map(|agent| &agent.installed).all(|server| {
        day(today) < server.usable_until
            && agents.iter().all(|peer| peer.installed.bundle.anchors().contains(&server.anchor))
    })
}
