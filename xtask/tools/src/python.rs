//! Virtual environments for Python, under `target/`. Each has a file of requirements with pinned versions, and is
//! created again when that file changes.

use crate::run;
use crate::workspace::Workspace;
use anyhow::{Context, Result, ensure};
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use strongroom_tests::Cluster;

/// An environment that is ready to use.
pub struct Python {
    environment: PathBuf,
    /// The folder that contains the requirements.
    pub scripts: PathBuf,
}

impl Python {
    /// The environment of `cargo xtask test`, with the scripts in `tests/python`.
    pub fn ready(workspace: &Workspace) -> Result<Self> {
        let requirements = workspace.root().join("tests/python/requirements.txt");
        Self::create(workspace.target().join("python"), &requirements)
    }

    /// Creates an environment unless it exists. The requirements name every package.
    pub fn create(environment: PathBuf, requirements: &Path) -> Result<Self> {
        Self::install(environment, requirements, &["--no-deps"])
    }

    /// The same for requirements of others, which leave it to pip to find further packages and their versions.
    pub fn create_with_dependencies(environment: PathBuf, requirements: &Path) -> Result<Self> {
        Self::install(environment, requirements, &[])
    }

    /// An environment that something else has created.
    pub fn existing(environment: PathBuf, scripts: PathBuf) -> Self {
        Self {
            environment,
            scripts,
        }
    }

    /// The error contains the last message of pip.
    fn install(environment: PathBuf, requirements: &Path, options: &[&str]) -> Result<Self> {
        let scripts = requirements
            .parent()
            .context("the requirements have no folder")?;
        let python = Self {
            environment,
            scripts: scripts.to_owned(),
        };
        let pinned = fs::read(requirements)
            .with_context(|| format!("reading {}", requirements.display()))?;
        let stamp = python.environment.join("installed.txt");
        if fs::read(&stamp).is_ok_and(|installed| installed == pinned) {
            return Ok(python);
        }
        if python.environment.exists() {
            fs::remove_dir_all(&python.environment).context("removing the old environment")?;
        }
        run::run(
            Command::new("python3")
                .args(["-m", "venv"])
                .arg(&python.environment),
        )?;
        let mut pip = python.program("pip");
        pip.args(["install", "--quiet"])
            .args(options)
            .arg("-r")
            .arg(requirements);
        run::print_command(&pip);
        let done = pip.output().context("starting pip")?;
        let errors = String::from_utf8_lossy(&done.stderr);
        let last = errors.lines().rfind(|line| !line.starts_with("[notice]"));
        ensure!(done.status.success(), "pip: {}", last.unwrap_or_default());
        // Written last, so that an interrupted installation is repeated.
        fs::write(&stamp, pinned).context("stamping the environment")?;
        Ok(python)
    }

    /// A program of the environment.
    pub fn program(&self, name: &str) -> Command {
        Command::new(self.path_of(name))
    }

    /// The path of a program of the environment.
    pub fn path_of(&self, name: &str) -> PathBuf {
        self.environment.join("bin").join(name)
    }

    /// A program with the addresses of a cluster in its variables. They include the usual AWS variables, so clients
    /// need no further settings and do not use the AWS configuration of the person who runs them.
    pub fn program_on(&self, name: &str, cluster: &Cluster) -> Command {
        let endpoints = cluster.endpoints();
        let mut command = self.program_at(name, endpoints.s3, cluster.data());
        command
            .env("STRONGROOM_S3_TLS", format!("https://{}", endpoints.s3_tls))
            .env("AWS_CA_BUNDLE", cluster.data().join("ca.pem"));
        command
    }

    /// The same with the address of S3 over http, and the folder that contains the credentials.
    pub fn program_at(&self, name: &str, s3: SocketAddr, folder: &Path) -> Command {
        let mut command = self.program(name);
        command
            .env("STRONGROOM_S3", format!("http://{s3}"))
            .env("AWS_SHARED_CREDENTIALS_FILE", folder.join("credentials"))
            .env("AWS_CONFIG_FILE", "/dev/null")
            .env("AWS_DEFAULT_REGION", "us-east-1")
            .env("AWS_EC2_METADATA_DISABLED", "true")
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .env("PYTHONUNBUFFERED", "1");
        for inherited in [
            "AWS_PROFILE",
            "AWS_ACCESS_KEY_ID",
            "AWS_SECRET_ACCESS_KEY",
            "AWS_ENDPOINT_URL",
        ] {
            command.env_remove(inherited);
        }
        command.env("PATH", self.path());
        command
    }

    /// The variable `PATH`, with the programs of the environment first.
    pub fn path(&self) -> std::ffi::OsString {
        let own = [self.environment.join("bin")];
        let inherited = std::env::var_os("PATH").unwrap_or_default();
        let all = own.into_iter().chain(std::env::split_paths(&inherited));
        std::env::join_paths(all).unwrap_or(inherited)
    }

    /// A script beside the requirements.
    pub fn script(&self, name: &str) -> PathBuf {
        Path::new(&self.scripts).join(name)
    }
}

/// The Python tests in one file, or all of them if `file` is empty.
pub fn pytest(python: &Python, cluster: &Cluster, file: &str) -> Command {
    let mut command = python.program_on("pytest", cluster);
    quietly(&mut command).arg(python.scripts.join(file));
    command
}

/// Has pytest print little, and leave no cache. It lists the time of each test, which `cargo xtask test` records and hides.
pub fn quietly(pytest: &mut Command) -> &mut Command {
    pytest
        .args(["-q", "-p", "no:cacheprovider"])
        .args(["--durations=0", "--durations-min=0"])
}
