//! Versions of objects, compared with a plain list for each key.

use crate::fixture::{World, key};
use crate::listing::Counted;
use crate::service::Gateway;
use crate::uploads::check;
use crate::usage::{check_usage, delete_bucket};
use messages::MetadataService;
use messages::metadata::{
    DeleteObject, DeletedObject, ListVersions, LocatedVersion, Lookup, LookupRange, MetadataError,
    ObjectVersion, SetObjectAcl, SetTags, SetVersioning, Tags, VersionEntry, VersionPosition,
    Versioning, WriteCondition,
};
use messages::usage::Usage;
use proptest::prelude::*;
use std::collections::BTreeMap;
use strongroom_metadata::command::{CopiedVersion, DeleteVersion, NamespaceCommand};
use strongroom_metadata::listing::RowEntry;
use strongroom_metadata::tables::{BUCKET_USAGE, HEADS};
use strongroom_metadata::version_list::list_versions;
use strongroom_metadata::{Refusal, Reply};
use types::acl::{Acl, AclPermission, Grantee};
use types::id::VersionId;

pub(crate) const NAMES: [&str; 3] = ["a", "a\0", "b/c"];

#[derive(Clone, Debug)]
pub(crate) enum Step {
    Put { name: usize, chunks: u32 },
    Upload { name: usize },
    Copy { from: usize, nth: usize, to: usize },
    Delete { name: usize },
    DeleteNth { name: usize, nth: usize },
    Set { enabled: bool },
    Sweep,
}

pub(crate) fn step() -> impl Strategy<Value = Step> {
    let (name, nth) = (0..NAMES.len(), 0..6_usize);
    prop_oneof![
        5 => (name.clone(), 1..3_u32).prop_map(|(name, chunks)| Step::Put { name, chunks }),
        1 => name.clone().prop_map(|name| Step::Upload { name }),
        3 => (name.clone(), nth.clone(), name.clone())
            .prop_map(|(from, nth, to)| Step::Copy { from, nth, to }),
        4 => name.clone().prop_map(|name| Step::Delete { name }),
        6 => (name, nth).prop_map(|(name, nth)| Step::DeleteNth { name, nth }),
        2 => any::<bool>().prop_map(|enabled| Step::Set { enabled }),
        1 => Just(Step::Sweep),
    ]
}

/// A version. Delete markers have no length.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Version {
    pub(crate) id: VersionId,
    name: ObjectVersion,
    pub(crate) length: Option<u64>,
    pub(crate) in_parts: bool,
}

impl World {
    pub(crate) fn set_versioning(&mut self, versioning: Versioning) -> Reply {
        let set = SetVersioning {
            request: self.request(),
            bucket: self.bucket,
            versioning,
        };
        self.namespace(NamespaceCommand::SetVersioning(set))
    }

    fn delete_version(&mut self, name: &str, version: Option<ObjectVersion>) -> DeleteVersion {
        DeleteVersion {
            request: self.request(),
            bucket: self.bucket,
            key: key(name),
            version,
            marker: self.fresh_version(),
            expected: None,
            bypass: false,
        }
    }
}

pub(crate) struct Trial {
    pub(crate) world: World,
    versioning: Versioning,
    /// The versions of each key, the newest last.
    pub(crate) kept: BTreeMap<&'static str, Vec<Version>>,
}

impl Trial {
    pub(crate) fn new() -> Self {
        Self {
            world: World::new(),
            versioning: Versioning::Unversioned,
            kept: BTreeMap::new(),
        }
    }

    /// A new version, as S3 describes it.
    pub(crate) fn push(
        &mut self,
        name: &'static str,
        id: VersionId,
        length: Option<u64>,
        in_parts: bool,
    ) {
        let kept = self.kept.entry(name).or_default();
        let shown = match self.versioning {
            Versioning::Enabled => ObjectVersion::Id(id),
            _ => ObjectVersion::Null,
        };
        if shown == ObjectVersion::Null {
            kept.retain(|version| version.name != ObjectVersion::Null);
        }
        kept.push(Version {
            id,
            name: shown,
            length,
            in_parts,
        });
    }

