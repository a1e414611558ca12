//! The arguments of every call to the metadata service, against golden files.

use super::{datasets, key, name, object_lock, profile, shares, stored, transfers, versions};
use ::golden::check;
use futures::FutureExt;
use futures::executor::block_on;
use futures::future::BoxFuture;
use messages::accounts::{
    AccessKeySecret, AccessKeyState, NewAccessKey, PolicyDocument, Selection,
};
use messages::admin::ServerRole;
use messages::approvals::ApprovalSubject;
use messages::calls::*;
use messages::certificates::CertificateRole;
use messages::destruction::{DestructionTarget, PlanPosition};
use messages::labels::Relabel;
use messages::metadata::{
    Arrival, ErasureObstacle, LeftOutObject, LeftOutReason, RecordIdentity, ShardVerdict, WallTime,
};
use messages::metadata::{
    BucketSetting, LegalHold, LockChange, Lookup, MetadataError, MetadataFuture, MirrorStage,
    ObjectVersion, SetBucketTags,
};
use messages::named_keys::NamedKeyChange;
use messages::origin::RequestOrigin;
use messages::policies::{PolicyChange, PolicyHolder};
use messages::resolution::{ListLine, ListableBucket, NamedBucket, Names, Purpose, ResolveStep};
use messages::roles::{AssumedRole, NewSession, SessionOrigin};
use messages::takedown::{ListEntry, ListSummary, ListedSum};
use messages::trail::RefusedRequest;
use messages::upkeep::RunSlot;
use messages::upkeep_news::SlotSizes;
use messages::usage::{QuotaChange, QuotaCheck, QuotaHolder};
use messages::*;
use std::collections::BTreeSet;
use std::future::ready;
use std::sync::Mutex;
use types::placement::{Disk, Slot};
use types::*;

const BUCKET: BucketId = BucketId::new(1);
const DISK: DiskId = DiskId::new(4);
const NODE: NodeId = NodeId::new(2);
const SESSION: SessionId = SessionId::new(5);

/// A transport that records calls, and does not send them.
#[derive(Default)]
struct Notes(Mutex<Vec<Call>>);

impl Transport for Notes {
    fn send(&self, call: Call) -> BoxFuture<'_, Result<Vec<u8>, MetadataError>> {
        self.0.lock().unwrap().push(call);
        ready(Err(MetadataError::NoSuchCall)).boxed()
    }
}

type Line = RemoteServices<Notes>;

/// The path and body of each recorded call.
fn noted(ask: impl FnOnce(&Line)) -> Vec<(&'static str, Vec<u8>)> {
    let line = RemoteServices(Notes::default());
    ask(&line);
    let notes = line.0.0.into_inner().unwrap();
    notes
        .into_iter()
        .map(|call| (call.path, call.body))
        .collect()
}

fn send<T>(answer: MetadataFuture<'_, T>) {
    assert!(matches!(block_on(answer), Err(MetadataError::NoSuchCall)));
}

fn at() -> RunSlot {
    RunSlot {
        group: GroupId::new(1),
        first_chunk: ChunkId::new(64),
        slot: Slot(3),
    }
}

