//! `cargo xtask bench s3`: which cases run, and on which servers.
//!
//! ```text
//! rows.rs       the cases
//! turns.rs      measures a case on all servers in turns
//! table.rs      all results of a run
//! headlines.rs  seven rows beside MinIO
//! goals.rs      what is wanted of the results
//! ratios.rs     a short run beside the kept ratios
//! workload.rs   the same cases, to guide the optimiser of a release
//! ```

mod goals;
pub(crate) mod headlines;
pub(crate) mod ratios;
pub(crate) mod rows;
pub(crate) mod table;
mod turns;
pub(crate) mod workload;

use crate::GuidedBuild;
use crate::disk::{self, DISK};
use crate::programs::{Given, Programs};
use crate::servers::{
    EARLIER, FLOOR, ONE_PROCESS, REFERENCE, STRONGROOM, Server, default_cache_mib, garage, minio,
    seaweedfs,
};
use anyhow::{Result, ensure};
use bench_report::{Run, goal, print};
use rows::{Case, FULL, IN_SHORT, Kind, SECURE, SHORT};
use std::path::{Path, PathBuf};
use std::time::Duration;
use turns::Bench;
use xtask_tools::workspace::Workspace;

#[derive(clap::Args)]
pub struct Options {
    /// Only cases whose names begin like this, such as `get-large,put-small.http,disk`. `headlines` stands for
    /// the seven rows beside MinIO over http, `secure` for the same with https
    #[arg(long, value_delimiter = ',', value_name = "CASE")]
    rows: Vec<String>,
    /// Number of repetitions
    #[arg(long, default_value_t = 5)]
    repetitions: u64,
    /// Also measure another S3 server
    #[arg(long, value_name = "NAME=ENDPOINT,KEY,SECRET[,CA]")]
    peer: Vec<String>,
    /// Leave out a server: `strongroom`, `one-process`, `reference`, `floor`, `disk`, `seaweedfs`, `minio` or `garage`
    #[arg(long, value_delimiter = ',', value_name = "NAME")]
    without: Vec<String>,
    /// Only these servers
    #[arg(long, value_delimiter = ',', value_name = "NAME")]
    only: Vec<String>,
    #[command(flatten)]
    programs: Given,
    /// Also measure this `strongroom` as processes. May be given several times
    #[arg(long, value_name = "FILE")]
    earlier: Vec<PathBuf>,
    /// After each case, keep the first server under its load for so long, for a profiler
    #[arg(long, value_name = "SECONDS")]
    hold: Option<u64>,
    /// Measure the program of `cargo xtask release`, not a plain `dist` build
    #[arg(long, conflicts_with_all = ["short", "program"])]
    guided: bool,
    /// Keep the cases of the last run that are not measured now
    #[arg(long)]
    add: bool,
    /// File for the samples [default: target/bench/s3.json]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Measure for two minutes with the dev profile and small objects, and compare with the kept ratios
    #[arg(long, conflicts_with_all = ["program", "load", "only", "earlier", "hold"])]
    pub(crate) short: bool,
    /// Replace the kept ratios by those of this short run
    #[arg(long, requires = "short")]
    pub(crate) keep: bool,
}

/// Runs the whole comparison.
pub(crate) fn run(
    workspace: &Workspace,
    options: &Options,
    guided_build: GuidedBuild,
) -> Result<()> {
    options.check()?;
    let mut programs = options.programs.build()?;
    if options.guided {
        programs.strongroom = guided_build(workspace)?;
        programs.profile = "guided release";
    }
    let is_chosen =
        |id: &str| options.rows.is_empty() || options.rows.iter().any(|row| names(row, id));
    let cases: Vec<Case> = Case::all().filter(|case| is_chosen(&case.id())).collect();
    let mut bench = Bench::begin(workspace, &programs, FULL, options.repetitions)?;
    bench.with_disk = options.wants(DISK) && disk::is_there();
    let out = options.out.clone();
    let out = out.unwrap_or_else(|| bench.folder.join("s3.json"));
    if options.add && out.exists() {
        let earlier = Run::read(&out)?;
        let again = |id: &String| is_chosen(id);
        bench.run.add(earlier.without(again))?;
    }
    if disk::CASES.iter().any(|(id, ..)| is_chosen(id)) && bench.with_disk {
        bench.disk(is_chosen)?;
        bench.run.write(&out)?;
    }
    for cases in groups(&cases) {
        // This stops the last servers, and removes their data.
        bench.servers.clear();
        bench.servers = start(workspace, options, &programs, &bench.folder, cases[0])?;
        bench.prepare(&cases)?;
        for case in cases {
            bench.case(case)?;
            bench.run.write(&out)?;
            if let Some(seconds) = options.hold {
                bench.hold(case, Duration::from_secs(seconds))?;
            }
        }
    }
    let mut goals = goals::all(&bench.run);
    goals.retain(|goal| options.rows.is_empty() || goal.value.is_some());
    eprintln!();
    print(&table::of(&bench.run)?);
    print(&headlines::tables(&bench.run));
    print(&goal::table(&goals));
    eprintln!("all samples are in {}", out.display());
    Ok(())
}

