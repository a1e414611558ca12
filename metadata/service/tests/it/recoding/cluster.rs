//! Recoding with real bytes: what readers see, what it waits for, and what it keeps for backups.

use super::narrow;
use super::site::{Fault, RECLAIM_AFTER, Site, content};
use crate::fixture::{key, profile};
use crate::service::Gateway;
use client::WantedRange;
use futures::{StreamExt, TryStreamExt};
use messages::MetadataService;
use messages::metadata::{LookupRange, MetadataError, WrittenRun};
use messages::recoding::{
    BackupSpan, KeptBackup, RecodeFailure, RecodeGoal, RecodeRequest, RecodedBlob, RecodingStatus,
    RecodingWait,
};
use std::sync::Arc;
use std::time::Duration;
use strongroom_metadata::recoding::first_unissued_chunk;
use strongroom_metadata::tables::REVISION;
use tokio::time::{Instant, sleep};
use types::placement::Disk;
use types::profile::{Cut, DiskClass};
use types::{ByteCount, ChunkId, Label, NodeId};

const MIB: usize = 1 << 20;

impl Site {
    async fn begin(&self) {
        let (bucket, goal) = (self.gateway.bucket.id, RecodeGoal::coding(narrow()));
        let server = &self.gateway.server;
        server.recoder.start_recoding(bucket, goal).await.unwrap();
    }

    async fn until_ended(&self) -> RecodingStatus {
        self.until(|status| status.recodings[0].has_ended).await
    }

    /// The span of a backup that is written now.
    fn backup(&self, name: &str) -> KeptBackup {
        let store = self.gateway.store();
        let span = BackupSpan {
            revision: REVISION.get(store, &()).unwrap().unwrap(),
            unissued: first_unissued_chunk(store).unwrap(),
        };
        KeptBackup {
            name: name.to_owned(),
            server: None,
            span,
            expires: None,
        }
    }
}

#[test]
fn another_cut_leaves_the_coding_of_a_move() {
    let there = narrow().on(DiskClass::Spinning);
    let goal = RecodeGoal::move_to(there).then(RecodeGoal::cut(Cut::Even));
    assert_eq!(goal.applied_to(profile()), there);
}

/// Only small blobs are written again for another cut. Another coding keeps the cut.
#[tokio::test(start_paused = true)]
async fn the_cut_changes_there_and_back() {
    let (site, lengths) = (Site::new().await, [10, 5000, 30_000, 700_000, 2 * MIB]);
    for length in lengths {
        site.put(length).await;
    }
    let (bucket, recoder) = (site.gateway.bucket.id, &site.gateway.server.recoder);
    let mut pages = Vec::new();
    for (goal, blobs, cut) in [
        (RecodeGoal::cut(Cut::Even), 2, Cut::Even),
        (RecodeGoal::coding(narrow()), 4, Cut::Even),
        (RecodeGoal::cut(Cut::Segments), 2, Cut::Segments),
    ] {
        pages.push(recoder.bucket_space(bucket).await.unwrap().stored.get() / 4096);
        recoder.start_recoding(bucket, goal).await.unwrap();
        assert_eq!(site.until_ended().await.recodings[0].done.blobs, blobs);
        assert_eq!(site.location(30_000).0.cut(), cut);
        for length in lengths {
            site.check(length).await.unwrap();
        }
    }
    assert_eq!(pages[..2], [6 + 24 + 273 + 774, 6 + 16 + 258 + 774]);
}

