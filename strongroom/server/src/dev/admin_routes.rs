//! The routes of the admin API that change the metadata servers' own rows, for profiles without `[metadata]`.

use crate::dev::metadata_servers::MetadataServers;
use anyhow::{Context, Result, ensure};
use client::RemoteMetadata;
use futures::FutureExt;
use gateway::{ClusterSetup, SetupFuture};
use host::metadata_connection::{MEMBERS, connect_metadata};
use host::pem_files::credentials;
use host::server_folder::ServerFolder;
use messages::labels::{GuardedChange, LabelLoad, Relabel, Relabelled};
use messages::origin::Origins;
use messages::{AdminService, LabelNames};
use std::sync::Arc;
use types::label_catalogue::LabelEntry;
use types::{ClusterId, NodeId};

pub(super) struct AdminRoutes {
    pub(super) servers: Arc<MetadataServers>,
    pub(super) cluster: ClusterId,
    pub(super) home: ServerFolder,
}

impl AdminRoutes {
    /// Connects as the first operator. Nobody else may ask for that: one person could act as two.
    fn as_first_operator(&self) -> Result<RemoteMetadata> {
        let asked_by = Origins::current();
        ensure!(
            asked_by.origin().is_some_and(|by| by.user == "operator 1"),
            "only operator 1 may do this at the admin address; copy [metadata] from {} into your profile",
            self.home.connection_file().display()
        );
        let file = self.home.operator();
        let own = credentials(&file, &file, &self.home.ca())?;
        connect_metadata(&own, self.cluster, &self.servers.addresses().0, MEMBERS)
    }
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

    fn create_groups(&self) -> SetupFuture<'_, usize> {
        async {
            let created = self.as_first_operator()?.create_groups(None).await?;
            Ok(usize::try_from(created)?)
        }
        .boxed()
    }

    fn review_labels(&self, entries: Vec<LabelEntry>) -> SetupFuture<'_, Vec<GuardedChange>> {
        async { Ok(self.as_first_operator()?.review_labels(entries).await?) }.boxed()
    }

    fn load_labels(&self, entries: Vec<LabelEntry>) -> SetupFuture<'_, LabelLoad> {
        async { Ok(self.as_first_operator()?.load_labels(entries).await?) }.boxed()
    }

    fn relabel(&self, change: Relabel) -> SetupFuture<'_, Relabelled> {
        async { Ok(self.as_first_operator()?.relabel(change).await?) }.boxed()
    }
}
