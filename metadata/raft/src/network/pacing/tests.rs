//! Which followers are chosen, and which messages wait. Time is simulated.

use super::*;
use crate::type_config::{Entry, LogPosition, Payload, Vote};
use futures::FutureExt;
use futures::channel::mpsc::{UnboundedSender, unbounded};

const CHOSEN: u64 = 2;
const SPARE: u64 = 3;

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// A leader with two followers that have answered.
fn pacing() -> Arc<Pacing> {
    let pacing = Arc::<Pacing>::default();
    for (follower, took) in [(CHOSEN, 1), (SPARE, 5)] {
        let voters = [CHOSEN, SPARE];
        pacing
            .state()
            .entries
            .note(follower, Some(ms(took)), Some(&voters));
    }
    pacing
}

fn stream(
    pacing: &Arc<Pacing>,
    follower: u64,
) -> (impl Fn(u64), impl Stream<Item = usize> + Unpin + use<>) {
    let (input, taken): (UnboundedSender<Append>, _) = unbounded();
    let entry = |index| Entry {
        log_id: LogPosition {
            term: 1,
            leader: 1,
            index,
        }
        .into(),
        payload: Payload::Blank,
    };
    let send = move |entries| {
        let append = Append {
            vote: Vote::new_committed(1, 1),
            prev_log_id: None,
            entries: (0..entries).map(entry).collect(),
            leader_commit: None,
        };
        input.unbounded_send(append).unwrap();
    };
    let paced = Arc::clone(pacing).paced(follower, taken);
    (send, paced.map(|append| append.entries.len()))
}

/// The entries of the next message, if it does not wait.
fn at_once(paced: &mut (impl Stream<Item = usize> + Unpin)) -> Option<usize> {
    paced.next().now_or_never().flatten()
}

/// As many voters are chosen as a quorum needs beside the leader: the fastest of those that answer.
#[test]
fn the_fastest_quorum_is_chosen() {
    let chosen = |voters: &[u64], answers: &[(u64, Option<u64>)]| {
        let mut ranking = Ranking::default();
        for (follower, took) in answers {
            ranking.note(*follower, took.map(ms), Some(voters));
        }
        ranking.chosen.map(Vec::from_iter)
    };
    assert_eq!(
        chosen(&[2, 3], &[(2, Some(9)), (3, Some(4))]),
        Some(vec![3])
    );
    assert_eq!(
        chosen(&[2, 3], &[(2, Some(9)), (3, Some(5))]),
        Some(vec![2]),
        "it is not twice as fast"
    );
    assert_eq!(
        chosen(&[2, 3], &[(2, Some(1)), (3, Some(9)), (2, None)]),
        Some(vec![3])
    );
    assert_eq!(
        chosen(&[2, 3], &[(4, Some(1))]),
        None,
        "a learner is no voter"
    );
    let answers = [(2, Some(9)), (3, Some(1)), (4, Some(2))];
    assert_eq!(chosen(&[2, 3, 4], &answers), Some(vec![3, 4]));
    assert_eq!(chosen(&[2, 3, 4, 5], &answers), Some(vec![3, 4]));
    assert_eq!(chosen(&[2, 3, 4, 5], &answers[..1]), None);
}

/// Only a spare follower waits, and neither while it is behind nor when it is needed.
#[tokio::test(start_paused = true)]
async fn a_spare_follower_gets_fewer_messages() {
    let pacing = pacing();
    let (send, mut chosen) = stream(&pacing, CHOSEN);
    for entries in [1, 2] {
        send(entries);
    }
    assert_eq!([(); 2].map(|()| at_once(&mut chosen)), [Some(1), Some(2)]);

    let (send, mut spare) = stream(&pacing, SPARE);
    for entries in [64, 1, 2, 3] {
        send(entries);
    }
    assert_eq!(
        [(); 3].map(|()| at_once(&mut spare)),
        [Some(64), Some(1), None]
    );
    assert_eq!(spare.next().await, Some(2));
    assert_eq!(at_once(&mut spare), None);
    pacing.note(Traffic::Entries, CHOSEN, None);
    assert_eq!(at_once(&mut spare), Some(3));
}

/// A commit index travels with the next entries. Without them it is sent by itself, and at once if a follower reads.
#[tokio::test(start_paused = true)]
async fn a_commit_index_waits_for_entries() {
    let pacing = pacing();
    let (send, mut paced) = stream(&pacing, CHOSEN);
    send(0);
    send(0);
    assert_eq!(at_once(&mut paced), None);
    send(5);
    assert_eq!([(); 2].map(|()| at_once(&mut paced)), [Some(5), None]);
    send(0);
    assert_eq!(paced.next().await, Some(0));
    send(0);
    assert_eq!(at_once(&mut paced), None);
    pacing.suspend();
    assert_eq!(at_once(&mut paced), Some(0));
}
