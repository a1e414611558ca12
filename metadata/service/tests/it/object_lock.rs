//! Object lock: no command, clock or administrator makes a bucket lose a locked version before its time.

use crate::fixture::{Machine, OverMemoryLog, World, key};
use crate::service::Gateway;
use crate::usage::delete_bucket;
use messages::MetadataService;
use messages::metadata::{
    BucketLock, CommitObject, DefaultRetention, DeleteObject, LegalHold, LockChange, MetadataError,
    ObjectLock, ObjectVersion, Retention, RetentionMode, RetentionPeriod, SetBucketLock,
    SetVersioning, Versioning, WallTime, WriteCondition,
};
use metadata_state::restore::restored_rows::{RecoveryNotes, restore_rows};
use proptest::prelude::*;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use strongroom_metadata::command::{
    Command, CopiedVersion, DeleteVersion, DowntimeCommand, NamespaceCommand, ResealRows,
    ResealedRow, SetObjectLock,
};
use strongroom_metadata::tables::{
    CLOCK, HEADS, HeadRow, KeptVersion, LockRow, OLD_VERSIONS, RetentionRow, SealedRow,
};
use strongroom_metadata::versions::find_object;
use strongroom_metadata::{Refusal, Reply};
use types::id::VersionId;

const NAMES: [&str; 3] = ["a", "a\0", "b/c"];
const DAY: u64 = 86_400_000;
/// The wall clock when the cluster starts.
const START: u64 = 1_700_000_000_000;
/// A wall clock that leaves all protection to the running time.
const AFTER_ALL_DATES: WallTime = WallTime(2 * START);

/// A retention: its mode, and how long it lasts.
type NewRetention = Option<(RetentionMode, u64)>;

#[derive(Clone, Debug)]
enum Step {
    Put(usize, NewRetention, Option<LegalHold>),
    Upload(usize, NewRetention, Option<LegalHold>),
    Copy(usize, usize, NewRetention),
    Hide(usize),
    Delete {
        nth: usize,
        bypass: bool,
    },
    /// `ahead`: how wrong the clock behind the date is.
    Retain {
        nth: usize,
        new: NewRetention,
        ahead: u64,
        bypass: bool,
    },
    Hold(usize, LegalHold),
    Default(bool),
    Tick(u64),
    Downtime,
    /// A command that must change no version.
    Other(usize),
}

fn step() -> impl Strategy<Value = Step> {
    let name = || 0..NAMES.len();
    let nth = || 0..12_usize;
    let mode = prop_oneof![
        Just(RetentionMode::Governance),
        Just(RetentionMode::Compliance)
    ];
    let retention = proptest::option::of((mode, 0..40_000_u64)).boxed();
    let hold = prop_oneof![Just(LegalHold::On), Just(LegalHold::Off)].boxed();
    let some_hold = proptest::option::weighted(0.2, hold.clone()).boxed();
    prop_oneof![
        5 => (name(), retention.clone(), some_hold.clone())
            .prop_map(|(name, retention, hold)| Step::Put(name, retention, hold)),
        1 => (name(), retention.clone(), some_hold)
            .prop_map(|(name, retention, hold)| Step::Upload(name, retention, hold)),
        2 => (nth(), name(), retention.clone())
            .prop_map(|(nth, name, retention)| Step::Copy(nth, name, retention)),
        2 => name().prop_map(Step::Hide),
        8 => (nth(), any::<bool>()).prop_map(|(nth, bypass)| Step::Delete { nth, bypass }),
        5 => (nth(), retention, 0..20_000_u64, any::<bool>())
            .prop_map(|(nth, new, ahead, bypass)| Step::Retain { nth, new, ahead, bypass }),
        2 => (nth(), hold).prop_map(|(nth, hold)| Step::Hold(nth, hold)),
        1 => any::<bool>().prop_map(Step::Default),
        5 => (0..10_000_u64).prop_map(Step::Tick),
        1 => Just(Step::Downtime),
        4 => (0..7_usize).prop_map(Step::Other),
    ]
}

/// What protects a version: a retention until a running time, and a hold.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Protection {
    retention: Option<(RetentionMode, u64)>,
    held: bool,
}

impl Protection {
    fn active(&self, now_ms: u64) -> Option<(RetentionMode, u64)> {
        self.retention.filter(|(_, end_ms)| *end_ms > now_ms)
    }

