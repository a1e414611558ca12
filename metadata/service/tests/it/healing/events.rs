//! What the log of events says about healing.

use super::hall::{DUE, Hall};
use messages::events::EventKind::{self, Action, Failure, Recovery};

/// The events about healing, the oldest first.
async fn events(hall: &Hall) -> Vec<(EventKind, String)> {
    let events = hall.server.core.events(None, 100).await.unwrap();
    let events = events
        .into_iter()
        .rev()
        .map(|it| (it.event.kind, it.event.text));
    events
        .filter(|(_, text)| text.contains("healing"))
        .collect()
}

/// Each reason is recorded once, also under a new leader, and so is the end of the waiting. The waiting time is none.
#[tokio::test(start_paused = true)]
async fn waiting_is_an_event_with_its_reason() {
    let mut hall = Hall::new(7, 1, None).await;
    hall.server.health.start_events();
    hall.server.fleet.pause_repairs(true).await.unwrap();
    (hall.copies, hall.used_gib) = (false, 80);
    let lost = hall.lose_server(0);
    hall.pass(DUE - 10).await;
    assert_eq!(events(&hall).await, []);
    hall.pass(30).await;
    hall.change_leader().await;
    hall.pass(40).await;
    hall.server.fleet.pause_repairs(false).await.unwrap();
    hall.pass(20).await;
    hall.used_gib = 10;
    hall.pass(20).await;
    let expected = [
        (Action, format!("{lost}: healing waits: it is paused")),
        (Failure, format!("{lost}: healing waits: it would fill")),
        (Recovery, "healing goes on".to_owned()),
    ];
    let found = events(&hall).await;
    assert_eq!(found.len(), expected.len(), "{found:?}");
    for (found, (kind, text)) in found.iter().zip(expected) {
        assert!(found.0 == kind && found.1.starts_with(&text), "{found:?}");
    }
}