/// Every object has the same bytes under the new coding, and the old shards leave the disks. A download and a batch that
/// were looked up before the switch end after they are gone.
#[tokio::test(start_paused = true)]
async fn objects_are_the_same_under_another_coding() {
    let site = Site::new().await;
    let lengths = [4097, 65_536, 65_537, 3 * MIB, 4 * MIB + 1, 30 * MIB];
    for length in lengths.into_iter().chain([10]) {
        site.put(length).await;
    }
    let name = key(&(30 * MIB).to_string());
    let download = site
        .client
        .get(&site.gateway.bucket, &name, LookupRange::All);
    let mut body = download.await.unwrap().body;
    let first = body.next().await.unwrap().unwrap();
    let wanted = WantedRange {
        with_fillers: false,
        purpose: Default::default(),
        bucket: (&site.gateway.bucket).into(),
        key: key("65537"),
        version: None,
        range: LookupRange::All,
    };
    let located = site.client.locate(&[wanted]).await.remove(0).unwrap();

    site.begin().await;
    let status = site.until_ended().await;
    let done = status.recodings[0].done;
    assert_eq!(
        (done.blobs, done.bytes.as_usize()),
        (6, lengths.iter().sum())
    );
    site.until(|status| status.summary.retired.blobs == 0).await;
    sleep(4 * RECLAIM_AFTER).await;
    // Short chunks lack some data shards.
    let shards = [3, 3, 4, 5, 5 + 5, 10 * 5];
    assert_eq!(site.stored_shards().await, shards.iter().sum::<u64>());
    let rest: Vec<_> = body.try_collect().await.unwrap();
    assert!([&first[..], &rest.concat()].concat() == content(30 * MIB));
    let memory = site.client.reserve_reads(located.memory()).await.unwrap();
    let pieces = site.client.read_ranges(&[&located], &memory).await.unwrap();
    assert!(pieces[0].concat() == content(65_537));
    site.shards
        .set(|key| (key.index < 2).then_some(Fault::Away));
    for length in lengths {
        assert_eq!(site.location(length).0, narrow());
        site.check(length).await.unwrap();
    }
    site.check(10).await.unwrap();
}

/// Old shards stay while a backup may name them, or while the backups are unknown. A backup from after the switch, or
/// from before the shards were written, keeps none.
#[tokio::test(start_paused = true)]
async fn old_shards_stay_for_the_backups_that_name_them() {
    let site = Site::new().await;
    let mut earlier = site.backup("earlier");
    earlier.span.unissued = ChunkId::new(1);
    site.put(MIB).await;
    let monday = site.backup("monday");
    *site.backups.0.lock().unwrap() = Err("server2 does not answer".to_owned());
    site.begin().await;
    site.until_ended().await;
    let later = site.backup("later");
    sleep(5 * RECLAIM_AFTER).await;
    let summary = site.until(|_| true).await.summary;
    assert_eq!(summary.backups_unknown.unwrap(), "server2 does not answer");

    *site.backups.0.lock().unwrap() = Ok(vec![earlier.clone(), monday.clone(), later.clone()]);
    sleep(5 * RECLAIM_AFTER).await;
    let summary = site.until(|_| true).await.summary;
    assert_eq!(
        (summary.kept_for, summary.backups_unknown),
        (vec![monday], None)
    );
    assert_eq!(summary.retired.bytes.as_usize(), MIB * 6 / 4);
    assert_eq!(site.stored_shards().await, 6 + 5);

    *site.backups.0.lock().unwrap() = Ok(vec![earlier, later]);
    sleep(5 * RECLAIM_AFTER).await;
    assert_eq!(site.stored_shards().await, 5);
    site.check(MIB).await.unwrap();
}

/// A blob is recoded without a lost shard and despite a forged one. One that cannot be read is reported, holds back no
/// other, and is recoded when its shards are back.
#[tokio::test(start_paused = true)]
async fn only_verified_bytes_are_recoded() {
    let site = Site::new().await;
    let [degraded, forged, lost] = [MIB, MIB + 1, MIB + 2];
    let mut chunks = Vec::new();
    for length in [lost, degraded, forged] {
        site.put(length).await;
        chunks.push(site.location(length).1[0].first_chunk);
    }
    site.shards.set(
        move |key| match chunks.iter().position(|it| *it == key.chunk)? {
            0 => (key.index < 3).then_some(Fault::Away),
            1 => (key.index < 2).then_some(Fault::Away),
            _ => (key.index == 1).then_some(Fault::Forged),
        },
    );
    site.begin().await;
    let status = site.until_ended().await;
    assert_eq!(
        (status.recodings[0].done.blobs, status.summary.failed.blobs),
        (2, 1)
    );
    assert_eq!(status.failures[0].failure, RecodeFailure::Unreadable);
    assert_eq!(site.location(lost).0, profile());

    site.shards.set(|_| None);
    site.until(|status| status.recodings[0].done.blobs == 3)
        .await;
    // Without parity to fall back on, a flipped bit in a data shard would show.
    site.shards
        .set(|key| (key.index >= 3).then_some(Fault::Away));
    for length in [degraded, forged, lost] {
        site.check(length).await.unwrap();
    }
}

