//! Creates millions of names. Each is a commit of one chunk with encrypted attributes and a wrapped key, like a
//! gateway's. They go through a server's log, or straight into a store to measure `apply` alone.

use crate::fixed::{GATEWAY, name, scatter, secrets};
use anyhow::{Context, Result, bail};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use messages::metadata::{WallTime, WriteLease, WrittenRun};
use metadata::apply;
use metadata::command::{Commit, CommittedLocation, NamespaceCommand};
use metadata::keyring::BucketKey;
use metadata::raft::RaftNode;
use metadata::tables::{BUCKET_NAMES, BUCKETS, BucketRow, GROUPS, KEKS};
use metadata::{Command, Keyring, Proposal, Reply, Store, StoreError};
use seal::wrap::ReferenceContext;
use std::ops::Range;
use std::sync::{Arc, mpsc};
use std::thread;
use tokio::runtime::Handle;
use types::attributes::{Attributes, Checksum, ChecksumAlgorithm, ChecksumKind, ContentHeaders};
use types::placement::Epoch;
use types::{BlobId, ByteCount, GroupId, RequestId, SessionId, VersionId};

/// Length of each object: one chunk with the profile 4+2.
const LENGTH: ByteCount = ByteCount::new(1 << 20);
/// Commits in one transaction, as in the state machine.
const BATCH: usize = 256;
/// Number of batches that are prepared in advance.
const AHEAD: usize = 4;
/// Commits that are under way in the log.
const UNDER_WAY: usize = 1024;
/// The service keeps the answers of so many requests.
const UNANSWERED: u64 = 2000;
/// Names in one lease. The session is renewed after each.
const NAMES_PER_LEASE: u64 = 50_000;

/// Where commands go.
enum Target {
    Log(Arc<RaftNode>, Handle),
    /// Straight into the store, with this mark.
    Store(Vec<u8>),
}

/// Fills a bucket that `Running::begin` has prepared.
pub(crate) struct Filler {
    store: Arc<Store>,
    target: Target,
    session: SessionId,
    sequence: u64,
    bucket: BucketRow,
    key: Arc<BucketKey>,
    groups: Vec<GroupId>,
    /// Names begin again after so many.
    names: u64,
}

impl Filler {
    /// Proposes to a running server. It must not be used on the runtime's threads.
    pub(crate) fn through_log(node: &Arc<RaftNode>, runtime: &Handle) -> Result<Self> {
        // A server that has just started may still be applying its log.
        runtime.block_on(node.linearizable(|_| ()))?;
        let target = Target::Log(Arc::clone(node), runtime.clone());
        Self::new(node.applied_rows(), target)
    }

    pub(crate) fn of_store(store: Store) -> Result<Self> {
        let mark = store.mark().context("the store has a mark")?;
        Self::new(Arc::new(store), Target::Store(mark))
    }

    fn new(store: Arc<Store>, target: Target) -> Result<Self> {
        let rows = &*store;
        let (_, id) = BUCKET_NAMES.scan(rows, &[]).next().context("a bucket")??;
        let bucket = BUCKETS.get(rows, &id)?.context("its row")?;
        let kek = KEKS.get(rows, &(id, 1))?.context("its key")?;
        let keys = Keyring::new(seal::provider::default(), secrets().rings);
        let key = keys.unseal(id, 1, &kek.wrapped)?;
        let groups = GROUPS.scan(rows, &[]);
        let groups = groups.map(|row| row.map(|(_, group)| group.id));
        let groups = groups.collect::<Result<Vec<_>, StoreError>>()?;
        let mut filler = Self {
            store,
            target,
            session: SessionId::new(0),
            sequence: 1,
            bucket,
            key,
            groups,
            names: u64::MAX,
        };
        let gateway = GATEWAY;
        match filler.one(NamespaceCommand::OpenSession { gateway })? {
            Reply::Session(session) => filler.session = session.id,
            other => bail!("{other:?}"),
        }
        Ok(filler)
    }

    /// The same, but after so many names it commits the first one again.
    pub(crate) fn over(self, names: u64) -> Self {
        Self { names, ..self }
    }

    /// Commits the names with these numbers.
    pub(crate) fn fill(&mut self, numbers: Range<u64>) -> Result<()> {
        let mut from = numbers.start;
        while from < numbers.end {
            let to = numbers.end.min(from + NAMES_PER_LEASE);
            self.fill_lease(from..to)?;
            from = to;
        }
        Ok(())
    }

    fn fill_lease(&mut self, numbers: Range<u64>) -> Result<()> {
        let session = self.session;
        self.one(NamespaceCommand::RenewSession { session })?;
        let lease = match self.one(NamespaceCommand::OpenLease { session })? {
            Reply::Lease(lease) => lease,
            other => bail!("{other:?}"),
        };
        let count = u32::try_from(numbers.end - numbers.start)?;
        let first_blob = match self.one(NamespaceCommand::ReserveBlobIds { count })? {
            Reply::Ids { first, .. } => first,
            other => bail!("{other:?}"),
        };
        let maker = Maker {
            session,
            first_sequence: self.sequence,
            bucket: self.bucket.clone(),
            key: Arc::clone(&self.key),
            groups: self.groups.clone(),
            lease,
            first_blob,
            first: numbers.start,
            names: self.names,
        };
        let (made, batches) = mpsc::sync_channel(AHEAD);
        thread::scope(|scope| {
            scope.spawn(move || {
                let numbers: Vec<u64> = numbers.collect();
                for part in numbers.chunks(BATCH) {
                    let commits = part.iter().map(|number| maker.commit(*number));
                    // The other thread has failed, and reports its own error.
                    if made.send(commits.collect()).is_err() {
                        return;
                    }
                }
            });
            self.commit_all(batches)
        })?;
        self.sequence += u64::from(count);
        let lease = lease.id;
        self.one(NamespaceCommand::CloseLease { session, lease })?;
        Ok(())
    }

