//! `cargo xtask test --changed REV`: the parts that guard the files which differ from a revision.

use crate::parts::Part::{self, *};
use anyhow::{Context, Result, ensure};
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

/// Paths, and the parts that guard them. A file gets the parts of every path that it is under, and the gate. Rust
/// sources and manifests also get the part `crates`.
#[rustfmt::skip]
const GUARDS: &[(&str, &[Part])] = &[
    ("Cargo.lock Cargo.toml .cargo",                       &[System, Builds]),
    ("deny.toml lib/disk lib/seal",                        &[Builds]),
    ("lib/types lib/messages lib/ca lib/seal lib/rpc",     &[System, Stories, Upgrade]),
    ("metadata storage-node",                              &[System, Stories, Upgrade]),
    ("lib/jobs lib/machine lib/policy",                    &[System, Stories]),
    ("client gateway strongroom",                          &[System, Stories]),
    ("lib/crc lib/disk erasure",                           &[System, Seeds]),
    ("client storage-node metadata/raft",                  &[Seeds, Faults]),
    ("lib/rpc metadata/raft/src/fitness tests/half_broken", &[HalfBroken]),
    ("metadata/state tests/sim tests/fuzz",                &[Seeds]),
    ("metadata/state/src/placement benches/fleet",         &[Fleet]),
    ("metadata/service/src/fleet",                         &[Fleet, Seeds]),
    ("metadata/service/src/destruction",                   &[Datasets, Life]),
    ("metadata/service/src/ring_keys",                     &[Datasets, Life]),
    ("metadata/service/src/transfers",                     &[Datasets, Life]),
    ("metadata/service/src/recovery",                      &[Faults]),
    ("strongroom/commands/recovery",                       &[Faults]),
    ("gateway lib/sigv4",                                  &[Clients, Datasets]),
    ("lib/identity strongroom/console strongroom/root-key", &[Services]),
    ("strongroom/dataset strongroom/media",                &[Datasets]),
    ("strongroom/s3-endpoint",                             &[Datasets, Mount]),
    ("strongroom/mount tests/mount",                       &[Mount]),
    ("strongroom/deployer",                                &[Services, Upgrade]),
    ("python examples docs/training",                      &[Python]),
    ("docs/operating/deploy.md",                           &[System, Bundle]),
    ("deploy",                                             &[System, Services, Bundle]),
    ("tests/it tests/src tests/register tests/wire",       &[System, Faults]),
    ("tests/it/processes/upgrade xtask/src/upgrade.rs",    &[Upgrade]),
    ("tests/it/processes/upgrade.rs",                      &[Upgrade]),
    ("tests/life",                                         &[Stories, Life, Mount]),
    ("tests/python docs/stewarding",                       &[Datasets, Services]),
    ("tests/clients tests/programs",                       &[Clients]),
    ("tests/chart tests/console tests/sign_in",            &[Services]),
    ("xtask/src/release.rs xtask/src/bundle.rs",           &[Release, Bundle]),
    ("xtask/book",                                         &[Bundle]),
];

/// Uncommitted and untracked files count, and a moved file counts in both places.
pub(crate) fn parts(root: &Path, revision: &str) -> Result<Vec<Part>> {
    let diff = [
        "diff",
        "-z",
        "--name-only",
        "--no-renames",
        "--end-of-options",
        revision,
        "--",
    ];
    let files =
        git(root, &diff)? + &git(root, &["ls-files", "-z", "--others", "--exclude-standard"])?;
    Ok(guards(files.split('\0')))
}

fn git(root: &Path, arguments: &[&str]) -> Result<String> {
    let done = Command::new("git")
        .args(arguments)
        .current_dir(root)
        .output();
    let done = done.context("starting git")?;
    ensure!(
        done.status.success(),
        "git: {}",
        String::from_utf8_lossy(&done.stderr).trim()
    );
    Ok(String::from_utf8_lossy(&done.stdout).into_owned())
}

fn guards<'a>(files: impl IntoIterator<Item = &'a str>) -> Vec<Part> {
    let mut found = BTreeSet::from([Gate]);
    for file in files.into_iter().map(Path::new) {
        if file.extension().is_some_and(|it| it == "rs")
            || file.file_stem().is_some_and(|it| it == "Cargo")
        {
            found.insert(Crates);
        }
        for (paths, parts) in GUARDS {
            if paths.split(' ').any(|path| file.starts_with(path)) {
                found.extend(*parts);
            }
        }
    }
    found.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    /// A new part or crate cannot be forgotten, and a row does not outlive its path.
    #[test]
    fn the_table_matches_the_repository() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let paths = || GUARDS.iter().flat_map(|(paths, _)| paths.split(' '));
        assert_eq!(paths().find(|path| !root.join(path).exists()), None);
        assert_eq!(guards(paths()), Part::all());
        let folders = [root.clone(), root.join("lib")].map(|it| fs::read_dir(it).unwrap());
        for path in folders.into_iter().flatten().map(|it| it.unwrap().path()) {
            let name = path.strip_prefix(&root).unwrap().to_str().unwrap();
            if path.join("Cargo.toml").exists() && !["benches", "tests", "xtask"].contains(&name) {
                assert_ne!(guards([name]), [Gate], "no part guards {name}");
            }
        }
    }

    #[test]
    fn moved_and_untracked_files_choose_their_parts() {
        let scratch = strongroom_tests::place::scratch().unwrap();
        let root = scratch.join(format!("changed-{}", std::process::id()));
        let git = |line: &str| git(&root, &Vec::from_iter(line.split(' '))).unwrap();
        let write = |folder| {
            fs::create_dir_all(root.join(folder)).unwrap();
            fs::write(root.join(folder).join("größe"), "text").unwrap();
        };
        write("python");
        git("init");
        git("add .");
        let before = git("write-tree");
        assert_eq!(parts(&root, before.trim()).unwrap(), [Gate]);
        git("mv python gateways");
        write("tests/mount");
        assert_eq!(parts(&root, before.trim()).unwrap(), [Gate, Mount, Python]);
        assert!(parts(&root, "no-such-revision").is_err());
        fs::remove_dir_all(root).unwrap();
    }
}