/// A whole blob is not traded for one that lacks a shard, although an upload would be acknowledged so.
#[tokio::test(start_paused = true)]
async fn a_blob_is_switched_only_to_whole_chunks() {
    let site = Site::new().await;
    site.put(MIB).await;
    let old = site.location(MIB);
    let chunk = old.1[0].first_chunk;
    site.shards
        .set(move |key| (key.chunk != chunk && key.index == 4).then_some(Fault::Away));
    site.begin().await;
    let status = site.until_ended().await;
    assert_eq!(status.failures[0].failure, RecodeFailure::Unwritten);
    assert_eq!(site.location(MIB), old);
}

/// Recoding waits, and says why, while it is paused or would fill the disks. It keeps to the limit of repairs, and shows
/// its bytes, its rate and the time left.
#[tokio::test(start_paused = true)]
async fn recoding_waits_and_keeps_its_pace() {
    let site = Site::new().await;
    let server = &site.gateway.server;
    for extra in 0..12 {
        site.put(3 * MIB - extra).await;
    }
    let waits = async |wait: RecodingWait| {
        sleep(Duration::from_secs(40)).await;
        let status = site.until(|_| true).await;
        assert_eq!(status.summary.waits, Some(wait));
        assert_eq!(status.recodings[0].done.blobs, 0);
        assert_eq!(status.summary.progress.bytes_left.as_usize(), 36 * MIB - 66);
    };
    server.fleet.pause_repairs(true).await.unwrap();
    site.begin().await;
    waits(RecodingWait::Paused).await;

    let set_capacity = async |mib: u64| {
        for disk in &site.disks {
            disk.set_capacity(ByteCount::new(mib << 20));
        }
        site.shards.node.check_disks().await;
    };
    set_capacity(10).await;
    sleep(Duration::from_secs(20)).await;
    server.fleet.pause_repairs(false).await.unwrap();
    waits(RecodingWait::WouldFill { percent: 85 }).await;

    server
        .fleet
        .limit_repairs(Some(ByteCount::new(1 << 20)))
        .await
        .unwrap();
    set_capacity(1000).await;
    let status = site
        .until(|status| status.recodings[0].done.blobs > 0)
        .await;
    let (began, progress) = (Instant::now(), status.summary.progress);
    assert!(
        progress.bytes_a_second > 0 && progress.seconds_left.is_some(),
        "{progress:?}"
    );
    let shown = server
        .health
        .healing_status()
        .await
        .unwrap()
        .recoding
        .unwrap();
    assert_eq!(shown.progress.bytes_left, progress.bytes_left);
    site.until_ended().await;
    // 60 MiB go to six disks. The first two seconds' worth was handed out at once.
    assert!(
        began.elapsed() >= Duration::from_secs(7),
        "{:?}",
        began.elapsed()
    );
}

/// It would write the old cut again, and get the blob again, for ever.
#[tokio::test(start_paused = true)]
async fn an_earlier_gateway_gets_no_blob_to_cut() {
    let site = Site::new().await;
    site.put(30_000).await;
    site.client.shutdown().await;
    let (server, goal) = (&site.gateway.server, RecodeGoal::cut(Cut::Even));
    server
        .recoder
        .start_recoding(site.gateway.bucket.id, goal)
        .await
        .unwrap();
    site.until(|status| status.summary.waits == Some(RecodingWait::NoGateway))
        .await;
    let session = server.open_session(NodeId::new(7)).await.unwrap().id;
    for (knows_cuts, tasks) in [(false, 0), (true, 1)] {
        let request = RecodeRequest {
            session,
            working: Vec::new(),
            failed: Vec::new(),
            most: 8,
            knows_cuts,
        };
        let orders = server.recoder.recode_tasks_up_to(None, request).await;
        assert_eq!(orders.unwrap().tasks.len(), tasks);
    }
}

