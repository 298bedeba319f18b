//! Plans the changes that make Kafka's ACLs match the rights in the settings.
//!
//! Kafka does not know where an ACL is from, and an agent has no other place that outlasts its pod. So each granted right
//! has a record in Kafka: an ACL on [`RECORDS`], for a principal that no client has. Only recorded rights are withdrawn.
//! A record is created before its ACLs and deleted after them, so an interrupted change leaves no ACL without one.

use std::collections::BTreeSet;

use crate::base::reporting::pluralize;
use crate::cluster::{ClientRight, ClientRights, RightKind};
use crate::kafka::{Acl, AclOperation, AclResource, AclResourceType};

/// What Kafka has of the wanted rights, and of earlier ones.
pub(crate) struct RightsObservation<'a> {
    wanted: &'a ClientRights,
    /// The ACLs of the wanted rights, sorted, each with whether it exists. All others are dropped as they are read.
    acls: Vec<(Acl<'a>, bool)>,
    recorded: BTreeSet<ClientRight>,
}

/// The steps are in this order, so a right that is only narrowed is never interrupted.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct RightsPlan<'a> {
    pub new_records: Vec<String>,
    pub new_acls: Vec<Acl<'a>>,
    pub old_acls: Vec<Acl<'a>>,
    pub old_records: Vec<String>,
    /// The indexes of the entries that lack something.
    incomplete_entries: BTreeSet<usize>,
}

/// The name ends with the version of the records' format.
const RECORDS: AclResource<'static> =
    AclResource { kind: AclResourceType::TRANSACTIONAL_ID, name: "kraftlet-rights-v1", is_prefix: false };

/// The type of a record's principal. Its name is the right as JSON.
const RECORD_PREFIX: &str = "kraftlet:";

const MAX_NAMED_ENTRIES: usize = 5;

impl<'a> RightsObservation<'a> {
    pub(crate) fn new(wanted: &'a ClientRights) -> Self {
        let mut acls = Vec::from_iter(wanted.entries.keys().flat_map(acls_of).map(|acl| (acl, false)));
        acls.sort_unstable();
        acls.dedup();
        Self { wanted, acls, recorded: BTreeSet::new() }
    }

    /// The only resource whose ACLs matter; `None` if those of all resources do.
    pub(crate) fn only_resource(&self) -> Option<AclResource<'static>> {
        self.acls.is_empty().then_some(RECORDS)
    }

    pub(crate) fn add(&mut self, acl: Acl<'_>) {
        self.recorded.extend(recorded_right(acl));
        if let Some((_, exists)) = self.position(acl).and_then(|index| self.acls.get_mut(index)) {
            *exists = true;
        }
    }

    pub(crate) fn plan(&self) -> RightsPlan<'_> {
        let missing = self.acls.iter().filter(|(_, exists)| !exists);
        let mut plan = RightsPlan { new_acls: missing.map(|(acl, _)| *acl).collect(), ..RightsPlan::default() };
        for (right, entry) in &self.wanted.entries {
            let is_new = !self.recorded.contains(right);
            if is_new {
                plan.new_records.push(record_of(right));
            }
            if is_new || acls_of(right).any(|acl| plan.new_acls.binary_search(&acl).is_ok()) {
                plan.incomplete_entries.insert(*entry);
            }
        }
        for right in self.recorded.iter().filter(|right| !self.wanted.entries.contains_key(right)) {
            // Producing and consuming both need Describe.
            plan.old_acls.extend(acls_of(right).filter(|acl| self.position(*acl).is_none()));
            plan.old_records.push(record_of(right));
        }
        plan
    }

    fn position(&self, acl: Acl<'_>) -> Option<usize> {
        self.acls.binary_search_by(|(wanted, _)| Acl::cmp(wanted, &acl)).ok()
    }
}

impl RightsPlan<'_> {
    /// What is to be done; `None` if nothing. Every pod can read the status, so this names no principal and no topic.
    pub(crate) fn summary(&self) -> Option<String> {
        let mut parts = Vec::new();
        if !self.incomplete_entries.is_empty() {
            let named = self.incomplete_entries.iter().take(MAX_NAMED_ENTRIES).map(usize::to_string);
            let others = self.incomplete_entries.len().saturating_sub(MAX_NAMED_ENTRIES);
            let others = if others > 0 { format!(" and of {others} more") } else { String::new() };
            parts.push(format!("grant the rights of clients.allow[{}]{others}", Vec::from_iter(named).join(", ")));
        }
        if !self.old_records.is_empty() {
            parts.push(format!("withdraw {}", pluralize(self.old_records.len(), "right")));
        }
        (!parts.is_empty()).then(|| parts.join(", and "))
    }
}

