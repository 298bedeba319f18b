//! Searches for exceptions to the two rules about records, with the real webhook, `inject --check` and `init`.
//!
//! 1. A line for records takes effect, or is refused.
//! 2. No broker keeps less than at its last start, unless a new or changed line says so.
//!
//! A history is a new cluster and some steps, after each of which the pods restart. A step must be refused if and only if
//! the model finds a broken rule in what that program can see. The history then takes the way out that was printed.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed unwrap fails the test")]

mod model;
mod world;
mod ways_out;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use crate::simulation::retention::model::{
    Defect, Deployment, Line, MISSPELT_KEYS, Place, SUBJECTS, deletes_more, unit_ms,
};
use crate::simulation::retention::ways_out::WayOut;
use crate::simulation::retention::world::World;
use crate::simulation::{SeededRandom, is_full_size, seeds};

/// Its kind, and the details.
type Exception = (String, String);

struct History<'a> {
    random: SeededRandom,
    world: World,
    /// What Kubernetes has.
    stored: Deployment,
    last_starts: BTreeMap<usize, Deployment>,
    seen: &'a mut Coverage,
}

#[derive(Default)]
struct Coverage {
    /// How often each refusal and each way out has occurred.
    counts: BTreeMap<String, usize>,
    /// A `server.properties`, and what the model expects Kafka to keep with it.
    samples: BTreeMap<Vec<String>, String>,
}

/// A rule that a step breaks.
#[derive(Debug)]
enum Breach {
    DeadLine(Line, Defect),
    Fall { pool: usize, kind: &'static str, former: Option<Line> },
}

const STEPS: usize = 8;

/// Each way out ends one refusal, and a step can have one for each program, pool and subject.
const MAX_ATTEMPTS: usize = 10;

#[tokio::test]
async fn no_history_has_an_exception_to_the_rules() {
    let mut seen = Coverage::default();
    let mut exceptions = BTreeMap::<_, Vec<_>>::new();
    for seed in seeds() {
        for number in 0..if is_full_size() { 1000 } else { 60 } {
            if let Err((kind, details)) = History::run(SeededRandom::new(seed, number), &mut seen).await {
                exceptions.entry(kind).or_default().push(format!("history {number} of seed {seed}: {details}"));
            }
        }
    }
    let found =
        Vec::from_iter(exceptions.iter().map(|(kind, all)| format!("{kind} ({} times)\n{}", all.len(), all[0])));
    assert!(found.is_empty(), "{}", found.join("\n\n"));

    println!("{:#?}", seen.counts);
    for kind in ["Misspelt", "OtherRole", "Hidden"] {
        assert!(seen.counts.contains_key(&format!("webhook refuses a line: {kind}")), "{kind}");
    }
    for kind in ["webhook refuses a new pool", "init refuses a fall to a hidden line", "keep", "delete"] {
        assert!(seen.counts.contains_key(kind), "{kind}");
    }
    seen.write_samples();
}

impl<'a> History<'a> {
    async fn run(mut random: SeededRandom, seen: &'a mut Coverage) -> Result<(), Exception> {
        let world = World::new(random.happens_per_mille(500));
        let mut history = Self { random, world, stored: Deployment::default(), last_starts: BTreeMap::new(), seen };
        if history.create().await? {
            for _ in 0..STEPS {
                history.step().await?;
            }
        }
        Ok(())
    }

