//! A cluster that is created as an operator does it: `init`, then a token for each server that joins.
//!
//! ```text
//! strongroom init, metadata          DIR/metadata-0, the first
//! token, join, metadata, add         DIR/metadata-N
//! token, join, storage               DIR/storage-N, with its disks
//! token, join, gateway               DIR/gateway
//! ```
//!
//! Every server is a process of its own, which a test can kill, stop or freeze. The ports are below those that the
//! kernel assigns, so a restarted server keeps its address.

mod layout;

pub use layout::Layout;

use crate::clock::Clock;
use crate::cluster::{Credentials, signal};
use crate::mount::Mount;
use crate::place;
use crate::roles::{Server, free_ports, text};
use crate::status::sum_in;
use crate::wires::Wires;
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Output;

/// A cluster of server processes.
#[derive(Debug)]
pub struct Joined {
    program: PathBuf,
    folder: PathBuf,
    log: PathBuf,
    /// The folder of the metadata server whose operator certificate the commands use.
    first: PathBuf,
    /// The metadata servers with their ids.
    pub metadata: Vec<(u64, Server)>,
    pub storage: Vec<Server>,
    pub gateway: Server,
    /// The environment of the metadata servers.
    machines: Machines,
    /// The network of the servers that have a machine of their own.
    wires: Option<Wires>,
    /// Their clocks, if these can be set.
    clocks: Vec<Clock>,
    /// The file systems of their logs, if these can be filled.
    logs: Vec<Mount>,
    /// Number of disks of each storage server.
    disks: usize,
    /// Further lines of each gateway's configuration.
    gateway_keys: Vec<String>,
    gateways_beside_disks: bool,
    has_one_near_storage: bool,
    without_recovery_key: bool,
}

/// The environment of a cluster's metadata servers.
#[derive(Clone, Copy, Debug, Default)]
pub struct Machines {
    /// Each server has a machine of its own, whose wire can be pulled.
    pub apart: bool,
    /// Each server has a clock that can be set.
    pub clocks: bool,
    /// Each log has a file system of so many MiB, which can be filled.
    pub log_mib: Option<u64>,
    /// Further lines of their configurations.
    pub keys: &'static [&'static str],
}

impl Joined {
    /// Starts a cluster with so many metadata servers, and with a storage server with one disk for each shard of the
    /// profile `data + parity`.
    pub fn start(name: &str, metadata: usize, data: u8, parity: u8) -> Result<Self> {
        Self::start_on(name, Machines::default(), metadata, data, parity)
    }

    /// The same with the program of an earlier build.
    pub fn start_older(name: &str, metadata: usize, data: u8, parity: u8) -> Result<Self> {
        Self::start_of(
            place::older()?,
            name,
            Machines::default(),
            metadata,
            data,
            parity,
        )
    }

    /// A small cluster that has no recovery key, like one that was upgraded.
    pub fn start_without_recovery_key(name: &str) -> Result<Self> {
        let mut cluster = Self::begin(place::program()?, name, Machines::default())?;
        cluster.without_recovery_key = true;
        cluster.complete(1, 2, "1+1")
    }

    /// From now on, commands and joining servers use this program.
    pub fn commands_become(&mut self, program: &Path) {
        program.clone_into(&mut self.program);
    }

    /// Restarts a metadata server with the program of this build or of the earlier one.
    pub fn restart_as(&mut self, at: usize, program: &Path) -> Result<()> {
        let (_, server) = &mut self.metadata[at];
        server.stop()?;
        server.becomes(program);
        server.start()
    }

    /// The same, with metadata servers in the given environment.
    pub fn start_on(
        name: &str,
        machines: Machines,
        metadata: usize,
        data: u8,
        parity: u8,
    ) -> Result<Self> {
        Self::start_of(place::program()?, name, machines, metadata, data, parity)
    }

    /// The same, with a number of storage servers and a number of disks for each.
    pub fn start_over(
        name: &str,
        (storage, disks): (usize, usize),
        metadata: usize,
        data: u8,
        parity: u8,
    ) -> Result<Self> {
        let program = place::program()?;
        let mut cluster = Self::begin(program, name, Machines::default())?;
        cluster.disks = disks;
        cluster.complete(metadata, storage, &format!("{data}+{parity}"))
    }