    fn forbids_removal(&self, now_ms: u64, bypass: bool) -> bool {
        let retained = self.active(now_ms);
        self.held || retained.is_some_and(|(mode, _)| !bypass || mode == RetentionMode::Compliance)
    }
}

struct Trial {
    world: World,
    /// For how long the cluster has been running.
    now_ms: u64,
    default: bool,
    versions: Vec<(&'static str, VersionId, Protection)>,
}

fn committed(reply: &Reply) {
    assert!(matches!(reply, Reply::Committed { .. }), "{reply:?}");
}

impl World {
    fn set_bucket_lock(&mut self, default: Option<DefaultRetention>) -> Reply {
        let set = SetBucketLock {
            request: self.request(),
            bucket: self.bucket,
            lock: BucketLock { default },
        };
        self.namespace(NamespaceCommand::SetBucketLock(set))
    }

    fn set_state(&mut self, versioning: Versioning) -> Reply {
        let set = SetVersioning {
            request: self.request(),
            bucket: self.bucket,
            versioning,
        };
        self.namespace(NamespaceCommand::SetVersioning(set))
    }

    fn remove(&mut self, name: &str, version: Option<VersionId>, bypass: bool) -> Reply {
        let delete = DeleteVersion {
            request: self.request(),
            bucket: self.bucket,
            key: key(name),
            version: version.map(ObjectVersion::Id),
            marker: self.fresh_version(),
            expected: None,
            bypass,
        };
        self.namespace(NamespaceCommand::DeleteVersion(delete))
    }

    fn change_lock(
        &mut self,
        name: &str,
        version: VersionId,
        change: LockChange,
        until_ms: u64,
        bypass: bool,
    ) -> Reply {
        let set = SetObjectLock {
            request: self.request(),
            bucket: self.bucket,
            key: key(name),
            version,
            change,
            until_ms,
            bypass,
        };
        self.namespace(NamespaceCommand::SetObjectLock(set))
    }

    fn lockable() -> Self {
        let mut world = Self::new();
        assert_eq!(world.set_state(Versioning::Enabled), Reply::Done);
        assert_eq!(world.set_bucket_lock(None), Reply::Done);
        world
    }

    fn head(&self, name: &str, version: VersionId) -> Option<HeadRow> {
        let object = (self.bucket, key(name));
        find_object(&self.machine.store, &object, version).unwrap()
    }
}

impl Trial {
    fn new() -> Self {
        Self {
            world: World::lockable(),
            now_ms: 0,
            default: false,
            versions: Vec::new(),
        }
    }

    fn row(&self, retention: NewRetention, legal_hold: Option<LegalHold>) -> LockRow {
        let row = |(mode, for_ms)| RetentionRow {
            mode,
            until: WallTime(START + self.now_ms + for_ms),
            until_ms: self.now_ms + for_ms,
        };
        LockRow {
            retention: retention.map(row),
            legal_hold,
        }
    }

    fn push(&mut self, name: &'static str, version: VersionId, lock: LockRow) {
        let given = lock.retention.map(|row| (row.mode, row.until_ms));
        let default = self
            .default
            .then_some((RetentionMode::Compliance, self.now_ms + DAY));
        let protection = Protection {
            retention: given.or(default),
            held: lock.legal_hold == Some(LegalHold::On),
        };
        self.versions.push((name, version, protection));
    }

    fn take(&mut self, step: &Step) {
        match *step {
            Step::Put(name, retention, hold) => {
                let lock = self.row(retention, hold);
                let mut commit = self.world.chunked(NAMES[name], 1);
                commit.lock = lock;
                committed(&self.world.commit(&commit));
                self.push(NAMES[name], commit.version, lock);
            }
            Step::Upload(name, retention, hold) => {
                let lock = self.row(retention, hold);
                let name = NAMES[name];
                let (upload, begun) = self.world.try_to_begin_locked(name, lock);
                committed(&begun);
                let born = self.world.put_part(name, upload, 1, 70);
                committed(&self.world.complete(name, upload, vec![(1, born)]));
                self.push(name, upload, lock);
            }
            Step::Copy(nth, to, retention) => self.copy(nth, NAMES[to], retention),
            Step::Hide(name) => {
                let reply = self.world.remove(NAMES[name], None, true);
                assert!(matches!(reply, Reply::Deleted(deleted) if deleted.marker));
            }
            Step::Delete { nth, bypass } => self.delete(nth, bypass),
            Step::Retain {
                nth,
                new,
                ahead,
                bypass,
            } => self.retain(nth, new, ahead, bypass),
            Step::Hold(nth, hold) => {
                if let Some((name, version, protection)) = self.versions.get_mut(nth) {
                    let change = LockChange::LegalHold(hold);
                    let set = self.world.change_lock(name, *version, change, 0, false);
                    assert_eq!(set, Reply::Done);
                    protection.held = hold == LegalHold::On;
                }
            }
            Step::Default(on) => {
                let default = DefaultRetention {
                    mode: RetentionMode::Compliance,
                    period: RetentionPeriod::Days(1),
                };
                let set = self.world.set_bucket_lock(on.then_some(default));
                assert_eq!(set, Reply::Done);
                self.default = on;
            }
            Step::Tick(ms) => {
                self.world.machine.tick_at(AFTER_ALL_DATES, ms);
                self.now_ms += ms;
                let session = self.world.session;
                self.world
                    .namespace(NamespaceCommand::RenewSession { session });
            }
            Step::Downtime => add_downtime(&mut self.world),
            Step::Other(nth) => self.other(nth),
        }
    }

