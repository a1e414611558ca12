//! Sends a snapshot to a peer: first the files of rows that it lacks, then the file `snapshot` itself.

use super::{WireLink, answered};
use crate::network::message::{
    LogRestart, RECEIVED_PATH, RESTORE_ALL_PATH, RESTORE_PATH, ROWS_HELD_PATH, ROWS_OFFERED_PATH,
    ROWS_PATH, SNAPSHOT_PATH, SnapshotFileId,
};
use crate::network::snapshot_watch::{NO_TIMEOUT, until_stalled};
use crate::storage::frame_file::FrameFile;
use crate::storage::snapshot::{ResumePoint, SnapshotError, SnapshotFile, SnapshotParts};
use crate::type_config::{StoredVote, TypeConfig, Vote};
use openraft::errors::{NetworkError, RPCError, StreamingError, Unreachable};
use openraft::raft::SnapshotResponse;
use rpc::PartWriter;
use serde::de::DeserializeOwned;
use std::time::Duration;
use types::codec;

/// How long a peer may take to notice that an earlier transfer broke off, with some reserve.
const RECEIVED_WITHIN: Duration = Duration::from_secs(12);

/// Why the parts of a file were not all sent.
#[derive(Debug, thiserror::Error)]
enum FeedError {
    #[error("reading the snapshot: {0}")]
    Unread(#[from] SnapshotError),
    #[error(transparent)]
    Closed(#[from] rpc::ReceiverClosed),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Needed {
    /// Those after the peer's own snapshot, if they can continue it.
    NewestLayers,
    /// The peer's own snapshot is in doubt.
    AllLayers,
}

/// A file to send.
struct Upload<'a> {
    path: &'static str,
    /// A part that goes before those of the file.
    preface: Option<Vec<u8>>,
    of: &'a SnapshotFile,
    /// The name of one of its files of rows. `None` for the file `snapshot`.
    rows: Option<&'a str>,
    file: &'a FrameFile,
    /// As [`WireLink::received`] says.
    has: u64,
}

impl WireLink {
    /// Sends a snapshot for the peer's Raft.
    pub(super) async fn send_snapshot(
        &self,
        vote: Vote,
        of: &SnapshotFile,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        self.send_rows(of, Needed::NewestLayers).await?;
        let upload = Upload {
            path: SNAPSHOT_PATH,
            preface: Some(codec::encode(&StoredVote::from(&vote))),
            of,
            rows: None,
            file: &of.frames,
            has: self.received(&of.frames).await?,
        };
        let vote: StoredVote = self.upload(upload).await?;
        Ok(SnapshotResponse::new(vote.into()))
    }

    /// Sends a snapshot to a peer that has lost its state.
    pub(in crate::network) async fn restore(
        &self,
        of: &SnapshotFile,
        anew: Option<LogRestart>,
    ) -> Result<(), String> {
        let sent = async {
            self.send_rows(of, Needed::AllLayers).await?;
            let upload = Upload {
                path: anew.map_or(RESTORE_PATH, |_| RESTORE_ALL_PATH),
                preface: anew.map(|anew| codec::encode(&anew)),
                of,
                rows: None,
                file: &of.frames,
                has: self.received(&of.frames).await?,
            };
            self.upload(upload).await
        };
        let sent = until_stalled(sent, |limit| self.condition(limit)).await;
        let sent = sent.map_err(|stalled| stalled.to_string())?;
        sent.map_err(|error| error.to_string())
    }

    async fn send_rows(
        &self,
        of: &SnapshotFile,
        needed: Needed,
    ) -> Result<(), RPCError<TypeConfig>> {
        let Some(manifest) = &of.manifest else {
            return Ok(());
        };
        let names = manifest.names();
        let own: Option<u64> = self.ask(ROWS_OFFERED_PATH, &names, NO_TIMEOUT).await?;
        let mut sent = 0;
        for id in manifest.files_for(own.filter(|_| needed == Needed::NewestLayers)) {
            if self.ask(ROWS_HELD_PATH, id, NO_TIMEOUT).await? {
                continue;
            }
            let name = id.name.as_str();
            let file = of.rows.open(name).await.map_err(|error| {
                of.rows.note_failure(name, &error);
                Unreachable::new(&error)
            })?;
            let upload = Upload {
                path: ROWS_PATH,
                preface: None,
                of,
                rows: Some(name),
                file: &file,
                has: self.received(&file).await?,
            };
            self.upload::<()>(upload).await?;
            sent += 1;
        }
        tracing::info!(
            peer = self.peer,
            sent,
            of = names.len(),
            "a server has the files of a snapshot"
        );
        Ok(())
    }

    /// How many parts of a file the peer has.
    async fn received(&self, file: &FrameFile) -> Result<u64, RPCError<TypeConfig>> {
        let body = rpc::full_body(codec::encode(&SnapshotFileId(file.id().0)));
        let called = self.call(RECEIVED_PATH, body, RECEIVED_WITHIN).await;
        let has = called.and_then(|(status, answer)| answered(status, &answer));
        has.map_err(|error| Unreachable::new(&error).into())
    }

    async fn upload<T: DeserializeOwned>(
        &self,
        upload: Upload<'_>,
    ) -> Result<T, RPCError<TypeConfig>> {
        let (parts, body) = rpc::part_channel();
        let (fed, answer) =
            futures::join!(upload.feed(parts), self.send(upload.path, body, NO_TIMEOUT));
        if let (Err(FeedError::Unread(error)), Some(name)) = (&fed, upload.rows) {
            upload.of.rows.note_failure(name, error);
        }
        // A peer that has answered accepts no more parts.
        match (answer, fed) {
            (Err(_), Err(why)) => Err(NetworkError::new(&why).into()),
            (answer, _) => answer,
        }
    }
}

impl Upload<'_> {
    /// Sends the parts, opened under this server's key, without those that the peer has. If the parts do not match the
    /// trailer, the transfer never finishes.
    async fn feed(&self, parts: PartWriter) -> Result<(), FeedError> {
        if let Some(preface) = &self.preface {
            parts.send(preface).await?;
        }
        let mut pieces = SnapshotParts::of(self.file).await?;
        let (of, with, mut skip) = (self.file.id(), self.has, self.has);
        parts.send(&ResumePoint { of, with }.encode()).await?;
        if skip > 0 {
            tracing::info!(
                parts = skip,
                "a snapshot is sent on from where it broke off"
            );
        }
        while let Some(piece) = pieces.next().await? {
            if skip > 0 {
                skip -= 1;
            } else {
                parts.send(&piece).await?;
            }
        }
        Ok(parts.finish().await?)
    }
}
