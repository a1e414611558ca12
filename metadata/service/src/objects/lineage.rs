//! The inputs of data set versions, and their relatives.
//!
//! Invariant: no answer depends on what was named above the reader's label, or in another tenant.

use super::Objects;
use messages::metadata::{
    AUTOMATIC_VERSIONS, Dataset, DatasetDescription, DatasetObjects, Declaration, Input,
    ListObjects, MAX_INPUTS, MAX_RUN_RECORDS, MetadataError, RUN_RECORD_NAME, Relation, Relative,
    Relatives,
};
use metadata_state::command::{Command, NamespaceCommand};
use metadata_state::feature_level;
use metadata_state::queries::datasets::{self, shown_bucket, version_bucket};
use metadata_state::queries::lineage::{self, Holders, Reached, Reader};
use metadata_state::queries::listing::RowEntry;
use metadata_state::queries::object_list::MAX_ENTRIES;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    COPIED_INPUTS, CopiedInputRow, DESCRIPTIONS, DatasetRow, DescriptionRow, Folders, HEADS,
    IDENTITIES, RUN_RECORDS, TableKey, escape,
};
use std::collections::BTreeSet;
use types::{BucketId, Label, ObjectKey};

/// An answer ends after this many versions, or bytes of descriptions and inputs.
const MAX_RELATIVES: usize = 20_000;
const MAX_ANSWER_BYTES: usize = 16 << 20;
/// How many objects one answer counts for versions that do not know their size.
const MAX_COUNTED: u32 = 20_000;

type Found = Vec<(Relative, Option<DescriptionRow>)>;

impl Objects {
    pub(crate) async fn run_records(
        &self,
        bucket: BucketId,
        prefix: String,
    ) -> Result<Vec<ObjectKey>, MetadataError> {
        let mut from = bucket.bytes();
        escape(&prefix, &mut from);
        let read = move |store: &Store| {
            let rows = RUN_RECORDS.entries(store, &from).take(MAX_RUN_RECORDS + 1);
            let mut keys = rows
                .map(|row| Ok(row?.0.1))
                .collect::<Result<Vec<_>, StoreError>>()?;
            // A record from below the feature level has no row.
            if let Ok(own) = ObjectKey::try_from(prefix + RUN_RECORD_NAME)
                && !keys.contains(&own)
                && HEADS.contains(store, &(bucket, own.clone()))?
            {
                keys.push(own);
            }
            Ok(keys)
        };
        self.core.read(read).await
    }

    pub(crate) async fn note_input(
        &self,
        bucket: BucketId,
        prefix: Option<ObjectKey>,
        input: Input,
    ) -> Result<(), MetadataError> {
        self.core.require_level(feature_level::LINEAGE).await?;
        let row = CopiedInputRow {
            input: Input {
                how: Declaration::Copied,
                ..input
            },
            folders: Folders::of(bucket, prefix.as_ref()),
        };
        let read = move |store: &Store| COPIED_INPUTS.get(store, &(bucket, input.identity));
        if self.core.read_few(read).await?.as_ref() != Some(&row) {
            let note = NamespaceCommand::NoteInput { bucket, row };
            self.core.propose(Command::Namespace(note)).await?;
        }
        Ok(())
    }

    /// Adds what was copied into the new version's keys, and what it inherits.
    pub(super) async fn complete_inputs(
        &self,
        (bucket, prefix): (BucketId, Option<ObjectKey>),
        parent: Option<&Dataset>,
        description: &mut DatasetDescription,
    ) -> Result<(), MetadataError> {
        let earlier = match parent {
            Some(parent) => match self.dataset_description(parent.id).await {
                // It was removed meanwhile.
                Err(MetadataError::NoSuchBucket) => DatasetDescription::default(),
                found => found?,
            },
            None => DatasetDescription::default(),
        };
        let read = move |store: &Store| lineage::copied_inputs(store, bucket, prefix.as_ref());
        let copied = self.core.read(read).await?;
        add_inputs(description, earlier, copied);
        Ok(())
    }

