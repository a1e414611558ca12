//! A cluster in memory: a metadata service and disks, with faults on command.

mod calls;
mod disks;
mod links;
mod multipart;
mod objects;
mod service;
mod state;
mod versions;

pub(crate) use disks::{Disks, Fault};
pub(crate) use links::PACKET_BYTES;
pub(crate) use service::Service;
pub(crate) use state::Lie;

use bytes::Bytes;
use client::{
    Client, ClientConfig, DeleteError, Download, GetError, NewMultipartUpload, ObjectHead,
    PutError, StoredObject, Upload,
};
use futures::TryStreamExt;
use messages::metadata::{
    Bucket, ListParts, LookupRange, ObjectLock, SelectedPart, Tags, UploadedPart, WallTime,
    WriteCondition,
};
use std::sync::Arc;
use std::time::Duration;
use types::placement::{Disk, Epoch, Group, GroupMember, GroupState, GroupTable};
use types::profile::{DiskClass, Profile};
use types::size::{ByteCount, ByteOffset, MIB};
use types::{Attributes, DiskId, GroupId, NodeId, ObjectKey, VersionId};

/// A client with a cluster in memory.
pub(crate) struct World {
    pub(crate) client: Arc<Client>,
    pub(crate) service: Arc<Service>,
    pub(crate) disks: Arc<Disks>,
    pub(crate) bucket: Bucket,
}

/// One group of `profile` on disks 1, 2, 3, …
pub(crate) fn table(profile: Profile, groups: u64) -> GroupTable {
    let width = profile.total_shards() as u64;
    let group = |id: u64| Group {
        id: GroupId::new(id),
        profile,
        epoch: Epoch(1),
        admission: GroupState::Open,
        moving: None,
        members: (0..width)
            .map(|slot| GroupMember {
                disk: DiskId::new((id - 1) * width + slot + 1),
                joined: Epoch(1),
            })
            .collect(),
    };
    let disk = |id: u64| Disk {
        id: DiskId::new(id),
        node: NodeId::new(1),
        class: DiskClass::Flash,
    };
    GroupTable {
        version: 1,
        disks: (1..=groups * width).map(disk).collect(),
        groups: (1..=groups).map(group).collect(),
    }
}

/// A configuration with short timeouts.
pub(crate) fn config() -> ClientConfig {
    ClientConfig {
        memory: ByteCount::new(128 * MIB),
        memory_timeout: Duration::from_secs(30),
        metadata_timeout: Duration::from_secs(2),
        balancing: client::Balancing::Always,
        late_shard_grace: Duration::from_millis(20),
        ..ClientConfig::new(NodeId::new(7))
    }
}

impl World {
    pub(crate) fn new(profile: &str) -> Self {
        Self::with(profile, 1, config())
    }

    pub(crate) fn with(profile: &str, groups: u64, config: ClientConfig) -> Self {
        let profile = profile.parse().unwrap();
        let service = Arc::new(Service::new(table(profile, groups)));
        let disks = Arc::new(Disks::default());
        let client = Client::start(config, service.clone(), disks.clone());
        Self {
            client,
            service,
            disks,
            bucket: service::bucket(profile),
        }
    }

    /// Puts `bytes` in pieces of `piece` bytes.
    pub(crate) async fn put(
        &self,
        name: &str,
        bytes: &[u8],
        piece: usize,
    ) -> Result<StoredObject, PutError> {
        let declared = Some(ByteCount::of(bytes));
        self.put_as(name, bytes, piece, declared).await
    }

    pub(crate) async fn put_as(
        &self,
        name: &str,
        bytes: &[u8],
        piece: usize,
        declared: Option<ByteCount>,
    ) -> Result<StoredObject, PutError> {
        let mut upload = self.client.put(&self.bucket, key(name), declared).await?;
        write(&mut upload, bytes, piece).await?;
        finish(upload).await
    }

    /// Begins a multipart upload.
    pub(crate) async fn begin(&self, name: &str) -> VersionId {
        let new = NewMultipartUpload {
            bucket: &self.bucket,
            key: key(name),
            owner: "owner".into(),
            attributes: Attributes::default(),
            checksum: None,
            tags: Tags::default(),
            lock: ObjectLock::default(),
        };
        self.client.begin_upload(new).await.unwrap()
    }

    /// Puts a part in pieces of 100 000 bytes.
    pub(crate) async fn put_part(
        &self,
        name: &str,
        upload: VersionId,
        number: u32,
        bytes: &[u8],
    ) -> Result<WallTime, PutError> {
        let declared = Some(ByteCount::of(bytes));
        let part = self
            .client
            .put_part(&self.bucket, key(name), upload, number, declared);
        let mut part = part.await?;
        write(&mut part, bytes, 100_000).await?;
        part.finish_part(format!("part {number}"), Vec::new()).await
    }

