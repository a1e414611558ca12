//! How many reads from files a lookup needs. Each is a read from disk, unless the kernel has the block. So this is an upper
//! bound that holds however little memory the page cache gets.

use crate::world::{random, whole};
use anyhow::{Context, Result, ensure};
use messages::metadata::Bucket;
use metadata::{Store, object_lookup};

/// The mean of so many lookups of random names.
pub(crate) fn of_lookups(store: &Store, bucket: &Bucket, names: u64, count: u64) -> Result<f64> {
    let before = reads_of_this_thread()?;
    for _ in 0..count {
        let found = object_lookup::locate(store, &whole(bucket, random(names)))?;
        ensure!(found.is_ok(), "it is there");
    }
    Ok((reads_of_this_thread()? - before) as f64 / count as f64)
}

fn reads_of_this_thread() -> Result<u64> {
    let counters = std::fs::read_to_string("/proc/thread-self/io")?;
    let reads = counters.lines().find_map(|it| it.strip_prefix("syscr: "));
    Ok(reads.context("the kernel counts reads")?.parse()?)
}
