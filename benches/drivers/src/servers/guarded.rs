//! Child processes that never outlive this process, and free ports for them.

use anyhow::{Context, Result, bail, ensure};
use parking_lot::Mutex;
use std::fs;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use strongroom_tests::Keeper;

/// A child process that is killed when this is dropped or when this process ends.
pub(crate) struct Guarded {
    child: Child,
    keeper: Option<Keeper>,
    folder: Option<PathBuf>,
    /// Starts it again.
    command: Option<Command>,
}

impl Guarded {
    /// `folder` belongs to the child, and is removed with it.
    pub(crate) fn start(command: &mut Command, folder: Option<PathBuf>) -> Result<Self> {
        let child = command.stdin(Stdio::null()).spawn();
        let child = child.with_context(|| format!("starting {command:?}"))?;
        let nothing = PathBuf::from("/nonexistent");
        let keeper = Keeper::watch(child.id(), folder.as_ref().unwrap_or(&nothing))?;
        Ok(Self {
            child,
            keeper: Some(keeper),
            folder,
            command: None,
        })
    }

    /// The same for a server that may be stopped and started again.
    pub(crate) fn start_server(mut command: Command, folder: Option<PathBuf>) -> Result<Self> {
        let mut guarded = Self::start(&mut command, folder)?;
        guarded.command = Some(command);
        Ok(guarded)
    }

    /// Asks a server to stop, and waits for it. Its folder stays.
    pub(crate) fn stop(&mut self) -> Result<()> {
        if self.command.is_some() {
            xtask_tools::run::run(Command::new("kill").arg(self.id().to_string()))?;
            self.child.wait()?;
            self.keeper.take().map(Keeper::dismiss).transpose()?;
        }
        Ok(())
    }

    pub(crate) fn start_again(&mut self) -> Result<()> {
        if let Some(command) = self.command.take() {
            let folder = self.folder.take();
            *self = Self::start_server(command, folder)?;
        }
        Ok(())
    }

    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// Starts a program, and waits until it prints `ready`. Returns the lines before that.
    pub(crate) fn until_ready(command: &mut Command) -> Result<(Self, Vec<String>)> {
        Self::until_ready_in(command, None)
    }

    /// The same for a child with a folder, as in [`Self::start`].
    pub(crate) fn until_ready_in(
        command: &mut Command,
        folder: Option<PathBuf>,
    ) -> Result<(Self, Vec<String>)> {
        let mut guarded = Self::start(command.stdout(Stdio::piped()), folder)?;
        let out = guarded.child.stdout.take().context("no standard output")?;
        let mut printed = Vec::new();
        for line in BufReader::new(out).lines() {
            match line? {
                line if line == "ready" => return Ok((guarded, printed)),
                line => printed.push(line),
            }
        }
        bail!("{command:?} ended before it was ready")
    }
}

impl Drop for Guarded {
    fn drop(&mut self) {
        // A destructor cannot report errors. The keeper cleans up what is left.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if let Some(keeper) = self.keeper.take() {
            let _ = keeper.dismiss();
        }
        if let Some(folder) = &self.folder {
            let _ = fs::remove_dir_all(folder);
        }
    }
}

/// Finds free ports, and returns none twice: servers take theirs some time later. The port 10 000 above each is free,
/// too, because SeaweedFS uses it for gRPC.
pub(crate) fn ports(count: usize) -> Result<Vec<u16>> {
    static NEXT: Mutex<Option<u16>> = Mutex::new(None);
    let mut next = NEXT.lock();
    let begin = 20_000 + u16::try_from(std::process::id() % 2_000).expect("below 2 000");
    let free = |port: &u16| {
        let both = [*port, port + 10_000];
        both.iter()
            .all(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok())
    };
    let candidates = next.unwrap_or(begin)..30_000;
    let found: Vec<u16> = candidates.filter(free).take(count).collect();
    ensure!(found.len() == count, "no {count} free ports");
    *next = found.last().map(|port| port + 1);
    Ok(found)
}