    /// A cluster of this program with one server of each role, and six disks.
    pub fn start_program(program: PathBuf, name: &str, machines: Machines) -> Result<Self> {
        Self::start_shaped(program, name, machines, 6, "4+2")
    }

    /// The same with any number of disks and any profile.
    pub fn start_shaped(
        program: PathBuf,
        name: &str,
        machines: Machines,
        disks: usize,
        profile: &str,
    ) -> Result<Self> {
        let mut cluster = Self::begin(program, name, machines)?;
        cluster.disks = disks;
        cluster.complete(1, 1, profile)
    }

    fn start_of(
        program: PathBuf,
        name: &str,
        machines: Machines,
        metadata: usize,
        data: u8,
        parity: u8,
    ) -> Result<Self> {
        let cluster = Self::begin(program, name, machines)?;
        let storage = usize::from(data + parity);
        cluster.complete(metadata, storage, &format!("{data}+{parity}"))
    }

    /// A cluster without servers.
    fn begin(program: PathBuf, name: &str, machines: Machines) -> Result<Self> {
        let scratch = place::scratch()?;
        let folder = scratch.join(format!("{name}-{}", std::process::id()));
        let log = scratch.join(format!("{name}.log"));
        ensure!(!folder.exists(), "two clusters under one name");
        fs::create_dir_all(&folder)?;
        File::create(&log)?;
        let gateway = Server::new(&program, &folder.join("gateway"), &log, Vec::new());
        Ok(Self {
            program,
            first: folder.join("metadata-0"),
            folder,
            log,
            metadata: Vec::new(),
            storage: Vec::new(),
            gateway,
            machines,
            wires: machines.apart.then(|| Wires::new(name)).transpose()?,
            clocks: Vec::new(),
            logs: Vec::new(),
            disks: 1,
            gateway_keys: Vec::new(),
            gateways_beside_disks: false,
            has_one_near_storage: false,
            without_recovery_key: false,
        })
    }

    fn complete(mut self, metadata: usize, storage: usize, profile: &str) -> Result<Self> {
        self.init(profile)?;
        if self.machines.keys.contains(&"audit = false") {
            // `init` has turned it on, and a file cannot turn it off.
            let off = ["settings", "set", "audit", "false"];
            let second = self.operator_made_in(&self.first)?;
            self.command(&off)?;
            self.offline(&[&off[..], &["--cluster", &second]].concat())?;
        }
        for _ in 1..metadata {
            let joined = self.join_metadata()?;
            self.command(&["metadata", "add", &joined.to_string()])?;
        }
        for _ in 0..storage {
            self.join_storage()?;
        }
        self.command(&["group", "create"])?;
        self.join_gateway()?;
        Ok(self)
    }

    fn init(&mut self, profile: &str) -> Result<()> {
        let home = self.first.clone();
        let listen = self.listen()?;
        let data = text(&home);
        let mut arguments = vec![
            "init",
            "--data",
            &data,
            "--listen",
            &listen,
            "--admin",
            ANY,
            "--profile",
            profile,
        ];
        // 0.5.0 makes no recovery key.
        let key = text(&self.first_recovery_key());
        let help = place::run(&self.program, &["init", "--help"])?.stdout;
        if String::from_utf8_lossy(&help).contains("--recovery-key") {
            arguments.extend(match self.without_recovery_key {
                true => vec!["--recovery-key-later"],
                false => vec!["--recovery-key", &key],
            });
        }
        // The first server listens there when it creates the cluster.
        match self.wires.as_ref().filter(|_| self.machines.apart) {
            None => drop(place::run(&self.program, &arguments)?),
            Some(wires) => {
                let there = wires.on(0, &text(&self.program), &arguments);
                let there: Vec<&str> = there.iter().map(String::as_str).collect();
                place::run(Path::new("ip"), &there)?;
            }
        }
        self.run_metadata(1, &home)
    }

