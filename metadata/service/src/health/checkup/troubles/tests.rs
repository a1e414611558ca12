//! Servers 1 to 3 are metadata servers, 4 to 6 storage servers, and the others gateways.

use super::*;
use Symptom::{
    LargeFramesLost, LookupFails, PacketsLost, Starved, Unreachable, Unresponsive, VolumeHangs,
};

const SECOND: Duration = Duration::from_secs(1);

/// Who complains about whom, from the first second on. Peer 0 is the server itself.
type Complaints<'c> = &'c [(u64, u64, Symptom)];

/// The board after so many seconds, in which the servers 1 to 8 report every second unless they are down.
fn board(
    seconds: u32,
    complaints: Complaints<'_>,
    is_down: impl Fn(u64, u32) -> bool,
) -> (ComplaintBoard, Instant) {
    let (mut board, start) = (ComplaintBoard::default(), Instant::now());
    for second in 0..=seconds {
        for node in (1..=8).filter(|node| !is_down(*node, second)) {
            let own = complaints.iter().filter(|(from, ..)| *from == node);
            let complaints = own.map(|&(_, to, symptom)| Complaint {
                symptom,
                peer: (to > 0).then(|| NodeId::new(to)),
                seconds: second.into(),
            });
            let (failed_lookups, complaints) = complaints.partition(|it| it.symptom == LookupFails);
            let vitals = Vitals {
                complaints,
                failed_lookups,
                ..Vitals::default()
            };
            let role = match node {
                ..=3 => Reporter::Metadata,
                4..=6 => Reporter::Storage,
                _ => Reporter::Gateway,
            };
            board.hear(NodeId::new(node), role, vitals, start + second * SECOND);
        }
    }
    (board, start + seconds * SECOND)
}

fn known() -> BTreeSet<NodeId> {
    (1..=8).map(NodeId::new).collect()
}

fn blamed((mut board, now): (ComplaintBoard, Instant)) -> String {
    let troubles = board.troubles(Some(NodeId::new(1)), &known(), now);
    let words = troubles.iter().map(|it| {
        let peers: Vec<u64> = it.peers.iter().map(|peer| peer.get()).collect();
        format!("{} {} {peers:?}", it.server.get(), it.symptom.name())
    });
    words.collect::<Vec<_>>().join(", ")
}

#[test]
fn the_common_end_of_bad_links_is_blamed() {
    let cases: [(Complaints<'_>, &str); 9] = [
        (
            &[
                (7, 4, LookupFails),
                (7, 5, LookupFails),
                (8, 4, LookupFails),
            ],
            "7 lookup_fails [4, 5], 8 lookup_fails [4]",
        ),
        (
            &[
                (7, 4, Unreachable),
                (7, 4, LookupFails),
                (8, 5, Unreachable),
            ],
            "7 lookup_fails [4], 5 unreachable [8]",
        ),
        (
            &[(4, 7, Starved), (4, 0, PacketsLost), (4, 99, Unresponsive)],
            "",
        ),
        (&[(7, 1, Unreachable)], "1 unreachable [7]"),
        (
            &[
                (4, 2, LargeFramesLost),
                (7, 2, LargeFramesLost),
                (2, 1, LargeFramesLost),
                (1, 2, LargeFramesLost),
            ],
            "2 large_frames_lost [1, 4, 7]",
        ),
        (
            &[
                (7, 1, PacketsLost),
                (7, 2, PacketsLost),
                (4, 3, PacketsLost),
            ],
            "7 packets_lost [1, 2], 3 packets_lost [4]",
        ),
        (
            &[(7, 4, Unresponsive), (8, 4, Unresponsive)],
            "4 unresponsive [7, 8]",
        ),
        (
            &[(4, 0, Starved), (7, 4, Unresponsive), (4, 1, Unreachable)],
            "4 starved []",
        ),
        (
            &[(7, 2, Unreachable), (3, 0, VolumeHangs)],
            "3 volume_hangs [], 2 unreachable [7]",
        ),
    ];
    for (complaints, expected) in cases {
        assert_eq!(blamed(board(2, complaints, |_, _| false)), "", "a hiccup");
        assert_eq!(blamed(board(9, complaints, |_, _| false)), expected);
    }
}

/// Complaints about a server that is down, or has just come back, are no trouble of a link.
#[test]
fn a_restart_is_no_cut_link() {
    for seconds in 0..23 {
        let is_down = |node, second| node == 4 && (1..20).contains(&second);
        let complaints = [(7, 4, Unreachable), (8, 4, LookupFails)];
        let blamed = blamed(board(seconds, &complaints, is_down));
        assert_eq!(blamed, "", "{seconds}");
    }
}

#[test]
fn a_server_that_only_gateways_reach_is_named() {
    let (mut board, now) = board(20, &[], |node, second| node == 4 && second > 5);
    let missed = |node| board.misses_storage_server(NodeId::new(node), now);
    assert!(missed(4) && !missed(5));
    for ago in (0..7).rev() {
        board.hear_second_hand(NodeId::new(4), now - ago * SECOND);
    }
    assert_eq!(blamed((board, now)), "1 unreachable [4]");
}

#[test]
fn at_most_half_of_the_gateways_step_aside() {
    let cases: [(Complaints<'_>, bool); 8] = [
        (&[(7, 4, LookupFails), (7, 5, LookupFails)], false),
        (
            &[
                (7, 4, LookupFails),
                (7, 5, LookupFails),
                (7, 4, Unreachable),
                (7, 5, Unreachable),
            ],
            true,
        ),
        (&[(7, 0, Starved)], true),
        (&[(7, 1, PacketsLost), (7, 4, PacketsLost)], true),
        (&[(7, 4, Unreachable), (7, 5, Unreachable)], true),
        (
            &[
                (7, 1, Unreachable),
                (7, 2, Unreachable),
                (7, 4, Unreachable),
            ],
            false,
        ),
        (&[(7, 1, PacketsLost)], false),
        (&[(7, 0, Starved), (8, 0, Starved)], false),
    ];
    for (complaints, expected) in cases {
        let (mut board, now) = board(9, complaints, |_, _| false);
        let troubles = board.troubles(None, &known(), now);
        let reason = board.reason_to_step_aside(NodeId::new(7), &troubles, now);
        assert_eq!(reason.is_some(), expected, "{complaints:?}");
    }
}

#[test]
fn the_only_gateway_stays_while_it_is_merely_slow() {
    for (symptom, expected) in [(PacketsLost, false), (LargeFramesLost, true)] {
        let (mut board, now) = board(9, &[(7, 1, symptom), (7, 4, symptom)], |node, _| node == 8);
        let troubles = board.troubles(None, &known(), now);
        assert_eq!(
            board
                .reason_to_step_aside(NodeId::new(7), &troubles, now)
                .is_some(),
            expected
        );
    }
}
