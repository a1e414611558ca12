//! The judge, with histories whose verdict is known.

use messages::metadata::Versioning;
use strongroom_sim::{Did, Listed, Operation, linearizable};

fn at(did: Did, called: u64, answered: u64) -> Operation {
    let answered = Some(answered);
    Operation {
        did,
        called,
        answered,
    }
}

fn unknown(did: Did, called: u64) -> Operation {
    let answered = None;
    Operation {
        did,
        called,
        answered,
    }
}

/// Possible histories are accepted, and impossible ones refused.
#[test]
fn verdicts() {
    use Did::{Found, FoundNot, Swapped, Wrote};
    let cases: &[(&[Operation], bool)] = &[
        (&[], true),
        (&[at(Wrote(Some(1)), 1, 2), at(Found(Some(1)), 3, 4)], true),
        (&[at(Wrote(Some(1)), 1, 2), at(Found(None), 3, 4)], false),
        (&[at(Wrote(Some(1)), 1, 4), at(Found(None), 2, 3)], true),
        (&[at(Found(Some(1)), 1, 2), at(Wrote(Some(1)), 3, 4)], false),
        (&[at(Found(Some(1)), 1, 2)], false),
        // An operation with an unknown outcome may happen late, but only once.
        (
            &[
                unknown(Wrote(Some(1)), 1),
                at(Found(None), 2, 3),
                at(Found(Some(1)), 4, 5),
            ],
            true,
        ),
        (
            &[
                unknown(Wrote(None), 1),
                at(Wrote(Some(2)), 2, 3),
                at(Found(Some(2)), 4, 5),
                at(Found(None), 6, 7),
                at(Found(Some(2)), 8, 9),
            ],
            false,
        ),
        // Conditions depend on the current value.
        (
            &[at(Swapped(None, 1), 1, 2), at(Swapped(None, 2), 3, 4)],
            false,
        ),
        (
            &[
                at(Swapped(None, 1), 1, 2),
                at(FoundNot(None), 3, 4),
                at(Swapped(Some(1), 2), 5, 6),
                at(Wrote(None), 7, 8),
                at(Swapped(None, 3), 9, 10),
            ],
            true,
        ),
        (&[at(FoundNot(None), 1, 2)], false),
    ];
    for (history, verdict) in cases {
        assert_eq!(linearizable(history), *verdict, "{history:?}");
    }
}

/// Versions come and go as their bucket says.
/// Method: one operation after the other, each with the only outcome that is possible; then the same with another one.
#[test]
fn versions() {
    use Did::{Found, Hid, Removed, Saw, Switched, Wrote};
    let listed = |all: &[(Option<u64>, bool)]| {
        let all = all.iter().map(|&(number, null)| Listed { number, null });
        Did::Listed(all.collect())
    };
    let history = [
        Wrote(Some(1)),
        Wrote(Some(2)),
        listed(&[(Some(2), true)]),
        Switched(Versioning::Enabled),
        Wrote(Some(3)),
        Hid(4),
        Found(None),
        Saw(3, true),
        listed(&[(None, false), (Some(3), false), (Some(2), true)]),
        Removed(Some(4)),
        Found(Some(3)),
        Switched(Versioning::Suspended),
        Wrote(Some(5)),
        Saw(2, false),
        Hid(6),
        listed(&[(None, true), (Some(3), false)]),
        Removed(None),
        Found(Some(3)),
        Removed(Some(3)),
        listed(&[]),
    ];
    let operations = |history: &[Did]| {
        let times = (1..).step_by(2);
        let operations = times.zip(history);
        operations
            .map(|(time, did)| at(did.clone(), time, time + 1))
            .collect::<Vec<_>>()
    };
    assert!(linearizable(&operations(&history)));
    for (index, did) in history.iter().enumerate() {
        let other = match did {
            Found(_) => Found(Some(9)),
            Saw(number, there) => Saw(*number, !there),
            Did::Listed(_) => listed(&[(Some(9), true)]),
            _ => continue,
        };
        let mut wrong = history.to_vec();
        wrong[index] = other;
        assert!(!linearizable(&operations(&wrong)), "{:?}", wrong[index]);
    }
}

/// An upload whose answer was lost has happened if its version was seen, and before that.
/// Method: a listing without the version after one with it.
#[test]
fn unanswered_versions() {
    let listed = |number| Did::Listed(vec![Listed { number, null: true }]);
    for (last, verdict) in [(Some(1), true), (Some(2), false)] {
        let history = [
            unknown(Did::Wrote(Some(1)), 1),
            at(Did::Wrote(Some(2)), 2, 3),
            at(listed(Some(1)), 4, 5),
            at(listed(last), 6, 7),
        ];
        assert_eq!(linearizable(&history), verdict, "{last:?}");
    }
}
