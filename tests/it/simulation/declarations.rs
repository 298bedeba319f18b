//! Random lives of one declared topic and of one Secret, with changes by hand, lost records and late requests.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use kraftlet::cluster::{Approval, Approvals, FollowedUsers, HeldChange, TopicSettings};
use kraftlet::kafka::{ConfigValues, ScramLogin, ScramLogins, ScramMechanism};
use kraftlet::operations::declarations::{
    LoginChange, MountedUsers, OWN_ITERATIONS, ObservedTopic, RecordKey, STALE_ITERATIONS, TopicDifference, TopicPlan,
    UserPlanner, plan_repair, plan_topic, with_stale_logins,
};
use zeroize::Zeroizing;

use crate::simulation::live_properties::pasted;
use crate::simulation::{SeededRandom, is_full_size};

const SEEDS: u64 = 1500;
const STEPS: usize = 30;

const TIME: &str = "retention.ms";
const POLICY: &str = "cleanup.policy";
const VALUES: [(&str, &[&str]); 3] = [
    (TIME, &["1", "5", "9", "-1"]),
    (POLICY, &["delete", "compact", "compact,delete"]),
    ("compression.type", &["zstd", "lz4"]),
];

fn pick<'a, T>(dice: &mut SeededRandom, all: &'a [T]) -> &'a T {
    &all[usize::try_from(dice.between(0, all.len() as u64)).unwrap()]
}

/// The records that a broker deletes, by their age, and by whether a newer one has their key.
fn deleted(own: &ConfigValues, defaults: &ConfigValues) -> BTreeSet<(i64, bool)> {
    let [time, policy] = [TIME, POLICY].map(|key| own.get(key).unwrap_or(&defaults[&format!("log.{key}")]));
    let limit = time.parse::<i64>().ok().filter(|limit| *limit >= 0 && policy.contains("delete"));
    let records = [0, 3, 7, 11].into_iter().flat_map(|age| [(age, false), (age, true)]);
    records
        .filter(|(age, is_replaced)| {
            limit.is_some_and(|limit| *age > limit) || (*is_replaced && policy.contains("compact"))
        })
        .collect()
}

#[test]
fn only_an_approval_deletes_records_of_a_declared_topic() {
    let mut cuts = 0;
    for seed in 0..if is_full_size() { SEEDS } else { SEEDS / 5 } {
        let dice = &mut SeededRandom::new(seed, 0);
        let of_broker =
            |dice: &mut SeededRandom| VALUES.map(|(key, all)| (format!("log.{key}"), (*pick(dice, all)).to_owned()));
        let brokers = [of_broker(dice), of_broker(dice)].map(ConfigValues::from);
        let mut entry = TopicSettings::default();
        let mut topic = ObservedTopic::default();
        let mut approvals = Vec::new();
        // The entry as far as the agent has applied it, or has found it applied.
        let mut handled = ConfigValues::new();

        for step in 0..STEPS {
            let (key, all) = *pick(dice, &VALUES);
            let value = (*pick(dice, all)).to_owned();
            match dice.between(0, 12) {
                0..=4 => drop(entry.config.insert(key.to_owned(), value)),
                5 => drop(entry.config.remove(key)),
                6 | 7 => drop(topic.values.insert(key.to_owned(), value)),
                8 => drop(topic.values.remove(key)),
                // The record has the use of the approvals.
                9 => (topic.record, handled, approvals) = Default::default(),
                _ => {}
            }
            if dice.happens_per_mille(400) {
                continue;
            }

            // All approvals so far are used, and permit nothing.
            let defaults = if dice.happens_per_mille(200) { &[ConfigValues::new()][..] } else { &brokers };
            let mut plan = plan_topic(&entry, &topic, defaults, at_epoch(&approvals));
            let mut approved = ConfigValues::new();
            if let Some(change) = held_change(&plan).filter(|_| dice.happens_per_mille(300)) {
                approved.clone_from(&change.to);
                approvals.extend(pasted(&at_epoch(&approvals).request("", change, |id| topic.has_used(id))));
                plan = plan_topic(&entry, &topic, defaults, at_epoch(&approvals));
            }

            let former = topic.clone();
            let case =
                format_args!("seed {seed}, step {step}: {entry:?} {former:?} {defaults:?} {approved:?} {plan:?}");
            let before = topic.values.clone();
            let mut with_approval = before.clone();
            for (key, value) in &plan.writes {
                assert_eq!(value.as_ref(), entry.config.get(key), "{case}");
                let is_new = value.is_none() || handled.get(key) != value.as_ref();
                assert!(is_new || approved.contains_key(key), "a change by hand is reverted: {case}");
                topic.values.remove(key);
                topic.values.extend(value.clone().map(|value| (key.clone(), value)));
            }
            for (key, value) in &approved {
                with_approval.remove(key);
                with_approval.extend((value != "default").then(|| (key.clone(), value.clone())));
                assert_eq!(topic.values.get(key), with_approval.get(key), "an approval is not applied: {case}");
            }
            for defaults in &brokers {
                let [old, permitted, new] = [&before, &with_approval, &topic.values].map(|own| deleted(own, defaults));
                assert!(new.is_subset(&(&old | &permitted)), "records are deleted without an approval: {case}");
                cuts += usize::from(!new.is_subset(&old));
            }

            let mut held = held_change(&plan).map_or_default(|change| change.to.clone());
            held.retain(|key, _| topic.values.get(key) != entry.config.get(key));
            handled.retain(|key, _| held.contains_key(key));
            handled.extend(entry.config.clone().into_iter().filter(|(key, _)| !held.contains_key(key)));
            topic.record.clone_from(&plan.record);

            // The agent is at rest, and reports each value that differs.
            let next = plan_topic(&entry, &topic, defaults, at_epoch(&approvals));
            let mut reported = held_change(&next).map_or_default(|change| Vec::from_iter(change.to.keys()));
            reported.retain(|key| entry.config.contains_key(*key));
            reported.extend(next.differences.iter().filter_map(|difference| match difference {
                TopicDifference::OtherValue { key, .. } => Some(key),
                _ => None,
            }));
            reported.sort();
            let unapplied = entry.config.keys().filter(|key| topic.values.get(*key) != entry.config.get(*key));
            assert_eq!((next.writes.len(), reported, &next.record), (0, unapplied.collect(), &topic.record), "{case}");
        }
    }
    assert!(cuts > 100, "{cuts}");
}