    pub(crate) fn take(&mut self, step: &Step) {
        match *step {
            Step::Put { name, chunks } => {
                let commit = self.world.chunked(NAMES[name], chunks);
                committed(&self.world.commit(&commit));
                let length = Some(commit.length.get());
                self.push(NAMES[name], commit.version, length, false);
            }
            Step::Upload { name } => {
                let name = NAMES[name];
                let upload = self.world.begin(name);
                let born = self.world.put_part(name, upload, 1, 70);
                committed(&self.world.complete(name, upload, vec![(1, born)]));
                self.push(name, upload, Some(70), true);
            }
            Step::Copy { from, nth, to } => self.copy(NAMES[from], nth, NAMES[to]),
            Step::Delete { name } => self.delete(NAMES[name]),
            Step::DeleteNth { name, nth } => self.delete_nth(NAMES[name], nth),
            Step::Set { enabled } => {
                self.versioning = match enabled {
                    true => Versioning::Enabled,
                    false => Versioning::Suspended,
                };
                let set = self.world.set_versioning(self.versioning);
                assert_eq!(set, Reply::Done);
            }
            Step::Sweep => drop(self.world.sweep_all()),
        }
    }

    fn copy(&mut self, from: &'static str, nth: usize, to: &'static str) {
        let source = self.kept.get(from).and_then(|kept| kept.get(nth)).cloned();
        let Some(source) = source.filter(|source| source.length.is_some() && !source.in_parts)
        else {
            return;
        };
        let copied = CopiedVersion {
            bucket: self.world.bucket,
            key: key(from),
            version: source.id,
        };
        let copy = self.world.copy(copied, to);
        committed(&self.world.apply_copy(&copy));
        self.push(to, copy.version, source.length, false);
    }

    fn delete(&mut self, name: &'static str) {
        let delete = self.world.delete_version(name, None);
        let marker = delete.marker;
        let reply = self
            .world
            .namespace(NamespaceCommand::DeleteVersion(delete));
        if self.versioning == Versioning::Unversioned {
            self.kept.remove(name);
            assert_eq!(reply, deleted(None, false));
        } else {
            assert_eq!(
                self.world.delete(name),
                Reply::Refused(Refusal::VersioningChanged)
            );
            self.push(name, marker, None, false);
            let shown = self.kept[name].last().unwrap().name;
            assert_eq!(reply, deleted(Some(shown), true));
        }
    }

    /// Deletes a version by its name, or one that does not exist.
    fn delete_nth(&mut self, name: &'static str, nth: usize) {
        let kept = self.kept.entry(name).or_default();
        let gone = (nth < kept.len()).then(|| kept.remove(nth));
        let missing = ObjectVersion::Id(VersionId::new([0xee; 16]));
        let version = gone.as_ref().map_or(missing, |gone| gone.name);
        let delete = self.world.delete_version(name, Some(version));
        let reply = self
            .world
            .namespace(NamespaceCommand::DeleteVersion(delete));
        let expected = gone.map_or(deleted(None, false), |gone| {
            deleted(Some(gone.name), gone.length.is_none())
        });
        assert_eq!(reply, expected);
    }

    /// All versions, read in pages of `limit`.
    fn listed(&self, limit: u32) -> Vec<(String, ObjectVersion, bool)> {
        let mut listed = Vec::new();
        let mut after = None;
        loop {
            let list = ListVersions {
                bucket: self.world.bucket,
                prefix: String::new(),
                delimiter: None,
                after,
                limit,
            };
            let page = list_versions(&self.world.machine.store, &list).unwrap();
            for entry in page.entries {
                let RowEntry::Row(found) = entry else {
                    panic!("a prefix without a delimiter")
                };
                let (name, current) = (found.version.name(), found.is_current());
                listed.push((found.key.1.as_str().to_owned(), name, current));
            }
            if !page.truncated {
                return listed;
            }
            let (key, version, _) = listed.last().cloned().unwrap();
            let version = Some(version);
            after = Some(VersionPosition { key, version });
        }
    }

