//! Which cases run together: on one shared cluster, and on one of several machines.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::num::NonZeroUsize;

use crate::harness::case::{CaseTag, KUBERNETES_BUILD, RELEASE_BUILD, TestCase};
use crate::machine::GO;

/// Cases that share a cluster form one group, and every other case has its own. The order is kept.
pub fn by_cluster(cases: Vec<TestCase>) -> Vec<Vec<TestCase>> {
    group_by(cases, TestCase::cluster_name)
}

/// Sorts the cases by the time of their last pass; those without one come first. Cases that share a cluster keep their
/// order.
pub fn stalest_first(cases: Vec<TestCase>, passed_at: impl Fn(&str) -> Option<i64>) -> Vec<TestCase> {
    let mut groups = by_cluster(cases);
    groups.sort_by_key(|group| group.iter().map(|case| passed_at(&case.name)).min());
    groups.into_iter().flatten().collect()
}

/// The cases of one part, in their order. Cases with the same set-up are in one part, so that only one machine builds it.
pub fn part(mut cases: Vec<TestCase>, index: usize, parts: NonZeroUsize) -> Vec<TestCase> {
    let mut groups = group_by(&cases, |case| set_up(case));
    groups.sort_by_key(|group| Reverse(cost(group)));

    let mut costs = vec![0; parts.get()];
    let mut names = BTreeSet::new();
    for group in groups {
        let cheapest = (0..costs.len()).min_by_key(|part| costs[*part]).unwrap_or_default();
        costs[cheapest] += cost(&group);
        if cheapest == index {
            names.extend(group.iter().map(|case| case.name.clone()));
        }
    }

    cases.retain(|case| names.contains(&case.name));
    cases
}

/// The longest preparation that a case has in common with others.
fn set_up(case: &TestCase) -> String {
    let name = match case.tag {
        _ if case.exclusive.contains(&KUBERNETES_BUILD) => KUBERNETES_BUILD,
        _ if case.exclusive.contains(&RELEASE_BUILD) => RELEASE_BUILD,
        _ if case.prerequisites.contains(&GO) => "programs from Go modules",
        CaseTag::Bench => RELEASE_BUILD,
        CaseTag::Source | CaseTag::Build => "builds of the tests",
        CaseTag::Kubernetes => "pods",
        CaseTag::Java | CaseTag::Kafka => return case.cluster_name(),
    };
    name.to_owned()
}

/// A rough measure of the duration. It must be equal on all machines, so it cannot come from earlier runs.
fn cost(group: &[&TestCase]) -> usize {
    group.iter().map(|case| if matches!(case.tag, CaseTag::Java | CaseTag::Kafka) { 1 } else { 4 }).sum()
}

fn group_by<T>(items: impl IntoIterator<Item = T>, key: impl Fn(&T) -> String) -> Vec<Vec<T>> {
    let mut groups: Vec<Vec<T>> = Vec::new();
    for item in items {
        match groups.iter_mut().find(|group| key(&group[0]) == key(&item)) {
            Some(group) => group.push(item),
            None => groups.push(vec![item]),
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::spec::{ClusterSpec, NodeLayout};

    fn cases() -> Vec<TestCase> {
        let alone = |tag, name| TestCase::standalone(tag, name, 1, |_| Ok(()));
        let shared = |name| TestCase::shared(name, ClusterSpec::new("4.4.0", NodeLayout::Combined), |_, _| Ok(()));
        vec![
            alone(CaseTag::Build, "release").exclusive(RELEASE_BUILD),
            shared("first"),
            alone(CaseTag::Kafka, "alone"),
            shared("second"),
            alone(CaseTag::Bench, "bench"),
        ]
    }

    fn names(cases: Vec<TestCase>) -> String {
        Vec::from_iter(cases.into_iter().map(|case| case.name)).join(" ")
    }

    #[test]
    fn cases_with_one_set_up_are_in_one_part() {
        let parts = [0, 1, 2].map(|index| names(part(cases(), index, 3.try_into().unwrap())));
        assert_eq!(parts, ["release bench", "first second", "alone"]);
        assert_eq!(names(part(cases(), 0, NonZeroUsize::MIN)), names(cases()));
    }

    #[test]
    fn case_without_a_pass_is_the_stalest() {
        let passed_at = |name: &str| match name {
            "second" => Some(1),
            "alone" => Some(2),
            "bench" => None,
            _ => Some(3),
        };
        assert_eq!(names(stalest_first(cases(), passed_at)), "bench first second alone release");
    }
}
