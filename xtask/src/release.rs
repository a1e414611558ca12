//! `cargo xtask release`: builds the program with profile-guided optimisation.
//!
//! When it was chosen, a plain build took 1.15 to 1.75 times the processor time for small requests and listings, and 1.02
//! to 1.07 times for objects of 64 MiB (`cargo xtask bench beside`). Requests that the workload lacks gain less.
//!
//! ```text
//! target/guided/counting/         a build that counts which branches it takes
//! target/guided/counts/           what it has counted under `benches/drivers/src/s3/workload.rs`
//! target/guided/counts.profdata   the same in one file
//! target/guided/optimised/        the build that the counts have guided
//! ```
//!
//! The counts only decide what the compiler inlines and where it puts code. They differ a little from run to run, so
//! they are taken again only when the program has changed.

use crate::debian;
use crate::run::{cargo, run};
use crate::workspace::Workspace;
use anyhow::{Context, Result, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Builds the program, and prints where it is.
pub(crate) fn command() -> Result<()> {
    eprintln!("\n{}", build(&Workspace::read()?)?.display());
    Ok(())
}

/// Builds the program, unless it is up to date. Returns its file.
pub(crate) fn build(workspace: &Workspace) -> Result<PathBuf> {
    for name in ["RUSTFLAGS", "CARGO_ENCODED_RUSTFLAGS"] {
        ensure!(
            std::env::var_os(name).is_none(),
            "{name} would replace the flags of this build; use CARGO_BUILD_RUSTFLAGS, which adds to them"
        );
    }
    let compiler = Compiler::find()?;
    let folder = workspace.target().join("guided");
    let (counts, merged) = (folder.join("counts"), folder.join("counts.profdata"));
    let count = format!("-Cprofile-generate={}", counts.display());
    let counting = compiler.build(&folder.join("counting"), &[&count])?;

    let modified = |file: &Path| fs::metadata(file).and_then(|file| file.modified()).ok();
    if modified(&merged) < modified(&counting) {
        if counts.exists() {
            fs::remove_dir_all(&counts).context("removing old counts")?;
        }
        bench_drivers::exercise(workspace, &counting)?;
        run(Command::new(&compiler.profdata)
            .args(["merge", "--output"])
            .args([&merged, &counts]))?;
    }

    let guide = format!("-Cprofile-use={}", merged.display());
    // By default, LLVM makes all code small instead of fast that the workload has not run. That would include repair,
    // and the code for other processors than this one.
    let keep_fast = "-Cllvm-args=-pgso=false";
    compiler.build(&folder.join("optimised"), &[&guide, keep_fast])
}

struct Compiler {
    /// Such as `x86_64-unknown-linux-gnu`.
    host: String,
    /// The `llvm-profdata` of the compiler's version of LLVM.
    profdata: PathBuf,
}

impl Compiler {
    /// Takes `llvm-profdata` from rustup's component `llvm-tools` if that is installed, and otherwise from Debian.
    fn find() -> Result<Self> {
        let version = ask_rustc(&["--version", "--verbose"])?;
        let field = |name: &str| {
            let value = version.lines().find_map(|line| line.strip_prefix(name));
            value.with_context(|| format!("rustc does not print {name:?}"))
        };
        let libraries = PathBuf::from(ask_rustc(&["--print", "target-libdir"])?.trim());
        let mut profdata = libraries.with_file_name("bin").join("llvm-profdata");
        if !profdata.exists() {
            let llvm = field("LLVM version: ")?;
            let major = llvm.split_once('.').map_or(llvm, |(major, _)| major);
            let package = format!("llvm-{major}");
            profdata = debian::program(&format!("llvm-profdata-{major}"), &[&package])
                .context("`rustup component add llvm-tools` also installs llvm-profdata")?;
        }
        Ok(Self {
            host: field("host: ")?.to_owned(),
            profdata,
        })
    }

    /// Builds with the profile `dist` and further flags. Returns the program.
    fn build(&self, target: &Path, flags: &[&str]) -> Result<PathBuf> {
        let flags = format!("build.rustflags={}", serde_json::to_string(flags)?);
        run(cargo("build")
            .args(["--profile=dist", "--locked", "--package", "strongroom"])
            // With `--target`, the flags do not apply to build scripts.
            .args(["--target", &self.host, "--config", &flags])
            .arg("--target-dir")
            .arg(target))?;
        Ok(target.join(&self.host).join("dist/strongroom"))
    }
}

fn ask_rustc(arguments: &[&str]) -> Result<String> {
    let done = Command::new("rustc").args(arguments).output();
    let done = done.context("starting rustc")?;
    ensure!(done.status.success(), "rustc: {}", done.status);
    Ok(String::from_utf8(done.stdout)?)
}
