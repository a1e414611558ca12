//! Reclaiming takes no shard that the metadata's copy on the data disks needs.

use crate::explored;
use strongroom_model::disk_copy::{CopyRules, Event, Fence, Violation};
use strongroom_model::explore::Verdict;

/// The newest state of the copy reads whole, however far it lags, and whichever disk with tips is left.
/// Method: all states.
#[test]
fn the_copy_on_the_disks_always_reads_whole() {
    let report = explored("the copy on the disks", &CopyRules { removed: None });
    assert_eq!(report.verdict, Verdict::Safe);
    for event in [
        Event::DeletedReclaimed,
        Event::RetiredReclaimed,
        Event::TipTorn,
    ] {
        assert!(report.events.contains_key(&event), "no {event:?}");
    }
}

/// Method: remove one rule; the search must find an unreadable copy after this number of steps.
#[test]
fn each_rule_of_the_copy_is_needed() {
    for (fence, steps) in [
        (Fence::DeletedWaitsForCopy, 2),
        (Fence::RetiredWaitsForCopy, 2),
        (Fence::SameTimeWaits, 6),
        (Fence::TipOnAllDisks, 6),
        (Fence::TipKeepsItsTime, 7),
    ] {
        let removed = Some(fence);
        let report = explored(&format!("{fence:?}"), &CopyRules { removed });
        let Verdict::Broken { violation, trace } = report.verdict else {
            panic!("{fence:?}: nothing goes wrong without it")
        };
        let expected = (Violation::CopyUnreadable, steps);
        assert_eq!((violation, trace.len()), expected, "{fence:?}");
    }
}