    /// Returns whether the new cluster has started.
    async fn create(&mut self) -> Result<bool, Exception> {
        let modes: [&[&str]; 3] = [&["combined"], &["controller", "broker"], &["combined", "broker"]];
        let mut wanted = Deployment { pools: self.pick(&modes).to_vec(), ..Deployment::default() };
        for _ in 0..self.random.between(0, 3) {
            wanted.set(self.line(&wanted));
        }

        let dead_lines = |view: Deployment| {
            let mut lines = view.all_lines();
            lines.retain(|line| !line.has_default());
            Vec::from_iter(
                lines.into_iter().filter_map(|line| Some(Breach::DeadLine(line.clone(), view.defect(&line)?))),
            )
        };
        let checked = self.world.check_manifests(&wanted);
        self.judge("inject --check", &dead_lines(wanted.clone()), &checked, &wanted)?;

        // A pod does not see the variables and files of other pools, and the webhook sees no files.
        let mut started = self.world.apply(&wanted).await;
        let mut breaches = dead_lines(wanted.only(|place| place.is_seen_by_webhook() || wanted.pools.len() == 1));
        for pool in 0..wanted.pools.len() {
            started = started.and_then(|()| self.world.init(&wanted, pool).map(drop));
            self.last_starts.insert(pool, wanted.clone());
        }
        if started.is_err() {
            breaches.extend(dead_lines(wanted.only(Place::is_seen_by_webhook)));
            for pool in 0..wanted.pools.len() {
                breaches.extend(dead_lines(wanted.only(|place| place.pool().is_none_or(|own| own == pool))));
            }
        }
        self.judge("a new cluster", &breaches, &started, &wanted)?;

        self.world.is_formed = true;
        self.world.store_unseen(&wanted);
        self.stored = wanted;
        Ok(started.is_ok())
    }

    async fn step(&mut self) -> Result<(), Exception> {
        let mut wanted = self.stored.clone();
        let lines = wanted.all_lines();
        match self.random.between(0, 10) {
            0 if wanted.pools.len() < 4 => {
                wanted.pools.push("broker");
                if self.random.happens_per_mille(400) {
                    wanted.set(Line { place: Place::Variable(wanted.pools.len() - 1), ..self.line(&wanted) });
                }
            }
            1 => {
                wanted.lines.retain(|_, _| self.random.happens_per_mille(500));
                if self.random.happens_per_mille(500) {
                    wanted.set(self.line(&wanted));
                }
                self.world.store_unseen(&wanted);
                self.stored = wanted.clone();
            }
            2..=4 if !lines.is_empty() => wanted.remove(self.pick(&lines)),
            5 if !lines.is_empty() => {
                let line = self.pick(&lines).clone();
                wanted.set(Line { value: self.value(line.key), ..line });
            }
            _ => wanted.set(self.line(&wanted)),
        }
        self.roll_out(wanted).await
    }

    async fn roll_out(&mut self, mut wanted: Deployment) -> Result<(), Exception> {
        let mut ended = Vec::new();
        for _ in 0..MAX_ATTEMPTS {
            let Some((program, breaches, refusal)) = self.attempt(&wanted).await? else { return Ok(()) };
            let details = format!("{refusal}\nstored: {:?}\nwanted: {wanted:?}", self.stored);
            let cause = format!("{program} {breaches:?}");
            if ended.contains(&cause) {
                return Err(("a way out is refused".to_owned(), details));
            }
            ended.push(cause);

            let taken = self.take_way_out(&mut wanted, &breaches, &refusal).await;
            taken.map_err(|kind| (kind.to_owned(), details))?;
        }
        Err(("the ways out do not end".to_owned(), format!("{ended:#?}")))
    }

