//! Which steps lead from a cluster as it is to the one that a file describes. Decides only; `perform` acts.
//!
//! ```text
//! no cluster yet       init, operator's files, recovery key, then as below
//! a server is missing  token, join, disks, start; a metadata server becomes a member
//! a disk is missing    configuration, admit, restart, rebalance
//! another setting      settings set
//! `drain`              disk drain, disk remove once it has no slots; configuration, restart once it has no shards
//! `leaving`            as above for all its disks, then server rm
//! a disk of a revoked server is in a machine: disk adopt, restart
//! another certificate  copied to the gateway, which reads it by itself
//! other `listen`, `names`, load balancers or `backup_s3`: configuration, certificate, restart, one server after the other
//! ```
//!
//! Each difference is a step or a refusal. What the file leaves out is never removed: a lost line must not cost a server.

mod changes;
mod configuring;
mod joining;
mod leaving;
mod omissions;
mod planner;

pub(super) use joining::{addresses, fetch_operator};
pub(super) use planner::Plan;

use crate::description::metadata_setup::MetadataSetup;
use crate::description::{ClusterDescription, Machine, ROLES};
use crate::remote::Server;
use crate::state::ClusterState;
use crate::steps::Action;
use crate::{classes, settings};
use messages::admin::ServerRole;
use planner::Planner;
use types::NodeId;

/// The steps from `state` to `wanted`. `None`: there is no cluster yet.
pub(super) fn plan(wanted: &ClusterDescription, state: Option<&ClusterState>) -> Plan {
    let none = ClusterState::default();
    let mut planner = Planner {
        commands: &wanted.commands,
        metadata: &wanted.metadata,
        adoptable: &state.unwrap_or(&none).adoptable,
        proxy_keys: wanted.proxy_keys(),
        plan: Plan::default(),
    };
    let first = match state {
        Some(_) => None,
        None => wanted.voters().next(),
    };
    if let Some(first) = first {
        planner.make_cluster(first, wanted);
    }
    // A cluster without groups is one whose first `apply` was interrupted. For others, the operator chooses the key's place.
    if state.is_none_or(|state| state.lacks_recovery_key && state.profiles.is_empty()) {
        let about = "a recovery key is made here, and the cluster gets its public half";
        planner.step(about, Action::FirstRecoveryKey);
    }
    let state = state.unwrap_or(&none);
    // Disks are new, or stand elsewhere.
    let mut slots_move = false;
    for role in ROLES {
        for machine in wanted.with_role(role) {
            if role == ServerRole::Metadata && first == Some(machine) {
                continue;
            }
            slots_move |= match state.find(machine, role) {
                Some(known) => {
                    let moves = planner.complete(machine, known, state);
                    planner.reconfigure((machine, role), known.node, wanted, state);
                    moves
                }
                None => {
                    planner.join(machine, role);
                    role == ServerRole::Storage && !state.adoptable.contains_key(&machine.name)
                }
            };
        }
    }
    planner.set_admin(wanted, state);
    let of_new_cluster = settings::empty_report();
    let report = state.settings.as_ref().unwrap_or(&of_new_cluster);
    let (steps, notes) = settings::plan(&wanted.settings, report);
    planner.plan.steps.extend(steps);
    planner.plan.notes.extend(notes);
    let classes = classes::after(wanted, state);
    if classes.iter().any(|class| !state.has_groups(*class)) {
        planner.here("the data is laid out over all disks", &["group", "create"]);
    }
    planner
        .plan
        .refusals
        .extend(classes::refusals(wanted, state));
    if slots_move && classes.iter().any(|class| state.has_groups(*class)) {
        planner.here(
            "the disks get their share of the data",
            &["rebalance", "start"],
        );
    }
    for machine in &wanted.machines {
        if machine.leaving {
            planner.dismiss(machine, state);
        } else if let Some(server) = state.find(machine, ServerRole::Storage) {
            planner.drain(
                &with_removed_disks(machine, server.node, state),
                server.node,
                state,
            );
        }
    }
    planner.refuse_omissions(wanted, state);
    planner.plan
}

/// A removed disk that the file no longer lists leaves its server's configuration, as at the end of a drain.
fn with_removed_disks(machine: &Machine, node: NodeId, state: &ClusterState) -> Machine {
    let removed = state.removed.keys();
    let unlisted = removed.filter(|(of, folder)| *of == node && !machine.disks.contains(folder));
    let mut drained = machine.clone();
    drained
        .drain
        .extend(unlisted.map(|(_, folder)| folder.clone()));
    drained
}

/// The steps that give a restored cluster these servers again.
pub(super) fn rejoin(
    wanted: &ClusterDescription,
    state: &ClusterState,
    servers: &[Server<'_>],
) -> Plan {
    let mut planner = Planner {
        commands: &wanted.commands,
        // A restore must work without the key service.
        metadata: &MetadataSetup::default(),
        adoptable: &state.adoptable,
        proxy_keys: wanted.proxy_keys(),
        plan: Plan::default(),
    };
    planner.set_admin(wanted, state);
    for role in ROLES {
        for Server { machine, .. } in servers.iter().filter(|server| server.role == role) {
            match state.find(machine, role) {
                Some(known) => drop(planner.complete(machine, known, state)),
                None => planner.join(machine, role),
            }
        }
    }
    planner.report_strangers(wanted, state);
    planner.plan
}

#[cfg(test)]
mod tests;
