//! MinIO from conda-forge, laid out like Strongroom: three processes with two folders each, two of the six for parity.
//!
//! Distributed MinIO refuses 127.0.0.1. So it runs in a network namespace of its own, whose loopback device has a second
//! address. Its clients run there, too, so that no packet takes a longer way than for the other servers.

use super::guarded::Guarded;
use super::{Server, enter};
use crate::sample;
use anyhow::{Context, Result};
use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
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
    let environment = conda::environment(workspace.target(), NAME, &PACKAGE)?;
    let script = format!(
        "ip link set lo up && ip addr add {HOST}/32 dev lo && echo ready && exec sleep infinity"
    );
    let mut unshare = Command::new("unshare");
    let (namespace, _) = Guarded::until_ready(unshare.args(["--net", "sh", "-c", &script]))
        .context(
            "MinIO needs a network namespace, which takes root; `--without minio` leaves it out",
        )?;
    let certificates = folder.join("certificates");
    fs::create_dir_all(certificates.join("CAs")).context("making its folder")?;
    if let Some(load) = secure {
        run::run(
            Command::new(load)
                .arg("certificate")
                .arg(&certificates)
                .arg(HOST),
        )?;
        for (from, to) in [
            ("cert.pem", "public.crt"),
            ("cert.pem", "CAs/own.crt"),
            ("key.pem", "private.key"),
        ] {
            fs::copy(certificates.join(from), certificates.join(to))
                .context("copying its certificate")?;
        }
    }
    let scheme = if secure.is_some() { "https" } else { "http" };
    let path = folder.display();
    let disks = PORTS.map(|port| {
        [0, 1].map(|disk| format!("{scheme}://{HOST}:{port}{path}/disk-{port}-{disk}"))
    });
    let log = File::create(folder.with_extension("log")).context("making its log")?;
    let mut children = Vec::new();
    for port in PORTS {
        let mut command = Command::new(environment.join("bin/minio"));
        command
            .args(["server", "--quiet", "--address", &format!("{HOST}:{port}")])
            .arg("--certs-dir")
            .arg(&certificates)
            .args(disks.as_flattened())
            .env("MINIO_ROOT_USER", KEY)
            .env("MINIO_ROOT_PASSWORD", SECRET)
            .env("MINIO_STORAGE_CLASS_STANDARD", "EC:2")
            // Without it, folders of the disk that has the system are refused.
            .env("MINIO_CI_CD", "on")
            .env("MINIO_UPDATE", "off")
            .env("MINIO_CALLHOME_ENABLE", "off");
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
