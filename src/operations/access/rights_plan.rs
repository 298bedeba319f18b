//! Plans the changes that make Kafka's ACLs match the rights in the settings.
//!
//! Only recorded rights are withdrawn. A record is created before its ACLs and deleted after them, so an interrupted change
//! leaves no ACL without one. A right with `keepAcls` has no record.

use std::collections::BTreeSet;

use crate::base::reporting::{named, pluralize};
use crate::cluster::{ClientRight, ClientRights};
use crate::kafka::{Acl, AclResource};
use crate::operations::access::right_acls::{RECORDS, RecordKind, acls_of, defeats, parse_record};

/// What Kafka has of the wanted rights, and of earlier ones.
pub(crate) struct RightsObservation<'a> {
    wanted: &'a ClientRights,
    /// The ACLs of the wanted rights, sorted. All others are dropped as they are read.
    acls: Vec<WantedAcl<'a>>,
    wanted_records: BTreeSet<RightRecord<'a>>,
    other_records: BTreeSet<(RecordKind, ClientRight)>,
}

/// The steps are in this order, so a right that is only narrowed is never interrupted.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct RightsPlan<'a> {
    pub new_records: Vec<RightRecord<'a>>,
    pub new_acls: Vec<Acl<'a>>,
    pub withdrawals: Vec<Withdrawal<'a>>,
    /// The principals that lack something.
    incomplete_entries: BTreeSet<&'a str>,
    /// Those with an entry whose removal would delete ACLs that were made by hand.
    pub taking_over: BTreeSet<&'a str>,
    /// Those with a right that a DENY defeats.
    pub denied: BTreeSet<&'a str>,
}

/// The ACLs and then the records of a few rights. The next plan repeats each deletion that still has its record, so a
/// long change would never end if all records came last.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Withdrawal<'a> {
    pub acls: Vec<Acl<'a>>,
    pub records: Vec<RightRecord<'a>>,
}

pub(crate) type RightRecord<'a> = (RecordKind, &'a ClientRight);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct WantedAcl<'a> {
    acl: Acl<'a>,
    exists: bool,
    is_of_recorded_right: bool,
    is_denied: bool,
}

const MAX_NAMED_ENTRIES: usize = 5;

/// They take a few requests.
const RIGHTS_PER_WITHDRAWAL: usize = 20;

impl<'a> RightsObservation<'a> {
    pub(crate) fn new(wanted: &'a ClientRights) -> Self {
        let acls = wanted.entries.keys().flat_map(acls_of);
        let mut acls = Vec::from_iter(acls.map(|acl| WantedAcl {
            acl,
            exists: false,
            is_of_recorded_right: false,
            is_denied: false,
        }));
        acls.sort_unstable();
        acls.dedup();
        Self { wanted, acls, wanted_records: BTreeSet::new(), other_records: BTreeSet::new() }
    }

    /// The only resource whose ACLs matter; `None` if those of all resources do.
    pub(crate) fn only_resource(&self) -> Option<AclResource<'static>> {
        self.acls.is_empty().then_some(RECORDS)
    }

    pub(crate) fn add(&mut self, acl: Acl<'_>) {
        self.mark(acl, |wanted| wanted.exists = true);

        let Some((kind, right)) = parse_record(acl) else { return };
        for acl in acls_of(&right) {
            self.mark(acl, |wanted| wanted.is_of_recorded_right = true);
        }
        match self.wanted.entries.get_key_value(&right) {
            Some((right, entry)) if !entry.keeps_acls => self.wanted_records.insert((kind, right)),
            Some(_) | None => self.other_records.insert((kind, right)),
        };
    }

    pub(crate) fn add_denial(&mut self, denial: Acl<'_>) {
        for wanted in &mut self.acls {
            wanted.is_denied |= defeats(denial, wanted.acl);
        }
    }

    pub(crate) fn plan(&self) -> RightsPlan<'_> {
        let missing = self.acls.iter().filter(|wanted| !wanted.exists);
        let mut plan = RightsPlan { new_acls: missing.map(|wanted| wanted.acl).collect(), ..RightsPlan::default() };

        for (right, entry) in &self.wanted.entries {
            let is_new = !entry.keeps_acls && !self.wanted_records.contains(&(RecordKind::Granted, right));
            let takes_over = is_new && self.has_acl(right, |wanted| wanted.exists && !wanted.is_of_recorded_right);
            plan.new_records.extend(takes_over.then_some((RecordKind::TakenOver, right)));
            plan.new_records.extend(is_new.then_some((RecordKind::Granted, right)));

            if is_new || self.has_acl(right, |wanted| !wanted.exists) {
                plan.incomplete_entries.insert(&right.principal);
            }
            if takes_over || self.wanted_records.contains(&(RecordKind::TakenOver, right)) {
                plan.taking_over.insert(&right.principal);
            }
            if self.has_acl(right, |wanted| wanted.is_denied) {
                plan.denied.insert(&right.principal);
            }
        }

        let mut old_records = Vec::from_iter(self.other_records.iter().map(|(kind, right)| (*kind, right)));
        old_records.sort_by_key(|(_, right)| *right);
        let by_right = Vec::from_iter(old_records.chunk_by(|(_, one), (_, next)| one == next));
        plan.withdrawals = by_right.chunks(RIGHTS_PER_WITHDRAWAL).map(|some| self.withdrawal(some.concat())).collect();
        plan
    }

    fn withdrawal<'r>(&self, records: Vec<RightRecord<'r>>) -> Withdrawal<'r> {
        let granted = records.iter().filter(|(kind, _)| *kind == RecordKind::Granted);
        // Rights can share an ACL. Those of a right with `keepAcls` are still wanted too.
        let acls = granted.flat_map(|(_, right)| acls_of(right)).filter(|acl| self.position(*acl).is_none());
        Withdrawal { acls: acls.collect(), records }
    }

    fn has_acl(&self, right: &ClientRight, is_meant: fn(&WantedAcl<'_>) -> bool) -> bool {
        acls_of(right).filter_map(|acl| self.acls.get(self.position(acl)?)).any(is_meant)
    }

    fn mark(&mut self, acl: Acl<'_>, change: fn(&mut WantedAcl<'_>)) {
        if let Some(wanted) = self.position(acl).and_then(|index| self.acls.get_mut(index)) {
            change(wanted);
        }
    }

    fn position(&self, acl: Acl<'_>) -> Option<usize> {
        self.acls.binary_search_by(|wanted| Acl::cmp(&wanted.acl, &acl)).ok()
    }
}

