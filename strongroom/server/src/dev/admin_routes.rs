//! The route of the admin API that changes the metadata servers' own rows, for `strongroom node add`.

use crate::dev::metadata_servers::MetadataServers;
use anyhow::Context;
use futures::FutureExt;
use gateway::{ClusterSetup, SetupFuture};
use std::sync::Arc;
use types::NodeId;

pub(super) struct AdminRoutes {
    pub(super) servers: Arc<MetadataServers>,
}

impl ClusterSetup for AdminRoutes {
    fn add_node(&self) -> SetupFuture<'_, NodeId> {
        async {
            let leader = self.servers.leader().await?;
            let leader = leader.context("another process leads; use `strongroom token create`")?;
            Ok(leader.replica.server().fleet.admit_node().await?)
        }
        .boxed()
    }
}
