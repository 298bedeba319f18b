//! The demo: real Kafka nodes that kraftlet configures, with mutual TLS. Their certificates are renewed about once a
//! minute while clients produce and consume. `e2e/demo.sh` starts this program, which installs what it needs.

mod events;
mod kubernetes;

use std::collections::BTreeSet;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use clap::Parser;
use jiff::{SignedDuration, Timestamp};
use kraftlet::on_call::{Cell, render_table};
use kraftlet_e2e::cache::TestCache;
use kraftlet_e2e::cluster::spec::{ClusterSpec, NodeLayout, QuorumType, ReloadFlag};
use kraftlet_e2e::cluster::{TestCluster, training};
use kraftlet_e2e::cluster_under_load::{ClusterUnderLoad, RECORDS_PER_SECOND};
use kraftlet_e2e::harness::case::CaseContext;
use kraftlet_e2e::machine::RunEnvironment;
use kraftlet_e2e::testbed::{RELEASES, Testbed};
use kraftlet_e2e::{machine, supervisor, wait};

use crate::events::{EventPrinter, print_event};

/// Starts real Kafka nodes with kraftlet on loopback addresses, and clients that produce and consume with mutual TLS.
/// The certificates are valid for two minutes and are renewed under load. After the first ones have expired, the demo
/// restarts the quorum leader and replaces the CA. The cluster then runs until Ctrl-C.
#[derive(Debug, Parser)]
#[command(
    name = "e2e/demo.sh",
    after_help = "Examples:
  e2e/demo.sh --once                                   # ends after four minutes, with a summary
  e2e/demo.sh --brief --kafka 3.9.2 --mode dedicated   # ends after the table of the nodes
  e2e/demo.sh --kubernetes --once                      # in pods of a real Kubernetes (needs root and micromamba)"
)]
struct DemoArguments {
    /// The release of Kafka
    #[arg(long, default_value = "4.4.0", value_parser = clap::builder::PossibleValuesParser::new(RELEASES))]
    kafka: String,
    /// Combined: 3 nodes; dedicated: 3 controllers and 3 brokers
    #[arg(long, value_enum, default_value_t = NodeLayout::Combined)]
    mode: NodeLayout,
    /// How the voters of the quorum are configured
    #[arg(long, value_enum, default_value_t = QuorumType::Static)]
    quorum: QuorumType,
    /// How Kafka loads a renewed certificate. With admin-api, the demo shows which channels need a restart
    #[arg(long, value_enum, default_value_t = ReloadFlag::Engine)]
    reload: ReloadFlag,
    /// End after all steps, with a summary
    #[arg(long)]
    once: bool,
    /// End after the start of the cluster, before the first renewal
    #[arg(long)]
    brief: bool,
    /// Keep the folder with disks and logs if the demo fails
    #[arg(long)]
    keep: bool,
    /// Run in pods of a real Kubernetes from conda-forge; needs root and micromamba
    #[arg(long, conflicts_with_all = ["brief", "kafka", "mode", "quorum", "reload"])]
    kubernetes: bool,
}

const LIFETIME_S: u32 = 120;

const FIRST_RECORDS: u32 = 100;

fn main() -> ExitCode {
    let arguments = DemoArguments::parse();
    let code = match supervisor::enter_run() {
        Some(folder) => run_demo(&arguments, &folder).map(|()| 0),
        None => prepare_machine(&arguments).and_then(|environment| supervisor::supervise(arguments.keep, environment)),
    };
    match code {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::from(1)
        }
    }
}

fn prepare_machine(arguments: &DemoArguments) -> Result<RunEnvironment> {
    let cache = TestCache::of_user()?;
    let mut prerequisites = machine::KAFKA.to_vec();
    if arguments.kubernetes {
        prerequisites.extend(machine::for_pods(kubernetes::SETUP.release));
    }
    let environment = machine::prepare(&cache, [&prerequisites[..]].into_iter())?;
    match machine::advice(&cache, &prerequisites) {
        Some(advice) => bail!("the demo cannot run on this machine; {advice}"),
        None => Ok(environment),
    }
}