    pub(crate) fn check(&self) {
        let store = &self.world.machine.store;
        let mut expected = Vec::new();
        let mut used = Usage::default();
        for (name, kept) in &self.kept {
            for (behind, version) in kept.iter().rev().enumerate() {
                expected.push(((*name).to_owned(), version.name, behind == 0));
                used.versions += u64::from(version.length.is_some());
                used.delete_markers += u64::from(version.length.is_none());
                used.bytes += version.length.unwrap_or(0);
            }
            let shown = kept.last().filter(|version| version.length.is_some());
            used.objects += u64::from(shown.is_some());
            let head = HEADS.get(store, &(self.world.bucket, key(name))).unwrap();
            assert_eq!(head.map(|head| head.version), shown.map(|shown| shown.id));
        }
        for limit in [1, 2, 1000] {
            assert_eq!(self.listed(limit), expected);
        }
        let row = BUCKET_USAGE
            .get(store, &self.world.bucket)
            .unwrap()
            .unwrap();
        // `check_usage` knows what versions of data sets keep.
        used.kept_versions = row.used.kept_versions;
        used.kept_bytes = row.used.kept_bytes;
        assert_eq!(row.used, used);
        check_usage(store);
        check(store);
    }
}

fn deleted(version: Option<ObjectVersion>, marker: bool) -> Reply {
    Reply::Deleted(DeletedObject { version, marker })
}

pub(crate) fn committed(reply: &Reply) {
    assert!(matches!(reply, Reply::Committed { .. }), "{reply:?}");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    /// Whatever is put, copied, uploaded and deleted while versions are kept, suspended or neither: current objects,
    /// versions in order, usage and references of blobs are what a plain list says.
    #[test]
    fn versions_are_what_a_list_says(steps in prop::collection::vec(step(), 1..50)) {
        let mut trial = Trial::new();
        for step in &steps {
            trial.take(step);
            trial.check();
        }
    }
}

/// A caller that deletes what a page shows, and then asks for the next page, sees every version once.
/// Method: list the versions of an object, and delete all but the newest ones meanwhile, for each number that stays and
/// each page size. The oldest one is the null version.
#[test]
fn a_listing_goes_on_behind_deleted_versions() {
    for (limit, keep) in (1..=4).flat_map(|limit| (0..4).map(move |keep| (limit, keep))) {
        let mut trial = Trial::new();
        trial.take(&Step::Put { name: 0, chunks: 1 });
        trial.take(&Step::Set { enabled: true });
        for _ in 0..2 {
            trial.take(&Step::Delete { name: 0 });
            trial.take(&Step::Put { name: 0, chunks: 1 });
        }
        let all: Vec<VersionId> = trial.kept["a"].iter().map(|version| version.id).collect();
        let mut seen = Vec::new();
        let mut after = None;
        loop {
            let list = ListVersions {
                bucket: trial.world.bucket,
                prefix: String::new(),
                delimiter: None,
                after,
                limit,
            };
            let page = list_versions(&trial.world.machine.store, &list).unwrap();
            for entry in page.entries {
                let RowEntry::Row(found) = entry else {
                    panic!("a prefix without a delimiter")
                };
                let id = found.version.id();
                seen.push(id);
                if seen.len() > keep {
                    let mut kept = trial.kept["a"].iter();
                    let nth = kept.position(|version| version.id == id).unwrap();
                    trial.delete_nth("a", nth);
                }
            }
            if !page.truncated {
                break;
            }
            after = Some(VersionPosition {
                key: "a".to_owned(),
                version: seen.last().copied().map(ObjectVersion::Id),
            });
        }
        let newest_first: Vec<VersionId> = all.into_iter().rev().collect();
        assert_eq!(seen, newest_first, "pages of {limit}, {keep} stay");
        trial.check();
    }
}

/// The cost of a page depends on what it returns, not on the number of keys and versions around it.
/// Method: count the rows that each page reads, with and without a delimiter. Each key has as many versions as three
/// pages, and every other key ends in a delete marker.
#[test]
fn a_page_of_versions_costs_what_it_returns() {
    const KEYS: usize = 20;
    const VERSIONS: usize = 30;
    let mut world = World::new();
    world.set_versioning(Versioning::Enabled);
    for key in 0..KEYS {
        let name = format!("dir-{}/{key:02}", key / 5);
        for _ in 0..VERSIONS {
            let commit = world.chunked(&name, 1);
            committed(&world.commit(&commit));
        }
        if key % 2 == 0 {
            let delete = world.delete_version(&name, None);
            world.namespace(NamespaceCommand::DeleteVersion(delete));
        }
    }
    let rows = Counted::new(&world.machine);
    for (delimiter, limit, expected) in [
        (None, 10, KEYS * VERSIONS + KEYS / 2),
        (Some("/".to_owned()), 1, KEYS / 5),
    ] {
        let mut after = None;
        let mut returned = 0;
        loop {
            let list = ListVersions {
                bucket: world.bucket,
                prefix: String::new(),
                delimiter: delimiter.clone(),
                after,
                limit,
            };
            let page = list_versions(&rows, &list).unwrap();
            let read = rows.take();
            assert!(read <= 2 * page.entries.len() + 10, "{read} rows were read");
            returned += page.entries.len();
            after = page.entries.last().map(|entry| match entry {
                RowEntry::Row(found) => VersionPosition {
                    key: found.key.1.as_str().to_owned(),
                    version: Some(found.version.name()),
                },
                RowEntry::CommonPrefix(prefix) => VersionPosition {
                    key: prefix.clone(),
                    version: None,
                },
            });
            if !page.truncated {
                break;
            }
        }
        assert_eq!(returned, expected);
    }
}