/// A gateway neither gets nor switches a blob above its label, and the status says that no gateway takes the work.
#[tokio::test(start_paused = true)]
async fn a_gateway_recodes_nothing_above_its_label() {
    let site = Site::new().await;
    site.put(MIB).await;
    site.client.shutdown().await;
    let (server, before) = (&site.gateway.server, site.location(MIB));
    let (low, high) = (
        Label::default(),
        Label {
            level: 2,
            ..Label::default()
        },
    );
    server
        .raise_label(site.gateway.bucket.id, low.clone(), high.clone())
        .await
        .unwrap();
    site.begin().await;
    site.until(|status| status.summary.waits == Some(RecodingWait::NoGateway))
        .await;
    let session = server.open_session(NodeId::new(7)).await.unwrap().id;
    let [low, high] = [low, high].map(|label| Some(Arc::new(label)));
    let request = RecodeRequest {
        session,
        working: Vec::new(),
        failed: Vec::new(),
        most: 8,
        knows_cuts: true,
    };
    let tasks = async |label| {
        server
            .recoder
            .recode_tasks_up_to(label, request.clone())
            .await
            .unwrap()
            .tasks
    };
    assert_eq!(tasks(low.clone()).await, []);
    let task = tasks(high.clone()).await.remove(0);

    let lease = server.open_lease(session).await.unwrap();
    let groups = site.gateway.table().await.groups;
    let group = groups.iter().find(|it| it.profile == narrow()).unwrap();
    for (label, chunk, is_switched) in [(low, 0, false), (high, 1, true)] {
        let run = WrittenRun {
            lease: lease.id,
            group: group.id,
            epoch: group.epoch,
            first_chunk: lease.first.plus(chunk),
            chunks: 1,
            first_index: 0,
            missing: Vec::new(),
        };
        let recoded = RecodedBlob {
            session,
            blob: task.blob,
            generation: task.generation,
            profile: narrow(),
            runs: vec![run],
        };
        server
            .recoder
            .commit_recoded_up_to(label, recoded)
            .await
            .unwrap();
        assert_eq!(site.location(MIB) != before, is_switched);
    }
}

/// A coding that does not fit the disks, or that would not tolerate the loss of a server, is refused with the reason, and
/// the bucket keeps its profile.
#[tokio::test(start_paused = true)]
async fn a_coding_that_does_not_fit_is_refused() {
    let gateway = Gateway::new().await;
    let server = &gateway.server;
    let refusal = async |goal| match server.recoder.start_recoding(gateway.bucket.id, goal).await {
        Err(MetadataError::DisksUnchanged(why)) => why,
        other => panic!("{other:?}"),
    };
    let wide = RecodeGoal::coding("8+3".parse().unwrap());
    assert!(
        refusal(wide)
            .await
            .contains("takes 11 disks, and there are 6")
    );
    let spinning = refusal(RecodeGoal::class(DiskClass::Spinning)).await;
    assert!(spinning.contains("4+2 on spinning disks takes 6 disks, and there are 0"));
    let (node, class) = (server.fleet.admit_node().await.unwrap(), DiskClass::Flash);
    for _ in 0..6 {
        let id = server.fleet.reserve_disk_id().await.unwrap();
        server
            .fleet
            .admit_disk(Disk { id, node, class })
            .await
            .unwrap();
    }
    assert!(
        refusal(wide)
            .await
            .contains("at most 3 of them on one server")
    );
    assert_eq!(
        server.recoder.recoding_of(gateway.bucket.id).await,
        Ok(None)
    );
}

/// A class alone means the profile of its disks, which need not be the bucket's.
#[tokio::test(start_paused = true)]
async fn a_bucket_moves_to_fewer_disks_of_another_class() {
    let gateway = Gateway::new().await;
    let (server, class) = (&gateway.server, DiskClass::Spinning);
    for _ in 0..3 {
        let node = server.fleet.admit_node().await.unwrap();
        let id = server.fleet.reserve_disk_id().await.unwrap();
        server
            .fleet
            .admit_disk(Disk { id, node, class })
            .await
            .unwrap();
    }
    let narrow = types::Profile::new(2, 1, class).unwrap();
    server.fleet.create_groups(narrow).await.unwrap();
    let bucket = gateway.bucket.id;
    let begun = server
        .recoder
        .start_recoding(bucket, RecodeGoal::class(class));
    begun.await.unwrap();
    let goal = server
        .recoder
        .recoding_of(bucket)
        .await
        .unwrap()
        .unwrap()
        .goal;
    assert_eq!(goal.applied_to(gateway.bucket.profile), narrow);
}

/// The end of a recoding is one event.
#[tokio::test(start_paused = true)]
async fn the_end_of_a_recoding_is_an_event() {
    let site = Site::new().await;
    site.put(MIB).await;
    site.begin().await;
    site.until(|status| status.recodings[0].has_ended).await;
    sleep(Duration::from_secs(30)).await;
    let events = site.gateway.server.core.events(None, 100).await.unwrap();
    let ends = events
        .iter()
        .filter(|it| it.event.text.starts_with("the recoding of the bucket"));
    assert_eq!(ends.map(|it| it.times).sum::<u64>(), 1, "{events:?}");
}
