//! `strongroom mount` beside rclone and s3fs, on a cluster of processes whose gateway has no read cache.
//!
//! Each measurement has a new mount, so names and pages are cold. All peers run in the first round, and the fastest
//! runs in the later ones.

pub(crate) mod clients;
pub(crate) mod dlio;
mod readers;

use crate::delivery::{Delivery, FOLDER_FILES, SMALL_BYTES};
use crate::programs::GivenStrongroom;
use crate::servers::Server;
use anyhow::{Context, Result, ensure};
use bench_report::Report;
use clients::{Client, Clients};
use procfs::{CurrentSI, KernelStats};
use readers::{read, read_at_random, read_in_order};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Instant;
use strongroom_tests::process::Vitals;
use xtask_tools::python::Python;
use xtask_tools::workspace::Workspace;
use xtask_tools::{debian, run};

const MIB: u64 = 1 << 20;
/// A file system allows only so many links to one file.
const LINKS: u64 = 50_000;

#[derive(clap::Args)]
pub struct Options {
    /// How many files of 10 KiB
    #[arg(long, default_value_t = 100_000)]
    small: u64,
    /// The peers read only so many of them, in whole folders of 1000 [default: all]
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    small_for_peers: Option<u64>,
    /// The size of the large file
    #[arg(long, default_value_t = 2048)]
    large_mib: u64,
    /// How many objects in the one folder that `find` lists
    #[arg(long, default_value_t = 1_000_000)]
    names: u64,
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
    #[command(flatten)]
    strongroom: GivenStrongroom,
}

/// Reads through the mount of a client. Returns how much it has read.
type Work<'a> = &'a dyn Fn(&Path, Client) -> Result<u64>;

struct Bench<'a> {
    clients: Clients<'a>,
    rounds: u16,
    report: Report,
}

pub(crate) fn run(workspace: &Workspace, options: &Options) -> Result<()> {
    let strongroom = options.strongroom.build()?;
    debian::program("fusermount3", &["fuse3"])?;
    let server = Server::deployed(&strongroom)?;
    let clients = Clients {
        server: &server,
        strongroom,
        rclone: Python::ready(workspace)?.path_of("rclone"),
        s3fs: debian::program("s3fs", &["s3fs"])?,
        folder: workspace.target().join("bench/mount"),
    };
    let (rounds, report) = (options.rounds, Report::default());
    let mut bench = Bench {
        clients,
        rounds,
        report,
    };
    if options.large_mib > 0 {
        bench.large_file(options.large_mib)?;
    }
    if options.small > 0 {
        bench.small_files(options.small, options.small_for_peers)?;
    }
    if options.names > 0 {
        bench.many_names(options.names)?;
    }
    Ok(())
}