impl RightsPlan<'_> {
    /// What is to be done; `None` if nothing.
    pub(crate) fn summary(&self) -> Option<String> {
        let mut parts = Vec::new();
        parts.extend(
            name_principals(&self.incomplete_entries).map(|entries| format!("grant the permissions of {entries}")),
        );
        if self.new_records.iter().any(|(kind, _)| *kind == RecordKind::TakenOver) {
            parts.push("take over ACLs that were created manually".to_owned());
        }

        if !self.withdrawals.is_empty() {
            let records = self.withdrawals.iter().flat_map(|step| &step.records);
            let rights = pluralize(BTreeSet::from_iter(records.map(|(_, right)| right)).len(), "permission");
            parts.push(if self.withdrawals.iter().all(|step| step.acls.is_empty()) {
                format!("stop managing {rights}")
            } else {
                format!("withdraw {rights}")
            });
        }
        (!parts.is_empty()).then(|| parts.join(", and "))
    }
}

/// `None` if there are none.
pub(crate) fn name_principals(principals: &BTreeSet<&str>) -> Option<String> {
    let names = Vec::from_iter(principals.iter().take(MAX_NAMED_ENTRIES).copied()).join(", ");
    (!principals.is_empty()).then(|| named(&pluralize(principals.len(), "principal"), names))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;
    use crate::cluster::{RightEntry, RightKind};
    use crate::kafka::{AclOperation, AclResourceType};
    use crate::operations::access::right_acls::{record_acl, record_principal};

    type Acls = BTreeSet<Acl<'static>>;

    fn any_rights() -> impl Strategy<Value = ClientRights> {
        let kinds = vec![
            RightKind::Produce,
            RightKind::Consume,
            RightKind::Group,
            RightKind::TransactionalId,
            RightKind::Manage,
            RightKind::Observe,
            RightKind::Write,
            RightKind::DeleteGroup,
        ];
        let right = ("User:[ab]", select(kinds), r"a|a\*|\*").prop_map(|(principal, kind, pattern)| ClientRight {
            principal,
            kind,
            pattern,
        });
        let entries = prop::collection::btree_map(right, Just(RightEntry { keeps_acls: false }), 0..8);
        entries.prop_map(|entries| ClientRights { entries, has_derived_principals: false })
    }

    fn leaked(acl: Acl<'_>) -> Acl<'static> {
        let resource = AclResource {
            kind: acl.resource.kind,
            name: acl.resource.name.to_owned().leak(),
            is_prefix: acl.resource.is_prefix,
        };
        Acl { principal: acl.principal.to_owned().leak(), resource, operation: acl.operation }
    }

    fn record_acls(records: &[RightRecord<'_>]) -> Vec<Acl<'static>> {
        records.iter().map(|(kind, right)| leaked(record_acl(*kind, &record_principal(right)))).collect()
    }

    fn taking_over(kafka: &Acls, wanted: &ClientRights) -> BTreeSet<String> {
        let mut observation = RightsObservation::new(wanted);
        kafka.iter().for_each(|acl| observation.add(*acl));
        observation.plan().taking_over.into_iter().map(str::to_owned).collect()
    }

    /// Makes at most `limit` writes, and returns their number.
    fn apply(kafka: &mut Acls, wanted: &ClientRights, limit: usize) -> usize {
        let mut observation = RightsObservation::new(wanted);
        let only = observation.only_resource();
        kafka.iter().filter(|acl| only.is_none_or(|only| only == acl.resource)).for_each(|acl| observation.add(*acl));
        let plan = observation.plan();
        let created = [record_acls(&plan.new_records), plan.new_acls.clone()].concat();
        let deleted = plan.withdrawals.iter().flat_map(|step| [step.acls.clone(), record_acls(&step.records)].concat());
        let deleted = Vec::from_iter(deleted);
        assert_eq!(plan.summary().is_none(), created.is_empty() && deleted.is_empty());
        kafka.extend(created.iter().take(limit).copied().map(leaked));
        for acl in deleted.iter().take(limit.saturating_sub(created.len())) {
            kafka.remove(&leaked(*acl));
        }
        limit.min(created.len() + deleted.len())
    }

    #[test]
    fn withdrawal_ends_although_each_round_is_cut_short() {
        let entry = |index| {
            let right =
                ClientRight { principal: format!("User:{index}"), kind: RightKind::Produce, pattern: "a".to_owned() };
            (right, RightEntry { keeps_acls: false })
        };
        let mut kafka = Acls::new();
        apply(
            &mut kafka,
            &ClientRights { entries: (0..200).map(entry).collect(), ..ClientRights::default() },
            usize::MAX,
        );

        while !kafka.is_empty() {
            let before = kafka.len();
            apply(&mut kafka, &ClientRights::default(), 100);
            assert!(kafka.len() < before, "{before} ACLs stay");
        }
    }

    #[test]
    fn record_keeps_its_format() {
        let stored = r#"kraftlet:{"principal":"User:a","kind":"transactionalId","pattern":"a*"}"#;
        let (kind, right) =
            parse_record(Acl { principal: stored, resource: RECORDS, operation: AclOperation::DESCRIBE }).unwrap();
        assert_eq!(kind, RecordKind::Granted);
        assert_eq!((right.kind, right.pattern.as_str()), (RightKind::TransactionalId, "a*"));
        assert_eq!(parse_record(record_acl(kind, &stored.replace(',', ", "))), None);
    }

    #[test]
    fn only_a_denial_of_the_whole_right_defeats_it() {
        let right =
            ClientRight { principal: "User:a".to_owned(), kind: RightKind::Produce, pattern: "shop*".to_owned() };
        for (principal, name, is_prefix, operation, want) in [
            ("User:a", "shop", true, AclOperation::WRITE, true),
            ("User:*", "sh", true, AclOperation::ALL, true),
            ("User:a", "*", false, AclOperation::DESCRIBE, true),
            ("User:a", "shop", false, AclOperation::WRITE, false),
            ("User:a", "shop.secret", true, AclOperation::WRITE, false),
            ("User:*", "*", false, AclOperation::CREATE, false),
            ("User:b", "*", false, AclOperation::ALL, false),
        ] {
            let denial =
                Acl { principal, resource: AclResource { kind: AclResourceType::TOPIC, name, is_prefix }, operation };
            assert_eq!(acls_of(&right).any(|acl| defeats(denial, acl)), want, "{denial:?}");
        }
    }

    proptest! {
        #[test]
        fn acls_that_were_taken_over_can_be_given_back(mut rights in any_rights()) {
            let by_hand: Acls = rights.entries.keys().flat_map(acls_of).map(leaked).collect();
            let mut kafka = by_hand.clone();
            apply(&mut kafka, &rights, usize::MAX);
            prop_assert_eq!(taking_over(&kafka, &rights), rights.entries.keys().map(|right| right.principal.clone()).collect());

            rights.entries.values_mut().for_each(|entry| entry.keeps_acls = true);
            apply(&mut kafka, &rights, usize::MAX);
            apply(&mut kafka, &ClientRights::default(), usize::MAX);
            prop_assert_eq!(kafka, by_hand);
        }

        #[test]
        fn last_settings_win_after_interrupted_changes(
            interrupted in prop::collection::vec((any_rights(), 0..30_usize), 0..6),
            last in any_rights(),
        ) {
            let by_hand = [("User:c", "a"), ("User:a", "other")].map(|(principal, name)| {
                let resource = AclResource { kind: AclResourceType::TOPIC, name, is_prefix: false };
                Acl { principal, resource, operation: AclOperation::READ }
            });
            let mut kafka = Acls::from(by_hand);
            for (rights, limit) in &interrupted {
                apply(&mut kafka, rights, *limit);
            }
            prop_assert_eq!(taking_over(&kafka, &last), BTreeSet::new());
            apply(&mut kafka, &last, usize::MAX);
            prop_assert_eq!(apply(&mut kafka, &last, usize::MAX), 0);
            let want: Acls = last.entries.keys().flat_map(acls_of).map(leaked).chain(by_hand).collect();
            prop_assert_eq!(kafka.iter().filter(|acl| acl.resource != RECORDS).copied().collect::<Acls>(), want);
            apply(&mut kafka, &ClientRights::default(), usize::MAX);
            prop_assert_eq!(kafka, Acls::from(by_hand));
        }
    }
}
