//! Sorts any number of records by a text, in bounded memory.
//!
//! Full runs go to a [`ScratchFile`]. Reading merges them, with a small buffer for each.

use super::scratch_file::{FRAME_BYTES, ScratchFile, ScratchReader};
use anyhow::{Context, Result};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io::{self, BufRead, Read};
use std::marker::PhantomData;
use std::ops::Range;
use types::codec;

/// Of one run in memory. A billion names make some 20 000 runs.
const RUN_BYTES: usize = 8 << 20;
/// What a record takes in memory beside its bytes.
const RECORD_OVERHEAD: usize = 64;
const TEMPORARY: &str = "sorting names in a temporary file; TMPDIR names its folder";

/// The text and the encoded value.
type Record = (String, Vec<u8>);

/// Records that are being added.
pub(super) struct Spool<T> {
    run: Vec<Record>,
    run_bytes: usize,
    max_run_bytes: usize,
    sorted: Sorted<T>,
}

/// Records in the order of the bytes of their texts, as S3 lists keys.
pub(super) struct Sorted<T> {
    file: ScratchFile,
    runs: Vec<Range<u64>>,
    of: PhantomData<fn() -> T>,
}

impl<T: Serialize + DeserializeOwned> Spool<T> {
    pub(super) fn new() -> Result<Self> {
        Ok(Self {
            run: Vec::new(),
            run_bytes: 0,
            max_run_bytes: RUN_BYTES,
            sorted: Sorted {
                file: ScratchFile::new().context(TEMPORARY)?,
                runs: Vec::new(),
                of: PhantomData,
            },
        })
    }

    pub(super) fn push(&mut self, text: String, value: &T) -> Result<()> {
        let mut value = codec::encode(value).to_vec();
        value.shrink_to_fit();
        self.run_bytes += text.len() + value.len() + RECORD_OVERHEAD;
        self.run.push((text, value));
        match self.run_bytes >= self.max_run_bytes {
            true => self.write_run().context(TEMPORARY),
            false => Ok(()),
        }
    }

    pub(super) fn finish(mut self) -> Result<Sorted<T>> {
        self.write_run().context(TEMPORARY)?;
        Ok(self.sorted)
    }

    fn write_run(&mut self) -> io::Result<()> {
        self.run.sort_unstable();
        let file = &mut self.sorted.file;
        let (start, mut waiting) = (file.end(), Vec::new());
        for (text, value) in self.run.drain(..) {
            for field in [text.as_bytes(), &value] {
                let length = u32::try_from(field.len()).map_err(io::Error::other)?;
                waiting.extend_from_slice(&length.to_le_bytes());
                waiting.extend_from_slice(field);
            }
            if waiting.len() >= 16 * FRAME_BYTES {
                file.append(&std::mem::take(&mut waiting))?;
            }
        }
        file.append(&waiting)?;
        self.sorted.runs.push(start..file.end());
        self.run_bytes = 0;
        Ok(())
    }
}

impl<T: DeserializeOwned> Sorted<T> {
    pub(super) fn iter(&self) -> Result<Records<'_, T>> {
        let reader = |range: &Range<u64>| self.file.reader(range.clone());
        let mut records = Records {
            runs: self.runs.iter().map(reader).collect(),
            heads: BinaryHeap::new(),
            of: PhantomData,
        };
        for run in 0..self.runs.len() {
            records.advance(run)?;
        }
        Ok(records)
    }
}

/// Sorted records that are being read.
pub(super) struct Records<'s, T> {
    runs: Vec<ScratchReader<'s>>,
    /// The next record of each run, with the run.
    heads: BinaryHeap<Reverse<(Record, usize)>>,
    of: PhantomData<fn() -> T>,
}

impl<T: DeserializeOwned> Records<'_, T> {
    /// The text of the next record.
    pub(super) fn peek_text(&self) -> Option<&str> {
        self.heads
            .peek()
            .map(|Reverse(((text, _), _))| text.as_str())
    }

    /// Takes the next records as long as they have this text.
    pub(super) fn take_with(&mut self, text: &str) -> Result<Vec<T>> {
        let mut taken = Vec::new();
        while let Some(value) = self.next_with(text)? {
            taken.push(value);
        }
        Ok(taken)
    }

    /// Takes the next record if it has this text.
    pub(super) fn next_with(&mut self, text: &str) -> Result<Option<T>> {
        if self.peek_text() != Some(text) {
            return Ok(None);
        }
        Ok(self.next().transpose()?.map(|(_, value)| value))
    }

    fn advance(&mut self, run: usize) -> Result<()> {
        let reader = &mut self.runs[run];
        if !reader.fill_buf().context(TEMPORARY)?.is_empty() {
            let text = String::from_utf8(read_field(reader)?)?;
            self.heads.push(Reverse(((text, read_field(reader)?), run)));
        }
        Ok(())
    }
}

impl<T: DeserializeOwned> Iterator for Records<'_, T> {
    type Item = Result<(String, T)>;

    fn next(&mut self) -> Option<Self::Item> {
        let Reverse(((text, value), run)) = self.heads.pop()?;
        Some(
            self.advance(run)
                .and_then(|()| Ok((text, codec::decode(&value)?))),
        )
    }
}

fn read_field(reader: &mut impl Read) -> Result<Vec<u8>> {
    let mut length = [0; 4];
    reader.read_exact(&mut length).context(TEMPORARY)?;
    let mut field = vec![0; u32::from_le_bytes(length) as usize];
    reader.read_exact(&mut field).context(TEMPORARY)?;
    Ok(field)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngSeed};

    proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(48), failure_persistence: None, cases: 64, ..Config::default() })]

        /// Records come back complete and in order, from any number of runs, as often as they are read.
        #[test]
        fn records_come_back_sorted(
            mut records in prop::collection::vec(("[a/ä😀]{0,3}", 0..100_u8), 0..200),
            max_run_bytes in 1..5000_usize,
        ) {
            let mut spool = Spool { max_run_bytes, ..Spool::new().unwrap() };
            for (text, value) in &records {
                spool.push(text.clone(), value).unwrap();
            }
            let sorted = spool.finish().unwrap();
            records.sort();
            for _ in 0..2 {
                let read: Vec<_> = sorted.iter().unwrap().map(Result::unwrap).collect();
                prop_assert_eq!(&read, &records);
            }
        }
    }
}
