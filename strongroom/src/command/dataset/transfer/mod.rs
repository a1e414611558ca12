//! Carries transfers between sites. A carrier sees only sealed packs (`docs/design/transfers.md`).
//!
//! ```text
//! sides.rs        the requests to the sending and the receiving gateway
//! to_media.rs     sender --> media
//! from_media.rs   media --> receiver
//! replication.rs  sender --> receiver, again and again; and the proof that both are equal
//! mirror.rs       what a bucket has sent and received; promotion and the way back
//! ```

pub(super) mod from_media;
pub(super) mod mirror;
pub(super) mod replication;
mod sides;
pub(super) mod to_media;
