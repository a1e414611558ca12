//! `cargo xtask bundle`: everything that an owner without internet needs, in one signed archive.
//!
//! ```text
//! target/tools/                  cargo-deb, cargo-generate-rpm and cargo-cyclonedx, installed once
//! target/bundle/NAME/            what is packed; NAME is strongroom-VERSION-MACHINE
//!   strongroom                   the program
//!   packages/                    .deb and .rpm, as strongroom/Cargo.toml describes them
//!   deploy/                      of this checkout, with the files of the container image
//!   README.md, docs/, …          of this checkout
//!   book/                        the same pages for a browser, with search (xtask/book/)
//!   strongroom.cdx.json          which crates are in the program (CycloneDX)
//!   SHA256SUMS                   of all files
//! target/bundle/NAME.tar.gz      the archive
//! target/bundle/NAME.tar.gz.sig  its signature, as `ssh-keygen -Y verify` reads it
//! ```

use crate::run::run;
use crate::workspace::Workspace;
use crate::{chart, conda, debian, release};
use anyhow::{Context, Result, ensure};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use walkdir::WalkDir;

/// Tools from crates.io, with their versions.
const DEB: (&str, &str) = ("cargo-deb", "3.8.0");
const RPM: (&str, &str) = ("cargo-generate-rpm", "0.21.1");
const SBOM: (&str, &str) = ("cargo-cyclonedx", "0.5.10");
/// From conda-forge.
const MDBOOK: &str = "mdbook=0.5.2";
/// What a signature says that it is for.
const NAMESPACE: &str = "strongroom";
/// Of this checkout, beside `deploy/`.
const DOCUMENTS: [&str; 5] = [
    "README.md",
    "CHANGELOG.md",
    "SECURITY.md",
    "LICENSE",
    "docs",
];
const SUMS: &str = "SHA256SUMS";

#[derive(clap::Args)]
pub(crate) struct Options {
    /// A finished program, which is packed instead of a new build
    #[arg(long, value_name = "FILE")]
    program: Option<PathBuf>,
    /// The SSH key that signs the archive; a public key, if an agent or a token has the private one [default: no
    /// signature]
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// Also make a cluster from the bundle on machines without a network, and check the Helm chart. Needs root, and
    /// installs tools first
    #[arg(long)]
    check: bool,
}

/// Writes the archive.
pub(crate) fn write(options: &Options) -> Result<()> {
    let workspace = Workspace::read()?;
    // First, so that a missing `micromamba` shows before the long build.
    let mdbook = conda::environment(workspace.target(), "mdbook", &[MDBOOK])?.join("bin/mdbook");
    let program = match &options.program {
        Some(program) => program.clone(),
        None => release::build(&workspace)?,
    };
    let folder = workspace.target().join("bundle");
    let version = &workspace.member("strongroom")?.version;
    let name = format!("strongroom-{version}-{}", std::env::consts::ARCH);
    let staged = folder.join(&name);
    if staged.exists() {
        fs::remove_dir_all(&staged).context("removing the old bundle")?;
    }
    fs::create_dir_all(staged.join("packages"))?;

    // The image and the bundle share one copy of the program.
    copy(&workspace.root().join("deploy"), &staged)?;
    debian::program("busybox", &["busybox"])?;
    let image = staged.join("deploy/container/image");
    run(Command::new(staged.join("deploy/container/collect"))
        .arg(&program)
        .arg(&image))?;
    let packed = staged.join("strongroom");
    fs::hard_link(image.join("usr/bin/strongroom"), &packed).context("linking the program")?;
    for document in DOCUMENTS {
        copy(&workspace.root().join(document), &staged)?;
    }
    run(Command::new("python3")
        .arg(workspace.root().join("xtask/book/build.py"))
        .args([mdbook, staged.join("book")]))?;
    write_packages(&workspace, &packed, &staged.join("packages"))?;
    write_sbom(&workspace, &staged.join("strongroom.cdx.json"))?;
    write_sums(&staged)?;

    let archive = pack(&folder, &name)?;
    match &options.key {
        Some(key) => sign(&archive, key)?,
        None => eprintln!("\nThe archive is not signed; --key FILE signs it."),
    }
    eprintln!("\n{}", archive.display());
    if options.check {
        check_offline(&workspace, &archive)?;
        chart::check(&packed)?;
    }
    Ok(())
}

