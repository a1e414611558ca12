//! Whether a cluster is whole: all its servers answer, every disk with slots serves, and nothing waits to be repaired.

use anyhow::{Context, Result, bail};
use cli::client::cluster::Cluster;
use cli::client::server_names::server_cell;
use client::RemoteMetadata;
use cluster_status::checkup;
use cluster_status::status::{ClusterStatus, disk_state_text};
use cluster_status::verdict::Verdict;
use messages::AdminService;
use messages::admin::MetadataMember;
use messages::shard_store::{DiskReport, DiskState};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use types::DiskId;

/// Between two looks.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// For the list of gateways: longer than an election.
const GATEWAYS_TIMEOUT: Duration = Duration::from_secs(15);
/// A metadata server that has not answered the leader for so long is away.
const SILENT_MS: u64 = 5_000;
/// A metadata server that lacks more entries of the log has not caught up.
const MAX_BEHIND: u64 = 1_000;
const SEE_STATUS: &str = "`strongroom status` shows what is missing";

/// Waits until the cluster is whole. Fails with the reason if that takes too long. The time begins again while a
/// metadata server catches up, which takes hours in a large cluster.
pub fn wait(cluster: &Cluster, timeout: Duration) -> Result<()> {
    let members = || cluster.ask(async |servers: &RemoteMetadata| Ok(servers.members().await?));
    wait_for_progress(timeout, || doubt(cluster), || members().unwrap_or_default())
}

/// Waits until the servers answer, and these disks serve and are compared with the metadata. Data may still be missing.
pub fn wait_until_serving(
    cluster: &Cluster,
    disks: &BTreeSet<DiskId>,
    timeout: Duration,
) -> Result<()> {
    let judge = |status: &ClusterStatus| {
        let expected = status.disks.iter().filter(|it| disks.contains(&it.disk));
        doubt_of_disks(expected).or_else(|| {
            status
                .health
                .is_none()
                .then(|| "the status is not known".to_owned())
        })
    };
    wait_while(timeout, || {
        look(cluster, &judge).unwrap_or_else(|error| Some(format!("{error:#}")))
    })
}

fn wait_for_progress(
    timeout: Duration,
    doubt: impl Fn() -> Option<String>,
    members: impl Fn() -> Vec<MetadataMember>,
) -> Result<()> {
    while let Err(error) = wait_while(timeout, &doubt) {
        let Some(member) = members().into_iter().find(|it| it.catching_up) else {
            return Err(error);
        };
        let server = server_cell(member.node);
        eprintln!("waiting, because metadata server {server} is still catching up: {error}");
    }
    Ok(())
}

fn wait_while(timeout: Duration, doubt: impl Fn() -> Option<String>) -> Result<()> {
    let began = Instant::now();
    loop {
        match doubt() {
            None => return Ok(()),
            Some(doubt) if began.elapsed() > timeout => {
                bail!(
                    "the cluster is not healthy after {} s: {doubt}",
                    timeout.as_secs()
                )
            }
            Some(_) => std::thread::sleep(POLL_INTERVAL),
        }
    }
}

/// Why the cluster is not whole, if it is not, and the command that leads on.
pub fn doubt(cluster: &Cluster) -> Option<String> {
    let found = DisksWithSlots::ask(cluster)
        .and_then(|used| look(cluster, &|status| doubt_of_status(status, &used)));
    found.unwrap_or_else(|error| Some(format!("{error:#}; {SEE_STATUS}")))
}

fn look(
    cluster: &Cluster,
    judge: &dyn Fn(&ClusterStatus) -> Option<String>,
) -> Result<Option<String>> {
    let members: Vec<MetadataMember> = cluster.ask(async |servers: &RemoteMetadata| {
        let members = servers.members().await;
        members.context("asking the metadata servers")
    })?;
    if let Some(doubt) = doubt_of_members(&members) {
        return Ok(Some(doubt));
    }
    for server in cluster.gateways(GATEWAYS_TIMEOUT)? {
        let ready = server.text("/readyz");
        if let Err(error) = ready {
            return Ok(Some(format!(
                "the gateway at {} is not ready: {error:#}. Start it. If it is gone for good, find it with `strongroom server \
                 ls`, and run `strongroom server rm`",
                server.address
            )));
        }
        // Each gateway must reach every disk.
        if let Some(doubt) = judge(&server.get("/status")?) {
            return Ok(Some(doubt));
        }
    }
    Ok(judge(&cluster.status()?))
}

