//! The report on one bucket, for its owner.
//!
//! The server that is asked reads the trails of all members, one after the other, by their indexes. Nothing leaves it
//! whose reader or bucket has a label that the owner's key does not dominate. The position between two pages is sealed,
//! because it counts the records of all labels.

use crate::handover::ask_peer;
use crate::reading::{TrailReading, ends_of};
use crate::selection::RecordSelection;
use crate::state::Audit;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use messages::metadata::MetadataError;
use messages::trail::{
    AuditFilter, AuditRecord, BucketReport, BucketReportPage, GapRow, HandoverPart, TrailPage,
    TrailPiece, TrailPosition, TrailQuery, WantedRecords,
};
use metadata_core::errors::unexpected_reply;
use metadata_core::peer_calls::TrailPageRequest;
use metadata_core::rows::read_servers;
use metadata_raft::RaftNode;
use metadata_state::queries::datasets::shown_bucket;
use metadata_trail::chain::{MAX_HANDOVERS, TrailFrame};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use types::codec::{self, DecodeError};
use types::{BucketId, Label, LabelCatalogue, NodeId};

/// A page ends with the frame that reaches so many records.
const PAGE_RECORDS: usize = 5000;
/// After so long, a page ends with the records that it has.
const PAGE_TIME: Duration = Duration::from_secs(1);

/// A report holds pages of trails in memory, and every owner of a bucket can ask for one. Further ones wait.
static REPORTS: Semaphore = Semaphore::const_new(2);

/// Where a report goes on.
#[derive(Serialize, Deserialize)]
struct ReportPosition {
    reading: TrailReading,
    /// The members whose trails are not read to their end, the next one last. Then the same for the store.
    members: Vec<NodeId>,
    #[serde(default)]
    reads_store: bool,
    page: Option<TrailPosition>,
    /// How many pieces of that page were read.
    pieces: usize,
    /// How many records the trail had after them. If a file has become compact since, the page has other pieces.
    #[serde(default)]
    records: Option<u64>,
}

/// What the owner may see, and wants to.
struct OwnerView {
    /// The bucket, or the one that the data set version belongs to.
    bucket: BucketId,
    label: Label,
    filter: AuditFilter,
}

/// A page of the report while it is made.
struct ReportScan {
    at: ReportPosition,
    view: OwnerView,
    found: RecordSelection,
}

impl Audit {
    pub async fn bucket_report(
        &self,
        request: BucketReport,
    ) -> Result<BucketReportPage, MetadataError> {
        let raft = self.core.log_as::<Arc<RaftNode>>();
        let raft = raft.ok_or(MetadataError::NoSuchCall)?;
        let id = request.bucket;
        let bucket = self.core.read(move |store| shown_bucket(store, id)).await?;
        let bucket = bucket.filter(|bucket| request.label.dominates(&bucket.label));
        let bucket = bucket.ok_or(MetadataError::NoSuchBucket)?;
        let mut view = OwnerView {
            bucket: bucket.dataset.map_or(id, |source| source.bucket),
            label: request.label,
            filter: request.filter,
        };
        view.filter.buckets.push(bucket.name.into());
        // No access key has such an id, so a position is never taken for a session.
        let purpose = format!("report on {id}");
        let at = match &request.after {
            Some(token) => self.open_position(&purpose, token)?,
            None => self.first_position(raft).await?,
        };
        let _permit = REPORTS.acquire().await.map_err(|_| unexpected_reply())?;
        let found = RecordSelection::default();
        let scan = self.scan(raft, ReportScan { at, view, found }).await?;
        let ReportScan {
            mut at,
            view,
            found,
        } = scan;
        if at.members.is_empty() {
            at.reading.finish();
        }
        let mut gaps = at.reading.take_gaps();
        gaps.retain(|gap| view.filter.suffers_from(gap));
        let names = LabelCatalogue::of_checked(self.core.label_names().await?);
        let seal = || {
            URL_SAFE_NO_PAD.encode(
                self.core
                    .keyring
                    .seal_session(&purpose, &codec::encode(&at)),
            )
        };
        Ok(BucketReportPage {
            rows: found.into_rows(&names),
            not_covered: gaps.iter().map(GapRow::from).collect(),
            next: (!at.members.is_empty()).then(seal),
        })
    }

    async fn first_position(&self, raft: &RaftNode) -> Result<ReportPosition, MetadataError> {
        let (servers, anchors) = (self.core.read(read_servers).await?, self.anchors().await?);
        let members: Vec<NodeId> = raft.members().iter().rev().map(|it| it.node).collect();
        Ok(ReportPosition {
            reading: TrailReading::new(&members, &servers, &anchors, &BTreeMap::new()),
            members,
            reads_store: false,
            page: None,
            pieces: 0,
            records: None,
        })
    }

    fn open_position(&self, purpose: &str, token: &str) -> Result<ReportPosition, MetadataError> {
        let sealed = URL_SAFE_NO_PAD.decode(token).ok();
        let opened =
            sealed.and_then(|sealed| self.core.keyring.open_session(purpose, &sealed).ok());
        let at = opened.and_then(|opened| codec::decode(&opened).ok());
        at.ok_or_else(|| {
            let text = "the position is not of a report on this bucket, or is too old: begin the report again";
            MetadataError::Malformed(text.to_owned())
        })
    }

