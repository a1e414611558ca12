//! How fast are shards of 1 MiB read through the HTTP API? Estimate: as fast as bare hyper over TLS, or as the disk,
//! whichever is slower. The service adds a lookup and a checksum (68 GB/s for each core) and no copy.
//!
//! ```text
//! shards serve DIR COUNT                     a storage server with one disk, DIR/disk, with so many shards
//! shards memory DIR                          the same service with one shard in memory: the cost of HTTP and TLS
//! shards read DIR ADDRESS COUNT AT_ONCE SECONDS    GETs of whole shards over HTTP, by a gateway
//! shards write DIR ADDRESS FROM AT_ONCE SECONDS    PUTs of whole shards over HTTP, numbered from FROM on
//! shards bare DIR                            hyper over the same TLS, and nothing else: the reference
//! shards read-bare DIR ADDRESS COUNT AT_ONCE SECONDS    the same reads with a client of bare hyper
//! shards direct DIR COUNT AT_ONCE SECONDS    the same reads with function calls: the speed of the disk
//! ```
//!
//! `serve`, `memory` and `bare` print their address, then `ready`, and run until they are killed. DIR contains the
//! certificate authority. Server and reader are two processes, so that the processor time of each can be measured.
//! `read` and `direct` print their sample as JSON.

mod bare;
mod node;
mod reading;

use anyhow::{Context, Result, bail};
use mimalloc::MiMalloc;
use std::path::Path;
use std::process::ExitCode;

/// As in `strongroom`.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build();
    match runtime
        .map_err(Into::into)
        .and_then(|runtime| runtime.block_on(run()))
    {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("shards: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn run() -> Result<()> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let number = |word: &str| {
        word.parse::<u64>()
            .with_context(|| format!("{word:?} is no number"))
    };
    match words[..] {
        ["serve", folder, count] => node::serve(Path::new(folder), number(count)?).await,
        ["memory", folder] => node::memory(Path::new(folder)).await,
        ["bare", folder] => bare::serve(Path::new(folder)).await,
        ["read-bare", folder, address, count, at_once, seconds] => {
            let shards = bare::remote(Path::new(folder), address.parse()?)?;
            reading::read(shards, number(count)?, number(at_once)?, number(seconds)?).await
        }
        ["read", folder, address, count, at_once, seconds] => {
            let shards = node::remote(Path::new(folder), address.parse()?)?;
            reading::read(shards, number(count)?, number(at_once)?, number(seconds)?).await
        }
        ["write", folder, address, from, at_once, seconds] => {
            let shards = node::remote(Path::new(folder), address.parse()?)?;
            reading::write(shards, number(from)?, number(at_once)?, number(seconds)?).await
        }
        ["direct", folder, count, at_once, seconds] => {
            let shards = node::filled(Path::new(folder), number(count)?).await?;
            reading::read(shards, number(count)?, number(at_once)?, number(seconds)?).await
        }
        _ => bail!(
            "usage: shards serve DIR COUNT | memory DIR | bare DIR | write DIR ADDRESS FROM AT_ONCE SECONDS | read|read-bare DIR ADDRESS COUNT AT_ONCE SECONDS | direct DIR COUNT AT_ONCE SECONDS"
        ),
    }
}
