//! What a compact file says about each of its segments, so that a reader can tell whether it needs the frames. No I/O.

use super::fields::requester;
use super::terms::{self, Term, TermSet};
use crate::chain::TrailFrame;
use messages::metadata::WallTime;
use messages::trail::{
    AuditKind, AuditRecord, Handover, HandoverPart, Landmark, TrailPiece, TrailSpan,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap, HashSet};
use types::{Label, NodeId, codec};

/// A trail that was handed on more often has no outline, because the codec limits how deep values are nested.
const MAX_OUTLINED: usize = 8;

/// The server that has recorded something. `None`: the one that has the file.
pub(crate) type Recorder = Option<NodeId>;

/// The labels of a record's requester and bucket.
pub(super) type RecordLabels = (Option<Label>, Label);

/// Describes consecutive frames, with those of other trails that their records hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SegmentSummary {
    pub(crate) span: TrailSpan,
    /// The earliest and the latest time of a record.
    pub(crate) times: (WallTime, WallTime),
    /// Each pair that a record has.
    pub(super) labels: Vec<RecordLabels>,
    /// The highest number of a command whose outcome is not in the segment.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) open: Vec<(Recorder, u64)>,
    /// The lowest number of an outcome whose command is not in the segment.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) late: Vec<(Recorder, u64)>,
    /// It holds damage, or what this build cannot decode. So every reader gets its frames.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub(crate) is_irregular: bool,
}

/// A term of a segment, and the position of its record's labels in [`SegmentSummary::labels`].
pub(super) type Posting = (Term, usize);

#[derive(Default)]
struct Summarizer {
    terms: TermSet,
    times: Option<(WallTime, WallTime)>,
    labels: Vec<RecordLabels>,
    open: HashSet<(Recorder, u64)>,
    late: BTreeMap<Recorder, u64>,
    is_irregular: bool,
    /// By requester. If equal terms of two requesters were stored once, the size of the index would reveal them.
    postings: HashMap<Vec<u8>, HashSet<Posting>>,
}

/// Describes frames, each of which follows the one before.
pub(super) fn summarize(
    frames: &[TrailFrame<'_>],
    terms: TermSet,
) -> (SegmentSummary, Vec<Posting>) {
    let mut all = Summarizer {
        terms,
        ..Summarizer::default()
    };
    let span = all.span_of(frames, None, 0);
    let mut open = BTreeMap::new();
    for (server, command) in all.open {
        let highest = open.entry(server).or_insert(command);
        *highest = command.max(*highest);
    }
    let summary = SegmentSummary {
        span,
        times: all.times.unwrap_or_default(),
        labels: all.labels,
        open: open.into_iter().collect(),
        late: all.late.into_iter().collect(),
        is_irregular: all.is_irregular,
    };
    (summary, all.postings.into_values().flatten().collect())
}

impl Summarizer {
    fn span_of(&mut self, frames: &[TrailFrame<'_>], server: Recorder, depth: usize) -> TrailSpan {
        let mut span = TrailSpan::at(frames.first().map(|it| it.before).unwrap_or_default());
        let mut previous = None;
        for frame in frames {
            self.is_irregular |= frame.before != span.after;
            span.after = frame.after;
            for record in &frame.records {
                let Ok(mut record) = codec::decode::<AuditRecord>(record) else {
                    self.is_irregular = true;
                    continue;
                };
                self.note_command(&record, server);
                self.index(&record, previous.as_ref());
                span.mark(self.landmark(&mut record, depth));
                previous = Some(record);
            }
        }
        span
    }

    fn note_command(&mut self, record: &AuditRecord, server: Recorder) {
        let Some(command) = record.command else {
            return;
        };
        if record.kind != AuditKind::Outcome {
            self.open.insert((server, command));
        } else if !self.open.remove(&(server, command)) {
            let lowest = self.late.entry(server).or_insert(command);
            *lowest = command.min(*lowest);
        }
    }

    fn index(&mut self, record: &AuditRecord, previous: Option<&AuditRecord>) {
        let (earliest, latest) = self.times.get_or_insert((record.time, record.time));
        (*earliest, *latest) = (record.time.min(*earliest), record.time.max(*latest));
        let origin = &record.origin;
        let is_same = |it: &RecordLabels| it.0 == origin.label && it.1 == record.label;
        let labels = self.labels.iter().position(is_same).unwrap_or_else(|| {
            self.labels
                .push((origin.label.clone(), record.label.clone()));
            self.labels.len() - 1
        });
        let sender = [&origin.user, &origin.key, &origin.address, &record.caller];
        let requester = requester(sender.map(|text| text.as_bytes())).join(&0);
        let postings = self.postings.entry(requester).or_default();
        postings.insert((terms::object_term(record), labels));
        let is_like =
            |it: &AuditRecord| it.label == record.label && terms::shares_terms(it, record);
        if !previous.is_some_and(is_like) {
            let shared = terms::shared_terms(record, self.terms).into_iter();
            postings.extend(shared.map(|term| (term, labels)));
        }
    }

    fn landmark(&mut self, record: &mut AuditRecord, depth: usize) -> Landmark {
        let time = record.time;
        match record.handover.take() {
            Some(Handover { server, mut part }) => {
                if let HandoverPart::Pieces(pieces) = &mut part {
                    *pieces = Vec::from_iter(self.inherit(pieces, server, depth + 1));
                }
                Landmark::Handover(time, Handover { server, part })
            }
            None if record.is_switch() => Landmark::Switch {
                time,
                call: record.call.clone(),
                subject: record.subject.clone(),
            },
            None => Landmark::Calls(time, time),
        }
    }

    fn inherit(&mut self, pieces: &[TrailPiece], from: NodeId, depth: usize) -> Option<TrailPiece> {
        let frames = pieces.iter().map(|piece| match piece {
            TrailPiece::Frame(plain) => TrailFrame::parse(plain),
            TrailPiece::Damage(_) | TrailPiece::Skipped(_) => None,
        });
        let frames: Option<Vec<_>> = frames.collect();
        let frames = frames.filter(|frames| !frames.is_empty() && depth <= MAX_OUTLINED);
        self.is_irregular |= frames.is_none();
        let span = self.span_of(&frames?, Some(from), depth);
        Some(TrailPiece::Skipped(span))
    }
}
