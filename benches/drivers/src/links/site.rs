//! A cluster whose storage servers and gateways each have a link of their own.

use super::cases::{DELAY_MS, Fault, Network};
use crate::programs::Programs;
use crate::sample::{self, put};
use crate::servers::Server;
use crate::servers::guarded::Guarded;
use anyhow::{Context, Result};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use strongroom_tests::wires::Wires;
use strongroom_tests::{Credentials, Joined, Layout, roles};
use xtask_tools::run;

const DELAY: &str = include_str!("../../../links/delay.py");
/// Uploads stay on the disks for minutes, so a cluster that has received so many bytes is replaced.
const FULL: u64 = 8 << 30;
/// An idle cluster moves less than this in a [`MOMENT`].
const IDLE: u64 = 256 << 10;
const MOMENT: Duration = Duration::from_millis(200);
/// So many moments may pass until the cluster is idle.
const MOMENTS: usize = 15;

/// Fields are dropped in this order, so the cluster's folder goes last.
pub(super) struct Site {
    /// The reference server of each machine, once it was needed.
    references: BTreeMap<usize, Server>,
    further_gateways: Vec<roles::Server>,
    delay: Option<Guarded>,
    cluster: Joined,
    network: Network,
    load: PathBuf,
    users: BTreeMap<&'static str, Credentials>,
    /// The number of objects, by user and length.
    stored: BTreeMap<(&'static str, u64), u64>,
    /// Where the log is kept.
    log: Option<PathBuf>,
}

impl Site {
    /// Starts the cluster. Its links have no limit yet.
    pub(super) fn start(
        programs: &Programs,
        network: Network,
        log: Option<PathBuf>,
    ) -> Result<Self> {
        let layout = Layout {
            storage: network.storage,
            gateways_apart: network.gateways,
            gateways_beside_disks: network.is_hall,
            gateway_keys: match (network.is_hall, network.read_cache) {
                (true, _) => vec!["s3_tls = \"0.0.0.0:0\"".into()],
                (false, true) => Vec::new(),
                (false, false) => vec!["read_cache_mib = 0".into()],
            },
            ..Layout::default()
        };
        let cluster = Joined::start_laid_out(programs.strongroom.clone(), "links", layout)?;
        let further = (1..network.gateways).map(|index| cluster.gateway_apart(index));
        let further_gateways = further.collect::<Result<_>>()?;
        let mut certificate = Command::new(&programs.load);
        run::run_beside(certificate.arg("certificate").arg(cluster.folder("")))?;
        Ok(Self {
            references: BTreeMap::new(),
            further_gateways,
            delay: None,
            cluster,
            network,
            load: programs.load.clone(),
            users: BTreeMap::new(),
            stored: BTreeMap::new(),
            log,
        })
    }

    pub(super) fn network(&self) -> Network {
        self.network
    }

    pub(super) fn wires(&self) -> &Wires {
        self.cluster.wires()
    }

    pub(super) fn gateways(&self) -> impl Iterator<Item = &roles::Server> {
        std::iter::once(&self.cluster.gateway).chain(&self.further_gateways)
    }

    /// All servers that run.
    pub(super) fn processes(&self) -> Vec<u32> {
        let all = self.cluster.servers().chain(&self.further_gateways);
        all.filter_map(roles::Server::process).collect()
    }

    /// Makes this the site of another case, and lifts its limits. False if the case needs a new site: it has other
    /// servers, or what the last case did could disturb it.
    pub(super) fn reuse(&mut self, network: Network) -> Result<bool> {
        let servers = |it: Network| (it.storage, it.gateways, it.read_cache);
        let is_harmless = match self.network.fault {
            None => true,
            Some(fault) => fault == Fault::Delay && network.fault == Some(fault),
        };
        // A hall's read caches would keep bytes of the last case.
        let has_hall = self.network.is_hall || network.is_hall;
        if servers(self.network) != servers(network) || !is_harmless || has_hall {
            return Ok(false);
        }
        for machine in 0..network.gateway_machines().end {
            self.wires().limit(machine, None)?;
        }
        self.network = network;
        Ok(self.is_idle()? && self.storage_traffic()?[1] < FULL)
    }

