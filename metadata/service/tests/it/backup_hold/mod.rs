//! The newest scheduled backup holds the shards of deleted data: its rows alone, and a whole cluster in simulated time.

mod cluster;
mod rows;

use strongroom_metadata::command::HoldCommand;
use types::NodeId;

pub(crate) fn begin(name: &str) -> HoldCommand {
    begin_on(1, name)
}

fn begin_on(server: u64, name: &str) -> HoldCommand {
    let (name, server) = (name.to_owned(), NodeId::new(server));
    HoldCommand::Begin { name, server }
}

pub(crate) fn complete(name: &str) -> HoldCommand {
    HoldCommand::Complete {
        name: name.to_owned(),
        ring: 1,
        recovery_key: None,
    }
}
