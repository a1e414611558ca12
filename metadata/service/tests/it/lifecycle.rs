//! Lifecycle rules, compared with a plain list of versions and dates.

mod transitions;

use crate::fixture::{Machine, OverMemoryLog, World, key};
use crate::service::Gateway;
use bytes::Bytes;
use messages::MetadataService;
use messages::metadata::{BucketSetting, ListVersions, SetVersioning, Tags, Versioning, WallTime};
use proptest::prelude::*;
use std::collections::BTreeMap;
use strongroom_metadata::command::{
    Command, DeleteVersion, Expire, ExpiredKind, NamespaceCommand, SetBucketSetting, SetTags, Tick,
};
use strongroom_metadata::expiry::{ExpiryPosition, ExpiryRules};
use strongroom_metadata::tables::{
    BUCKETS, CLOCK, DELETION_HOLD, DeletionHoldRow, HEADS, LIFECYCLES, LifecyclePosition,
    LifecycleWalk, OLD_VERSIONS, SealedTags, UPLOADS,
};
use strongroom_metadata::{Refusal, Reply};
use types::id::VersionId;
use types::lifecycle::{
    DAY_MS, Expiration, LifecycleRule, LifecycleRules, OldVersionExpiration, RuleFilter, due_ms,
};

const HOUR_MS: u64 = DAY_MS / 24;
/// A midnight.
const START_MS: u64 = 20_000 * DAY_MS;

fn rule(prefix: &str) -> LifecycleRule {
    LifecycleRule {
        id: prefix.to_owned(),
        disabled: false,
        filter: RuleFilter {
            prefix: Some(prefix.to_owned()),
            ..RuleFilter::default()
        },
        expiration: None,
        old_versions: None,
        abort_uploads: None,
        transitions: Vec::new(),
    }
}

fn days(prefix: &str, days: u32) -> LifecycleRule {
    LifecycleRule {
        expiration: Some(Expiration::Days(days)),
        ..rule(prefix)
    }
}

/// A bucket with rules, and a clock that shows what the test says.
struct Trial {
    world: World,
    rules: LifecycleRules,
    /// What wall clocks show.
    wall_ms: u64,
}

impl Trial {
    fn new(versioning: Versioning, rules: Vec<LifecycleRule>) -> Self {
        let mut world = World::new();
        if versioning != Versioning::Unversioned {
            let set = SetVersioning {
                request: world.request(),
                bucket: world.bucket,
                versioning,
            };
            let set = world.namespace(NamespaceCommand::SetVersioning(set));
            assert_eq!(set, Reply::Done);
        }
        let mut trial = Self {
            world,
            rules: LifecycleRules(rules),
            wall_ms: START_MS,
        };
        trial.set_rules();
        trial
    }

    fn set_rules(&mut self) {
        let set = SetBucketSetting {
            request: self.world.request(),
            bucket: self.world.bucket,
            kind: BucketSetting::Lifecycle,
            kek_version: 1,
            sealed: Some(Bytes::from_static(b"sealed rules")),
            if_policy: None,
            with: None,
        };
        let set = self.apply(NamespaceCommand::SetBucketSetting(set));
        assert_eq!(set, Reply::Done);
    }

    fn apply(&self, command: NamespaceCommand) -> Reply {
        let wall = WallTime(self.wall_ms);
        self.world.machine.apply_at(wall, command)
    }

    fn put(&mut self, name: &str) -> VersionId {
        let commit = self.world.inline(name, 5);
        let put = self.apply(NamespaceCommand::Commit(commit.clone()));
        assert!(matches!(put, Reply::Committed { .. }), "{put:?}");
        commit.version
    }

    fn hide(&mut self, name: &str) -> VersionId {
        let delete = DeleteVersion {
            request: self.world.request(),
            bucket: self.world.bucket,
            key: key(name),
            version: None,
            marker: self.world.fresh_version(),
            expected: None,
            bypass: false,
        };
        let marker = delete.marker;
        let deleted = self.apply(NamespaceCommand::DeleteVersion(delete));
        assert!(matches!(deleted, Reply::Deleted(_)), "{deleted:?}");
        marker
    }