    /// Waits for the end of abandoned requests and of repairs. False if that takes long.
    pub(super) fn is_idle(&self) -> Result<bool> {
        let moved = || {
            self.storage_traffic()
                .map(|[sent, received]| sent + received)
        };
        for _ in 0..MOMENTS {
            let before = moved()?;
            std::thread::sleep(MOMENT);
            if moved()? - before < IDLE {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Bytes that the storage servers have sent and received.
    fn storage_traffic(&self) -> Result<[u64; 2]> {
        let traffic = self.wires().traffic()?;
        let add = |[sent, received]: [u64; 2], machine: usize| {
            [
                sent + traffic[machine].sent,
                received + traffic[machine].received,
            ]
        };
        Ok((0..self.network.storage).fold([0, 0], add))
    }

    /// Sets the rates of the links, and causes the network's fault.
    pub(super) fn limit(&mut self, mbit: u64) -> Result<()> {
        let network = self.network;
        let rate = |per_cent: Option<u64>| per_cent.map(|per_cent| mbit * per_cent / 100);
        for machine in 0..network.storage {
            self.wires().limit(machine, rate(network.storage_rate))?;
        }
        self.limit_gateways(Some(mbit))?;
        let last = network.storage - 1;
        match network.fault {
            Some(Fault::Lost) if network.is_hall => {
                self.further_gateways[last - 1].kill()?;
                self.cluster.storage[last].kill()
            }
            Some(Fault::Lost) => self.cluster.storage[last].kill(),
            Some(Fault::Silent) => self.wires().pull(last, true),
            Some(Fault::Slow) => {
                let tenth = rate(network.storage_rate).map(|rate| rate / 10);
                self.wires().limit(last, tenth)
            }
            Some(Fault::Delay) if self.delay.is_none() => {
                let mut relay = Command::new("python3");
                relay.args(["-c", DELAY, &DELAY_MS.to_string()]);
                for machine in 0..network.storage {
                    relay.args(self.wires().open_gap(machine)?);
                }
                self.delay = Some(Guarded::until_ready(&mut relay)?.0);
                Ok(())
            }
            Some(Fault::Delay) | None => Ok(()),
        }
    }

    /// Sets the rates of the gateways' links alone, or lifts them.
    pub(super) fn limit_gateways(&self, mbit: Option<u64>) -> Result<()> {
        let rate = mbit
            .zip(self.network.gateway_rate)
            .map(|(mbit, per_cent)| mbit * per_cent / 100);
        let mut machines = self.network.gateway_machines();
        machines.try_for_each(|machine| self.wires().limit(machine, rate))
    }

    /// Makes sure that a user exists, with a bucket that has so many objects of a length.
    pub(super) fn store(&mut self, user: &'static str, length: u64, objects: u64) -> Result<()> {
        if let Entry::Vacant(entry) = self.users.entry(user) {
            self.cluster.command(&["user", "add", user])?;
            entry.insert(self.cluster.credentials_of(user, "level 0")?);
            self.endpoint(user, 0)?.prepare(&self.load)?;
        }
        let from = self.stored.get(&(user, length)).copied().unwrap_or(0);
        if from < objects {
            let mut work = put(length, objects - from);
            work["put"]["from"] = from.into();
            sample::take(&self.load, &self.endpoint(user, 0)?, "http", 4, &work)?;
            self.stored.insert((user, length), objects);
        }
        Ok(())
    }

    /// The error says why the program refuses.
    pub(super) fn set_weight(&self, user: &str, weight: u64) -> Result<()> {
        let weight = weight.to_string();
        self.cluster
            .command(&["share", "set", "--user", user, "--weight", &weight])?;
        Ok(())
    }

    /// A gateway as a user reaches it.
    pub(super) fn endpoint(&self, user: &str, gateway: usize) -> Result<Server> {
        let gateway = self.gateways().nth(gateway).context("no such gateway")?;
        let key = self.users.get(user).context("no such user")?;
        let (address, id, secret) = (gateway.address("s3")?, &key.access_key, &key.secret_key);
        let mut server = Server::peer(&format!("{user}=http://{address},{id},{secret}"))?;
        server.bucket = user.into();
        Ok(server)
    }

    /// Gives a client a user's key, and the addresses of all gateways.
    pub(super) fn give_all_gateways(&self, user: &str, client: &mut Command) -> Result<()> {
        let mut urls = Vec::new();
        for gateway in self.gateways() {
            urls.push(format!("http://{}", gateway.address("s3")?));
        }
        self.endpoint(user, 0)?.give_key(client)?;
        client.env("STRONGROOM_ENDPOINTS", urls.join(","));
        Ok(())
    }

    /// Each gateway of a hall as a user reaches it over https.
    pub(super) fn secure_endpoints(&self, user: &str) -> Result<Vec<Server>> {
        let key = self.users.get(user).context("no such user")?;
        let (id, secret, ca) = (
            &key.access_key,
            &key.secret_key,
            self.folder("metadata-0/ca.pem"),
        );
        let endpoint = |gateway: &roles::Server| {
            let (host, port) = (
                gateway.address("s3")?.ip(),
                gateway.address("s3-tls")?.port(),
            );
            Server::peer(&format!(
                "{user}=https://{host}:{port},{id},{secret},{}",
                ca.display()
            ))
        };
        self.gateways().map(endpoint).collect()
    }

    /// A path inside the cluster's folder.
    pub(super) fn folder(&self, name: &str) -> PathBuf {
        self.cluster.folder(name)
    }

    /// Starts a reference server on each usable machine, and returns them.
    pub(super) fn references(&mut self) -> Result<Vec<&Server>> {
        let (wires, folder) = (self.cluster.wires(), self.cluster.folder(""));
        for machine in self.network.usable() {
            if let Entry::Vacant(entry) = self.references.entry(machine) {
                let (load, host) = (self.load.to_string_lossy(), wires.address_of(machine));
                let arguments = ["reference", &folder.to_string_lossy(), &host.to_string()];
                let there = wires.on(machine, &load, &arguments);
                entry.insert(Server::reference_by(
                    Command::new("ip").args(there),
                    &folder,
                )?);
            }
        }
        let usable = self.references.range(self.network.usable());
        Ok(usable.map(|(_, server)| server).collect())
    }

    /// Writes the metrics of the first gateway into a file.
    pub(super) fn keep_metrics(&self, file: &Path) -> Result<()> {
        let metrics = self.cluster.command(&["metrics"])?.stdout;
        fs::write(file, metrics).with_context(|| format!("writing {}", file.display()))
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        if let Some(kept) = &self.log
            && let Err(error) = fs::copy(self.cluster.log(), kept)
        {
            eprintln!("the log was not kept in {}: {error}", kept.display());
        }
    }
}
