//! What a server measures for `strongroom bench`.

use client::StorageNodes;
use futures::future::join_all;
use gateway::{MeasuredDisk, MeasuredLink};
use machine::Machine;
use messages::{ShardStore, UpkeepService};
use rpc::bulk::Direction;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};
use storage_node::Node;
use types::NodeId;

/// To one server: enough to fill a link with delay, and no more than a server with many callers allows.
const MIN_CONNECTIONS: usize = 4;
const MAX_CONNECTIONS: usize = 32;

/// All disks of this server at once, as they share its controllers and processors.
pub(super) async fn disks(
    node: &Arc<Node>,
    server: NodeId,
    upkeep: &dyn UpkeepService,
    time: Duration,
) -> Result<Vec<MeasuredDisk>, String> {
    let table = upkeep.table(0).await.map_err(|error| error.to_string())?;
    let disks = table.unwrap_or_default().disks.into_iter();
    let reports = node.report().await;
    let is_here = |id| reports.iter().any(|it| it.disk == id && !it.removed);
    let measurements = disks.filter(|disk| is_here(disk.id)).map(async |disk| {
        let node = Arc::clone(node);
        // In a task, so that each disk has a core, and frees its file also if the command has gone.
        let task = tokio::spawn(async move { node.measure_disk(disk.id, time).await });
        let speed = task.await.map_err(|error| error.to_string());
        let speed = speed.and_then(|speed| speed.map_err(|error| error.to_string()));
        let figures = speed.as_ref().ok();
        MeasuredDisk {
            disk: disk.id,
            server,
            class: disk.class,
            written_bytes: figures.map_or(0.0, |it| it.written_bytes),
            read_bytes: figures.map_or(0.0, |it| it.read_bytes),
            short_reads: figures.map_or(0.0, |it| it.short_reads),
            failure: speed.err(),
        }
    });
    Ok(join_all(measurements).await)
}

/// The links to these storage servers at once.
pub(super) async fn links(
    nodes: &StorageNodes,
    servers: &[NodeId],
    sending: bool,
    time: Duration,
) -> Vec<MeasuredLink> {
    let direction = if sending {
        Direction::Send
    } else {
        Direction::Receive
    };
    let servers = BTreeSet::from_iter(servers.iter().copied());
    let connections = 2 * Machine::this().cores / servers.len().max(1);
    let connections = connections.clamp(MIN_CONNECTIONS, MAX_CONNECTIONS);
    let measure = async |server| {
        let began = Instant::now();
        let carried = match nodes.connections_to(server).await {
            Some(pool) => {
                let carried = pool.load_link(direction, connections, time).await;
                carried.map_err(|error| error.to_string())
            }
            None => Err("it has no disks, or was removed".to_owned()),
        };
        let seconds = began.elapsed().as_secs_f64();
        MeasuredLink {
            server,
            bytes: carried
                .as_ref()
                .map_or(0.0, |bytes| *bytes as f64 / seconds),
            failure: carried.err(),
        }
    };
    join_all(servers.into_iter().map(measure)).await
}
