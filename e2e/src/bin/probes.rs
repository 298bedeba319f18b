//! Sends probes at a fixed rate and prints the response times. For the benchmark `bench/probes`.
//!
//! A response time counts from the planned time of the request. So a late response also delays the requests after it.
//! If the time counted from the actual start of a request, long delays would appear in only one response time.

use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use kraftlet_e2e::bench::{measure_machine_delay, percentile};
use kraftlet_e2e::http_client::BlockingHttpClient;
use kraftlet_e2e::wait::pause;

const USAGE: &str = "usage: probes ADDRESS:PORT PER_SECOND SECONDS
Prints a line for each path: path, requests, errors, and the 50th percentile, the 99th percentile and the maximum of the
response times in microseconds. The line `machine` has those of a server that only echoes a byte.";

const PATHS: [&str; 3] = ["/livez", "/readyz", "/startupz"];

/// The first client opens a new connection for each request, as a kubelet does. The others reuse their connections.
const CLIENTS: u32 = 10;

/// The default timeout of a probe in Kubernetes.
const TIMEOUT: Duration = Duration::from_secs(1);

struct ProbeMeasurement {
    path: &'static str,
    response_time: Duration,
    succeeded: bool,
}

#[derive(Clone, Copy)]
struct ProbeSchedule {
    starts_at: Instant,
    per_second: u32,
    seconds: u32,
}

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [address, per_second, seconds] = arguments.as_slice() else { bail!("{USAGE}") };
    let address: SocketAddr = address.parse()?;
    let (per_second, seconds) = (per_second.parse()?, seconds.parse()?);
    let schedule = ProbeSchedule { starts_at: Instant::now() + Duration::from_millis(100), per_second, seconds };
    let clients = (0..CLIENTS).map(|client| thread::spawn(move || send_probes(address, schedule, client)));
    let threads: Vec<_> = clients.collect();
    print_row("machine", 0, measure_machine_delay(per_second / CLIENTS, seconds)?);
    let all: Vec<ProbeMeasurement> = threads.into_iter().flat_map(|thread| thread.join().unwrap_or_default()).collect();
    for path in PATHS {
        let of_path = all.iter().filter(|one| one.path == path);
        print_row(path, of_path.clone().filter(|one| !one.succeeded).count(), of_path.map(|one| one.response_time));
    }
    Ok(())
}

fn print_row(path: &str, errors: usize, times: impl IntoIterator<Item = Duration>) {
    let times_us: Vec<f64> = times.into_iter().map(|time| time.as_secs_f64() * 1e6).collect();
    let [p50, p99, maximum] = [50, 99, 100].map(|percent| percentile(&times_us, percent));
    println!("{path}\t{}\t{errors}\t{p50:.0}\t{p99:.0}\t{maximum:.0}", times_us.len());
}

fn send_probes(address: SocketAddr, schedule: ProbeSchedule, client: u32) -> Vec<ProbeMeasurement> {
    let mut agent = BlockingHttpClient::new(address, TIMEOUT);
    let mut measurements = Vec::new();
    for number in (client..schedule.per_second * schedule.seconds).step_by(CLIENTS as usize) {
        let planned_at = schedule.starts_at + Duration::from_secs(1) * number / schedule.per_second;
        pause(planned_at.saturating_duration_since(Instant::now()));
        let path = PATHS[number as usize % PATHS.len()];
        let response = if client == 0 { agent.get_on_new_connection(path) } else { agent.get(path) };
        let response_time = planned_at.elapsed();
        let succeeded = response.is_ok_and(|one| one.status == 200 || (one.status == 503 && path != "/livez"));
        measurements.push(ProbeMeasurement { path, response_time, succeeded });
    }
    measurements
}