fn metadata_calls(line: &Line) {
    send(line.open_session(NODE));
    send(line.renew_session(SESSION));
    send(line.open_lease(SESSION));
    send(line.close_lease(SESSION, LeaseId::new(3)));
    send(line.issue_blobs(SESSION, BUCKET, 64));
    send(line.group_table(3));
    send(line.table_update(3));
    send(line.create_bucket(stored("create-bucket")));
    send(line.delete_bucket(stored("delete-bucket")));
    send(line.bucket(name()));
    send(line.buckets_named(name()));
    send(line.buckets());
    send(line.list_buckets(metadata::ListBuckets {
        tenant: TenantId::new(1),
        owner: "SRKEY".to_owned(),
        label: super::label(),
        prefix: "cor".to_owned(),
        after: Some("corpus".to_owned()),
        limit: 100,
    }));
    send(line.feature_level());
    send(line.recode_tasks(super::recoding::request()));
    send(line.next_probe(NODE, super::checkup::report()));
    send(line.note_gateway_vitals(NODE, super::checkup::gateway_vitals()));
    send(line.commit_recoded(super::recoding::recoded()));
    send(line.bucket_report(super::trail::bucket_report()));
    let [of_part, _]: [QuotaCheck; 2] = stored("fits");
    send(line.fits(of_part));
    send(line.commit_object(stored("commit-tagged")));
    send(line.delete_object(stored("delete-object-if")));
    let [of_part, _]: [Lookup; 2] = stored("lookups-of-parts");
    send(line.lookup(of_part));
    send(line.lookups(stored("lookups")));
    send(line.list_digests(stored("list")));
    send(line.list(stored("list")));
    send(line.set_tags(stored("set-tags")));
    send(line.tags(BUCKET, key()));
    let [tags, _]: [SetBucketTags; 2] = stored("set-bucket-tags");
    send(line.set_bucket_tags(tags));
    send(line.bucket_tags(BUCKET));
    send(line.create_upload(stored("create-upload")));
    send(line.commit_part(stored("commit-part")));
    send(line.list_parts(stored("list-parts")));
    send(line.complete_upload(stored("complete-upload")));
    send(line.abort_upload(stored("abort-upload")));
    send(line.list_uploads(stored("list-uploads")));
    send(line.copy_object(stored("copy-object")));
    send(line.copy_part(stored("copy-part")));
}

fn version_calls(line: &Line) {
    let id = VersionId::new([9; 16]);
    let version = Some(ObjectVersion::Id(id));
    let [of_part, _]: [Lookup; 2] = stored("lookups-of-parts");
    send(line.set_versioning(versions::set_versioning()));
    send(line.lookup_versions(vec![of_part.clone()], vec![version]));
    send(line.lookup_version(of_part, version));
    send(line.delete_version(stored("delete-object-if"), version, id));
    send(line.list_versions(versions::list_versions()));
    send(line.set_version_tags(stored("set-tags"), version));
    send(line.version_tags(BUCKET, key(), version));
    send(line.object_guards(BUCKET, key(), version));
    send(line.set_bucket_setting(versions::set_setting()));
    send(line.bucket_setting(BUCKET, BucketSetting::Policy));
    send(line.set_object_acl(versions::set_object_acl(), version));
    send(line.name_dataset(datasets::name_dataset()));
    send(line.name_described_dataset(
        datasets::name_dataset(),
        datasets::IDENTITY,
        datasets::description(),
    ));
    send(line.dataset_description(BUCKET));
    send(line.run_records(BUCKET, "run/".to_owned()));
    send(line.note_input(BUCKET, Some(super::key()), datasets::INPUT));
    let named = messages::metadata::Relation::Named(vec![datasets::IDENTITY]);
    send(line.relatives(BUCKET, super::label(), named));
    send(line.drop_dataset(datasets::drop_dataset()));
    send(line.raise_label(BUCKET, Label::default(), super::label()));
    send(line.release_bucket(BUCKET));
    send(line.datasets(BUCKET));
    send(line.selected_datasets(BUCKET, vec![BucketId::new(2), BucketId::new(3)]));
    send(line.stage_dataset(BUCKET));
    send(line.unstage_dataset(BUCKET));
    send(line.dataset_staging(BUCKET));
    send(line.class_profiles());
    send(line.signed_list(BUCKET, Some("a".to_owned())));
}

fn lock_calls(line: &Line) {
    let version = ObjectVersion::Id(VersionId::new([9; 16]));
    let hold = object_lock::set_object_lock(LockChange::LegalHold(LegalHold::On));
    send(line.create_locked_bucket(stored("create-bucket")));
    send(line.set_bucket_lock(object_lock::set_bucket_lock()));
    send(line.set_object_lock(hold, Some(version)));
    send(line.delete_governed_version(stored("delete-object-if"), version));
}

