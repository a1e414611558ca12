//! Carries transfers between sites. A carrier sees only sealed packs (`docs/design/transfers.md`).
//!
//! ```text
//! sides.rs        the requests to the sending and the receiving gateway
//! to_media.rs     sender --> media
//! from_media.rs   media --> receiver
//! replication.rs  sender --> receiver, again and again, for each bucket
//! round.rs        one round of one bucket
//! letters.rs      requests to erase, and their answers
//! equality.rs     the proof that both sites have the same
//! failover.rs     what a promotion would lack
//! mirror.rs       what a bucket has sent and received; promotion and the way back
//! ```
//!
//! A carrier fetches no pack ahead, because all of that pack could leave after a withdrawal or an erasure.

pub(super) mod equality;
pub(super) mod failover;
pub(super) mod from_media;
mod letters;
pub(super) mod mirror;
pub(super) mod replication;
mod round;
mod sides;
pub(super) mod to_media;