    /// Returns the first refusal, with its program and its causes.
    async fn attempt(&mut self, wanted: &Deployment) -> Result<Option<(&'static str, Vec<Breach>, String)>, Exception> {
        let admitted = self.world.apply(wanted).await;
        let mut breaches = webhook_breaches(&self.stored, wanted);

        // Own settings of a new pool are judged before its variables are known.
        if admitted.is_err() && breaches.is_empty() {
            let new_variables = Place::Variable(self.stored.pools.len());
            breaches = webhook_breaches(&self.stored, &wanted.only(|place| place != new_variables));
            breaches.retain(|breach| matches!(breach, Breach::Fall { kind: "a woken line", .. }));
        }
        self.judge("webhook", &breaches, &admitted, wanted)?;
        if let Err(refusal) = admitted {
            return Ok(Some(("webhook", breaches, refusal)));
        }
        self.stored = wanted.clone();

        for pool in wanted.brokers() {
            let own = wanted.only(|place| place.pool().is_none_or(|own| own == pool));
            let last = self.last_starts.get(&pool);
            if last.is_some_and(|last| last.lines == own.lines) {
                continue;
            }

            let breaches = last.map(|last| falls(&own, pool, last, pool)).unwrap_or_default();
            let started = self.world.init(wanted, pool);
            self.judge("init", &breaches, &started, wanted)?;
            let file = match started {
                Ok(file) => file,
                Err(refusal) => return Ok(Some(("init", breaches, refusal))),
            };
            self.seen.samples.insert(SUBJECTS.iter().map(|subject| own.kept(pool, subject)).collect(), file);
            self.last_starts.insert(pool, own);
        }
        Ok(None)
    }

    fn judge<T>(
        &mut self,
        program: &str,
        breaches: &[Breach],
        result: &Result<T, String>,
        wanted: &Deployment,
    ) -> Result<(), Exception> {
        let details = format!("{breaches:?}\nstored: {:?}\nwanted: {wanted:?}", self.stored);
        match (breaches.first(), result) {
            (None, Ok(_)) => Ok(()),
            (None, Err(refusal)) => Err((format!("{program} refuses a good step"), format!("{refusal}\n{details}"))),
            (Some(breach), Ok(_)) => Err((format!("{program} admits {}", breach.kind()), details)),
            (Some(breach), Err(_)) => {
                self.seen.count(&format!("{program} refuses {}", breach.kind()));
                Ok(())
            }
        }
    }

    async fn take_way_out(
        &mut self,
        wanted: &mut Deployment,
        breaches: &[Breach],
        refusal: &str,
    ) -> Result<(), &'static str> {
        let refused = wanted.clone();
        let pool = match breaches.iter().find(|breach| matches!(breach, Breach::Fall { .. })) {
            Some(Breach::Fall { pool, .. }) if refusal.contains("To keep the records") => *pool,
            _ => {
                let Breach::DeadLine(line, defect) = &breaches[0] else { return Err("a refusal has no way out") };
                let is_named = ways_out::correct(wanted, line, *defect, refusal);
                return if is_named { Ok(()) } else { Err("a refusal does not say where the line belongs") };
            }
        };

        let mut ways = ways_out::printed(refusal, "To delete them, ", wanted, pool);
        let keeps = ways.is_empty() || self.random.happens_per_mille(500);
        if keeps {
            ways = ways_out::printed(refusal, "To keep the records, ", wanted, pool);
        }
        self.seen.count(if keeps { "keep" } else { "delete" });

        for way in &ways {
            match way {
                WayOut::Remove(line) => wanted.remove(line),
                WayOut::Write(line) | WayOut::WriteFirst(line) => {
                    if !breaches.iter().any(|breach| breach.has_lost(line.key)) {
                        return Err("a way out has another unit");
                    }
                    wanted.set(line.clone());
                }
            }
            if let WayOut::WriteFirst(line) = way {
                self.stored.set(line.clone());
                self.world.apply(&self.stored).await.map_err(|_| "a first change is refused")?;
            }
        }
        if ways.is_empty() { Err("a refusal has no way out") } else { self.check_effect(&refused, wanted, breaches) }
    }