impl Bench<'_> {
    fn small_files(&mut self, count: u64, for_peers: Option<u64>) -> Result<()> {
        let delivery = self.deliver("small", count, SMALL_BYTES)?;
        let for_peers = for_peers.map_or(count, |it| it.next_multiple_of(FOLDER_FILES).min(count));
        let share = |client| {
            if client == Client::Strongroom {
                count
            } else {
                for_peers
            }
        };
        let in_order = |folder: &Path, client| read_in_order(folder, share(client));
        let at_random = |folder: &Path, client| read_at_random(folder, share(client));
        self.report.note(format!(
            "{count} files of 10 KiB, cold; the peers read {for_peers}"
        ));
        let peers = [Client::Rclone, Client::S3fs];
        self.compare(
            "in order by one reader",
            "small--v1",
            &peers,
            "files/s",
            &in_order,
        )?;
        self.compare(
            "at random by 16 readers",
            "small--v1",
            &peers,
            "files/s",
            &at_random,
        )?;
        self.second_epoch(&delivery.files(), count)
    }

    fn second_epoch(&mut self, files: &Path, count: u64) -> Result<()> {
        let cache = self.clients.folder.join("cache").display().to_string();
        let options = [
            "--cache",
            &cache,
            "--cache-size",
            &(2 * count * SMALL_BYTES + MIB).to_string(),
        ];
        let mounted = self
            .clients
            .mount(Client::Strongroom, "small--v1", &options)?;
        let first = rate(|| read_in_order(&mounted.folder, count))?;
        run::run_quietly(&mut Command::new("sync"))?;
        fs::write("/proc/sys/vm/drop_caches", "3").context("dropping the page cache needs root")?;
        let before = self.object_bytes_sent()?;
        let second = rate(|| read_at_random(&mounted.folder, count))?;
        let sent = self.object_bytes_sent()? - before;
        self.report.note("with --cache");
        self.report
            .value("  first epoch, in order", "files/s", first);
        self.report.value(
            "  second epoch, at random, without the page cache",
            "files/s",
            second,
        );
        self.report
            .value("  its bytes of objects from the cluster", "B", sent);
        run::run_quietly(
            Command::new("diff")
                .arg("-r")
                .arg(files)
                .arg(&mounted.folder),
        )
    }

    /// In a tar, each item has a header of one block, and the end has two.
    fn object_bytes_sent(&self) -> Result<f64> {
        let metric = |name: &str| {
            self.clients
                .server
                .metric(&format!("strongroom_gateway_{name}"))
        };
        let batches = metric(r#"requests_total{operation="BatchGetObjects",status="200"}"#)?;
        Ok(metric("sent_bytes_total")? - 512.0 * (metric("batch_items_total")? + 2.0 * batches))
    }

    fn large_file(&mut self, mib: u64) -> Result<()> {
        let key = Delivery::name(0);
        let delivery = self.deliver("large", 1, mib * MIB)?;
        let whole = |folder: &Path, _| {
            read(&folder.join(&key), mib * MIB, &mut vec![0; 1 << 20]).map(|()| mib)
        };
        self.report.note(format!("one file of {mib} MiB, cold"));
        let peers = [Client::Rclone, Client::RcloneWithStreams, Client::S3fs];
        self.compare("in reads of 1 MiB", "large--v1", &peers, "MiB/s", &whole)?;

        let server = self.clients.server;
        let mut get = Command::new(debian::program("curl", &["curl"])?);
        get.args([
            "-sSf",
            "-o",
            "/dev/null",
            "--aws-sigv4",
            "aws:amz:us-east-1:s3",
            "--user",
        ])
        .arg(format!("{}:{}", server.access_key, server.secret_key))
        .args(["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"])
        .arg(format!(
            "{}/large--v1/{key}",
            server.endpoint("http").unwrap_or_default()
        ));
        let (mut rates, mut costs, gigabytes) = (Vec::new(), Vec::new(), (mib * MIB) as f64 / 1e9);
        for _ in 0..self.rounds {
            let mounted = self.clients.mount(Client::Strongroom, "large--v1", &[])?;
            let before = busy_seconds()?;
            let own = rate(|| whole(&mounted.folder, Client::Strongroom))?;
            let between = busy_seconds()?;
            rates.push((
                own,
                rate(|| run::run_quietly(get.env_clear()).map(|()| mib))?,
            ));
            costs.push((
                (between - before) / gigabytes,
                (busy_seconds()? - between) / gigabytes,
            ));
        }
        self.report
            .beside("  beside a plain GET by curl", "MiB/s", &rates, None);
        self.report
            .beside("  processor time of the machine", "s/GB", &costs, None);
        let mounted = self.clients.mount(Client::Strongroom, "large--v1", &[])?;
        run::run_quietly(
            Command::new("diff")
                .arg("-r")
                .arg(delivery.files())
                .arg(&mounted.folder),
        )
    }

    fn many_names(&mut self, count: u64) -> Result<()> {
        let delivery = Delivery::write(&self.clients.folder.join("delivery"), 1, 0)?;
        let flat = delivery.files().join("flat");
        fs::create_dir_all(&flat)?;
        let name = |number: u64| format!("sample-{number:08}.jpg");
        for number in 0..count {
            match number % LINKS {
                0 => fs::write(flat.join(name(number)), "sample")?,
                link => fs::hard_link(flat.join(name(number - link)), flat.join(name(number)))?,
            }
        }
        let mut import = Command::new(&self.clients.strongroom);
        self.import(
            import
                .args(["dataset", "import"])
                .arg(&flat)
                .args(["s3://names", "--create"]),
        )?;
        let (mut first, mut found, mut memory) = (Vec::new(), Vec::new(), Vec::new());
        for _ in 0..self.rounds {
            let began = Instant::now();
            let mounted = self.clients.mount(Client::Strongroom, "names--v1", &[])?;
            ensure!(fs::read(mounted.folder.join(name(count - 1)))? == b"sample");
            first.push(began.elapsed().as_secs_f64());
            let (began, mut find) = (Instant::now(), Command::new("find"));
            let listed = find
                .arg(&mounted.folder)
                .args(["-type", "f", "-printf", "."])
                .output()?;
            found.push(began.elapsed().as_secs_f64());
            ensure!(
                listed.stdout.len() as u64 == count,
                "`find` has missed files"
            );
            memory.push(Vitals::of(mounted.process.id())?.resident as f64 / 1e6);
        }
        self.report.note(format!("{count} objects in one folder"));
        self.report
            .figure("  from the start until a file is read", "s", first, None);
        self.report.figure("  find", "s", found, None);
        self.report
            .figure("  memory after find", "MB", memory, None);
        Ok(())
    }

    fn compare(
        &mut self,
        case: &str,
        bucket: &str,
        peers: &[Client],
        unit: &str,
        work: Work<'_>,
    ) -> Result<()> {
        let (mut peers, mut pairs) = (peers.to_vec(), Vec::new());
        for _ in 0..self.rounds {
            let own = self.rate(Client::Strongroom, bucket, work)?;
            let mut best = (0.0, peers[0]);
            for peer in &peers {
                let rate = self.rate(*peer, bucket, work)?;
                eprintln!("{case}: {own:.0} {unit}, {peer:?} {rate:.0}");
                best = if rate > best.0 { (rate, *peer) } else { best };
            }
            peers = vec![best.1];
            pairs.push((own, best.0));
        }
        let case = format!("  {case}, beside {:?}", peers[0]);
        self.report.beside(&case, unit, &pairs, None);
        Ok(())
    }

    fn rate(&self, client: Client, bucket: &str, work: Work<'_>) -> Result<f64> {
        let mounted = self.clients.mount(client, bucket, &[])?;
        rate(|| work(&mounted.folder, client))
    }

    fn deliver(&self, bucket: &str, files: u64, length: u64) -> Result<Delivery> {
        let delivery = Delivery::write(&self.clients.folder.join("delivery"), files, length)?;
        self.import(&mut delivery.import(&self.clients.strongroom, bucket))?;
        Ok(delivery)
    }

    fn import(&self, import: &mut Command) -> Result<()> {
        run::run_quietly(self.clients.server.give_key(import.args(["--tag", "v1"]))?)
    }
}

fn busy_seconds() -> Result<f64> {
    let time = KernelStats::current()?.total;
    let interrupts = time.irq.unwrap_or(0) + time.softirq.unwrap_or(0);
    Ok((time.user + time.nice + time.system + interrupts) as f64
        / procfs::ticks_per_second() as f64)
}

fn rate(work: impl FnOnce() -> Result<u64>) -> Result<f64> {
    let began = Instant::now();
    work().map(|amount| amount as f64 / began.elapsed().as_secs_f64())
}
