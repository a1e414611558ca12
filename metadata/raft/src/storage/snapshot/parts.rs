//! The parts of a snapshot: their encoding, and their checksum.

use crate::storage::snapshot::SnapshotError;
use bytes::Bytes;
use metadata_state::store;
use metadata_state::store::ReplacementPart;
use metadata_state::store::txn::Row;
use serde::{Deserialize, Serialize};
use types::sha256::LengthPrefixedHasher;

pub(super) const LABEL: u8 = b'L';
pub(super) const MANIFEST_LABEL: u8 = b'S';
pub(super) const NAME: u8 = b'N';
pub(super) const ROWS: u8 = b'R';
pub(super) const MUTATIONS: u8 = b'M';
pub(super) const MANIFEST: u8 = b'I';
pub(super) const TRAILER: u8 = b'T';

/// Bytes of rows or changes in one part.
pub(crate) const PART_BYTES: usize = 512 << 10;

/// The last frame.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Trailer {
    rows: u64,
    mutations: u64,
    #[serde(with = "serde_bytes")]
    pub(super) digest: [u8; 32],
}

/// A row's key, and its new value or `None` if it is deleted.
pub(crate) type RowChange = (Bytes, Option<Bytes>);

/// Decodes a part for the store. The label has nothing for it.
pub(crate) fn decode_part(piece: &[u8]) -> Result<Option<ReplacementPart>, SnapshotError> {
    Ok(match split(piece)? {
        (ROWS, body) => Some(ReplacementPart::Rows(decode_rows(body)?)),
        (MUTATIONS, body) => {
            let owned = |(key, value): Mutation<'_>| (key.to_vec(), value.map(<[u8]>::to_vec));
            let changes = decode_mutations(body)?.into_iter().map(owned).collect();
            Some(ReplacementPart::Changes(store::ChangeSet(changes)))
        }
        _ => None,
    })
}

/// Encodes rows as one part.
pub(crate) fn encode_rows(rows: &[Row]) -> Vec<u8> {
    let mut piece = vec![ROWS];
    for (key, value) in rows {
        put_field(&mut piece, key);
        put_field(&mut piece, value);
    }
    piece
}

/// Appends a change to the body of a part.
pub(crate) fn put_change(body: &mut Vec<u8>, key: &[u8], value: Option<&[u8]>) {
    put_field(body, key);
    body.push(u8::from(value.is_some()));
    if let Some(value) = value {
        put_field(body, value);
    }
}

/// How many bytes [`put_change`] appends.
pub(crate) fn change_bytes(key: &[u8], value: Option<&[u8]>) -> usize {
    let field = |field: &[u8]| size_of::<u32>() + field.len();
    field(key) + 1 + value.map_or(0, field)
}

/// Decodes what [`put_change`] has written, without copying it.
pub(crate) fn decode_changes(body: &Bytes) -> Result<Vec<RowChange>, SnapshotError> {
    let shared = |field| body.slice_ref(field);
    let changes = decode_mutations(body)?.into_iter();
    Ok(changes
        .map(|(key, value)| (shared(key), value.map(shared)))
        .collect())
}

/// Counts and digest of all parts so far.
#[derive(Default)]
pub(super) struct PartsChecksum {
    rows: u64,
    mutations: u64,
    digest: LengthPrefixedHasher,
}

impl PartsChecksum {
    /// Adds the next frame of a file, and returns it. `None` for the trailer, if it matches everything before it.
    pub(super) fn accept(&mut self, plain: Vec<u8>) -> Result<Option<Vec<u8>>, SnapshotError> {
        let (TRAILER, body) = split(&plain)? else {
            self.add(&plain)?;
            return Ok(Some(plain));
        };
        let trailer: Trailer =
            types::codec::decode(body).map_err(|_| SnapshotError::Damaged("its trailer"))?;
        if trailer == self.trailer() {
            Ok(None)
        } else {
            Err(SnapshotError::Damaged("it does not add up to its trailer"))
        }
    }

    pub(super) fn add(&mut self, piece: &[u8]) -> Result<(), SnapshotError> {
        match split(piece)? {
            (LABEL | MANIFEST_LABEL | NAME | MANIFEST, _) => {}
            (ROWS, body) => self.rows += decode_rows(body)?.len() as u64,
            (MUTATIONS, body) => self.mutations += decode_mutations(body)?.len() as u64,
            _ => {
                return Err(SnapshotError::Damaged(
                    "a frame of a kind that is not known",
                ));
            }
        }
        self.digest.field(piece);
        Ok(())
    }

    pub(super) fn trailer(&self) -> Trailer {
        Trailer {
            rows: self.rows,
            mutations: self.mutations,
            digest: self.digest.clone().finish(),
        }
    }
}

pub(super) fn split(piece: &[u8]) -> Result<(u8, &[u8]), SnapshotError> {
    piece
        .split_first()
        .map(|(kind, body)| (*kind, body))
        .ok_or(SnapshotError::Damaged("an empty frame"))
}

fn put_field(piece: &mut Vec<u8>, field: &[u8]) {
    let length = u32::try_from(field.len()).expect("keys and values are far below 4 GiB");
    piece.extend_from_slice(&length.to_be_bytes());
    piece.extend_from_slice(field);
}

fn take_field<'a>(body: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, rest) = body.split_first_chunk::<4>()?;
    let length = usize::try_from(u32::from_be_bytes(*length)).ok()?;
    let (field, rest) = rest.split_at_checked(length)?;
    *body = rest;
    Some(field)
}

fn decode_rows(mut body: &[u8]) -> Result<Vec<Row>, SnapshotError> {
    let mut rows = Vec::new();
    while !body.is_empty() {
        let row = take_field(&mut body)
            .zip(take_field(&mut body))
            .ok_or(SnapshotError::Damaged("its rows"))?;
        rows.push((row.0.to_vec(), row.1.to_vec()));
    }
    Ok(rows)
}

type Mutation<'a> = (&'a [u8], Option<&'a [u8]>);

fn decode_mutations(mut body: &[u8]) -> Result<Vec<Mutation<'_>>, SnapshotError> {
    let mut mutations = Vec::new();
    while !body.is_empty() {
        let mutation = take_mutation(&mut body).ok_or(SnapshotError::Damaged("its mutations"))?;
        mutations.push(mutation);
    }
    Ok(mutations)
}

fn take_mutation<'a>(body: &mut &'a [u8]) -> Option<Mutation<'a>> {
    let key = take_field(body)?;
    let (kind, rest) = body.split_first()?;
    *body = rest;
    match kind {
        0 => Some((key, None)),
        1 => Some((key, Some(take_field(body)?))),
        _ => None,
    }
}
