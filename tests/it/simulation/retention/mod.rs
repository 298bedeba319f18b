//! Searches for exceptions to the rules about records, with the real webhook, `inject --check` and `init`.
//!
//! 1. A property for records takes effect, or is refused. Where the chart may still change a variable, it gets a warning.
//! 2. No step is refused for its retention. The webhook warns if it can see a shorter one.
//! 3. `init` starts a broker with the retention of its last start in place of a shorter one, and warns.
//!
//! A history is a new cluster and some steps, after each of which the pods restart. It corrects a refused property as the
//! refusal advises. No agent runs, so no approval is used: `simulation/live_properties` has those.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed unwrap fails the test")]

mod model;
mod world;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use crate::simulation::retention::model::{
    Defect, Deployment, Line, MISSPELT_KEYS, Place, SUBJECTS, has_cut, unit_ms, without_cuts,
};
use crate::simulation::retention::world::World;
use crate::simulation::{SeededRandom, is_full_size, seeds};

/// Its kind, and the details.
type Exception = (String, String);

struct History<'a> {
    random: SeededRandom,
    world: World,
    /// What Kubernetes has.
    stored: Deployment,
    /// For each pool, its lines and its values of [`SUBJECTS`].
    last_starts: BTreeMap<usize, (Deployment, Vec<String>)>,
    seen: &'a mut Coverage,
}

#[derive(Default)]
struct Coverage {
    /// How often each refusal and each warning has occurred.
    counts: BTreeMap<String, usize>,
    /// A `server.properties` with what the model expects Kafka to keep, by the lines that decide it.
    samples: BTreeMap<Vec<(&'static str, String)>, String>,
}

type DeadLine = (Line, Defect);

const STEPS: usize = 8;

/// A corrected property may be refused for another defect.
const MAX_ATTEMPTS: usize = 4;

#[tokio::test]
async fn no_history_has_an_exception_to_the_rules() {
    let mut seen = Coverage::default();
    let mut exceptions = BTreeMap::<_, Vec<_>>::new();
    for seed in seeds() {
        for number in 0..if is_full_size() { 1000 } else { 30 } {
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
    for kind in ["webhook warns of a line", "webhook warns of a cut", "init holds back a cut"] {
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
            view.defects(lines)
        };
        let checked = self.world.check_manifests(&wanted);
        self.judge("inject --check", &dead_lines(wanted.clone()), &checked, &wanted)?;

        // A pod does not see the variables and files of other pools, and the webhook sees no files.
        let mut started = self.world.apply(&wanted).await.map(drop);
        let mut breaches = dead_lines(wanted.only(|place| place.is_seen_by_webhook() || wanted.pools.len() == 1));
        for pool in 0..wanted.pools.len() {
            started = started.and_then(|()| self.world.init(&wanted, pool).map(drop));
            self.last_starts.insert(pool, (wanted.of_pool(pool), wanted.retention(pool)));
        }
        if started.is_err() {
            breaches.extend(dead_lines(wanted.only(Place::is_seen_by_webhook)));
            for pool in 0..wanted.pools.len() {
                breaches.extend(dead_lines(wanted.of_pool(pool)));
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
        for _ in 0..MAX_ATTEMPTS {
            let [before, now] = [&self.stored, &wanted].map(|deployment| deployment.only(Place::is_seen_by_webhook));
            let mut added = now.all_lines();
            added.retain(|line| !before.all_lines().contains(line));
            let mut dead = now.defects(added);
            let depends_on_variables = |(line, _): &mut DeadLine| {
                self.world.is_of_chart
                    && line.place.pool().is_none()
                    && now.only(|place| place.pool().is_none()).defect(line).is_none()
            };
            let doubtful = dead.extract_if(.., depends_on_variables).count();

            let admitted = self.world.apply(&wanted).await;
            self.judge("webhook", &dead, &admitted, &wanted)?;
            match admitted {
                Ok(warnings) => {
                    let is_cut = |pool: &usize| has_cut(&before.retention(*pool), &now.retention(*pool));
                    if before.brokers().iter().any(is_cut) {
                        self.expect("webhook warns of a cut", &warnings, "deletes records", &wanted)?;
                    }
                    if doubtful > 0 {
                        self.expect("webhook warns of a line", &warnings, "unless the variables change", &wanted)?;
                    }
                    self.stored = wanted;
                    return self.stored.brokers().into_iter().try_for_each(|pool| self.restart(pool));
                }
                Err(refusal) if wanted.correct(&dead[0].0, dead[0].1, &refusal) => {}
                Err(refusal) => return Err(("a refusal does not say where the line belongs".to_owned(), refusal)),
            }
        }
        Err(("the corrections do not end".to_owned(), format!("{wanted:?}")))
    }

    /// The first disk of a new pool has Kafka's defaults.
    fn restart(&mut self, pool: usize) -> Result<(), Exception> {
        let own = self.stored.of_pool(pool);
        let former = match self.last_starts.get(&pool) {
            Some((last, _)) if last.lines == own.lines => return Ok(()),
            Some((_, retention)) => retention.clone(),
            None => own.only(|_| false).retention(pool),
        };
        let started = self.world.init(&own, pool);
        let (file, output) = started.map_err(|refusal| ("init refuses a step".to_owned(), refusal))?;

        let wanted = own.retention(pool);
        let want = without_cuts(&former, &wanted);
        let written = Deployment::of_file(&file);
        if written.retention(0) != want {
            let details = format!("{:?} after {former:?}, for {own:?}", written.lines);
            return Err(("init writes another retention".to_owned(), details));
        }
        if want != wanted {
            self.expect("init holds back a cut", &output, "keeps its longer retention", &own)?;
        }

        let lines = written.all_lines().into_iter().map(|line| (line.key, line.value));
        self.seen.samples.insert(lines.collect(), format!("{file}model={}\n", want.join(" ")));
        self.last_starts.insert(pool, (own, want));
        Ok(())
    }

    fn expect(&mut self, claim: &str, output: &str, want: &str, wanted: &Deployment) -> Result<(), Exception> {
        self.seen.count(claim);
        let details = format!("{output}\nstored: {:?}\nwanted: {wanted:?}", self.stored);
        if output.contains(want) { Ok(()) } else { Err((format!("it is not true that {claim}"), details)) }
    }

    fn judge<T>(
        &mut self,
        program: &str,
        breaches: &[DeadLine],
        result: &Result<T, String>,
        wanted: &Deployment,
    ) -> Result<(), Exception> {
        let details = format!("{breaches:?}\nstored: {:?}\nwanted: {wanted:?}", self.stored);
        match (breaches.first(), result) {
            (None, Ok(_)) => Ok(()),
            (None, Err(refusal)) => Err((format!("{program} refuses a good step"), format!("{refusal}\n{details}"))),
            (Some((_, defect)), Ok(_)) => Err((format!("{program} admits a line: {defect:?}"), details)),
            (Some((_, defect)), Err(_)) => {
                self.seen.count(&format!("{program} refuses a line: {defect:?}"));
                Ok(())
            }
        }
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

impl Coverage {
    fn count(&mut self, kind: &str) {
        *self.counts.entry(kind.to_owned()).or_default() += 1;
    }

    /// For `java/retention-oracle`.
    fn write_samples(&self) {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("retention");
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder).unwrap();
        for (number, sample) in self.samples.values().enumerate() {
            fs::write(folder.join(format!("{number}.properties")), sample).unwrap();
        }
    }
}
