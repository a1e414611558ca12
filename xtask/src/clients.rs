//! `cargo xtask clients`: runs many S3 clients through one scenario, over http and https.
//!
//! ```text
//! CLIENTS below          the clients, and where each is installed
//! tests/clients/         with_NAME: implements the scenario's operations with that client
//!                        test_clients.py: the scenario    test_operations.py: every operation of S3
//!                        test_model.py: what AWS has added to S3, by the newest botocore
//! target/clients/        installed clients; results of the last run
//! docs/reference/s3-compatibility/ kept results, from which `report` writes docs/reference/s3-compatibility.md
//! ```
//!
//! If a client cannot be installed, the results contain the error.

use crate::python::{Python, quietly};
use crate::s3_tests::kept;
use crate::workspace::Workspace;
use crate::{build, conda, go, npm, report, run, test_run};
use anyhow::{Context, Result, bail, ensure};
use serde::Serialize;
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use strongroom_tests::Cluster;

const AWS_CLI_2: &str = "awscli=2.36.47";

/// Where a client is installed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Home {
    /// In the environment of `cargo xtask test`.
    Suite,
    /// In an environment for clients that only `cargo xtask clients` runs.
    Matrix,
    /// In its own environment, because s3fs needs an older botocore.
    S3fs,
    /// Beside its node modules.
    Node,
    /// Built by cargo.
    Cargo,
    /// Built by Go's compiler.
    Go,
    /// From conda-forge, because PyPI has only version 1 of the AWS CLI.
    AwsCli2,
}

struct Client {
    name: &'static str,
    home: Home,
}

const CLIENTS: [Client; 18] = [
    client("boto3", Home::Suite),
    client("awscli", Home::Suite),
    client("awscli2", Home::AwsCli2),
    client("s5cmd", Home::Suite),
    client("rclone", Home::Suite),
    client("pyarrow", Home::Suite),
    client("aws_sdk_s3", Home::Cargo),
    client("object_store", Home::Cargo),
    client("javascript", Home::Node),
    client("awscrt", Home::Matrix),
    client("s3torchconnectorclient", Home::Matrix),
    client("s3dlio", Home::Matrix),
    client("webdataset", Home::Matrix),
    client("obstore", Home::Matrix),
    client("s3fs", Home::S3fs),
    client("minio", Home::Matrix),
    client("s3cmd", Home::Matrix),
    client("aws-sdk-go-v2", Home::Go),
];

const fn client(name: &'static str, home: Home) -> Client {
    Client { name, home }
}

/// What the scenario gets to know about a client.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum Installation {
    /// The command that starts it.
    Command(Vec<PathBuf>),
    /// Why it could not be installed.
    Missing(String),
}

/// Runs all clients, or those in `names`. With `keep`, writes the results into the documentation.
pub(crate) fn run(names: &[String], keep: bool) -> Result<()> {
    let workspace = Workspace::read()?;
    let known = |name: &String| CLIENTS.iter().any(|client| client.name == name);
    if let Some(name) = names.iter().find(|name| !known(name)) {
        let all: Vec<_> = CLIENTS.iter().map(|client| client.name).collect();
        bail!("no client {name:?}; there are {}", all.join(", "));
    }
    ensure!(
        !keep || names.is_empty(),
        "only results of all clients are kept"
    );
    build::programs()?;
    let suite = Python::ready(&workspace)?;
    let mut cluster = Cluster::start("clients")?;
    let chosen = CLIENTS
        .iter()
        .filter(|client| names.is_empty() || names.iter().any(|name| name == client.name));
    let mut scenario = pytest(&workspace, &suite, &cluster, chosen, "test_clients.py")?;
    let (_, outcome) = test_run::run_counted(&mut scenario);
    let operations = match names.is_empty() {
        true => walk_model(&workspace, &cluster),
        false => Ok(()),
    };
    cluster.stop()?;
    if keep {
        let kept = workspace.root().join(kept::KEPT);
        for name in ["clients.json", "operations.json"] {
            fs::copy(folder(&workspace).join(name), kept.join(name))
                .with_context(|| format!("keeping {name}"))?;
        }
        report::write(workspace.root())?;
    }
    outcome.and(operations)
}

