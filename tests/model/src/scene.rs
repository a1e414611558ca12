//! Scenes: small worlds that are searched completely.
//!
//! A single world with everything in it would be too large, and most of its states would show nothing new. So each
//! scene limits uploads, moves, rounds of the orphan collection and reads. Each rule is tested in a scene with the
//! actors that it concerns.

use crate::world::{CHUNKS, GROUPS, Index, Record, SLOTS};

/// An upload of a scene.
#[derive(Clone, Copy, Debug)]
pub struct Planned {
    pub gateway: Index,
    /// The lease in its commit.
    pub lease: Index,
    /// Its chunk id.
    pub chunk: Index,
    /// Its content. Uploads with equal content and chunk id are retries of each other.
    pub bytes: Record,
}

/// The limits of one small world.
#[derive(Clone, Copy, Debug)]
pub struct Scene {
    /// The name in reports.
    pub name: &'static str,
    /// Slots of a group (k + m, with k = 1).
    pub slots: u8,
    /// Number of durable shards that a commit needs: max(k + 1, k + m − 1).
    pub ack: u32,
    /// Number of disks.
    pub disks: u8,
    /// The first disks of the two groups.
    pub members: [[Index; SLOTS]; GROUPS],
    /// The group of each chunk id.
    pub group_of: [Index; CHUNKS],
    pub uploads: &'static [Planned],
    /// Slots that may move.
    pub movable: &'static [(Index, Index)],
    /// Number of moves.
    pub moves: u8,
    /// Slots whose disk may be replaced, at most two.
    pub replaceable: &'static [(Index, Index)],
    /// The new disk for each of these slots.
    pub spares: &'static [Index],
    /// Whether the first of these disks may really fail. Otherwise it is only believed to be lost, and continues to
    /// work.
    pub fails: bool,
    /// Number of shards that may be damaged.
    pub rots: u8,
    /// How often a disk may go away for a while. If any may, moves heal: their sources decide themselves what to delete.
    pub outages: u8,
    /// Whether disks decide themselves which shards are orphans, and delete them at once.
    pub own: bool,
    /// Whether a gateway that learns of a new epoch repeats its unacknowledged writes.
    pub resends: bool,
    /// Number of rounds of the orphan collection.
    pub sweeps: u8,
    /// Number of reads.
    pub reads: u8,
    /// Whether objects may be copied by reference.
    pub shares: bool,
    /// Whether objects may be deleted.
    pub deletes: bool,
    /// Whether leases may expire.
    pub expires: bool,
    /// Whether a copy may be damaged.
    pub tears: bool,
    /// Whether shards that can no longer matter are removed from the state, which keeps a large scene small. These are
    /// the shards of refused or reclaimed uploads whose chunk id no other upload uses.
    pub forgets: bool,
}

/// The lease of each chunk id. The first gateway's lease has 0 and 1, the second's has 2.
pub const LEASE_OF: [Index; CHUNKS] = [0, 0, 1];

const fn honest(chunk: Index) -> Planned {
    let gateway = LEASE_OF[chunk as usize];
    Planned {
        gateway,
        lease: gateway,
        chunk,
        bytes: Record::Good,
    }
}

/// A scene without events, from which the others are made. It has two mirrored groups (1+1) on three disks.
const STILL: Scene = Scene {
    name: "still",
    slots: 2,
    ack: 2,
    disks: 3,
    members: [[0, 1, 0], [1, 2, 0]],
    group_of: [0, 1, 0],
    uploads: &[],
    movable: &[],
    moves: 0,
    replaceable: &[],
    spares: &[],
    fails: false,
    rots: 0,
    outages: 0,
    own: false,
    resends: false,
    sweeps: 0,
    reads: 0,
    shares: false,
    deletes: false,
    expires: false,
    tears: false,
    forgets: false,
};

/// Two gateways, three chunks in two groups, a mover and an orphan collection.
pub const WHOLE: Scene = Scene {
    name: "whole",
    uploads: &[honest(0), honest(1), honest(2)],
    movable: &[(0, 0)],
    moves: 1,
    sweeps: 1,
    deletes: true,
    expires: true,
    forgets: true,
    ..STILL
};

/// One gateway writes while a slot moves away and back. Copies may be damaged.
pub const THERE_AND_BACK: Scene = Scene {
    name: "there and back",
    uploads: &[honest(0)],
    movable: &[(0, 0)],
    moves: 3,
    sweeps: 2,
    deletes: true,
    expires: true,
    tears: true,
    ..STILL
};

/// Two chunks, one slot and two moves. One move may be given up while its change of disks is still in the log.
pub const GIVEN_UP: Scene = Scene {
    name: "given up",
    uploads: &[honest(0), honest(2)],
    movable: &[(0, 0)],
    moves: 2,
    ..STILL
};

/// Either slot of a group moves to one of two spare disks.
pub const BOTH_SLOTS: Scene = Scene {
    name: "both slots",
    disks: 4,
    uploads: &[honest(0)],
    movable: &[(0, 0), (0, 1)],
    moves: 2,
    resends: true,
    sweeps: 1,
    ..STILL
};

