//! Does what a refusal advises.

use crate::simulation::retention::model::{Defect, Deployment, Line, Place, SUBJECTS, deletes_more, unit_ms};
use crate::simulation::retention::world::{pool_name, variable_name};

#[derive(Debug)]
pub(super) enum WayOut {
    Write(Line),
    /// In a change of its own, before the refused one.
    WriteFirst(Line),
    Remove(Line),
}

/// The ways out of rule 2 that a refusal prints after `lead`. `pool` has the pod whose files it may name.
pub(super) fn printed(refusal: &str, lead: &str, deployment: &Deployment, pool: usize) -> Vec<WayOut> {
    let sentences = refusal.split(lead).skip(1).map(|rest| rest.split(". ").next().unwrap());
    sentences.filter_map(|sentence| parse(sentence, deployment, pool)).collect()
}

fn parse(sentence: &str, deployment: &Deployment, pool: usize) -> Option<WayOut> {
    let [verb, line, place] = *Vec::from_iter(sentence.splitn(3, '`')) else { return None };
    let place = place.lines().next()?;
    let (name, value) = line.split_once(": ").or(line.split_once('='))?;
    let mut keys = SUBJECTS.iter().flat_map(|subject| subject.keys);
    let key = keys.find(|key| **key == name || variable_name(key) == name)?;

    let roles = ["all", "broker", "controller", "combined"];
    let of_pools =
        (0..deployment.pools.len()).map(|one| (format!("StatefulSet {}", pool_name(one)), Place::Variable(one)));
    let sections = roles.map(|role| (format!("properties.{role} of the settings"), Place::Section(role)));
    let files = roles.map(|role| (format!("/{role}.properties"), Place::File(pool, role)));
    let (_, found) = of_pools.chain(sections).chain(files).find(|(text, _)| place.contains(text))?;

    let line = Line { place: found, key, value: value.to_owned() };
    match verb.trim() {
        "write" if place.contains("in a change of its own") => Some(WayOut::WriteFirst(line)),
        "write" => Some(WayOut::Write(line)),
        "remove" => Some(WayOut::Remove(line)),
        _ => None,
    }
}

/// Rule 1: the line goes where the refusal wants it. `false` if the refusal does not say that.
pub(super) fn correct(deployment: &mut Deployment, line: &Line, defect: Defect, refusal: &str) -> bool {
    let before = deployment.clone();
    deployment.remove(line);

    match (defect, line.subject()) {
        (Defect::OtherRole, _) => {
            deployment.set(Line { place: Place::Section("all"), ..line.clone() });
            refusal.contains("want it in properties.all")
        }
        (Defect::Hidden, Some(subject)) => {
            let hiding = before.readers(line).into_iter().filter_map(|pool| before.line_in_use(pool, subject));
            let shorter = Vec::from_iter(hiding.filter(|other| deletes_more(&other.kept(), &line.kept())));
            for other in &shorter {
                let value = match line.kept().parse::<i64>() {
                    Ok(kept) if kept > 0 => (kept / unit_ms(other.key)).to_string(),
                    _ => line.kept(),
                };
                deployment.set(Line { value, ..other.clone() });
            }
            shorter.iter().any(|other| refusal.contains(&format!("by `{}: {}`", other.key, other.value)))
        }
        (Defect::Misspelt | Defect::Hidden, _) => refusal.contains(line.key),
    }
}
