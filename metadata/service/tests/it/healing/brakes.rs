//! What keeps healing from starting, and what it says then.

use super::hall::{DUE, Hall};
use messages::UpkeepService;
use messages::healing::{HealingState, MaintenanceScope};
use types::{ByteCount, DiskId, NodeId};

/// Checks that no slot moves, and returns why.
async fn waits(hall: &Hall, disk: DiskId) -> HealingState {
    let before = hall.table().await;
    hall.pass(DUE).await;
    assert_eq!(hall.table().await, before);
    hall.state_of(disk).await.unwrap()
}

/// The disks of a rack that is away wait, unless an operator revokes their servers.
#[tokio::test(start_paused = true)]
async fn a_rack_that_is_away_is_not_healed() {
    let mut hall = Hall::new(10, 1, Some(2)).await;
    let lost = [0, 1].map(|server| hall.lose_server(server));
    let rack = "r0".to_owned();
    assert_eq!(waits(&hall, lost[0]).await, HealingState::RackAway { rack });
    for node in &hall.nodes[..2] {
        hall.server.fleet.revoke_server(*node).await.unwrap();
    }
    hall.until_healed(lost[1]).await;
}

/// Nothing heals while more than a quarter of the disks is away. Once one is back, the other is healed.
#[tokio::test(start_paused = true)]
async fn a_large_share_is_not_healed() {
    let mut hall = Hall::new(7, 1, None).await;
    let lost = [0, 1].map(|server| hall.lose_server(server));
    let state = waits(&hall, lost[0]).await;
    assert_eq!(state, HealingState::ManyAway { away: 2, of: 7 });
    hall.away.remove(&lost[1]);
    hall.until_healed(lost[0]).await;
}

/// Healing waits while it would fill the others, and where no other disk can take a slot.
#[tokio::test(start_paused = true)]
async fn healing_needs_room() {
    let mut hall = Hall::new(7, 1, None).await;
    let lost = hall.lose_server(0);
    hall.used_gib = 75;
    let state = waits(&hall, lost).await;
    assert_eq!(state, HealingState::WouldFill { percent: 85 });
    hall.used_gib = 60;
    hall.until_healed(lost).await;
    let second = hall.lose_server(1);
    hall.used_gib = 10;
    hall.pass(2 * DUE).await;
    let slots = hall.slots_of(second).await as u64;
    assert_eq!(waits(&hall, second).await, HealingState::NoTarget { slots });
}

/// A maintenance holds back the disks in its scope, and no others, until it ends by itself or is ended.
#[tokio::test(start_paused = true)]
async fn maintenance_has_a_scope_and_an_end() {
    let mut hall = Hall::new(8, 1, Some(2)).await;
    hall.copies = false;
    let set = async |hall: &Hall, scope: &MaintenanceScope, seconds| {
        hall.server
            .fleet
            .set_maintenance(scope.clone(), seconds)
            .await
    };
    let rack = |name: &str| MaintenanceScope::Rack(name.to_owned());
    for (scope, seconds) in [
        (rack("r9"), 600),
        (MaintenanceScope::Server(NodeId::new(99)), 600),
        (MaintenanceScope::Cluster, 59),
        (MaintenanceScope::Cluster, u64::MAX),
    ] {
        assert!(set(&hall, &scope, Some(seconds)).await.is_err(), "{scope}");
    }
    set(&hall, &MaintenanceScope::Server(hall.nodes[7]), Some(3600))
        .await
        .unwrap();
    let scopes = [
        MaintenanceScope::Server(hall.nodes[0]),
        rack("r0"),
        MaintenanceScope::Cluster,
    ];
    for (scope, is_ended) in scopes.iter().zip([false, true, true]) {
        set(&hall, scope, Some(DUE + 10)).await.unwrap();
        let lost = hall.lose_server(0);
        let state = waits(&hall, lost).await;
        assert!(
            matches!(&state, HealingState::Maintenance(it) if it.scope == *scope),
            "{state:?}"
        );
        if is_ended {
            set(&hall, scope, None).await.unwrap();
        }
        hall.pass(if is_ended { 7 } else { 17 }).await;
        assert!(hall.moving().await > 0, "{scope}");
        assert_eq!(
            hall.tasks_of(hall.disks[7].id).await,
            [],
            "it is in maintenance"
        );
        hall.away.clear();
        hall.pass(3).await;
    }
}

/// During a pause no move begins. Storage servers learn the pace, and which disks are away.
#[tokio::test(start_paused = true)]
async fn a_pause_holds_healing_and_drains() {
    let mut hall = Hall::new(8, 1, None).await;
    let limit = Some(ByteCount::new(5 << 20));
    assert!(
        hall.server
            .fleet
            .limit_repairs(Some(ByteCount::new(5)))
            .await
            .is_err()
    );
    hall.server.fleet.limit_repairs(limit).await.unwrap();
    hall.server.fleet.pause_repairs(true).await.unwrap();
    let (lost, drained) = (hall.lose_server(0), hall.disks[1].id);
    hall.server.fleet.drain_disk(drained, true).await.unwrap();
    assert_eq!(waits(&hall, lost).await, HealingState::Paused);
    let orders = hall.server.note_progress(Vec::new()).await.unwrap();
    assert_eq!(
        (orders.pace.paused, orders.pace.limit, orders.away),
        (true, limit, vec![lost])
    );
    let moves = hall.server.health.healing_status().await.unwrap().moves;
    assert_eq!(moves.left, hall.slots_of(drained).await as u64);
    hall.server.fleet.pause_repairs(false).await.unwrap();
    hall.until_healed(lost).await;
    assert!(hall.slots_of(drained).await > 0, "healing comes first");
    hall.until_healed(drained).await;
}

/// A pause that nobody ends lasts a day from the last command.
#[tokio::test(start_paused = true)]
async fn a_forgotten_pause_ends() {
    let hall = Hall::new(7, 1, None).await;
    for (asks, hours, is_paused) in [(true, 23, true), (true, 23, true), (false, 2, false)] {
        if asks {
            hall.server.fleet.pause_repairs(true).await.unwrap();
        }
        hall.pass(5).await;
        tokio::time::advance(std::time::Duration::from_secs(hours * 3600)).await;
        hall.pass(5).await;
        let status = hall.server.health.healing_status().await.unwrap();
        assert_eq!(status.pace.paused, is_paused);
    }
}
