//! The one judgement of a cluster's health. `status`, the console and the metrics show it, and judge nothing themselves.
//!
//! ```text
//! bad    objects cannot be read, uploads are refused, no gateway serves, or the state is unknown
//! warn   redundancy is reduced: of the data, the metadata servers or the gateways; or something flaps
//! good   nothing is missing, and every gateway has just written and read
//! ```
//!
//! The data is judged here. `checkup.rs` has all other findings, and the worst of both decides.

use super::checkup::{self, Level};
use super::status::ClusterStatus;
use messages::redundancy::{DiskContent, Redundancy};
use messages::shard_store::{DiskReport, DiskState};
use serde::Serialize;
use std::collections::BTreeMap;
use types::wording::plural;
use types::{DiskId, NodeId};

/// The answer to "Is my data safe?".
#[derive(Debug, Serialize)]
pub struct Verdict {
    pub level: Level,
    pub title: String,
    pub text: String,
    /// Shards on disks that are away, and shards to repair. `None` while the metadata servers do not answer.
    pub missing_shards: Option<u64>,
    /// What is on the disks that are away. `None` if that is unknown.
    pub out_of_reach: Option<DiskContent>,
    pub servers_away: Vec<AwayServer>,
}

/// A storage server that is away as a whole. It stands for all its disks.
#[derive(Debug, Serialize)]
pub struct AwayServer {
    pub node: NodeId,
    /// The rest of a sentence that begins with the server.
    pub(crate) trouble: &'static str,
    pub disks: Vec<DiskId>,
    pub(crate) out_of_reach: Option<DiskContent>,
}

impl ClusterStatus {
    /// Whether nothing is missing: every listed disk and metadata server serves, all data can be read, uploads
    /// are accepted, and the checkup has found no fault.
    pub fn is_whole(&self) -> bool {
        let serve = self.metadata.iter().all(|server| server.stopped.is_none());
        let works = checkup::findings(self)
            .iter()
            .all(|finding| !finding.is_fault);
        self.is_readable()
            && serve
            && works
            && !self.health.as_ref().is_some_and(|it| it.is_recounting)
            && self.refused.is_none()
            && self.serving() == self.disks.len()
    }
}

impl Verdict {
    pub fn of(status: &ClusterStatus) -> Self {
        let away = status.away();
        let out_of_reach = status
            .health
            .as_ref()
            .and_then(|health| health.content_of(&away));
        let away_shards = out_of_reach.map_or(0, |content| content.shards);
        let (mut level, mut title, mut text) = judge(status, &away);
        if let Some(worse) = checkup::findings(status)
            .first()
            .filter(|it| it.level > level)
        {
            (level, title) = (worse.level, worse.title);
        }
        let uncompared = status.disks.iter().filter(|disk| disk.uncompared).count();
        if uncompared > 0 {
            let disks = plural(uncompared as u64, "disk is", "disks are");
            text += &format!(" {disks} still being compared with the metadata.");
        }
        Self {
            level,
            title: title.to_owned(),
            text,
            missing_shards: status
                .health
                .as_ref()
                .map(|health| health.repair_shards().saturating_add(away_shards)),
            out_of_reach,
            servers_away: servers_away(status),
        }
    }
}

