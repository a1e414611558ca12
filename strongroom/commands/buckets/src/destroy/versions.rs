//! Chooses the object versions that an erasure takes, and shows them to the operators who approve it.

use crate::whereabouts::copies_of;
use anyhow::{Context, Result, bail, ensure};
use cli::output::display::{date, size, table};
use client::RemoteMetadata;
use messages::destruction::DestructionTarget;
use messages::metadata::{Bucket, EXACT_ERASURE_LEVEL, FILLER_NAME};
use messages::records::{ELSEWHERE, MAX_RECORD_VERSIONS, RecordState, RecordVersion};
use messages::takedown::LIST_LEVEL;
use messages::{Destructions, MetadataService};
use std::collections::BTreeSet;
use types::VersionId;

/// The most copies whose versions are listed.
const MAX_LISTED_COPIES: usize = 50;

/// What the records of one destruction come to.
#[derive(Default)]
pub(super) struct ChosenVersions {
    /// The copies that exist now. The erasure finds them again by itself, with later ones.
    copies: Vec<DestructionTarget>,
    rows: Vec<Vec<String>>,
    notes: BTreeSet<String>,
    /// One absent key among several does not stop the others.
    pub(super) tolerates_absence: bool,
}

pub(super) fn parse_version(text: &str) -> Result<VersionId> {
    VersionId::parse(text).context(
        "an object version has 32 hex digits; `strongroom dataset where BUCKET/KEY` lists them",
    )
}

impl ChosenVersions {
    /// The record with its versions: those in `wanted`, or without any, all that its key has now.
    pub(super) async fn choose(
        &mut self,
        servers: &RemoteMetadata,
        buckets: &[Bucket],
        mut record: DestructionTarget,
        wanted: &[VersionId],
    ) -> Result<DestructionTarget> {
        let shown = record.to_string();
        check_member(&record).context(shown.clone())?;
        let DestructionTarget::Record {
            bucket,
            key,
            versions,
            ..
        } = &mut record
        else {
            return Ok(record);
        };
        let level = servers.feature_level().await?;
        ensure!(
            level >= EXACT_ERASURE_LEVEL,
            "an erasure needs feature level {EXACT_ERASURE_LEVEL}, and the cluster has {level}: below that it could take other contents of the key. See `strongroom metadata raise`"
        );
        let known = servers
            .record_versions(*bucket, key.clone(), wanted.to_vec())
            .await;
        let known = known.with_context(|| format!("listing the versions of {shown}"))?;
        let is_elsewhere = known.iter().any(|it| it.version == ELSEWHERE);
        if let Some(ids) = in_place_of_nothing(&known)
            && self.tolerates_absence
            && level >= LIST_LEVEL
            && !is_elsewhere
            && (wanted.is_empty() || wanted.contains(&ids[0]))
        {
            let why = if ids == [ELSEWHERE] {
                "NOT FOUND"
            } else {
                "erased before"
            };
            self.notes.insert(format!("{why}: {shown}"));
            *versions = ids;
            return Ok(record);
        }
        *versions =
            chosen(&known, wanted).with_context(|| format!("choosing the versions of {shown}"))?;
        for it in &known {
            if versions.contains(&it.version) {
                self.rows.push(row(shown.clone(), it));
            } else if matches!(it.state, RecordState::Gone { .. }) && it.version != ELSEWHERE {
                self.notes.insert(format!(
                    "copies of an earlier content of {shown} stay. If that was the record, too, name it with the others: --object-version {}",
                    it.version
                ));
            } else if it.state == RecordState::Guessed {
                self.notes.insert(format!(
                    "below feature level 9, another shard was rewritten together with {shown}. It stays, and may be unrelated. To see it, make a dry run with --object-version {}",
                    it.version
                ));
            }
        }
        for copy in copies_of(servers, buckets, &record, None).await? {
            if self.copies.len() < MAX_LISTED_COPIES
                && let DestructionTarget::Record {
                    bucket,
                    key,
                    versions,
                    ..
                } = copy.clone()
            {
                let known = servers
                    .record_versions(bucket, key, versions.clone())
                    .await?;
                let own = known.iter().filter(|it| versions.contains(&it.version));
                self.rows
                    .extend(own.map(|it| row(format!("copy: {copy}"), it)));
            }
            self.copies.push(copy);
        }
        Ok(record)
    }

