//! Garage from conda-forge, as its quick start sets up a single server: one copy, in one folder.

use super::Server;
use super::guarded::{Guarded, ports};
use anyhow::{Context, Result, ensure};
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use xtask_tools::workspace::Workspace;
use xtask_tools::{conda, run};

pub(crate) const NAME: &str = "garage";
const PACKAGE: [&str; 1] = ["garage=2.2.0"];
/// Garage takes keys of this form only.
const KEY: &str = "GK000000000000000000000001";
const SECRET: &str = "0000000000000000000000000000000000000000000000000000000000000001";
const READY_WITHIN: Duration = Duration::from_secs(30);

/// Installs and starts it. `folder` is removed when it ends.
pub(crate) fn start(workspace: &Workspace, folder: &Path) -> Result<Server> {
    let program = conda::environment(workspace.target(), NAME, &PACKAGE)?.join("bin/garage");
    fs::create_dir_all(folder).context("making its folder")?;
    let [s3, rpc] = ports(2)?[..] else {
        unreachable!("two ports were asked for")
    };
    let path = folder.display();
    let config = folder.join("garage.toml");
    // The load program signs for this region.
    let text = format!(
        "metadata_dir = \"{path}/meta\"\ndata_dir = \"{path}/data\"\ndb_engine = \"lmdb\"\n\
         replication_factor = 1\nrpc_bind_addr = \"127.0.0.1:{rpc}\"\nrpc_public_addr = \"127.0.0.1:{rpc}\"\n\
         rpc_secret = \"{SECRET}\"\n\
         [s3_api]\ns3_region = \"us-east-1\"\napi_bind_addr = \"127.0.0.1:{s3}\"\n"
    );
    fs::write(&config, text).context("writing its configuration")?;
    let garage = || {
        let mut command = Command::new(&program);
        command.arg("-c").arg(&config);
        command
    };
    let log = File::create(folder.with_extension("log")).context("making its log")?;
    let mut server = garage();
    server.arg("server").stdout(log.try_clone()?).stderr(log);
    let child = Guarded::start(&mut server, Some(folder.to_owned()))?;

    let begun = Instant::now();
    let node = loop {
        let output = garage().args(["node", "id", "--quiet"]).output()?;
        let mut status = garage();
        status
            .arg("status")
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        if output.status.success() && status.status()?.success() {
            let text = String::from_utf8(output.stdout).context("the id of its node")?;
            break text.split('@').next().unwrap_or_default().to_owned();
        }
        ensure!(begun.elapsed() < READY_WITHIN, "Garage did not start");
        std::thread::sleep(Duration::from_millis(100));
    };
    for arguments in [
        &[
            "layout",
            "assign",
            "--zone",
            "here",
            "--capacity",
            "1T",
            &node,
        ][..],
        &["layout", "apply", "--version", "1"],
        &["key", "import", "--yes", KEY, SECRET],
        &["key", "allow", "--create-bucket", KEY],
    ] {
        run::run(garage().args(arguments).stdout(Stdio::null()))?;
    }
    Ok(Server::child(NAME, child, s3, None, (KEY, SECRET)))
}