/// The number of slots of each disk that the leader knows. No data depends on a disk without slots, whatever its state
/// is.
pub struct DisksWithSlots(BTreeMap<DiskId, u64>);

impl DisksWithSlots {
    pub fn ask(cluster: &Cluster) -> Result<Self> {
        cluster.ask(async |servers: &RemoteMetadata| {
            let slots = servers.slots().await;
            let disks = slots.context("asking for the slots of the disks")?.disks;
            Ok(Self(disks.iter().map(|it| (it.disk, it.slots)).collect()))
        })
    }

    pub fn includes(&self, disk: DiskId) -> bool {
        self.0.get(&disk).is_some_and(|&slots| slots > 0)
    }

    /// Gateways list a removed disk until they fetch the next table.
    fn is_removed(&self, disk: DiskId) -> bool {
        !self.0.contains_key(&disk)
    }
}

fn doubt_of_members(members: &[MetadataMember]) -> Option<String> {
    if !members.iter().any(|member| member.leader) {
        return Some(
            "the metadata servers have no leader; start those that `strongroom metadata status` shows as silent".to_owned(),
        );
    }
    members.iter().find_map(|member| {
        let number = member.node.number();
        let start = format!("start it, or if it is gone for good: strongroom server revoke {number}");
        let why = match member.silent_ms {
            None => format!("has not answered yet; {start}"),
            Some(silent) if silent > SILENT_MS => {
                format!("has not answered for {} s; {start}", silent / 1000)
            }
            Some(_) if member.behind > MAX_BEHIND => format!(
                "is {} entries behind; wait until `strongroom metadata status` shows that it has caught up",
                member.behind
            ),
            Some(_) if !member.voter && !member.reader => {
                format!("does not vote yet; run: strongroom metadata add {number}")
            }
            Some(_) if member.full => {
                "has an almost full disk; free some space there, until `strongroom metadata status` shows room".to_owned()
            }
            Some(_) => return None,
        };
        Some(format!(
            "metadata server {} {why}",
            server_cell(member.node)
        ))
    })
}

fn doubt_of_disks<'a>(mut disks: impl Iterator<Item = &'a DiskReport>) -> Option<String> {
    let disk = disks.find(|disk| disk.state != DiskState::Serving || disk.uncompared)?;
    let (state, why) = disk_state_text(disk);
    let (name, number) = (disk.disk, disk.disk.number());
    let next = if disk.state == DiskState::Serving {
        "wait until `strongroom status` no longer says `provisional`".to_owned()
    } else {
        format!("bring it back, or move its data to other disks: strongroom disk drain {number}")
    };
    Some(if why.is_empty() {
        format!("{name} is {state}; {next}")
    } else {
        format!("{name} is {state}: {why}; {next}")
    })
}

