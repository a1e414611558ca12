//! Compresses frames of a trail, and restores them byte for byte. No I/O.
//!
//! ```text
//! record --cut--> template, which many records share --> stored once
//!             `-> time, request, name, version, …    --> a column each --> DEFLATE
//! ```
//!
//! Each requester has templates and columns of its own. The hash with which a frame begins is left out if it is that of
//! the frame before.

use super::fields::{Cut, RecordFields, VALUE_FIELDS, VERSION_BYTES, value_length};
use crate::chain::{MAX_HANDOVERS, TrailFrame};
use messages::trail::TrailHead;
use miniz_oxide::deflate::compress_to_vec;
use miniz_oxide::inflate::decompress_to_vec_with_limit;
use std::collections::HashMap;

/// The columns of a requester. Those of [`VALUE_FIELDS`] follow.
const TEMPLATES: usize = 0;
const CHOICES: usize = 1;
const VERSIONS: usize = 2;
const VALUES: usize = 3;
const COLUMNS: usize = VALUES + VALUE_FIELDS.len();

/// In a template, what follows a literal. Other numbers are columns.
const END: usize = 0;
const FRAME: usize = 1;

const DEFLATE_LEVEL: u8 = 6;
/// A shorter column is not worth a compressor.
const MIN_DEFLATED: usize = 32;
/// No column of a segment is that long.
const MAX_COLUMN: usize = 1 << 30;

/// The records of one requester.
#[derive(Default)]
struct ColumnWriter {
    columns: [Vec<u8>; COLUMNS],
    templates: HashMap<Vec<u8>, usize>,
}

/// The same, while they are read.
struct ColumnReader<'a> {
    columns: Vec<&'a [u8]>,
    templates: Vec<&'a [u8]>,
}

