//! What a process says of itself: status, readiness and metrics. One report serves every role and `strongroom dev`.
//!
//! The metadata servers are asked for a few seconds at most. Without their answer the status says what this process
//! knows itself.

use crate::admin::name_cache::NameCache;
use anyhow::{Context, Result, ensure};
use client::GatewayFitness;
use cluster_status::availability::{ensure_readable, upload_refusal};
use cluster_status::capacity::Capacity;
use cluster_status::checkup;
use cluster_status::classes::ClassStatus;
use cluster_status::cluster_metrics::{ClusterMetrics, METADATA_TIMEOUT, TRAFFIC_ROWS};
use cluster_status::devices::spare_devices;
use cluster_status::status::{ClusterStatus, MetadataStatus, UpkeepStatus};
use cluster_status::verdict::Verdict;
use cluster_status::withheld_events::WithheldAt;
use futures::FutureExt;
use futures::future::{BoxFuture, join, join4};
use gateway::{DrainSignal, EventStatus, HealthServer, MetricsRecorder, StatusReporter};
use host::listen_address::optional_listen_address;
use messages::checkup::Checkup;
use messages::shard_store::{DiskReport, DiskState, share_free_space};
use messages::upkeep::ClusterHealth;
use messages::{ShardStore, UpkeepService, UsageService};
use metadata::raft::RaftNode;
use metadata::shared_servers::SharedServers;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use storage_node::upkeep::UpkeepWorker;
use tokio::time::timeout;
use types::placement::GroupTable;
use types::server_names::ServerNames;
use types::{ClusterId, HostAddress, NodeId, Profile};

/// The state of the metadata servers in this process.
pub(crate) type MetadataStates = Box<dyn Fn() -> Vec<MetadataStatus> + Send + Sync>;

pub(crate) type MetadataServerAddresses =
    Box<dyn Fn() -> BTreeMap<NodeId, HostAddress> + Send + Sync>;

/// The profile that a cluster reports before it has groups. Nothing is coded with it.
const DEFAULT_PROFILE: &str = "4+2";

/// The leader takes up to three seconds for a checkup.
const CHECKUP_TIMEOUT: Duration = Duration::from_secs(5);
/// A metadata server is not ready once a write has taken so long. A busy volume takes less.
const UNREADY_AFTER_HANG: Duration = Duration::from_secs(10);
/// How old the gateways' probes may be for a status, and for metrics, which every gateway is asked for all the time.
const STATUS_PROBE_AGE_MS: u64 = 1000;
const METRICS_PROBE_AGE_MS: u64 = 15_000;

/// The parts of a process that its status, readiness and metrics come from.
pub(crate) struct Report {
    pub(crate) cluster: ClusterId,
    pub(crate) node: NodeId,
    /// The label `role` of `strongroom_server_info`.
    pub(crate) role: String,
    /// How new buckets are coded, as last known.
    pub(crate) profile: Mutex<Profile>,
    pub(crate) metadata: Option<MetadataStates>,
    /// Where the metadata servers listen, for commands that know only this server.
    pub(crate) metadata_servers: MetadataServerAddresses,
    /// None in a metadata server, which knows no disks.
    pub(crate) disks: Option<DiskSources>,
    pub(crate) metrics: MetricsRecorder,
    pub(crate) ready: ReadyWhen,
    pub(crate) drain: DrainSignal,
    /// The library with which this process encrypts object data, if it does.
    pub(crate) encryption: Option<&'static str>,
    /// None in a process without notification targets.
    pub(crate) events: Option<EventStatus>,
    pub(crate) trial: bool,
    pub(crate) names: NameCache,
}

/// Where the state of the disks comes from.
pub(crate) struct DiskSources {
    /// The disks that the status lists.
    pub(crate) listed: Arc<dyn ShardStore>,
    /// All disks of the cluster, where `listed` is only some of them: how safe the data is depends on each.
    pub(crate) all: Option<Arc<dyn ShardStore>>,
    /// The upkeep of the disks, where it runs in this process.
    pub(crate) keeper: Option<Arc<UpkeepWorker>>,
    pub(crate) upkeep: Arc<dyn UpkeepService>,
    /// The group table of the last request, so that the next one fetches only its changes.
    pub(crate) known_table: Mutex<Arc<GroupTable>>,
    /// Set if the metrics describe the whole cluster. Those of a storage server describe its own disks: otherwise each
    /// of many would ask all others.
    pub(crate) usages: Option<Arc<dyn UsageService>>,
}

