//! `kraftlet renew` and `kraftlet forget-old-trust`: send an order to agents, and wait until each is done.
//!
//! If a renewal fails, only one node should be affected. So the other agents get the order when the first one has
//! reported success. They get it at once, so that the time does not grow with the number of nodes. A leaf of a new
//! CA is installed only when the others trust that CA, so they also get the order when the first one waits for that.
//!
//! This file does I/O.

use std::io::Write;
use std::time::Duration;

use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use tokio::time::{Instant, sleep};

use crate::agent_api::{AgentError, OrderKind};
use crate::base::reporting::BoundedText;
use crate::base::{HasReason, Reason, error_chain};
use crate::cluster::parse_duration;
use crate::health::{OrderState, OrderStatus};
use crate::on_call::agents;
use crate::on_call::agents::{AgentArgs, SelectedAgent};
use crate::on_call::wait::CommandWait;
use crate::program::{CommandError, Exit};
use crate::{agent_api, program};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kraftlet renew --wait                     # this pod; wait until the new certificate is verified
  kraftlet renew --all                      # all nodes, if they run on this machine
  kraftlet renew --address 127.0.0.1:9641   # through kubectl port-forward

With --all, one node renews first. After it is verified, the others renew in parallel. If it fails, they are skipped.
Exit codes: 0 done; 1 may succeed if tried again; 2 manual action is required; \
64 wrong settings or usage.")]
pub struct RenewArgs {
    #[command(flatten)]
    agents: AgentArgs,
    /// Renew only this certificate
    #[arg(long, value_name = "NAME")]
    certificate: Option<String>,
    /// Wait until the new certificate is verified; implied by --all
    #[arg(long)]
    wait: bool,
    /// How long to wait for each node
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = parse_timeout)]
    timeout: Duration,
}

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kraftlet forget-old-trust --certificate clients         # this pod
  kraftlet forget-old-trust --certificate clients --all   # all nodes, if they run on this machine

After a CA rotation, kraftlet removes the old CA when no node needs it. If the truststore is also used \
to authenticate clients, kraftlet keeps the old CA until it expires, because clients may still have \
certificates from it. Run this command when no client has one any more. The command does not check this, but \
kubectl kraftlet forget-old-trust --dry-run lists the clients that the nodes have seen. \
A CA that a node still needs is kept.
Exit codes: 0 done; 1 may succeed if tried again; 2 manual action is required; \
64 wrong settings or usage.")]
pub struct ForgetOldTrustArgs {
    #[command(flatten)]
    agents: AgentArgs,
    #[command(flatten)]
    trust: OldTrustArgs,
}

#[derive(Debug, Args)]
pub struct OldTrustArgs {
    /// The certificate in the settings whose truststore has the old CA
    #[arg(long, value_name = "NAME")]
    certificate: String,
    /// How long to wait for each node
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = parse_timeout)]
    pub timeout: Duration,
}

impl OldTrustArgs {
    pub fn order(&self) -> OrderKind {
        OrderKind::ForgetOldTrust { certificate: BoundedText::new(&self.certificate) }
    }
}

/// How long to wait for an order, and how much of that an earlier wait has taken.
#[derive(Clone, Copy)]
struct TimeLimit {
    total: Duration,
    used: Duration,
}

impl TimeLimit {
    fn new(total: Duration) -> Self {
        Self { total, used: Duration::ZERO }
    }
}

/// Agents respond from memory. This time is for the network and a busy machine.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Most orders take a fraction of a second. The pause between two queries doubles up to the maximum.
const FIRST_POLL_INTERVAL: Duration = Duration::from_millis(25);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Each is a connection through the API server and a kubelet.
const MAX_CONCURRENT_ORDERS: usize = 64;

pub fn renew(args: &RenewArgs) -> Result<(), CommandError> {
    let agents = agents::select_orders_ports(&args.agents)?;
    let order = OrderKind::Renew { certificate: args.certificate.as_ref().map(BoundedText::new) };
    let timeout = (args.wait || args.agents.all).then_some(args.timeout);
    program::block_on(Exit::Retryable, send_to_each(&agents, &order, timeout, false))?
}

