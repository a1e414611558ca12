//! The program as a client of services outside the cluster. Mocks stand for them; `cargo xtask root-keys` has real ones.

mod hsm;
mod proxies;
pub(crate) mod vault;

use crate::mock::Mock;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use strongroom_tests::roles::Server;
use strongroom_tests::{Joined, place};

const SOON: Duration = Duration::from_secs(90);

/// The variables that send all requests of a usual HTTP client to a proxy.
fn proxy_variables(proxy: &Mock) -> Vec<(&str, &str)> {
    let proxies = [
        "HTTP_PROXY",
        "http_proxy",
        "HTTPS_PROXY",
        "https_proxy",
        "ALL_PROXY",
    ];
    let proxies = proxies.map(|name| (name, proxy.url.as_str()));
    [&proxies[..], &[("NO_PROXY", ""), ("no_proxy", "")]].concat()
}

/// Runs the program with further variables. Returns its error message if it fails.
fn run(arguments: &[&str], variables: &[(&str, &str)]) -> Result<(), String> {
    let mut command = Command::new(place::program().unwrap());
    let output = command
        .args(arguments)
        .envs(variables.iter().copied())
        .output()
        .unwrap();
    match output.status.success() {
        true => Ok(()),
        false => Err(String::from_utf8(output.stderr).unwrap()),
    }
}

fn set_all(server: &mut Server, variables: &[(&str, &str)]) {
    for (name, value) in variables {
        server.set(name, value);
    }
}

/// A cluster whose only metadata server is stopped, and that server's folder.
fn stopped_server(name: &str) -> (Joined, String) {
    let mut cluster = Joined::start(name, 1, 1, 1).unwrap();
    cluster.metadata[0].1.stop().unwrap();
    let home = text(cluster.folder("metadata-0"));
    (cluster, home)
}

fn text(path: PathBuf) -> String {
    path.into_os_string().into_string().unwrap()
}