/// Tests every operation, header and action that the newest botocore or the AWS CLI knows.
fn walk_model(workspace: &Workspace, cluster: &Cluster) -> Result<()> {
    let requirements = workspace
        .root()
        .join("tests/clients/requirements-newest.txt");
    let newest = Python::create_with_dependencies(folder(workspace).join("newest"), &requirements)?;
    let upgrade = ["install", "--quiet", "--upgrade", "-r"];
    run::run(newest.program("pip").args(upgrade).arg(&requirements))?;
    let aws_cli = aws_cli_2(workspace)?;
    let test = |file| {
        let mut tests = pytest(workspace, &newest, cluster, [].into_iter(), file)?;
        test_run::run_counted(tests.env("STRONGROOM_AWS_CLI", &aws_cli)).1
    };
    let operations = test("test_operations.py");
    operations.and(test("test_model.py"))
}

fn folder(workspace: &Workspace) -> PathBuf {
    workspace.target().join("clients")
}

fn pytest<'c>(
    workspace: &Workspace,
    suite: &Python,
    cluster: &Cluster,
    clients: impl Iterator<Item = &'c Client>,
    file: &str,
) -> Result<Command> {
    let folder = folder(workspace);
    fs::create_dir_all(&folder).context("making target/clients")?;
    let mut homes = BTreeMap::new();
    let mut installations = BTreeMap::new();
    for client in clients {
        // Each home is installed once. An error applies to all its clients.
        let home = homes.entry(client.home).or_insert_with(|| {
            installed(workspace, suite, client.home).map_err(|e| format!("{e:#}"))
        });
        let installation = match home {
            Ok(start) => Installation::Command(start(client.name)),
            Err(error) => Installation::Missing(error.clone()),
        };
        installations.insert(client.name, installation);
    }
    let list = folder.join("list.json");
    fs::write(&list, serde_json::to_vec_pretty(&installations)?)
        .context("writing the list of clients")?;
    let results = folder.join(file.replace("test_", "").replace(".py", ".json"));
    let mut command = suite.program_on("pytest", cluster);
    quietly(&mut command)
        .arg("--tb=short")
        .arg(workspace.root().join("tests/clients").join(file))
        .env("STRONGROOM_CLIENTS", list)
        .env("STRONGROOM_RESULTS", results);
    Ok(command)
}

/// Returns the command that starts a client.
type Start = Box<dyn Fn(&str) -> Vec<PathBuf>>;

/// Installs what the clients of a home need.
fn installed(workspace: &Workspace, suite: &Python, home: Home) -> Result<Start> {
    let scripts = workspace.root().join("tests/clients");
    let python = |interpreter: PathBuf, scripts: PathBuf| -> Start {
        Box::new(move |name| vec![interpreter.clone(), scripts.join(format!("with_{name}.py"))])
    };
    match home {
        Home::Suite => Ok(python(suite.path_of("python"), scripts)),
        Home::Matrix | Home::S3fs => {
            let name = match home {
                Home::S3fs => "s3fs",
                _ => "matrix",
            };
            let requirements = scripts.join(format!("requirements-{name}.txt"));
            let environment = Python::create(folder(workspace).join(name), &requirements)?;
            Ok(python(environment.path_of("python"), scripts))
        }
        Home::AwsCli2 => {
            let interpreter = aws_cli_2(workspace)?.join("bin/python");
            // The adapter runs the `aws` beside its interpreter.
            Ok(Box::new(move |_| {
                vec![interpreter.clone(), scripts.join("with_awscli.py")]
            }))
        }
        Home::Node => {
            let node = folder(workspace).join("node");
            npm::install(&scripts, &["with_javascript.mjs"], &node)?;
            Ok(Box::new(move |name| {
                vec!["node".into(), node.join(format!("with_{name}.mjs"))]
            }))
        }
        Home::Go => {
            let program = go::client(workspace, &folder(workspace).join("go"))?;
            Ok(Box::new(move |_| vec![program.clone()]))
        }
        Home::Cargo => {
            let examples = strongroom_tests::program()?.with_file_name("examples");
            Ok(Box::new(move |name| {
                vec![examples.join(format!("with_{name}"))]
            }))
        }
    }
}

/// Installs version 2 of the AWS CLI, and returns its environment.
fn aws_cli_2(workspace: &Workspace) -> Result<PathBuf> {
    conda::environment(workspace.target(), "awscli", &[AWS_CLI_2])
}
