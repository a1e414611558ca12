//! Verifies the trails of all metadata servers, piece by piece, and finds what they do not cover. No I/O.
//!
//! ```text
//! trail of a member --> its records
//!        `--> pieces that a former member has handed over --> its records, verified by its own chain and anchor
//! what the data disks and the store have of a former member, or of one that does not answer --> the same
//! ```
//!
//! Every server that was ever a metadata server has a result: for each moment of its life there are records or a gap.

mod spans;

use crate::coverage::Coverage;
use messages::admin::{ServerInfo, ServerRole};
use messages::metadata::WallTime;
use messages::trail::{
    AuditGap, AuditRecord, GapCause, Handover, HandoverPart, TrailAnchor, TrailHead, TrailPage,
    TrailPiece,
};
use metadata_trail::chain::{ChainBreak, ChainCheck, MAX_HANDOVERS, TrailFrame};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use types::codec::{self, DecodeError};
use types::{NodeId, id};

/// Gets each record with the server that has recorded it.
type TakeRecord<'a> = &'a mut dyn FnMut(NodeId, AuditRecord);

/// How far the trails were read.
#[derive(Serialize, Deserialize)]
pub struct TrailReading {
    trails: BTreeMap<NodeId, TrailCheck>,
}

/// What is known of one server's trail.
#[derive(Serialize, Deserialize)]
pub struct TrailCheck {
    pub server: NodeId,
    pub is_member: bool,
    /// Whether it records anything now.
    pub on: bool,
    /// How many records there are.
    pub records: u64,
    /// How many of them were not read, because their server has described them by its index.
    #[serde(default)]
    pub skipped: u64,
    /// The time of the first of them.
    pub first: Option<WallTime>,
    /// The time of the last of them.
    pub last: Option<WallTime>,
    /// How many older records were removed as planned.
    pub removed: u64,
    /// How many of the records the log of the metadata servers vouches for.
    pub anchored: u64,
    /// What is wrong first.
    pub broken: Option<ChainBreak>,
    /// The server to which it has handed its trail.
    pub heir: Option<NodeId>,
    /// Whether files of it may be on the data disks or in the store.
    #[serde(default)]
    is_stored: bool,
    /// Whether it is a member that has not answered.
    #[serde(default)]
    is_silent: bool,
    /// Whether what it has handed over may have expired with the trail of its heir.
    #[serde(default)]
    is_heir_trimmed: bool,
    /// The records that its stored files lack at their beginning, although they have not expired.
    #[serde(default)]
    lacks_beginning: Option<ChainBreak>,
    /// Whether it was read to its end.
    pub is_complete: bool,
    /// Up to which record the server may describe its frames.
    #[serde(default)]
    may_skip: u64,
    chain: ChainCheck,
    coverage: Coverage,
    /// Whether the log knows that it was cut off.
    is_cut: bool,
    removed_at: Option<WallTime>,
    /// When it last left the members, and where its trail ended if that is known.
    left: Option<(WallTime, Option<TrailHead>)>,
}

impl TrailReading {
    /// Begins to read. `signed` has ends that servers have signed earlier.
    pub fn new(
        members: &[NodeId],
        servers: &[ServerInfo],
        anchors: &[TrailAnchor],
        signed: &BTreeMap<NodeId, TrailHead>,
    ) -> Self {
        let is_metadata = |server: &&ServerInfo| server.role == Some(ServerRole::Metadata);
        let servers: Vec<&ServerInfo> = servers.iter().filter(is_metadata).collect();
        let nodes = servers.iter().map(|server| server.node);
        let nodes = nodes.chain(anchors.iter().map(|anchor| anchor.node));
        let check = |node: NodeId| {
            let info = servers.iter().copied().find(|server| server.node == node);
            let anchor = anchors.iter().find(|anchor| anchor.node == node);
            let mut check = TrailCheck::new(node, info, anchor, signed.get(&node).copied());
            check.is_member = members.contains(&node);
            (node, check)
        };
        let mut trails: BTreeMap<_, _> = nodes.chain(members.iter().copied()).map(check).collect();
        for gap in gaps_of_restores(&servers, anchors) {
            if let Some(trail) = trails.get_mut(&gap.server) {
                trail.coverage.gaps.push(gap);
            }
        }
        Self { trails }
    }

