//! Takes over the trail of a metadata server that leaves the members.
//!
//! ```text
//! leader: copies the frames into its own trail --> the server stops answering --> copies the rest --> removes it
//! ```
//!
//! A server whose trail is on the data disks sends no frames: it gives the disks its last records, and only its end is
//! handed over. Otherwise the frames stay as they are, so their chain and their anchor still verify them. They now leave with the leader's own
//! trail, and expire with it. A server that does not answer is removed without its trail; reports name the gap.

use crate::state::{Audit, CallAudit, HandoverProgress};
use messages::metadata::MetadataError;
use messages::trail::{
    AuditKind, AuditRecord, Handover, HandoverPart, TrailPage, TrailPiece, TrailPosition,
    TrailQuery,
};
use metadata_core::peer_calls::{PeerPage, TRAIL_PAGE_PATH, TrailPageRequest};
use metadata_raft::RaftNode;
use metadata_state::tables::TRAIL_ANCHORS;
use metadata_trail::chain::TrailFrame;
use std::collections::HashSet;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use types::reason::Reason;
use types::{NodeId, codec};

/// How long one call copies. The caller repeats it.
const STEP: Duration = Duration::from_secs(3);
/// How long a server may take for a page.
const PAGE_TIMEOUT: Duration = Duration::from_secs(5);
/// A server counts as lost if it gives no page, and has not answered the leader for so many milliseconds.
const SILENT_MS: u64 = 2000;
/// How long a server answers nothing that needs a record. By then it is removed, or its removal has failed.
const CLOSED_FOR: Duration = Duration::from_secs(30);
/// How long a server may take to send its last records to its archive and its syslog server.
const EXPORT_WAIT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Bytes of frames in one record, unless one frame is larger.
const RECORD_BYTES: usize = 512 << 10;

impl Audit {
    /// Copies the trail of a member for a while. Returns how it ends, once the member has stopped to answer.
    ///
    /// # Errors
    /// `MembersUnchanged`: there is more to copy, or the trail cannot be copied although its server runs.
    pub async fn take_over_trail(
        &self,
        raft: &RaftNode,
        server: NodeId,
    ) -> Result<HandoverPart, MetadataError> {
        let began = Instant::now();
        let mut saved = match self.recorder.get() {
            Some(recorder) => Some(recorder.handover.lock().await),
            None => None,
        };
        let mut unsaved = None;
        let progress = saved.as_deref_mut().unwrap_or(&mut unsaved);
        progress.take_if(|progress| progress.server != server);
        let progress = progress.get_or_insert_with(|| HandoverProgress::new(server));
        loop {
            let request = TrailPageRequest {
                from: progress.page,
                close: progress.caught_up.map(|_| true),
                query: None,
            };
            let PeerPage { page, is_exported } = match ask_peer(raft, server, request).await {
                Ok(page) => page,
                Err(why) if self.is_given_up(raft, server).await? => {
                    tracing::warn!(%server, why, "a metadata server leaves without its audit trail, if it has one");
                    return Ok(HandoverPart::Lost);
                }
                Err(why) if began.elapsed() > STEP => return Err(unreadable(server, &why)),
                Err(_) => {
                    sleep(POLL_INTERVAL).await;
                    continue;
                }
            };
            self.keep_pieces(progress, page.pieces).await?;
            match (page.next, progress.caught_up) {
                (Some(next), _) => progress.page = Some(next),
                (None, None) => progress.caught_up = Some(Instant::now()),
                (None, Some(since)) if is_exported || since.elapsed() > EXPORT_WAIT => {
                    if !is_exported {
                        tracing::warn!(%server, "the archive or the syslog server lacks the last records of a server that leaves");
                    }
                    progress.caught_up = None;
                    return Ok(HandoverPart::End(page.head));
                }
                (None, Some(_)) => sleep(POLL_INTERVAL).await,
            }
            if began.elapsed() > STEP {
                return Err(under_way(progress.records, page.head.records));
            }
        }
    }

    /// Lets a member answer again whose removal has failed. If it does not hear this, it does so by itself.
    pub async fn cancel_handover(&self, raft: &RaftNode, server: NodeId) {
        let request = TrailPageRequest {
            close: Some(false),
            ..TrailPageRequest::default()
        };
        if let Err(why) = ask_peer(raft, server, request).await {
            tracing::debug!(%server, why, "a server was not told that it stays");
        }
    }

    /// Records that a server is no member any more. Without this record, reports name a gap after its last one.
    pub async fn record_departure(&self, server: NodeId, part: HandoverPart) {
        let Some(recorder) = self.recorder.get().filter(|it| it.trail.head().records > 0) else {
            return;
        };
        let text = match &part {
            HandoverPart::End(head) => format!(
                "{server} has left, and has handed over {} records",
                head.records
            ),
            _ => format!("{server} has left without handing over its trail"),
        };
        if let Err(error) = self.keep(recorder, Handover { server, part }, text).await {
            tracing::warn!(%server, %error, "the audit does not know when a metadata server has left");
        }
    }

    /// Answers another metadata server.
    pub async fn trail_page_for_peer(
        &self,
        request: TrailPageRequest,
    ) -> Result<PeerPage, MetadataError> {
        let mut is_exported = true;
        if let (Some(recorder), Some(close)) = (self.recorder.get(), request.close) {
            let until = close.then(|| Instant::now() + CLOSED_FOR);
            recorder.closed_until.send_replace(until);
            let records = recorder.trail.head().records;
            is_exported = recorder
                .exported
                .lock()
                .values()
                .all(|sent| *sent >= records);
        }
        let on_disks = match (self.recorder.get(), &request.query) {
            (Some(recorder), None) => recorder.flush_to_disks().await,
            _ => None,
        };
        let page = match (request.close, on_disks) {
            (Some(false), _) => TrailPage::default(),
            (_, Some(head)) => TrailPage {
                head,
                ..TrailPage::default()
            },
            _ => self.own_trail_page(request.from, request.query).await?,
        };
        Ok(PeerPage { page, is_exported })
    }