    /// Time passes for the cluster and for wall clocks.
    fn pass(&mut self, hours: u64) {
        self.wall_ms += hours * HOUR_MS;
        pass(&self.world.machine, hours);
        self.world.new_session();
    }

    /// What a leader finds in one page, and the command for it.
    fn find(&self, from: ExpiryPosition) -> (Expire, Option<ExpiryPosition>) {
        let store = &self.world.machine.store;
        let bucket = self.world.bucket;
        let row = BUCKETS.get(store, &bucket).unwrap().unwrap();
        let drawn = std::cell::Cell::new(store_version(store));
        let rules = ExpiryRules {
            bucket,
            rules: &self.rules,
            wall: WallTime(self.wall_ms),
            spinning: Some(crate::fixture::profile().on(types::profile::DiskClass::Spinning)),
            open_tags: &|_, _, sealed| {
                let tag = String::from_utf8(sealed.to_vec()).ok()?;
                Some(Tags(vec![(tag, String::new())]))
            },
            draw_id: &|| {
                drawn.set(drawn.get() + 1);
                VersionId::new((u128::from(drawn.get()) | 1 << 100).to_be_bytes())
            },
        };
        let page = rules.page(store, from).unwrap();
        let expire = Expire {
            bucket,
            rules: row.bucket.setting(BucketSetting::Lifecycle).unwrap(),
            expired: page.expired,
            walk: LifecycleWalk {
                day: self.wall_ms / DAY_MS,
                began_ms: 0,
                next: match &page.next {
                    Some(next) => next.store(),
                    None => LifecyclePosition::End,
                },
                counts: None,
            },
        };
        (expire, page.next)
    }

    /// A whole walk. After each page another leader goes on, where the bucket's row says.
    fn walk(&self) {
        let bucket = self.world.bucket;
        let mut at = ExpiryPosition::stored(bucket, &LifecyclePosition::Uploads);
        while let Some(from) = at {
            let (expire, _) = self.find(from);
            assert_eq!(self.apply(NamespaceCommand::Expire(expire)), Reply::Done);
            let row = LIFECYCLES.get(&self.world.machine.store, &bucket).unwrap();
            let walk = row.and_then(|row| row.walk).unwrap();
            at = ExpiryPosition::stored(bucket, &walk.next);
        }
    }

    /// Everything in the bucket: key and id, in the order of the ids.
    fn found(&self) -> Vec<(String, VersionId)> {
        let store = &self.world.machine.store;
        let heads = HEADS.entries(store, &[]).map(|row| {
            let ((_, key), head) = row.unwrap();
            (key.as_str().to_owned(), head.version)
        });
        let old = OLD_VERSIONS.entries(store, &[]).map(|row| {
            let ((_, key, _), row) = row.unwrap();
            (key.as_str().to_owned(), row.version.id())
        });
        let mut found: Vec<_> = heads.chain(old).collect();
        found.sort_by_key(|(_, id)| *id.as_bytes());
        found
    }
}

/// A number that no id of a delete marker has had yet.
fn store_version(store: &strongroom_metadata::Store) -> u64 {
    strongroom_metadata::tables::REVISION
        .get(store, &())
        .unwrap()
        .unwrap_or(0)
        * 1000
}

/// Cluster time moves on by whole hours.
fn pass(machine: &Machine, hours: u64) {
    for _ in 0..hours {
        let mut clock = CLOCK.get(&machine.store, &()).unwrap().unwrap_or_default();
        clock.now_ms = (clock.now_ms / HOUR_MS + 1) * HOUR_MS - 1000;
        machine.write(|txn| CLOCK.put(txn, &(), &clock));
        let tick = Tick {
            from_ms: clock.now_ms,
            elapsed_ms: 1000,
        };
        let ticked = machine.apply(Command::Tick(tick));
        assert!(matches!(ticked, Reply::Time { .. }), "{ticked:?}");
    }
}