fn transfer_calls(line: &Line) {
    let clean = VersionId::new([9; 16]);
    let (from, to) = (transfers::storing(), MirrorStage::Complete);
    send(line.list_changes(transfers::list_changes()));
    send(line.hold_dataset(BUCKET));
    send(line.begin_export(BUCKET, "north".into(), transfers::wanted()));
    send(line.export_source(BUCKET, 7));
    send(line.confirm_export(BUCKET, "signed lines".into()));
    send(line.bucket_transfers(BUCKET));
    send(line.open_import(BUCKET, "signed lines".into()));
    send(line.mirror_work(BUCKET));
    send(line.note_mirror(BUCKET, 9, from, to));
    send(line.change_mirror(BUCKET, key(), 9, transfers::amendment()));
    send(line.promote_mirror(BUCKET));
    send(line.demote_bucket(BUCKET));
    send(line.pending_rewrite(BUCKET, key(), Some(clean)));
    let verdict = ShardVerdict {
        at: None,
        version: clean,
        obstacle: Some(ErasureObstacle::Linked),
    };
    let left_out = LeftOutObject {
        key: key(),
        reason: LeftOutReason::ClientKey,
    };
    send(line.next_rewrite(BUCKET, key(), Some(verdict)));
    let record = RecordIdentity {
        length: 3,
        etag: "900150983cd24fb0d6963f7d28e17f72".into(),
        later_etags: Vec::new(),
        ranges: Vec::new(),
    };
    let arrival = Arrival {
        key: key(),
        content: Some((record, WallTime(1_700_000_000_000))),
        digests: None,
    };
    send(line.key_histories(BUCKET, vec![arrival]));
    send(line.exchange_letters(BUCKET, vec!["signed lines".into()]));
    send(line.leave_out(BUCKET, 7, vec![left_out]));
    send(line.open_older_import(BUCKET, "signed lines".into()));
    send(line.recall_state(BUCKET, WallTime(1_700_000_000_000)));
    let entries = vec![ListEntry::Sum(ListedSum {
        sum: "5".repeat(32),
        bucket: Some(BUCKET),
    })];
    let list = ListSummary::default().and(&entries);
    let bucket = NamedBucket {
        name: name(),
        id: Some(BUCKET),
        label: Some(Label::default()),
    };
    let names = Names::Key {
        bucket,
        key: key(),
        member: Some("1.jpg".into()),
        versions: vec![clean],
    };
    send(line.resolve_takedown(ResolveStep::Add {
        search: 5,
        first: 500,
        lines: vec![ListLine { number: 502, names }],
    }));
    let begin = ResolveStep::Begin(Purpose::Select {
        after_ms: 60_000,
        with_related: true,
    });
    let listable = vec![ListableBucket { bucket: BUCKET }];
    send(line.preview_takedown(BUCKET, Label::default(), listable, begin));
    send(line.add_to_list(ListSummary::default(), entries));
    send(line.destroy_list("order 7".into(), 0, list));
    send(line.requested_erasures(BUCKET, None));
    send(line.erasure_count(BUCKET));
    send(line.waiting_shards(BUCKET));
    send(line.record_versions(BUCKET, key(), vec![clean]));
}

fn site_calls(line: &Line) {
    send(line.site_identity());
    send(line.replace_site_key(super::recovery::key()));
    send(line.add_site(transfers::site()));
    send(line.remove_site("north".into()));
    send(line.approve_export(transfers::scope()));
    send(line.withdraw_exports(BUCKET, "north".into()));
    send(line.admit_destroyed(BUCKET));
    send(line.decline_erasures(BUCKET));
    send(line.allow_carry_over(BUCKET, 86_400_000));
    send(line.sites());
}

fn directory_calls(line: &Line) {
    use super::directories::{openid_directory, secrets, sign_in};
    send(line.approved_directories());
    send(line.set_directory(openid_directory(), secrets()));
    send(line.remove_directory("campus".into()));
    send(line.sign_out("campus".into(), Some("ada".into())));
    send(line.check_directory("campus".into(), Some("ada".into())));
    send(line.directory_offers());
    send(line.begin_device_login("campus".into()));
    send(line.sign_in(sign_in()));
}