    /// A page of this server's trail.
    pub async fn own_trail_page(
        &self,
        from: Option<TrailPosition>,
        query: Option<TrailQuery>,
    ) -> Result<TrailPage, MetadataError> {
        let Some(recorder) = self.recorder.get() else {
            return Ok(TrailPage::default());
        };
        let page = match query {
            Some(query) => recorder.trail.search(recorder.node, from, query).await,
            None => recorder.trail.read(from).await,
        };
        let mut page = page.map_err(|error| MetadataError::Unavailable(error.to_string()))?;
        page.on = self.core.is_audited();
        Ok(page)
    }

    /// Whether a server that gives no page is lost, or has no trail that the log knows of.
    async fn is_given_up(&self, raft: &RaftNode, server: NodeId) -> Result<bool, MetadataError> {
        let member = raft.members().into_iter().find(|it| it.node == server);
        let silent_ms = member.and_then(|member| member.silent_ms);
        let is_anchored = self
            .core
            .read(move |store| TRAIL_ANCHORS.contains(store, &server));
        Ok(silent_ms.is_none_or(|silent| silent > SILENT_MS) || !is_anchored.await?)
    }

    /// Appends the pieces that were not copied before.
    async fn keep_pieces(
        &self,
        progress: &mut HandoverProgress,
        pieces: Vec<TrailPiece>,
    ) -> Result<(), MetadataError> {
        let (server, copied) = (progress.server, progress.records);
        let pieces = pieces.into_iter().filter_map(|piece| match &piece {
            TrailPiece::Damage(what) => {
                (!progress.damage.contains(what)).then_some((copied, 0, piece))
            }
            // None was asked for. The chain shows that frames are missing.
            TrailPiece::Skipped(_) => None,
            TrailPiece::Frame(plain) => {
                let end = TrailFrame::parse(plain).map(|frame| frame.after.records);
                let is_new = end.is_none_or(|end| end > copied);
                is_new.then_some((end.unwrap_or(copied), plain.len(), piece))
            }
        });
        let mut pieces = pieces.collect::<Vec<_>>().into_iter().peekable();
        while pieces.peek().is_some() {
            let recorder = self.recorder.get().ok_or_else(|| no_heir(server))?;
            let (mut kept, mut bytes, mut records) = (Vec::new(), 0, progress.records);
            while let Some((end, length, piece)) = pieces.next_if(|_| bytes < RECORD_BYTES) {
                (bytes, records) = (bytes + length, records.max(end));
                kept.push(piece);
            }
            let damage = kept.iter().filter_map(|piece| match piece {
                TrailPiece::Damage(what) => Some(what.clone()),
                TrailPiece::Frame(_) | TrailPiece::Skipped(_) => None,
            });
            let damage: Vec<String> = damage.collect();
            let text = format!("the trail of {server} up to record {records}");
            let part = HandoverPart::Pieces(kept);
            self.keep(recorder, Handover { server, part }, text).await?;
            progress.records = records;
            progress.damage.extend(damage);
        }
        Ok(())
    }

    async fn keep(
        &self,
        recorder: &CallAudit,
        handover: Handover,
        subject: String,
    ) -> Result<(), MetadataError> {
        let record = AuditRecord {
            time: self.core.log.wall_now(),
            kind: AuditKind::Command,
            call: "trail_handover".to_owned(),
            caller: recorder.own_name(),
            subject,
            handover: Some(handover),
            ..AuditRecord::default()
        };
        recorder.append(&[record]).await
    }
}

impl HandoverProgress {
    fn new(server: NodeId) -> Self {
        Self {
            server,
            page: None,
            records: 0,
            damage: HashSet::new(),
            caught_up: None,
        }
    }
}

/// Asks another member for a page of its trail.
pub(crate) async fn ask_peer(
    raft: &RaftNode,
    server: NodeId,
    request: TrailPageRequest,
) -> Result<PeerPage, String> {
    let member = raft.members().into_iter().find(|it| it.node == server);
    let peer = member.and_then(|member| raft.channel_to(server, &member.address));
    let peer = peer.ok_or("it is no member")?;
    let answer = peer.call(TRAIL_PAGE_PATH, codec::encode(&request), PAGE_TIMEOUT);
    codec::decode(&answer.await?).map_err(|error| error.to_string())
}

/// Commands of 0.5.0 cannot decode another variant. They show the text up to the semicolon.
fn under_way(copied: u64, all: u64) -> MetadataError {
    let tag = Reason::HandoverUnderWay.tag();
    MetadataError::MembersUnchanged(format!(
        "its audit trail is being handed over: {copied} of {all} records; repeat the command {tag}"
    ))
}

fn unreadable(server: NodeId, why: &str) -> MetadataError {
    MetadataError::MembersUnchanged(format!(
        "{server} runs, but does not hand over its audit trail ({why}). To remove it without its trail, stop it first"
    ))
}

fn no_heir(server: NodeId) -> MetadataError {
    MetadataError::MembersUnchanged(format!(
        "{server} has an audit trail, and the leader has none that could take it over."
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_handover_under_way_has_its_code_after_the_released_text() {
        let text = "its audit trail is being handed over: 1 of 2 records; repeat the command [HandoverUnderWay]";
        assert_eq!(
            under_way(1, 2),
            MetadataError::MembersUnchanged(text.into())
        );
    }
}
