//! `strongroom dataset import` beside s5cmd, both at their defaults, and its memory with many files.
//!
//! Each upload gets a new cluster of processes. The import also verifies a list of SHA-256 sums, and s5cmd does not.

use super::programs::Given;
use super::servers::{Audit, Server};
use crate::python::Python;
use crate::run;
use crate::workspace::Workspace;
use anyhow::{Context, Result, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use strongroom_tests::Content;

const SMALL_BYTES: u64 = 10 << 10;
const LARGE_BYTES: u64 = 256 << 20;

#[derive(clap::Args)]
pub(crate) struct Options {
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

/// Files with their list of checksums. They are removed with it.
struct Delivery(PathBuf);

pub(crate) fn run(workspace: &Workspace, options: &Options) -> Result<()> {
    let program = options.programs.build()?.strongroom;
    let s5cmd = Python::ready(workspace)?.path_of("s5cmd");
    let folder = workspace.target().join("bench/import");
    for (files, length) in [(options.small, SMALL_BYTES), (options.large, LARGE_BYTES)] {
        if files > 0 {
            let delivery = Delivery::write(&folder, files, length)?;
            eprintln!("{files} files of {length} bytes");
            compare(&program, &s5cmd, &delivery, options.rounds)?;
        }
    }
    for names in [options.names / 10, options.names]
        .into_iter()
        .filter(|names| *names > 0)
    {
        let delivery = Delivery::write(&folder, names, 0)?;
        let server = Server::deployed(&program, 0, Audit::Off)?;
        let (seconds, memory) = measure(delivery.import(&program).arg("--dry-run"), &server)?;
        eprintln!("a dry run of {names} files: {seconds:.1} s, {memory} MB");
    }
    Ok(())
}

fn compare(program: &Path, s5cmd: &Path, delivery: &Delivery, rounds: u16) -> Result<()> {
    let mut ratios = Vec::new();
    for _ in 0..rounds {
        let server = Server::deployed(program, 0, Audit::Off)?;
        let (own, memory) = measure(&mut delivery.import(program), &server)?;
        let (again, _) = measure(&mut delivery.import(program), &server)?;
        drop(server);
        let server = Server::deployed(program, 0, Audit::Off)?;
        measure(Command::new(s5cmd).args(["mb", "s3://bench"]), &server)?;
        let mut copy = Command::new(s5cmd);
        let (other, _) = measure(
            copy.arg("cp")
                .arg(delivery.0.join("files/*"))
                .arg("s3://bench/"),
            &server,
        )?;
        eprintln!(
            "  import {own:.1} s with {memory} MB, and {again:.1} s when it is repeated; s5cmd {other:.1} s"
        );
        ratios.push(other / own);
    }
    ratios.sort_by(f64::total_cmp);
    eprintln!("  times as fast as s5cmd: {:.2}", ratios[ratios.len() / 2]);
    Ok(())
}

/// Its seconds, and the most memory of its first process in MB.
fn measure(client: &mut Command, server: &Server) -> Result<(f64, u64)> {
    let endpoint = server.endpoint("http").context("the gateway has no http")?;
    client.env_clear().stdout(Stdio::null()).envs([
        ("AWS_ENDPOINT_URL", endpoint),
        ("S3_ENDPOINT_URL", endpoint),
        ("AWS_REGION", "us-east-1"),
        ("AWS_ACCESS_KEY_ID", &server.access_key),
        ("AWS_SECRET_ACCESS_KEY", &server.secret_key),
    ]);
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
    Ok((began.elapsed().as_secs_f64(), peak * 1024 / 1_000_000))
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

impl Delivery {
    fn write(folder: &Path, files: u64, length: u64) -> Result<Self> {
        drop(Self(folder.to_owned()));
        let delivery = Self(folder.to_owned());
        for number in 0..files {
            let inner = folder.join(format!("files/{:04}", number / 1000));
            fs::create_dir_all(&inner)?;
            fs::write(
                inner.join(format!("sample-{number:08}.bin")),
                Content::new(number, length).all(),
            )?;
        }
        let list = "find files -type f -exec sha256sum {} + > sums && sync";
        run::run_quietly(Command::new("sh").args(["-c", list]).current_dir(folder))?;
        Ok(delivery)
    }

    fn import(&self, program: &Path) -> Command {
        let mut import = Command::new(program);
        import.args([
            "dataset",
            "import",
            "files",
            "s3://bench",
            "--checksums",
            "sums",
        ]);
        import.current_dir(&self.0);
        import
    }
}

impl Drop for Delivery {
    fn drop(&mut self) {
        let _missing = fs::remove_dir_all(&self.0);
    }
}
