//! A cluster as it is deployed: three metadata servers, storage servers at 4+2, and gateways. Benchmarks use it.

use super::{Joined, Machines};
use crate::roles::Server;
use crate::status::sum_in;
use crate::wires::Wires;
use anyhow::Result;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

/// The shards of a chunk at 4+2.
const SHARDS: usize = 6;

/// The servers of a cluster, and where they run.
#[derive(Clone, Debug, Default)]
pub struct Layout {
    /// Number of storage servers. Each has as many disks as 4+2 needs.
    pub storage: usize,
    /// Number of gateways that get a machine of their own. If there are any, each storage server gets one, too: the
    /// storage servers have the first machines, the gateways the next. The metadata servers stay on this machine.
    pub gateways_apart: usize,
    /// Each of those gateways runs on the machine of a storage server instead, in the same order.
    pub gateways_beside_disks: bool,
    /// On one machine, gateways reach only the first storage server by its local socket, as if the others were hosts.
    pub has_one_near_storage: bool,
    /// Further lines of the metadata servers' configurations.
    pub metadata_keys: &'static [&'static str],
    /// Further lines of the gateways' configurations.
    pub gateway_keys: Vec<String>,
}

impl Joined {
    /// Starts such a cluster with its first gateway.
    pub fn start_laid_out(program: PathBuf, name: &str, layout: Layout) -> Result<Self> {
        let machines = Machines {
            keys: layout.metadata_keys,
            ..Machines::default()
        };
        let mut cluster = Self::begin(program, name, machines)?;
        cluster.disks = SHARDS.div_ceil(layout.storage);
        cluster.gateway_keys = layout.gateway_keys;
        cluster.gateways_beside_disks = layout.gateways_beside_disks;
        cluster.has_one_near_storage = layout.has_one_near_storage;
        if layout.gateways_apart > 0 {
            let wires = cluster.wires.insert(Wires::new(name)?);
            let further = match layout.gateways_beside_disks {
                true => 0,
                false => layout.gateways_apart,
            };
            for _ in 0..layout.storage + further {
                wires.add()?;
            }
        }
        cluster.complete(3, layout.storage, "4+2")
    }

    /// Starts a further gateway of the layout. The first gateway has the index 0.
    pub fn gateway_apart(&self, index: usize) -> Result<Server> {
        let machine = self.gateway_machine(index);
        self.gateway_at(
            machine,
            &format!("gateway-{index}"),
            &self.token("gateway")?,
        )
    }

    /// The metadata servers, the storage servers and the first gateway.
    pub fn servers(&self) -> impl Iterator<Item = &Server> {
        let metadata = self.metadata.iter().map(|(_, server)| server);
        metadata.chain(&self.storage).chain([&self.gateway])
    }

    /// Restarts these servers on their data. The gateway gets new addresses.
    pub fn restart_all(&mut self) -> Result<()> {
        self.gateway.stop()?;
        self.storage.iter_mut().try_for_each(Server::stop)?;
        for (_, server) in &mut self.metadata {
            server.stop()?;
            server.start()?;
        }
        self.storage.iter_mut().try_for_each(Server::start)?;
        self.gateway.start()?;
        self.find_gateway()
    }

    /// A metric of the first gateway: the sum over its labels.
    pub fn gateway_metric(&self, name: &str) -> Result<f64> {
        sum_in(self.command(&["metrics"])?.stdout, name)
    }

    /// A metric of the storage servers: the sum over them and its labels.
    pub fn storage_metric(&self, name: &str) -> Result<f64> {
        let of = |server| sum_in(self.command_at(server, &["metrics"])?.stdout, name);
        self.storage.iter().map(of).sum()
    }

    /// The file in which all servers log.
    pub fn log(&self) -> &Path {
        &self.log
    }

    /// This machine, if storage servers and gateways have machines of their own.
    pub(super) fn data_machine(&self, machine: usize) -> Option<usize> {
        (self.wires.is_some() && !self.machines.apart).then_some(machine)
    }

    pub(super) fn gateway_machine(&self, index: usize) -> Option<usize> {
        match self.gateways_beside_disks {
            true => self.data_machine(index),
            false => self.data_machine(self.storage.len() + index),
        }
    }

    pub(super) fn host(&self, machine: Option<usize>) -> Ipv4Addr {
        machine.map_or(Ipv4Addr::LOCALHOST, |machine| {
            self.wires().address_of(machine)
        })
    }
}
