//! The part of the status about events that gateways withhold from their targets.

use gateway::WithheldEvents;
use serde::{Deserialize, Serialize};
use types::NodeId;
use types::server_names::ServerNames;

/// What one gateway withholds from one target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WithheldAt {
    pub gateway: NodeId,
    #[serde(flatten)]
    pub events: WithheldEvents,
}

impl WithheldAt {
    pub fn text(&self, names: &ServerNames) -> String {
        let WithheldEvents {
            target,
            waiting,
            full,
            dropped,
        } = &self.events;
        let gateway = names
            .name(self.gateway)
            .map_or_else(|| self.gateway.number(), str::to_owned);
        let mut text = format!(
            "{waiting} WITHHELD from target {target} on gateway {gateway}: its label does not cover their bucket. Give it a \
             label that does, or stop the gateway and delete server.events/{target}.withheld"
        );
        if *full {
            text += "; the queue is FULL";
        }
        if *dropped > 0 {
            text += &format!("; {dropped} were DROPPED since the gateway started");
        }
        text
    }
}
