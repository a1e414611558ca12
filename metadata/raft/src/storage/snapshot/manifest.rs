//! The manifest of a snapshot: which files make up the state, and which of them are due to be merged. No I/O.
//!
//! ```text
//! layer 2   changes   [        file        ]                a later layer hides earlier ones
//! layer 1   changes   [   file   ][   file   ]
//! layer 0   base      [ file ][ file ][ file ][ file ]      rows alone, no deletions
//!                     ---------------------------------> keys
//! ```
//!
//! The files of one layer are in order of key, and do not overlap.
//!
//! Layers are needed because version ids are random, so a few commits touch every range of keys. A checkpoint of the row
//! engine would not do: it has names in the clear, and ties all servers to that engine.

use super::is_row_file;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// How many layers of one size are merged into one. A change is written once more for each power of it.
const FAN_IN: usize = 16;
/// A merge into the base is not put off once the changes have so many times its bytes.
const MAX_CHANGES_FACTOR: u64 = 2;
/// The most layers in one such merge. Each needs memory for a part.
const MAX_FAN_IN: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Manifest {
    /// The store's digest of the rows that all layers make.
    #[serde(with = "serde_bytes")]
    pub(crate) digest: [u8; 32],
    /// The base, then the changes from the oldest on.
    pub(crate) layers: Vec<Layer>,
    /// Present while layers are merged into the base.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) merging: Option<MergePosition>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Layer {
    pub(crate) end: LayerEnd,
    pub(crate) files: Vec<RowFileEntry>,
}

/// The log entry up to which a layer has the changes. The next layer has all later ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LayerEnd {
    pub(crate) entry: u64,
    /// The oldest ring key that the cluster kept at that entry. Each destruction raises it.
    pub(crate) oldest_ring: u32,
    /// Up to this entry the layer may have differences instead of changes. They lack a row that has changed back.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub(crate) differences_up_to: u64,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RowFileEntry {
    pub(crate) id: RowFileId,
    pub(crate) bytes: u64,
    /// Its last key.
    pub(crate) last: Bytes,
}

/// A file of rows. Its copies on other servers and in backups have the same id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RowFileId {
    pub(crate) name: String,
    /// The digest in its trailer.
    #[serde(with = "serde_bytes")]
    pub(crate) digest: [u8; 32],
}

/// The base has the changes of its next `layers` layers up to a key. Applying them once more changes nothing.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MergePosition {
    pub(crate) layers: usize,
    pub(crate) up_to: Bytes,
}

/// Never prints a key, since it contains a name.
impl std::fmt::Debug for RowFileEntry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.id.name)
    }
}

impl std::fmt::Debug for MergePosition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "merging {} layers", self.layers)
    }
}

impl Manifest {
    /// `None` unless it has a base, and names nothing but files of rows.
    pub(super) fn decode(encoded: &[u8]) -> Option<Self> {
        let manifest: Self = types::codec::decode(encoded).ok()?;
        let is_valid = manifest.layers.len() > manifest.merged_layers()
            && manifest.files().all(|file| is_row_file(&file.id.name));
        is_valid.then_some(manifest)
    }

    pub(crate) fn base(&self) -> &Layer {
        &self.layers[0]
    }

    pub(crate) fn files(&self) -> impl Iterator<Item = &RowFileEntry> {
        self.layers.iter().flat_map(|layer| &layer.files)
    }

    pub(crate) fn names(&self) -> Vec<String> {
        self.files().map(|file| file.id.name.clone()).collect()
    }

    /// Adds the newest layer. One that says nothing is left out.
    pub(crate) fn push(&mut self, layer: Layer) {
        if self.layers.is_empty() || !layer.files.is_empty() || layer.end.differences_up_to > 0 {
            self.layers.push(layer);
        }
    }

    /// Whether its files may still have rows that were deleted before a destruction.
    pub(crate) fn has_destroyed_rows(&self) -> bool {
        let newest = self.layers.last().expect("there is a base");
        self.base().end.oldest_ring < newest.end.oldest_ring
    }

    /// The layers with the changes after an entry. `None` if some of those are in the base, or are not known.
    pub(crate) fn changes_after(&self, entry: u64) -> Option<&[Layer]> {
        let first = self
            .layers
            .partition_point(|layer| layer.end.entry <= entry);
        let layers = &self.layers[first..];
        let is_exact = layers
            .first()
            .is_none_or(|it| it.end.differences_up_to <= entry);
        (first > 0 && is_exact).then_some(layers)
    }

    /// The layers that another server can put on top of its own snapshot at an entry. They must not bring back what it has
    /// merged away for a destruction.
    pub(crate) fn continuation(&self, entry: u64) -> Option<&[Layer]> {
        self.changes_after(entry)
            .filter(|_| !self.has_destroyed_rows())
    }

