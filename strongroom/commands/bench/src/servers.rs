//! The servers that answer an operator, and how all of them are asked at once.

use anyhow::Result;
use ca::Role;
use cli::client::admin_api::AdminApi;
use cli::client::cluster::Cluster;
use cli::client::server_names::named;
use gateway::S3Addresses;
use machine::{Busy, Usage};
use std::collections::BTreeMap;
use std::thread;
use types::NodeId;
use types::profile::Profile;

pub(crate) struct Servers {
    pub(crate) gateways: Vec<Server>,
    pub(crate) storage: Vec<Server>,
    /// Those in the connection file. Only there can a metadata server's admin address be.
    pub(crate) listed: Vec<Server>,
    /// Who does not answer, and why.
    pub(crate) away: Vec<String>,
    pub(crate) profile: Profile,
    /// On the disks that a new bucket uses.
    pub(crate) free_bytes: u64,
}

pub(crate) struct Server {
    /// `None`: it is only known by its address.
    pub(crate) node: Option<NodeId>,
    pub(crate) name: String,
    pub(crate) api: AdminApi,
    pub(crate) disks: usize,
}

/// The counters of each server that has told them.
pub(crate) struct Usages<'a>(Vec<(&'a Server, Usage)>);

impl Servers {
    pub(crate) fn find(cluster: &Cluster) -> Result<Self> {
        let (_, caller) = cluster.caller()?;
        anyhow::ensure!(
            caller.role == Role::Operator,
            "only an operator can measure servers, and {} has another certificate",
            cluster.file().display()
        );
        let (status, disk_servers) = (cluster.status()?, cluster.disk_servers()?);
        let away = disk_servers
            .away
            .iter()
            .filter(|(member, _)| !member.removed);
        let mut away: Vec<String> = away.map(|(_, why)| why.clone()).collect();
        let listed = all_at_once(&cluster.listed()?, |api| answering(api.clone()));
        let listed = Vec::from_iter(listed.into_iter().flatten());
        // The connection file may name a gateway whose address the cluster does not know.
        let listed_gateways = all_at_once(&listed, |api| {
            Some((api.get::<S3Addresses>("/bench/s3").ok()?.gateway?, api))
        });
        let listed_gateways = BTreeMap::from_iter(listed_gateways.into_iter().flatten());
        let members = cluster.members()?.into_iter();
        let members = Vec::from_iter(members.filter(|it| it.role == Role::Gateway && !it.removed));
        let reached = all_at_once(&members, |member| match listed_gateways.get(&member.node) {
            Some(api) => Ok(AdminApi::clone(api)),
            None => answering(cluster.server_of(member)?),
        });
        let mut gateways = Vec::new();
        for (member, api) in members.iter().zip(reached) {
            match api {
                Ok(api) => gateways.push(Server::new(Some(member.node), api)),
                Err(error) if member.address.is_none() => {
                    away.push(format!(
                        "{error:#}; add it to `admin` in {}",
                        cluster.file().display()
                    ));
                }
                Err(error) => away.push(format!("{error:#}")),
            }
        }
        // A cluster of flash alone lists no classes.
        let class = status
            .classes
            .iter()
            .find(|it| it.class == status.profile.class());
        let used = status
            .disks
            .iter()
            .filter(|it| class.is_none_or(|class| class.disks.contains(&it.disk)));
        let storage = disk_servers.answering.into_iter();
        Ok(Self {
            gateways,
            storage: storage
                .map(|(api, member)| Server {
                    disks: member.as_ref().map_or(0, |it| it.disks.len()),
                    ..Server::new(member.map(|it| it.node), api)
                })
                .collect(),
            listed: listed
                .iter()
                .cloned()
                .map(|api| Server::new(None, api))
                .collect(),
            away,
            profile: status.profile,
            free_bytes: used.map(|disk| disk.free.get()).sum(),
        })
    }

    pub(crate) fn usages(&self) -> Usages<'_> {
        // Of servers that are equally busy, the last is named.
        let mut all = Vec::from_iter(self.storage.iter().chain(&self.gateways));
        for server in &self.listed {
            if all
                .iter()
                .all(|known| known.api.address != server.api.address)
            {
                all.insert(0, server);
            }
        }
        Usages(
            all_at_once(&all, |server| Some((*server, server.usage()?)))
                .into_iter()
                .flatten()
                .collect(),
        )
    }
}

impl Server {
    fn new(node: Option<NodeId>, api: AdminApi) -> Self {
        Self {
            name: node.map_or_else(|| api.address.to_string(), |node| named(&node.to_string())),
            node,
            api,
            disks: 0,
        }
    }

    fn usage(&self) -> Option<Usage> {
        self.api.get("/bench/usage").ok()
    }
}

impl Usages<'_> {
    /// How busy each server was since then, by its name.
    pub(crate) fn until_now(&self) -> Vec<(String, Busy)> {
        let busy = all_at_once(&self.0, |(server, before)| {
            Some((server.name.clone(), before.until(&server.usage()?)?))
        });
        busy.into_iter().flatten().collect()
    }
}

fn answering(api: AdminApi) -> Result<AdminApi> {
    api.text("/healthz")?;
    Ok(api)
}

/// The answer for each, in their order.
pub(crate) fn all_at_once<'a, S: Sync, T: Send>(
    all: &'a [S],
    ask: impl Fn(&'a S) -> T + Sync,
) -> Vec<T> {
    thread::scope(|scope| {
        let asked = Vec::from_iter(all.iter().map(|one| scope.spawn(|| ask(one))));
        let answers = asked.into_iter().map(|thread| thread.join());
        answers
            .map(|answer| answer.expect("asking does not panic"))
            .collect()
    })
}
