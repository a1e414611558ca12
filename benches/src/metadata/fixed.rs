//! Names and keys that are the same in every process of a benchmark.

use metadata::server_secrets::ServerSecrets;
use seal::{RingKey, StorageKey};
use types::{NodeId, ObjectKey};

pub(crate) const GATEWAY: NodeId = NodeId::new(101);

/// The same secrets in every process, so that each can read the data of the others.
pub(crate) fn secrets() -> ServerSecrets {
    ServerSecrets {
        authority: None,
        storage: StorageKey::new([7; 32]),
        rings: vec![RingKey::new(1, [8; 32])],
    }
}

/// The name with this number. Successive names share a folder, ten in each.
pub(crate) fn name(number: u64) -> ObjectKey {
    let name = format!("{}sample-{number:08}.tar", prefix_of(number));
    name.try_into().expect("a key")
}

/// The folder of the name with this number.
pub(crate) fn prefix_of(number: u64) -> String {
    format!("train/{:07}/", number / 10)
}

/// Scatters numbers (SplitMix64).
pub(crate) fn scatter(number: u64) -> u64 {
    let mut mixed = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}
