//! Transfers between two clusters of processes: a whole version and a difference of 1 % on media, then the lag of a mirror
//! under steady small writes.

use crate::delivery::{Delivery, SMALL_BYTES};
use crate::programs::Given;
use crate::servers::Server;
use crate::servers::guarded::Guarded;
use anyhow::{Context, Result, ensure};
use bench_report::Report;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use strongroom_tests::{Joined, Layout};
use xtask_tools::run;
use xtask_tools::workspace::Workspace;

const BUCKET: &str = "s3://bench";

#[derive(clap::Args)]
pub struct Options {
    /// How many objects of 10 KiB the version has
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(100..))]
    objects: u64,
    /// How many such objects are written in a second at most, while the mirror follows
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(10..))]
    writes: u64,
    /// How long that takes at least
    #[arg(long, default_value_t = 120, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    #[command(flatten)]
    programs: Given,
}

struct Hall {
    name: &'static str,
    program: PathBuf,
    cluster: Joined,
    gateway: Server,
    second_operator: String,
}

pub(crate) fn run(workspace: &Workspace, options: &Options) -> Result<()> {
    let program = options.programs.build()?.strongroom;
    let (a, b) = (
        Hall::start("hall-a", &program)?,
        Hall::start("hall-b", &program)?,
    );
    a.add_site(&b)?;
    b.add_site(&a)?;
    let folder = workspace.target().join("bench/transfer");
    let delivery = Delivery::write(&folder, options.objects, SMALL_BYTES)?;
    a.run(delivery.import(&program, BUCKET).args(["--tag", "v1"]))?;
    let mut report = Report::default();
    report.note(format!("a version of {} objects", options.objects));
    let whole = carry(&mut report, &a, &b, &["v1"])?;
    delivery.put((0..options.objects).step_by(100), 1, SMALL_BYTES)?;
    a.run(delivery.import(&program, BUCKET).args(["--tag", "v2"]))?;
    report.note("its difference, after each hundredth object was replaced");
    let part = carry(&mut report, &a, &b, &["v2", "--since", "v1"])?;
    let (bytes, time) = (100.0 * part.0 / whole.0, 100.0 * part.1 / whole.1);
    report.value("  share of the bytes", "%", bytes);
    report.value("  share of the time", "%", time);
    drop(delivery);
    let later = Delivery::write(&folder, options.writes * options.seconds, SMALL_BYTES)?;
    follow(&mut report, &a, &b, &later, options)
}

/// Exports, imports and confirms a version. Returns the bytes of its packs, and the seconds of export and import.
fn carry(report: &mut Report, from: &Hall, to: &Hall, version: &[&str]) -> Result<(f64, f64)> {
    let (medium, receipt) = (
        from.cluster.folder(version[0]),
        from.cluster.folder("receipt.json"),
    );
    fs::create_dir(&medium)?;
    let began = Instant::now();
    let written = from.run(
        from.dataset(&["export", BUCKET, "--to", to.name])
            .args(version)
            .arg(&medium),
    )?;
    let exported = began.elapsed().as_secs_f64();
    to.run(
        to.dataset(&["import"])
            .arg(&medium)
            .args([BUCKET, "--receipt"])
            .arg(&receipt),
    )?;
    let seconds = began.elapsed().as_secs_f64();
    from.run(from.dataset(&["confirm", BUCKET]).arg(&receipt))?;
    let bytes = written["written_bytes"]
        .as_f64()
        .context("the export names no bytes")?;
    report.value("  packs", "MB", bytes / 1e6);
    report.value("  export", "s", exported);
    report.value("  import", "s", seconds - exported);
    Ok((bytes, seconds))
}

