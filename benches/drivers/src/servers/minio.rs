//! MinIO from conda-forge, laid out like Strongroom: three processes with two folders each, two of the six for parity.
//!
//! Distributed MinIO refuses 127.0.0.1. So it runs in a network namespace of its own, whose loopback device has a second
//! address. Its clients run there, too, so that no packet takes a longer way than for the other servers.

use super::guarded::Guarded;
use super::{Server, enter};
use crate::sample;
use anyhow::{Context, Result};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use strongroom_tests::wires::Wires;
use xtask_tools::workspace::Workspace;
use xtask_tools::{conda, run};

pub(crate) const NAME: &str = "minio";
/// The newest MinIO of conda-forge.
pub const PACKAGE: [&str; 1] = ["minio-server=2024.12.18.13.15.44"];
const KEY: &str = "bench";
const SECRET: &str = "bench-secret";
/// The name of a key for SSE-S3, and 32 bytes in Base64.
const ROOT_KEY: &str = "bench:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";
const HOST: &str = "10.0.0.1";
const PORTS: [u16; 3] = [9001, 9002, 9003];

/// Installs and starts it. `folder` is removed when it ends. With `secure`, the load program that makes its certificate,
/// it speaks TLS and encrypts each object by SSE-S3.
pub(crate) fn start(workspace: &Workspace, folder: &Path, secure: Option<&Path>) -> Result<Server> {
    let environment = install(workspace)?;
    let script = format!(
        "ip link set lo up && ip addr add {HOST}/32 dev lo && echo ready && exec sleep infinity"
    );
    let mut unshare = Command::new("unshare");
    let (namespace, _) = Guarded::until_ready(unshare.args(["--net", "sh", "-c", &script]))
        .context(
            "MinIO needs a network namespace, which takes root; `--without minio` leaves it out",
        )?;
    let certificates = make_certificates(folder, secure, HOST)?;
    let scheme = if secure.is_some() { "https" } else { "http" };
    let path = folder.display();
    let disks = PORTS.map(|port| {
        [0, 1].map(|disk| format!("{scheme}://{HOST}:{port}{path}/disk-{port}-{disk}"))
    });
    let log = File::create(folder.with_extension("log")).context("making its log")?;
    let mut children = Vec::new();
    for port in PORTS {
        let mut command = Command::new(environment.join("bin/minio"));
        let address = format!("{HOST}:{port}");
        configure(&mut command, &address, &certificates, disks.as_flattened());
        command.envs(secure.map(|_| ("MINIO_KMS_SECRET_KEY", ROOT_KEY)));
        let mut there = enter(&namespace, &command);
        there.stdout(log.try_clone()?).stderr(log.try_clone()?);
        // The last process to end removes the folder.
        let own = (port == PORTS[2]).then(|| folder.to_owned());
        children.push(Guarded::start_server(there, own)?);
    }
    children.push(namespace);
    let mut server = Server::peer(&format!(
        "{NAME}={scheme}://{HOST}:{},{KEY},{SECRET}",
        PORTS[0]
    ))?;
    server.ca = secure.map(|_| certificates.join("cert.pem"));
    let server = server.in_namespace(children);
    if let Some(load) = secure {
        server.prepare(load)?;
        sample::take(load, &server, scheme, 1, &"encryption".into())?;
    }
    Ok(server)
}

/// Starts it on the first `hosts` machines, with one folder each, TLS and SSE-S3. Returns the server of each machine.
/// `load` makes the certificate. It must be [installed](install).
pub(crate) fn start_on(
    wires: &Wires,
    hosts: usize,
    folder: &Path,
    load: &Path,
) -> Result<Vec<Server>> {
    let program = install(&Workspace::read()?)?.join("bin/minio");
    let names = Vec::from_iter((0..hosts).map(|host| wires.address_of(host).to_string()));
    let certificates = make_certificates(folder, Some(load), &names.join(","))?;
    let (path, port) = (folder.display(), PORTS[0]);
    let disks = names
        .iter()
        .map(|it| format!("https://{it}:{port}{path}/disk-{it}"));
    let disks = Vec::from_iter(disks);
    let log = File::create(folder.with_extension("log")).context("making its log")?;
    let start = |(host, name): (usize, &String)| {
        let mut command = Command::new("ip");
        command.args(wires.on(host, &program.to_string_lossy(), &[]));
        configure(
            &mut command,
            &format!("{name}:{port}"),
            &certificates,
            &disks,
        );
        command
            .env("MINIO_ERASURE_SET_DRIVE_COUNT", "6")
            .env("MINIO_KMS_SECRET_KEY", ROOT_KEY)
            .env("MINIO_KMS_AUTO_ENCRYPTION", "on");
        command.stdout(log.try_clone()?).stderr(log.try_clone()?);
        let child = Guarded::start(&mut command, (host == hosts - 1).then(|| folder.to_owned()))?;
        let ca = certificates.join("cert.pem");
        let peer = format!(
            "{NAME}=https://{name}:{port},{KEY},{SECRET},{}",
            ca.display()
        );
        Ok(Server::peer(&peer)?.in_namespace(vec![child]))
    };
    names.iter().enumerate().map(start).collect()
}

/// Unless that was done before. Returns its environment.
pub(crate) fn install(workspace: &Workspace) -> Result<PathBuf> {
    conda::environment(workspace.target(), NAME, &PACKAGE)
}

/// Returns their folder, which stays empty without the load program.
fn make_certificates(folder: &Path, load: Option<&Path>, hosts: &str) -> Result<PathBuf> {
    let certificates = folder.join("certificates");
    fs::create_dir_all(certificates.join("CAs")).context("making its folder")?;
    if let Some(load) = load {
        let mut make = Command::new(load);
        run::run(make.arg("certificate").arg(&certificates).arg(hosts))?;
        for (from, to) in [
            ("cert.pem", "public.crt"),
            ("cert.pem", "CAs/own.crt"),
            ("key.pem", "private.key"),
        ] {
            fs::copy(certificates.join(from), certificates.join(to))
                .context("copying its certificate")?;
        }
    }
    Ok(certificates)
}

fn configure(command: &mut Command, address: &str, certificates: &Path, disks: &[String]) {
    command
        .args(["server", "--quiet", "--address", address, "--certs-dir"])
        .arg(certificates)
        .args(disks)
        .env("MINIO_ROOT_USER", KEY)
        .env("MINIO_ROOT_PASSWORD", SECRET)
        .env("MINIO_STORAGE_CLASS_STANDARD", "EC:2")
        // Without it, folders of the disk that has the system are refused.
        .env("MINIO_CI_CD", "on")
        .env("MINIO_UPDATE", "off")
        .env("MINIO_CALLHOME_ENABLE", "off");
}
