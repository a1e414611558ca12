//! The pages of a Parquet column, within limits.
//!
//! The library allocates whatever size a page claims to have, up to 2 GiB. So it is told that the pages are not
//! compressed, and they are unpacked here.

use super::compression::Codec;
use bytes::buf::Reader;
use bytes::{Buf, Bytes};
use parking_lot::Mutex;
use parquet::basic::{Compression, Encoding};
use parquet::column::page::{Page, PageMetadata, PageReader};
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::ColumnChunkMetaData;
use parquet::file::reader::{ChunkReader, Length, SerializedPageReader};
use std::sync::Arc;

/// For all columns together.
const MAX_FETCHED_BYTES: u64 = 128 << 20;
/// For each column. Columns are read one after another.
const MAX_UNPACKED_BYTES: u64 = 128 << 20;
/// The least that is fetched, so that small pages share a request.
const WINDOW_BYTES: u64 = 256 << 10;
const MAX_PAGE_HEADER_BYTES: u64 = 32 << 10;
/// The memory of a decoded value. A few bytes can encode billions of equal values.
const DECODED_VALUE_BYTES: u64 = 32;

/// Returns up to so many bytes, from an offset on.
pub(super) type Fetch = Arc<dyn Fn(u64, u64) -> anyhow::Result<Bytes> + Send + Sync>;

/// A file, of which the last fetched range is kept.
pub(super) struct Source {
    size: u64,
    fetch: Fetch,
    window: Mutex<Window>,
}

#[derive(Default)]
struct Window {
    start: u64,
    bytes: Bytes,
    /// The sum of all windows so far.
    fetched: u64,
}

pub(super) struct Pages {
    packed: SerializedPageReader<Source>,
    codec: Option<Codec>,
    is_list: bool,
    /// In bytes.
    room: u64,
}

impl Source {
    pub(super) fn new(size: u64, fetch: Fetch) -> Self {
        Self {
            size,
            fetch,
            window: Mutex::default(),
        }
    }
}

impl Length for Source {
    fn len(&self) -> u64 {
        self.size
    }
}

impl ChunkReader for Source {
    type T = Reader<Bytes>;

    fn get_read(&self, start: u64) -> Result<Self::T> {
        let length = MAX_PAGE_HEADER_BYTES.min(self.size.saturating_sub(start));
        Ok(self.get_bytes(start, length.try_into()?)?.reader())
    }

    fn get_bytes(&self, start: u64, length: usize) -> Result<Bytes> {
        let mut window = self.window.lock();
        let end = start.saturating_add(length as u64);
        if start < window.start || end - window.start > window.bytes.len() as u64 {
            let wanted = WINDOW_BYTES.max(length as u64);
            if wanted > MAX_FETCHED_BYTES - window.fetched {
                return Err(too_large());
            }
            window.fetched += wanted;
            window.bytes =
                (self.fetch)(start, wanted).map_err(|it| ParquetError::External(it.into()))?;
            window.start = start;
        }
        window.bytes.get_bytes(start - window.start, length)
    }
}

impl Pages {
    pub(super) fn of(
        source: Arc<Source>,
        column: &ColumnChunkMetaData,
        rows: usize,
    ) -> Result<Self> {
        let codec = match column.compression() {
            Compression::UNCOMPRESSED => None,
            Compression::SNAPPY => Some(Codec::Snappy),
            Compression::GZIP(_) => Some(Codec::Gzip),
            Compression::ZSTD(_) => Some(Codec::Zstd),
            _ => return Err(refusal("previews unpack only Snappy, gzip and Zstandard")),
        };
        let plain = column.clone().into_builder();
        let plain = plain.set_compression(Compression::UNCOMPRESSED).build()?;
        Ok(Self {
            packed: SerializedPageReader::new(source, &plain, rows, None)?,
            codec,
            is_list: column.column_descr().max_rep_level() > 0,
            room: MAX_UNPACKED_BYTES,
        })
    }

    fn unpack(&mut self, page: &mut Page) -> Result<()> {
        // Their decoders allocate by counts and lengths inside the page.
        if matches!(
            page.encoding(),
            Encoding::DELTA_BYTE_ARRAY | Encoding::DELTA_LENGTH_BYTE_ARRAY
        ) {
            return Err(refusal("previews do not read delta-encoded strings"));
        }
        // From other pages, only one value for each row is decoded.
        if self.is_list || page.is_dictionary_page() {
            self.spend(u64::from(page.num_values()) * DECODED_VALUE_BYTES)?;
        }
        // Version 2 leaves the levels at the start of a page uncompressed.
        let (buffer, plain) = match page {
            Page::DataPage { buf, .. } | Page::DictionaryPage { buf, .. } => (buf, 0),
            Page::DataPageV2 {
                is_compressed: false,
                ..
            } => return Ok(()),
            Page::DataPageV2 {
                buf,
                def_levels_byte_len,
                rep_levels_byte_len,
                ..
            } => (
                buf,
                *def_levels_byte_len as usize + *rep_levels_byte_len as usize,
            ),
        };
        let Some(codec) = self.codec.filter(|_| plain < buffer.len()) else {
            return Ok(());
        };
        let mut unpacked = buffer[..plain].to_vec();
        codec.unpack(&buffer[plain..], self.room + 1, &mut unpacked)?;
        self.spend(unpacked.len() as u64)?;
        *buffer = unpacked.into();
        Ok(())
    }

    fn spend(&mut self, bytes: u64) -> Result<()> {
        self.room = self.room.checked_sub(bytes).ok_or_else(too_large)?;
        Ok(())
    }
}

impl PageReader for Pages {
    fn get_next_page(&mut self) -> Result<Option<Page>> {
        let mut page = self.packed.get_next_page()?;
        if let Some(page) = &mut page {
            self.unpack(page)?;
        }
        Ok(page)
    }

    fn peek_next_page(&mut self) -> Result<Option<PageMetadata>> {
        self.packed.peek_next_page()
    }

    fn skip_next_page(&mut self) -> Result<()> {
        self.packed.skip_next_page()
    }
}

impl Iterator for Pages {
    type Item = Result<Page>;

    fn next(&mut self) -> Option<Self::Item> {
        self.get_next_page().transpose()
    }
}

fn too_large() -> ParquetError {
    refusal("it is too large for a preview")
}

fn refusal(why: &str) -> ParquetError {
    ParquetError::External(why.into())
}