/// A version in the plain list.
#[derive(Clone, Debug)]
struct Version {
    id: Option<VersionId>,
    is_marker: bool,
    written: u64,
    replaced: Option<u64>,
}

/// What the rules say, for the versions of a key, the oldest first. Returns what is left.
fn expire_plainly(
    rules: &[LifecycleRule],
    name: &str,
    now: u64,
    versions: &[Version],
) -> Vec<Version> {
    let selects = |rule: &&LifecycleRule| name.starts_with(rule.filter.prefix());
    let mut left = Vec::new();
    for (at, version) in versions.iter().enumerate() {
        let newer = versions[at + 1..]
            .iter()
            .filter(|newer| newer.replaced.is_some() && !newer.is_marker)
            .count();
        let expires = rules.iter().filter(selects).any(|rule| {
            match (version.replaced, rule.old_versions, rule.expiration) {
                (Some(replaced), Some(old), _) => {
                    newer >= old.keep.unwrap_or(0) as usize && due_ms(replaced, old.days) <= now
                }
                (None, _, Some(Expiration::Days(days))) => due_ms(version.written, days) <= now,
                (None, _, Some(Expiration::Date(date))) => date <= now,
                (None, _, Some(Expiration::DeleteMarkers(removed))) => removed && version.is_marker,
                _ => false,
            }
        });
        match (expires, version.replaced, version.is_marker) {
            (false, ..) => left.push(version.clone()),
            (true, Some(_), _) => {}
            // A delete marker goes once it was alone before the walk.
            (true, None, true) if versions.len() == 1 => {}
            (true, None, true) => left.push(version.clone()),
            (true, None, false) => {
                left.push(Version {
                    replaced: Some(now),
                    ..version.clone()
                });
                left.push(Version {
                    id: None,
                    is_marker: true,
                    written: now,
                    replaced: None,
                });
            }
        }
    }
    left
}

const NAMES: [&str; 4] = ["a", "logs/1", "logs/2", "z\0"];

#[derive(Clone, Copy, Debug)]
struct Step {
    hours: u64,
    minute: u64,
    name: usize,
    hides: bool,
}

fn step() -> impl Strategy<Value = Step> {
    let fields = (0..20_u64, 0..60_u64, 0..NAMES.len(), any::<bool>());
    fields.prop_map(|(hours, minute, name, hides)| Step {
        hours,
        minute,
        name,
        hides,
    })
}

fn some_rules() -> impl Strategy<Value = Vec<LifecycleRule>> {
    let expiration = prop_oneof![
        Just(None),
        (1..4_u32).prop_map(|days| Some(Expiration::Days(days))),
        (1..9_u64).prop_map(|day| Some(Expiration::Date(START_MS + day * DAY_MS))),
        Just(Some(Expiration::DeleteMarkers(true))),
    ];
    let keep = prop::option::of(1..3_u32);
    let old = prop::option::of((1..4_u32, keep));
    let one = (
        prop::sample::select(vec!["", "logs/", "logs/1"]),
        expiration,
        old,
    );
    let one = one.prop_map(|(prefix, expiration, old)| LifecycleRule {
        expiration,
        old_versions: old.map(|(days, keep)| OldVersionExpiration { days, keep }),
        ..rule(prefix)
    });
    prop::collection::vec(one, 1..4)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    /// Whatever is written and deleted at any minute: each night exactly those versions go whose days ended at a
    /// midnight before, however often the leader changes.
    /// Method: compare with a plain list after each walk, which takes place at two o'clock.
    #[test]
    fn versions_expire_at_their_midnight(
        rules in some_rules(),
        steps in prop::collection::vec(step(), 1..25),
    ) {
        let mut trial = Trial::new(Versioning::Enabled, rules.clone());
        let mut kept: BTreeMap<usize, Vec<Version>> = BTreeMap::new();
        for step in steps {
            for _ in 0..step.hours {
                trial.pass(1);
                if trial.wall_ms % DAY_MS != 2 * HOUR_MS {
                    continue;
                }
                trial.walk();
                let now = trial.wall_ms;
                for (name, versions) in &mut kept {
                    *versions = expire_plainly(&rules, NAMES[*name], now, versions);
                }
                check(&trial, &kept);
            }
            let hour = trial.wall_ms;
            trial.wall_ms += step.minute * 60_000;
            let written = trial.wall_ms;
            let id = match step.hides {
                true => trial.hide(NAMES[step.name]),
                false => trial.put(NAMES[step.name]),
            };
            trial.wall_ms = hour;
            let versions = kept.entry(step.name).or_default();
            if let Some(current) = versions.last_mut() {
                current.replaced = Some(written);
            }
            versions.push(Version {
                id: Some(id),
                is_marker: step.hides,
                written,
                replaced: None,
            });
            // Two writes in one hour are in the order of their minutes.
            trial.pass(1);
            if trial.wall_ms % DAY_MS == 2 * HOUR_MS {
                trial.walk();
                let now = trial.wall_ms;
                for (name, versions) in &mut kept {
                    *versions = expire_plainly(&rules, NAMES[*name], now, versions);
                }
            }
            check(&trial, &kept);
        }
    }
}