    pub(super) fn has_any(&self) -> bool {
        !self.rows.is_empty()
    }

    /// The targets, and the copies outside of buckets that go as a whole.
    pub(super) fn with_copies(&self, targets: &[DestructionTarget]) -> Vec<DestructionTarget> {
        let stays =
            |copy: &&DestructionTarget| !targets.iter().any(|it| it.is_bucket(copy.bucket()));
        let all: BTreeSet<_> = targets
            .iter()
            .chain(self.copies.iter().filter(stays))
            .collect();
        all.into_iter().cloned().collect()
    }

    /// Empty without records. Otherwise it ends with an empty line.
    pub(super) fn to_text(&self) -> String {
        if self.rows.is_empty() {
            return String::new();
        }
        let heading = ["ERASED", "OBJECT VERSION", "WRITTEN", "BYTES", "IN"].map(str::to_owned);
        let mut lines = vec![table(&[&[heading.to_vec()], &self.rows[..]].concat())];
        let unlisted = self.copies.len().saturating_sub(MAX_LISTED_COPIES);
        lines.extend((unlisted > 0).then(|| format!("and the copies in {unlisted} more objects")));
        lines.extend(self.notes.iter().cloned());
        lines.join("\n") + "\n\n"
    }
}

pub(super) fn check_member(record: &DestructionTarget) -> Result<()> {
    if let Some((key, Some(member))) = record.record() {
        ensure!(
            member != FILLER_NAME,
            "{FILLER_NAME} is what an erased member leaves"
        );
        ensure!(
            !has_rows(key.as_str()),
            "only a tar has members. To erase a row, upload the corrected file, and erase the old one with --erase and --object-version"
        );
    }
    Ok(())
}

/// What names a key that has nothing to erase: its notes, sorted, or [`ELSEWHERE`]. `None`: it has something.
pub(super) fn in_place_of_nothing(known: &[RecordVersion]) -> Option<Vec<VersionId>> {
    let own = known
        .iter()
        .filter(|it| it.version != ELSEWHERE && it.state != RecordState::Guessed);
    let notes: BTreeSet<_> = own
        .map(|it| matches!(it.state, RecordState::Erased { .. }).then_some(it.version))
        .collect::<Option<_>>()?;
    Some(if notes.is_empty() {
        vec![ELSEWHERE]
    } else {
        Vec::from_iter(notes)
    })
}

/// By its name, since operators do not read data.
fn has_rows(key: &str) -> bool {
    let key = key.to_lowercase();
    let mut endings = key
        .rsplit('.')
        .skip_while(|it| ["gz", "zst", "bz2", "xz"].contains(it));
    endings
        .next()
        .is_some_and(|it| ["jsonl", "ndjson", "json", "parquet", "csv", "tsv"].contains(&it))
}

