//! `strongroom dataset import` beside s5cmd, both at their defaults, and its memory with many files.
//!
//! Each upload gets a new cluster of processes. The import also verifies a list of SHA-256 sums, and s5cmd does not.

use crate::delivery::{Delivery, SMALL_BYTES};
use crate::programs::Given;
use crate::servers::Server;
use anyhow::{Result, ensure};
use bench_report::Report;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use xtask_tools::python::Python;
use xtask_tools::workspace::Workspace;

const BUCKET: &str = "s3://bench";
const LARGE_BYTES: u64 = 256 << 20;

#[derive(clap::Args)]
pub struct Options {
    /// How many files of 10 KiB
    #[arg(long, default_value_t = 100_000)]
    small: u64,
    /// How many files of 256 MiB
    #[arg(long, default_value_t = 8)]
    large: u64,
    /// How many empty files for the memory of a dry run; a tenth of them is measured, too
    #[arg(long, default_value_t = 1_000_000)]
    names: u64,
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
    #[command(flatten)]
    programs: Given,
}

pub(crate) fn run(workspace: &Workspace, options: &Options) -> Result<()> {
    let program = options.programs.build()?.strongroom;
    let s5cmd = Python::ready(workspace)?.path_of("s5cmd");
    let folder = workspace.target().join("bench/import");
    let mut report = Report::default();
    for (files, length) in [(options.small, SMALL_BYTES), (options.large, LARGE_BYTES)] {
        if files > 0 {
            let delivery = Delivery::write(&folder, files, length)?;
            report.note(format!("{files} files of {length} bytes"));
            compare(&mut report, &program, &s5cmd, &delivery, options.rounds)?;
        }
    }
    for names in [options.names / 10, options.names]
        .into_iter()
        .filter(|names| *names > 0)
    {
        let delivery = Delivery::write(&folder, names, 0)?;
        let server = Server::deployed(&program)?;
        let (seconds, memory) =
            measure(delivery.import(&program, BUCKET).arg("--dry-run"), &server)?;
        report.value(&format!("a dry run of {names} files"), "s", seconds);
        report.value("  memory", "MB", memory);
    }
    Ok(())
}

fn compare(
    report: &mut Report,
    program: &Path,
    s5cmd: &Path,
    delivery: &Delivery,
    rounds: u16,
) -> Result<()> {
    let (mut times, mut work, mut repeated, mut peaks) = (vec![], vec![], vec![], vec![]);
    for _ in 0..rounds {
        let server = Server::deployed(program)?;
        let (own, memory) = measure(&mut delivery.import(program, BUCKET), &server)?;
        let own_work = server.processor_seconds()?;
        let (again, _) = measure(&mut delivery.import(program, BUCKET), &server)?;
        drop(server);
        let server = Server::deployed(program)?;
        measure(Command::new(s5cmd).args(["mb", BUCKET]), &server)?;
        let mut copy = Command::new(s5cmd);
        let (other, _) = measure(
            copy.arg("cp")
                .arg(delivery.files().join("*"))
                .arg("s3://bench/"),
            &server,
        )?;
        times.push((own, other));
        work.push((own_work, server.processor_seconds()?));
        repeated.push(again);
        peaks.push(memory);
    }
    report.beside("  import, beside s5cmd", "s", &times, None);
    report.beside("  processor time of all servers", "s", &work, None);
    report.figure("  a repeated import", "s", repeated, None);
    report.figure("  memory", "MB", peaks, None);
    let ratios = times.iter().map(|(own, other)| other / own).collect();
    report.figure("  times as fast as s5cmd", "", ratios, None);
    Ok(())
}

/// Its seconds, and the most memory of its first process in MB.
fn measure(client: &mut Command, server: &Server) -> Result<(f64, f64)> {
    server.give_key(client)?.stdout(Stdio::null());
    let (began, mut child, mut peak) = (Instant::now(), client.spawn()?, 0);
    let status = loop {
        if let Some(status) = child.try_wait()? {
            break status;
        }
        peak = peak_kib(child.id()).unwrap_or(peak);
        std::thread::sleep(Duration::from_millis(20));
    };
    ensure!(
        status.success(),
        "{:?} has ended with {status}",
        client.get_program()
    );
    Ok((began.elapsed().as_secs_f64(), (peak * 1024) as f64 / 1e6))
}

fn peak_kib(process: u32) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    status
        .split_once("VmHWM:")?
        .1
        .split_whitespace()
        .next()?
        .parse()
        .ok()
}
