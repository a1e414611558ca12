//! Recoding loses nothing that a reader or a backup needs, and leaves nothing behind.

use crate::explored;
use strongroom_model::explore::Verdict;
use strongroom_model::recoding::{Event, Fence, RecodingRules, Violation};

/// Method: all states.
#[test]
fn a_recoded_blob_stays_readable() {
    let report = explored("recoding", &RecodingRules { removed: None });
    assert_eq!(report.verdict, Verdict::Safe);
    for event in [
        Event::Switched,
        Event::SwitchRefused,
        Event::OrphansCollected,
        Event::RetiredReclaimed,
        Event::DeadReclaimed,
        Event::Restored,
    ] {
        assert!(report.events.contains_key(&event), "no {event:?}");
    }
}

/// Method: remove one rule; the search must find this violation after this number of steps.
#[test]
fn each_rule_of_recoding_is_needed() {
    for (fence, expected, steps) in [
        (Fence::SourceVerified, Violation::Lost, 4),
        (Fence::SwitchAfterWrite, Violation::Lost, 2),
        (Fence::SwitchNeedsLease, Violation::Lost, 3),
        (Fence::SwitchCompares, Violation::Leaked, 6),
        (Fence::SwitchNeedsLiveBlob, Violation::Leaked, 5),
        (Fence::RetiredWaitsForReaders, Violation::ReadFails, 5),
        (
            Fence::RetiredWaitsForBackups,
            Violation::BackupUnreadable,
            6,
        ),
        (Fence::BackupCountsAtOnce, Violation::BackupUnreadable, 6),
    ] {
        let removed = Some(fence);
        let report = explored(&format!("{fence:?}"), &RecodingRules { removed });
        let Verdict::Broken { violation, trace } = report.verdict else {
            panic!("{fence:?}: nothing goes wrong without it")
        };
        assert_eq!((violation, trace.len()), (expected, steps), "{fence:?}");
    }
}