/// A reader, copies by reference and deletions, while slots move.
pub const READER: Scene = Scene {
    name: "reader",
    uploads: &[honest(0)],
    movable: &[(0, 0), (0, 1)],
    moves: 2,
    reads: 1,
    shares: true,
    deletes: true,
    ..STILL
};

/// Leases begin and expire during the orphan collection.
pub const LEASES: Scene = Scene {
    name: "leases",
    uploads: &[honest(0), honest(2)],
    sweeps: 2,
    reads: 1,
    shares: true,
    deletes: true,
    expires: true,
    ..STILL
};

/// Three slots (1+2), one of which may lack its shard.
pub const SHORT: Scene = Scene {
    name: "short",
    slots: 3,
    disks: 4,
    members: [[0, 1, 2], [1, 2, 3]],
    uploads: &[honest(0)],
    movable: &[(0, 1), (0, 2)],
    moves: 2,
    sweeps: 1,
    ..STILL
};

/// A gateway uses one chunk id twice with different content, like after a restart that lost its state.
pub const REUSED: Scene = Scene {
    name: "reused",
    uploads: &[
        honest(0),
        Planned {
            bytes: Record::Foreign,
            ..honest(0)
        },
    ],
    deletes: true,
    sweeps: 1,
    expires: true,
    ..STILL
};

/// One upload is committed as two versions, like by a gateway that retries under a new name.
pub const RETRIED: Scene = Scene {
    name: "retried",
    uploads: &[honest(0), honest(0)],
    deletes: true,
    ..STILL
};

/// The second gateway uses a chunk id and the lease of the first one.
pub const STRAYED: Scene = Scene {
    name: "strayed",
    uploads: &[
        honest(0),
        Planned {
            gateway: 1,
            bytes: Record::Foreign,
            ..honest(0)
        },
    ],
    sweeps: 1,
    expires: true,
    ..STILL
};

/// The second gateway uses a chunk id of the first one's lease, but its own lease.
pub const OUTSIDE: Scene = Scene {
    name: "outside",
    uploads: &[
        honest(0),
        Planned {
            gateway: 1,
            lease: 1,
            bytes: Record::Foreign,
            ..honest(0)
        },
    ],
    sweeps: 1,
    expires: true,
    ..STILL
};

/// The second gateway sends the first one's shards again, and commits them as its own.
pub const CLAIMED: Scene = Scene {
    name: "claimed",
    uploads: &[
        honest(0),
        Planned {
            gateway: 1,
            ..honest(0)
        },
    ],
    expires: true,
    ..STILL
};

/// Another disk takes over the slot of a lost disk, which may in fact still work. There is no further disk, so the
/// group stays open.
pub const LOST: Scene = Scene {
    name: "lost",
    disks: 4,
    uploads: &[honest(0), honest(2)],
    replaceable: &[(0, 0)],
    spares: &[3],
    fails: true,
    resends: true,
    sweeps: 1,
    own: true,
    deletes: true,
    expires: true,
    forgets: true,
    ..STILL
};

/// The same while objects are read, copied and deleted.
pub const LOST_AND_DELETED: Scene = Scene {
    name: "lost and deleted",
    uploads: &[honest(0)],
    reads: 1,
    shares: true,
    forgets: false,
    ..LOST
};

/// Two slots of one group are taken over at the same time, from disks that still work.
pub const BOTH_LOST: Scene = Scene {
    name: "both lost",
    slots: 3,
    ack: 3,
    disks: 5,
    members: [[0, 1, 2], [0, 1, 2]],
    uploads: &[honest(0)],
    replaceable: &[(0, 0), (0, 1)],
    spares: &[3, 4],
    resends: true,
    ..STILL
};

/// Three slots (1+2), one of which may lack its shard, and a damaged shard.
pub const ROTTEN: Scene = Scene {
    name: "rotten",
    slots: 3,
    disks: 4,
    members: [[0, 1, 2], [0, 1, 2]],
    uploads: &[honest(0)],
    movable: &[(0, 2)],
    moves: 1,
    rots: 1,
    ..STILL
};

/// Disks decide themselves which shards are orphans, while leases begin and expire.
pub const OWN: Scene = Scene {
    name: "own",
    reads: 0,
    shares: false,
    own: true,
    ..LEASES
};

/// The same while a gateway uses ids of a lease that is not issued yet.
pub const OWN_OUTSIDE: Scene = Scene {
    name: "own outside",
    own: true,
    sweeps: 2,
    ..OUTSIDE
};

/// Disks go away and return while a slot is healed, and moves back. Its new disk may fail.
pub const HEALED: Scene = Scene {
    name: "healed",
    uploads: &[honest(0)],
    movable: &[(0, 0)],
    moves: 2,
    outages: 2,
    ..STILL
};

/// All scenes.
pub const ALL: [Scene; 19] = [
    WHOLE,
    THERE_AND_BACK,
    GIVEN_UP,
    BOTH_SLOTS,
    READER,
    LEASES,
    SHORT,
    REUSED,
    RETRIED,
    STRAYED,
    OUTSIDE,
    CLAIMED,
    LOST,
    LOST_AND_DELETED,
    BOTH_LOST,
    ROTTEN,
    OWN,
    OWN_OUTSIDE,
    HEALED,
];
