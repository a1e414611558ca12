//! Disks that stay away are healed: when, in which order, and what a disk that comes back changes.

mod brakes;
mod classes;
mod cost;
mod events;
mod flapping;
mod hall;

use crate::fixture::Machine;
use hall::{CALM, DUE, HEAL_AFTER, Hall};
use messages::UpkeepService;
use messages::healing::{HealingState, MaintenanceScope, SoleCopy};
use std::collections::BTreeSet;
use strongroom_metadata::command::{ClusterCommand, HealingCommand};
use strongroom_metadata::{Refusal, Reply};
use types::placement::{Group, GroupState, Slot};
use types::size::GIB;

fn slots_away(hall: &Hall, group: &Group) -> usize {
    let members = group.members.iter();
    members.filter(|it| hall.away.contains(&it.disk)).count()
}

/// The slots of a lost server move to all other disks, not before its time, and the worst groups first. Half of the
/// groups that can take uploads stay open. Its disks can then be removed with one command each.
#[tokio::test(start_paused = true)]
async fn a_lost_server_is_healed_on_all_others() {
    let mut hall = Hall::new(5, 2, None).await;
    let lost = hall.lose_server(0);
    hall.copies = false;
    hall.pass(HEAL_AFTER).await;
    assert_eq!(hall.moving().await, 0);
    let state = hall.state_of(lost).await;
    assert!(
        matches!(state, Some(HealingState::NotDue { .. })),
        "{state:?}"
    );
    hall.pass(DUE - HEAL_AFTER).await;
    assert_eq!(hall.state_of(lost).await, Some(HealingState::Healing));
    let groups = hall.groups().await;
    let targets = groups.iter().filter_map(|group| Some(group.moving?.to));
    assert_eq!(targets.collect::<BTreeSet<_>>().len(), 8);
    let (worst, writable): (Vec<&Group>, _) =
        groups.iter().partition(|it| slots_away(&hall, it) == 2);
    assert!(!worst.is_empty() && worst.iter().all(|group| group.moving.is_some()));
    let open = writable
        .iter()
        .filter(|it| it.admission == GroupState::Open);
    assert!(2 * open.count() >= writable.len());
    let tasks = hall.tasks_of(hall.disks[9].id).await;
    let is_worst = tasks
        .iter()
        .map(|task| worst.iter().any(|it| it.id == task.group));
    assert!(is_worst.rev().is_sorted());

    // Two disks of 10 GiB, and eight that write a MiB a second.
    let progress = hall.server.health.healing_status().await.unwrap().healing;
    let bytes = progress.bytes_left.get();
    assert!(bytes.abs_diff(20 * GIB) < 2 * GIB, "{progress:?}");
    assert_eq!(progress.seconds_left, Some(bytes.div_ceil(8 << 20)));

    assert!(hall.server.fleet.remove_disk(lost).await.is_err());
    hall.copies = true;
    for disk in hall.away.clone() {
        hall.until_healed(disk).await;
    }
    assert_eq!(hall.state_of(lost).await, Some(HealingState::Healed));
    for disk in hall.away.clone() {
        hall.server.fleet.remove_disk(disk).await.unwrap();
    }
    hall.pass(2).await;
    assert_eq!(hall.server.health(Vec::new()).await.unwrap().healing, None);
}