    fn one(&self, command: NamespaceCommand) -> Result<Reply> {
        let proposal = proposal(0, command);
        match &self.target {
            Target::Log(node, runtime) => Ok(runtime.block_on(node.propose(proposal))?),
            Target::Store(mark) => Ok(self.apply(&[proposal], mark)?.remove(0)),
        }
    }

    fn commit_all(&self, batches: mpsc::Receiver<Vec<Proposal>>) -> Result<()> {
        let committed = |reply| match reply {
            Reply::Committed { .. } => Ok(()),
            other => bail!("{other:?}"),
        };
        match &self.target {
            Target::Log(node, runtime) => {
                let commits = stream::iter(batches.into_iter().flatten());
                let replies = commits.map(|commit| node.propose(commit));
                let replies = replies.buffered(UNDER_WAY).map(|reply| committed(reply?));
                runtime.block_on(replies.try_collect())
            }
            Target::Store(mark) => batches.into_iter().try_for_each(|batch| {
                self.apply(&batch, mark)?
                    .into_iter()
                    .try_for_each(committed)
            }),
        }
    }

    /// Applies proposals in one transaction, as the state machine does.
    fn apply(&self, batch: &[Proposal], mark: &[u8]) -> Result<Vec<Reply>, StoreError> {
        let mut txn = self.store.begin();
        apply::fetch_ahead(&mut txn, batch);
        let replies = batch.iter().map(|one| apply::apply(&mut txn, one));
        let replies = replies.collect::<Result<_, _>>()?;
        self.store.commit(txn.into_changes(), mark)?;
        Ok(replies)
    }

    /// Closes the store, as a server does.
    pub(crate) fn close(self) -> Result<()> {
        Ok(self.store.close_clean()?)
    }

    pub(crate) fn store(&self) -> &Store {
        &self.store
    }

    /// The bucket's row.
    pub(crate) fn bucket(&self) -> &BucketRow {
        &self.bucket
    }
}

/// Creates the commits of one lease.
struct Maker {
    session: SessionId,
    first_sequence: u64,
    bucket: BucketRow,
    key: Arc<BucketKey>,
    groups: Vec<GroupId>,
    lease: WriteLease,
    first_blob: u64,
    /// The number of the first name.
    first: u64,
    names: u64,
}

impl Maker {
    fn commit(&self, number: u64) -> Proposal {
        let nth = number - self.first;
        let sequence = self.first_sequence + nth;
        let request = RequestId {
            session: self.session,
            sequence,
            answered_below: sequence.saturating_sub(UNANSWERED).max(1),
        };
        let (high, low) = (scatter(number), scatter(!(self.first_blob + nth)));
        let drawn = (u128::from(high) << 64 | u128::from(low)).to_be_bytes();
        let version = VersionId::new(drawn);
        let (key, blob) = (
            name(number % self.names),
            BlobId::new(self.first_blob + nth),
        );
        let reference = ReferenceContext {
            blob,
            label_digest: self.bucket.bucket.label.digest(),
            bucket: self.bucket.bucket.id,
            key: &key,
            version,
            part: 0,
            length: LENGTH,
        };
        let wrap = self
            .key
            .wrap_reference(&seal::key::random_data_key(), &reference);
        let attributes = Attributes {
            etag: hex::encode(drawn),
            content: ContentHeaders {
                media_type: Some("application/x-tar".to_owned()),
                ..ContentHeaders::default()
            },
            user: Vec::new(),
            checksums: vec![Checksum {
                algorithm: ChecksumAlgorithm::Crc64Nvme,
                kind: ChecksumKind::FullObject,
                value: low.to_be_bytes().to_vec(),
            }],
            encryption: None,
            ..Attributes::default()
        };
        let attributes: Bytes = self.key.seal_attributes(&key, version, &attributes);
        let run = WrittenRun {
            lease: self.lease.id,
            group: self.groups[usize::try_from(scatter(number)).unwrap_or(0) % self.groups.len()],
            epoch: Epoch(1),
            first_chunk: self.lease.first.plus(nth),
            chunks: 1,
            first_index: 0,
            missing: Vec::new(),
        };
        let commit = Commit {
            request,
            bucket: self.bucket.bucket.id,
            key,
            version,
            length: LENGTH,
            kek_version: 1,
            attributes,
            blob,
            wrap,
            wrap_expires_ms: u64::MAX,
            place: CommittedLocation::Runs {
                profile: self.bucket.bucket.profile,
                runs: vec![run],
            },
            tags: None,
            expected: None,
            lock: Default::default(),
            copied_from: None,
            fence: None,
            storage_class: Default::default(),
        };
        proposal(number, NamespaceCommand::Commit(commit))
    }
}

fn proposal(wall: u64, command: NamespaceCommand) -> Proposal {
    Proposal {
        wall: WallTime(wall),
        command: Command::Namespace(command),
    }
}
