//! A cluster with a process for each role: metadata servers, storage servers and a gateway. A test can kill each of
//! them.
//!
//! ```text
//! strongroom dev --disks 0 --metadata 3        DIR/metadata
//! strongroom storage   one for each server     DIR/storage-N, with its disks
//! strongroom gateway                           DIR/gateway
//! ```
//!
//! Ids, certificates, configurations, disks and groups are created as an operator does it. Storage servers have fixed
//! ports below those that the kernel assigns, so a restarted server keeps its address.

use crate::cable::Cable;
use crate::cluster::{Credentials, credentials_in, signal_terminate, wait_for_ready};
use crate::keeper::Keeper;
use crate::place;
use crate::status::{self, sum_in};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::{self, File, OpenOptions};
use std::io::{BufRead, BufReader, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{LazyLock, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

const STOPS_WITHIN: Duration = Duration::from_secs(30);

/// A server process of one role.
#[derive(Debug)]
pub struct Server {
    program: PathBuf,
    folder: PathBuf,
    log: PathBuf,
    arguments: Vec<String>,
    environment: BTreeMap<String, String>,
    running: Option<(Child, Keeper, JoinHandle<()>)>,
    printed: Vec<String>,
}

impl Server {
    /// A process that is not started yet. `log` must exist.
    pub fn new(program: &Path, folder: &Path, log: &Path, arguments: Vec<String>) -> Self {
        Self {
            program: program.to_owned(),
            folder: folder.to_owned(),
            log: log.to_owned(),
            arguments,
            environment: BTreeMap::new(),
            running: None,
            printed: Vec::new(),
        }
    }

    /// From the next start on, a storage server refuses gateways at its local socket, as one on another host would.
    #[must_use]
    pub fn under_another_user(mut self) -> Self {
        self.arguments
            .splice(..0, ["--user".to_owned(), text(&self.program)]);
        self.program = "unshare".into();
        self
    }

    /// Uses another program from the next start on.
    pub fn becomes(&mut self, program: &Path) {
        program.clone_into(&mut self.program);
    }

    /// Sets an environment variable, from the next start on.
    pub fn set(&mut self, variable: &str, value: &str) {
        let value = value.to_owned();
        self.environment.insert(variable.to_owned(), value);
    }

    /// Starts the process, and waits until it is ready.
    pub fn start(&mut self) -> Result<()> {
        let lines = self.spawn()?;
        let printed = wait_for_ready(&lines);
        self.printed =
            printed.with_context(|| format!("{:?}; see {}", self.arguments, self.log.display()))?;
        Ok(())
    }

    /// Starts the process without waiting. Returns the lines that it prints.
    pub fn spawn(&mut self) -> Result<mpsc::Receiver<String>> {
        assert!(self.running.is_none(), "it runs already");
        let mut command = Command::new(&self.program);
        command.args(&self.arguments).envs(&self.environment);
        command.stdin(Stdio::null());
        command.stdout(Stdio::piped());
        command.stderr(OpenOptions::new().append(true).open(&self.log)?);
        let mut child = command.spawn().context("starting strongroom")?;
        let keeper = Keeper::watch(child.id(), &self.folder)?;
        let stdout = child.stdout.take().context("no standard output")?;
        let (send, lines) = mpsc::channel();
        let mut log = OpenOptions::new().append(true).open(&self.log)?;
        let reader = std::thread::spawn(move || {
            for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                let _ = writeln!(log, "{line}");
                let _ = send.send(line);
            }
        });
        self.running = Some((child, keeper, reader));
        Ok(lines)
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// The process id, while it runs.
    pub fn process(&self) -> Option<u32> {
        self.running.as_ref().map(|(child, ..)| child.id())
    }

    /// Kills the process if it runs. For destructors, which cannot report errors.
    pub(crate) fn end_at_once(&mut self) {
        if self.running.is_some() {
            let _ = self.kill();
        }
    }

    /// Kills the process with SIGKILL.
    pub fn kill(&mut self) -> Result<()> {
        self.end(|child| Ok(child.kill()?))
    }

    /// Stops the process with SIGTERM. It must end without an error.
    pub fn stop(&mut self) -> Result<()> {
        self.end(|child| signal_terminate(child.id()))
    }

    fn end(&mut self, ask: impl FnOnce(&mut Child) -> Result<()>) -> Result<()> {
        let (mut child, keeper, reader) = self.running.take().context("it does not run")?;
        ask(&mut child)?;
        let asked = Instant::now();
        let late = loop {
            if child.try_wait()?.is_some() {
                break false;
            }
            if asked.elapsed() > STOPS_WITHIN {
                child.kill()?;
                child.wait()?;
                break true;
            }
            std::thread::sleep(Duration::from_millis(5));
        };
        keeper.dismiss()?;
        reader
            .join()
            .ok()
            .context("the reader of the log panicked")?;
        ensure!(!late, "{:?} did not stop in time", self.arguments);
        Ok(())
    }

    /// One of the addresses that the process has printed.
    pub fn address(&self, name: &str) -> Result<SocketAddr> {
        let fields = self.printed.iter().map(|line| line.split_whitespace());
        let mut urls = fields.filter_map(|mut fields| {
            (fields.next() == Some(name))
                .then(|| fields.next())
                .flatten()
        });
        let url = urls
            .next()
            .with_context(|| format!("no {name} in {:?}", self.printed))?;
        let (_, address) = url.split_once("://").context("a URL")?;
        Ok(address.parse()?)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // The keeper cleans up what is left.
        self.end_at_once();
    }
}

/// A cluster with a process for each role.
#[derive(Debug)]
pub struct Processes {
    program: PathBuf,
    folder: PathBuf,
    log: PathBuf,
    /// The addresses of the storage servers, as lines of a configuration.
    listening: String,
    /// The ids of the storage servers.
    pub nodes: Vec<u64>,
    /// The network cables of the storage servers.
    pub cables: Vec<Cable>,
    /// The process of all metadata servers.
    pub metadata: Server,
    pub storage: Vec<Server>,
    pub gateway: Server,
}

impl Processes {
    /// Starts a cluster with a storage server with one disk for each shard of the profile `data + parity`.
    pub fn start(name: &str, data: u8, parity: u8) -> Result<Self> {
        Self::start_program(place::program()?, name, data, parity)
    }

    /// The same with another program than the one of this build.
    pub fn start_program(program: PathBuf, name: &str, data: u8, parity: u8) -> Result<Self> {
        let scratch = place::scratch()?;
        let folder = scratch.join(format!("{name}-{}", std::process::id()));
        let log = scratch.join(format!("{name}.log"));
        ensure!(!folder.exists(), "two clusters under one name");
        fs::create_dir_all(&folder)?;
        File::create(&log)?;
        let at = folder.join("metadata");
        let profile = format!("{data}+{parity}");
        let first = free_ports(3)?.to_string();
        let arguments = [
            "dev",
            "--disks",
            "0",
            "--metadata",
            "3",
            "--profile",
            &profile,
            "--data",
            &text(&at),
            "--metadata-listen",
            &first,
            "--admin",
            "127.0.0.1:0",
        ];
        let arguments = arguments.map(str::to_owned).to_vec();
        let mut metadata = Server::new(&program, &at, &log, arguments);
        metadata.start()?;
        let mut cluster = Self {
            gateway: Server::new(&program, &folder.join("gateway"), &log, Vec::new()),
            program,
            folder,
            log,
            metadata,
            storage: Vec::new(),
            listening: String::new(),
            nodes: Vec::new(),
            cables: Vec::new(),
        };
        cluster.make(usize::from(data + parity))?;
        Ok(cluster)
    }

    /// Restarts the storage servers so that the gateway reaches them only by their cables.
    pub fn use_only_cables(&mut self) -> Result<()> {
        for (index, mut server) in std::mem::take(&mut self.storage).into_iter().enumerate() {
            server.stop()?;
            self.storage.push(server.under_another_user());
            self.start_storage(index)?;
        }
        self.gateway.stop()?;
        self.start_gateway()
    }

    fn make(&mut self, nodes: usize) -> Result<()> {
        let ports: Vec<SocketAddr> = (0..nodes).map(|_| free_ports(1)).collect::<Result<_>>()?;
        let ids: Vec<u64> = (0..nodes).map(|_| self.add_node()).collect::<Result<_>>()?;
        self.nodes.clone_from(&ids);
        self.cables = ports.iter().map(|_| Cable::default()).collect();
        self.listening = "[storage]\n".to_owned();
        for ((id, port), cable) in ids.iter().zip(&ports).zip(&self.cables) {
            let address = cable.to(*port)?;
            writeln!(self.listening, "{id} = \"{address}\"")?;
        }
        for (index, (id, port)) in ids.iter().zip(&ports).enumerate() {
            let folder = self.folder.join(storage(index));
            fs::create_dir_all(&folder)?;
            let disk = self.disk(index);
            fs::create_dir_all(&disk)?;
            let keys =
                format!("listen = \"{port}\"\ndisks = [{disk:?}]\nlook_through_seconds = 5\n");
            let certificate = self.certificate("storage", *id)?;
            let cable = Some(&self.cables[index]);
            let config = self.configure(&folder, &certificate, &keys, cable)?;
            place::run(
                &self.program,
                &["storage", "--config", &config, "--admit-disks"],
            )?;
            let server = self.further(&folder, &["storage", "--config", &config]);
            self.storage.push(server);
            self.start_storage(index)?;
        }
        self.command(&["group", "create"])?;
        let certificate = self.certificate("gateway", self.add_node()?)?;
        self.gateway = self.further_gateway("gateway", &certificate)?;
        self.start_gateway()
    }

    /// Starts the gateway, and lets commands find it.
    pub fn start_gateway(&mut self) -> Result<()> {
        self.gateway.start()?;
        self.profile(&self.folder.join("gateway"), &self.gateway)
    }

    /// Starts a storage server on its existing data.
    pub fn start_storage(&mut self, index: usize) -> Result<()> {
        self.storage[index].start()?;
        self.profile(&self.folder.join(storage(index)), &self.storage[index])
    }

    /// The folder of a storage server's disk.
    pub fn disk(&self, index: usize) -> PathBuf {
        self.folder.join(storage(index)).join("disk")
    }

    /// Registers a server. Returns its id.
    pub fn add_node(&self) -> Result<u64> {
        let output = self.command(&["node", "add"])?;
        Ok(String::from_utf8(output.stdout)?.trim().parse()?)
    }

    /// Creates a certificate of this cluster. Returns the path of its file.
    pub fn certificate(&self, role: &str, id: u64) -> Result<PathBuf> {
        let data = self.folder.join("metadata");
        let file = self.folder.join(format!("{role}-{id}.pem"));
        let (data, out) = (text(&data), text(&file));
        let id = id.to_string();
        place::run(
            &self.program,
            &[
                "certificate",
                "--data",
                &data,
                "--role",
                role,
                "--node",
                &id,
                "--name",
                "127.0.0.1",
                "--out",
                &out,
            ],
        )?;
        Ok(file)
    }

    /// A gateway with this certificate. It is not started yet.
    pub fn further_gateway(&self, name: &str, certificate: &Path) -> Result<Server> {
        let folder = self.folder.join(name);
        fs::create_dir_all(&folder)?;
        let keys = "s3 = \"127.0.0.1:0\"\n";
        let config = self.configure(&folder, certificate, keys, None)?;
        Ok(self.further(&folder, &["gateway", "--config", &config]))
    }

    /// Writes a process's configuration into its folder, and returns the path. If the process has a cable, all
    /// addresses in it lead through the cable.
    fn configure(
        &self,
        folder: &Path,
        certificate: &Path,
        keys: &str,
        cable: Option<&Cable>,
    ) -> Result<String> {
        let data = self.folder.join("metadata");
        let ca = data.join("ca.pem");
        let metadata = fs::read_to_string(data.join("metadata.toml"))?;
        let mut others = format!("{metadata}\n{}", self.listening);
        if let Some(cable) = cable {
            others = through(cable, &others)?;
        }
        let config = format!(
            "{keys}admin = \"127.0.0.1:0\"\ncertificate = {certificate:?}\nca = {ca:?}\n{others}"
        );
        let path = folder.join("config.toml");
        fs::write(&path, config)?;
        Ok(text(&path))
    }

    fn further(&self, folder: &Path, arguments: &[&str]) -> Server {
        let arguments = arguments.iter().map(|&argument| argument.into()).collect();
        Server::new(&self.program, folder, &self.log, arguments)
    }

    /// Writes a profile with the admin address of a process.
    fn profile(&self, folder: &Path, server: &Server) -> Result<()> {
        let data = self.folder.join("metadata");
        let (ca, operator) = (data.join("ca.pem"), data.join("tls/operator.pem"));
        let admin = server.address("admin")?;
        let profile = format!("admin = \"{admin}\"\nca = {ca:?}\noperator = {operator:?}\n");
        Ok(fs::write(folder.join("profile.toml"), profile)?)
    }

    /// Runs a command on the process of the metadata servers; it must succeed.
    pub fn command(&self, arguments: &[&str]) -> Result<Output> {
        self.command_at("metadata", arguments)
    }

    fn command_at(&self, process: &str, arguments: &[&str]) -> Result<Output> {
        let output = self.output_at(process, arguments)?;
        ensure!(output.status.success(), "{arguments:?}: {output:?}");
        Ok(output)
    }

    fn output_at(&self, process: &str, arguments: &[&str]) -> Result<Output> {
        let profile = text(&self.folder.join(process).join("profile.toml"));
        place::output(
            &self.program,
            &[arguments, &["--cluster", &profile]].concat(),
        )
    }

    /// The status of the cluster, from the gateway.
    pub fn status(&self) -> Result<Value> {
        self.status_at("gateway")
    }

    /// The status of a storage server.
    pub fn storage_status(&self, index: usize) -> Result<Value> {
        self.status_at(&storage(index))
    }

    fn status_at(&self, process: &str) -> Result<Value> {
        status::read(&self.output_at(process, &["status", "--json"])?)
    }

    /// Number of disks that serve, from the gateway.
    pub fn serving(&self) -> Result<usize> {
        let status = self.status()?;
        let disks = status["disks"].as_array().context("no disks")?;
        let serving = disks.iter().filter(|disk| disk["state"] == "Serving");
        Ok(serving.count())
    }

    /// Runs a command on the gateway, which may refuse it.
    pub fn gateway_command(&self, arguments: &[&str]) -> Result<Output> {
        self.output_at("gateway", arguments)
    }

    /// Runs a command on a storage server; it must succeed.
    pub fn storage_command(&self, index: usize, arguments: &[&str]) -> Result<Output> {
        self.command_at(&storage(index), arguments)
    }

    /// A metric of a storage server: the sum over its labels.
    pub fn storage_metric(&self, index: usize, name: &str) -> Result<f64> {
        let output = self.storage_command(index, &["metrics"])?;
        sum_in(output.stdout, name)
    }

    /// The ids of a storage server's disks.
    pub fn disks_of(&self, index: usize) -> Result<Vec<u64>> {
        let output = self.storage_command(index, &["disk", "ls", "--json"])?;
        let disks: Vec<Value> = serde_json::from_slice(&output.stdout)?;
        let home = self.folder.join(storage(index));
        let is_own = |disk: &&Value| {
            disk["folder"]
                .as_str()
                .is_some_and(|folder| Path::new(folder).starts_with(&home))
        };
        let ids = disks
            .iter()
            .filter(is_own)
            .map(|disk| disk["disk"].as_u64());
        ids.collect::<Option<_>>().context("disks without ids")
    }

    /// Number of shards that must be repaired.
    pub fn missing(&self) -> Result<u64> {
        let status = self.status()?;
        let repairs = status["health"]["repairs"]
            .as_array()
            .context("no health")?;
        Ok(repairs
            .iter()
            .filter_map(|one| one["shards"].as_u64())
            .sum())
    }

    /// The first access key.
    pub fn credentials(&self) -> Result<Credentials> {
        credentials_in(&self.folder.join("metadata"))
    }
}

/// The addresses of servers, as they are reached through a cable.
fn through(cable: &Cable, servers: &str) -> Result<String> {
    let mut text = String::new();
    for line in servers.lines() {
        match line.split_once(" = ") {
            Some((id, address)) => {
                let address = cable.to(address.trim_matches('"').parse()?)?;
                writeln!(text, "{id} = \"{address}\"")?;
            }
            None => writeln!(text, "{line}")?,
        }
    }
    Ok(text)
}

fn storage(index: usize) -> String {
    format!("storage-{index}")
}

pub(crate) fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

impl Drop for Processes {
    fn drop(&mut self) {
        for server in self
            .storage
            .iter_mut()
            .chain([&mut self.gateway, &mut self.metadata])
        {
            server.end_at_once();
        }
        place::leave(&self.folder, &self.log);
    }
}

/// The first of so many consecutive free ports, below those that the kernel assigns. A process hands out all ports in
/// turn: a port also looks free while the server of another test has not started yet, or is down.
pub fn free_ports(count: u16) -> Result<SocketAddr> {
    static NEXT: LazyLock<AtomicU64> = LazyLock::new(|| {
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        AtomicU64::new(now.subsec_nanos().into())
    });
    for _ in 0..1000 {
        let next = NEXT.fetch_add(count.into(), Ordering::Relaxed);
        let first = 15_000 + u16::try_from(next % 15_000)?;
        let at = |up| SocketAddr::from((Ipv4Addr::LOCALHOST, first + up));
        let taken: std::io::Result<Vec<TcpListener>> =
            (0..count).map(|up| TcpListener::bind(at(up))).collect();
        if taken.is_ok() {
            return Ok(at(0));
        }
    }
    anyhow::bail!("no free ports")
}
