//! Samples for downtime that operators add.

use super::Samples;
use strongroom_metadata::Refusal;
use strongroom_metadata::command::{Command, DowntimeCommand};
use strongroom_metadata::tables::*;

pub(super) fn commands() -> Vec<(&'static str, Command)> {
    let propose = DowntimeCommand::Propose {
        by: 1,
        length_ms: 259_200_000,
        reason: "the data centre moved".to_owned(),
    };
    let approve = DowntimeCommand::Approve { by: 2, number: 7 };
    vec![
        ("propose downtime", Command::Downtime(propose)),
        ("approve downtime", Command::Downtime(approve)),
    ]
}

pub(super) fn refusals() -> Vec<(&'static str, Refusal)> {
    vec![
        ("bad downtime", Refusal::BadDowntime),
        ("no such downtime", Refusal::NoSuchDowntime),
        ("own downtime", Refusal::OwnDowntime),
    ]
}

pub(super) fn rows(g: &mut Samples) {
    let moved = ClockRow {
        now_ms: 259_202_001,
        added_ms: 259_200_000,
        added_at_ms: 259_201_001,
        wall: None,
    };
    g.check_row("clock that was moved", &CLOCK, &(), &moved);
    let wall = Some(messages::metadata::WallTime(1_700_000_000_000));
    g.check_row(
        "clock with a date",
        &CLOCK,
        &(),
        &ClockRow { wall, ..moved },
    );
    let row = DowntimeRow {
        number: 7,
        length_ms: 259_200_000,
        reason: "the data centre moved".to_owned(),
        proposed_by: 1,
        expires_ms: 86_402_001,
        approved_by: None,
    };
    g.check_row("downtime", &DOWNTIME, &(), &row);
    let approved_by = Some(2);
    let added = DowntimeRow { approved_by, ..row };
    g.check_row("downtime that was added", &DOWNTIME, &(), &added);
}
