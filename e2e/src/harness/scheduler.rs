//! Runs jobs in parallel, limited by their weights and by the load of the machine.

use std::collections::BTreeSet;
use std::thread::ScopedJoinHandle;
use std::time::{Duration, Instant};
use std::{fs, thread};

use crate::wait;

/// A Kafka node uses seconds of CPU to start, and little afterwards. With twelve on a core, controller events took up to
/// 6 s, and Kafka's own timeouts expired. With fewer, cores would be idle while cases wait for certificates to expire.
const JVMS_PER_CORE: usize = 8;

/// The total weight of jobs that run at the same time, in units of one Kafka node's JVM.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MachineCapacity(pub u32);

impl MachineCapacity {
    /// To be called before any job starts: it measures the load of other programs.
    pub fn of_machine() -> Self {
        Self::of(thread::available_parallelism().map_or(1, std::num::NonZero::get), &load_samples())
    }

    /// A core that another program keeps busy does not count, unless it is the last one. [`has_spare_cpu`] is not enough
    /// for that: cases that wait for minutes start together, and then all restart their nodes at the same time.
    fn of(cores: usize, samples: &[(usize, usize)]) -> Self {
        let full = cores * JVMS_PER_CORE;
        let taken = samples.iter().map(|(all, runnable)| full * runnable.min(all) / all.max(&1)).min();
        Self(u32::try_from(JVMS_PER_CORE.max(full - taken.unwrap_or_default())).unwrap_or(u32::MAX))
    }
}

pub struct ScheduledJob<'a> {
    /// In units of one Kafka node's JVM. A job that exceeds the capacity runs alone. A job without weight runs in
    /// the background: it needs only its resources.
    pub weight: u32,
    /// Jobs with a resource in common do not run at the same time.
    pub exclusive: BTreeSet<&'static str>,
    pub run: Box<dyn FnOnce() + Send + 'a>,
}

struct SchedulerState<'a> {
    waiting: Vec<ScheduledJob<'a>>,
    /// How many jobs have started before the first one that waits for capacity.
    overtaken: u32,
    free: u32,
    resources_in_use: BTreeSet<&'static str>,
}

/// A heavy job would never start otherwise, as long as lighter ones take each free part of the capacity.
const MAX_OVERTAKEN: u32 = 4;

/// With this many threads for each core that run or wait for one, no core is idle.
const MAX_RUNNABLE_PER_CORE: usize = 2;

/// The runnable threads alone overstate the load: those in the background are always runnable, and those of JVMs wake
/// up in bursts. With this share of the CPU time unused, there is room for another job.
const MIN_UNUSED_PERCENT: u64 = 15;

/// Cases that overload the machine still have quiet seconds. A case that starts then makes timeouts expire.
const MAX_LOAD_PER_CORE: usize = 8;

/// The samples of one measurement span two seconds. By then the JVMs of the last job are starting.
const LOAD_SAMPLES: usize = 20;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

/// Runs all jobs in order. If a job does not fit yet, a few later jobs that fit can start before it. While a job runs,
/// another one starts only after `has_spare_cpu` has returned true; it takes time to measure. No job starts from `closes_at` on.
pub fn run(
    jobs: Vec<ScheduledJob<'_>>,
    capacity: MachineCapacity,
    closes_at: Option<Instant>,
    mut has_spare_cpu: impl FnMut() -> bool,
) {
    let mut state = SchedulerState { waiting: jobs, overtaken: 0, free: capacity.0, resources_in_use: BTreeSet::new() };
    thread::scope(|scope| {
        let mut running: Vec<(ScopedJoinHandle<'_, ()>, u32, BTreeSet<&'static str>)> = Vec::new();
        while !state.waiting.is_empty() && closes_at.is_none_or(|end| Instant::now() < end) {
            let has_spare_cpu = running.is_empty() || has_spare_cpu();
            for (_, weight, exclusive) in running.extract_if(.., |(thread, ..)| thread.is_finished()) {
                state.release(weight.min(capacity.0), &exclusive);
            }
            let may_add_load = has_spare_cpu || state.free == capacity.0;
            let job = state.take_background_job().or_else(|| may_add_load.then(|| state.take_job(capacity))?);
            if let Some(ScheduledJob { weight, exclusive, run }) = job {
                running.push((scope.spawn(run), weight, exclusive));
            }
        }
    });
}