    pub(crate) async fn relatives(
        &self,
        bucket: BucketId,
        label: Label,
        relation: Relation,
    ) -> Result<Relatives, MetadataError> {
        self.core.require_level(feature_level::LINEAGE).await?;
        let is_described = relation != Relation::Descendants;
        let read = move |store: &Store| find_relatives(store, bucket, label, &relation);
        let (found, is_cut_short) = self
            .core
            .read(read)
            .await?
            .ok_or(MetadataError::NoSuchBucket)?;
        let mut versions = Vec::new();
        for (mut relative, row) in found {
            let version = &relative.version;
            if let (true, Some(of), Some(identity)) =
                (is_described, &version.dataset, version.dataset_identity())
            {
                // A version that the cluster keeps or recalls under its own number has lost its description.
                let is_whole =
                    row.is_some() || version.name.version_number() <= Some(AUTOMATIC_VERSIONS);
                let description = self.open_description(of.bucket, row).await?;
                relative.digest = is_whole.then(|| description.digest(identity));
                relative.unversioned = description.unversioned;
                relative.incomplete = description.incomplete;
                relative.card = description.card;
            }
            versions.push(relative);
        }
        Ok(Relatives {
            versions,
            is_cut_short,
        })
    }
}

/// Stated inputs come first, so that only those which nobody has chosen can be left out.
fn add_inputs(new: &mut DatasetDescription, parent: DatasetDescription, copied: Vec<Input>) {
    let inherits = !new.has_lineage();
    if inherits {
        (new.unversioned, new.incomplete) = (parent.unversioned, parent.incomplete);
    }
    new.inputs.extend(copied);
    for input in parent.inputs {
        if input.how == Declaration::Copied {
            // A mirror that was promoted knows of them only in this way.
            new.inputs.push(input);
        } else if inherits {
            let how = Declaration::Inherited;
            new.inputs.push(Input { how, ..input });
        }
    }
    let mut seen = BTreeSet::new();
    new.inputs.retain(|it| seen.insert(it.identity));
    new.incomplete |= new.inputs.len() > MAX_INPUTS;
    new.inputs.truncate(MAX_INPUTS);
}

/// Also says whether there were more. `None`: there is no such bucket.
fn find_relatives(
    store: &Store,
    id: BucketId,
    label: Label,
    relation: &Relation,
) -> Result<Option<(Found, bool)>, StoreError> {
    let Some(asked) = shown_bucket(store, id)? else {
        return Ok(None);
    };
    let reader = Reader {
        tenant: asked.tenant,
        label,
    };
    let mut reached = Vec::new();
    let mut each = |it: Reached| {
        reached.push(it);
        reached.len() <= MAX_RELATIVES
    };
    match relation {
        Relation::Named(identities) => {
            for identity in identities.iter().take(MAX_INPUTS) {
                reached.extend(lineage::identified(store, Some(&reader), *identity, 1)?);
            }
        }
        Relation::Ancestors => {
            let own = asked
                .dataset_identity()
                .map(|it| IDENTITIES.get(store, &(it, id)));
            let inputs = own.transpose()?.flatten().unwrap_or_default();
            lineage::ancestors(store, &reader, &inputs, &mut each)?;
        }
        Relation::Descendants => {
            let roots = lineage::identities_of(store, Some(&reader), id)?;
            lineage::descendants(store, Some(&reader), roots, &mut each)?;
        }
    }
    let (count, mut found) = (reached.len(), Vec::new());
    let (mut erased, mut buckets) = (Holders::default(), BTreeSet::new());
    let (mut bytes, mut countable) = (0, MAX_COUNTED);
    for it in reached.into_iter().take(MAX_RELATIVES) {
        let row = match relation {
            Relation::Descendants => None,
            _ => DESCRIPTIONS.get(store, &(it.source.id, it.id))?,
        };
        bytes += 20 * it.inputs.len() + row.as_ref().map_or(0, |row| row.sealed.len());
        if bytes > MAX_ANSWER_BYTES {
            break;
        }
        let mut size = it.dataset.size;
        if !matches!(relation, Relation::Named(_)) {
            if size.is_none() {
                size = count_objects(store, it.id, &it.dataset, &mut countable)?;
            }
            if buckets.insert(it.source.id) {
                erased.add_erased(store, it.source.id, None)?;
            }
        }
        let erasures = erased
            .found
            .get(&(it.source.id, it.dataset.shown_identity()));
        let relative = Relative {
            erasures: erasures.copied().unwrap_or(0),
            version: version_bucket(it.id, &it.dataset, it.source),
            size,
            distance: it.distance,
            inputs: it.inputs,
            digest: None,
            card: None,
            unversioned: false,
            incomplete: false,
        };
        found.push((relative, row));
    }
    let is_cut_short = found.len() < count;
    Ok(Some((found, is_cut_short)))
}

