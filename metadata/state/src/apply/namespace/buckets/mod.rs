//! What a bucket has besides its objects: its settings, its key, and its closing by a restore.

pub(crate) mod closings;
pub(crate) mod key_rotation;
pub(super) mod settings;