/// Whether few threads wait for a core, on average over two seconds, or the cases leave CPU time unused. After a minute
/// of overload, neither counts.
///
/// The weights alone are not enough: cases need more CPU in some phases than in others, and other programs may use the
/// machine too. With a core less, the full capacity made a Kafka node wait for seconds, and its agent reported that.
pub fn has_spare_cpu() -> bool {
    let before = read_stat();
    let (cores, runnable): (Vec<usize>, Vec<usize>) = load_samples().into_iter().unzip();
    let is_quiet = runnable.iter().sum::<usize>() <= MAX_RUNNABLE_PER_CORE * cores.iter().sum::<usize>()
        || unused_percent(&before, &read_stat()) >= MIN_UNUSED_PERCENT;

    let load = load_of_last_minute(&fs::read_to_string("/proc/loadavg").unwrap_or_default());
    is_quiet && load <= MAX_LOAD_PER_CORE * cores_and_runnable(&before).0
}

/// From the text of `/proc/loadavg`, rounded down.
fn load_of_last_minute(averages: &str) -> usize {
    averages.split('.').next().and_then(|whole| whole.parse().ok()).unwrap_or_default()
}

pub fn read_stat() -> String {
    fs::read_to_string("/proc/stat").unwrap_or_default()
}

/// The share of the CPU time between two texts of `/proc/stat` in the columns `nice` and `idle`.
pub fn unused_percent(before: &str, after: &str) -> u64 {
    let ticks = |stat: &str| Vec::from_iter(stat.split_whitespace().skip(1).map_while(|one| one.parse::<u64>().ok()));
    let used = Vec::from_iter(ticks(after).into_iter().zip(ticks(before)).map(|(new, old)| new.saturating_sub(old)));
    let [_, nice, _, idle, ..] = used[..] else { return 0 };
    100 * (nice + idle) / used.iter().sum::<u64>().max(1)
}

/// The cores of the machine, and the threads that run or wait for one.
fn load_samples() -> Vec<(usize, usize)> {
    let sample = |_| {
        wait::pause(SAMPLE_INTERVAL);
        cores_and_runnable(&read_stat())
    };
    (0..LOAD_SAMPLES).map(sample).collect()
}

/// From the text of `/proc/stat` (proc_stat(5)). The thread that has read it is not counted.
fn cores_and_runnable(stat: &str) -> (usize, usize) {
    let cores = stat.lines().filter(|line| line.starts_with("cpu") && !line.starts_with("cpu ")).count();
    let runnable = stat.lines().find_map(|line| line.strip_prefix("procs_running ")?.parse::<usize>().ok());
    (cores, runnable.unwrap_or_default().saturating_sub(1))
}