    fn copy(&mut self, nth: usize, to: &'static str, retention: NewRetention) {
        let Some((from, version, _)) = self.versions.get(nth).copied() else {
            return;
        };
        let source = CopiedVersion {
            bucket: self.world.bucket,
            key: key(from),
            version,
        };
        let mut copy = self.world.copy(source, to);
        copy.lock = self.row(retention, None);
        // Objects that were uploaded in parts are too small to be shared.
        if let Reply::Committed { .. } = self.world.apply_copy(&copy) {
            self.push(to, copy.version, copy.lock);
        }
    }

    fn delete(&mut self, nth: usize, bypass: bool) {
        let Some((name, version, protection)) = self.versions.get(nth).copied() else {
            return;
        };
        let reply = self.world.remove(name, Some(version), bypass);
        if protection.forbids_removal(self.now_ms, bypass) {
            let locked = matches!(reply, Reply::Refused(Refusal::VersionLocked { .. }));
            assert!(locked, "{reply:?} for {protection:?} at {}", self.now_ms);
        } else {
            assert!(matches!(reply, Reply::Deleted(_)), "{reply:?}");
            self.versions.remove(nth);
        }
    }

    /// A clock that is ahead makes a retention end too early. It must not shorten one that is there.
    fn retain(&mut self, nth: usize, new: NewRetention, ahead: u64, bypass: bool) {
        let Some((name, version, protection)) = self.versions.get(nth).copied() else {
            return;
        };
        let date_of = |row: &HeadRow| row.lock.retention.map(|row| row.until.0);
        let before = self.world.head(name, version).as_ref().and_then(date_of);
        let wanted = new.map(|(mode, for_ms)| Retention {
            mode,
            until: WallTime(START + self.now_ms + for_ms + ahead),
        });
        let end_ms = self.now_ms + new.map_or(0, |(_, for_ms)| for_ms);
        let change = LockChange::Retention(wanted);
        let reply = self
            .world
            .change_lock(name, version, change, end_ms, bypass);
        let active = protection
            .active(self.now_ms)
            .filter(|(mode, _)| !bypass || *mode == RetentionMode::Compliance);
        let extends = |wanted: Retention| {
            active.is_none_or(|(mode, _)| mode == wanted.mode && Some(wanted.until.0) >= before)
        };
        if active.is_some() && !wanted.is_some_and(extends) {
            let locked = matches!(reply, Reply::Refused(Refusal::VersionLocked { .. }));
            assert!(locked, "{reply:?}");
        } else {
            assert_eq!(reply, Reply::Done);
            let end_ms = active.map_or(end_ms, |(_, was_ms)| end_ms.max(was_ms));
            self.versions[nth].2.retention = wanted.map(|wanted| (wanted.mode, end_ms));
        }
    }

    fn other(&mut self, nth: usize) {
        let world = &mut self.world;
        let bucket = world.bucket;
        let refused = match nth {
            0 => (
                world.set_state(Versioning::Suspended),
                Refusal::LockNeedsVersions,
            ),
            1 => (
                world.set_state(Versioning::Unversioned),
                Refusal::StaysVersioned,
            ),
            2 => (world.delete(NAMES[0]), Refusal::VersioningChanged),
            3 if !self.versions.is_empty() => {
                (delete_bucket(world, bucket), Refusal::BucketNotEmpty)
            }
            4 => return unlock_by_new_seals(world),
            5 => {
                for command in [
                    NamespaceCommand::ExpireUploads {
                        began_before_ms: u64::MAX,
                    },
                    NamespaceCommand::ClearBucket { bucket },
                    NamespaceCommand::Condemn {
                        died_before_ms: u64::MAX,
                    },
                ] {
                    world.namespace(command);
                }
                return;
            }
            _ => {
                world.sweep_all();
                return;
            }
        };
        assert_eq!(refused.0, Reply::Refused(refused.1));
    }