    /// Starts a metadata server whose folder exists.
    fn run_metadata(&mut self, id: u64, home: &Path) -> Result<()> {
        let mut server = self.metadata_server(home);
        let name = format!("metadata-{}", self.metadata.len());
        for key in self.machines.keys {
            self.configure(&name, "metadata", key)?;
        }
        if self.machines.clocks {
            let clock = Clock::new(&home.join("clock"))?;
            clock.set_on(&mut server)?;
            self.clocks.push(clock);
        }
        if let Some(mib) = self.machines.log_mib {
            self.logs.push(Mount::over(&home.join("log"), mib << 20)?);
        }
        server.start()?;
        self.metadata.push((id, server));
        Ok(())
    }

    /// Creates a token for a server, and returns the path of its file.
    pub fn token(&self, role: &str) -> Result<String> {
        self.token_for(&["--role", role])
    }

    fn token_for(&self, what: &[&str]) -> Result<String> {
        let file = self.folder.join("token");
        let out = text(&file);
        self.command(&[&["token", "create", "--out", &out], what].concat())?;
        Ok(fs::read_to_string(file)?)
    }

    /// Starts a further metadata server, which does not vote yet. Returns its id.
    pub fn join_metadata(&mut self) -> Result<u64> {
        // The folders of lost servers still exist.
        let homes = (self.metadata.len()..).map(|at| self.folder.join(format!("metadata-{at}")));
        let home = homes.into_iter().find(|home| !home.exists());
        let home = home.context("they are without end")?;
        let listen = self.listen()?;
        let id = self.join(&home, &self.token("metadata")?, &["--listen", &listen])?;
        self.run_metadata(id, &home)?;
        Ok(id)
    }

    /// Replaces all metadata servers by one that starts from a backup, with the option that names the kept keys, and the
    /// notes of the storage servers. The other servers get its address.
    pub fn restore(&mut self, backup: &Path, kept: [&str; 2]) -> Result<u64> {
        self.end_metadata();
        let mut noted = Vec::new();
        for server in &self.storage {
            for entry in fs::read_dir(server.folder())? {
                noted.push(text(&entry?.path()));
            }
        }
        noted.retain(|file| file.ends_with(".table"));
        let mut noted: Vec<&str> = noted.iter().map(String::as_str).collect();
        let option = match noted.is_empty() {
            true => "--no-group-table",
            false => "--group-table",
        };
        noted.insert(0, option);
        // In a cluster that is seconds old, this file may not exist yet.
        let all = if noted.len() == 1 {
            &["--let-all-in"][..]
        } else {
            &[]
        };
        let source = ["--backup", &text(backup), kept[0], kept[1]];
        self.restore_from(&[&source[..], all, &noted].concat())
    }

    fn end_metadata(&mut self) {
        for (_, mut server) in self.metadata.drain(..) {
            server.end_at_once();
        }
    }

    /// The same with the options that name the state and the keys.
    pub fn restore_from(&mut self, source: &[&str]) -> Result<u64> {
        self.end_metadata();
        self.first = self.folder.join("metadata-restored");
        let (home, listen) = (self.first.clone(), self.listen()?);
        let at = ["--data", &text(&home), "--listen", &listen, "--admin", ANY];
        let restore = [&["metadata", "restore"][..], &at, source].concat();
        let output = place::run(&self.program, &restore)?;
        let message = String::from_utf8(output.stdout)?;
        ensure!(message.contains("\naccess "), "who is let in? {message}");
        fs::write(self.folder.join("restore.out"), &message)?;
        let id = message.lines().find_map(|line| line.strip_prefix("server"));
        let id: u64 = id.context("it says no id")?.trim().parse()?;
        let mut server = self.metadata_server(&home);
        server.start()?;
        self.metadata.push((id, server));

        let place = format!("{id} = \"{listen}\"");
        for server in &mut self.storage {
            tell_metadata(server, "storage", &place)?;
            server.end_at_once();
            server.start()?;
        }
        tell_metadata(&self.gateway, "gateway", &place)?;
        self.gateway.end_at_once();
        self.gateway.start()?;
        self.find_gateway().map(|()| id)
    }