/// Sorted. A version that is gone counts if a chosen one is a whole copy of it, since its other copies have the same bytes.
pub(super) fn chosen(known: &[RecordVersion], wanted: &[VersionId]) -> Result<Vec<VersionId>> {
    let with = |is_it: fn(&RecordState) -> bool| -> BTreeSet<VersionId> {
        let is_wanted = |it: &&RecordVersion| wanted.is_empty() || wanted.contains(&it.version);
        known
            .iter()
            .filter(is_wanted)
            .filter(|it| is_it(&it.state))
            .map(|it| it.version)
            .collect()
    };
    let mut chosen = with(|it| matches!(it, RecordState::Stored { .. }));
    if chosen.is_empty() || !wanted.is_empty() {
        chosen.extend(with(|it| matches!(it, RecordState::Gone { .. })));
    }
    if !wanted.is_empty() {
        chosen.extend(with(|it| *it == RecordState::Guessed));
    }
    if chosen.is_empty() {
        match (wanted.is_empty(), known.is_empty()) {
            (true, true) => bail!("there is no record with this key"),
            (true, false) => bail!("it is erased already"),
            (false, _) => bail!(
                "it has none of the named object versions; `strongroom dataset where` lists its own"
            ),
        }
    }
    for it in known {
        if matches!(&it.state, RecordState::Gone { successors } if successors.iter().any(|id| chosen.contains(id)))
        {
            chosen.insert(it.version);
        }
    }
    let is_cut = known
        .iter()
        .filter(|it| !matches!(it.state, RecordState::Gone { .. } | RecordState::Guessed))
        .count()
        > MAX_RECORD_VERSIONS;
    ensure!(
        !is_cut && chosen.len() <= MAX_RECORD_VERSIONS,
        "it has more than {MAX_RECORD_VERSIONS}; name some with --object-version, or destroy all of the key with --object"
    );
    Ok(chosen.into_iter().collect())
}

fn row(record: String, it: &RecordVersion) -> Vec<String> {
    let (written, bytes, places) = describe(it);
    vec![record, it.version.to_string(), written, bytes, places]
}

/// When it was written, how long it is, and where it is.
pub(super) fn describe(it: &RecordVersion) -> (String, String, String) {
    match &it.state {
        _ if it.version == ELSEWHERE => (
            String::new(),
            String::new(),
            "other sites only, if anywhere".to_owned(),
        ),
        RecordState::Stored {
            length,
            modified,
            is_in_bucket,
            datasets,
        } => {
            let own = is_in_bucket.then(|| "the bucket".to_owned());
            let mut places: Vec<_> = own
                .into_iter()
                .chain(datasets.iter().take(3).map(ToString::to_string))
                .collect();
            places.extend((datasets.len() > 3).then(|| format!("{} more", datasets.len() - 3)));
            places.extend(places.is_empty().then(|| "earlier states".to_owned()));
            (date(*modified), size(*length), places.join(", "))
        }
        RecordState::Erased { .. } => (String::new(), String::new(), "erased".to_owned()),
        RecordState::Gone { .. } => (String::new(), String::new(), "only its copies".to_owned()),
        RecordState::Guessed => (
            String::new(),
            String::new(),
            "another shard, perhaps a copy".to_owned(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::metadata::WallTime;

    /// Method: a key with two contents and a note. Of two contents that are gone, one became the second. The last is a guess.
    #[test]
    fn what_the_key_has_now_is_chosen_with_what_it_was_made_from() {
        let id = |number: u8| VersionId::new([number; 16]);
        let ids = |numbers: &[u8]| numbers.iter().copied().map(id).collect::<Vec<_>>();
        let stored = RecordState::Stored {
            length: 1,
            modified: WallTime(0),
            is_in_bucket: true,
            datasets: Vec::new(),
        };
        let states = [
            stored.clone(),
            stored,
            RecordState::Erased {
                datasets: Vec::new(),
            },
            RecordState::Gone {
                successors: ids(&[2]),
            },
            RecordState::Gone {
                successors: Vec::new(),
            },
            RecordState::Guessed,
        ];
        let known: Vec<_> = (1..)
            .zip(states)
            .map(|(n, state)| RecordVersion {
                version: id(n),
                state,
            })
            .collect();
        for (wanted, expected) in [
            (&[][..], &[1, 2, 4][..]),
            (&[1], &[1]),
            (&[2], &[2, 4]),
            (&[1, 5, 6], &[1, 5, 6]),
        ] {
            assert_eq!(chosen(&known, &ids(wanted)).unwrap(), ids(expected));
        }
        assert_eq!(chosen(&known[2..], &[]).unwrap(), ids(&[4, 5]));
        assert!(chosen(&known, &ids(&[3])).is_err() && chosen(&known[2..3], &[]).is_err());
    }
}