/// What makes a process ready. A process that is shutting down never is.
pub(crate) enum ReadyWhen {
    /// The metadata servers answer.
    MetadataAnswers,
    /// This metadata server is a member, and there is a leader.
    Member(Arc<RaftNode>),
    /// A disk serves, and no serving disk lacks anything. So servers can be restarted one after the other, each once
    /// the one before is ready.
    DisksComplete,
    /// This gateway reaches the leader and is not to blame for trouble, and most groups can be read.
    Serving(Arc<GatewayFitness>),
}

impl Report {
    async fn collect_status(&self) -> ClusterStatus {
        let (status, server_names) = join(
            self.status_without_names(STATUS_PROBE_AGE_MS),
            self.names.current(),
        )
        .await;
        ClusterStatus {
            server_names,
            ..status
        }
    }

    async fn status_without_names(&self, probe_age_ms: u64) -> ClusterStatus {
        let Some(sources) = &self.disks else {
            return self.status_of_data().await;
        };
        let (mut status, checkup) =
            join(self.status_of_data(), sources.checkup(probe_age_ms)).await;
        match checkup {
            Ok(checkup) => status.checkup = Some(checkup),
            // Without a health, the status says already that the metadata servers do not answer.
            Err(why) => status.checkup_failure = status.health.is_some().then_some(why),
        }
        status.refused = status
            .refused
            .or_else(|| checkup::upload_refusal(status.checkup.as_ref()?));
        status
    }

    async fn status_of_data(&self) -> ClusterStatus {
        let metadata = self.metadata.as_ref().map(|states| states());
        let mut status = ClusterStatus {
            cluster: self.cluster,
            profile: self.known_profile(None),
            metadata: metadata.unwrap_or_default(),
            disks: Vec::new(),
            all_disks: None,
            health: None,
            checkup: None,
            checkup_failure: None,
            upkeep: UpkeepStatus::default(),
            encryption: self.encryption.map(str::to_owned),
            refused: None,
            shared_servers: None,
            spare_devices: None,
            withheld_events: self.withheld(),
            trial: self.trial,
            capacity: None,
            classes: Vec::new(),
            server_names: ServerNames::default(),
        };
        let Some(sources) = &self.disks else {
            return status;
        };
        status.disks = sources.listed.report().await;
        let mut others = match &sources.all {
            Some(all) => Some(all.report().await),
            None => None,
        };
        let all_disks = others.as_ref().unwrap_or(&status.disks);
        let table = timeout(METADATA_TIMEOUT, sources.table());
        let (health, table) = join(sources.health(all_disks), table).await;
        let table = table.ok().and_then(Result::ok);
        for reports in std::iter::once(&mut status.disks).chain(&mut others) {
            if let Some(table) = &table {
                mark_removed(reports, table);
            }
            share_free_space(reports);
        }
        let all_disks = others.as_ref().unwrap_or(&status.disks);
        let of_classes = health.iter().flat_map(|health| &health.class_profiles);
        let set = health.as_ref().and_then(|health| health.profile);
        let profiles: Vec<Profile> = of_classes.copied().chain(set).collect();
        let set = profiles.first().copied();
        status.shared_servers = table.as_ref().and_then(SharedServers::of);
        status.profile = set.unwrap_or(self.known_profile(table.as_ref()));
        if let Some(table) = &table {
            let spare_disks = health.as_ref().and_then(|health| health.tolerates);
            status.spare_devices =
                spare_disks.and_then(|spare| spare_devices(table, all_disks, spare));
            status.classes = ClassStatus::all(table, &profiles, all_disks);
            let classes = status.classes.iter().map(|class| class.capacity);
            let of_flash = || Capacity::of(table, status.profile, all_disks);
            status.capacity = Some(classes.reduce(Capacity::plus).unwrap_or_else(of_flash));
        }
        status.refused = self.upload_refusal(table.as_ref(), set, &status.classes, all_disks);
        status.health = health;
        status.all_disks = others;
        if let Some(keeper) = &sources.keeper {
            status.upkeep = keeper.totals().into();
        }
        status
    }

    fn withheld(&self) -> Vec<WithheldAt> {
        let gateway = self.node;
        let withheld = self.events.iter().flat_map(EventStatus::withheld);
        withheld
            .map(|events| WithheldAt { gateway, events })
            .collect()
    }

    /// The cluster's profile as in this group table, else as last known.
    fn known_profile(&self, table: Option<&GroupTable>) -> Profile {
        let mut known = self.profile.lock();
        *known = table.and_then(cluster_profile).unwrap_or(*known);
        *known
    }