fn account_calls(line: &Line) {
    send(line.add_user("ada".into(), TenantId::new(5)));
    send(line.users(None));
    send(line.remove_user("ada".into()));
    send(line.add_key(NewAccessKey {
        user: "ada".into(),
        label: Label::default(),
        given: Some(("AK".into(), AccessKeySecret::new("secret".into()))),
    }));
    send(line.add_own_key("AK".into()));
    send(line.keys(Some("ada".into()), None));
    send(line.set_key_state("AK".into(), AccessKeyState::Disabled));
    send(line.remove_key("AK".into()));
    send(line.credential("AK".into()));
    send(line.change_policies(PolicyChange::AddGroup {
        name: "readers".into(),
        tenant: TenantId::new(5),
    }));
    send(line.groups(None));
    send(line.policies(PolicyHolder::User("ada".into()), None));
    send(line.roles(Some("reader".into()), None));
    let token = || AccessKeySecret::new("token".into());
    send(line.issue_session(NewSession {
        origin: SessionOrigin::Session {
            key: "ASIA".into(),
            token: token(),
        },
        role: Some(AssumedRole {
            id: "ab".repeat(32),
            name: "reader".into(),
            session: "job".into(),
            policy: Some(PolicyDocument("{}".into())),
        }),
        seconds: 3600,
    }));
    send(line.session("ASIA".into(), token()));
    send(line.label_names());
    let refused = RefusedRequest {
        origin: RequestOrigin {
            request: "5A".into(),
            operation: "GetObject".into(),
            key: "AK".into(),
            ..RequestOrigin::default()
        },
        bucket: "corpus".into(),
        object: "a".into(),
        why: "SignatureDoesNotMatch".into(),
        ..RefusedRequest::default()
    };
    send(line.note_refused(vec![refused], 7));
}

fn named_key_calls(line: &Line) {
    let name = || "payroll".to_owned();
    send(line.named_key(BUCKET, name()));
    send(line.add_named_key(super::encryption::new_key()));
    send(line.named_keys());
    send(line.change_named_key(name(), NamedKeyChange::Remove { days: 30 }));
    send(line.named_key_uses(name(), Some((BUCKET, key()))));
}

fn usage_calls(line: &Line) {
    send(line.bucket_usages(Some(name())));
    send(line.tenant_usages(None));
    let [change, _]: [QuotaChange; 2] = stored("quota-changes");
    send(line.set_quota(QuotaHolder::Bucket(BUCKET), change));
    send(line.rotate_key(BUCKET, 1));
    let (user, change) = shares::change();
    send(line.set_share(user, change));
    send(line.shares(100));
    send(line.report_traffic(NODE, vec![shares::report()]));
}

fn upkeep_calls(line: &Line) {
    send(line.table(3));
    send(line.news(3));
    send(line.note_slot_sizes(vec![SlotSizes {
        disk: DISK,
        slots: vec![(GroupId::new(1), ByteCount::new(5 << 30))],
    }]));
    send(line.deletes(DISK, Some(at())));
    send(line.deleted(DISK, vec![at()]));
    send(line.repairs(DISK, Some(at())));
    send(line.repaired(DISK, stored("repaired")));
    send(line.moves(DISK, 16));
    send(line.moved(DISK, stored("move-task")));
    send(line.note_disks(stored("disk-notes")));
    send(line.note_progress(stored("disk-progress")));
    let (disk, shards) = stored("bad-shards");
    send(line.report_bad(disk, shards));
    send(line.covered(GroupId::new(1), ChunkId::new(64)));
    send(line.health(vec![DISK]));
    send(line.reserve_disk_id());
    let (lost, new): (DiskId, Disk) = stored("replace-disk");
    send(line.admit_disk(new.clone()));
    send(line.replace_disk(lost, new));
    send(line.successor(DISK));
    send(line.admits_empty_disks());
    send(line.note_found_disk(DISK, Some(DISK)));
    send(line.checkup(1000));
    send(line.note_scrub(DISK, super::checkup::SCRUB_ENDED));
    send(line.note_vitals(
        NODE,
        super::checkup::gateway_vitals().vitals,
        vec![super::checkup::WRITE_TIME],
    ));
    send(line.access(Some(7)));
}