/// The bucket has the versions of the plain list. The ids of delete markers that a rule has added are not known there.
fn check(trial: &Trial, kept: &BTreeMap<usize, Vec<Version>>) {
    let found = trial.found();
    let listed = kept
        .iter()
        .flat_map(|(name, versions)| versions.iter().map(|version| (NAMES[*name], version.id)));
    let known: Vec<_> = listed
        .clone()
        .filter_map(|(name, id)| Some((name, id?)))
        .collect();
    for (name, id) in &known {
        assert!(
            found.contains(&((*name).to_owned(), *id)),
            "{name:?} is gone: {kept:?}"
        );
    }
    assert_eq!(found.len(), listed.count(), "{kept:?}");
}

/// No clock makes an object expire before its days have passed. One that was wrong when the object was written does not
/// keep it for ever either.
/// Method: objects from before, after and far after the right time; each night the leader's clock shows another year.
#[test]
fn wrong_clocks_delete_nothing_early() {
    let year = 365 * DAY_MS;
    for (written, shown) in [
        (START_MS, START_MS + year),
        (START_MS - year, START_MS),
        (START_MS + year, START_MS),
        (0, START_MS + year),
    ] {
        let mut trial = Trial::new(Versioning::Unversioned, vec![days("", 3)]);
        trial.pass(1);
        trial.wall_ms = written;
        trial.put("object");
        let mut gone_after = None;
        for hour in 1..=6 * 24 {
            pass(&trial.world.machine, 1);
            trial.wall_ms = shown + hour * HOUR_MS;
            trial.walk();
            if trial.found().is_empty() {
                gone_after = Some(hour);
                break;
            }
        }
        let gone_after = gone_after.expect("it expires");
        assert!((3 * 24..=4 * 24 + 2).contains(&gone_after), "{gone_after}");
    }
}

#[test]
fn clocks_that_jump_past_a_date_delete_nothing() {
    let mut rule = days("", 1);
    rule.expiration = Some(Expiration::Date(START_MS + 3 * DAY_MS));
    let mut trial = Trial::new(Versioning::Unversioned, vec![rule]);
    trial.world.machine.tick_at(WallTime(START_MS), 1000);
    trial.set_rules();
    trial.put("object");
    for (hours, ahead_days, left) in [(24, 90, 1), (25, 0, 1), (24, 0, 0)] {
        trial.pass(hours);
        trial.wall_ms += ahead_days * DAY_MS;
        trial.walk();
        trial.wall_ms -= ahead_days * DAY_MS;
        assert_eq!(trial.found().len(), left);
    }
}