    /// Starts a further storage server with its disks.
    pub fn join_storage(&mut self) -> Result<()> {
        let home = self.folder.join(format!("storage-{}", self.storage.len()));
        let more = 1..self.disks;
        let more = more.map(|disk| format!("disk-{disk}"));
        let disks = std::iter::once("disk".to_owned()).chain(more);
        let disks: Vec<String> = disks.map(|disk| text(&home.join(disk))).collect();
        disks.iter().try_for_each(fs::create_dir_all)?;
        let machine = self.data_machine(self.storage.len());
        let listen = format!("{}:{}", self.host(machine), free_ports(1)?.port());
        let further = ["--listen", &listen, "--disks", &disks.join(",")];
        self.join_on(machine, &home, &self.token("storage")?, &further)?;
        let config = text(&home.join("storage.toml"));
        place::run(
            &self.program,
            &["storage", "--config", &config, "--admit-disks"],
        )?;
        let mut server = self.server(machine, &home, "storage");
        server.start()?;
        self.storage.push(server);
        Ok(())
    }

    fn join_gateway(&mut self) -> Result<()> {
        let machine = self.gateway_machine(0);
        self.gateway = self.gateway_at(machine, "gateway", &self.token("gateway")?)?;
        self.find_gateway()?;
        self.command(&["user", "add", "steward"])?;
        Ok(())
    }

    /// Starts a further gateway.
    pub fn further_gateway(&self) -> Result<Server> {
        self.gateway_named("gateway-further")
    }

    /// The same with a folder of that name.
    pub fn gateway_named(&self, name: &str) -> Result<Server> {
        self.gateway_at(None, name, &self.token("gateway")?)
    }

    /// Starts a gateway that gets keys up to a label, in the folder `gateway-bound`.
    pub fn bound_gateway(&self, label: &str) -> Result<Server> {
        let token = self.token_for(&["--role", "gateway", "--label", label])?;
        self.gateway_at(None, "gateway-bound", &token)
    }

    fn gateway_at(&self, machine: Option<usize>, name: &str, token: &str) -> Result<Server> {
        let (home, s3) = (self.folder.join(name), format!("{}:0", self.host(machine)));
        self.join_on(machine, &home, token, &["--s3", &s3])?;
        for key in &self.gateway_keys {
            self.configure(name, "gateway", key)?;
        }
        let mut gateway = self.server(machine, &home, "gateway");
        gateway.start()?;
        Ok(gateway)
    }

    /// Restarts the gateway, which then also serves https at its address `s3-tls`.
    pub fn serve_tls(&mut self) -> Result<()> {
        self.gateway.stop()?;
        self.gateway.set("STRONGROOM_S3_TLS", ANY);
        self.gateway.start()?;
        self.find_gateway()
    }

    /// Writes the gateway's current admin address into the operator's profile.
    pub fn find_gateway(&self) -> Result<()> {
        let profile = self.profile_of(&self.gateway)?;
        Ok(fs::write(self.profile(), profile)?)
    }

    /// A profile with a server's own admin address.
    fn profile_of(&self, server: &Server) -> Result<String> {
        let admin = server.address("admin")?;
        let profile = fs::read_to_string(self.profile())?;
        let others = profile.lines().filter(|line| !line.starts_with("admin"));
        let others: Vec<&str> = others.collect();
        Ok(format!("admin = \"{admin}\"\n{}\n", others.join("\n")))
    }

    /// Joins with a token. Returns the id.
    pub fn join(&self, home: &Path, token: &str, further: &[&str]) -> Result<u64> {
        self.join_on(None, home, token, further)
    }

    fn join_on(
        &self,
        machine: Option<usize>,
        home: &Path,
        token: &str,
        further: &[&str],
    ) -> Result<u64> {
        let (data, admin) = (text(home), format!("{}:0", self.host(machine)));
        let arguments = ["join", "--token", token, "--data", &data, "--admin", &admin];
        let output = place::run(&self.program, &[&arguments, further].concat())?;
        let message = String::from_utf8(output.stdout)?;
        let first = message.lines().next().context("it says nothing")?;
        let id = first.split_whitespace().last().context("it says no id")?;
        Ok(id.parse()?)
    }

    /// The address of the next metadata server: on a new machine, if each has its own.
    fn listen(&mut self) -> Result<String> {
        match &mut self.wires {
            None => Ok(free_ports(1)?.to_string()),
            Some(wires) if self.machines.apart => Ok(format!("{}:9011", wires.add()?.1)),
            Some(wires) => Ok(format!("{}:{}", wires.own_address(), free_ports(1)?.port())),
        }
    }