fn doubt_of_status(status: &ClusterStatus, used: &DisksWithSlots) -> Option<String> {
    // A silent server is waited for until the leader has given up its disks: it may just be starting.
    let healing = status.health.iter().flat_map(|health| &health.healing);
    let given_up: Vec<DiskId> = healing.flat_map(|it| &it.away).map(|it| it.disk).collect();
    let silent = Verdict::of(status).servers_away;
    let is_awaited = |disk: &DiskId| {
        let is_silent = silent.iter().any(|server| server.disks.contains(disk));
        is_silent && !given_up.contains(disk) && !used.is_removed(*disk)
    };
    let disks = status
        .disks
        .iter()
        .filter(|it| used.includes(it.disk) || is_awaited(&it.disk));
    if let Some(doubt) = doubt_of_disks(disks) {
        return Some(doubt);
    }
    if let Some(refused) = &status.refused {
        return Some(format!("uploads are refused: {refused}; {SEE_STATUS}"));
    }
    let health = status.health.as_ref();
    let missing: u64 = health.map_or(0, |health| {
        health.repairs.iter().map(|one| one.shards).sum()
    });
    if missing > 0 {
        let mut healing = status.health.iter().flat_map(|health| &health.healing);
        let next = if healing.any(|it| it.pace.paused) {
            "repairs are paused; run: strongroom repair resume"
        } else {
            "`strongroom repair status` shows the time left"
        };
        return Some(format!("{missing} shards wait for repair; {next}"));
    }
    if !status.is_readable() {
        return Some(
            "some data cannot be read; bring disks back, or see: strongroom unreadable ls"
                .to_owned(),
        );
    }
    if let Some(stopped) = status
        .metadata
        .iter()
        .find_map(|server| server.stopped.as_ref())
    {
        return Some(format!(
            "a metadata server has stopped: {stopped}; restart it, and see: strongroom metadata status"
        ));
    }
    let fault = checkup::findings(status)
        .into_iter()
        .find(|finding| finding.is_fault);
    fault.map(|it| format!("{} {}; {SEE_STATUS}", it.topic, it.text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::NodeId;

    /// A dead disk holds nothing up once other disks have its slots.
    #[test]
    fn a_healed_disk_is_not_doubted() {
        use cluster_status::status::samples::{lose, sound};
        let mut status = sound();
        lose(&mut status, 0, "it is empty", 0);
        let disk = status.disks[0].disk;
        let others = status.disks[1..].iter().map(|it| (it.disk, 1)).collect();
        assert_eq!(doubt_of_status(&status, &DisksWithSlots(others)), None);
        assert_eq!(
            doubt_of_status(&status, &DisksWithSlots([(disk, 1)].into())).unwrap(),
            "disk1 is absent: it is empty; bring it back, or move its data to other disks: strongroom disk drain 1"
        );
    }

    /// The disks of a silent server are waited for, although they have no slots, until they are removed.
    #[test]
    fn a_removed_disk_is_not_awaited() {
        use cluster_status::status::samples::{lose, sound};
        let mut status = sound();
        for at in 0..2 {
            lose(&mut status, at, "server4 does not answer", 0);
        }
        let doubt = |known: &[DiskReport]| {
            let slots = known.iter().map(|it| (it.disk, 0)).collect();
            doubt_of_status(&status, &DisksWithSlots(slots))
        };
        let why = doubt(&status.disks).unwrap();
        assert!(why.starts_with("disk1 is absent: server4 does not answer; "));
        assert_eq!(doubt(&status.disks[2..]), None);
    }

    /// The timeout ends the wait only if no metadata server makes progress.
    #[test]
    fn a_server_that_catches_up_is_awaited() {
        for catching_up in [true, false] {
            let looks = std::cell::Cell::new(0);
            let doubt = || (looks.replace(looks.get() + 1) < 3).then(String::new);
            let members = || {
                vec![MetadataMember {
                    catching_up,
                    ..well(2)
                }]
            };
            let waited = wait_for_progress(Duration::ZERO, doubt, members);
            assert_eq!(waited.is_ok(), catching_up);
        }
    }

    fn well(node: u64) -> MetadataMember {
        MetadataMember {
            node: NodeId::new(node),
            address: "a:9011".into(),
            voter: true,
            reader: false,
            leader: node == 1,
            behind: 3,
            catching_up: false,
            silent_ms: Some(20),
            full: false,
            clock_ahead_ms: 0,
            row_cache: None,
            troubles: Vec::new(),
        }
    }

    /// A metadata server that is away, behind or waiting for its vote is a reason to wait, which names a command.
    #[test]
    fn metadata_servers_are_doubted() {
        let reader = MetadataMember {
            voter: false,
            reader: true,
            ..well(3)
        };
        assert_eq!(doubt_of_members(&[well(1), well(2), reader]), None);
        assert!(doubt_of_members(&[well(2)]).unwrap().contains("no leader"));
        type Change = fn(&mut MetadataMember);
        let changes: [(Change, &str); 4] = [
            (
                |member| member.silent_ms = Some(9_000),
                "has not answered for 9 s",
            ),
            (|member| member.silent_ms = None, "has not answered yet"),
            (|member| member.behind = 5_000, "is 5000 entries behind"),
            (|member| member.voter = false, "does not vote yet"),
        ];
        for (change, expected) in changes {
            let mut unwell = well(2);
            change(&mut unwell);
            let doubt = doubt_of_members(&[well(1), unwell]).unwrap();
            let (cause, next) = doubt.split_once("; ").unwrap();
            assert_eq!(cause, format!("metadata server 2 {expected}"));
            assert!(next.contains("strongroom "), "{doubt}");
        }
    }
}