/// Time during which the cluster is down counts only once operators add it.
/// Method: wall clocks move on by a week, and cluster time does not.
#[test]
fn downtime_does_not_count() {
    let mut trial = Trial::new(Versioning::Unversioned, vec![days("", 3)]);
    trial.put("object");
    trial.pass(2 * 24);
    trial.wall_ms += 7 * DAY_MS;
    trial.walk();
    assert_eq!(trial.found().len(), 1);
    trial.pass(24 + 2);
    trial.walk();
    assert!(trial.found().is_empty());
}

/// What has changed since the leader looked stays: replaced objects, objects with other tags, and everything once the
/// rules are others.
/// Method: change each between the page and its command.
#[test]
fn what_has_changed_stays() {
    let mut tagged = days("tagged", 1);
    tagged.filter.tags = vec![("old".to_owned(), String::new())];
    let mut trial = Trial::new(Versioning::Unversioned, vec![days("plain", 1), tagged]);
    let tag = |trial: &mut Trial, name: &str, version, text: &'static str| {
        let set = SetTags {
            request: trial.world.request(),
            bucket: trial.world.bucket,
            key: key(name),
            version,
            kek_version: 1,
            tags: Some(SealedTags {
                count: 1,
                sealed: Bytes::from_static(text.as_bytes()),
            }),
        };
        let set = trial.apply(NamespaceCommand::SetTags(set));
        assert!(!matches!(set, Reply::Refused(_)), "{set:?}");
    };
    trial.put("plain 1");
    trial.put("plain 2");
    let mut versions = Vec::new();
    for (name, text) in [
        ("tagged 1", "old"),
        ("tagged 2", "old"),
        ("tagged 3", "new"),
    ] {
        let version = trial.put(name);
        tag(&mut trial, name, version, text);
        versions.push(version);
    }
    trial.pass(2 * 24 + 2);
    let from = ExpiryPosition::stored(trial.world.bucket, &LifecyclePosition::Uploads).unwrap();
    let (_, versions_from) = trial.find(from);
    let (expire, next) = trial.find(versions_from.unwrap());
    assert!(next.is_none());
    assert_eq!(expire.expired.len(), 4);
    assert!(matches!(
        expire.expired[0].kind,
        ExpiredKind::Current { .. }
    ));

    let replaced = trial.put("plain 1");
    tag(&mut trial, "tagged 1", versions[0], "new");
    let stale = Expire {
        rules: expire.rules - 1,
        ..expire.clone()
    };
    let refused = trial.apply(NamespaceCommand::Expire(stale));
    assert_eq!(refused, Reply::Refused(Refusal::RulesChanged));
    assert_eq!(trial.found().len(), 5);
    assert_eq!(trial.apply(NamespaceCommand::Expire(expire)), Reply::Done);
    let left: Vec<_> = trial.found().into_iter().map(|(_, id)| id).collect();
    assert_eq!(left, [versions[0], versions[2], replaced]);
    let row = LIFECYCLES.get(&trial.world.machine.store, &trial.world.bucket);
    let row = row.unwrap().unwrap();
    assert_eq!((row.removed, row.bytes), (2, 10));
}

/// Uploads that are not finished in time are aborted, and only those.
#[test]
fn old_uploads_are_aborted() {
    let mut aborting = rule("up/");
    aborting.abort_uploads = Some(2);
    let mut trial = Trial::new(Versioning::Unversioned, vec![aborting]);
    trial.world.begin("up/old");
    trial.world.begin("other");
    trial.pass(24);
    trial.world.begin("up/new");
    let left = |trial: &Trial| UPLOADS.scan(&trial.world.machine.store, &[]).count();
    trial.pass(23);
    trial.walk();
    assert_eq!(left(&trial), 3);
    trial.pass(1);
    trial.walk();
    assert_eq!(left(&trial), 2);
}