    fn metadata_server(&self, home: &Path) -> Server {
        let machine = self.machines.apart.then_some(self.metadata.len());
        self.server(machine, home, "metadata")
    }

    fn server(&self, machine: Option<usize>, home: &Path, role: &str) -> Server {
        let config = text(&home.join(format!("{role}.toml")));
        let arguments = [role, "--config", &config];
        let Some(machine) = machine else {
            let arguments = arguments.map(str::to_owned).to_vec();
            let server = Server::new(&self.program, home, &self.log, arguments);
            if self.has_one_near_storage && role == "storage" && !self.storage.is_empty() {
                return server.under_another_user();
            }
            return server;
        };
        let there = self.wires().on(machine, &text(&self.program), &arguments);
        Server::new(Path::new("ip"), home, &self.log, there)
    }

    /// The first access key.
    pub fn credentials(&self) -> Result<Credentials> {
        self.add_key(&["steward"])
    }

    /// A new access key of a user, at a label.
    pub fn credentials_of(&self, user: &str, label: &str) -> Result<Credentials> {
        self.add_key(&[user, "--label", label])
    }

    fn add_key(&self, arguments: &[&str]) -> Result<Credentials> {
        let output = self.command(&[&["key", "add", "--json"], arguments].concat())?;
        let made: Value = serde_json::from_slice(&output.stdout)?;
        let field = |name: &str| {
            made.pointer(name)
                .and_then(Value::as_str)
                .map(str::to_owned)
        };
        let (access, secret) = (field("/id"), field("/secret"));
        Ok(Credentials {
            access_key: access.with_context(|| format!("no id in {made}"))?,
            secret_key: secret.context("no secret")?,
        })
    }

    /// Number of lines in all logs that contain a text.
    pub fn log_lines(&self, what: &str) -> Result<usize> {
        let log = fs::read_to_string(&self.log)?;
        Ok(log.lines().filter(|line| line.contains(what)).count())
    }

    /// Adds a line to a server's configuration, before all tables.
    pub fn configure(&self, server: &str, role: &str, line: &str) -> Result<()> {
        let file = self.folder.join(server).join(format!("{role}.toml"));
        let text = fs::read_to_string(&file)?;
        Ok(fs::write(file, format!("{line}\n{text}"))?)
    }

    /// The file of the recovery key that `init` has made.
    pub fn first_recovery_key(&self) -> PathBuf {
        self.folder.join("first-recovery.key")
    }