    /// The servers whose stored files are to be read, after the trails of all members. They are read like those.
    pub fn stored_trails(&self) -> Vec<NodeId> {
        let trails = self.trails.values();
        let stored = trails.filter(|it| it.is_stored && it.is_absent() && !it.is_read_to_its_end());
        stored.map(|trail| trail.server).collect()
    }

    /// Whether a server is asked for its own trail. Otherwise another one reads its stored files.
    pub fn answers_for_itself(&self, server: NodeId) -> bool {
        self.trails.get(&server).is_some_and(|it| !it.is_absent())
    }

    /// Notes what the first page of a member says about its trail.
    pub fn begin(&mut self, member: NodeId, page: &TrailPage) {
        if let Some(trail) = self.member(member) {
            trail.on = page.on;
            trail.chain.expect(page.head);
        }
    }

    /// Verifies the next piece of a member's trail, and hands over its records.
    ///
    /// # Errors
    /// When a record cannot be decoded.
    pub fn read(
        &mut self,
        member: NodeId,
        piece: &TrailPiece,
        take: TakeRecord<'_>,
    ) -> Result<(), DecodeError> {
        match self
            .former(member)
            .map(|former| former.is_new_in_store(piece))
        {
            None => self.read_nested(member, piece, 0, take),
            Some(true) => self.read_nested(member, piece, 1, take),
            Some(false) => Ok(()),
        }
    }

    /// Ends a member's trail.
    pub fn end(&mut self, member: NodeId) {
        if let Some(trail) = self.member(member) {
            if !trail.on {
                trail.coverage.is_off_now();
            }
            trail.end(None);
        }
    }

    /// Notes that a member does not give the rest of its trail.
    pub fn give_up(&mut self, member: NodeId) {
        if let Some(trail) = self.member(member) {
            trail.is_silent = true;
        }
    }

    /// Ends the trails of former and silent members, after all others.
    pub fn finish(&mut self) {
        for trail in self.trails.values_mut() {
            if trail.is_silent {
                trail.coverage.interrupt(GapCause::NoAnswer);
                trail.coverage.close(None);
            } else if !trail.is_member {
                trail.end_former();
            }
        }
    }

    /// The gaps that were found since the last call.
    pub fn take_gaps(&mut self) -> Vec<AuditGap> {
        let trails = self.trails.values_mut();
        let gaps = trails.flat_map(|trail| std::mem::take(&mut trail.coverage.gaps));
        gaps.collect()
    }

    /// What is known of each trail.
    pub fn into_checks(self) -> Vec<TrailCheck> {
        self.trails.into_values().collect()
    }

    fn read_nested(
        &mut self,
        server: NodeId,
        piece: &TrailPiece,
        depth: usize,
        take: TakeRecord<'_>,
    ) -> Result<(), DecodeError> {
        let Some(trail) = self.trails.get_mut(&server) else {
            return Ok(());
        };
        let (frame, broken) = match piece {
            TrailPiece::Damage(what) => (None, Some(trail.chain.damage(what))),
            TrailPiece::Frame(plain) => trail.chain.next(plain),
            TrailPiece::Skipped(span) if span.after.records <= trail.may_skip => {
                self.skip(server, span, depth);
                return Ok(());
            }
            TrailPiece::Skipped(_) => (None, Some(trail.chain.damage("the server withholds it"))),
        };
        trail.note_break(broken);
        let records = frame.into_iter().flat_map(|frame| frame.records);
        let records = records.map(codec::decode);
        let records: Vec<AuditRecord> = records.collect::<Result<_, _>>()?;
        for record in &records {
            trail.records += 1;
            trail.note(record);
        }
        let is_trimmed = trail.removed > 0;
        for mut record in records {
            let Some(Handover { server: from, part }) = record.handover.take() else {
                take(server, record);
                continue;
            };
            let HandoverPart::Pieces(pieces) = part else {
                if let Some(former) = self.former(from) {
                    former.note_departure(record.time, &part, is_trimmed);
                }
                take(server, record);
                continue;
            };
            for piece in pieces.iter().filter(|_| depth < MAX_HANDOVERS) {
                let former = self.former(from);
                if former.is_some_and(|former| former.is_new(piece, server, is_trimmed)) {
                    self.read_nested(from, piece, depth + 1, take)?;
                }
            }
        }
        Ok(())
    }