pub(super) fn compress(frames: &[TrailFrame<'_>]) -> Vec<u8> {
    let mut out = Vec::new();
    compress_nested(frames, 0, &mut out);
    out
}

/// Returns the frames. `None`: the bytes are malformed.
pub(super) fn expand(mut bytes: &[u8]) -> Option<Vec<Vec<u8>>> {
    expand_nested(&mut bytes, 0)
}

fn compress_nested(frames: &[TrailFrame<'_>], depth: usize, out: &mut Vec<u8>) {
    put_number(out, frames.len());
    if frames.is_empty() {
        return;
    }
    let (mut shape, mut inherited, mut template) = (Vec::new(), Vec::new(), Vec::new());
    let (mut requesters, mut writers) = (HashMap::new(), Vec::<ColumnWriter>::new());
    let mut head = TrailHead::default();
    for frame in frames {
        let is_unlinked = frame.before != head;
        put_number(
            &mut shape,
            frame.records.len() << 1 | usize::from(is_unlinked),
        );
        if is_unlinked {
            shape.extend_from_slice(&frame.before.hash);
            shape.extend_from_slice(&frame.before.records.to_be_bytes());
        }
        head = frame.after;
        for record in &frame.records {
            let fields = RecordFields::of(record, depth < MAX_HANDOVERS);
            let requester = *requesters.entry(fields.requester()).or_insert_with(|| {
                writers.push(ColumnWriter::default());
                writers.len() - 1
            });
            put_number(&mut shape, requester);
            writers[requester].add(record, fields, &mut template, &mut inherited);
        }
    }
    compress_nested(&inherited, depth + 1, out);
    put_column(out, &shape);
    put_number(out, writers.len());
    for column in writers.iter().flat_map(|writer| &writer.columns) {
        put_column(out, column);
    }
}

fn expand_nested(bytes: &mut &[u8], depth: usize) -> Option<Vec<Vec<u8>>> {
    let count = take_number(bytes)?;
    if count == 0 || depth > MAX_HANDOVERS {
        return (count == 0).then(Vec::new);
    }
    let mut inherited = expand_nested(bytes, depth + 1)?.into_iter();
    let shape = take_column(bytes)?;
    let columns = 0..take_number(bytes)?.checked_mul(COLUMNS)?;
    let columns: Vec<Vec<u8>> = columns.map(|_| take_column(bytes)).collect::<Option<_>>()?;
    let readers = columns.chunks(COLUMNS).map(ColumnReader::new);
    let mut readers: Vec<ColumnReader<'_>> = readers.collect::<Option<_>>()?;
    let (mut shape, mut head, mut frames) = (&shape[..], TrailHead::default(), Vec::new());
    for _ in 0..count {
        let described = take_number(&mut shape)?;
        if described & 1 == 1 {
            head.hash = shape.split_off(..32)?.try_into().ok()?;
            head.records = u64::from_be_bytes(shape.split_off(..8)?.try_into().ok()?);
        }
        let records = (0..described >> 1)
            .map(|_| (readers.get_mut(take_number(&mut shape)?)?).next(&mut inherited));
        let records: Vec<Vec<u8>> = records.collect::<Option<_>>()?;
        head.records.checked_add(records.len() as u64)?;
        let (plain, after) = TrailFrame::encode(head, records.iter());
        frames.push(plain);
        head = after;
    }
    Some(frames)
}

impl ColumnWriter {
    fn add<'a>(
        &mut self,
        record: &'a [u8],
        fields: RecordFields<'a>,
        template: &mut Vec<u8>,
        inherited: &mut Vec<TrailFrame<'a>>,
    ) {
        template.clear();
        let mut at = 0;
        for (cut, place) in fields.cuts {
            put_bytes(template, &record[at..place.start]);
            at = place.end;
            let column = match cut {
                Cut::Value(field) => VALUES + usize::from(field),
                Cut::Version => VERSIONS,
                Cut::Frame => {
                    inherited.extend(TrailFrame::parse(&record[place]));
                    put_number(template, FRAME);
                    continue;
                }
            };
            self.columns[column].extend_from_slice(&record[place]);
            put_number(template, column);
        }
        put_bytes(template, &record[at..]);
        put_number(template, END);
        let choice = self.templates.get(&template[..]).copied();
        let choice = choice.unwrap_or_else(|| {
            put_bytes(&mut self.columns[TEMPLATES], template);
            let new = self.templates.len();
            self.templates.insert(template.clone(), new);
            new
        });
        put_number(&mut self.columns[CHOICES], choice);
    }
}

impl<'a> ColumnReader<'a> {
    fn new(columns: &'a [Vec<u8>]) -> Option<Self> {
        let (mut rest, mut templates) = (&columns[TEMPLATES][..], Vec::new());
        while !rest.is_empty() {
            templates.push(take_bytes(&mut rest)?);
        }
        let columns = columns.iter().map(Vec::as_slice).collect();
        Some(Self { columns, templates })
    }

    fn next(&mut self, inherited: &mut impl Iterator<Item = Vec<u8>>) -> Option<Vec<u8>> {
        let choice = take_number(&mut self.columns[CHOICES])?;
        let mut template = *self.templates.get(choice)?;
        let mut record = Vec::with_capacity(2 * template.len());
        loop {
            record.extend_from_slice(take_bytes(&mut template)?);
            match take_number(&mut template)? {
                END => return Some(record),
                FRAME => record.extend_from_slice(&inherited.next()?),
                column => {
                    let values = self.columns.get_mut(column)?;
                    let length = match column {
                        VERSIONS => VERSION_BYTES,
                        _ => value_length(values)?,
                    };
                    record.extend_from_slice(values.split_off(..length)?);
                }
            }
        }
    }
}

fn put_column(out: &mut Vec<u8>, column: &[u8]) {
    let deflated = (column.len() >= MIN_DEFLATED).then(|| compress_to_vec(column, DEFLATE_LEVEL));
    let deflated = deflated.filter(|deflated| deflated.len() < column.len());
    let stored = deflated.as_deref().unwrap_or(column);
    put_number(out, stored.len() << 1 | usize::from(deflated.is_some()));
    out.extend_from_slice(stored);
}

fn take_column(bytes: &mut &[u8]) -> Option<Vec<u8>> {
    let described = take_number(bytes)?;
    let stored = bytes.split_off(..described >> 1)?;
    match described & 1 {
        0 => Some(stored.to_vec()),
        _ => decompress_to_vec_with_limit(stored, MAX_COLUMN).ok(),
    }
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_number(out, bytes.len());
    out.extend_from_slice(bytes);
}

fn take_bytes<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = take_number(bytes)?;
    bytes.split_off(..length)
}

/// Seven bits in a byte, the lowest first. The high bit says that more follow.
fn put_number(out: &mut Vec<u8>, mut number: usize) {
    while number >= 0x80 {
        out.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    out.push(number.to_le_bytes()[0]);
}

fn take_number(bytes: &mut &[u8]) -> Option<usize> {
    let (mut number, mut shift) = (0, 0);
    loop {
        let byte = *bytes.split_off_first()?;
        number |= usize::from(byte & 0x7f).checked_shl(shift)?;
        if byte < 0x80 {
            return Some(number);
        }
        shift += 7;
    }
}