    /// A folder inside the cluster's folder.
    pub fn folder(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    fn profile(&self) -> PathBuf {
        self.first.join("profile.toml")
    }

    /// The profile of another operator, whose certificate is made with the files of the metadata server in `home`.
    pub fn operator_made_in(&self, home: &Path) -> Result<String> {
        let [data, out, theirs] =
            ["", "operator-9.pem", "profile-9.toml"].map(|name| text(&home.join(name)));
        self.offline(&[
            "certificate",
            "--role",
            "operator",
            "--node",
            "9",
            "--data",
            &data,
            "--out",
            &out,
        ])?;
        let profile = fs::read_to_string(self.folder("metadata-0").join("profile.toml"))?;
        let lines = profile.lines().map(|line| match line {
            own if own.starts_with("operator") => format!("operator = {out:?}"),
            other => other.to_owned(),
        });
        fs::write(&theirs, lines.collect::<Vec<_>>().join("\n"))?;
        Ok(theirs)
    }

    /// The metadata servers, as their leader sees them.
    pub fn members(&self) -> Result<Vec<Value>> {
        let output = self.command(&["metadata", "status", "--json"])?;
        Ok(serde_json::from_slice(&output.stdout)?)
    }

    /// The leader's index in `metadata`.
    pub fn leader(&self) -> Result<usize> {
        let members = self.members()?;
        let leader = members.iter().find(|member| member["leader"] == true);
        let leader = leader.context("nobody leads")?["node"].as_u64();
        let at = self.metadata.iter().position(|(id, _)| Some(*id) == leader);
        at.context("a stranger leads")
    }

    /// A metric of a metadata server: the sum over its labels.
    pub fn metadata_metric(&self, at: usize, name: &str) -> Result<f64> {
        let output = self.command_at(&self.metadata[at].1, &["metrics"])?;
        sum_in(output.stdout, name)
    }

    /// The processor time of all servers so far.
    pub fn processor_seconds(&self) -> Result<f64> {
        let seconds = |server| {
            sum_in(
                self.command_at(server, &["metrics"])?.stdout,
                "process_cpu_seconds_total",
            )
        };
        self.servers().map(seconds).sum()
    }

    /// Runs a command with the profile of a storage server; it must succeed.
    pub fn storage_command(&self, at: usize, arguments: &[&str]) -> Result<Output> {
        self.command_at(&self.storage[at], arguments)
    }

    /// Runs a command with the admin address of one server in its profile; it must succeed.
    pub fn command_at(&self, server: &Server, arguments: &[&str]) -> Result<Output> {
        let own = self.folder.join("asked.toml");
        fs::write(&own, self.profile_of(server)?)?;
        let profile = text(&own);
        place::run(
            &self.program,
            &[arguments, &["--cluster", &profile]].concat(),
        )
    }

    /// Adds a folder for a disk to a storage server, from its next start on.
    pub fn add_folder(&self, at: usize, folder: &Path) -> Result<()> {
        let file = self.folder.join(format!("storage-{at}/storage.toml"));
        let config = fs::read_to_string(&file)?;
        let more = format!("disks = [{:?}, ", text(folder));
        ensure!(config.contains("disks = ["), "{config}");
        Ok(fs::write(file, config.replacen("disks = [", &more, 1))?)
    }

    /// Freezes a metadata server, or lets it continue. Its sockets stay open.
    pub fn freeze(&self, at: usize, frozen: bool) -> Result<()> {
        let process = self.metadata[at].1.process().context("it does not run")?;
        signal(process, if frozen { "STOP" } else { "CONT" })
    }

    /// The network. Some servers must have a machine of their own.
    pub fn wires(&self) -> &Wires {
        self.wires.as_ref().expect("machines of their own")
    }

    /// The clock of a metadata server. It must have one of its own.
    pub fn clock(&self, at: usize) -> &Clock {
        &self.clocks[at]
    }

    /// The file system of a metadata server's log. It must have one of its own.
    pub fn log_disk(&self, at: usize) -> &Mount {
        &self.logs[at]
    }

    /// Runs an operator's command; it must succeed.
    pub fn command(&self, arguments: &[&str]) -> Result<Output> {
        let output = self.attempt(arguments)?;
        ensure!(output.status.success(), "{arguments:?}: {output:?}");
        Ok(output)
    }

    /// Runs a command that needs no running cluster; it must succeed.
    pub fn offline(&self, arguments: &[&str]) -> Result<Output> {
        place::run(&self.program, arguments)
    }

    /// Runs an operator's command, which may fail.
    pub fn attempt(&self, arguments: &[&str]) -> Result<Output> {
        let profile = text(&self.profile());
        place::output(
            &self.program,
            &[arguments, &["--cluster", &profile]].concat(),
        )
    }
}

/// Appends the addresses of the metadata servers to a server's configuration.
fn tell_metadata(server: &Server, role: &str, place: &str) -> Result<()> {
    let file = server.folder().join(format!("{role}.toml"));
    let config = fs::read_to_string(&file)?;
    let (before, _) = config.split_once("[metadata]").context("it names none")?;
    Ok(fs::write(file, format!("{before}[metadata]\n{place}\n"))?)
}

/// The kernel chooses the port.
const ANY: &str = "127.0.0.1:0";

impl Drop for Joined {
    fn drop(&mut self) {
        let metadata = self.metadata.iter_mut().map(|(_, server)| server);
        let all = self.storage.iter_mut().chain(metadata);
        for server in all.chain([&mut self.gateway]) {
            server.end_at_once();
        }
        for log in &self.logs {
            if let Err(error) = log.unmount() {
                eprintln!("{error:#}");
            }
        }
        place::leave(&self.folder, &self.log);
    }
}
