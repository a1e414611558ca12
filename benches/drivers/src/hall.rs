//! A cluster of processes with two operators and a steward.

use crate::servers::Server;
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use strongroom_tests::{Joined, Layout};

pub(crate) struct Hall {
    pub(crate) name: &'static str,
    pub(crate) program: PathBuf,
    pub(crate) cluster: Joined,
    pub(crate) gateway: Server,
    second_operator: String,
}

impl Hall {
    pub(crate) fn start(name: &'static str, program: &Path) -> Result<Self> {
        let layout = Layout {
            storage: 3,
            gateway_keys: vec!["s3_tls = \"127.0.0.1:0\"".into()],
            ..Layout::default()
        };
        let cluster = Joined::start_laid_out(program.to_owned(), &format!("bench-{name}"), layout)?;
        Ok(Self {
            name,
            program: program.to_owned(),
            gateway: Server::gateway(&cluster, cluster.credentials()?)?,
            second_operator: cluster.operator_made_in(&cluster.folder("metadata-0"))?,
            cluster,
        })
    }

    pub(crate) fn add_site(&self, other: &Self) -> Result<()> {
        let file = self.cluster.folder("site.json");
        fs::write(&file, other.cluster.command(&["site", "show"])?.stdout)?;
        self.both(&[
            "site",
            "add",
            other.name,
            &file.to_string_lossy(),
            "--label",
            "0=0",
        ])
    }

    pub(crate) fn https(&self) -> Result<&str> {
        let endpoint = self.gateway.endpoint("https");
        endpoint.context("the gateway has no https")
    }

    /// Approves the replication of a bucket, and returns the command that carries it to `endpoint`.
    pub(crate) fn carrier(&self, bucket: &str, to: &Self, endpoint: &str) -> Result<Command> {
        self.both(&["site", "approve", to.name, bucket, "--replicate"])?;
        let (credentials, far) = (self.cluster.folder("credentials"), &to.gateway);
        let profile = format!(
            "[far]\naws_access_key_id = {}\naws_secret_access_key = {}\n",
            far.access_key, far.secret_key
        );
        fs::write(&credentials, profile)?;
        let mut carrier = self.dataset(&["replicate", &format!("s3://{bucket}"), "--to", to.name]);
        carrier
            .args(["--target-profile", "far", "--target-endpoint", endpoint])
            .arg("--target-ca")
            .args(&far.ca);
        self.gateway
            .give_key(&mut carrier)?
            .env("AWS_SHARED_CREDENTIALS_FILE", credentials);
        Ok(carrier)
    }

    /// Both operators run a command.
    pub(crate) fn both(&self, arguments: &[&str]) -> Result<()> {
        self.cluster.command(arguments)?;
        self.second(arguments)
    }

    pub(crate) fn second(&self, arguments: &[&str]) -> Result<()> {
        self.cluster
            .offline(&[arguments, &["--cluster", &self.second_operator]].concat())
            .map(drop)
    }

    pub(crate) fn dataset(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.program);
        command.arg("dataset").args(arguments);
        command
    }

    /// Runs a steward's command, and returns its answer.
    pub(crate) fn run(&self, command: &mut Command) -> Result<Value> {
        let output = self.gateway.give_key(command)?.arg("--json").output()?;
        ensure!(
            output.status.success(),
            "at {}: {}",
            self.name,
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(serde_json::from_slice(&output.stdout)?)
    }
}