    /// Why uploads are refused. None also in a process without disks: others take the uploads then.
    fn upload_refusal(
        &self,
        table: Option<&GroupTable>,
        of_new_buckets: Option<Profile>,
        classes: &[ClassStatus],
        disks: &[DiskReport],
    ) -> Option<String> {
        let mut profiles = of_new_buckets
            .into_iter()
            .chain([self.known_profile(table)]);
        match self.ready {
            ReadyWhen::MetadataAnswers => None,
            _ => (classes.iter().find_map(ClassStatus::refusal))
                .or_else(|| profiles.find_map(|profile| upload_refusal(table, profile, disks))),
        }
    }

    async fn collect_metrics(&self) -> String {
        let mut metrics = ClusterMetrics::default();
        let names = self.names.recent(self.node);
        let Some(usages) = self
            .disks
            .as_ref()
            .and_then(|sources| sources.usages.as_ref())
        else {
            let names = names.await;
            metrics.server(self.node, &self.role, &names);
            if let Some(sources) = &self.disks {
                metrics.disks(&sources.listed.report().await, &names);
            }
            return metrics.into_text();
        };
        let buckets = timeout(METADATA_TIMEOUT, usages.bucket_usages(None));
        let shares = timeout(METADATA_TIMEOUT, usages.shares(TRAFFIC_ROWS));
        let (names, status, buckets, shares) = join4(
            names,
            self.status_without_names(METRICS_PROBE_AGE_MS),
            buckets,
            shares,
        )
        .await;
        metrics.server(self.node, &self.role, &names);
        metrics.disks(&status.disks, &names);
        metrics.health(&status);
        if let Ok(Ok(buckets)) = buckets {
            metrics.buckets(&buckets);
        }
        if let Ok(Ok(shares)) = shares {
            metrics.traffic(&shares.rows);
        }
        metrics.into_text()
    }

    async fn check_ready(&self) -> Result<()> {
        ensure!(!self.drain.has_begun(), "the process is shutting down");
        if let ReadyWhen::Member(node) = &self.ready {
            return ensure_member(node);
        }
        if let ReadyWhen::Serving(fitness) = &self.ready {
            fitness.check().map_err(anyhow::Error::msg)?;
        }
        let sources = self.disks.as_ref().context("the process has no disks")?;
        let table = sources.table().await?;
        match self.ready {
            ReadyWhen::Member(_) | ReadyWhen::MetadataAnswers => Ok(()),
            ReadyWhen::DisksComplete => sources.ensure_complete().await,
            ReadyWhen::Serving(_) => ensure_readable(&table, &sources.listed.report().await),
        }
    }
}

/// The members, as one of them knows them.
pub(crate) fn member_addresses(node: Arc<RaftNode>) -> MetadataServerAddresses {
    let parse = |(id, address): (u64, String)| Some((NodeId::new(id), address.parse().ok()?));
    Box::new(move || node.membership().1.into_iter().filter_map(parse).collect())
}

fn ensure_member(node: &RaftNode) -> Result<()> {
    let id = node.id();
    ensure!(
        node.membership().1.contains_key(&id.get()),
        "{id} is not a member of the metadata servers: it was removed, or is still to be added with \
         `strongroom metadata add {}`",
        id.number()
    );
    let hung = node.volume_wait();
    ensure!(
        hung < UNREADY_AFTER_HANG,
        "its volume has hung for {} s; check its drive, its mount and the kernel's log",
        hung.as_secs()
    );
    ensure!(
        node.leadership().leader.is_some(),
        "the metadata servers have no leader"
    );
    Ok(())
}

/// Marks the disks that are not in `table`, and drops those that no server has open. The reports follow a table that
/// may be a second older, and a disk that has just left is not missing.
fn mark_removed(reports: &mut Vec<DiskReport>, table: &GroupTable) {
    reports.retain_mut(|report| {
        let listed = table
            .disks
            .binary_search_by_key(&report.disk, |disk| disk.id);
        report.removed = listed.is_err();
        !(report.removed && matches!(report.state, DiskState::Absent(_)))
    });
}

impl DiskSources {
    async fn table(&self) -> Result<GroupTable> {
        let held = || self.known_table.lock();
        let known = Arc::clone(&held());
        let Some(update) = self.upkeep.news(known.version).await?.table else {
            return Ok(GroupTable::clone(&known));
        };
        let table = update.applied_to(&known);
        *held() = Arc::new(table.clone());
        Ok(table)
    }

