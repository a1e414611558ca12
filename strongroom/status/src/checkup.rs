//! What the leader's checkup means, in words. The verdict, the lines of a status and the console's warnings all come from
//! [`findings`].

use super::recovery::{self, RecoveryWarning};
use super::status::ClusterStatus;
use messages::checkup::{
    Checkup, Flapping, FlappingRemedy, GatewayCheck, GatewayState, Part, ReplicaCheck,
    ReplicaProgress,
};
use messages::healing::Seconds;
use messages::jobs::FailingJob;
use messages::trouble::Trouble;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use types::NodeId;
use types::wording::short_list;

/// How well a cluster is. The numbers are the values of the metric `strongroom_health`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    Good = 0,
    Warn = 1,
    Bad = 2,
}

/// Something that the checkup has found, or another line of a status that an operator should know of.
#[derive(Debug)]
pub struct Finding {
    pub level: Level,
    /// Whether something certainly does not work now, so that the cluster is not whole.
    pub is_fault: bool,
    pub(crate) title: &'static str,
    /// The first word of its line in a status.
    pub topic: &'static str,
    /// Servers are ids here.
    pub text: String,
}

impl Finding {
    pub(crate) fn new(
        level: Level,
        title: &'static str,
        topic: &'static str,
        text: String,
    ) -> Self {
        Self {
            level,
            is_fault: false,
            title,
            topic,
            text,
        }
    }

    pub(crate) fn line(&self) -> String {
        format!("{:<8} {}", self.topic, self.text)
    }

    fn fault(self) -> Self {
        Self {
            is_fault: true,
            ..self
        }
    }
}

/// The worst first.
pub fn findings(status: &ClusterStatus) -> Vec<Finding> {
    let mut all = Vec::new();
    if let Some(why) = &status.checkup_failure {
        all.push(Finding::new(
            Level::Warn,
            "It is not known whether writes work",
            "checkup",
            format!("has failed: {why}"),
        ));
    }
    if let Some(checkup) = &status.checkup {
        all.extend(no_gateway(&checkup.gateways));
        all.extend(failed_lookups(&checkup.failed_lookups));
        all.extend(checkup.troubles.iter().map(trouble));
        all.extend(checkup.replicas.iter().filter_map(replica));
        all.extend(checkup.gateways.iter().filter_map(gateway));
        all.extend(flapping(&checkup.flapping));
        all.extend(by_name(&checkup.panicked_jobs).map(panicked_job));
        all.extend(by_name(&checkup.failing_jobs).map(failing_job));
    }
    all.extend(missing_key(status));
    all.sort_by_key(|finding| (std::cmp::Reverse(finding.level), !finding.is_fault));
    all
}

pub(crate) fn warnings(status: &ClusterStatus) -> impl Iterator<Item = RecoveryWarning> {
    let findings = findings(status)
        .into_iter()
        .filter(|it| it.level > Level::Good);
    findings.map(|it| RecoveryWarning {
        title: it.title.to_owned(),
        detail: status
            .server_names
            .in_text(&format!("{}: {}", it.topic, it.text)),
        command: None,
    })
}

/// Why all uploads fail, if the checkup shows that.
pub fn upload_refusal(checkup: &Checkup) -> Option<String> {
    if checkup.is_metadata_full() {
        return Some(
            "the disks of the metadata servers are full; free some space there".to_owned(),
        );
    }
    let mut failure = None;
    for gateway in &checkup.gateways {
        match &gateway.state {
            GatewayState::Works | GatewayState::Unknown(_) => return None,
            GatewayState::Fails(why) => failure = Some(why),
            GatewayState::Silent => {}
        }
    }
    failure.map(|why| format!("no gateway can write: {why}"))
}

/// No fault, because upgrades and restarts must not wait for it. The cluster needs attention all the same.
pub fn missing_key(status: &ClusterStatus) -> Option<Finding> {
    let warning = recovery::missing_key(&status.recovery()?)?;
    let text = warning.to_string();
    Some(Finding::new(
        Level::Warn,
        recovery::NO_KEY,
        "recovery",
        text,
    ))
}

fn no_gateway(all: &[GatewayCheck]) -> Option<Finding> {
    let finding =
        |level, text: &str| Finding::new(level, "No gateway serves", "gateway", text.to_owned());
    if all.iter().any(|it| it.state != GatewayState::Silent) {
        None
    } else if all.is_empty() {
        Some(finding(Level::Warn, "none has joined the cluster"))
    } else if all.iter().all(|it| it.in_maintenance) {
        Some(finding(Level::Warn, "all are in maintenance"))
    } else {
        Some(finding(Level::Bad, "none answers, so clients reach nothing").fault())
    }
}