    /// The files that a server needs, given the entry of its own layered snapshot.
    pub(crate) fn files_for(&self, entry: Option<u64>) -> Vec<&RowFileId> {
        let layers = entry.and_then(|entry| self.continuation(entry));
        let files = layers
            .unwrap_or(&self.layers)
            .iter()
            .flat_map(|it| &it.files);
        files.map(|file| &file.id).collect()
    }

    /// Whether the changes are due to be merged into the base, as they are once they take `1 / fraction` of its bytes.
    pub(super) fn is_base_due(&self, fraction: u64) -> bool {
        let changes = bytes_of(&self.layers[1..]);
        self.merging.is_some()
            || self.has_destroyed_rows()
            || changes > 0 && changes >= self.base().bytes() / fraction
    }

    /// Whether a merge into the base may wait although it is due. One that has begun takes no later layers.
    pub(super) fn may_put_off_base(&self) -> bool {
        self.merging.is_none()
            && !self.has_destroyed_rows()
            && bytes_of(&self.layers[1..]) / MAX_CHANGES_FACTOR < self.base().bytes()
    }

    /// Layers of changes that are due to be merged into one: a layer and its successors, once they outweigh it by far.
    pub(super) fn changes_due(&self) -> Option<Range<usize>> {
        let count = self.layers.len();
        let is_due = |first: &usize| {
            let later = bytes_of(&self.layers[first + 1..]);
            later / (FAN_IN as u64 - 1) >= self.layers[*first].bytes()
        };
        let first = (1 + self.merged_layers()..=count.checked_sub(FAN_IN)?).find(is_due)?;
        Some(first..count.min(first + MAX_FAN_IN))
    }

    pub(super) fn has_many_layers(&self) -> bool {
        self.layers.len() > MAX_FAN_IN
    }

    fn merged_layers(&self) -> usize {
        self.merging.as_ref().map_or(0, |merging| merging.layers)
    }
}

impl Layer {
    pub(crate) fn bytes(&self) -> u64 {
        self.files.iter().map(|file| file.bytes).sum()
    }

    /// The file into which a key belongs, and as many later ones as it takes to reach `bytes`. So small files do not add
    /// up over many merges.
    pub(super) fn files_from(&self, key: &[u8], bytes: u64) -> Range<usize> {
        let first = self.files.partition_point(|file| file.last < key);
        let first = first.min(self.files.len().saturating_sub(1));
        let (mut end, mut taken) = (first, 0);
        while end < self.files.len() && taken < bytes {
            taken += self.files[end].bytes;
            end += 1;
        }
        first..end
    }
}

pub(super) fn bytes_of(layers: &[Layer]) -> u64 {
    layers.iter().map(Layer::bytes).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layer(name: &str, bytes: u64) -> Layer {
        let (name, digest) = (name.to_owned(), [0; 32]);
        let (id, last) = (RowFileId { name, digest }, Bytes::new());
        let (entry, oldest_ring) = (0, 0);
        Layer {
            end: LayerEnd {
                entry,
                oldest_ring,
                differences_up_to: 0,
            },
            files: vec![RowFileEntry { id, bytes, last }],
        }
    }

    fn manifest(layers: Vec<Layer>) -> Manifest {
        Manifest {
            digest: [0; 32],
            layers,
            merging: None,
        }
    }

    /// With a base of a billion objects, layers stay few, and merges write each change a few times only.
    /// Method: add layers of 64 MiB and of irregular sizes until the base is due, and add up what merges write.
    #[test]
    fn layers_stay_few_and_merges_cheap() {
        let sizes: [fn(u64) -> u64; 2] = [|_| 64 << 20, |n| (n * 7919 % 128 + 1) << (n % 3 * 10)];
        for size in sizes {
            let mut manifest =
                manifest(vec![layer("", 13_000 * (size(0) + size(1) + size(2)) / 3)]);
            let (mut added, mut merged, mut most) = (0, 0, 0);
            for number in 0..20_000 {
                if manifest.is_base_due(1) {
                    break;
                }
                manifest.push(layer("", size(number)));
                added += size(number);
                while let Some(due) = manifest.changes_due() {
                    let bytes = bytes_of(&manifest.layers[due.clone()]);
                    manifest.layers.splice(due, [layer("", bytes)]);
                    merged += bytes;
                }
                most = most.max(manifest.layers.len());
            }
            assert!(manifest.is_base_due(1));
            assert!(
                most <= 80 && merged <= 4 * added,
                "{most}, {merged} of {added}"
            );
        }
    }

    /// A manifest cannot make a server replace or remove other files than those of rows.
    #[test]
    fn only_files_of_rows_are_named() {
        let decoded = |layers| Manifest::decode(&types::codec::encode(&manifest(layers)));
        assert!(decoded(vec![layer("rows-1-2-3f", 1)]).is_some());
        assert!(decoded(Vec::new()).is_none());
        for name in ["log-00000001", "snapshot", "rows-/../slot", ""] {
            assert!(decoded(vec![layer(name, 1)]).is_none(), "{name}");
        }
    }
}
