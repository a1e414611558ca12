//! The requests from which the compiler learns what to optimise (`xtask/src/release.rs`).
//!
//! Each case of `rows.rs` runs once with little data, on both kinds of cluster: servers in processes of their own, with
//! Raft, TLS and the audit, and `strongroom dev`, which also loses disks. Nothing is measured.

use super::rows::{self, Case, Kind, MIB, Sizes};
use crate::sample;
use crate::servers::Server;
use crate::servers::lost::Lost;
use anyhow::Result;
use serde_json::json;
use std::path::Path;
use strongroom_tests::{Joined, Machines};
use xtask_tools::workspace::Workspace;

const SIZES: Sizes = Sizes {
    large: 128 * MIB,
    small: 100_000,
    objects: 1000,
};
/// Holds the small objects, but not the large one. So reads both find it and miss it.
const CACHE_MIB: u64 = 128;

/// Runs the workload. All servers end in order, because a program writes its counts when it exits.
pub fn exercise(workspace: &Workspace, program: &Path) -> Result<()> {
    crate::build_dev_load()?;
    let load = workspace.target().join("debug/load");

    let machines = Machines {
        keys: &["audit = true"],
        ..Machines::default()
    };
    let mut cluster = Joined::start_program(program.to_owned(), "workload", machines)?;
    for _ in 0..2 {
        let joined = cluster.join_metadata()?;
        cluster.command(&["metadata", "add", &joined.to_string()])?;
    }
    cluster.serve_tls()?;
    run_cases(&load, &Server::gateway(&cluster, cluster.credentials()?)?)?;
    let metadata = cluster.metadata.iter_mut().map(|(_, server)| server);
    let all = [&mut cluster.gateway].into_iter();
    for server in all.chain(&mut cluster.storage).chain(metadata) {
        server.stop()?;
    }

    let mut dev = Server::strongroom(program, CACHE_MIB)?;
    run_cases(&load, &dev)?;
    // A restart ends it in order. Dropping it kills it.
    dev.refresh()
}

fn run_cases(load: &Path, server: &Server) -> Result<()> {
    server.prepare(load)?;
    for (clients, work) in rows::filling(SIZES) {
        sample::take(load, server, "http", clients, &work)?;
    }
    sample::take(load, server, "http", 4, &json!({"list": {"requests": 100}}))?;
    for case in Case::all().filter(|case| !case.is_secure()) {
        eprintln!("{}", case.id());
        let take = |work| sample::take(load, server, case.scheme, case.clients(), &work);
        let degraded =
            (server.is_strongroom() && case.row.kind == Kind::Degraded).then_some(server);
        let lost = degraded.map(Lost::two).transpose()?;
        take(case.work(SIZES, 0))?;
        lost.map(Lost::back).transpose()?;
        if case.uploads() {
            take(case.proof(SIZES, 0))?;
            take(case.removal(SIZES, 0))?;
        }
    }
    Ok(())
}