    /// A way out makes no other pool keep less than it does now, and than it would have with the refused step.
    fn check_effect(&self, refused: &Deployment, wanted: &Deployment, breaches: &[Breach]) -> Result<(), &'static str> {
        let is_falling =
            |own: usize| breaches.iter().any(|one| matches!(one, Breach::Fall { pool, .. } if *pool == own));
        for (&pool, last) in self.last_starts.iter().filter(|(pool, _)| wanted.brokers().contains(pool)) {
            for subject in &SUBJECTS {
                let kept = wanted.kept(pool, subject);
                let is_cut = [last, refused].iter().all(|other| deletes_more(&kept, &other.kept(pool, subject)));
                if is_cut && !is_falling(pool) && !refused.falls(pool, last, pool).contains(&subject) {
                    return Err("a way out deletes records of another pool");
                }
            }
        }
        Ok(())
    }

    /// Most lines are about the time, so that they meet.
    fn line(&mut self, deployment: &Deployment) -> Line {
        let key = match self.random.between(0, 20) {
            0 => *self.pick(&MISSPELT_KEYS),
            1..=4 => self.pick(&SUBJECTS[1..]).keys[0],
            _ => *self.pick(&[SUBJECTS[0].keys, &["log.retention.hours"]].concat()),
        };
        let pool = self.random.between(0, deployment.pools.len() as u64) as usize;
        let role = *self.pick(&["all", "all", "all", "broker", "broker", "combined", "controller"]);
        let places = [
            Place::Section(role),
            Place::Section(role),
            Place::File(pool, role),
            Place::EnvFrom(pool),
            Place::Variable(pool),
        ];
        Line { place: *self.pick(&places), key, value: self.value(key) }
    }

    fn value(&mut self, key: &str) -> String {
        let values: &[&str] = match key {
            "log.cleanup.policy" => &["delete", "compact", "compact,delete"],
            "log.retention.bytes" => &["-1", "5000000", "9000000000"],
            "offsets.retention.minutes" => &["1440", "10080", "43200"],
            _ => {
                let hours = *self.pick(&[-1, -1, 24, 48, 168, 168, 720]);
                return (hours * 3_600_000 / unit_ms(key)).max(-1).to_string();
            }
        };
        (*self.pick(values)).to_owned()
    }

    fn pick<'b, T>(&mut self, values: &'b [T]) -> &'b T {
        &values[self.random.between(0, values.len() as u64) as usize]
    }
}

impl Breach {
    fn kind(&self) -> String {
        match self {
            Self::DeadLine(_, defect) => format!("a line: {defect:?}"),
            Self::Fall { kind, .. } => (*kind).to_owned(),
        }
    }

    fn has_lost(&self, key: &str) -> bool {
        matches!(self, Self::Fall { former: Some(line), .. } if line.key == key)
    }
}

impl Coverage {
    fn count(&mut self, kind: &str) {
        *self.counts.entry(kind.to_owned()).or_default() += 1;
    }

    /// For `java/retention-oracle`.
    fn write_samples(&self) {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("retention");
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder).unwrap();
        for (number, (kept, file)) in self.samples.iter().enumerate() {
            fs::write(folder.join(format!("{number}.properties")), format!("{file}model={}\n", kept.join(" ")))
                .unwrap();
        }
    }
}

fn webhook_breaches(stored: &Deployment, wanted: &Deployment) -> Vec<Breach> {
    let [before, now] = [stored, wanted].map(|deployment| deployment.only(Place::is_seen_by_webhook));
    let added = now.all_lines().into_iter().filter(|line| !before.all_lines().contains(line));
    let mut breaches =
        Vec::from_iter(added.filter_map(|line| Some(Breach::DeadLine(line.clone(), now.defect(&line)?))));

    for pool in now.brokers() {
        let compared = if pool < before.pools.len() { vec![pool] } else { before.brokers() };
        breaches.extend(compared.into_iter().flat_map(|former| falls(&now, pool, &before, former)));
    }
    breaches
}

fn falls(now: &Deployment, pool: usize, before: &Deployment, former: usize) -> Vec<Breach> {
    let breach = |subject| {
        let kind = match now.line_in_use(pool, subject) {
            Some(line) if before.has_for_other_role(&line) => "a woken line",
            _ if pool != former => "a new pool",
            Some(_) => "a fall to a hidden line",
            None => "a fall to the default",
        };
        Breach::Fall { pool, kind, former: before.line_in_use(former, subject) }
    };
    now.falls(pool, before, former).into_iter().map(breach).collect()
}