/// Follows the manual from the archive to a cluster, with a signature that is made for it (`tests/offline/`).
fn check_offline(workspace: &Workspace, archive: &Path) -> Result<()> {
    debian::program("debootstrap", &["debootstrap"])?;
    debian::program("systemd-nspawn", &["systemd-container"])?;
    let folder = workspace.target().join("offline");
    let carried = folder.join("carried");
    if carried.exists() {
        fs::remove_dir_all(&carried)?;
    }
    fs::create_dir_all(&carried)?;
    copy(archive, &carried)?;
    let archive = carried.join(archive.file_name().context("the archive has a name")?);
    let (key, signers) = make_key(&carried)?;
    sign(&archive, &key)?;
    let mut check = Command::new("python3");
    check.arg(workspace.root().join("tests/offline/check.py"));
    run(check.args([folder, archive, signers]))
}

/// Makes a key for a test in a folder. Returns its file, and the file `signers` that names it.
fn make_key(folder: &Path) -> Result<(PathBuf, PathBuf)> {
    let (key, signers) = (folder.join("release"), folder.join("signers"));
    let mut make = Command::new("ssh-keygen");
    run(make.args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(&key))?;
    let public = fs::read_to_string(folder.join("release.pub"))?;
    fs::write(&signers, format!("strongroom {public}"))?;
    Ok((key, signers))
}

/// Copies a file or a folder into `to`, without what was built there.
fn copy(from: &Path, to: &Path) -> Result<()> {
    run(Command::new("cp")
        .args(["--recursive", "--no-target-directory"])
        .arg(from)
        .arg(to.join(from.file_name().context("the path has no name")?)))
}

/// Writes both packages into `to`.
fn write_packages(workspace: &Workspace, program: &Path, to: &Path) -> Result<()> {
    // Both tools look for the program in a target folder.
    let target = workspace.target().join("bundle/target");
    let built = target.join("release/strongroom");
    if target.exists() {
        fs::remove_dir_all(&target)?;
    }
    fs::create_dir_all(target.join("release"))?;
    fs::hard_link(program, built).context("linking the program")?;
    let help = target.join("release/help");
    run(Command::new(program).arg("--write-help").arg(&help))?;
    run(Command::new("gzip")
        .args(["--best", "--no-name", "--recursive"])
        .arg(help.join("man1")))?;
    let mut deb = tool(workspace, DEB)?;
    // The best compression takes minutes for a tenth of the size.
    deb.args([
        "deb",
        "--no-build",
        "--no-strip",
        "--fast",
        "--package",
        "strongroom",
    ]);
    run(deb.env("CARGO_TARGET_DIR", &target).arg("--output").arg(to))?;
    let mut rpm = tool(workspace, RPM)?;
    rpm.args(["generate-rpm", "--payload-compress", "gzip"]);
    rpm.args(["--package", "strongroom", "--target-dir"]);
    run(rpm.arg(&target).arg("--output").arg(to))
}

/// Writes which crates are in the program. The tool writes such a file beside the manifest of each of our packages.
fn write_sbom(workspace: &Workspace, to: &Path) -> Result<()> {
    let name = format!("sbom-{}", std::process::id());
    let mut sbom = tool(workspace, SBOM)?;
    sbom.args(["cyclonedx", "--format", "json", "--spec-version", "1.5"]);
    let written = run(sbom.args(["--quiet", "--override-filename", &name]));
    let file = |folder: &Path| folder.join(format!("{name}.json"));
    let ours = file(workspace.member("strongroom")?.folder());
    let text = written.and_then(|()| Ok(fs::read_to_string(ours)?));
    for member in workspace.members() {
        // After an error, some are missing.
        fs::remove_file(file(member.folder())).ok();
    }
    let text = text.context("listing the crates in the program")?;
    // Where this checkout lies is nobody's business.
    let root = workspace.root().display().to_string();
    fs::write(to, text.replace(&root, "/strongroom")).context("writing the list of crates")
}

/// A tool from crates.io, which is installed unless this version is.
fn tool(workspace: &Workspace, (name, version): (&str, &str)) -> Result<Command> {
    let folder = workspace
        .target()
        .join("tools")
        .join(format!("{name}-{version}"));
    let program = folder.join("bin").join(name);
    if !program.exists() {
        let mut install = Command::new("cargo");
        install.args(["install", "--locked", "--version", version, name, "--root"]);
        install.env("CARGO_TARGET_DIR", workspace.target().join("tools/target"));
        // Settings of this checkout are not meant for others' programs.
        install.env_remove("RUSTFLAGS").current_dir("/");
        run(install.arg(&folder))?;
    }
    let mut command = Command::new(program);
    command.current_dir(workspace.root());
    Ok(command)
}

