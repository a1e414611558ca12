//! Metrics about the whole cluster. They are looked up for each request, not counted as things happen, and written here
//! in the text format of Prometheus. So deleted buckets and replaced disks disappear from them.
//!
//! Buckets, users and jobs have only their ids: names may be secret, and monitoring has many readers.

use super::classes::ClassStatus;
use super::status::ClusterStatus;
use super::verdict::Verdict;
use messages::checkup::{Checkup, FlappingRemedy, GatewayState, ReplicaProgress};
use messages::shard_store::DiskReport;
use messages::shares::{ShareHolder, TrafficRow};
use messages::usage::{BucketUsage, UsageCount};
use std::collections::BTreeSet;
use std::fmt::{Display, Write};
use std::time::Duration;
use types::NodeId;
use types::server_names::ServerNames;

/// How long a status or metrics wait for the metadata servers: an operator has to see quickly that they do not answer.
pub const METADATA_TIMEOUT: Duration = Duration::from_secs(3);

/// The busiest rows of who uses what, which have metrics.
pub const TRAFFIC_ROWS: u32 = 100;

/// Metrics as text.
#[derive(Default)]
pub struct ClusterMetrics(String);

impl ClusterMetrics {
    /// This server.
    pub fn server(&mut self, node: NodeId, role: impl Display, names: &ServerNames) {
        let mut labels = vec![
            ("server", node.get().to_string()),
            ("name", node.to_string()),
            ("role", role.to_string()),
            ("version", env!("CARGO_PKG_VERSION").to_owned()),
        ];
        labels.extend(name_label(Some(node), names));
        self.metric("strongroom_server_info", [(&labels[..], 1)]);
    }

    /// The ids, names and places of disks.
    pub fn disks(&mut self, disks: &[DiskReport], names: &ServerNames) {
        let labels = disks.iter().map(|report| {
            let node = report.node.map(|node| node.to_string());
            let mut labels = vec![
                ("disk", report.disk.get().to_string()),
                ("name", report.disk.to_string()),
                ("server", node.unwrap_or_default()),
                ("folder", report.folder.clone().unwrap_or_default()),
                ("serial", report.serial.clone().unwrap_or_default()),
            ];
            labels.extend(name_label(report.node, names));
            labels
        });
        let labels: Vec<_> = labels.collect();
        let samples = labels.iter().map(|labels| (&labels[..], 1));
        self.metric("strongroom_disk_info", samples);
    }

    /// How safe the data is, and how much more fits. What is unknown is left out.
    pub fn health(&mut self, status: &ClusterStatus) {
        let verdict = Verdict::of(status);
        self.single("strongroom_health", Some(verdict.level as u8));
        let spare = status.health.as_ref().and_then(|health| health.tolerates);
        self.single("strongroom_data_spare_disks", spare);
        self.single("strongroom_data_missing_shards", verdict.missing_shards);
        let away = verdict.out_of_reach;
        self.single("strongroom_data_away_shards", away.map(|away| away.shards));
        self.single(
            "strongroom_data_away_bytes",
            away.map(|away| away.bytes.get()),
        );
        self.single(
            "strongroom_uploads_refused",
            Some(u8::from(status.refused.is_some())),
        );
        let space = status.capacity;
        self.single("strongroom_usable_bytes", space.map(|space| space.usable));
        self.single(
            "strongroom_usable_free_bytes",
            space.map(|space| space.usable_free),
        );
        status
            .checkup
            .iter()
            .for_each(|checkup| self.checkup(checkup));
        self.classes(&status.classes);
    }

