//! Reads several layers as one: each key once, in order, with its newest change.
//!
//! One part of each layer is in memory. The end is reached only if every file matches its trailer and the manifest.

use super::manifest::RowFileEntry;
use super::parts::{MUTATIONS, PartsChecksum};
use super::row_files::{RowFileClaim, is_missing, name_part};
use super::{
    Layer, Manifest, PART_BYTES, RowChange, RowFileId, RowFiles, SnapshotError, decode_changes,
};
use crate::storage::frame_file::FrameFile;
use bytes::Bytes;
use metadata_state::store::RowSum;
use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::sync::Arc;

pub(crate) struct LayerReader {
    rows: Arc<RowFiles>,
    /// From the newest layer on.
    cursors: Vec<LayerCursor>,
    /// The next change of each cursor: key, number of the cursor, value.
    heads: BinaryHeap<Reverse<(Bytes, usize, Option<Bytes>)>>,
    _claims: Vec<RowFileClaim>,
}

struct LayerCursor {
    /// The files that are not read to their end.
    files: VecDeque<RowFileEntry>,
    open: Option<OpenFile>,
    changes: std::vec::IntoIter<RowChange>,
}

struct OpenFile {
    frames: FrameFile,
    block: u32,
    sum: PartsChecksum,
}

impl LayerReader {
    /// The caller makes sure that the files stay until this has returned.
    pub(crate) async fn open(
        rows: &Arc<RowFiles>,
        layers: &[Layer],
    ) -> Result<Self, SnapshotError> {
        let files = layers.iter().flat_map(|layer| &layer.files);
        let names = files.map(|file| file.id.name.clone()).collect();
        let cursors = layers.iter().rev().map(LayerCursor::new).collect();
        let mut reader = Self {
            rows: Arc::clone(rows),
            cursors,
            heads: BinaryHeap::new(),
            _claims: rows.claim(names).await,
        };
        for cursor in 0..layers.len() {
            reader.advance(cursor).await?;
        }
        Ok(reader)
    }

    /// The key of the next change.
    pub(crate) fn peek(&self) -> Option<&Bytes> {
        self.heads.peek().map(|Reverse((key, ..))| key)
    }

    /// The next change, unless its key lies beyond `last`.
    pub(crate) async fn next_up_to(
        &mut self,
        last: Option<&[u8]>,
    ) -> Result<Option<RowChange>, SnapshotError> {
        if (self.peek().zip(last)).is_some_and(|(key, last)| key > last) {
            return Ok(None);
        }
        let Some(Reverse((key, cursor, value))) = self.heads.pop() else {
            return Ok(None);
        };
        self.advance(cursor).await?;
        while self.peek() == Some(&key) {
            let Reverse((_, hidden, _)) = self.heads.pop().expect("it was just seen");
            self.advance(hidden).await?;
        }
        Ok(Some((key, value)))
    }

    /// The next changes, about a part of them. `None` at the end.
    pub(crate) async fn next_batch(&mut self) -> Result<Option<Vec<RowChange>>, SnapshotError> {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while bytes < PART_BYTES
            && let Some((key, value)) = self.next_up_to(None).await?
        {
            bytes += key.len() + value.as_ref().map_or(0, Bytes::len);
            batch.push((key, value));
        }
        Ok((!batch.is_empty()).then_some(batch))
    }

    async fn advance(&mut self, number: usize) -> Result<(), SnapshotError> {
        let cursor = &mut self.cursors[number];
        loop {
            if let Some((key, value)) = cursor.changes.next() {
                self.heads.push(Reverse((key, number, value)));
                return Ok(());
            }
            let Some(id) = cursor.files.front().map(|file| file.id.clone()) else {
                return Ok(());
            };
            let read = cursor.read_part(&self.rows, &id).await;
            let damaged = |fault| SnapshotError::DamagedRows {
                name: id.name.clone(),
                fault,
            };
            read.map_err(|error| match error {
                SnapshotError::Disk(error) if is_missing(&error) => {
                    damaged("it is missing, or ends early")
                }
                SnapshotError::Damaged(fault) => damaged(fault),
                error => error,
            })
            .inspect_err(|error| self.rows.note_failure(&id.name, error))?;
        }
    }
}

impl LayerCursor {
    fn new(layer: &Layer) -> Self {
        Self {
            files: layer.files.iter().cloned().collect(),
            open: None,
            changes: Vec::new().into_iter(),
        }
    }

    /// Reads the next part of its first file.
    async fn read_part(&mut self, rows: &RowFiles, id: &RowFileId) -> Result<(), SnapshotError> {
        let mut file = match self.open.take() {
            Some(file) => file,
            None => OpenFile {
                frames: rows.open(&id.name).await?,
                block: 1,
                sum: PartsChecksum::default(),
            },
        };
        let plain = file.frames.read(file.block).await?;
        let is_first = file.block == 1;
        file.block += FrameFile::blocks_of(&plain);
        match file.sum.accept(plain)? {
            Some(part) if is_first && part == name_part(&id.name) => {}
            Some(part) if !is_first && part[0] == MUTATIONS => {
                self.changes = decode_changes(&Bytes::from(part).slice(1..))?.into_iter();
            }
            None if file.sum.trailer().digest == id.digest => {
                self.files.pop_front();
                return Ok(());
            }
            _ => {
                return Err(SnapshotError::Damaged(
                    "it is not the file that the manifest names",
                ));
            }
        }
        self.open = Some(file);
        Ok(())
    }
}

/// Compares the rows of a manifest with its digest, a batch at a time.
pub(crate) struct RowCheck {
    reader: LayerReader,
    sum: RowSum,
    digest: [u8; 32],
}

impl RowCheck {
    pub(crate) async fn of(
        rows: &Arc<RowFiles>,
        manifest: &Manifest,
    ) -> Result<Self, SnapshotError> {
        Ok(Self {
            reader: LayerReader::open(rows, &manifest.layers).await?,
            sum: RowSum::default(),
            digest: manifest.digest,
        })
    }

    /// Reads a batch. Returns true once all rows are read and match.
    ///
    /// # Errors
    /// [`SnapshotError::OtherRows`] when the files are intact, and the rows do not match.
    pub(crate) async fn is_done(&mut self) -> Result<bool, SnapshotError> {
        let Some(batch) = self.reader.next_batch().await? else {
            let is_right = self.sum.to_bytes() == self.digest;
            return is_right.then_some(true).ok_or(SnapshotError::OtherRows);
        };
        for (key, value) in batch {
            if let Some(value) = value {
                self.sum.add(&key, &value);
            }
        }
        Ok(false)
    }
}