pub fn forget_old_trust(args: &ForgetOldTrustArgs) -> Result<(), CommandError> {
    let agents = agents::select_orders_ports(&args.agents)?;
    program::block_on(Exit::Retryable, send_to_each(&agents, &args.trust.order(), Some(args.trust.timeout), false))?
}

/// Sends the order to the first agent and then to all others, and waits at most `timeout` until it is done; `None`: only
/// until it is accepted. If the first one fails, the others are skipped. With `keep_going`, all get the order at once.
pub async fn send_to_each(
    agents: &[SelectedAgent],
    order: &OrderKind,
    timeout: Option<Duration>,
    keep_going: bool,
) -> Result<(), CommandError> {
    let bar = progress_bar(agents.len());
    let result = match agents {
        [first, others @ ..] if !keep_going && !others.is_empty() => {
            send_to_one_first(first, others, order, timeout, &bar).await
        }
        _ => send_to_all(agents, order, timeout, &bar).await,
    };
    bar.finish_and_clear();
    result
}

async fn send_to_one_first(
    first: &SelectedAgent,
    others: &[SelectedAgent],
    order: &OrderKind,
    timeout: Option<Duration>,
    bar: &ProgressBar,
) -> Result<(), CommandError> {
    let names = Vec::from_iter(others.iter().map(|one| one.name.as_str()));
    let skip_others = |_: &CommandError| print_line(bar, &format!("skipped: {}", names.join(", ")));

    bar.set_message(first.name.clone());
    let number = send(first, order).await.inspect_err(skip_others)?;
    let Some(limit) = timeout else {
        print_line(bar, &accepted_line(first, number));
        return send_to_all(others, order, timeout, bar).await;
    };

    let (wait, begun) = (CommandWait::new(bar), Instant::now());
    let status = wait_until(first, number, TimeLimit::new(limit), &wait, Some(Reason::NewCaNotTrusted))
        .await
        .inspect_err(skip_others)?;
    let rest = TimeLimit { total: limit, used: begun.elapsed() };
    if status.state == OrderState::Done {
        print_line(bar, &count_as_done(first, &status, bar));
        return send_to_all(others, order, timeout, bar).await;
    }

    send_to_all(others, order, timeout, bar).await?;
    let status = wait_until(first, number, rest, &wait, None).await?;
    print_line(bar, &count_as_done(first, &status, bar));
    Ok(())
}

async fn send_to_all(
    agents: &[SelectedAgent],
    order: &OrderKind,
    timeout: Option<Duration>,
    bar: &ProgressBar,
) -> Result<(), CommandError> {
    let orders = agents.iter().map(|agent| send_to_one(agent.clone(), order.clone(), timeout, bar.clone()));
    let mut failures = Vec::new();
    for result in program::run_concurrently(MAX_CONCURRENT_ORDERS, Vec::from_iter(orders)).await {
        match result {
            Ok(line) => print_line(bar, &line),
            Err(failure) => failures.push(failure),
        }
    }
    failures.into_iter().reduce(CommandError::combine).map_or(Ok(()), Err)
}

/// Returns a line with the result.
async fn send_to_one(
    agent: SelectedAgent,
    order: OrderKind,
    timeout: Option<Duration>,
    bar: ProgressBar,
) -> Result<String, CommandError> {
    bar.set_message(agent.name.clone());
    let number = send(&agent, &order).await?;
    let Some(timeout) = timeout else { return Ok(accepted_line(&agent, number)) };
    let status = wait_until_done(&agent, number, timeout, &CommandWait::new(&bar)).await?;
    Ok(count_as_done(&agent, &status, &bar))
}

fn accepted_line(agent: &SelectedAgent, number: u64) -> String {
    format!("{}: accepted as request {number}", agent.name)
}

/// Returns a line with the result.
fn count_as_done(agent: &SelectedAgent, status: &OrderStatus, bar: &ProgressBar) -> String {
    bar.inc(1);
    format!("{}: {}: {}", agent.name, status.reason, status.message)
}

/// Returns the number of the order.
pub async fn send(agent: &SelectedAgent, order: &OrderKind) -> Result<u64, CommandError> {
    let accepted = agent_api::send_order(&agent.address, order, Instant::now() + RESPONSE_TIMEOUT).await;
    accepted.map_err(|error| agent_failure(&agent.name, &error))
}

