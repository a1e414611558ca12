//! Decides which segments a reader needs. No I/O.

use super::compact::{Recorder, SegmentSummary};
use messages::trail::{HandoverPart, Landmark, TrailPiece, TrailQuery, TrailSpan, WantedRecords};
use types::NodeId;

/// A query to the trail of a server.
#[derive(Clone)]
pub(super) struct Search {
    pub(super) own: NodeId,
    pub(super) query: TrailQuery,
}

impl Search {
    /// Whether the reader needs the frames of the next segment. `is_found`: the index does not rule it out.
    pub(super) fn needs(&mut self, segment: &SegmentSummary, is_found: bool) -> bool {
        let is_wanted = match self.query.wanted {
            WantedRecords::After(records) => segment.span.after.records > records,
            WantedRecords::Matching { .. } => is_found,
        };
        let own = self.own;
        let awaited = &mut self.query.awaited;
        // Commands are numbered in order, so few segments have outcomes below a number.
        let is_awaited = |(server, lowest): &(Recorder, u64)| {
            awaited.get(&server.unwrap_or(own)) >= Some(lowest)
        };
        let has_outcome = segment.late.iter().any(is_awaited);
        let is_wanted = is_wanted || segment.is_irregular;
        for (server, command) in segment.open.iter().filter(|_| is_wanted) {
            let highest = awaited.entry(server.unwrap_or(own)).or_default();
            *highest = (*command).max(*highest);
        }
        is_wanted || has_outcome || self.has_known_end(own, &segment.span)
    }

    fn has_known_end(&self, server: NodeId, span: &TrailSpan) -> bool {
        let is_inside = |&(of, records): &(NodeId, u64)| {
            of == server && span.before.records < records && records <= span.after.records
        };
        let is_inherited = |landmark: &Landmark| {
            let Landmark::Handover(_, handover) = landmark else {
                return false;
            };
            let HandoverPart::Pieces(pieces) = &handover.part else {
                return false;
            };
            pieces.iter().any(|piece| {
                matches!(piece, TrailPiece::Skipped(it) if self.has_known_end(handover.server, it))
            })
        };
        self.query.ends.iter().any(is_inside) || span.outline.iter().any(is_inherited)
    }
}
