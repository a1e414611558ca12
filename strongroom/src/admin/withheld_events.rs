//! The part of the status about events that gateways withhold from their targets.

use gateway::WithheldEvents;
use serde::{Deserialize, Serialize};
use std::fmt;
use types::NodeId;

/// What one gateway withholds from one target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WithheldAt {
    pub(crate) gateway: NodeId,
    #[serde(flatten)]
    pub(crate) events: WithheldEvents,
}

impl fmt::Display for WithheldAt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let WithheldEvents {
            target,
            waiting,
            full,
            dropped,
        } = &self.events;
        let gateway = self.gateway.number();
        write!(
            f,
            "{waiting} WITHHELD from target {target} on gateway {gateway}: its label does not cover their bucket. Give it a \
             label that does, or stop the gateway and delete server.events/{target}.withheld"
        )?;
        if *full {
            f.write_str("; the queue is FULL")?;
        }
        match dropped {
            0 => Ok(()),
            _ => write!(f, "; {dropped} were DROPPED since the gateway started"),
        }
    }
}
