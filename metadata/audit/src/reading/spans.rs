//! Reading trails without all of their frames.
//!
//! A span stands for frames that a server has not sent. It has to fit between its neighbours, and its outline gives the
//! same gaps as its records. That it is true rests on the server's word, so its records count as skipped.

use super::{TrailCheck, TrailReading};
use messages::metadata::WallTime;
use messages::trail::{
    AuditRecord, Handover, HandoverPart, Landmark, TrailPiece, TrailQuery, TrailSpan, WantedRecords,
};
use metadata_trail::chain::MAX_HANDOVERS;
use std::collections::BTreeMap;
use types::NodeId;

impl TrailReading {
    /// The query for the next page of a member. From now on, the member may skip what is not wanted. `awaited` is
    /// [`RecordSelection::awaited`](crate::RecordSelection::awaited).
    pub fn query(
        &mut self,
        member: NodeId,
        wanted: WantedRecords,
        awaited: BTreeMap<NodeId, u64>,
    ) -> TrailQuery {
        if let Some(trail) = self.trails.get_mut(&member) {
            trail.may_skip = match wanted {
                // The frame with that record has to show its hash.
                WantedRecords::After(records) => records.saturating_sub(1),
                WantedRecords::Matching { .. } => u64::MAX,
            };
        }
        let mut ends = Vec::new();
        for trail in self.trails.values() {
            ends.extend(trail.chain.ends().map(|records| (trail.server, records)));
        }
        TrailQuery {
            wanted,
            ends,
            awaited,
            former: self.former(member).map(|_| member),
        }
    }

    pub(super) fn skip(&mut self, server: NodeId, span: &TrailSpan, depth: usize) {
        let Some(trail) = self.trails.get_mut(&server) else {
            return;
        };
        if trail.chain.is_removed(span.after) {
            return;
        }
        // A handover that began again repeats frames, and groups them in another way.
        let repeats = depth > 0 && span.before.records < trail.chain.records();
        let (before, seen) = match repeats {
            true => (trail.chain.head(), trail.last),
            false => (span.before, None),
        };
        let broken = trail.chain.advance(before, span.after);
        trail.note_break(broken);
        let records = span.after.records.saturating_sub(before.records);
        trail.records = trail.records.saturating_add(records);
        trail.skipped = trail.skipped.saturating_add(records);
        for landmark in &span.outline {
            trail.note_landmark(landmark, seen);
        }
        let is_trimmed = trail.removed > 0;
        for landmark in &span.outline {
            if let Landmark::Handover(time, handover) = landmark {
                self.skip_handover(*time, handover, server, is_trimmed, depth);
            }
        }
    }

    fn skip_handover(
        &mut self,
        time: WallTime,
        Handover { server, part }: &Handover,
        heir: NodeId,
        is_trimmed: bool,
        depth: usize,
    ) {
        let HandoverPart::Pieces(pieces) = part else {
            if let Some(former) = self.former(*server) {
                former.note_departure(time, part, is_trimmed);
            }
            return;
        };
        for piece in pieces.iter().filter(|_| depth < MAX_HANDOVERS) {
            if let TrailPiece::Skipped(span) = piece
                && (self.former(*server)).is_some_and(|it| it.is_new(piece, heir, is_trimmed))
            {
                self.skip(*server, span, depth + 1);
            }
        }
    }
}

impl TrailCheck {
    /// Notes the records that a landmark stands for, unless they are from before `seen`.
    fn note_landmark(&mut self, landmark: &Landmark, seen: Option<WallTime>) {
        let at = |time: &WallTime| AuditRecord {
            time: *time,
            ..AuditRecord::default()
        };
        let records = match landmark {
            Landmark::Calls(first, last) => vec![at(first), at(last)],
            Landmark::Switch {
                time,
                call,
                subject,
            } => vec![AuditRecord {
                call: call.clone(),
                subject: subject.clone(),
                ..at(time)
            }],
            Landmark::Handover(time, handover) => vec![AuditRecord {
                handover: Some(handover.clone()),
                ..at(time)
            }],
        };
        for record in records.iter().filter(|it| Some(it.time) >= seen) {
            self.note(record);
        }
    }
}
