//! Benchmark of webhook and signer: the number of requests that each processes in one second of CPU time, the duration
//! of an admission review, and the memory of both.
//!
//! Each server runs in its own process with all its code, including TLS and HTTP. Only the API server is simulated,
//! with responses from memory, so that its speed does not affect the result.

mod server_process;
mod attack;
mod signer;
mod webhook;

use anyhow::{Result, bail};
use nix::sys::resource::{Resource, getrlimit, setrlimit};

const USAGE: &str =
    "usage: fleet COUNT SECONDS   sends COUNT reviews and COUNT certificate requests as fast as possible, and
                             300 reviews a second for SECONDS seconds
       fleet attack          sends valid requests while other clients keep connections and requests open";

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(run(&arguments))
}

async fn run(arguments: &[&str]) -> Result<()> {
    match arguments {
        ["serve", "signer"] => signer::serve().await,
        ["serve", "webhook"] => webhook::serve().await,
        ["attack"] => {
            raise_file_limit()?;
            attack::measure(&signer::valid_request()?).await?;
            attack::measure(&webhook::valid_request()).await
        }
        [count, seconds] => {
            webhook::measure(count.parse()?, seconds.parse()?).await?;
            signer::measure(count.parse()?).await
        }
        _ => bail!("{USAGE}"),
    }
}

/// An attack opens ten thousand connections, which need as many file descriptors in this process and in the server.
fn raise_file_limit() -> Result<()> {
    let (_, hard_limit) = getrlimit(Resource::RLIMIT_NOFILE)?;
    Ok(setrlimit(Resource::RLIMIT_NOFILE, hard_limit, hard_limit)?)
}
