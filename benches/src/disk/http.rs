//! Reads of shards of 1 MiB through the HTTP API, beside bare hyper over the same TLS and beside fio, in turns.
//!
//! Server and client are two processes that share the processors of this machine, whatever is measured. The result is
//! compared with the slower of hyper and fio. The API may cost a fifth of that.

use crate::Options;
use crate::fio::{self, Job};
use crate::world;
use anyhow::{Context, Result, ensure};
use bench_report::{Report, Sample};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use strongroom_benches::process::cpu_of;

const SECONDS: u64 = 3;
/// Number of shards on the disk.
const COUNT: u64 = 3000;
/// Number of readers, and queue depth of fio.
const AT_ONCE: usize = 32;
/// Bytes of a shard that the disk reads.
const RECORD: u64 = (1 << 20) + (8 << 10);

pub(crate) fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let folder = options.folder.join("http");
    world::clean(&folder)?;
    std::fs::create_dir_all(&folder)?;
    let ours = Server::start(&folder, &["serve"], &[COUNT])?;
    let memory = Server::start(&folder, &["memory"], &[])?;
    let bare = Server::start(&folder, &["bare"], &[])?;
    let files = world::volumes(&folder.join("disk"))?;
    let sealed = files[..files.len() - 1].to_vec();
    let (mut to_bare, mut to_disk, mut to_least, mut to_both, mut from_memory) =
        (vec![], vec![], vec![], vec![], vec![]);
    for _ in 0..options.rounds {
        let through = ours.read(&folder, "read", COUNT)?;
        let hyper = bare.read(&folder, "read-bare", COUNT)?;
        let job = Job {
            pattern: "read",
            block: RECORD,
            depth: AT_ONCE,
            threads: 1,
            files: &sealed,
            size: None,
            seconds: SECONDS,
            rate: None,
            sync_every: None,
        };
        let alone = fio::run(&job)?;
        // Both at once, because the machine does both when the API reads from the disk.
        let as_fast = Job {
            rate: Some(through.throughput() * 1e9),
            ..job
        };
        let both = std::thread::scope(|scope| {
            let disk = scope.spawn(|| fio::run(&as_fast));
            let hyper = bare.read(&folder, "read-bare", COUNT);
            let disk = disk.join().expect("fio's thread");
            Ok::<_, anyhow::Error>((hyper?, disk?))
        })?;
        let cached = memory.read(&folder, "read", COUNT)?;
        let least = match hyper.throughput() < alone.throughput() {
            true => hyper,
            false => alone,
        };
        to_bare.push((through, hyper));
        to_disk.push((through, alone));
        to_least.push((through, least));
        to_both.push((through, both.0));
        from_memory.push((cached, hyper));
    }
    for (case, pairs, wanted) in [
        ("HTTP, 1 MiB, beside bare hyper", to_bare, None),
        ("HTTP, 1 MiB, beside fio", to_disk, None),
        ("HTTP, 1 MiB, beside the slower", to_least, Some(0.8)),
        (
            "HTTP, 1 MiB, beside hyper while fio reads as much",
            to_both,
            None,
        ),
        ("HTTP, 1 MiB, no disk, beside hyper", from_memory, None),
    ] {
        report.compare(case, "GB/s", Sample::throughput, &pairs, wanted);
    }
    world::clean(&folder)
}

/// A server process, which ends when this is dropped.
struct Server {
    process: Child,
    address: String,
}

/// The program that serves and reads. It is built beside this one.
fn shards() -> Result<PathBuf> {
    let program = std::env::current_exe()?.with_file_name("shards");
    ensure!(
        program.exists(),
        "{} is not built",
        program.file_name().unwrap_or_default().display()
    );
    Ok(program)
}

impl Server {
    /// Starts a server, and waits until it is ready.
    fn start(folder: &Path, what: &[&str], numbers: &[u64]) -> Result<Self> {
        let mut process = Command::new(shards()?)
            .args(what)
            .arg(folder)
            .args(numbers.iter().map(u64::to_string))
            .stdout(Stdio::piped())
            .spawn()
            .context("starting a server")?;
        let output = process.stdout.take().context("its output")?;
        let mut server = Self {
            process,
            address: String::new(),
        };
        let mut lines = BufReader::new(output).lines();
        server.address = lines.next().context("the server printed no address")??;
        let ready = lines.next().context("it did not become ready")??;
        ensure!(ready == "ready", "the server printed {ready:?}");
        Ok(server)
    }

    /// Reads shards from the server. The processor time is the server's.
    fn read(&self, folder: &Path, how: &str, count: u64) -> Result<Sample> {
        let before = cpu_of(&self.process.id().to_string());
        let done = Command::new(shards()?)
            .arg(how)
            .arg(folder)
            .arg(&self.address)
            .args([count, AT_ONCE as u64, SECONDS].map(|number| number.to_string()))
            .output()
            .context("starting a reader")?;
        let cpu = cpu_of(&self.process.id().to_string()).saturating_sub(before);
        let why = String::from_utf8_lossy(&done.stderr);
        ensure!(done.status.success(), "reading: {}", why.trim());
        Ok(Sample {
            server_cpu: Some(cpu.as_secs_f64()),
            ..serde_json::from_slice(&done.stdout)?
        })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // The process may have ended already.
        drop(self.process.kill());
        drop(self.process.wait());
    }
}