/// The worst thing that is true.
fn judge(status: &ClusterStatus, away: &[DiskId]) -> (Level, &'static str, String) {
    let Some(health) = &status.health else {
        let why = match (
            &status.refused,
            status.disks.iter().any(DiskReport::is_readable),
        ) {
            (None, _) if status.disks.is_empty() => {
                "No storage server or gateway reports any disk."
            }
            (_, false) if !status.disks.is_empty() => "No disk can be read.",
            _ => "The metadata servers do not answer.",
        };
        return (
            Level::Bad,
            "It is not known whether your data is safe",
            why.to_owned(),
        );
    };
    let disks = |count: u32, one, many| plural(count.into(), one, many);
    let spare = match status.tolerance() {
        None if health.only_small_objects => {
            "All objects are small, and lie on the metadata servers.".to_owned()
        }
        None => "No data is stored yet.".to_owned(),
        Some((0, text)) => format!("Every object can be read, but {text}."),
        Some((_, text)) => format!("Every object can be read. {text}."),
    };
    let has_stopped = status
        .metadata
        .iter()
        .any(|server| server.stopped.is_some());
    let is_crowded = status.shared_servers.is_some_and(|it| it.crowded > 0);
    match health.redundancy(away) {
        Redundancy::Unreadable(_) if away.is_empty() => {
            let text = "All disks serve, and too few of them have the shards. `strongroom unreadable ls` lists the objects.";
            (Level::Bad, "Some objects cannot be read", text.to_owned())
        }
        Redundancy::Unreadable(lacking) => {
            let lacking = disks(lacking, "disk", "disks");
            let text = format!(
                "Bring back at least {lacking}. Nothing is lost as long as the disks are. `strongroom unreadable ls` lists the objects."
            );
            (Level::Bad, "Some objects cannot be read", text)
        }
        _ if status.refused.is_some() => (Level::Bad, "Uploads are refused", spare),
        Redundancy::Exhausted => {
            let text = "Stop no server: some objects need every disk that serves now.".to_owned();
            (
                Level::Warn,
                "All data is there, but no further disk may fail",
                text,
            )
        }
        Redundancy::Reduced(_) => (Level::Warn, "Redundancy is reduced", spare),
        Redundancy::Full
            if has_stopped || status.checkup.is_none() && !health.silent_members.is_empty() =>
        {
            (Level::Warn, "A metadata server is offline", spare)
        }
        Redundancy::Full if health.tolerates.is_none() && !health.only_small_objects => (
            Level::Good,
            "No data is stored yet",
            "The cluster is empty.".to_owned(),
        ),
        Redundancy::Full if is_crowded && health.tolerates.is_some() => {
            let text = "Stop no server until the groups have spread. `strongroom rebalance status` shows the moves.";
            (
                Level::Warn,
                "Data may depend on one server",
                text.to_owned(),
            )
        }
        Redundancy::Full if health.racks.is_some_and(|it| it.is_crowded) => {
            let text = "Stop no rack until the groups have spread. `strongroom rebalance status` shows the moves.";
            (Level::Warn, "Data depends on one rack", text.to_owned())
        }
        Redundancy::Full if status.depends_on_one_of_its_devices() => {
            (Level::Warn, "Disks share a device", spare)
        }
        Redundancy::Full if status.spare_devices == Some(0) => {
            (Level::Good, "All data is there, on a single device", spare)
        }
        Redundancy::Full if health.racks.is_some_and(|it| it.spare == 0) => (
            Level::Good,
            "All data is there, but no rack may fail",
            spare,
        ),
        Redundancy::Full => (Level::Good, "All your data is safe", spare),
    }
}

fn servers_away(status: &ClusterStatus) -> Vec<AwayServer> {
    let mut servers: BTreeMap<NodeId, Vec<&DiskReport>> = BTreeMap::new();
    for disk in &status.disks {
        if let Some(node) = disk.node {
            servers.entry(node).or_default().push(disk);
        }
    }
    let away = servers.into_iter().filter_map(|(node, reports)| {
        let trouble = common_trouble(node, &reports)?;
        let disks: Vec<DiskId> = reports.iter().map(|report| report.disk).collect();
        let health = status.health.as_ref();
        Some(AwayServer {
            node,
            trouble,
            out_of_reach: health.and_then(|health| health.content_of(&disks)),
            disks,
        })
    });
    away.collect()
}