/// An order that has failed or was refused is an error. `outer` learns what the order waits for.
pub(crate) async fn wait_until_done(
    agent: &SelectedAgent,
    number: u64,
    timeout: Duration,
    outer: &CommandWait,
) -> Result<OrderStatus, CommandError> {
    wait_until(agent, number, TimeLimit::new(timeout), outer, None).await
}

/// As [`wait_until_done`], but also returns an order that is running with the reason `enough`.
async fn wait_until(
    SelectedAgent { name, address }: &SelectedAgent,
    number: u64,
    TimeLimit { total, used }: TimeLimit,
    outer: &CommandWait,
    enough: Option<Reason>,
) -> Result<OrderStatus, CommandError> {
    let wait = CommandWait::new(&ProgressBar::hidden());
    let poll = async {
        let mut pause = FIRST_POLL_INTERVAL;
        loop {
            let cause = match agent_api::fetch_order_status(address, number, Instant::now() + RESPONSE_TIMEOUT).await {
                Ok(status) => {
                    let cause = format!("{} ({})", status.message, status.reason);
                    let failure = |exit| CommandError::new(exit, Reason::OrderFailed, format!("{name}: {cause}"));
                    match status.state {
                        OrderState::Done => return Ok(status),
                        OrderState::Running if enough.is_some_and(|enough| status.reason == enough) => {
                            return Ok(status);
                        }
                        OrderState::Failed => return Err(failure(Exit::Retryable)),
                        OrderState::Refused => return Err(failure(Exit::ActionRequired)),
                        OrderState::Running | OrderState::Unknown => cause,
                    }
                }
                Err(error) if matches!(error, AgentError::Refused { .. }) || !error.is_retryable() => {
                    return Err(agent_failure(name, &error));
                }
                // An agent may not respond for some time.
                Err(error) => error_chain(&error),
            };
            outer.set_cause(format!("{name}: {cause}"));
            wait.set_cause(cause);
            sleep(pause).await;
            pause = (2 * pause).min(MAX_POLL_INTERVAL);
        }
    };
    wait.limit(total.saturating_sub(used), "its agent does not respond", poll).await.map_err(|cause| {
        let message = format!("{name}: not done after {} s: {cause}", total.as_secs());
        CommandError::new(Exit::Retryable, Reason::OrderTimedOut, message)
    })?
}

fn agent_failure(name: &str, error: &AgentError) -> CommandError {
    let exit = if error.is_retryable() { Exit::Retryable } else { Exit::ActionRequired };
    CommandError::new(exit, error.reason(), format!("{name}: {}", error_chain(error)))
}

/// Is visible only if there is a terminal.
pub fn progress_bar(nodes: usize) -> ProgressBar {
    let style = ProgressStyle::with_template("{spinner} {pos}/{len} {bar:20} {elapsed} {wide_msg}");
    ProgressBar::new(nodes as u64).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
}

/// Prints a line on standard output, above the bar. A closed pipe is not an error.
pub fn print_line(bar: &ProgressBar, line: &str) {
    bar.suspend(|| {
        let _ = writeln!(anstream::stdout(), "{line}");
    });
}

pub fn parse_timeout(text: &str) -> Result<Duration, String> {
    let time = parse_duration(text).ok_or("expected a duration such as 90s or 2m")?;
    let range = Duration::from_secs(1)..=Duration::from_secs(24 * 3600);
    if range.contains(&time) { Ok(time) } else { Err("expected 1s to 24h".to_owned()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_is_between_a_second_and_a_day() {
        for (text, want) in [
            ("90s", Ok(90)),
            ("2m", Ok(120)),
            ("1h 30m", Ok(5400)),
            ("0s", Err("expected 1s to 24h")),
            ("-1m", Err("expected 1s to 24h")),
            ("2d", Err("expected 1s to 24h")),
            ("120", Err("expected a duration such as 90s or 2m")),
            ("", Err("expected a duration such as 90s or 2m")),
        ] {
            let want = want.map(Duration::from_secs).map_err(str::to_owned);
            assert_eq!(parse_timeout(text), want, "{text:?}");
        }
    }
}