fn gateway(check: &GatewayCheck) -> Option<Finding> {
    let GatewayCheck { node, state, .. } = check;
    let finding = |level, title, advice: &str| {
        Finding::new(level, title, "gateway", format!("{node} {state}{advice}"))
    };
    Some(match state {
        GatewayState::Works => return None,
        _ if check.in_maintenance => finding(
            Level::Good,
            "A gateway is in maintenance",
            "; it is in maintenance",
        ),
        GatewayState::Silent => {
            let advice = format!(
                "; start it, or if it is gone for good: strongroom server rm {}",
                node.number()
            );
            finding(Level::Warn, "A gateway is offline", &advice).fault()
        }
        GatewayState::Fails(_) => finding(Level::Warn, "A gateway cannot write", "").fault(),
        GatewayState::Unknown(_) => finding(
            Level::Warn,
            "It is not known whether every gateway works",
            "",
        ),
    })
}

fn trouble(trouble: &Trouble) -> Finding {
    let title = match trouble.symptom.part() {
        "volume" => "A volume hangs or is slow",
        "process" => "A process hardly runs",
        _ => "A link has a gray failure",
    };
    Finding::new(Level::Warn, title, "trouble", trouble.to_string())
}

/// An outage of the name servers affects all servers, so they share a line.
fn failed_lookups(all: &[Trouble]) -> Option<Finding> {
    let time = Seconds(all.iter().map(|it| it.seconds).max()?);
    let servers = short_list(all.iter().map(|it| it.server), 3);
    let peers = BTreeSet::from_iter(all.iter().flat_map(|it| &it.peers));
    let peers = short_list(peers.into_iter(), 3);
    let text = format!(
        "looking up the host names of {peers} has failed on {servers} for {time}; check the name servers (DNS), and restart no server meanwhile: it would lose the last good addresses"
    );
    let title = "Host names cannot be looked up";
    Some(Finding::new(Level::Warn, title, "trouble", text))
}

fn replica(check: &ReplicaCheck) -> Option<Finding> {
    let finding = |title, what: &str| {
        Finding::new(
            Level::Warn,
            title,
            "metadata",
            format!("{} {what}", check.node),
        )
    };
    let state = check.state.to_string();
    Some(match check.state {
        ReplicaProgress::Silent => finding("A metadata server is offline", &state),
        _ if check.full => finding(
            "A metadata server is full",
            "has an almost full disk; free some space there",
        )
        .fault(),
        _ if check.trail_full => finding(
            "A metadata server is full",
            "has no room for its audit trail; free some space there",
        )
        .fault(),
        ReplicaProgress::Behind(_) | ReplicaProgress::Restoring => {
            finding("A metadata server has not caught up", &state).fault()
        }
        ReplicaProgress::Current => return None,
    })
}

/// The servers on which a job fails share a line. For each name: the job of the first server, and words for the others.
fn by_name(all: &[FailingJob]) -> impl Iterator<Item = (&FailingJob, String)> {
    let mut by_name = BTreeMap::<&str, Vec<&FailingJob>>::new();
    for job in all {
        by_name.entry(&job.name).or_default().push(job);
    }
    by_name.into_values().map(|jobs| match jobs.len() - 1 {
        0 => (jobs[0], String::new()),
        more => (jobs[0], format!(", and on {more} more")),
    })
}

fn failing_job((job, others): (&FailingJob, String)) -> Finding {
    let (name, server, time) = (&job.name, job.server, Seconds(job.seconds));
    if name == messages::jobs::FREE_SPACE {
        let text = format!("is almost full on {server}{others}; `strongroom jobs` names it");
        return Finding::new(Level::Warn, "A volume is almost full", "volume", text);
    }
    let text =
        format!("{name:?} has failed on {server} for {time}{others}; `strongroom jobs` says why");
    Finding::new(Level::Warn, "A background job keeps failing", "job", text)
}

fn panicked_job((job, others): (&FailingJob, String)) -> Finding {
    let (name, server, time) = (&job.name, job.server, Seconds(job.seconds));
    let text = format!(
        "in {name:?} on {server} {time} ago{others}; this is a bug: please report it, with the lines `panicked at` of the log"
    );
    let title = "A server has restarted after a panic";
    Finding::new(Level::Warn, title, "panic", text)
}

