//! Runs commands for the servers of a file on their machines, several at once.

use super::description::{ClusterDescription, CommandTemplates, Machine};
use super::perform::{run_there, stream_there};
use super::steps::{Action, Input, Step, quoted};
use anyhow::{Context, Result};
use ca::PeerCertificate;
use messages::admin::ServerRole;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::io::Read;
use std::time::Duration;
use zeroize::Zeroizing;

/// How many machines run a command at once.
pub(super) const AT_ONCE: usize = 16;
/// How long a server may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// One server of the file.
#[derive(Clone, Copy)]
pub(super) struct Server<'a> {
    pub(super) commands: &'a CommandTemplates,
    pub(super) machine: &'a Machine,
    pub(super) role: ServerRole,
}

pub(super) fn servers_of(wanted: &ClusterDescription) -> Vec<Server<'_>> {
    let commands = &wanted.commands;
    let all = wanted.machines.iter().flat_map(|machine| {
        let roles = machine.roles.iter();
        roles.map(move |&role| Server {
            commands,
            machine,
            role,
        })
    });
    all.collect()
}

/// The servers on the machines that can be reached, and the names of the other machines.
pub(super) fn reach(wanted: &ClusterDescription) -> (Vec<Server<'_>>, Vec<&str>) {
    let mut all = servers_of(wanted);
    let failed = on_each(&all, |server| {
        Ok(server.run("true").is_err().then_some(server.machine))
    });
    let mut failed: Vec<&Machine> = failed.into_iter().flatten().flatten().collect();
    failed.dedup();
    all.retain(|server| !failed.contains(&server.machine));
    let needed = failed.into_iter().filter(|machine| !machine.leaving);
    (all, needed.map(|machine| machine.name.as_str()).collect())
}

/// Does something for each server, several at once. Stops after the first failure.
pub(super) fn on_each<'a, T: Send>(
    servers: &[Server<'a>],
    work: impl Fn(Server<'a>) -> Result<T> + Sync,
) -> Result<Vec<T>> {
    let work = |server: Server<'a>| {
        let (name, role) = (&server.machine.name, ca::Role::from(server.role));
        work(server).with_context(|| format!("at the {role} server of {name}"))
    };
    let mut done = Vec::new();
    for some in servers.chunks(AT_ONCE) {
        let results: Vec<Result<T>> = std::thread::scope(|scope| {
            let threads: Vec<_> = some
                .iter()
                .map(|server| scope.spawn(|| work(*server)))
                .collect();
            let threads = threads.into_iter();
            threads
                .map(|thread| thread.join().expect("a step does not panic"))
                .collect()
        });
        done.extend(results.into_iter().collect::<Result<Vec<T>>>()?);
    }
    Ok(done)
}

pub(super) fn listens(address: &types::HostAddress) -> bool {
    let connect = async {
        let connected = rpc::connect_tcp(address, "the file");
        Ok(tokio::time::timeout(CONNECT_TIMEOUT, connected).await??)
    };
    host::runtime::block_on(connect).is_ok()
}

impl Server<'_> {
    pub(super) fn fill(&self, template: &str) -> String {
        CommandTemplates::fill(template, self.machine, self.role)
    }

    pub(super) fn data(&self) -> String {
        self.commands.data(self.machine, self.role)
    }

    fn run(&self, command: &str) -> Result<Zeroizing<Vec<u8>>> {
        run_there(&self.fill(&self.commands.shell), command, &[])
    }

    pub(super) fn as_user(&self, words: &[&str]) -> Result<Zeroizing<Vec<u8>>> {
        self.run(&self.commands.as_user(words))
    }

    /// Whether anything accepts connections at the server's address.
    pub(super) fn listens(&self) -> bool {
        listens(&self.machine.recorded(self.role))
    }

    /// Whether the machine has the server's configuration. An error if that is not known.
    pub(super) fn is_installed(&self) -> Result<bool> {
        self.has_file(&format!("{}.toml", ca::Role::from(self.role)))
    }

    /// Whether the server's folder has this file. An error if that is not known.
    pub(super) fn has_file(&self, name: &str) -> Result<bool> {
        let data = quoted(&self.data());
        // `ls` fails for a folder that is there and cannot be read.
        let script = format!("if test -e {data}; then ls {data}; fi");
        let names = self.as_user(&["sh", "-c", &script])?;
        Ok(String::from_utf8_lossy(&names).lines().any(|it| it == name))
    }

    /// For an operator: the commands that stop a server that has left, and make room for a new one.
    pub(super) fn retirement(&self) -> [String; 2] {
        let (data, name) = (self.data(), &self.machine.name);
        let aside = self
            .commands
            .as_user(&["mv", "-T", &data, &format!("{data}.removed")]);
        [self.fill(&self.commands.stop), aside].map(|command| format!("{name}: {command}"))
    }

    pub(super) fn config_file(&self) -> String {
        format!("{}/{}.toml", self.data(), ca::Role::from(self.role))
    }

    /// `what` is the rest of a sentence that begins with the server.
    pub(super) fn step(&self, what: &str, command: String, input: Input) -> Step {
        let (machine, shell) = (self.machine.name.clone(), self.fill(&self.commands.shell));
        Step {
            about: format!("{machine}: the {} server {what}", ca::Role::from(self.role)),
            action: Action::There {
                machine,
                shell,
                command,
                input,
            },
        }
    }

    pub(super) fn certificate_file(&self) -> String {
        format!("{}/server.pem", self.data())
    }

    /// The certificate in the server's folder, unverified. `None` if there is none, or the machine cannot be asked.
    pub(super) fn certificate(&self) -> Option<(CertificateDer<'static>, PeerCertificate)> {
        let file = quoted(&self.certificate_file());
        let script =
            format!("test -e {file} && sed -n '/BEGIN CERTIFICATE/,/END CERTIFICATE/p' {file}");
        let pem = self.as_user(&["sh", "-c", &script]).ok()?;
        let certificate = CertificateDer::from_pem_slice(&pem).ok()?;
        let holder = PeerCertificate::parse(&certificate).ok()?;
        Some((certificate, holder))
    }

    pub(super) fn service(&self, template: &str) -> Result<()> {
        self.run(&self.fill(template)).map(drop)
    }

    /// Runs this program on the machine, and returns what it prints.
    pub(super) fn program(&self, words: &[&str], input: &[u8]) -> Result<String> {
        let printed = run_there(
            &self.fill(&self.commands.shell),
            &self.commands.program(words),
            input,
        )?;
        Ok(String::from_utf8_lossy(&printed).into_owned())
    }

    /// Writes a file on the machine, for the servers' user alone.
    pub(super) fn send(&self, folder: &str, name: &str, content: &mut dyn Read) -> Result<()> {
        let (folder, name) = (quoted(folder), quoted(name));
        let script = format!("umask 077 && mkdir -p {folder} && cat >{folder}/{name}");
        let command = self.commands.as_user(&["sh", "-c", &script]);
        stream_there(&self.fill(&self.commands.shell), &command, content).map(drop)
    }
}