pub(crate) fn record_acls(records: &[String]) -> Vec<Acl<'_>> {
    records.iter().map(|principal| record_acl(principal)).collect()
}

fn record_acl(principal: &str) -> Acl<'_> {
    Acl { principal, resource: RECORDS, operation: AclOperation::DESCRIBE }
}

fn record_of(right: &ClientRight) -> String {
    format!("{RECORD_PREFIX}{}", right.json())
}

/// A record with another spelling is not from an agent, and would not match the filter of its deletion.
fn recorded_right(acl: Acl<'_>) -> Option<ClientRight> {
    let right = serde_json::from_str(acl.principal.strip_prefix(RECORD_PREFIX)?).ok()?;
    (acl == record_acl(&record_of(&right))).then_some(right)
}

/// The ACLs that `kafka-acls.sh` creates for `--producer` and `--consumer`.
fn acls_of(right: &ClientRight) -> impl Iterator<Item = Acl<'_>> {
    let (kind, operations): (_, &[AclOperation]) = match right.kind {
        RightKind::Produce => {
            (AclResourceType::TOPIC, &[AclOperation::WRITE, AclOperation::DESCRIBE, AclOperation::CREATE])
        }
        RightKind::Consume => (AclResourceType::TOPIC, &[AclOperation::READ, AclOperation::DESCRIBE]),
        RightKind::Group => (AclResourceType::GROUP, &[AclOperation::READ]),
        RightKind::TransactionalId => {
            (AclResourceType::TRANSACTIONAL_ID, &[AclOperation::WRITE, AclOperation::DESCRIBE])
        }
    };
    // For Kafka, all resources are the literal name `*`.
    let prefix = right.pattern.strip_suffix('*').filter(|prefix| !prefix.is_empty());
    let resource = AclResource { kind, name: prefix.unwrap_or(&right.pattern), is_prefix: prefix.is_some() };
    operations.iter().map(move |operation| Acl { principal: &right.principal, resource, operation: *operation })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    type Acls = BTreeSet<Acl<'static>>;

    fn any_rights() -> impl Strategy<Value = ClientRights> {
        let kinds = vec![RightKind::Produce, RightKind::Consume, RightKind::Group, RightKind::TransactionalId];
        let right = ("User:[ab]", select(kinds), r"a|a\*|\*").prop_map(|(principal, kind, pattern)| ClientRight {
            principal,
            kind,
            pattern,
        });
        let entries = prop::collection::btree_map(right, 0..9_usize, 0..8);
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

    /// Makes at most `limit` writes, and returns their number.
    fn apply(kafka: &mut Acls, wanted: &ClientRights, limit: usize) -> usize {
        let mut observation = RightsObservation::new(wanted);
        let only = observation.only_resource();
        kafka.iter().filter(|acl| only.is_none_or(|only| only == acl.resource)).for_each(|acl| observation.add(*acl));
        let plan = observation.plan();
        let created = [record_acls(&plan.new_records), plan.new_acls.clone()].concat();
        let deleted = [plan.old_acls.clone(), record_acls(&plan.old_records)].concat();
        assert_eq!(plan.summary().is_none(), created.is_empty() && deleted.is_empty());
        kafka.extend(created.iter().take(limit).copied().map(leaked));
        for acl in deleted.iter().take(limit.saturating_sub(created.len())) {
            kafka.remove(&leaked(*acl));
        }
        limit.min(created.len() + deleted.len())
    }

    #[test]
    fn record_keeps_its_format() {
        let stored = r#"kraftlet:{"principal":"User:a","kind":"transactionalId","pattern":"a*"}"#;
        let right = recorded_right(record_acl(stored)).unwrap();
        assert_eq!((right.kind, right.pattern.as_str()), (RightKind::TransactionalId, "a*"));
        assert_eq!(recorded_right(record_acl(&stored.replace(',', ", "))), None);
    }

    proptest! {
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
            apply(&mut kafka, &last, usize::MAX);
            prop_assert_eq!(apply(&mut kafka, &last, usize::MAX), 0);
            let want: Acls = last.entries.keys().flat_map(acls_of).map(leaked).chain(by_hand).collect();
            prop_assert_eq!(kafka.iter().filter(|acl| acl.resource != RECORDS).copied().collect::<Acls>(), want);
            apply(&mut kafka, &ClientRights::default(), usize::MAX);
            prop_assert_eq!(kafka, Acls::from(by_hand));
        }
    }
}