/// The disks of a server share a line.
fn flapping(all: &[Flapping]) -> Vec<Finding> {
    let mut alike = BTreeMap::<(NodeId, bool, u8), Vec<&Flapping>>::new();
    for it in all {
        alike
            .entry((it.node, matches!(it.part, Part::Disk(_)), it.remedy as u8))
            .or_default()
            .push(it);
    }
    let finding = |((node, are_disks, _), parts): ((NodeId, bool, u8), Vec<&Flapping>)| {
        let Flapping {
            times,
            away_seconds,
            within_seconds,
            remedy,
            ..
        } = *parts[0];
        let names: Vec<String> = parts.iter().map(|it| it.part.to_string()).collect();
        let (title, who) = match are_disks {
            true => (
                "A disk goes offline again and again",
                format!("{} of {node}", names.join(", ")),
            ),
            false => ("A server goes offline again and again", node.to_string()),
        };
        let (level, next) = match remedy {
            FlappingRemedy::Nothing => (Level::Warn, "check the log and the links of the server"),
            FlappingRemedy::Healing => (Level::Warn, "the slots move to other disks"),
            FlappingRemedy::Healed => (Level::Good, "other disks have all the slots"),
        };
        let (away, within) = (Seconds(away_seconds), Seconds(within_seconds));
        Finding::new(
            level,
            title,
            "flapping",
            format!("{who}: away {times} times, for {away} of the last {within}; {next}"),
        )
    };
    alike.into_iter().map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::samples::sound;
    use crate::verdict::Verdict;
    use messages::trouble::Symptom;
    use types::DiskId;

    fn flap(checkup: &mut Checkup, remedy: FlappingRemedy) {
        let (part, node) = (Part::Disk(DiskId::new(1)), NodeId::new(4));
        checkup.flapping.push(Flapping {
            part,
            node,
            times: 3,
            away_seconds: 150,
            within_seconds: 180,
            remedy,
        });
    }

    /// With all shards in place, green still needs every gateway to write, and every replica to keep up.
    /// Method: change one finding at a time in a cluster with two gateways and three voters.
    #[test]
    fn green_needs_a_clean_checkup() {
        use GatewayState::{Fails, Silent, Unknown};
        use Level::{Bad, Good, Warn};
        type Change = fn(&mut Checkup);
        let cases: [(Change, Level, bool, &str); 17] = [
            (
                |it| {
                    it.failed_lookups
                        .push(Trouble::new(NodeId::new(1), Symptom::LookupFails, 9))
                },
                Warn,
                true,
                "Host names cannot",
            ),
            (
                |it| {
                    it.troubles
                        .push(Trouble::new(NodeId::new(1), Symptom::Unreachable, 9))
                },
                Warn,
                true,
                "A link has a gray failure",
            ),
            (|_| (), Good, true, "All your data"),
            (
                |it| it.gateways[0].state = Silent,
                Warn,
                false,
                "A gateway is offline",
            ),
            (
                |it| (it.gateways[0].state, it.gateways[0].in_maintenance) = (Silent, true),
                Good,
                true,
                "All your data",
            ),
            (
                |it| it.gateways.iter_mut().for_each(|one| one.state = Silent),
                Bad,
                false,
                "No gateway",
            ),
            (|it| it.gateways.clear(), Warn, true, "No gateway"),
            (
                |it| it.gateways[0].state = Fails("why".into()),
                Warn,
                false,
                "A gateway cannot",
            ),
            (
                |it| {
                    it.gateways
                        .iter_mut()
                        .for_each(|one| one.state = Fails("why".into()))
                },
                Bad,
                false,
                "Uploads are refused",
            ),
            (
                |it| it.gateways[0].state = Unknown("why".into()),
                Warn,
                true,
                "It is not known",
            ),
            (
                |it| it.replicas[2].state = ReplicaProgress::Behind(3),
                Warn,
                false,
                "A metadata server has not",
            ),
            (
                |it| it.replicas[2].state = ReplicaProgress::Silent,
                Warn,
                true,
                "A metadata server is offline",
            ),
            (
                |it| it.replicas[2].full = true,
                Warn,
                false,
                "A metadata server is full",
            ),
            (
                |it| it.replicas[1..].iter_mut().for_each(|one| one.full = true),
                Bad,
                false,
                "Uploads are refused",
            ),
            (
                |it| flap(it, FlappingRemedy::Nothing),
                Warn,
                true,
                "A disk goes offline",
            ),
            (
                |it| flap(it, FlappingRemedy::Healing),
                Warn,
                true,
                "A disk goes offline",
            ),
            (
                |it| flap(it, FlappingRemedy::Healed),
                Good,
                true,
                "All your data",
            ),
        ];
        for (change, level, is_whole, title) in cases {
            let gateway = |id| GatewayCheck {
                node: NodeId::new(id),
                state: GatewayState::Works,
                in_maintenance: false,
            };
            let replica = |id| ReplicaCheck {
                node: NodeId::new(id),
                voter: true,
                leader: id == 1,
                full: false,
                trail_full: false,
                state: ReplicaProgress::Current,
            };
            let mut checkup = Checkup {
                gateways: [7, 8].map(gateway).into(),
                replicas: [1, 2, 3].map(replica).into(),
                ..Checkup::default()
            };
            change(&mut checkup);
            let status = ClusterStatus {
                refused: upload_refusal(&checkup),
                checkup: Some(checkup),
                ..sound()
            };
            let verdict = Verdict::of(&status);
            assert!(verdict.title.starts_with(title), "{title}: {verdict:?}");
            assert_eq!(
                (verdict.level, status.is_whole()),
                (level, is_whole),
                "{title}"
            );
        }
        let unchecked = ClusterStatus {
            checkup_failure: Some("no answer".into()),
            ..sound()
        };
        assert_eq!(Verdict::of(&unchecked).level, Warn);
    }
}