/// Each command about versions is refused where it must be, and changes nothing then.
#[test]
fn what_must_not_be_is_refused() {
    let refused = Reply::Refused;
    let mut low = World::of_level(6);
    let set = low.set_versioning(Versioning::Enabled);
    assert_eq!(set, refused(Refusal::LevelTooLow));
    let delete = low.delete_version("object", None);
    let reply = low.namespace(NamespaceCommand::DeleteVersion(delete));
    assert_eq!(reply, refused(Refusal::LevelTooLow));
    let set = World::older().set_versioning(Versioning::Enabled);
    assert_eq!(set, refused(Refusal::UsageNotKept));

    let mut world = World::new();
    let bucket = world.bucket;
    assert_eq!(world.set_versioning(Versioning::Enabled), Reply::Done);
    let back = world.set_versioning(Versioning::Unversioned);
    assert_eq!(back, refused(Refusal::StaysVersioned));
    let put = world.inline("object", 5);
    committed(&world.commit(&put));
    assert_eq!(world.delete("object"), refused(Refusal::VersioningChanged));
    let mut delete = world.delete_version("object", None);
    delete.marker = put.version;
    let reply = world.namespace(NamespaceCommand::DeleteVersion(delete));
    assert_eq!(reply, refused(Refusal::VersionExists));

    let name = ObjectVersion::Id(put.version);
    let marker = world.delete_version("object", None);
    let marker_name = ObjectVersion::Id(marker.marker);
    let command = NamespaceCommand::DeleteVersion(marker);
    let reply = world.namespace(command.clone());
    assert_eq!(reply, deleted(Some(marker_name), true));
    assert_eq!(world.namespace(command), reply, "asked again");
    for name in [name, marker_name] {
        let full = delete_bucket(&mut world, bucket);
        assert_eq!(full, refused(Refusal::BucketNotEmpty));
        let delete = world.delete_version("object", Some(name));
        world.namespace(NamespaceCommand::DeleteVersion(delete));
    }
    assert_eq!(delete_bucket(&mut world, bucket), Reply::Done);
    for name in [None, Some(name)] {
        let delete = world.delete_version("object", name);
        let reply = world.namespace(NamespaceCommand::DeleteVersion(delete));
        assert_eq!(reply, refused(Refusal::NoSuchBucket));
    }
    let set = world.set_versioning(Versioning::Suspended);
    assert_eq!(set, refused(Refusal::NoSuchBucket));
}

impl Gateway {
    pub(crate) async fn set_versioning(
        &mut self,
        versioning: Versioning,
    ) -> Result<(), MetadataError> {
        let request = self.request();
        let bucket = self.bucket.id;
        let set = SetVersioning {
            request,
            bucket,
            versioning,
        };
        self.server.set_versioning(set).await
    }

    async fn found(
        &self,
        version: Option<ObjectVersion>,
    ) -> Result<Option<ObjectVersion>, MetadataError> {
        Ok(self.located(version).await?.version)
    }

    async fn located(
        &self,
        version: Option<ObjectVersion>,
    ) -> Result<LocatedVersion, MetadataError> {
        let lookup = Lookup {
            bucket: self.bucket.id,
            key: key("object"),
            wanted: LookupRange::All,
            version: None,
            fence: None,
            with_fillers: false,
            purpose: Default::default(),
        };
        let alone = self.server.lookup_version(lookup.clone(), version).await;
        // The current version in the same call must not lend it anything.
        let shared = self
            .server
            .lookup_versions(vec![lookup; 2], vec![None, version])
            .await;
        assert_eq!(
            types::codec::encode(&shared.unwrap()[1]),
            types::codec::encode(&alone)
        );
        alone
    }