fn at_epoch(entries: &[Approval]) -> Approvals<'_> {
    Approvals { entries, now: SystemTime::UNIX_EPOCH }
}

fn held_change(plan: &TopicPlan) -> Option<&HeldChange> {
    plan.differences.iter().find_map(|difference| match difference {
        TopicDifference::ShorterRetention { change, .. } => Some(change),
        _ => None,
    })
}

/// Kafka's logins, each with its password and its iterations, and the memory of one agent.
#[derive(Default)]
struct LoginModel {
    stored: BTreeMap<ScramLogin, (String, i32)>,
    seen: BTreeMap<ScramLogin, Zeroizing<String>>,
    secret: BTreeMap<&'static str, String>,
    key_number: u32,
}

impl LoginModel {
    fn plan(&mut self, settings: &FollowedUsers) -> Vec<LoginChange> {
        let files =
            self.secret.iter().map(|(user, password)| (*user, password.as_bytes())).chain([("empty", &b""[..])]);
        let mounted = &MountedUsers::new(&Vec::from_iter(files)).unwrap();
        let key = &RecordKey::new(
            &(format!("kraftlet:v1:key:{}", self.key_number), ScramMechanism::Sha256),
            &self.key_number.to_be_bytes(),
        );
        let logins = &with_stale_logins(self.logins());
        self.seen = UserPlanner { settings, mounted, key, logins, seen: &self.seen }.seen_passwords();
        UserPlanner { settings, mounted, key, logins, seen: &self.seen }
            .plan(|login, password| self.stored[login].0 == password)
            .changes
    }

    fn logins(&self) -> ScramLogins {
        self.stored.iter().map(|(login, (_, iterations))| (login.clone(), *iterations)).collect()
    }

    /// The writer's node loses the Secret's logins and their records, and its agent begins the repair.
    fn lose_own_logins(&mut self) {
        let expected = self.logins();
        let mut lost = expected.clone();
        lost.retain(|_, iterations| *iterations == OWN_ITERATIONS);
        let repair = plan_repair(&expected, &lost);
        // A login without a record cannot be restored.
        let stale = with_stale_logins(repair.clone());
        self.stored.retain(|login, _| stale.get(login) != Some(&STALE_ITERATIONS));
        self.stored.extend(repair.into_iter().map(|(record, iterations)| (record, (String::new(), iterations))));
    }

