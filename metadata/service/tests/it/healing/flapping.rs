//! Disks that go away again and again.

use super::hall::Hall;
use messages::UpkeepService;
use messages::checkup::{FlappingRemedy, Part};
use messages::healing::MaintenanceScope;

/// Each absence is shorter than the wait for healing.
async fn flap(hall: &mut Hall, servers: &[usize], times: usize) {
    for _ in 0..times {
        for server in servers {
            hall.lose_server(*server);
        }
        hall.pass(25).await;
        hall.away.clear();
        hall.pass(5).await;
    }
}

async fn remedies(hall: &Hall) -> Vec<(Part, FlappingRemedy)> {
    let flapping = hall.server.checkup(0).await.unwrap().flapping;
    flapping.iter().map(|it| (it.part, it.remedy)).collect()
}

/// A server that is away five sixths of the time is flagged while it is there, also by a new leader, and loses its
/// slots. The flag goes once it has stayed.
#[tokio::test(start_paused = true)]
async fn a_flapping_server_is_flagged_and_healed() {
    let mut hall = Hall::new(7, 1, None).await;
    hall.server.health.start_events();
    let disk = hall.disks[0].id;
    hall.copies = false;
    flap(&mut hall, &[0], 2).await;
    assert_eq!((remedies(&hall).await, hall.moving().await), (vec![], 0));
    flap(&mut hall, &[0], 1).await;
    hall.change_leader().await;
    hall.pass(3).await;
    assert_eq!(
        remedies(&hall).await,
        [(Part::Disk(disk), FlappingRemedy::Healing)]
    );
    hall.copies = true;
    for _ in 0..20 {
        if hall.slots_of(disk).await > 0 {
            flap(&mut hall, &[0], 1).await;
        }
    }
    assert_eq!(
        remedies(&hall).await,
        [(Part::Disk(disk), FlappingRemedy::Healed)]
    );
    let events = hall.server.core.events(None, 1000).await.unwrap();
    assert_eq!(
        events
            .iter()
            .filter(|it| it.event.text.contains(" flap: "))
            .count(),
        1
    );
    hall.copies = false;
    for _ in 0..30 {
        if !remedies(&hall).await.is_empty() {
            hall.pass(20).await;
        }
    }
    assert_eq!(remedies(&hall).await, []);
}

/// Many servers that flap together are flagged, but nothing is moved. One in maintenance is not even flagged.
#[tokio::test(start_paused = true)]
async fn flapping_obeys_brakes_and_maintenance() {
    let mut hall = Hall::new(7, 1, None).await;
    let planned = MaintenanceScope::Server(hall.nodes[2]);
    hall.server
        .fleet
        .set_maintenance(planned, Some(3600))
        .await
        .unwrap();
    flap(&mut hall, &[0, 1, 2], 4).await;
    let expected = [0, 1].map(|at| (Part::Disk(hall.disks[at].id), FlappingRemedy::Nothing));
    assert_eq!(
        (remedies(&hall).await, hall.moving().await),
        (expected.to_vec(), 0)
    );
}