    /// A gateway in maintenance, and one that is not known to work, has no sample.
    fn checkup(&mut self, checkup: &Checkup) {
        let mut each = |name, samples: Vec<(NodeId, bool)>| {
            let samples = samples
                .into_iter()
                .map(|(node, value)| ([("server", node.to_string())], u8::from(value)));
            let samples: Vec<_> = samples.collect();
            self.metric(
                name,
                samples.iter().map(|(labels, value)| (&labels[..], value)),
            );
        };
        let judged = checkup
            .gateways
            .iter()
            .filter(|it| !it.in_maintenance && !matches!(it.state, GatewayState::Unknown(_)));
        each(
            "strongroom_gateway_works",
            judged
                .map(|it| (it.node, it.state == GatewayState::Works))
                .collect(),
        );
        let replicas = checkup
            .replicas
            .iter()
            .map(|it| (it.node, it.state == ReplicaProgress::Current));
        each("strongroom_metadata_replica_current", replicas.collect());
        let flapping = checkup
            .flapping
            .iter()
            .filter(|it| it.remedy != FlappingRemedy::Healed);
        let flapping: BTreeSet<(NodeId, bool)> = flapping.map(|it| (it.node, true)).collect();
        each("strongroom_flapping", flapping.into_iter().collect());
        let troubles = checkup.troubles.iter().chain(&checkup.failed_lookups);
        let troubles = troubles.map(|it| {
            let peer = match it.peers[..] {
                [peer] => peer.to_string(),
                _ => String::new(),
            };
            let symptom = it.symptom.name().to_owned();
            (
                [
                    ("server", it.server.to_string()),
                    ("symptom", symptom),
                    ("peer", peer),
                    (
                        "disk",
                        it.disk
                            .map(|disk| disk.get().to_string())
                            .unwrap_or_default(),
                    ),
                ],
                it.seconds,
            )
        });
        let troubles: Vec<_> = troubles.collect();
        self.metric(
            "strongroom_trouble_seconds",
            troubles.iter().map(|(labels, value)| (&labels[..], value)),
        );
        let jobs = checkup.failing_jobs.iter().map(|job| {
            (
                [
                    ("server", job.server.to_string()),
                    ("name", job.name.clone()),
                ],
                job.seconds,
            )
        });
        let jobs: Vec<_> = jobs.collect();
        self.metric(
            "strongroom_job_failing_seconds",
            jobs.iter().map(|(labels, value)| (&labels[..], value)),
        );
    }

    fn classes(&mut self, classes: &[ClassStatus]) {
        let labels = classes.iter().map(|of| [("class", of.class.to_string())]);
        let labels: Vec<_> = labels.collect();
        let mut each = |name, value: fn(&ClassStatus) -> u64| {
            let labels = labels.iter().map(|labels| &labels[..]);
            self.metric(name, labels.zip(classes.iter().map(value)));
        };
        each("strongroom_class_disks", |of| of.disks.len() as u64);
        each("strongroom_class_usable_bytes", |of| of.capacity.usable);
        each("strongroom_class_usable_free_bytes", |of| {
            of.capacity.usable_free
        });
        each("strongroom_class_uploads_refused", |of| {
            of.refused.is_some().into()
        });
    }

    /// Usage and quotas of buckets. A bucket that is still being counted is left out.
    pub fn buckets(&mut self, buckets: &[BucketUsage]) {
        let counted = buckets.iter().filter_map(|of| match of.usage {
            UsageCount::Counted(used) => Some((of, used)),
            _ => None,
        });
        let labelled = counted.map(|(of, used)| {
            let bucket = ("bucket", of.bucket.id.get().to_string());
            let tenant = ("tenant", of.bucket.tenant.get().to_string());
            ([bucket, tenant], used, of.quota)
        });
        let all: Vec<_> = labelled.collect();
        let bytes = all
            .iter()
            .map(|(labels, used, _)| (&labels[..], used.quota_bytes()));
        self.metric("strongroom_bucket_bytes", bytes);
        let objects = all
            .iter()
            .map(|(labels, used, _)| (&labels[..], used.objects));
        self.metric("strongroom_bucket_objects", objects);
        let most = all
            .iter()
            .filter_map(|(labels, _, quota)| Some((&labels[..], quota.bytes?)));
        self.metric("strongroom_bucket_quota_bytes", most);
        let most = all
            .iter()
            .filter_map(|(labels, _, quota)| Some((&labels[..], quota.objects?)));
        self.metric("strongroom_bucket_quota_objects", most);
    }

