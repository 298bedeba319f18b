//! Runs jobs in parallel, limited by their weights.

use std::collections::BTreeSet;
use std::sync::{Condvar, Mutex, PoisonError};
use std::thread;

/// The total weight of jobs that run at the same time, in units of one Kafka node's JVM.
///
/// Eight for each core: a Kafka node uses two seconds of CPU to start, and little afterwards. With more, nodes would
/// start so slowly that Kafka's own timeouts expire. With fewer, cores would be idle while cases wait for
/// certificates to expire.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MachineCapacity(pub u32);

impl MachineCapacity {
    pub fn of_machine() -> Self {
        let cores = thread::available_parallelism().map_or(1, std::num::NonZero::get);
        Self(u32::try_from(cores).unwrap_or(1).saturating_mul(8))
    }
}

pub struct ScheduledJob<'a> {
    /// In units of one Kafka node's JVM. A job that exceeds the capacity runs alone.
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

/// Runs all jobs in order. If a job does not fit yet, a few later jobs that fit can start before it.
pub fn run(jobs: Vec<ScheduledJob<'_>>, capacity: MachineCapacity) {
    let state =
        Mutex::new(SchedulerState { waiting: jobs, overtaken: 0, free: capacity.0, resources_in_use: BTreeSet::new() });
    let changed = Condvar::new();
    thread::scope(|scope| {
        for _ in 0..capacity.0 {
            scope.spawn(|| run_worker(&state, &changed, capacity));
        }
    });
}

fn run_worker(state: &Mutex<SchedulerState<'_>>, changed: &Condvar, capacity: MachineCapacity) {
    loop {
        let mut guard = state.lock().unwrap_or_else(PoisonError::into_inner);
        let job = loop {
            if guard.waiting.is_empty() {
                return;
            }
            if let Some(job) = guard.take_job(capacity) {
                break job;
            }
            guard = changed.wait(guard).unwrap_or_else(PoisonError::into_inner);
        };
        drop(guard);
        let ScheduledJob { weight, exclusive, run } = job;
        run();
        let mut guard = state.lock().unwrap_or_else(PoisonError::into_inner);
        guard.free += weight.min(capacity.0);
        guard.resources_in_use.retain(|resource| !exclusive.contains(resource));
        changed.notify_all();
    }
}

impl<'a> SchedulerState<'a> {
    fn take_job(&mut self, capacity: MachineCapacity) -> Option<ScheduledJob<'a>> {
        let has_resource = |job: &ScheduledJob<'_>| job.exclusive.is_disjoint(&self.resources_in_use);
        let fits = |job: &ScheduledJob<'_>| job.weight.min(capacity.0) <= self.free && has_resource(job);
        let (first, index) = (self.waiting.iter().position(has_resource)?, self.waiting.iter().position(fits)?);
        if index != first && self.overtaken == MAX_OVERTAKEN {
            return None;
        }
        self.overtaken = if index == first { 0 } else { self.overtaken + 1 };
        let job = self.waiting.remove(index);
        self.free -= job.weight.min(capacity.0);
        self.resources_in_use.extend(&job.exclusive);
        Some(job)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    /// Verifies that all jobs run and that the weight of parallel jobs is never above `max_weight`.
    fn check(weights: &[u32], capacity: u32, exclusive: Option<&'static str>, max_weight: u32) {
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
        run(jobs.collect(), MachineCapacity(capacity));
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
    fn too_heavy_job_runs_alone() {
        check(&[9, 1, 9], 4, None, 9);
    }

    #[test]
    fn exclusive_jobs_run_in_sequence() {
        check(&[1, 1, 1, 1], 4, Some("cargo"), 1);
    }
}