impl<'a> SchedulerState<'a> {
    fn take_job(&mut self, capacity: MachineCapacity) -> Option<ScheduledJob<'a>> {
        let is_candidate = |job: &ScheduledJob<'_>| job.weight > 0 && job.exclusive.is_disjoint(&self.resources_in_use);
        let fits = |job: &ScheduledJob<'_>| job.weight.min(capacity.0) <= self.free && is_candidate(job);
        let (first, index) = (self.waiting.iter().position(is_candidate)?, self.waiting.iter().position(fits)?);
        if index != first && self.overtaken == MAX_OVERTAKEN {
            return None;
        }
        self.overtaken = if index == first { 0 } else { self.overtaken + 1 };
        let job = self.waiting.remove(index);
        self.free -= job.weight.min(capacity.0);
        self.resources_in_use.extend(&job.exclusive);
        Some(job)
    }

    /// Earlier jobs get their resources first, because a job in the background can hold them for a long time.
    fn take_background_job(&mut self) -> Option<ScheduledJob<'a>> {
        let mut taken = self.resources_in_use.clone();
        let index = self.waiting.iter().position(|job| {
            let is_free = job.exclusive.is_disjoint(&taken);
            taken.extend(&job.exclusive);
            job.weight == 0 && is_free
        })?;
        let job = self.waiting.remove(index);
        self.resources_in_use.extend(&job.exclusive);
        Some(job)
    }

    fn release(&mut self, weight: u32, exclusive: &BTreeSet<&'static str>) {
        self.free += weight;
        self.resources_in_use.retain(|resource| !exclusive.contains(resource));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    /// Verifies that all jobs run and that the weight of parallel jobs is never above `max_weight`.
    fn check(weights: &[u32], capacity: u32, exclusive: Option<&'static str>, max_weight: u32) {
        check_with_load(weights, capacity, exclusive, true, max_weight);
    }

    fn check_with_load(
        weights: &[u32],
        capacity: u32,
        exclusive: Option<&'static str>,
        is_idle: bool,
        max_weight: u32,
    ) {
        let (current, max, done) = (AtomicU32::new(0), AtomicU32::new(0), AtomicU32::new(0));
        let jobs = weights.iter().map(|weight| {
            let (current, max, done) = (&current, &max, &done);
            let run = Box::new(move || {
                max.fetch_max(current.fetch_add(*weight, Ordering::SeqCst) + weight, Ordering::SeqCst);
                thread::yield_now();
                current.fetch_sub(*weight, Ordering::SeqCst);
                done.fetch_add(1, Ordering::SeqCst);
            });
            ScheduledJob { weight: *weight, exclusive: exclusive.into_iter().collect(), run }
        });
        run(jobs.collect(), MachineCapacity(capacity), None, || is_idle);
        assert_eq!(done.load(Ordering::SeqCst) as usize, weights.len());
        assert!(max.load(Ordering::SeqCst) <= max_weight, "{weights:?}: {max:?} at the same time");
    }

    #[test]
    fn parallel_jobs_fit_the_capacity() {
        check(&[3, 3, 3, 1, 1, 6, 2], 6, None, 6);
        check(&[1; 40], 4, None, 4);
    }

    #[test]
    fn lighter_jobs_do_not_overtake_a_heavy_one_for_ever() {
        let job = |weight| ScheduledJob { weight, exclusive: BTreeSet::new(), run: Box::new(|| {}) };
        let waiting = [3, 1, 1, 1, 1, 1, 1].map(job).into();
        let mut state = SchedulerState { waiting, overtaken: 0, free: 1, resources_in_use: BTreeSet::new() };
        for _ in 0..MAX_OVERTAKEN {
            assert_eq!(state.take_job(MachineCapacity(3)).map(|job| job.weight), Some(1));
            state.free += 1;
        }
        assert!(state.take_job(MachineCapacity(3)).is_none());
        state.free = 3;
        assert_eq!(state.take_job(MachineCapacity(3)).map(|job| job.weight), Some(3));
    }

    #[test]
    fn background_job_waits_only_for_its_resource() {
        let job = |(weight, resource)| ScheduledJob { weight, exclusive: [resource].into(), run: Box::new(|| {}) };
        let waiting = [(3, "cargo"), (0, "cargo"), (0, "go"), (0, "go")].map(job).into();
        let mut state = SchedulerState { waiting, overtaken: 0, free: 0, resources_in_use: BTreeSet::new() };
        assert!(state.take_job(MachineCapacity(3)).is_none());
        assert_eq!(state.take_background_job().map(|job| job.exclusive), Some(["go"].into()));
        assert!(state.take_background_job().is_none());
    }

    #[test]
    fn jobs_run_in_sequence_on_a_busy_machine() {
        check_with_load(&[1; 40], 4, None, false, 1);
    }

    #[test]
    fn load_is_read_from_proc_stat() {
        assert_eq!(cores_and_runnable("cpu  9 9\ncpu0 4 4\ncpu1 5 5\nprocs_running 7\nprocs_blocked 1\n"), (2, 6));
        assert_eq!(cores_and_runnable(""), (0, 0));
        assert_eq!(unused_percent("cpu  10 10 10 10\ncpu0 1 1", "cpu  110 60 50 20\ncpu0 9 9"), 30);
        assert_eq!(unused_percent("", ""), 0);
        assert_eq!(load_of_last_minute("47.93 3.10 0.50 52/900 1234\n"), 47);
    }

    #[test]
    fn no_job_starts_when_the_time_is_over() {
        let mut has_run = false;
        let job = ScheduledJob { weight: 1, exclusive: BTreeSet::new(), run: Box::new(|| has_run = true) };
        run(vec![job], MachineCapacity(1), Some(Instant::now()), || true);
        assert!(!has_run);
    }

    #[test]
    fn too_heavy_job_runs_alone() {
        check(&[9, 1, 9], 4, None, 9);
    }

    #[test]
    fn exclusive_jobs_run_in_sequence() {
        check(&[1, 1, 1, 1], 4, Some("cargo"), 1);
    }

    #[test]
    fn core_that_is_always_busy_does_not_count() {
        for (runnable, want) in [([0, 0], 16), ([0, 3], 16), ([1, 2], 8), ([9, 9], 8)] {
            let samples = runnable.map(|threads| (2, threads));
            assert_eq!(MachineCapacity::of(2, &samples), MachineCapacity(want), "{runnable:?}");
        }
    }
}