/// Runs a few cases for about two minutes, with the dev profile and in one process.
pub(crate) fn short(workspace: &Workspace) -> Result<Run> {
    let built = workspace.target().join("debug");
    let programs = Programs {
        strongroom: built.join("strongroom"),
        load: built.join("load"),
        profile: "dev",
    };
    let mut bench = Bench::begin(workspace, &programs, SHORT, 5)?;
    let wanted = |case: &Case| IN_SHORT.contains(&case.id().as_str());
    let cases: Vec<Case> = Case::all().filter(wanted).collect();
    bench.servers = vec![
        Server::strongroom(&programs.strongroom, default_cache_mib())?,
        Server::reference(&programs.load, &bench.folder)?,
    ];
    bench.prepare(&cases)?;
    for case in cases {
        bench.case(case)?;
    }
    bench.run.write(&bench.folder.join("short.json"))?;
    Ok(bench.run)
}

impl Options {
    fn check(&self) -> Result<()> {
        for row in &self.rows {
            let mut ids = Case::all()
                .map(|case| case.id())
                .chain(disk::CASES.map(|case| case.0.into()));
            ensure!(ids.any(|id| names(row, &id)), "no case begins with {row}");
        }
        let known = [
            STRONGROOM,
            ONE_PROCESS,
            REFERENCE,
            FLOOR,
            DISK,
            seaweedfs::NAME,
            minio::NAME,
            garage::NAME,
        ];
        for name in &self.only {
            ensure!(
                known.contains(&name.as_str()),
                "there is no server {name}; there are {}",
                known.join(", ")
            );
        }
        Ok(())
    }

    fn wants(&self, server: &str) -> bool {
        let has = |names: &[String]| names.iter().any(|name| name == server);
        (self.only.is_empty() || has(&self.only)) && !has(&self.without)
    }
}

/// The cases that can share their servers. Stores keep deleted data for a while, so each case that uploads gets empty
/// ones, or they would fill the disk.
fn groups(cases: &[Case]) -> Vec<Vec<Case>> {
    let setup = |case: &Case| case.is_secure();
    let is_alone = |case: &Case| case.uploads() || case.row.kind == Kind::Streams;
    let (alone, mut reads): (Vec<Case>, Vec<Case>) = cases.iter().partition(|case| is_alone(case));
    reads.sort_by_key(setup);
    let together = reads.chunk_by(|one, next| setup(one) == setup(next));
    together
        .chain(alone.chunks(1))
        .map(<[Case]>::to_vec)
        .collect()
}

/// Starts the servers for a case. Only Strongroom and MinIO are set up for a secure case.
fn start(
    workspace: &Workspace,
    options: &Options,
    programs: &Programs,
    folder: &Path,
    case: Case,
) -> Result<Vec<Server>> {
    let secure = case.is_secure();
    // A read cache would grow by all that the streams share, and hide their own memory.
    let (cache_mib, gateway_keys): (_, &[&str]) = match case.row.kind {
        Kind::Streams => (0, &["read_cache_mib = 0"]),
        _ => (default_cache_mib(), &[]),
    };
    // Earlier releases have the audit off by default.
    let deployed =
        |name: &str, program| Server::deployed_with(name, program, gateway_keys, &["audit = true"]);
    let mut servers = Vec::new();
    if options.wants(STRONGROOM) {
        servers.push(deployed(STRONGROOM, &programs.strongroom)?);
    }
    for (number, program) in (1..).zip(&options.earlier) {
        let name = match number {
            1 => EARLIER.to_owned(),
            _ => format!("{EARLIER}-{number}"),
        };
        servers.push(deployed(&name, program)?);
    }
    if options.wants(ONE_PROCESS) {
        let cache_mib = cache_mib.to_string();
        let further = ["--read-cache-mib", &cache_mib];
        let mut server = Server::dev(&programs.strongroom, "bench-one-process", &further)?;
        server.name = ONE_PROCESS.into();
        servers.push(server);
    }
    if options.wants(minio::NAME) {
        let secure = secure.then_some(programs.load.as_path());
        servers.push(minio::start(workspace, &folder.join(minio::NAME), secure)?);
    }
    if secure {
        return Ok(servers);
    }
    if options.wants(REFERENCE) {
        servers.push(Server::reference(&programs.load, folder)?);
    }
    if options.wants(FLOOR) {
        servers.push(Server::floor(&programs.load, &folder.join(FLOOR))?);
    }
    if options.wants(seaweedfs::NAME) {
        servers.push(seaweedfs::start(
            workspace,
            &folder.join(seaweedfs::NAME),
            folder,
        )?);
    }
    if options.wants(garage::NAME) {
        servers.push(garage::start(workspace, &folder.join(garage::NAME))?);
    }
    for peer in &options.peer {
        let peer = Server::peer(peer)?;
        if !options.without.contains(&peer.name) {
            servers.push(peer);
        }
    }
    Ok(servers)
}

/// Whether a value of `--rows` names a case.
fn names(row: &str, id: &str) -> bool {
    let is_among = |scheme| Case::headlines(scheme).any(|(case, _)| case.id() == id);
    match row {
        "headlines" => is_among("http"),
        SECURE => is_among(SECURE),
        prefix => begins(id, prefix),
    }
}

/// Whether a case's name begins with these whole words: `get-large.http` does not match `get-large.https`.
pub(crate) fn begins(id: &str, prefix: &str) -> bool {
    let rest = id.strip_prefix(prefix);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '-']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cases_are_chosen_by_whole_words() {
        for (prefix, begins_so) in [
            ("get-large.https.cold", true),
            ("get-large.https", true),
            ("get", true),
            ("get-large.http", false),
            ("put", false),
        ] {
            assert_eq!(
                begins("get-large.https.cold", prefix),
                begins_so,
                "{prefix}"
            );
        }
    }
}