    /// Who uses what. Rows of removed users are left out, since they could have the same labels.
    pub fn traffic(&mut self, rows: &[TrafficRow]) {
        let labelled = rows.iter().filter_map(|row| {
            let user = match row.user {
                ShareHolder::Anonymous(_) => "anonymous".to_owned(),
                _ => row.user_id.clone()?,
            };
            let bucket = row.bucket.map(|bucket| bucket.get().to_string());
            let labels = vec![
                ("tenant", row.tenant.get().to_string()),
                ("user", user),
                ("bucket", bucket.unwrap_or_default()),
                // Prometheus has a label `job` of its own.
                ("job_number", row.job_number.to_string()),
            ];
            Some((labels, row))
        });
        let all: Vec<_> = labelled.collect();
        let directed = all.iter().flat_map(|(labels, row)| {
            let total = row.total;
            [("read", total.read_bytes), ("written", total.written_bytes)].map(|(way, bytes)| {
                (
                    [&labels[..], &[("direction", way.to_owned())]].concat(),
                    bytes,
                )
            })
        });
        let directed: Vec<_> = directed.collect();
        let bytes = directed.iter().map(|(labels, bytes)| (&labels[..], bytes));
        self.metric("strongroom_traffic_bytes_total", bytes);
        let each = |value: fn(&TrafficRow) -> u64| {
            all.iter()
                .map(move |(labels, row)| (&labels[..], value(row)))
        };
        self.metric(
            "strongroom_traffic_requests_total",
            each(|row| row.total.requests),
        );
        self.metric(
            "strongroom_traffic_refused_total",
            each(|row| row.total.refused),
        );
        self.metric("strongroom_traffic_waiting", each(|row| row.waits.into()));
    }

    /// A metric without labels.
    fn single(&mut self, name: &str, value: Option<impl Display>) {
        self.metric(name, value.map(|value| (&[][..], value)));
    }

    /// A counter if the name ends with `_total`, or else a gauge. Nothing is written without a sample.
    fn metric<'a>(
        &mut self,
        name: &str,
        samples: impl IntoIterator<Item = (&'a [(&'a str, String)], impl Display)>,
    ) {
        let mut head = Some(gateway::metric_help(name));
        let kind = if name.ends_with("_total") {
            "counter"
        } else {
            "gauge"
        };
        for (labels, value) in samples {
            if let Some(help) = head.take() {
                self.line(format_args!("# HELP {name} {help}\n# TYPE {name} {kind}"));
            }
            let labels = labels
                .iter()
                .map(|(name, value)| format!("{name}=\"{}\"", escape_label(value)));
            match labels.collect::<Vec<_>>().join(",") {
                none if none.is_empty() => self.line(format_args!("{name} {value}")),
                labels => self.line(format_args!("{name}{{{labels}}} {value}")),
            }
        }
    }

    fn line(&mut self, line: std::fmt::Arguments<'_>) {
        writeln!(self.0, "{line}").expect("writing to a string cannot fail");
    }

    pub fn into_text(self) -> String {
        self.0
    }
}

/// The label with the name of a server, if it has one.
fn name_label(node: Option<NodeId>, names: &ServerNames) -> Option<(&'static str, String)> {
    Some(("server_name", names.name(node?)?.to_owned()))
}

