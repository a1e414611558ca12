//! Environments of programs from conda-forge, under `target/`. `micromamba` installs them. An environment is created
//! again when its list of packages changes.

use crate::run;
use anyhow::{Context, Result, bail, ensure};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Creates an environment in `target/conda/NAME` unless it exists, and returns its folder. Packages are pinned, such as
/// `restic=0.18.1`. The error contains what `micromamba` says about the missing package.
pub fn environment(target: &Path, name: &str, packages: &[&str]) -> Result<PathBuf> {
    let folder = target.join("conda");
    let environment = folder.join(name);
    let pinned = packages.join("\n");
    let stamp = environment.join("installed.txt");
    if fs::read_to_string(&stamp).is_ok_and(|installed| installed == pinned) {
        return Ok(environment);
    }
    if environment.exists() {
        fs::remove_dir_all(&environment).context("removing the old environment")?;
    }
    let mut micromamba = Command::new("micromamba");
    micromamba
        .args(["create", "--yes", "--root-prefix"])
        // All environments share its downloads, by hard links.
        .arg(folder.join("packages"))
        .arg("--prefix")
        .arg(&environment)
        .args(["--channel", "conda-forge", "--override-channels"])
        .args(packages);
    run::print_command(&micromamba);
    let done = match micromamba.output() {
        Err(error) if error.kind() == ErrorKind::NotFound => bail!(
            "`micromamba` is not on the PATH. It installs {} from conda-forge. Get it as \
             https://mamba.readthedocs.io describes, and run the command again",
            packages.join(", ")
        ),
        started => started.context("starting micromamba")?,
    };
    ensure!(
        done.status.success(),
        "micromamba: {}",
        reason(&String::from_utf8_lossy(&done.stderr))
    );
    // Written last, so that an interrupted installation is repeated.
    fs::write(&stamp, pinned).context("stamping the environment")?;
    Ok(environment)
}

/// The most precise line of an error: the last one below the general ones.
fn reason(errors: &str) -> &str {
    let general = |line: &&str| line.starts_with("error") || line.starts_with("critical");
    let precise = errors
        .lines()
        .rfind(|line| !line.trim().is_empty() && !general(line));
    precise
        .or(errors.lines().next())
        .unwrap_or_default()
        .trim_start_matches([' ', '└', '├', '│', '─'])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An error names the package that is missing, and otherwise what went wrong.
    #[test]
    fn the_reason_is_the_most_precise_line() {
        let missing = "error    libmamba Could not solve for environment specs
    The following package could not be installed
    └─ kopia =* * does not exist (perhaps a typo or a missing channel).
critical libmamba Could not solve for environment specs
";
        for (errors, wanted) in [
            (
                missing,
                "kopia =* * does not exist (perhaps a typo or a missing channel).",
            ),
            (
                "critical libmamba Download error\n",
                "critical libmamba Download error",
            ),
            ("", ""),
        ] {
            assert_eq!(reason(errors), wanted);
        }
    }
}