    fn member(&mut self, server: NodeId) -> Option<&mut TrailCheck> {
        self.trails.get_mut(&server).filter(|it| !it.is_absent())
    }

    /// A member that answers has its trail itself, whatever it has handed over before.
    fn former(&mut self, server: NodeId) -> Option<&mut TrailCheck> {
        self.trails.get_mut(&server).filter(|it| it.is_absent())
    }
}

impl TrailCheck {
    fn new(
        server: NodeId,
        info: Option<&ServerInfo>,
        anchor: Option<&TrailAnchor>,
        signed: Option<TrailHead>,
    ) -> Self {
        let (head, lost) = (anchor.map(|it| it.head), anchor.and_then(|it| it.lost));
        let admitted = info.map(|info| info.admitted).unwrap_or_default();
        let mut check = Self {
            server,
            is_member: false,
            on: false,
            records: 0,
            skipped: 0,
            may_skip: 0,
            first: None,
            last: None,
            removed: 0,
            anchored: head.map_or(0, |head| head.records),
            broken: None,
            heir: None,
            is_stored: anchor.is_some_and(|anchor| anchor.is_stored),
            is_silent: false,
            is_heir_trimmed: false,
            lacks_beginning: None,
            is_complete: false,
            chain: ChainCheck::new([head, lost, signed].into_iter().flatten()),
            coverage: Coverage::new(server, admitted),
            is_cut: lost.is_some(),
            removed_at: info.and_then(|info| info.removed_at),
            left: None,
        };
        check.begin_at(anchor.map(|anchor| anchor.begins).unwrap_or_default());
        check
    }

    fn is_absent(&self) -> bool {
        !self.is_member || self.is_silent
    }

    /// Where its trail ended when it left for good, and when that was.
    fn last_end(&self) -> Option<(WallTime, TrailHead)> {
        let (time, end) = self.left.filter(|_| !self.is_member)?;
        // Otherwise it was a member again later.
        let end = end.filter(|end| end.records >= self.anchored || self.is_cut)?;
        Some((time, end))
    }

    /// Whatever a server has recorded after its handover was never answered.
    fn is_read_to_its_end(&self) -> bool {
        (self.last_end()).is_some_and(|(_, end)| self.chain.records() >= end.records)
    }

    /// Notes that the records before were removed as planned, unless some were read.
    fn begin_at(&mut self, begins: TrailHead) {
        if self.records == 0 && begins.records > self.chain.records() {
            self.chain = std::mem::take(&mut self.chain).from(begins);
            self.removed = begins.records;
            self.coverage.interrupt(GapCause::Expired);
        }
    }

    /// Whether a piece that `heir` keeps was not read before. An heir that is trimmed may have lost earlier pieces.
    fn is_new(&mut self, piece: &TrailPiece, heir: NodeId, is_trimmed: bool) -> bool {
        self.heir = Some(heir);
        let Some((before, after)) = ends_of(piece) else {
            return true;
        };
        if is_trimmed {
            self.begin_at(before);
        }
        after.records > self.chain.records()
    }

    /// The same for a piece in the store. The store may have removed the first files once their locks had ended.
    fn is_new_in_store(&mut self, piece: &TrailPiece) -> bool {
        if self.is_read_to_its_end() {
            return false;
        }
        let Some((before, after)) = ends_of(piece) else {
            return true;
        };
        if self.records == 0 && before.records > self.chain.records() {
            self.lacks_beginning = self.chain.clone().advance(before, after);
            self.chain = std::mem::take(&mut self.chain).from(before);
            self.coverage.interrupt(GapCause::NotHandedOver);
        }
        after.records > self.chain.records()
    }