    fn apply(&mut self, changes: Vec<LoginChange>) {
        for LoginChange { login, password, new_record, deletions } in changes {
            self.stored.retain(|login, _| !deletions.contains(login));
            self.stored.extend(new_record.map(|record| (record, (String::new(), OWN_ITERATIONS))));
            self.stored.extend(password.map(|password| (login, (password.to_string(), OWN_ITERATIONS))));
        }
    }

    fn settle(&mut self, settings: &FollowedUsers) {
        for _ in 0..4 {
            let changes = self.plan(settings);
            if changes.is_empty() {
                return;
            }
            self.apply(changes);
        }
        unreachable!("the agent writes without an end");
    }

    /// Whether a login is not an agent's, and its record is of a lost key. Its key may then have returned unchanged.
    fn is_unknown(&self, login: &ScramLogin) -> bool {
        let present = format!("kraftlet:v1:{}:", self.key_number);
        let is_old_record = |name: &str| name.ends_with(&format!(":{}", login.0)) && !name.starts_with(&present);
        self.stored.keys().any(|(name, _)| is_old_record(name))
            && self.stored.get(login).is_none_or(|one| one.1 != OWN_ITERATIONS)
    }

    fn password(&self, user: &str, mechanism: ScramMechanism) -> Option<&String> {
        self.stored.get(&(user.to_owned(), mechanism)).map(|(password, _)| password)
    }
}

#[test]
fn login_is_that_of_the_last_change_of_key_or_by_hand() {
    const USED: ScramMechanism = ScramMechanism::Sha512;
    for seed in 0..SEEDS / 5 {
        let dice = &mut SeededRandom::new(seed, 1);
        let mut settings =
            FollowedUsers { folder: None, mechanisms: [USED].into(), of_nodes: ["node".to_owned()].into() };
        let mut model = LoginModel::default();
        model.secret.insert("first", "first".to_owned());
        model.settle(&settings);
        let mut want = BTreeMap::<&str, String>::new();

        for step in 0..STEPS {
            let user = *pick(dice, &["ann", "bob", "node"]);
            let login = (user.to_owned(), USED);
            let password = format!("password-{step}");
            let action = dice.between(0, 13);
            match action {
                0..=2 => {
                    let stays = model.is_unknown(&login);
                    // The request of another agent for an earlier password may arrive last.
                    model.secret.insert(user, format!("early-{step}"));
                    let late = model.plan(&settings);
                    model.secret.insert(user, password.clone());
                    model.settle(&settings);
                    model.apply(if action == 0 { late } else { Vec::new() });
                    want.extend((user != "node" && !stays).then_some((user, password)));
                }
                3 => {
                    if user != "node"
                        && model.secret.remove(user).is_some()
                        && model.stored.get(&login).is_some_and(|one| one.1 == OWN_ITERATIONS)
                    {
                        want.remove(user);
                    }
                }
                4 => {
                    model.stored.insert(login, (password.clone(), 4096));
                    want.insert(user, password);
                }
                5 => {
                    model.stored.retain(|(name, _), _| name != user);
                    want.remove(user);
                }
                6 => {
                    model.stored.retain(|(name, _), _| !name.starts_with("kraftlet:"));
                    model.key_number += u32::from(dice.happens_per_mille(500));
                }
                7 => model.key_number += 1,
                8 => model.seen.clear(),
                9 => model.lose_own_logins(),
                10 if user != "node" => {
                    model.secret.insert(user, String::new());
                    model.settle(&settings);
                    model.secret.remove(user);
                    want.remove(user);
                }
                // A deletion is interrupted after its first request, and the key returns.
                11 => {
                    if let Some(password) = model.secret.remove(user) {
                        for change in model.plan(&settings) {
                            model.stored.insert(change.login, (String::new(), STALE_ITERATIONS));
                        }
                        model.secret.insert(user, password);
                    }
                }
                _ if settings.mechanisms.len() == 1 => drop(settings.mechanisms.insert(ScramMechanism::Sha256)),
                _ => drop(settings.mechanisms.remove(&ScramMechanism::Sha256)),
            }
            model.settle(&settings);

            for user in ["ann", "bob", "node"] {
                let case =
                    format!("seed {seed}, step {step}, action {action}, {user}: {:?} {:?}", model.secret, model.stored);
                assert_eq!(model.password(user, USED), want.get(user), "{case}");
                let other = model.password(user, ScramMechanism::Sha256);
                assert!(other.is_none() || (other == model.secret.get(user) && want.contains_key(user)), "{case}");
            }
        }
    }
}
