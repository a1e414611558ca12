//! Reads the stored table of a shard: its header once, and the page of each name that is asked for.
//!
//! The table is read with a permit of the caller, like any object. A caller who may not read it is served by a scan.

use super::table::{HEADER_BYTES, PAGE_BYTES, Page, SECRET_FROM, Start, Table};
use super::tree::MemberError;
use super::{IndexError, Members, ShardIndex};
use crate::s3::gate::{Object, Permit};
use crate::s3::protocol::error::ToS3;
use client::{GetError, ObjectHead};
use futures::StreamExt;
use messages::metadata::LookupRange;
use parking_lot::{Mutex, MutexGuard};
use s3s::S3Error;
use std::collections::HashMap;
use types::size::{ByteCount, ByteOffset};

/// A table, and the pages of it that were read.
pub(super) struct StoredMembers {
    table: Table,
    pages: Mutex<HashMap<u32, Page>>,
}

impl StoredMembers {
    /// `None`: the page of this name was not read yet.
    pub(super) fn member(&self, name: &str) -> Option<Result<(u64, u64), MemberError>> {
        let name = self.table.hash(name);
        let pages = self.pages();
        let page = pages.get(&self.table.page_of(&name))?;
        Some(self.table.member(page, &name))
    }

    /// Reads the page of a name. Returns whether the table is still there.
    pub(super) async fn read_page(
        &self,
        table: &Permit<Object>,
        name: &str,
    ) -> Result<bool, IndexError> {
        let number = self.table.page_of(&self.table.hash(name));
        let read = read(table, self.table.offset(number), PAGE_BYTES as u64).await;
        let Some((_, bytes)) = of_table(read)? else {
            return Ok(false);
        };
        let page = self.table.check(number, bytes).ok_or(IndexError::Stale)?;
        self.pages().insert(number, page);
        Ok(true)
    }

    pub(super) fn memory(&self) -> usize {
        self.pages().len() * PAGE_BYTES
    }

    fn pages(&self) -> MutexGuard<'_, HashMap<u32, Page>> {
        self.pages.lock()
    }
}

/// The index of a shard, without pages. `None`: the shard has no table.
pub(super) async fn open(
    shard: &Permit<Object>,
    table: &Permit<Object>,
) -> Result<Option<ShardIndex>, IndexError> {
    let Some((table_head, header)) = of_table(read(table, 0, HEADER_BYTES).await)? else {
        return Ok(None);
    };
    let (head, first) = match read(shard, 0, SECRET_FROM).await {
        Err(GetError::RangeNotSatisfiable { .. }) => return Err(IndexError::Stale),
        found => found?,
    };
    // The table is bound to the first bytes of the shard.
    let mut erased = head.attributes.erased.iter().flat_map(|it| &it.ranges);
    if erased.any(|(first, _)| *first < SECRET_FROM) {
        return Ok(None);
    }
    let (table, shard) = (start(&table_head, &header), start(&head, &first));
    // Other members keep their places when one is erased.
    let mut etags = [&head.attributes.etag]
        .into_iter()
        .chain(head.attributes.former_etags());
    let table = etags.find_map(|etag| Table::open(&table, &Start { etag, ..shard }));
    Ok(Some(ShardIndex {
        version: head.version,
        members: Members::Stored(StoredMembers {
            table: table.ok_or(IndexError::Stale)?,
            pages: Mutex::default(),
        }),
    }))
}

/// `None`: for this caller there is no table. It does not exist, or needs a key that the caller lacks.
pub(crate) fn unless_refused<T>(result: Result<T, S3Error>) -> Result<Option<T>, S3Error> {
    match result {
        Err(error) if error.status_code().is_some_and(|it| it.is_client_error()) => Ok(None),
        other => other.map(Some),
    }
}

fn of_table<T>(read: Result<T, GetError>) -> Result<Option<T>, IndexError> {
    match read {
        Err(GetError::RangeNotSatisfiable { .. }) => Err(IndexError::Stale),
        other => Ok(unless_refused(other.map_err(ToS3::to_s3))?),
    }
}

fn start<'a>(head: &'a ObjectHead, bytes: &'a [u8]) -> Start<'a> {
    Start {
        etag: &head.attributes.etag,
        length: head.length.get(),
        bytes,
    }
}

async fn read(
    object: &Permit<Object>,
    offset: u64,
    length: u64,
) -> Result<(ObjectHead, Vec<u8>), GetError> {
    let range = LookupRange::Range(ByteOffset::new(offset), ByteCount::new(length));
    let mut download = object.get(range, None).await?;
    let mut bytes = Vec::new();
    while let Some(piece) = download.body.next().await {
        bytes.extend_from_slice(&piece?);
    }
    object.meter().count_read(bytes.len());
    Ok((download.head, bytes))
}
