//! Which k shards of a chunk are read. Arithmetic only.
//!
//! Any k shards give the whole chunk for the same bytes on the wire. Data shards need no decoding, so they come first. But
//! a long download stays in one group, and would leave the links of its parity shards idle. So a parity shard takes the
//! place of a data shard whose disk has clearly more to do. A disk on the gateway's own host needs no link, and comes before
//! all that.

/// What is known about the disk of a shard.
#[derive(Clone, Copy, Debug)]
pub(super) struct Source {
    pub(super) shard: usize,
    pub(super) is_parity: bool,
    /// It did not serve a moment ago.
    pub(super) is_unhealthy: bool,
    /// The commit has recorded the shard as missing. It may have been repaired since.
    pub(super) is_missing: bool,
    pub(super) is_near: bool,
    /// Bytes that this gateway has requested and not received. 0 if they should not count.
    pub(super) backlog: usize,
}

/// The shards, best first, for a read of `bytes` from each.
pub(super) fn rank(mut sources: Vec<Source>, bytes: usize) -> Vec<usize> {
    sources.sort_by_key(|source| {
        let backlog = match source.is_parity {
            true => source.backlog + source.backlog / 8 + bytes / 2,
            false => source.backlog,
        };
        (
            source.is_unhealthy,
            source.is_missing,
            !source.is_near,
            backlog,
        )
    });
    sources.iter().map(|source| source.shard).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Method: 4+2, with each disk's backlog in shards. `x` is unhealthy, `m` missing, and `n` near with a long queue.
    #[test]
    fn the_best_four_by_cases() {
        for (disks, expected) in [
            ("0 0 0 0 0 0", [0, 1, 2, 3]),
            ("2 2 2 2 2 2", [0, 1, 2, 3]),
            ("1 1 1 1 0 0", [0, 1, 4, 5]),
            ("40 40 42 40 38 38", [0, 1, 2, 3]),
            ("40 40 60 40 45 38", [0, 1, 3, 5]),
            ("0 x 0 0 9 5", [0, 2, 3, 5]),
            ("9 9 9 9 m x", [0, 1, 2, 3]),
            ("x x m 0 0 0", [2, 3, 4, 5]),
            ("n 1 1 1 0 0", [0, 1, 4, 5]),
            ("0 0 0 0 0 n", [0, 1, 2, 5]),
        ] {
            let source = |(shard, disk): (usize, &str)| Source {
                shard,
                is_parity: shard >= 4,
                is_unhealthy: disk == "x",
                is_missing: disk == "m",
                is_near: disk == "n",
                backlog: disk.replace('n', "50").parse().unwrap_or(0) * 100,
            };
            let mut best = rank(disks.split(' ').enumerate().map(source).collect(), 100);
            best.truncate(4);
            best.sort_unstable();
            assert_eq!(best, expected, "{disks}");
        }
    }
}