#[tokio::test(start_paused = true)]
async fn a_disk_that_is_lost_before_it_has_slots_is_removed_without_a_drain() {
    let mut hall = Hall::new(7, 1, None).await;
    hall.pass(CALM).await;
    let disk = hall.new_disk(hall.nodes[0]).await;
    let new = disk.id;
    hall.server.admit_disk(disk).await.unwrap();
    hall.pass(1).await;
    assert_eq!(hall.slots_of(new).await, 0);
    assert!(hall.server.fleet.remove_disk(new).await.is_err());

    hall.away.insert(new);
    hall.pass(DUE).await;
    hall.change_leader().await;
    hall.pass(2).await;
    // This leader does not know yet which disks are there.
    assert!(hall.server.fleet.remove_disk(new).await.is_err());
    hall.pass(DUE).await;
    for _ in 0..2 {
        hall.server.fleet.remove_disk(new).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_removal_does_not_drain_a_disk_that_is_being_filled() {
    let mut hall = Hall::new(7, 1, None).await;
    hall.count_slots(|_| 0).await;
    hall.copies = false;
    let disk = hall.new_disk(hall.nodes[0]).await;
    let new = disk.id;
    hall.server.admit_disk(disk).await.unwrap();
    hall.pass(CALM + DUE).await;
    assert!(!hall.tasks_of(new).await.is_empty());
    hall.away.insert(new);
    // The moves to a silent disk end after ten minutes.
    for _ in 0..600 + DUE {
        hall.pass(1).await;
        if hall.server.fleet.remove_disk(new).await.is_ok() {
            return;
        }
        let disks = hall.server.fleet.slots().await.unwrap().disks;
        assert!(disks.iter().all(|it| !it.draining));
    }
    panic!("{new} is never removed");
}

#[tokio::test(start_paused = true)]
async fn a_successor_stays_until_the_disk_that_it_replaces_is_healed() {
    let mut hall = Hall::new(7, 1, None).await;
    let lost = hall.lose_server(0);
    hall.copies = false;
    hall.pass(DUE).await;
    let new = hall.new_disk(hall.nodes[0]).await;
    hall.away.insert(new.id);
    hall.server.replace_disk(lost, new.clone()).await.unwrap();
    hall.pass(DUE).await;
    let refused = hall.server.fleet.remove_disk(new.id).await.unwrap_err();
    assert!(refused.to_string().contains("not healed yet"), "{refused}");
    hall.copies = true;
    hall.until_healed(lost).await;
    hall.pass(DUE).await;
    hall.server.fleet.remove_disk(new.id).await.unwrap();
}

/// A disk that comes back keeps the slots that have not moved yet, and its time starts again when it leaves again.
#[tokio::test(start_paused = true)]
async fn a_disk_that_comes_back_counts_at_once() {
    let mut hall = Hall::new(7, 1, None).await;
    let before = hall.groups().await;
    let lost = hall.lose_server(0);
    hall.copies = false;
    hall.pass(DUE).await;
    assert!(hall.moving().await > 0);
    hall.away.clear();
    hall.pass(2).await;
    assert_eq!((hall.moving().await, hall.state_of(lost).await), (0, None));
    for (was, is) in before.iter().zip(hall.groups().await) {
        assert_eq!(was.members, is.members);
    }
    hall.lose_server(0);
    hall.pass(HEAL_AFTER).await;
    assert_eq!(hall.moving().await, 0);
}

/// A new leader goes on counting, gives up no move, and begins none before it knows which disks are there.
#[tokio::test(start_paused = true)]
async fn a_new_leader_goes_on() {
    let mut hall = Hall::new(7, 1, None).await;
    hall.lose_server(0);
    hall.copies = false;
    hall.pass(HEAL_AFTER + 10).await;
    hall.change_leader().await;
    hall.pass(13).await;
    assert_eq!(hall.moving().await, 0);
    hall.pass(9).await;
    let moving = hall.table().await;
    assert!(hall.moving().await > 0);
    hall.change_leader().await;
    hall.pass(10).await;
    assert_eq!(hall.table().await, moving);
}

/// A disk is lost and the leader changes while a new server is being filled. The new leader keeps those moves until
/// healing needs their groups, heals, and then finishes the filling.
#[tokio::test(start_paused = true)]
async fn a_new_leader_heals_in_the_middle_of_automatic_moves() {
    let mut hall = Hall::new(8, 1, None).await;
    let node = hall.server.fleet.admit_node().await.unwrap();
    let new = hall.new_disk(node).await;
    hall.server.admit_disk(new.clone()).await.unwrap();
    hall.copies = false;
    hall.count_slots(|_| 0).await;
    hall.pass(CALM).await;
    let filling = hall.table().await;
    let lost = hall.lose_server(0);
    // Whether the moving slot of a group with the lost disk is that disk's.
    let heals = |group: &Group| {
        let moving = group.moving.filter(|_| group.contains_disk(lost))?;
        Some(group.members[usize::from(moving.slot.0)].disk == lost)
    };
    assert!(filling.groups.iter().any(|it| heals(it) == Some(false)));

    hall.change_leader().await;
    hall.count_slots(|_| 0).await;
    hall.pass(HEAL_AFTER).await;
    assert_eq!(hall.table().await, filling);
    hall.pass(DUE).await;
    let healing: BTreeSet<bool> = hall.groups().await.iter().filter_map(heals).collect();
    assert_eq!(healing, [true].into());

    hall.copies = true;
    hall.until_healed(lost).await;
    hall.pass(CALM + DUE).await;
    assert_eq!(hall.moving().await, 0);
    let share = hall.groups().await.len() * 6 / 8;
    assert!(hall.slots_of(new.id).await.abs_diff(share) <= 2);
}

/// A slot whose data cannot be read stays with its absent disk. A healed disk that comes back with the shards gets it
/// back at once, also during maintenance.
#[tokio::test(start_paused = true)]
async fn a_disk_with_the_only_copies_gets_its_slot_back() {
    let mut hall = Hall::new(9, 1, None).await;
    let first = hall.lose_server(0);
    let mut groups = hall.groups().await.into_iter();
    let group = groups.find(|it| it.members[0].disk == first).unwrap().id;
    hall.until_healed(first).await;
    let second = hall.table().await.group(group).unwrap().members[0].disk;
    hall.away.insert(second);
    hall.lacks(group, Slot(1));
    hall.lacks(group, Slot(2));
    hall.pass(2 * DUE).await;
    let state = hall.state_of(second).await;
    assert_eq!(state, Some(HealingState::Unreadable { slots: 1 }));

    let all = MaintenanceScope::Cluster;
    hall.server
        .fleet
        .set_maintenance(all, Some(600))
        .await
        .unwrap();
    hall.away.remove(&first);
    let (slot, shards) = (Slot(0), 1);
    hall.sole_copies.insert(
        first,
        vec![SoleCopy {
            group,
            slot,
            shards,
        }],
    );
    hall.pass(10).await;
    assert_eq!(
        hall.table().await.group(group).unwrap().members[0].disk,
        first
    );
}

/// A new disk in a dead one's place gets its share with one command, while the dead one is healed and afterwards.
/// Healing stays spread over all disks.
#[tokio::test(start_paused = true)]
async fn a_new_disk_takes_one_command() {
    for is_healed in [false, true] {
        let mut hall = Hall::new(7, 1, None).await;
        let lost = hall.lose_server(0);
        hall.copies = is_healed;
        hall.pass(DUE).await;
        if is_healed {
            hall.until_healed(lost).await;
        }
        let new = hall.new_disk(hall.nodes[0]).await;
        hall.server.replace_disk(lost, new.clone()).await.unwrap();
        assert_eq!(hall.slots_of(new.id).await, 0);
        // An operator's balancing has no tolerance, and would move slots between all other disks too.
        assert!(!hall.server.fleet.slots().await.unwrap().balancing);
        hall.copies = true;
        hall.until_healed(lost).await;
        hall.count_slots(|_| 0).await;
        hall.pass(CALM + DUE).await;
        assert!(hall.table().await.disks.iter().all(|disk| disk.id != lost));
        assert!(hall.slots_of(new.id).await > 90);
    }
}

/// A log from before healing has no command about it.
#[test]
fn healing_commands_need_their_level() {
    let pause = ClusterCommand::Healing(HealingCommand::Pause { paused: true });
    let refused = Machine::raised_to(7).cluster(pause);
    assert_eq!(refused, Reply::Refused(Refusal::LevelTooLow));
}