/// A leader reads sealed rules and tags, and removes what they select. After a restore it waits until deletions are
/// released.
#[tokio::test(start_paused = true)]
async fn a_leader_carries_out_sealed_rules() {
    let mut gateway = Gateway::new().await;
    // The leader raises the level.
    tokio::time::sleep(std::time::Duration::from_secs(10)).await;
    let mut tagged = days("", 1);
    tagged.filter = RuleFilter {
        tags: vec![("temporary".to_owned(), "yes".to_owned())],
        ..RuleFilter::default()
    };
    for (name, value) in [("old", "yes"), ("kept", "no")] {
        let (mut put, _) = gateway.inline(name, 5).await;
        put.tags = Tags(vec![("temporary".to_owned(), value.to_owned())]);
        gateway.server.commit_object(put).await.unwrap();
    }
    let set = messages::metadata::SetBucketSetting {
        request: gateway.request(),
        bucket: gateway.bucket.id,
        kind: BucketSetting::Lifecycle,
        document: Some(LifecycleRules(vec![tagged]).encode()),
        if_policy: None,
        with: None,
    };
    gateway.server.set_bucket_setting(set).await.unwrap();
    let machine = &gateway.server.memory_log().0;
    pass(machine, 2 * 24 + 2);
    let hold = DeletionHoldRow {
        since: WallTime(0),
        entry: 1,
    };
    let listed = async || {
        let list = ListVersions {
            bucket: gateway.bucket.id,
            prefix: String::new(),
            delimiter: None,
            after: None,
            limit: 10,
        };
        gateway
            .server
            .list_versions(list)
            .await
            .unwrap()
            .entries
            .len()
    };
    let late = WallTime(100_000 * DAY_MS);
    machine.write(|txn| DELETION_HOLD.put(txn, &(), &hold));
    gateway
        .server
        .reclaimer
        .carry_out_lifecycles(late)
        .await
        .unwrap();
    assert_eq!(listed().await, 2);
    machine.write(|txn| DELETION_HOLD.delete(txn, &()));
    gateway
        .server
        .reclaimer
        .carry_out_lifecycles(late)
        .await
        .unwrap();
    assert_eq!(listed().await, 1);
    let row = LIFECYCLES.get(gateway.store(), &gateway.bucket.id);
    let row = row.unwrap().unwrap();
    assert_eq!((row.removed, row.bytes), (1, 5));
    assert!(row.finished.is_some());
    gateway.server.shutdown().await;
}

/// A small bucket does not wait for a large one, whose walk shows how far it has come.
#[tokio::test(start_paused = true)]
async fn buckets_are_walked_side_by_side() {
    let mut gateway = Gateway::new().await;
    gateway.passes(10).await;
    let large = gateway.bucket.id;
    let small = gateway.bucket_of("small", Default::default()).await;
    for (bucket, objects) in [(small, 1), (large, 1000)] {
        gateway.bucket.id = bucket;
        for number in 0..objects {
            let (put, _) = gateway.inline(&number.to_string(), 1).await;
            gateway.server.commit_object(put).await.unwrap();
        }
        let set = messages::metadata::SetBucketSetting {
            request: gateway.request(),
            bucket,
            kind: BucketSetting::Lifecycle,
            document: Some(LifecycleRules(vec![days("", 1)]).encode()),
            if_policy: None,
            with: None,
        };
        gateway.server.set_bucket_setting(set).await.unwrap();
    }
    let log = gateway.server.memory_log();
    pass(&log.0, 2 * 24 + 2);
    log.1.slow_down(400);
    let row = |bucket| LIFECYCLES.get(gateway.store(), &bucket).unwrap().unwrap();
    let watch = async {
        while row(small).finished.is_none() || row(large).removed == 0 {
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
        let shown = gateway.usage().await.lifecycle.unwrap();
        let percent = shown.walk.expect("it is under way").percent;
        assert_eq!(u64::from(percent), shown.removed / 10);
    };
    let late = WallTime(100_000 * DAY_MS);
    let (done, ()) = tokio::join!(gateway.server.reclaimer.carry_out_lifecycles(late), watch);
    done.unwrap();
    let shown = gateway.usage().await.lifecycle.unwrap();
    assert_eq!((shown.removed, shown.walk), (1000, None));
    gateway.server.shutdown().await;
}