    /// How safe the data is with these disks. None if the metadata servers do not answer.
    async fn health(&self, disks: &[DiskReport]) -> Option<ClusterHealth> {
        let away = disks.iter().filter(|disk| !disk.is_readable());
        let health = self.upkeep.health(away.map(|disk| disk.disk).collect());
        let health = timeout(METADATA_TIMEOUT, health).await.ok()?;
        let health = health.inspect_err(|error| tracing::debug!(%error, "no health"));
        health.ok()
    }

    async fn checkup(&self, probe_age_ms: u64) -> Result<Checkup, String> {
        match timeout(CHECKUP_TIMEOUT, self.upkeep.checkup(probe_age_ms)).await {
            Ok(checkup) => checkup.map_err(|error| error.to_string()),
            Err(_) => Err("the leader has not answered in time".to_owned()),
        }
    }

    async fn ensure_complete(&self) -> Result<()> {
        let disks = self.listed.report().await;
        let readable = disks.iter().any(DiskReport::is_readable);
        ensure!(readable, "none of {} disks serves", disks.len());
        let health = self.upkeep.health(Vec::new()).await?;
        ensure!(!health.is_recounting, "the repairs are being counted");
        for report in disks
            .iter()
            .filter(|report| report.state == DiskState::Serving)
        {
            let disk = report.disk;
            ensure!(
                report.is_reconciled(),
                "{disk} is still being compared with the metadata"
            );
            let mut backlogs = health.repairs.iter().filter(|backlog| backlog.disk == disk);
            let missing = backlogs.next().map_or(0, |backlog| backlog.shards);
            ensure!(
                missing == 0,
                "{missing} shards of {disk} are still being repaired"
            );
        }
        Ok(())
    }
}

/// How a cluster is coded; none before it has groups.
pub(crate) fn cluster_profile(table: &GroupTable) -> Option<Profile> {
    table.groups.first().map(|group| group.profile)
}

/// What a cluster without groups reports.
pub(crate) fn default_profile() -> Profile {
    DEFAULT_PROFILE.parse().expect("a valid profile")
}

impl StatusReporter for Report {
    fn ready(&self) -> BoxFuture<'_, Result<(), String>> {
        async {
            let ready = self.check_ready().await;
            ready.map_err(|error| format!("{error:#}"))
        }
        .boxed()
    }

    fn status(&self) -> BoxFuture<'_, serde_json::Value> {
        async {
            let status = self.collect_status().await;
            let mut value = serde_json::json!(status);
            if status.knows_all_disks() {
                value["verdict"] = serde_json::json!(Verdict::of(&status.completing(None)));
            }
            value
        }
        .boxed()
    }

    fn metrics(&self) -> String {
        self.metrics.render()
    }

    fn cluster_metrics(&self) -> BoxFuture<'_, String> {
        self.collect_metrics().boxed()
    }

    fn withheld_events(&self) -> serde_json::Value {
        serde_json::json!(self.withheld())
    }

    fn metadata_servers(&self) -> BTreeMap<NodeId, HostAddress> {
        (self.metadata_servers)()
    }
}

/// The address at which anybody can ask whether a process is ready, if one is configured.
pub(crate) struct HealthEndpoint {
    server: Option<HealthServer>,
    drain: DrainSignal,
}

impl HealthEndpoint {
    /// Starts to serve at `address`. The process is ready until `drain` begins.
    pub(crate) async fn start(
        address: Option<&HostAddress>,
        report: Arc<Report>,
        drain: DrainSignal,
    ) -> Result<Self> {
        let server = match optional_listen_address("health", address).await? {
            Some(address) => Some(HealthServer::start(address, report, drain.clone()).await?),
            None => None,
        };
        Ok(Self { server, drain })
    }

    /// As a server prints it at start.
    pub(crate) fn endpoint(&self) -> Option<(&'static str, String)> {
        let server = self.server.as_ref()?;
        Some(("health", format!("http://{}", server.address())))
    }

    /// From now on the process is not ready.
    pub(crate) fn drain(&self) {
        self.drain.begin();
    }

