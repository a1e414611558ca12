//! `cargo xtask programs`: runs programs that people use on top of S3, such as Terraform and restic, over http and
//! https.
//!
//! ```text
//! PROGRAMS below         the programs, and the packages that they come in
//! tests/programs/        test_NAME.py: what each does; a test is a row of the table
//! target/programs/       results of the last run
//! docs/reference/s3-compatibility/ kept results, from which `report` writes docs/reference/s3-compatibility.md
//! ```
//!
//! If a program cannot be installed, the results contain the error. Programs that no registry has yet are listed, too:
//! their error says so in the results, and goes away by itself when that changes.

use crate::python::Python;
use crate::s3_tests::kept;
use crate::workspace::Workspace;
use crate::{build, conda, report, run, test_run};
use anyhow::{Context, Result, bail, ensure};
use serde::Serialize;
use std::collections::BTreeMap;
use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;
use strongroom_tests::{Cluster, Shape};

pub(crate) const MINIO_CLIENT: &str = "minio-client=2025.08.13.08.35.41";

/// Where a program comes from.
enum Source {
    /// Pinned packages of conda-forge. The first names the program.
    Conda(&'static [&'static str]),
    /// Packages of PyPI, in `tests/programs/requirements-NAME.txt`.
    Pip,
    /// A library in Maven Central.
    Maven(&'static str),
}

const PROGRAMS: [(&str, Source); 14] = [
    (
        "terraform",
        Source::Conda(&["terraform=1.15.5", "terraform-provider-aws=6.46.0"]),
    ),
    ("restic", Source::Conda(&["restic=0.18.1"])),
    ("mc", Source::Conda(&[MINIO_CLIENT])),
    (
        "duckdb",
        Source::Conda(&["duckdb-cli=1.5.1", "duckdb-extension-httpfs=1.5.1"]),
    ),
    ("pyiceberg", Source::Pip),
    ("deltalake", Source::Pip),
    ("pylance", Source::Pip),
    ("icechunk", Source::Pip),
    ("dvc", Source::Pip),
    ("kopia", Source::Conda(&["kopia"])),
    ("velero", Source::Conda(&["velero"])),
    ("lakefs", Source::Conda(&["lakefs"])),
    // The target of event notifications, of which no other program is one.
    ("nats-server", Source::Conda(&["nats-server"])),
    (
        "aws-sdk-java",
        Source::Maven("software.amazon.awssdk:s3:2.59.7"),
    ),
];

/// What the tests get to know about a program.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum Installation {
    /// Its environment, and the packages that it consists of.
    Installed { folder: PathBuf, version: String },
    /// It could not be installed. The text goes into the kept results, so it names nothing of this machine.
    Missing(String),
}

/// Runs all programs, or those in `names`. With `keep`, writes the results into the documentation.
pub(crate) fn run(names: &[String], keep: bool) -> Result<()> {
    let workspace = Workspace::read()?;
    if let Some(name) = names
        .iter()
        .find(|name| !PROGRAMS.iter().any(|(known, _)| known == name))
    {
        let all: Vec<_> = PROGRAMS.iter().map(|(name, _)| *name).collect();
        bail!("no program {name:?}; there are {}", all.join(", "));
    }
    ensure!(
        !keep || names.is_empty(),
        "only results of all programs are kept"
    );
    let folder = workspace.target().join("programs");
    fs::create_dir_all(&folder).context("making target/programs")?;
    let mut installations = BTreeMap::new();
    for (name, source) in &PROGRAMS {
        if names.is_empty() || names.iter().any(|wanted| wanted == name) {
            let installation = installed(&workspace, name, source).unwrap_or_else(|error| {
                eprintln!("{name} is not tried: {error:#}");
                Installation::Missing("not installed".into())
            });
            installations.insert(*name, installation);
        }
    }
    let list = folder.join("list.json");
    fs::write(&list, serde_json::to_vec_pretty(&installations)?)
        .context("writing the list of programs")?;

    build::program()?;
    let suite = Python::ready(&workspace)?;
    // Buckets name it as a target of their events. It only has to be there, until the end.
    let target = TcpListener::bind("127.0.0.1:0").context("listening")?;
    let webhook = format!("programs=http://{}", target.local_addr()?);
    let shape = Shape::default();
    let mut cluster = Cluster::start_with("programs", shape, &["--webhook", &webhook])?;
    let mut public = Cluster::start_with("programs-public", shape, &["--public-buckets"])?;
    let endpoints = public.endpoints();
    administer_accounts(&cluster, &folder)?;
    let mut tests = suite.program_on("pytest", &cluster);
    tests
        .args(["-q", "-p", "no:cacheprovider", "--tb=short"])
        .arg(workspace.root().join("tests/programs"))
        .env("STRONGROOM_DATA", cluster.data())
        .env("STRONGROOM_DATA_PUBLIC", public.data())
        .env("STRONGROOM_S3_PUBLIC", format!("http://{}", endpoints.s3))
        .env(
            "STRONGROOM_S3_TLS_PUBLIC",
            format!("https://{}", endpoints.s3_tls),
        )
        .env("STRONGROOM_PROGRAMS", list)
        .env("STRONGROOM_RESULTS", folder.join(report::PROGRAMS));
    let (_, outcome) = test_run::run_counted(&mut tests);
    cluster.stop()?;
    public.stop()?;
    if keep {
        let kept = workspace.root().join(kept::KEPT).join(report::PROGRAMS);
        fs::copy(folder.join(report::PROGRAMS), kept).context("keeping the results")?;
        report::write(workspace.root())?;
    }
    outcome
}

