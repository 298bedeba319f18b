//! Benchmark figures: the measured value, the goal on an idle machine, and the limit on any machine.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anstream::adapter::strip_str;
use anyhow::{Result, ensure};
use kraftlet::on_call::{Cell, render_table};

use crate::process::{BUILD_DEADLINE, output_within};
use crate::repository;
use crate::testbed::context::CaseContext;
use crate::testbed::programs::{cargo_build, target_folder};
use crate::wait::pause;

/// Whether a figure must not be larger or must not be smaller than its goal and limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FigureBound {
    AtMost,
    AtLeast,
}

#[derive(Debug, Clone)]
pub struct BenchmarkFigure {
    /// Includes the unit.
    pub name: String,
    pub measured: f64,
    pub bound: FigureBound,
    /// Expected on an idle machine. A missed goal is only printed.
    pub goal: f64,
    /// Required on any machine, also a busy one. The benchmark fails if the limit is missed.
    pub limit: f64,
}

impl BenchmarkFigure {
    pub fn at_most(name: impl Into<String>, measured: f64, goal: f64, limit: f64) -> Self {
        Self { name: name.into(), measured, bound: FigureBound::AtMost, goal, limit }
    }

    pub fn at_least(name: impl Into<String>, measured: f64, goal: f64, limit: f64) -> Self {
        Self { name: name.into(), measured, bound: FigureBound::AtLeast, goal, limit }
    }

    /// An infinite limit is never met, because no measurement could miss it.
    fn meets(&self, limit: f64) -> bool {
        if !limit.is_finite() {
            return false;
        }
        match self.bound {
            FigureBound::AtMost => self.measured <= limit,
            FigureBound::AtLeast => self.measured >= limit,
        }
    }

    fn row(&self) -> [Cell; 5] {
        let result = match (self.meets(self.goal), self.meets(self.limit)) {
            (true, true) => "goal met",
            (false, true) => "goal missed",
            (_, false) => "LIMIT MISSED",
        };
        let sign = if self.bound == FigureBound::AtMost { "<=" } else { ">=" };
        let number = |value: f64| format!("{value:.2}");
        [
            Cell::plain(&self.name),
            Cell::plain(number(self.measured)),
            Cell::plain(format!("{sign} {}", number(self.goal))),
            Cell::plain(format!("{sign} {}", number(self.limit))),
            Cell::plain(result),
        ]
    }
}

/// Adds the figures to the report at the end of the run, and fails if one misses its limit.
pub fn report(context: &CaseContext<'_>, figures: &[BenchmarkFigure]) -> Result<()> {
    let rows: Vec<[Cell; 5]> = figures.iter().map(BenchmarkFigure::row).collect();
    context.report(&strip_str(&render_table(["FIGURE", "MEASURED", "GOAL", "LIMIT", ""], &rows)).to_string());
    let missed: Vec<&str> = figures.iter().filter(|one| !one.meets(one.limit)).map(|one| one.name.as_str()).collect();
    ensure!(missed.is_empty(), "figures miss their limits: {missed:?}");
    Ok(())
}

/// Builds the benchmark of webhook and signer with the options of the release, and returns its path.
pub fn build_fleet() -> Result<PathBuf> {
    let output = output_within(&mut Command::new(repository().join("e2e/build-fleet.sh")), BUILD_DEADLINE)?;
    Ok(output.trim().into())
}

pub fn build_program(context: &CaseContext<'_>, name: &str) -> Result<PathBuf> {
    context.run(&mut cargo_build(name))?;
    Ok(target_folder().join("debug").join(name))
}

/// The response times of a server that only echoes a byte, counted from the planned time of each request.
///
/// A busy host delays each wake-up of a thread, and a request needs three: client, server, client. The delay of a timer
/// alone would cover only the first.
pub fn measure_machine_delay(per_second: u32, seconds: u32) -> Result<Vec<Duration>> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let mut client = TcpStream::connect(listener.local_addr()?)?;
    let (mut server, _) = listener.accept()?;
    thread::spawn(move || while server.read_exact(&mut [0]).and_then(|()| server.write_all(&[0])).is_ok() {});
    let first_at = Instant::now();
    let response_time = |number| {
        let planned_at = first_at + Duration::from_secs(1) * number / per_second;
        pause(planned_at.saturating_duration_since(Instant::now()));
        client.write_all(&[0])?;
        client.read_exact(&mut [0])?;
        Ok(planned_at.elapsed())
    };
    (1..=per_second * seconds).map(response_time).collect()
}

/// The nearest-rank percentile (0 to 100).
pub fn percentile(values: &[f64], percent: usize) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let rank = (sorted.len() * percent).div_ceil(100).max(1);
    sorted.get(rank - 1).copied().unwrap_or(f64::NAN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentile_is_the_nearest_rank() {
        let values: Vec<f64> = (1..=10).map(f64::from).collect();
        assert_eq!((percentile(&values, 50), percentile(&values, 99)), (5.0, 10.0));
        assert!(percentile(&[], 50).is_nan());
    }

    #[test]
    fn infinite_limit_is_not_met() {
        let figure = BenchmarkFigure::at_most("p99 ms", 2.0, 1.0, f64::INFINITY);
        assert!(!figure.meets(figure.limit));
    }

    #[test]
    fn missed_goal_still_meets_the_limit() {
        let figure = BenchmarkFigure::at_most("p99 ms", 2.0, 1.0, 5.0);
        assert!(!figure.meets(figure.goal) && figure.meets(figure.limit));
    }
}