/// An import with a limited bandwidth is the writer. The sender counts a write as lagging until it has the receipt.
fn follow(
    report: &mut Report,
    from: &Hall,
    to: &Hall,
    later: &Delivery,
    options: &Options,
) -> Result<()> {
    from.both(&["site", "approve", to.name, "bench", "--replicate"])?;
    let (credentials, far) = (from.cluster.folder("credentials"), &to.gateway);
    let profile = format!(
        "[far]\naws_access_key_id = {}\naws_secret_access_key = {}\n",
        far.access_key, far.secret_key
    );
    fs::write(&credentials, profile)?;
    let mut carrier = from.dataset(&[
        "replicate",
        BUCKET,
        "--to",
        to.name,
        "--target-profile",
        "far",
    ]);
    carrier.args([
        "--target-endpoint",
        far.endpoint("https").context("the gateway has no https")?,
    ]);
    carrier
        .arg("--target-ca")
        .args(&far.ca)
        .stdout(Stdio::null());
    let carrier = from
        .gateway
        .give_key(&mut carrier)?
        .env("AWS_SHARED_CREDENTIALS_FILE", credentials);
    let _carrier = Guarded::start(carrier, None)?;
    let mut writer = later.import(&from.program, &format!("{BUCKET}/later"));
    writer.args([
        "--jobs",
        "1",
        "--bandwidth",
        &(options.writes * SMALL_BYTES).to_string(),
    ]);
    from.gateway.give_key(&mut writer)?;
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let began = Instant::now();
            run::run_quietly(&mut writer).map(|()| began.elapsed())
        });
        let (mut longest, mut deadline) = (0, None);
        loop {
            let has_ended = writer.is_finished();
            let transfers = from.run(&mut from.dataset(&["transfers", BUCKET]))?;
            let lag = |name: &str| {
                transfers["replications"][0][name]
                    .as_u64()
                    .context("it names no lag")
            };
            longest = longest.max(lag("lag_seconds")?);
            if has_ended && lag("lag_bytes")? == 0 {
                break;
            }
            let end = has_ended.then(|| {
                *deadline
                    .get_or_insert(Instant::now() + Duration::from_secs(10 * options.seconds + 60))
            });
            ensure!(
                end.is_none_or(|end| Instant::now() < end),
                "the mirror does not catch up"
            );
            std::thread::sleep(Duration::from_secs(1));
        }
        let took = writer.join().expect("starting a program does not panic")?;
        let rate = (options.writes * options.seconds) as f64 / took.as_secs_f64();
        let case = format!("the longest lag at {rate:.0} writes a second");
        report.value(&case, "s", longest as f64);
        Ok(())
    })
}

impl Hall {
    fn start(name: &'static str, program: &Path) -> Result<Self> {
        let layout = Layout {
            storage: 3,
            gateway_keys: vec!["s3_tls = \"127.0.0.1:0\"".into()],
            ..Layout::default()
        };
        let cluster = Joined::start_laid_out(program.to_owned(), &format!("bench-{name}"), layout)?;
        Ok(Self {
            name,
            program: program.to_owned(),
            gateway: Server::gateway(&cluster, cluster.credentials()?)?,
            second_operator: cluster.operator_made_in(&cluster.folder("metadata-0"))?,
            cluster,
        })
    }

    fn add_site(&self, other: &Self) -> Result<()> {
        let file = self.cluster.folder("site.json");
        fs::write(&file, other.cluster.command(&["site", "show"])?.stdout)?;
        self.both(&[
            "site",
            "add",
            other.name,
            &file.to_string_lossy(),
            "--label",
            "0=0",
        ])
    }

    /// Both operators run a command.
    fn both(&self, arguments: &[&str]) -> Result<()> {
        self.cluster.command(arguments)?;
        self.cluster
            .offline(&[arguments, &["--cluster", &self.second_operator]].concat())
            .map(drop)
    }

    fn dataset(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.program);
        command.arg("dataset").args(arguments);
        command
    }

    /// Runs a steward's command, and returns its answer.
    fn run(&self, command: &mut Command) -> Result<Value> {
        let output = self.gateway.give_key(command)?.arg("--json").output()?;
        ensure!(
            output.status.success(),
            "at {}: {}",
            self.name,
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(serde_json::from_slice(&output.stdout)?)
    }
}
