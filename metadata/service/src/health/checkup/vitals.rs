//! The leader receives what servers notice in their own work, and advises gateways. It proposes nothing for that.

use super::troubles::Reporter;
use crate::health::Health;
use messages::admin::ServerRole;
use messages::metadata::MetadataError;
use messages::trouble::{Advice, DiskWriteTime, GatewayVitals, Trouble, Vitals};
use metadata_raft::RaftNode;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::{DiskId, NodeId};

/// A disk reports every five seconds. Gateways are asked about it well before it counts as absent.
const MISSED_AFTER: Duration = Duration::from_secs(7);

impl Health {
    /// Reports on disks of other servers are dropped.
    pub(crate) async fn note_vitals(
        &self,
        server: NodeId,
        vitals: Vitals,
        disks: Vec<DiskWriteTime>,
    ) -> Result<(), MetadataError> {
        let (placement, now) = (self.fleet.known_placement(), Instant::now());
        let own = placement.disks.iter().filter(|disk| disk.node == server);
        let own: BTreeSet<DiskId> = own.map(|disk| disk.id).collect();
        let mut heard = self.heard.lock();
        for time in disks.into_iter().filter(|it| own.contains(&it.disk)) {
            heard.disk_times.hear(time, now);
        }
        heard
            .jobs
            .hear(server, ServerRole::Storage, &vitals.jobs, now);
        heard
            .complaints
            .hear(server, Reporter::Storage, vitals, now);
        Ok(())
    }

    pub(crate) async fn note_gateway_vitals(
        &self,
        gateway: NodeId,
        report: GatewayVitals,
    ) -> Result<Advice, MetadataError> {
        let (silent, now) = (self.silent_servers(), Instant::now());
        let placement = self.fleet.known_placement();
        let readable: BTreeSet<_> = report.readable.into_iter().collect();
        for disk in &placement.disks {
            if readable.contains(&disk.id) && silent.contains(&disk.node) {
                self.fleet.note_readable(disk.id);
                self.heard
                    .lock()
                    .complaints
                    .hear_second_hand(disk.node, now);
            }
        }
        self.heard
            .lock()
            .jobs
            .hear(gateway, ServerRole::Gateway, &report.vitals.jobs, now);
        self.heard
            .lock()
            .complaints
            .hear(gateway, Reporter::Gateway, report.vitals, now);
        let near_gateways = self
            .heard
            .lock()
            .near_gateways
            .hear(gateway, report.near, now);
        Ok(Advice {
            near_gateways,
            step_aside: self.stands_aside(gateway),
            silent_servers: silent.into_iter().collect(),
        })
    }

    /// What is half broken now, as far as this leader has heard. No data depends on a disk without slots.
    pub(crate) fn troubles(&self) -> Vec<Trouble> {
        let placement = self.fleet.known_placement();
        let disks = placement
            .disks
            .iter()
            .filter(|disk| !placement.slots_of(disk.id).is_empty());
        let mut troubles = self.heard.lock().disk_times.troubles(disks, Instant::now());
        troubles.extend_from_slice(&self.troubles_of_servers());
        troubles
    }

    fn troubles_of_servers(&self) -> Arc<[Trouble]> {
        let placement = self.fleet.known_placement();
        let mut known: BTreeSet<NodeId> = placement.disks.iter().map(|disk| disk.node).collect();
        let node = self.core.raft_node();
        known.extend(
            node.iter()
                .flat_map(|it| it.membership().1.into_keys().map(NodeId::new)),
        );
        let members = node.map(RaftNode::vitals);
        let board = &mut self.heard.lock().complaints;
        if let Some((all, asked)) = members {
            for (member, vitals) in all {
                board.hear(member, Reporter::Metadata, vitals, asked);
            }
        }
        board.troubles(node.map(RaftNode::id), &known, Instant::now())
    }

    /// Why a gateway is told to report "not ready".
    pub(super) fn stands_aside(&self, gateway: NodeId) -> Option<Trouble> {
        let troubles = self.troubles_of_servers();
        self.heard
            .lock()
            .complaints
            .reason_to_step_aside(gateway, &troubles, Instant::now())
    }

    /// The storage servers that have slots, and of which this leader hears nothing.
    fn silent_servers(&self) -> BTreeSet<NodeId> {
        let placement = self.fleet.known_placement();
        let (mut with_slots, mut heard) = (BTreeSet::new(), BTreeSet::new());

        for disk in &placement.disks {
            if self
                .fleet
                .last_reported(disk.id)
                .is_some_and(|at| at.elapsed() < MISSED_AFTER)
            {
                heard.insert(disk.node);
            } else if !placement.slots_of(disk.id).is_empty() {
                with_slots.insert(disk.node);
            }
        }
        let (board, now) = (&self.heard.lock().complaints, Instant::now());
        with_slots.retain(|node| !heard.contains(node) && board.misses_storage_server(*node, now));
        with_slots
    }
}
