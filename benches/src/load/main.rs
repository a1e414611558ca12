//! The load program of `cargo xtask bench s3` and `bench links`, which start it once for each measurement.
//!
//! ```text
//! load certificate DIR [IP]  creates a certificate for 127.0.0.1 or that address: cert.pem, key.pem
//! load reference DIR [IP]    a server that only speaks HTTP, with that certificate
//! load floor DIR             a server that does only the unavoidable, with its files there
//! load run JOB               one measurement; job and result are JSON
//! load steady JOB            requests without end; says what it has done for each line of input
//! ```
//!
//! The client is that of `strongroom bench` (`strongroom/load/`). It measures all servers, so its cost is the same for each.
//!
//! ```text
//! job.rs          jobs
//! work.rs         runs and measures a job with many clients
//! steady.rs       streams that run until they are stopped
//! watch.rs        what a job costs
//! process.rs      processor time and memory
//! reference.rs    the reference server
//! floor.rs        the least work that large objects need
//! ```

mod floor;
mod job;
mod process;
mod reference;
mod steady;
mod watch;
mod work;

use anyhow::{Context, Result, bail};
use mimalloc::MiMalloc;
use std::io::{Write, stdout};
use std::path::Path;
use std::process::ExitCode;

/// As in `strongroom`, so that the reference has the same allocator.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("load: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result<()> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    match words[..] {
        ["certificate", folder] => reference::certificate(Path::new(folder), "127.0.0.1"),
        ["certificate", folder, host] => reference::certificate(Path::new(folder), host),
        ["reference", folder] => reference::serve(Path::new(folder), "127.0.0.1"),
        ["reference", folder, host] => reference::serve(Path::new(folder), host),
        ["floor", folder] => floor::serve(Path::new(folder)),
        ["steady", job] => steady::run(&serde_json::from_str(job).context("reading the job")?),
        ["run", job] => {
            let seen = work::run(&serde_json::from_str(job).context("reading the job")?)?;
            writeln!(stdout(), "{}", serde_json::to_string(&seen)?).context("saying what was seen")
        }
        _ => bail!(
            "usage: load certificate DIR [IP] | reference DIR [IP] | floor DIR | run JOB | steady JOB"
        ),
    }
}