/// Lets the cluster's user manage accounts by IAM's API, as Terraform does.
fn administer_accounts(cluster: &Cluster, folder: &Path) -> Result<()> {
    let policy = folder.join("accounts.json");
    let text = r#"{"Statement": {"Effect": "Allow", "Action": "iam:*", "Resource": "*"}}"#;
    fs::write(&policy, text).context("writing a policy")?;
    let path = policy.to_string_lossy();
    let set = cluster.run(&["user", "policy", "set", "root", "accounts", &path])?;
    ensure!(
        set.status.success(),
        "setting a policy: {}",
        String::from_utf8_lossy(&set.stderr)
    );
    Ok(())
}

fn installed(workspace: &Workspace, name: &str, source: &Source) -> Result<Installation> {
    match source {
        Source::Conda(packages) => Ok(Installation::Installed {
            folder: conda::environment(workspace.target(), name, packages)?,
            version: packages.join(", ").replace('=', " "),
        }),
        Source::Pip => {
            let requirements = format!("tests/programs/requirements-{name}.txt");
            let requirements = workspace.root().join(requirements);
            let folder = workspace.target().join("programs").join(name);
            Python::create(folder.clone(), &requirements)?;
            let pinned = fs::read_to_string(&requirements)?;
            let version = pinned.lines().find_map(|line| {
                let (package, version) = line.split_once("==")?;
                (package == name).then(|| format!("{name} {version}"))
            });
            Ok(Installation::Installed {
                folder,
                version: version.with_context(|| format!("the requirements do not name {name}"))?,
            })
        }
        Source::Maven(library) => {
            download_from_maven(workspace, library)?;
            bail!("{library} can be had, but no test uses it yet")
        }
    }
}

fn download_from_maven(workspace: &Workspace, library: &str) -> Result<()> {
    let packages = ["maven=3.9.16", "openjdk=25.0.2"];
    let java = conda::environment(workspace.target(), "java", &packages)?;
    let mut maven = Command::new(java.join("bin/mvn"));
    maven
        .args(["--batch-mode", "--quiet"])
        .arg("org.apache.maven.plugins:maven-dependency-plugin:3.8.1:get")
        .arg(format!("-Dartifact={library}"))
        .arg(format!(
            "-Dmaven.repo.local={}",
            workspace.target().join("maven").display()
        ))
        .env("JAVA_HOME", java.join("lib/jvm"));
    run::print_command(&maven);
    let done = maven.output().context("starting mvn")?;
    let said = String::from_utf8_lossy(&done.stdout);
    // The last cause in the chain is the one that helps.
    let cause = said
        .lines()
        .find_map(|line| line.split_once(" from/to "))
        .map(|(_, cause)| cause);
    ensure!(
        done.status.success(),
        "maven: {}",
        cause.or(said.lines().next()).unwrap_or_default()
    );
    Ok(())
}