    /// Called last, so that load balancers see until the end that the process is not ready.
    pub(crate) async fn shutdown(self) {
        if let Some(server) = self.server {
            server.shutdown().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use messages::calls::{Call, RemoteServices, Transport};
    use messages::metadata::MetadataError;
    use messages::shard_store::{PutError, PutShard, ReadError, ReadShard};
    use messages::upkeep::RepairBacklog;
    use messages::upkeep_news::{UpkeepNews, WaitingTasks};
    use tokio::time::Instant;
    use types::shard::ChunkDescription;
    use types::{DiskId, ShardKey, codec};

    /// Metadata servers that answer with this health. None: they take every call and never answer.
    struct Metadata(Option<ClusterHealth>);

    impl Transport for Metadata {
        fn send(&self, call: Call) -> BoxFuture<'_, Result<Vec<u8>, MetadataError>> {
            let Some(health) = &self.0 else {
                return std::future::pending().boxed();
            };
            let news = UpkeepNews {
                table: None,
                waiting: WaitingTasks {
                    deletes: false,
                    repairs: false,
                },
            };
            let answer = match call.path.ends_with("health") {
                true => codec::encode(&Ok::<_, MetadataError>(health)),
                false => codec::encode(&Ok::<_, MetadataError>(news)),
            };
            std::future::ready(Ok(answer)).boxed()
        }
    }

    struct OneDisk(DiskReport);

    impl ShardStore for OneDisk {
        fn put(&self, _: PutShard) -> BoxFuture<'_, Result<(), PutError>> {
            unreachable!("a report writes no shards")
        }

        fn read(&self, _: ReadShard) -> BoxFuture<'_, Result<Bytes, ReadError>> {
            unreachable!("a report reads no shards")
        }

        fn describe(
            &self,
            _: DiskId,
            _: ShardKey,
        ) -> BoxFuture<'_, Result<ChunkDescription, ReadError>> {
            unreachable!("a report reads no shards")
        }

        fn report(&self) -> BoxFuture<'_, Vec<DiskReport>> {
            std::future::ready(vec![self.0.clone()]).boxed()
        }
    }

    fn disk(state: DiskState) -> DiskReport {
        DiskReport::unavailable(DiskId::new(4), state)
    }

    fn report(disk: DiskReport, health: Option<ClusterHealth>, ready: ReadyWhen) -> Report {
        Report {
            cluster: ClusterId::new([1; 16]),
            node: NodeId::new(1),
            role: "storage".to_owned(),
            profile: Mutex::new("4+2".parse().unwrap()),
            metadata: None,
            metadata_servers: Box::new(BTreeMap::new),
            disks: Some(DiskSources {
                known_table: Mutex::default(),
                listed: Arc::new(OneDisk(disk)),
                all: None,
                keeper: None,
                upkeep: Arc::new(RemoteServices(Metadata(health))),
                usages: None,
            }),
            metrics: MetricsRecorder::install(),
            ready,
            drain: DrainSignal::default(),
            encryption: None,
            events: None,
            trial: false,
            names: NameCache::new(Arc::new(RemoteServices(Metadata(None)))),
        }
    }

    /// A status comes within seconds even if the metadata servers hang, and says so.
    /// Method: paused time.
    #[tokio::test(start_paused = true)]
    async fn a_status_does_not_wait_for_the_metadata_servers() {
        let report = report(
            disk(DiskState::Serving),
            None,
            ReadyWhen::Serving(Arc::default()),
        );
        let began = Instant::now();
        let status = report.collect_status().await;
        // Timers have a resolution of a millisecond.
        assert!(began.elapsed() < 2 * METADATA_TIMEOUT);
        assert_eq!(status.disks.len(), 1);
        assert_eq!(status.health, None);
        let refused = status.refused.expect("no upload can be committed");
        assert_eq!(refused, "the metadata servers do not answer");
    }

    /// A storage server is ready once its disks lack nothing, so that the next server can be restarted.
    /// Method: a disk in several states, and a repair that is due on it.
    #[tokio::test]
    async fn a_storage_server_is_ready_when_its_disks_are_complete() {
        let whole = ClusterHealth::default();
        let lacking = ClusterHealth {
            repairs: vec![RepairBacklog {
                disk: DiskId::new(4),
                runs: 1,
                shards: 7,
            }],
            ..ClusterHealth::default()
        };
        let mut comparing = disk(DiskState::Serving);
        comparing.uncompared = true;
        let absent = disk(DiskState::Absent("its folder is empty".to_owned()));
        for (disk, health, expected) in [
            (disk(DiskState::Serving), whole.clone(), None),
            (
                disk(DiskState::Serving),
                lacking,
                Some("still being repaired"),
            ),
            (comparing, whole.clone(), Some("still being compared")),
            (absent, whole, Some("none of 1 disks serves")),
        ] {
            let report = report(disk, Some(health), ReadyWhen::DisksComplete);
            let refused = report.ready().await.err();
            assert_eq!(refused.is_some(), expected.is_some(), "{refused:?}");
            let why = refused.unwrap_or_default();
            assert!(why.contains(expected.unwrap_or_default()), "{why}");
            report.drain.begin();
            assert!(report.ready().await.is_err(), "it is shutting down");
        }
    }
}