/// Escapes the value of a label.
fn escape_label(value: &str) -> String {
    value
        .replace('\\', "\\\\")
        .replace('"', "\\\"")
        .replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::samples::{lose, sound};
    use messages::shard_store::DiskState;
    use messages::shares::TrafficCounts;
    use messages::upkeep::RepairBacklog;
    use types::server_names::NamedServer;
    use types::{BucketId, DiskId, TenantId, id};

    /// The text is valid for Prometheus, whatever characters a folder has, and each metric is explained once.
    #[test]
    fn metrics_are_written() {
        let restored = DiskId::new(id::compose(1, 0, 18).unwrap());
        let mut report = DiskReport::unavailable(restored, DiskState::Serving);
        report.node = Some(NodeId::new(4));
        report.folder = Some("/srv/\"a\"".to_owned());
        let mut gathered = ClusterMetrics::default();
        let names = ServerNames(vec![NamedServer {
            node: NodeId::new(4),
            name: "a\"b".to_owned(),
            role: None,
            removed: false,
        }]);
        let unplaced = DiskReport::unavailable(DiskId::new(2), DiskState::Serving);
        gathered.disks(&[report, unplaced], &names);
        let mut status = sound();
        lose(&mut status, 0, "it is empty", 9);
        let health = status.health.as_mut().unwrap();
        health.tolerates = Some(-1);
        health.repairs = vec![RepairBacklog {
            disk: restored,
            runs: 1,
            shards: 7,
        }];
        status.refused = Some("too few disks".to_owned());
        gathered.health(&status);
        let text = gathered.into_text();
        let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
        assert_eq!(
            lines,
            [
                r#"strongroom_disk_info{disk="72057594037927954",name="disk18r1",server="server4",folder="/srv/\"a\"",serial="",server_name="a\"b"} 1"#,
                r#"strongroom_disk_info{disk="2",name="disk2",server="",folder="",serial=""} 1"#,
                "strongroom_health 2",
                "strongroom_data_spare_disks -1",
                "strongroom_data_missing_shards 257",
                "strongroom_data_away_shards 250",
                "strongroom_data_away_bytes 262144000",
                "strongroom_uploads_refused 1",
            ]
        );
        assert_eq!(
            text.matches("# HELP strongroom_disk_info ").count(),
            1,
            "{text}"
        );
    }

    #[test]
    fn traffic_has_no_names() {
        let total = TrafficCounts {
            read_bytes: 1,
            written_bytes: 2,
            requests: 3,
            refused: 4,
        };
        let row = TrafficRow {
            user: ShareHolder::User("secret-user".to_owned()),
            tenant: TenantId::new(0),
            user_id: Some("ab12".to_owned()),
            bucket: Some(BucketId::new(9)),
            bucket_name: "secret-bucket".to_owned().try_into().ok(),
            job: "secret-job".to_owned(),
            job_number: 7,
            total,
            recent: TrafficCounts::default(),
            waits: true,
            is_held_back: false,
        };
        let removed = TrafficRow {
            user_id: None,
            ..row.clone()
        };
        let mut gathered = ClusterMetrics::default();
        gathered.traffic(&[row, removed]);
        let text = gathered.into_text();
        let labels = r#"tenant="0",user="ab12",bucket="9",job_number="7""#;
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        assert_eq!(
            lines.collect::<Vec<_>>(),
            [
                format!("strongroom_traffic_bytes_total{{{labels},direction=\"read\"}} 1"),
                format!("strongroom_traffic_bytes_total{{{labels},direction=\"written\"}} 2"),
                format!("strongroom_traffic_requests_total{{{labels}}} 3"),
                format!("strongroom_traffic_refused_total{{{labels}}} 4"),
                format!("strongroom_traffic_waiting{{{labels}}} 1"),
            ]
        );
        assert!(text.contains("# TYPE strongroom_traffic_refused_total counter"));
    }

    /// No metric is written without a value.
    #[test]
    fn unknown_values_are_left_out() {
        let mut gathered = ClusterMetrics::default();
        gathered.disks(&[], &ServerNames::default());
        gathered.buckets(&[]);
        assert_eq!(gathered.into_text(), "");
    }
}
