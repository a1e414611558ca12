//! Names what stays though it may be a record: sources, equal objects, similar keys, and other contents of a record's key.

use super::contents::Contents;
use super::{Origin, Record, Resolver};
use crate::destruction::equals::{Match, Sought};
use crate::side_by_side::side_by_side;
use crate::transfers::held_requests::ApprovedVersion;
use messages::metadata::MetadataError;
use messages::resolution::{Fate, ListLine, Names, Purpose};
use messages::takedown::PAGE_ENTRIES;
use std::collections::BTreeMap;
use types::{TenantId, VersionId};

/// The first origin of each content and member. It stands for the others.
#[derive(Default)]
pub(super) struct Classes(BTreeMap<Class, usize>);

type Class = (Option<TenantId>, u64, String, Option<String>);

/// The place by which a search knows an origin.
pub(super) fn place(origin: usize) -> u32 {
    u32::try_from(origin).expect("a resolution has fewer origins")
}

impl Resolver {
    /// Walks through the buckets once. Returns whether it has selected more.
    pub(super) async fn add_related(
        &mut self,
        is_first_round: bool,
    ) -> Result<bool, MetadataError> {
        self.seek_selected().await?;
        let adds = matches!(
            self.purpose,
            Purpose::Select {
                with_related: true,
                ..
            }
        );
        // What is selected now is sought in the next round.
        let (mut sought, before) = (self.sought.clone(), self.origins.len());
        // An equal object is told once for each member.
        let member = |at: u32| &self.origins[at as usize].record.member;
        sought.equal.keep_first_of_each(member);
        let mut next = Some(Default::default());
        self.just_added.clear();
        while next.is_some() && self.has_time() {
            self.check_size()?;
            let mut found = self
                .destructions
                .next_matches(&sought, &mut next, &mut 0)
                .await?;
            found.retain(|it| !self.fates(&sought, it).is_empty());
            let contents = side_by_side(&found, |it| self.contents_of(it)).await?;
            for (it, contents) in found.iter().zip(contents) {
                let (bucket, key, version) =
                    (it.object.bucket, &it.object.key, it.object.head.version);
                for (fate, origin) in self.fates(&sought, it) {
                    let name = self.name(fate, origin, bucket, key);
                    // The keys that are similar to an added one were never listed in any spelling.
                    let is_added =
                        adds && fate.is_related() && (is_first_round || fate != Fate::Similar);
                    if is_added && !self.outcome.is_cut_short {
                        let record = Record {
                            bucket,
                            key: key.clone(),
                            member: name.member,
                        };
                        self.add(
                            Origin {
                                record,
                                line: name.line,
                            },
                            &contents,
                            version,
                        );
                    } else {
                        self.note(version, contents.describe(version, name));
                    }
                }
            }
        }
        if adds && self.outcome.is_cut_short {
            self.refuse(
                "too many objects are related to the records; split the list up".to_owned(),
            );
        }
        Ok(self.origins.len() > before)
    }

    pub(super) async fn contents_of(&self, found: &Match) -> Result<Contents, MetadataError> {
        let object = &found.object;
        self.contents(object.bucket, &object.key, &[object.head.version])
            .await
    }

    async fn seek_selected(&mut self) -> Result<(), MetadataError> {
        for some in std::mem::take(&mut self.unsought).chunks(PAGE_ENTRIES) {
            let versions =
                Vec::from_iter(some.iter().flat_map(|(origin, bucket, key, version)| {
                    let member = self.origins[*origin].record.member.clone();
                    let record = Record {
                        bucket: *bucket,
                        key: key.clone(),
                        member,
                    };
                    ApprovedVersion::all_of(
                        (0, place(*origin)),
                        &self.target(&record, vec![*version]),
                    )
                }));
            let found =
                side_by_side(&versions, |it| self.destructions.transfers.subject(it)).await?;
            let mut subjects = Vec::from_iter(found.into_iter().flatten());
            for it in &mut subjects {
                let class = (
                    it.tenant,
                    it.record.length,
                    it.record.etag.clone(),
                    it.member.clone(),
                );
                it.at.1 = place(*self.classes.0.entry(class).or_insert(it.at.1 as usize));
            }
            self.sought.add(subjects, []);
        }
        Ok(())
    }

    /// Why an object version is told, once for each member that would stay in it.
    fn fates(&self, sought: &Sought, found: &Match) -> Vec<(Fate, usize)> {
        let object = &found.object;
        if self.is_taken(object.head.version, None) {
            return Vec::new();
        }
        let equal = sought.equal.records(&found.equal).into_iter();
        let equal = equal.map(|at| (found.fate(), at as usize));
        // One member stands for all. Otherwise the names would be the records times the objects.
        let mut in_doubt = sought.in_doubt(found).map(|at| at as usize);
        let in_doubt = in_doubt.find(|&at| {
            !self.is_taken(object.head.version, self.origins[at].record.member.as_ref())
        });
        let in_doubt = in_doubt.map(|at| (Fate::SameLength, at));
        let similar = object.spelled_like.iter().map(|&at| {
            match self.origins[at as usize].record.key == object.key {
                true => (Fate::OtherContent, at as usize),
                false => (Fate::Similar, at as usize),
            }
        });
        let mut by_member = BTreeMap::<_, (Fate, usize)>::new();
        for (mut fate, origin) in equal.chain(similar).chain(in_doubt) {
            let member = &self.origins[origin].record.member;
            let own = Record {
                bucket: object.bucket,
                key: object.key.clone(),
                member: member.clone(),
            };
            // A listed key is spelled like its folder, and like its other Unicode form.
            if fate == Fate::Similar
                && self.records.contains_key(&own)
                && !self.just_added.contains(&own)
            {
                fate = Fate::OtherContent;
            }
            if !self.is_taken(object.head.version, member.as_ref()) {
                let first = by_member.entry(member).or_insert((fate, origin));
                if fate == Fate::SameLength && first.0 == Fate::OtherContent {
                    *first = (fate, origin);
                }
            }
        }
        by_member.into_values().collect()
    }

    fn add(&mut self, origin: Origin, contents: &Contents, version: VersionId) {
        let (
            Record {
                bucket,
                key,
                member,
            },
            number,
        ) = (origin.record.clone(), origin.line);
        if !self.records.contains_key(&origin.record) {
            self.just_added.insert(origin.record.clone());
        }
        let is_selected = self
            .select(origin, Fate::Added, contents, &[version])
            .is_some();
        if is_selected && self.buckets.steward.is_some() {
            let (bucket, versions) = (self.buckets.with_label(bucket), vec![version]);
            let names = Names::Key {
                bucket,
                key,
                member,
                versions,
            };
            self.saved.push(ListLine { number, names });
        }
    }
}
