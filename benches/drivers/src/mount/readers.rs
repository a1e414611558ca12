//! The ways in which the files of a [`Delivery`] are read. Each checks their lengths.

use crate::delivery::{Delivery, SMALL_BYTES};
use anyhow::{Result, ensure};
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

const READERS: u64 = 16;
/// A prime, so that stepping by it visits each file once.
const STRIDE: u64 = 2_654_435_761;
const BUFFER_BYTES: usize = 128 << 10;

/// Lists each folder, and reads its files in the order of their names, until `count` were read.
pub(super) fn read_in_order(top: &Path, count: u64) -> Result<u64> {
    let (mut buffer, mut done) = (vec![0; BUFFER_BYTES], 0);
    for folder in sorted(top)? {
        if done < count {
            for file in sorted(&folder)? {
                read(&file, SMALL_BYTES, &mut buffer)?;
                done += 1;
            }
        }
    }
    ensure!(done == count, "the walk has found {done} files");
    Ok(count)
}

/// The readers know the paths, and list nothing.
pub(super) fn read_at_random(top: &Path, count: u64) -> Result<u64> {
    let read_share = |reader: u64| {
        let mut buffer = vec![0; BUFFER_BYTES];
        (reader * count / READERS..(reader + 1) * count / READERS).try_for_each(|step| {
            let file = top.join(Delivery::name(step * STRIDE % count));
            read(&file, SMALL_BYTES, &mut buffer)
        })
    };
    std::thread::scope(|scope| {
        let readers = Vec::from_iter((0..READERS).map(|it| scope.spawn(move || read_share(it))));
        let mut ends = readers.into_iter().map(|it| it.join());
        ends.try_for_each(|it| it.expect("a reader does not panic"))
    })?;
    Ok(count)
}

pub(super) fn read(path: &Path, length: u64, buffer: &mut [u8]) -> Result<()> {
    let (mut file, mut bytes) = (File::open(path)?, 0);
    while let count @ 1.. = file.read(buffer)? {
        bytes += count as u64;
    }
    ensure!(bytes == length, "{} has {bytes} bytes", path.display());
    Ok(())
}

fn sorted(folder: &Path) -> Result<Vec<PathBuf>> {
    let names = fs::read_dir(folder)?.map(|entry| entry.map(|it| it.file_name()));
    let mut names = names.collect::<Result<Vec<_>, _>>()?;
    names.sort();
    Ok(names.iter().map(|name| folder.join(name)).collect())
}