    /// Reads trails until the page is full, or its time is over.
    async fn scan(
        &self,
        raft: &RaftNode,
        mut scan: ReportScan,
    ) -> Result<ReportScan, MetadataError> {
        let began = Instant::now();
        while let Some(&member) = scan.at.members.last() {
            let query = scan.query(member);
            let Some(page) = self.page_of(raft, member, scan.at.page, query).await else {
                scan.at.reading.give_up(member);
                scan.at.next_member();
                break;
            };
            let next = page.next;
            scan = blocking(scan, move |scan| scan.read(member, &page)).await?;
            if scan.found.count() < PAGE_RECORDS && began.elapsed() < PAGE_TIME {
                continue;
            }
            if next.is_some()
                && scan.found.lacks_outcomes()
                && let Some(page) = self.page_of(raft, member, next, scan.query(member)).await
            {
                let find = move |scan: &mut ReportScan| scan.find_outcomes(member, &page.pieces, 0);
                scan = blocking(scan, find).await?;
            }
            break;
        }
        Ok(scan)
    }

    async fn page_of(
        &self,
        raft: &RaftNode,
        member: NodeId,
        from: Option<TrailPosition>,
        query: TrailQuery,
    ) -> Option<TrailPage> {
        if let Some(former) = query.former {
            return self.stored_trail_page(former, from, query).await.ok();
        }
        let (query, close) = (Some(query), None);
        if member == raft.id() {
            return self.own_trail_page(from, query).await.ok();
        }
        let answer = ask_peer(raft, member, TrailPageRequest { from, close, query });
        answer.await.ok().map(|answer| answer.page)
    }
}

/// Decoding a page of a trail takes too long for a thread that serves calls.
async fn blocking(
    mut scan: ReportScan,
    work: impl FnOnce(&mut ReportScan) -> Result<(), DecodeError> + Send + 'static,
) -> Result<ReportScan, MetadataError> {
    match tokio::task::spawn_blocking(move || work(&mut scan).map(|()| scan)).await {
        Ok(done) => done.map_err(|_| MetadataError::RowDamaged),
        Err(error) => Err(MetadataError::Unavailable(error.to_string())),
    }
}

impl ReportScan {
    fn query(&mut self, member: NodeId) -> TrailQuery {
        let wanted = WantedRecords::Matching {
            filter: self.view.filter.clone(),
            label: Some(self.view.label.clone()),
        };
        let mut query = (self.at.reading).query(member, wanted, self.found.awaited());
        // No span may reach across the place at which the report goes on.
        query
            .ends
            .extend(self.at.records.map(|records| (member, records)));
        query
    }

    fn read(&mut self, member: NodeId, page: &TrailPage) -> Result<(), DecodeError> {
        if self.at.page.is_none() && self.at.pieces == 0 {
            self.at.reading.begin(member, page);
        }
        if let Some(read) = self.at.records {
            let is_new = |piece| ends_of(piece).is_some_and(|(_, after)| after.records > read);
            let first = page.pieces.iter().position(is_new);
            self.at.records.take_if(|_| first.is_some());
            self.at.pieces = first.unwrap_or(page.pieces.len());
        }
        while let Some(piece) = page.pieces.get(self.at.pieces) {
            if self.found.count() >= PAGE_RECORDS
                && let Some((before, _)) = ends_of(piece)
            {
                self.at.records = Some(before.records);
                return self.find_outcomes(member, &page.pieces[self.at.pieces..], 0);
            }
            let mut take =
                |server, record| self.found.add(server, record, |it| self.view.shows(it));
            self.at.reading.read(member, piece, &mut take)?;
            self.at.pieces += 1;
        }
        (self.at.page, self.at.pieces) = (page.next, 0);
        if page.next.is_none() {
            self.at.reading.end(member);
            self.at.next_member();
        }
        Ok(())
    }

    /// Looks ahead for the outcomes of the last commands of the page.
    fn find_outcomes(
        &mut self,
        server: NodeId,
        pieces: &[TrailPiece],
        depth: usize,
    ) -> Result<(), DecodeError> {
        if depth > MAX_HANDOVERS || !self.found.lacks_outcomes() {
            return Ok(());
        }
        let frames = pieces.iter().filter_map(|piece| match piece {
            TrailPiece::Frame(plain) => TrailFrame::parse(plain),
            TrailPiece::Damage(_) | TrailPiece::Skipped(_) => None,
        });
        for record in frames.flat_map(|frame| frame.records) {
            let mut record: AuditRecord = codec::decode(record)?;
            match record.handover.take().map(|it| (it.server, it.part)) {
                Some((former, HandoverPart::Pieces(pieces))) => {
                    self.find_outcomes(former, &pieces, depth + 1)?;
                }
                _ => self.found.add(server, record, |_| false),
            }
        }
        Ok(())
    }
}

impl ReportPosition {
    fn next_member(&mut self) {
        self.members.pop();
        if self.members.is_empty() && !std::mem::replace(&mut self.reads_store, true) {
            self.members = self.reading.stored_trails();
        }
        (self.page, self.pieces, self.records) = (None, 0, None);
    }
}

impl OwnerView {
    /// A record without the label of its reader may be of any reader. One from before the bucket's label was lowered
    /// keeps the label of its time.
    fn shows(&self, record: &AuditRecord) -> bool {
        let reader = record.origin.label.as_ref();
        record.dataset_of.or(record.bucket_id) == Some(self.bucket)
            && reader.is_some_and(|reader| self.label.dominates(reader))
            && self.label.dominates(&record.label)
            && self.filter.wants(record)
    }
}