fn run_demo(arguments: &DemoArguments, run_folder: &Path) -> Result<()> {
    let started_at = Timestamp::now();
    let testbed = Testbed::new(run_folder.to_owned(), training::train)?;
    let folder = run_folder.join("demo");
    let context = CaseContext::new(&testbed, folder.clone(), &run_folder.join("demo.log"), false)?;
    if arguments.kubernetes {
        return kubernetes::run_demo(&context, arguments.once);
    }
    let release = RELEASES.into_iter().find(|one| *one == arguments.kafka).context("there is no such release")?;
    let spec = ClusterSpec::new(release, arguments.mode).quorum(arguments.quorum).reload(arguments.reload);
    let spec = spec.lifetime_s(LIFETIME_S);
    eprintln!("starting {} nodes of {spec} in {} ...", spec.nodes(), folder.display());
    let cluster = TestCluster::from_spec(&testbed, &folder, &spec)?;
    let mut loaded = ClusterUnderLoad::start(cluster)?;
    loaded.cluster.client()?.round_trip("demo", FIRST_RECORDS)?;
    print_event(&format!("all nodes run; a client has produced and consumed {FIRST_RECORDS} records with mutual TLS"));
    print_nodes(&loaded)?;
    print_probes(&loaded)?;
    if !arguments.brief {
        let printer = EventPrinter::start(&loaded)?;
        print_event(&format!(
            "clients send {RECORDS_PER_SECOND} records a second, and connect to every broker each second"
        ));
        match arguments.reload {
            ReloadFlag::Engine => show_renewals(&mut loaded, &context)?,
            ReloadFlag::AdminApi => show_pending_restart(&loaded)?,
        }
        if !arguments.once {
            let properties = folder.join("load.properties");
            print_event("the cluster continues to run; stop it with Ctrl-C");
            print_event(&format!("clients can connect with {}", properties.display()));
            loaded.wait_until(Timestamp::now() + SignedDuration::from_hours(24 * 365), "Ctrl-C")?;
        }
        drop(printer);
    }
    let summary = loaded.stop_workload_allowing_interruptions(&context)?;
    println!("The clients have sent {} records, and have received each one once and in order.", summary.count("sent")?);
    println!("They have tried {} new connections, and no TLS handshake was refused.", summary.count("probes")?);
    let seconds = (Timestamp::now() - started_at).as_secs();
    println!("done in {seconds} s: no request failed, no record was lost or duplicated");
    Ok(())
}

fn show_renewals(loaded: &mut ClusterUnderLoad, context: &CaseContext<'_>) -> Result<()> {
    let expired_at = loaded.first_issued_at + SignedDuration::from_secs(i64::from(LIFETIME_S) + 10);
    let time = expired_at.strftime("%H:%M:%S");
    print_event(&format!("waiting until {time}, when the first leaves have expired; kraftlet renews them before"));
    loaded.wait_until(expired_at, "the first leaves expire")?;
    print_event(&format!("restarting {}, the quorum leader", loaded.leader()?));
    let pod = loaded.stop_and_start_leader()?;
    print_event(&format!("{pod} runs again, and its replicas are in sync"));
    print_event("replacing the CA of the nodes");
    loaded.rotate_ca(context)?;
    print_event("every listener presents a leaf of the new CA, and no node trusts the old one");
    print_nodes(loaded)
}

/// Prints `kraftlet status` after a renewal with the Admin API. The listeners have reloaded. For the raft client, the
/// status has the date by which Kafka must be restarted.
fn show_pending_restart(loaded: &ClusterUnderLoad) -> Result<()> {
    // A leaf is renewed after two thirds of its lifetime.
    let renewed_at = loaded.first_issued_at + SignedDuration::from_secs(i64::from(LIFETIME_S) * 5 / 6);
    loaded.wait_until(renewed_at, "every node has renewed its leaf")?;
    print_event("kraftlet status:");
    let mut status = loaded.cluster.programs.command(&["status", "--all", "--settings"]);
    // The exit code is 1, because a restart is pending.
    status.arg(loaded.cluster.settings_file()).status()?;
    Ok(())
}

/// Prints what the agent of one node answers to Kubernetes. It observes the quorum a moment later than the clients.
fn print_probes(loaded: &ClusterUnderLoad) -> Result<()> {
    let pod = loaded.leader()?;
    let agent = loaded.cluster.node(&pod)?.agent()?;
    let (checks, quorum) = wait::until(&format!("{pod} is ready"), || {
        let response = agent.get("/readyz?verbose")?;
        let quorum = agent.status()?["quorum"].take();
        wait::holds(response.status == 200 && quorum["state"] == "Healthy", || response.body.clone())?;
        Ok((response.body, quorum))
    })?;
    print_event(&format!("the agent of {pod} observes the quorum: {}", quorum["message"].as_str().unwrap_or_default()));
    print_event("a probe of /readyz gets the status 200:");
    checks.lines().for_each(|line| println!("          {line}"));
    Ok(())
}

fn print_nodes(loaded: &ClusterUnderLoad) -> Result<()> {
    let (leader, leaves) = (loaded.leader()?, loaded.served_leaves()?);
    let mut rows = Vec::new();
    for (pod, node) in &loaded.cluster.nodes {
        let listeners = node.listeners()?;
        let presented = leaves.iter().filter(|leaf| listeners.contains(&leaf.address));
        let presented: BTreeSet<_> = presented.map(|leaf| (leaf.fingerprint.get(..8), &leaf.not_after)).collect();
        let (leaf, not_after) = presented.first().copied().context("a node presents no leaf")?;
        let leaf = if presented.len() == 1 { leaf.unwrap_or_default() } else { "different leaves" };
        let ports: Vec<&str> = listeners.iter().filter_map(|one| one.rsplit(':').next()).collect();
        let quorum_role = if *pod == leader { "leader" } else { "" };
        let cells = [pod, &node.id()?.to_string(), &node.property("process.roles")?, &ports.join(" ")];
        let [name, id, roles, ports] = cells.map(Cell::plain);
        rows.push([name, id, roles, ports, Cell::plain(leaf), Cell::plain(not_after), Cell::plain(quorum_role)]);
    }
    anstream::print!("{}", render_table(["NODE", "ID", "ROLES", "PORTS", "LEAF", "NOT AFTER", "QUORUM"], &rows));
    Ok(())
}