/// What is wrong with a server, if that explains all its disks. Gateways of every build give these two reasons.
fn common_trouble(node: NodeId, disks: &[&DiskReport]) -> Option<&'static str> {
    let explains = |trouble: &&str| {
        let absent = DiskState::Absent(format!("{node} {trouble}"));
        disks.iter().all(|disk| disk.state == absent)
    };
    let is_stalled = |disk: &&DiskReport| matches!(disk.state, DiskState::Stalled(_));
    let hangs = disks.len() > 1 && disks.iter().all(is_stalled);
    let mut reasons = ["does not answer", "was removed from the cluster"].into_iter();
    reasons
        .find(explains)
        .or(hangs.then_some("hangs: all its disks are stalled"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::samples::{lose, sound};
    use messages::redundancy::RackTolerance;
    use metadata::shared_servers::SharedServers;

    fn crowd(status: &mut ClusterStatus, crowded: usize) {
        status.shared_servers = Some(SharedServers {
            groups: 9,
            shards: 2,
            servers_needed: 6,
            crowded,
        });
    }

    /// Green means that nothing is missing.
    /// Method: take away one thing at a time.
    #[test]
    fn the_worst_fault_decides() {
        type Change = fn(&mut ClusterStatus);
        let cases: [(Change, Level, &str); 11] = [
            (|_| (), Level::Good, "All your data is safe"),
            (
                |status| lose(status, 0, "it is empty", 9),
                Level::Warn,
                "Redundancy is reduced",
            ),
            // Other disks have taken over its slots.
            (
                |status| lose(status, 0, "it is empty", 0),
                Level::Good,
                "All your data is safe",
            ),
            // The health does not count the disk yet.
            (
                |status| status.disks[0].state = DiskState::Absent("gone".into()),
                Level::Warn,
                "Redundancy is reduced",
            ),
            (
                |status| status.health.as_mut().unwrap().silent_members = vec![NodeId::new(2)],
                Level::Warn,
                "A metadata server is offline",
            ),
            (
                |status| status.health.as_mut().unwrap().tolerates = Some(0),
                Level::Warn,
                "All data is there",
            ),
            (
                |status| status.health.as_mut().unwrap().tolerates = Some(-1),
                Level::Bad,
                "Some objects cannot",
            ),
            (
                |status| status.refused = Some("full".into()),
                Level::Bad,
                "Uploads are refused",
            ),
            (|status| crowd(status, 0), Level::Good, "All your data"),
            (|status| crowd(status, 1), Level::Warn, "Data may depend"),
            (|status| status.health = None, Level::Bad, "It is not known"),
        ];
        for (change, level, title) in cases {
            let mut status = sound();
            change(&mut status);
            let verdict = Verdict::of(&status);
            assert!(
                verdict.level == level && verdict.title.starts_with(title),
                "{title}: {verdict:?}"
            );
        }
    }

    #[test]
    fn the_tolerance_counts_racks() {
        for (spare, is_crowded, level, title, tolerance) in [
            (2, false, Level::Good, "data is safe", "or 2 racks"),
            (1, false, Level::Good, "data is safe", "or 1 rack"),
            (0, false, Level::Good, "no rack may fail", "but no rack"),
            (0, true, Level::Warn, "depends on one rack", "but no rack"),
        ] {
            let mut status = sound();
            status.health.as_mut().unwrap().racks = Some(RackTolerance { spare, is_crowded });
            let (verdict, text) = (Verdict::of(&status), status.to_string());
            assert!(
                verdict.level == level && verdict.title.ends_with(title),
                "{verdict:?}"
            );
            let line = format!("whole; 2 more disks may fail, {tolerance}\n");
            assert!(text.contains(&line), "{text}");
        }
    }

    #[test]
    fn small_objects_are_data() {
        for (only_small_objects, title) in [
            (false, "No data is stored yet"),
            (true, "All your data is safe"),
        ] {
            let mut status = sound();
            let health = status.health.as_mut().unwrap();
            (health.tolerates, health.only_small_objects) = (None, only_small_objects);
            assert_eq!(Verdict::of(&status).title, title);
            assert_eq!(
                status.to_string().contains("none stored"),
                !only_small_objects
            );
        }
    }

    /// The disks of a silent server are one item. Disks that their server reports as absent are not.
    #[test]
    fn a_silent_server_stands_for_its_disks() {
        let mut status = sound();
        for at in 0..4 {
            let why = if at < 2 {
                "server4 does not answer"
            } else {
                "it is empty"
            };
            lose(&mut status, at, why, 9);
        }
        let verdict = Verdict::of(&status);
        let [server] = &verdict.servers_away[..] else {
            panic!("{verdict:?}");
        };
        assert_eq!((server.node, server.disks.len()), (NodeId::new(4), 2));
        assert_eq!(server.out_of_reach.unwrap().shards, 500);
        assert_eq!(verdict.missing_shards, Some(1000));
    }
}