fn member_calls(line: &Line) {
    send(line.members());
    send(line.add_member(NODE));
    send(line.add_reader(NODE));
    send(line.remove_member(NODE));
    send(line.transfer(NODE, Some(NodeId::new(3))));
    send(line.servers());
    send(line.remove_server(NODE));
    send(line.learnt_keys(NODE));
    send(line.revoke_server(NODE));
    send(line.let_in(vec![NODE]));
    send(line.set_rack(NODE, Some("a".into())));
    send(line.set_address(NODE, "10.0.0.4:9100".parse().unwrap()));
    send(line.healing_status());
    send(line.may_stop(super::checkup::question()));
    send(line.set_maintenance(
        messages::healing::MaintenanceScope::Server(NODE),
        Some(3600),
    ));
    send(line.pause_repairs(true));
    send(line.limit_repairs(Some(types::ByteCount::new(200 << 20))));
    send(line.name_server(NODE, Some("node1".into())));
    send(line.server_names());
    send(line.events(Some(7), 50));
    send(line.jobs());
    send(line.unreadable(Some(NODE), Some((BUCKET, key()))));
    send(line.adopt_disk(DISK, NODE));
    send(line.create_token(ServerRole::Storage, 3600));
    send(line.create_gateway_token(super::label(), 3600));
    send(line.tokens());
    send(line.remove_token(7));
    send(line.create_groups(Some(profile())));
    send(line.set_bucket_class(BUCKET, profile().class(), true));
    send(line.audit());
    send(line.levels());
    send(line.raise_level(Some(2)));
    send(line.begin_backup("monday".into()));
    send(line.backed_up(NODE, "monday".into()));
    send(line.held());
    send(line.release());
    send(line.drain_disk(DISK, true));
    send(line.remove_disk(DISK));
    send(line.balance(true));
    send(line.slots());
    send(line.operators());
    send(line.withdraw_operator(CertificateRole::Monitor, 2));
    send(line.cluster_time());
    send(line.propose_downtime(259_200_000, "the data centre moved".into()));
    send(line.approve_downtime(7));
    send(line.key_rule());
    send(line.require_two_operators());
    send(line.request_approval(ApprovalSubject::AddKey {
        user: "ada".into(),
        label: super::label(),
    }));
    send(line.approve_request(7));
    send(line.cluster_settings());
    send(line.set_cluster_setting("audit".into(), "true".into()));
    send(line.labels());
    send(line.review_labels(super::label_catalogue::entries_of_each_kind()));
    send(line.load_labels(super::label_catalogue::entries_of_each_kind()));
    send(line.relabel(Relabel {
        bucket: BUCKET,
        from: super::label(),
        to: Label::default(),
        reason: "declassified".into(),
    }));
    let target = || DestructionTarget::Object {
        bucket: BUCKET,
        name: name(),
        key: key(),
    };
    send(line.destroy("the project has ended".into(), 86_400_000, vec![target()]));
    let position = copies::CopyPosition(b"position"[..].into());
    send(line.find_copies(target(), Some(position)));
    send(line.copy_sources());
    send(line.plan_deletion(
        target(),
        86_400_000,
        Some(PlanPosition {
            key: key(),
            born: 9,
        }),
    ));
    send(line.destructions());
    send(line.cancel_destruction(7));
    send(line.destruction_receipt(7));
    send(line.recode_bucket(BUCKET, super::recoding::goal()));
    send(line.recode_all(super::recoding::goal()));
    send(line.stop_recoding(Some(BUCKET)));
    send(line.recoding_status());
    send(line.bucket_space(BUCKET));
    send(line.recovery_status());
    send(line.confirm_recovery_key(super::recovery::key()));
    send(line.confirm_key_files(super::recovery::proof()));
    send(line.release_restored_bucket(BUCKET));
    send(line.give_up_lost_objects(3, None));
    send(line.trail(Some(super::trail::position())));
    send(line.search_trail(Some(super::trail::position()), super::trail::query()));
    send(line.trail_anchors());
    send(line.enrol(stored("enrol")));
    send(line.renew(vec![0x30, 0x82], vec!["10.0.0.2".into()]));
    send(line.note(vec![0x30, 0x82], true));
}

