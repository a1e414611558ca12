//! Samples for the names of labels.

use super::Samples;
use messages::approvals::ApprovalSubject;
use strongroom_metadata::Refusal;
use strongroom_metadata::command::{ClusterCommand, LabelWord};
use strongroom_metadata::tables::*;
use types::label_catalogue::{LabelEntry, LabelKind};

fn entries() -> Vec<LabelEntry> {
    let level = LabelEntry {
        kind: LabelKind::Level,
        number: 2,
        name: "SECRET".to_owned(),
        abbreviation: Some("S".to_owned()),
        colour: Some("#c8102e".to_owned()),
    };
    let nation = LabelEntry {
        kind: LabelKind::Nation,
        number: 276,
        name: "DEU".to_owned(),
        abbreviation: None,
        colour: None,
    };
    vec![level, nation]
}

fn words() -> Vec<LabelWord> {
    let of = |kind, word: &str, number| LabelWord {
        kind,
        word: word.to_owned(),
        number,
    };
    vec![
        of(LabelKind::Level, "secret", 2),
        of(LabelKind::Level, "s", 2),
        of(LabelKind::Nation, "deu", 276),
    ]
}

pub(super) fn commands() -> Vec<(&'static str, ClusterCommand)> {
    let load = ClusterCommand::NameLabels {
        by: 1,
        entries: entries(),
        words: words(),
    };
    vec![("name labels", load)]
}

pub(super) fn refusals() -> Vec<(&'static str, Refusal)> {
    vec![("too many label names", Refusal::TooManyLabelNames)]
}

pub(super) fn rows(g: &mut Samples) {
    let row = LabelNamesRow {
        entries: entries(),
        words: words(),
    };
    g.check_row("label names", &LABEL_NAMES, &(), &row);
    let row = ApprovalRow {
        subject: ApprovalSubject::NameLabels { change: [7; 32] },
        user_id: None,
        requested_by: 1,
        approved_by: None,
        reason: String::new(),
        used: false,
        expires_ms: 86_402_001,
    };
    g.check_row("approval of label names", &APPROVALS, &8, &row);
}