/// The size of a version of at most one page, such as a model's folder.
fn count_objects(
    store: &Store,
    id: BucketId,
    dataset: &DatasetRow,
    countable: &mut u32,
) -> Result<Option<DatasetObjects>, StoreError> {
    if *countable == 0 {
        return Ok(None);
    }
    let list = ListObjects {
        bucket: id,
        prefix: dataset
            .prefix
            .as_ref()
            .map_or("", ObjectKey::as_str)
            .to_owned(),
        delimiter: None,
        after: None,
        limit: MAX_ENTRIES,
    };
    let page = datasets::list_objects(store, dataset, &list, None)?;
    let mut size = DatasetObjects::default();
    for entry in &page.entries {
        if let RowEntry::Row(row) = entry {
            size.objects += 1;
            size.bytes += row.1.length.get();
        }
    }
    let is_whole = !page.truncated && page.reached.is_none();
    // A search costs about as much as 20 objects.
    let cost = u32::try_from(size.objects).ok().filter(|_| is_whole);
    *countable = countable.saturating_sub(20 + cost.unwrap_or(MAX_ENTRIES));
    Ok(is_whole.then_some(size))
}

#[cfg(test)]
mod tests {
    use super::*;
    use Declaration::{Copied, Inherited, Run, Stated};
    use messages::metadata::DatasetIdentity;

    fn inputs(all: &[(u128, Declaration)]) -> Vec<Input> {
        let input = |&(number, how): &(u128, _)| Input {
            identity: DatasetIdentity(number.to_be_bytes()),
            digest: None,
            how,
        };
        all.iter().map(input).collect()
    }

    fn described(all: &[(u128, Declaration)]) -> DatasetDescription {
        DatasetDescription {
            inputs: inputs(all),
            ..DatasetDescription::default()
        }
    }

    /// Copies always count. Other inputs of the parent count only if nothing is declared.
    #[test]
    fn a_version_without_a_declaration_inherits() {
        let parent = described(&[(1, Stated), (2, Copied)]);
        for (own, expected) in [
            (&[][..], &[(3, Copied), (1, Inherited), (2, Copied)][..]),
            (&[(4, Run)], &[(4, Run), (3, Copied), (2, Copied)]),
            (&[(3, Stated)], &[(3, Stated), (2, Copied)]),
        ] {
            let mut new = described(own);
            add_inputs(&mut new, parent.clone(), inputs(&[(3, Copied)]));
            assert_eq!((new.inputs, new.incomplete), (inputs(expected), false));
        }
    }

    #[test]
    fn too_many_copies_do_not_displace_a_stated_input() {
        let copied = Vec::from_iter((1..).take(MAX_INPUTS).map(|it| (it, Copied)));
        let mut new = described(&[(0, Stated)]);
        add_inputs(&mut new, DatasetDescription::default(), inputs(&copied));
        assert_eq!(
            (new.inputs.len(), new.inputs[0].how, new.incomplete),
            (MAX_INPUTS, Stated, true)
        );
    }
}
