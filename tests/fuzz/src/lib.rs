//! Fuzz targets for everything that a gateway reads before it knows the client, for everything that a storage
//! server reads from a disk, and for the media of a transfer.
//!
//! The targets for requests send one request, made from the fuzzer's bytes, to a real gateway. Instead of a cluster, a
//! [`World`] answers the gateway and counts its calls. So each target can check what must never happen:
//!
//! ```text
//! signature.rs  a request whose signed parts were changed reaches no data
//! framing.rs    the stored object equals what a simple parser reads, or nothing is stored
//! document.rs   every document gets an answer: success or a client error
//! batch.rs      every list of items gets an answer; a member of a tar shard has bytes of that shard
//! form.rs       a form stores its file only if its policy allows it
//! stored.rs     a disk with flipped bits returns what was stored, or an error
//! record.rs     a sealed header means what the format says, or is refused; only verified data is read
//! tombstone.rs  the same for tombstones, which remove exactly the earlier shards that they name
//! footer.rs     the same for footers, which list exactly the records in their volume
//! policy.rs     every document is a policy or an error, and means the same however it was saved
//! media.rs      a pack on altered media opens as it was sealed, or not at all
//! ```
//!
//! `cargo xtask fuzz` builds the targets with coverage of our own crates, and runs them. The tests here run each target
//! with its seeds, which include earlier findings.

mod batch;
mod disks;
mod document;
mod footer;
mod form;
mod framing;
mod media;
mod plain;
mod policy;
mod record;
mod service;
mod signature;
mod stored;
mod tombstone;
mod world;

pub use world::World;

use std::sync::LazyLock;

/// A target. It panics if the fuzzer's bytes show a bug.
pub type Target = fn(&[u8]);

static WORLD: LazyLock<World> = LazyLock::new(World::start);

/// Changes signed requests.
pub fn signature(data: &[u8]) {
    WORLD.run(signature::try_one(&WORLD, data));
}

/// Sends bodies in aws-chunks.
pub fn framing(data: &[u8]) {
    WORLD.run(framing::try_one(&WORLD, data));
}

/// Sends XML documents.
pub fn document(data: &[u8]) {
    WORLD.run(document::try_one(&WORLD, data));
}

/// Sends lists of items, and reads members of shards.
pub fn batch(data: &[u8]) {
    WORLD.run(batch::try_one(&WORLD, data));
}

/// Sends forms.
pub fn form(data: &[u8]) {
    WORLD.run(form::try_one(&WORLD, data));
}

/// Flips bits on a disk.
pub fn stored(data: &[u8]) {
    stored::try_one(data);
}

/// Changes records of shards.
pub fn record(data: &[u8]) {
    record::try_one(data);
}

/// Changes records of tombstones.
pub fn tombstone(data: &[u8]) {
    tombstone::try_one(data);
}

/// Changes footers of volumes.
pub fn footer(data: &[u8]) {
    footer::try_one(data);
}

/// Reads policies.
pub fn policy(data: &[u8]) {
    policy::try_one(data);
}

/// Damages and forges the media of a transfer.
pub fn media(data: &[u8]) {
    media::try_one(data);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// No target panics on its seeds.
    #[test]
    fn seeds_find_nothing() {
        for (name, target) in [
            ("signature", signature as Target),
            ("framing", framing),
            ("document", document),
            ("batch", batch),
            ("form", form),
            ("stored", stored),
            ("record", record),
            ("tombstone", tombstone),
            ("footer", footer),
            ("policy", policy),
            ("media", media),
        ] {
            let folder = format!("{}/seeds/{name}", env!("CARGO_MANIFEST_DIR"));
            let seeds = std::fs::read_dir(folder).expect("there are seeds");
            let mut count = 0;
            for seed in seeds {
                let seed = std::fs::read(seed.expect("a seed").path()).expect("a seed");
                target(&seed);
                count += 1;
            }
            assert!(count >= 3, "{name} has {count} seeds");
        }
    }

    /// Every byte of a header or footer matters. With any value and a new checksum, it means what the format says. With
    /// a wrong checksum, or in another place, it is refused.
    #[test]
    fn every_byte_counts() {
        for (target, valid) in [
            (record as Target, record::valid()),
            (tombstone, tombstone::valid()),
            (footer, footer::valid()),
        ] {
            for at in 0..valid.len() {
                for value in [0, 1, 2, 0x7f, 0xff] {
                    for how in [0, 2] {
                        let mut over = [&[how], &valid[..=at]].concat();
                        over[1 + at] = value;
                        target(&over);
                    }
                }
                let [.., high, low] = at.to_be_bytes();
                target(&[1, 0, high, low, 1 << (at % 8)]);
            }
        }
    }
}