/// Lists the files in a folder with their checksums, as `sha256sum` reads them.
fn write_sums(folder: &Path) -> Result<()> {
    let mut files = Vec::new();
    for entry in WalkDir::new(folder).sort_by_file_name() {
        let entry = entry?;
        if entry.file_type().is_file() {
            files.push(entry.path().strip_prefix(folder)?.to_owned());
        }
    }
    let sums = File::create(folder.join(SUMS))?;
    let mut sum = Command::new("sha256sum");
    sum.arg("--").args(files).current_dir(folder).stdout(sums);
    ensure!(sum.status()?.success(), "sha256sum failed");
    Ok(())
}

/// Packs the folder `name`. The same files make the same archive.
fn pack(folder: &Path, name: &str) -> Result<PathBuf> {
    let archive = folder.join(format!("{name}.tar.gz"));
    let mut tar = Command::new("tar");
    tar.args(["--create", "--sort=name", "--owner=0", "--group=0"]);
    tar.args([
        "--numeric-owner",
        "--mtime=@0",
        "--use-compress-program=gzip -n",
    ]);
    run(tar
        .arg("--file")
        .arg(&archive)
        .arg("--directory")
        .arg(folder)
        .arg(name))?;
    Ok(archive)
}

/// Signs a file: FILE.sig.
fn sign(file: &Path, key: &Path) -> Result<()> {
    let signature = signature(file);
    if signature.exists() {
        fs::remove_file(&signature)?;
    }
    let mut sign = Command::new("ssh-keygen");
    sign.args(["-q", "-Y", "sign", "-n", NAMESPACE, "-f"]);
    run(sign.arg(key).arg(file))
}

fn signature(file: &Path) -> PathBuf {
    PathBuf::from(format!("{}.sig", file.display()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Stdio;

    /// The command in the manual accepts the archive, and finds one changed byte in any of its files. So does the list
    /// of checksums once the archive is unpacked.
    /// Method: a small bundle, not compressed, in which each file is damaged in turn.
    #[test]
    #[ignore = "needs ssh-keygen; the part `bundle` runs it"]
    fn damage_to_any_file_is_found() {
        let folder = std::env::temp_dir().join(format!("strongroom-bundle-{}", std::process::id()));
        let staged = folder.join("small");
        fs::create_dir_all(staged.join("docs")).unwrap();
        let contents = ["the program", "the manual", "the licence"];
        for (name, content) in ["strongroom", "docs/manual", "LICENSE"]
            .iter()
            .zip(contents)
        {
            fs::write(staged.join(name), content).unwrap();
        }
        write_sums(&staged).unwrap();
        let archive = pack(&folder, "small").unwrap();
        let packed = Command::new("gzip").arg("-dc").arg(&archive).output();
        let archive = folder.join("small.tar");
        fs::write(&archive, packed.unwrap().stdout).unwrap();

        let (key, signers) = make_key(&folder).unwrap();
        sign(&archive, &key).unwrap();
        let verified = || {
            let mut verify = Command::new("ssh-keygen");
            verify.args(["-Y", "verify", "-I", "strongroom", "-n", "strongroom", "-f"]);
            verify.arg(&signers).arg("-s").arg(signature(&archive));
            verify.stdin(File::open(&archive).unwrap());
            verify.stdout(Stdio::null()).stderr(Stdio::null());
            verify.status().unwrap().success()
        };
        let complete = || {
            let mut sums = Command::new("sha256sum");
            sums.args(["--check", "--quiet", SUMS]).current_dir(&staged);
            sums.stdout(Stdio::null()).stderr(Stdio::null());
            sums.status().unwrap().success()
        };
        assert!(verified() && complete());

        let sound = fs::read(&archive).unwrap();
        for content in contents {
            let found = sound
                .windows(content.len())
                .position(|part| part == content.as_bytes());
            let mut damaged = sound.clone();
            damaged[found.unwrap()] ^= 1;
            fs::write(&archive, damaged).unwrap();
            assert!(!verified(), "{content}");
        }
        fs::write(&archive, sound).unwrap();
        assert!(verified());
        for name in ["strongroom", "docs/manual", "LICENSE"] {
            let sound = fs::read(staged.join(name)).unwrap();
            fs::write(staged.join(name), "damaged").unwrap();
            assert!(!complete(), "{name}");
            fs::write(staged.join(name), sound).unwrap();
        }
        fs::remove_dir_all(&folder).unwrap();
    }
}