    /// Every version that was not deleted is there, with its lock.
    fn check(&self) {
        for (name, version, protection) in &self.versions {
            let head = self.world.head(name, *version).expect("a kept version");
            let found = Protection {
                retention: head.lock.retention.map(|row| (row.mode, row.until_ms)),
                held: head.lock.legal_hold == Some(LegalHold::On),
            };
            assert_eq!(found, *protection);
        }
    }
}

/// Two operators add the most time that they can at once.
fn add_downtime(world: &mut World) {
    let propose = DowntimeCommand::Propose {
        by: 1,
        length_ms: 30 * DAY,
        reason: "moved".to_owned(),
    };
    let Reply::Ids { first: number, .. } = world.machine.apply(Command::Downtime(propose)) else {
        panic!("not proposed")
    };
    let approve = DowntimeCommand::Approve { by: 2, number };
    let added = world.machine.apply(Command::Downtime(approve));
    assert!(matches!(added, Reply::Time { .. }));
    world.new_session();
}

/// Proposes new seals for all versions, in rows without their locks.
fn unlock_by_new_seals(world: &mut World) {
    let store = &world.machine.store;
    let unlocked = |head: &HeadRow| HeadRow {
        lock: LockRow::default(),
        ..head.clone()
    };
    let mut rows = Vec::new();
    for row in HEADS.entries(store, &[]) {
        let ((_, key), head) = row.unwrap();
        let was = SealedRow::Head {
            key: key.clone(),
            row: head.clone(),
        };
        let row = unlocked(&head);
        rows.push((was, SealedRow::Head { key, row }));
    }
    for row in OLD_VERSIONS.entries(store, &[]) {
        let ((_, key, born), row) = row.unwrap();
        let KeptVersion::Object(head) = &row.version else {
            continue;
        };
        let mut now = row.clone();
        now.version = KeptVersion::Object(unlocked(head));
        let of = |row| SealedRow::OldVersion {
            key: key.clone(),
            born: born.0,
            row,
        };
        rows.push((of(row.clone()), of(now)));
    }
    let resealed = rows.into_iter().map(|(was, now)| ResealedRow {
        was: was.digest(),
        now,
    });
    let reseal = ResealRows {
        bucket: world.bucket,
        kek_version: 1,
        rows: resealed.collect(),
    };
    assert_eq!(
        world.namespace(NamespaceCommand::Reseal(reseal)),
        Reply::Done
    );
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    /// Whatever is committed, copied, deleted, sealed again or swept, and whatever clocks and operators do, a locked
    /// version stays, with its lock. An unlocked one can be deleted.
    /// Method: random commands, compared with a list of versions and their protection.
    #[test]
    fn a_locked_version_stays(steps in prop::collection::vec(step(), 1..60)) {
        let mut trial = Trial::new();
        for step in &steps {
            trial.take(step);
            trial.check();
        }
    }
}

/// After a restore from a backup the locks hold as the backup has them, and end after the same running time.
/// Method: restore the rows of a cluster with a version in compliance mode. Then try to delete it, before its end and
/// after.
#[test]
fn locks_survive_a_restore() {
    let mut world = World::lockable();
    let mut put = world.inline("object", 5);
    put.lock.retention = Some(RetentionRow {
        mode: RetentionMode::Compliance,
        until: WallTime(START),
        until_ms: 15_000,
    });
    committed(&world.commit(&put));
    world.machine.tick_at(AFTER_ALL_DATES, 6000);
    let mut txn = world.machine.store.begin();
    let provider = seal::provider::default();
    let notes = RecoveryNotes {
        noted: &[],
        access: &[],
        access_as_backed_up: true,
        recovery_key: None,
        sealer: &strongroom_metadata::raft::RingSealer {
            provider: &*provider,
            rings: &[],
        },
    };
    let restored = restore_rows(&mut txn, WallTime(2 * START), "a:1".into(), 9, &notes);
    restored.unwrap();
    let changes = txn.into_changes();
    world.machine.store.commit(changes, b"restored").unwrap();
    world.new_session();
    let locked = |left_ms| {
        Reply::Refused(Refusal::VersionLocked {
            left_ms: Some(left_ms),
        })
    };
    let reply = world.remove("object", Some(put.version), true);
    assert_eq!(reply, locked(9000));
    for (passed_ms, left_ms) in [(5000, 4000), (3000, 1000)] {
        world.machine.tick_at(AFTER_ALL_DATES, passed_ms);
        let reply = world.remove("object", Some(put.version), true);
        assert_eq!(reply, locked(left_ms));
    }
    world.machine.tick_at(AFTER_ALL_DATES, 1000);
    let reply = world.remove("object", Some(put.version), false);
    assert!(matches!(reply, Reply::Deleted(_)), "{reply:?}");
}

/// A retention that a wrong clock has left no running time lasts until its date. Level 9 applies its log as released.
#[test]
fn a_retention_lasts_until_its_date() {
    let mut world = World::lockable();
    let mut put = world.inline("object", 5);
    let until = WallTime(START + 30 * DAY);
    put.lock.retention = Some(RetentionRow {
        mode: RetentionMode::Compliance,
        until,
        until_ms: 0,
    });
    committed(&world.commit(&put));
    world.machine.tick_at(AFTER_ALL_DATES, 1000);
    world.machine.tick_at(WallTime(START), 1000);
    let left_ms = Some(30 * DAY);
    let locked = Reply::Refused(Refusal::VersionLocked { left_ms });
    assert_eq!(world.remove("object", Some(put.version), true), locked);
    let release = LockChange::Retention(None);
    assert_eq!(
        world.change_lock("object", put.version, release, 0, true),
        locked
    );
    world.machine.tick_at(until, 1000);
    let reply = world.remove("object", Some(put.version), false);
    assert!(matches!(reply, Reply::Deleted(_)), "{reply:?}");

    let released = Machine::raised_to(9);
    released.tick_at(WallTime(START), 1000);
    assert_eq!(CLOCK.get(&released.store, &()).unwrap().unwrap().wall, None);
}

/// Commands about locks are refused below their feature level, and where the bucket is not made for them.
#[test]
fn what_cannot_be_locked_is_refused() {
    let refused = Reply::Refused;
    let mut low = World::of_level(6);
    assert_eq!(low.set_bucket_lock(None), refused(Refusal::LevelTooLow));
    let version = VersionId::new([1; 16]);
    let hold = LockChange::LegalHold(LegalHold::On);
    let set = low.change_lock("object", version, hold, 0, false);
    assert_eq!(set, refused(Refusal::LevelTooLow));

    let mut world = World::new();
    let needs = refused(Refusal::LockNeedsVersions);
    assert_eq!(world.set_bucket_lock(None), needs);
    let mut put = world.inline("object", 5);
    put.lock.legal_hold = Some(LegalHold::Off);
    assert_eq!(world.commit(&put), refused(Refusal::BucketNotLockable));
    let set = world.change_lock("object", version, hold, 0, false);
    assert_eq!(set, refused(Refusal::BucketNotLockable));
    world.set_state(Versioning::Suspended);
    assert_eq!(world.set_bucket_lock(None), needs);
    world.set_state(Versioning::Enabled);
    let mode = RetentionMode::Governance;
    for period in [RetentionPeriod::Days(0), RetentionPeriod::Years(101)] {
        let set = world.set_bucket_lock(Some(DefaultRetention { mode, period }));
        assert_eq!(set, refused(Refusal::BadRetention));
    }
    assert_eq!(world.set_bucket_lock(None), Reply::Done);
    let set = world.change_lock("object", version, hold, 0, false);
    assert_eq!(set, refused(Refusal::NoSuchObject));
}

fn wall_in(ms: u64) -> WallTime {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    WallTime(u64::try_from(now.as_millis()).unwrap() + ms)
}

impl Gateway {
    /// A gateway whose bucket has an object lock.
    async fn lockable() -> Self {
        let mut gateway = Self::new().await;
        // The leader turns usage on.
        tokio::time::sleep(Duration::from_secs(10)).await;
        let create = gateway.create("locked");
        let bucket = gateway.server.create_locked_bucket(create).await.unwrap();
        assert_eq!(bucket.versioning, Versioning::Enabled);
        assert_eq!(bucket.lock, Some(BucketLock::default()));
        gateway.bucket = bucket;
        gateway
    }