    /// All parts of an upload.
    pub(crate) async fn parts(
        &self,
        name: &str,
        upload: VersionId,
    ) -> Result<Vec<UploadedPart>, GetError> {
        let list = ListParts {
            bucket: self.bucket.id,
            key: key(name),
            upload,
            after: 0,
            limit: 10_000,
        };
        Ok(self.client.parts(list).await?.parts)
    }

    /// Completes an upload with all its parts.
    pub(crate) async fn complete(
        &self,
        name: &str,
        upload: VersionId,
        condition: WriteCondition,
    ) -> Result<StoredObject, PutError> {
        let parts = self.parts(name, upload).await.unwrap();
        let attributes = Attributes::default();
        self.client
            .complete_upload(
                &self.bucket,
                key(name),
                upload,
                parts.iter().map(chosen).collect(),
                attributes,
                condition,
            )
            .await
    }

    /// Completes an upload without listing its parts.
    pub(crate) async fn complete_blindly(
        &self,
        name: &str,
        upload: VersionId,
    ) -> Result<StoredObject, PutError> {
        let (bucket, key) = (&self.bucket, key(name));
        let (parts, attributes, condition) = Default::default();
        self.client
            .complete_upload(bucket, key, upload, parts, attributes, condition)
            .await
    }

    /// Creates an object of these parts.
    pub(crate) async fn put_parts(&self, name: &str, parts: &[Vec<u8>]) -> StoredObject {
        let upload = self.begin(name).await;
        for (number, bytes) in (1..).zip(parts) {
            self.put_part(name, upload, number, bytes).await.unwrap();
        }
        let condition = WriteCondition::default();
        self.complete(name, upload, condition).await.unwrap()
    }

    pub(crate) async fn download(
        &self,
        name: &str,
        wanted: LookupRange,
    ) -> Result<Download, GetError> {
        self.client.get(&self.bucket, &key(name), wanted).await
    }

    pub(crate) async fn head(
        &self,
        name: &str,
        wanted: LookupRange,
    ) -> Result<ObjectHead, GetError> {
        self.client.head(&self.bucket, &key(name), wanted).await
    }

    pub(crate) async fn delete(
        &self,
        name: &str,
        condition: WriteCondition,
    ) -> Result<(), DeleteError> {
        self.client
            .delete(&self.bucket, &key(name), condition)
            .await
    }

    pub(crate) async fn get(&self, name: &str, wanted: LookupRange) -> Result<Vec<u8>, GetError> {
        let download = self.download(name, wanted).await?;
        let expected = download.range.end - download.range.start;
        let bytes = collect(download).await?;
        assert_eq!(bytes.len() as u64, expected, "a body is as long as it says");
        Ok(bytes)
    }

    /// Waits until no memory is reserved any more.
    pub(crate) async fn memory_comes_back(&self) {
        eventually(|| self.client.budget().used() == ByteCount::ZERO).await;
    }
}

/// Writes `bytes` in pieces of `piece` bytes.
pub(crate) async fn write(upload: &mut Upload, bytes: &[u8], piece: usize) -> Result<(), PutError> {
    let bytes = Bytes::copy_from_slice(bytes);
    for start in (0..bytes.len()).step_by(piece) {
        let end = bytes.len().min(start + piece);
        upload.write(bytes.slice(start..end)).await?;
    }
    Ok(())
}

/// Finishes an object without attributes, tags and conditions.
pub(crate) async fn finish(upload: Upload) -> Result<StoredObject, PutError> {
    let attributes = Attributes::default();
    upload
        .finish(attributes, Tags::default(), WriteCondition::default())
        .await
}

/// Selects a listed part.
pub(crate) fn chosen(part: &UploadedPart) -> SelectedPart {
    SelectedPart {
        number: part.number,
        born: part.born,
    }
}

pub(crate) async fn collect(download: Download) -> Result<Vec<u8>, GetError> {
    let mut body = download.body;
    let mut bytes = Vec::new();
    while let Some(piece) = body.try_next().await? {
        bytes.extend_from_slice(&piece);
    }
    Ok(bytes)
}

/// Waits until a condition is true. Panics after ten seconds.
pub(crate) async fn eventually(condition: impl Fn() -> bool) {
    let deadline = std::time::Instant::now() + Duration::from_secs(10);
    while !condition() {
        assert!(
            std::time::Instant::now() < deadline,
            "the condition did not become true in time"
        );
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

pub(crate) fn key(name: &str) -> ObjectKey {
    name.to_owned().try_into().unwrap()
}

pub(crate) fn range(start: u64, length: u64) -> LookupRange {
    LookupRange::Range(ByteOffset::new(start), ByteCount::new(length))
}

/// Pseudo-random bytes, so that all segments differ.
pub(crate) fn noise(length: usize, seed: u64) -> Vec<u8> {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    let mut bytes = Vec::with_capacity(length + 8);
    while bytes.len() < length {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        bytes.extend_from_slice(&state.to_le_bytes());
    }
    bytes.truncate(length);
    bytes
}