    pub(crate) async fn delete_version(&mut self, version: Option<ObjectVersion>) -> DeletedObject {
        let delete = DeleteObject {
            request: self.request(),
            bucket: self.bucket.id,
            key: key("object"),
            condition: WriteCondition::default(),
        };
        let marker = VersionId::new([0xaa; 16]);
        let deleted = self.server.delete_version(delete, version, marker).await;
        deleted.unwrap()
    }
}

/// A gateway sees versions by name, with their own tags, and reads on in one that was replaced.
#[tokio::test(start_paused = true)]
async fn versions_have_names() {
    let mut gateway = Gateway::new().await;
    // The leader turns usage on.
    tokio::time::sleep(std::time::Duration::from_secs(10)).await;
    let (first, _) = gateway.inline("object", 5).await;
    let oldest = first.version;
    gateway.server.commit_object(first).await.unwrap();
    assert_eq!(gateway.found(None).await, Ok(None));
    gateway.set_versioning(Versioning::Enabled).await.unwrap();
    let (second, _) = gateway.inline("object", 6).await;
    let name = ObjectVersion::Id(second.version);
    gateway.server.commit_object(second).await.unwrap();
    assert_eq!(gateway.found(None).await, Ok(Some(name)));
    let null = Some(ObjectVersion::Null);
    for name in [null, Some(ObjectVersion::Id(oldest))] {
        assert_eq!(gateway.found(name).await, Ok(null));
    }

    let tags = Tags(vec![("planted".to_owned(), "old".to_owned())]);
    let set = SetTags {
        request: gateway.request(),
        bucket: gateway.bucket.id,
        key: key("object"),
        tags: tags.clone(),
    };
    let set = gateway.server.set_version_tags(set, null).await;
    assert_eq!(set, Ok(null));
    for (version, expected) in [(null, tags), (None, Tags::default())] {
        let (bucket, key) = (gateway.bucket.id, key("object"));
        let found = gateway.server.version_tags(bucket, key, version).await;
        assert_eq!(found.unwrap().tags, expected);
    }

    let acl = Acl(vec![(Grantee::AllUsers, AclPermission::Read)]);
    let before = gateway.located(null).await.unwrap().object;
    let set = SetObjectAcl {
        request: gateway.request(),
        bucket: gateway.bucket.id,
        key: key("object"),
        acl: Some(acl.clone()),
    };
    for _ in 0..2 {
        // The second time it is a repeated request.
        let set = gateway.server.set_object_acl(set.clone(), null).await;
        assert_eq!(set, Ok(null));
    }
    let after = gateway.located(null).await.unwrap().object;
    assert_eq!(after.attributes.acl, Some(acl));
    assert_eq!(after.attributes.etag, before.attributes.etag);
    assert_eq!((after.modified, after.tags), (before.modified, before.tags));
    let current = gateway.located(None).await.unwrap().object;
    assert_eq!(current.attributes.acl, None);

    let deleted = gateway.delete_version(None).await;
    assert!(deleted.marker);
    for version in [None, deleted.version] {
        let found = gateway.found(version).await;
        assert!(matches!(found, Err(MetadataError::DeleteMarker { .. })));
    }
    let plain = gateway.lookup("object", LookupRange::All).await;
    assert_eq!(plain.err(), Some(MetadataError::NoSuchObject));
    let list = ListVersions {
        bucket: gateway.bucket.id,
        prefix: String::new(),
        delimiter: None,
        after: None,
        limit: 10,
    };
    let page = gateway.server.list_versions(list).await.unwrap();
    assert_eq!(page.last, Some(oldest));
    let current = page.entries.iter().map(|entry| match entry {
        VersionEntry::Object { length, .. } => Some(length.get()),
        _ => None,
    });
    assert_eq!(current.collect::<Vec<_>>(), [None, Some(6), Some(5)]);

    assert_eq!(gateway.delete_version(deleted.version).await, deleted);
    assert_eq!(gateway.found(None).await, Ok(Some(name)));
    gateway.delete_version(Some(name)).await;
    assert_eq!(gateway.found(None).await, Ok(null));
    let gone = gateway.found(Some(name)).await;
    assert_eq!(gone, Err(MetadataError::NoSuchVersion));
    gateway.server.shutdown().await;
}
