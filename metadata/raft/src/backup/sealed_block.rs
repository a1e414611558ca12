//! Bytes that are sealed by themselves under a ring key: the files of the copy on the data disks, and the log of a backup.
//!
//! ```text
//! u32 version of the ring key | salt (32) | one frame (`seal::frame`), whose number is the purpose
//! ```

use seal::frame::{FileId, FrameKey, SALT_BYTES, random_salt};
use seal::{Provider, RingKey, StorageKey};
use std::sync::Arc;
use types::ClusterId;

/// What a block contains. It opens for no other purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockPurpose {
    Rows = 1,
    Catalogue = 2,
    Tip = 3,
    Log = 4,
}

/// Seals and opens the blocks of one cluster.
#[derive(Clone)]
pub struct BlockSealer {
    /// Provides the cryptography.
    pub provider: Arc<dyn Provider>,
    pub cluster: ClusterId,
}

impl BlockSealer {
    pub fn seal(&self, ring: &RingKey, purpose: BlockPurpose, plain: &[u8]) -> Vec<u8> {
        let salt = random_salt();
        let mut sealed = [&ring.version().to_be_bytes()[..], &salt].concat();
        self.key(ring, &salt)
            .seal(purpose as u64, plain, &mut sealed);
        sealed
    }

    /// `None` if it is damaged or forged, or sealed under none of these keys.
    pub fn open(&self, rings: &[RingKey], purpose: BlockPurpose, sealed: &[u8]) -> Option<Vec<u8>> {
        let (version, rest) = sealed.split_first_chunk()?;
        let (salt, frame) = rest.split_first_chunk()?;
        let version = u32::from_be_bytes(*version);
        let ring = rings.iter().find(|ring| ring.version() == version)?;
        self.key(ring, salt).open(purpose as u64, frame).ok()
    }

    fn key(&self, ring: &RingKey, salt: &[u8; SALT_BYTES]) -> FrameKey {
        let storage = StorageKey::for_backups(ring, self.cluster);
        let file = FileId(*self.cluster.as_bytes());
        FrameKey::derive(&*self.provider, &storage, file, salt)
    }
}