    async fn retained(&mut self, mode: RetentionMode, until: WallTime) -> CommitObject {
        let (mut put, _) = self.inline("object", 5).await;
        put.lock = ObjectLock {
            retention: Some(Retention { mode, until }),
            legal_hold: None,
        };
        put
    }

    async fn try_to_delete(&mut self, version: VersionId) -> Result<(), MetadataError> {
        let delete = DeleteObject {
            request: self.request(),
            bucket: self.bucket.id,
            key: key("object"),
            condition: WriteCondition::default(),
        };
        let named = Some(ObjectVersion::Id(version));
        let marker = VersionId::new([0xaa; 16]);
        let deleted = self.server.delete_version(delete, named, marker).await;
        deleted.map(drop)
    }
}

/// A version can be deleted as soon as its date has come, although cluster time moves only once a second, and not
/// before.
/// Method: try it ten seconds before the date, and on the date.
#[tokio::test(start_paused = true)]
async fn a_retention_ends_on_its_date() {
    let mut gateway = Gateway::lockable().await;
    let put = gateway
        .retained(RetentionMode::Compliance, wall_in(20_000))
        .await;
    let began = tokio::time::Instant::now();
    gateway.server.commit_object(put.clone()).await.unwrap();
    tokio::time::sleep(Duration::from_secs(10)).await;
    let early = gateway.try_to_delete(put.version).await;
    assert_eq!(early, Err(MetadataError::VersionLocked));
    // The wall clock does not follow the paused runtime.
    gateway.server.memory_log().1.set_clock_ahead(20_000);
    tokio::time::sleep_until(began + Duration::from_secs(20)).await;
    assert_eq!(gateway.try_to_delete(put.version).await, Ok(()));
    assert!(began.elapsed() <= Duration::from_secs(23));
    gateway.server.shutdown().await;
}

/// While the leader's clock contradicts those of the other servers, no date is converted. Everything else goes on.
/// Method: a retention before and after the clock is corrected; a legal hold meanwhile.
#[tokio::test(start_paused = true)]
async fn a_wrong_clock_sets_no_date() {
    let mut gateway = Gateway::lockable().await;
    gateway.server.memory_log().1.contradict_clock(true);
    let put = gateway
        .retained(RetentionMode::Governance, wall_in(DAY))
        .await;
    let refused = gateway.server.commit_object(put).await;
    assert_eq!(refused, Err(MetadataError::ClockContradicted));
    let (mut held, _) = gateway.inline("object", 5).await;
    held.lock.legal_hold = Some(LegalHold::On);
    let version = held.version;
    gateway.server.commit_object(held).await.unwrap();
    let locked = Err(MetadataError::VersionLocked);
    assert_eq!(gateway.try_to_delete(version).await, locked);
    let default = Some(DefaultRetention {
        mode: RetentionMode::Compliance,
        period: RetentionPeriod::Days(1),
    });
    let set = SetBucketLock {
        request: gateway.request(),
        bucket: gateway.bucket.id,
        lock: BucketLock { default },
    };
    gateway.server.set_bucket_lock(set).await.unwrap();
    let (by_default, _) = gateway.inline("object", 5).await;
    assert_eq!(gateway.server.commit_object(by_default).await, refused);
    gateway.server.memory_log().1.contradict_clock(false);
    let put = gateway
        .retained(RetentionMode::Governance, wall_in(DAY))
        .await;
    gateway.server.commit_object(put.clone()).await.unwrap();
    assert_eq!(gateway.try_to_delete(put.version).await, locked);
    gateway.server.shutdown().await;
}

/// A clock that is set forward right after the other servers' clocks have confirmed it ends no retention early.
#[tokio::test(start_paused = true)]
async fn a_clock_set_after_its_confirmation_sets_no_date() {
    let mut gateway = Gateway::lockable().await;
    let put = gateway
        .retained(RetentionMode::Compliance, wall_in(DAY))
        .await;
    gateway.server.memory_log().1.set_clock_once_confirmed(DAY);
    let refused = gateway.server.commit_object(put).await;
    assert_eq!(refused, Err(MetadataError::ClockContradicted));
    gateway.server.shutdown().await;
}

/// A bucket without an object lock takes no retained object.
#[tokio::test(start_paused = true)]
async fn a_retention_needs_a_bucket_with_a_lock() {
    let mut gateway = Gateway::new().await;
    let put = gateway
        .retained(RetentionMode::Governance, wall_in(DAY))
        .await;
    let refused = gateway.server.commit_object(put).await;
    assert_eq!(refused, Err(MetadataError::BucketNotLockable));
    gateway.server.shutdown().await;
}