/// Calls with an optional argument, without it.
fn calls_without(line: &Line) {
    let [of_part, _]: [Lookup; 2] = stored("lookups-of-parts");
    send(line.lookup_version(of_part, None));
    let marker = VersionId::new([9; 16]);
    send(line.delete_version(stored("delete-object-if"), None, marker));
    send(line.set_version_tags(stored("set-tags"), None));
    send(line.version_tags(BUCKET, key(), None));
    send(line.set_object_acl(versions::set_object_acl(), None));
    send(line.keys(None, None));
    send(line.named_key_uses("payroll".to_owned(), None));
    send(line.bucket_usages(None));
    send(line.deletes(DISK, None));
    send(line.repairs(DISK, None));
    send(line.access(None));
    send(line.transfer(NODE, None));
    send(line.unreadable(None, None));
    send(line.create_groups(None));
    send(line.raise_level(None));
    send(line.set_rack(NODE, None));
    send(line.trail(None));
    send(line.stop_recoding(None));
    send(line.pending_rewrite(BUCKET, key(), None));
    send(line.next_rewrite(BUCKET, key(), None));
    send(line.sign_out("campus".into(), None));
    send(line.check_directory("campus".into(), None));
}

/// Calls that ask for a part of a list.
fn calls_for_parts(line: &Line) {
    let page = Selection::Page {
        tenant: TenantId::new(5),
        after: Some("ada".into()),
        most: 11,
    };
    send(line.users(Some(page)));
    send(line.keys(None, Some(Selection::named("AK"))));
    send(line.groups(Some(Selection::GroupsOf("ada".into()))));
    let holder = PolicyHolder::Tenant(TenantId::new(5));
    send(line.policies(holder, Some(Selection::Bare("reading".into()))));
}

/// Decodes a call as a server does, and makes the same call to a recording service.
fn read(line: &Line, path: &str, body: &[u8]) {
    let (service, call) = path.split_at(path.rfind('/').expect("a path") + 1);
    let answered = match service {
        metadata_calls::PREFIX => metadata_calls::answer(line, call, body),
        account_calls::PREFIX => account_calls::answer(line, call, body),
        usage_calls::PREFIX => usage_calls::answer(line, call, body),
        upkeep_calls::PREFIX => upkeep_calls::answer(line, call, body),
        admin_calls::PREFIX => admin_calls::answer(line, call, body),
        downtime_calls::PREFIX => downtime_calls::answer(line, call, body),
        approval_calls::PREFIX => approval_calls::answer(line, call, body),
        label_calls::PREFIX => label_calls::answer(line, call, body),
        destruction_calls::PREFIX => destruction_calls::answer(line, call, body),
        recovery_calls::PREFIX => recovery_calls::answer(line, call, body),
        trail_calls::PREFIX => trail_calls::answer(line, call, body),
        event_calls::PREFIX => event_calls::answer(line, call, body),
        job_calls::PREFIX => job_calls::answer(line, call, body),
        recoding_calls::PREFIX => recoding_calls::answer(line, call, body),
        site_calls::PREFIX => site_calls::answer(line, call, body),
        directory_calls::PREFIX => directory_calls::answer(line, call, body),
        enrolment_calls::PREFIX => enrolment_calls::answer(line, call, body),
        _ => None,
    };
    block_on(answered.expect("there is such a call").expect(path));
}

/// Every call, made once.
fn made() -> Vec<(&'static str, Vec<u8>)> {
    noted(|line| {
        metadata_calls(line);
        version_calls(line);
        lock_calls(line);
        transfer_calls(line);
        site_calls(line);
        directory_calls(line);
        account_calls(line);
        named_key_calls(line);
        usage_calls(line);
        upkeep_calls(line);
        member_calls(line);
    })
}

/// Every call has a golden file.
/// Method: compare the calls that are made here with the list of all calls.
#[test]
fn no_call_is_forgotten() {
    let made: BTreeSet<&str> = made().into_iter().map(|(path, _)| path).collect();
    let forgotten = all_calls()
        .map(|call| call.path)
        .filter(|path| !made.contains(path));
    assert_eq!(forgotten.collect::<Vec<_>>(), [""; 0]);
}

/// The arguments of every call are encoded as before, and decoded as the same arguments. Method: compare the body of
/// each call with its golden file. Then decode the file, make the same call again, and compare.
#[test]
fn arguments_stay_the_same() {
    for (calls, ending) in [
        (made(), ""),
        (noted(calls_without), "-none"),
        (noted(calls_for_parts), "-part"),
    ] {
        for (path, body) in calls {
            let name = format!("call{path}{ending}.mp");
            let file = check(env!("CARGO_MANIFEST_DIR"), &name, &body);
            assert_eq!(noted(|line| read(line, path, &file)), [(path, body)]);
        }
    }
}