    fn note(&mut self, record: &AuditRecord) {
        self.first.get_or_insert(record.time);
        self.last = Some(record.time);
        self.coverage.add(record);
    }

    fn note_departure(&mut self, time: WallTime, how: &HandoverPart, is_trimmed: bool) {
        let mut end = None;
        if let HandoverPart::End(head) = *how {
            self.chain.expect(head);
            (end, self.is_heir_trimmed) = (Some(head), is_trimmed);
        }
        if self.left.is_none_or(|(before, _)| before <= time) {
            self.left = Some((time, end));
        }
    }

    fn note_break(&mut self, broken: Option<ChainBreak>) {
        if let Some(broken) = broken {
            self.coverage.interrupt(GapCause::Damaged);
            self.broken.get_or_insert(broken);
        }
    }

    fn end(&mut self, until: Option<WallTime>) {
        let cut = std::mem::take(&mut self.chain).finish().err();
        self.note_break(cut);
        self.coverage.close(until);
        self.is_complete = true;
    }

    fn end_former(&mut self) {
        let has_expired = self.records == 0 && self.removed > 0 && self.removed >= self.anchored;
        if let Some((time, end)) = self.last_end() {
            // A stored trail does not expire with that of its heir.
            if self.is_heir_trimmed && !self.is_stored || has_expired {
                self.begin_at(end);
            }
            self.broken = self.lacks_beginning.take().or(self.broken.take());
            if end.records >= self.chain.records() {
                let differs = (end != self.chain.head()).then(|| ChainBreak {
                    record: self.chain.records() + 1,
                    what: format!(
                        "it is not the trail of {} records that was handed over",
                        end.records
                    ),
                });
                self.note_break(differs);
                return self.end(Some(time));
            }
        }
        let until = match self.left {
            Some((time, None)) => Some(time),
            _ => self.removed_at,
        };
        if has_expired {
            return self.end(until);
        }
        self.coverage.interrupt(GapCause::NotHandedOver);
        self.coverage.close(until);
    }
}

/// A restore makes the first server of its incarnation. Servers that joined after the restored state have no rows, so
/// nothing is known from the last time that those rows show.
fn gaps_of_restores(servers: &[&ServerInfo], anchors: &[TrailAnchor]) -> Vec<AuditGap> {
    let incarnation = |node: NodeId| id::decompose(node.get()).map_or(0, |(it, ..)| it);
    let mut restored = BTreeMap::<u8, &ServerInfo>::new();
    for server in servers.iter().filter(|it| incarnation(it.node) > 0) {
        let first = restored.entry(incarnation(server.node)).or_insert(server);
        if server.node < first.node {
            *first = server;
        }
    }
    let times = servers.iter().map(|it| (it.node, it.admitted));
    let times = times.chain(anchors.iter().map(|it| (it.node, it.noted)));
    let gap = |(number, server): (u8, &ServerInfo)| {
        let is_earlier = |(node, time): &_| incarnation(*node) < number && *time < server.admitted;
        let earlier = times.clone().filter(is_earlier).map(|(_, time)| time);
        AuditGap {
            server: server.node,
            from: earlier.max().unwrap_or_default(),
            until: Some(server.admitted),
            cause: GapCause::Restored,
        }
    };
    restored.into_iter().map(gap).collect()
}

/// The trail before and after a piece. `None`: it is damaged.
pub(crate) fn ends_of(piece: &TrailPiece) -> Option<(TrailHead, TrailHead)> {
    match piece {
        TrailPiece::Frame(plain) => TrailFrame::parse(plain).map(|it| (it.before, it.after)),
        TrailPiece::Skipped(span) => Some((span.before, span.after)),
        TrailPiece::Damage(_) => None,
    }
}

#[cfg(test)]
mod tests;
