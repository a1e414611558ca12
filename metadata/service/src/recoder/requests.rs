//! Begins and stops recodings.

use super::Recoder;
use crate::fleet::bootstrap::BootstrapError;
use messages::metadata::MetadataError;
use messages::recoding::RecodeGoal;
use metadata_state::apply::recoding::ITEMS_PER_COMMAND;
use metadata_state::command::RecodeCommand;
use metadata_state::placement::fallback_profile::closest_profile;
use metadata_state::placement::racks::Racks;
use metadata_state::placement::spread::Together;
use metadata_state::queries::datasets::shown_bucket;
use metadata_state::store::Store;
use metadata_state::tables::{BUCKETS, LAYOUTS, RECODINGS};
use std::collections::BTreeSet;
use types::id::BucketId;
use types::profile::Profile;

impl Recoder {
    /// Begins to recode a bucket or a data set version. Makes the groups that the goal needs first. A class without a
    /// coding means the profile that is in use there.
    ///
    /// # Errors
    /// When there is no such bucket, the goal does not fit the disks, or the service does not answer.
    pub async fn start_recoding(
        &self,
        id: BucketId,
        goal: RecodeGoal,
    ) -> Result<(), MetadataError> {
        let bucket = self.core.read(move |store| shown_bucket(store, id)).await?;
        let profile = bucket.ok_or(MetadataError::NoSuchBucket)?.profile;
        let goal = match goal.class_alone() {
            Some(class) => self
                .profile_in(id, class)
                .await?
                .map_or(goal, |it| goal.then(RecodeGoal::move_to(it))),
            None => goal,
        };
        self.start_recodings(vec![(id, profile)], goal).await
    }

    /// The same for every bucket. Returns how many there are.
    ///
    /// # Errors
    /// As [`Self::start_recoding`].
    pub async fn start_recoding_all(&self, goal: RecodeGoal) -> Result<u64, MetadataError> {
        let read = |store: &Store| {
            let rows = BUCKETS.entries(store, &[]);
            rows.map(|row| row.map(|(id, row)| (id, row.bucket.profile)))
                .collect()
        };
        let buckets: Vec<_> = self.core.read(read).await?;
        let count = buckets.len() as u64;
        let goal = match goal.class_alone() {
            Some(class) => self
                .core
                .profile_of_class(class)
                .await?
                .map_or(goal, |it| goal.then(RecodeGoal::move_to(it))),
            None => goal,
        };
        self.start_recodings(buckets, goal).await?;
        Ok(count)
    }

    /// Stops the recoding of a bucket or a data set version, or all of them. Returns how many had not ended, or had
    /// failures left.
    ///
    /// # Errors
    /// When the service does not answer.
    pub async fn stop_recodings(&self, only: Option<BucketId>) -> Result<u64, MetadataError> {
        let read = move |store: &Store| {
            let mut running = Vec::new();
            for row in RECODINGS.entries(store, &[]) {
                let (id, row) = row?;
                if only.is_none_or(|only| only == id) && (!row.has_ended() || row.failed.blobs > 0)
                {
                    running.push(id);
                }
            }
            Ok(running)
        };
        let running = self.core.read(read).await?;
        for buckets in running.chunks(ITEMS_PER_COMMAND) {
            let buckets = buckets.to_vec();
            self.propose_recode(RecodeCommand::Stop { buckets }).await?;
        }
        self.core.jobs.wake(super::JOB);
        Ok(running.len() as u64)
    }

    /// Makes the groups of a profile, unless it has some. `DisksUnchanged` if they would not tolerate the loss of a server,
    /// or that of a rack although the `present` profile does.
    pub(super) async fn prepare_groups(
        &self,
        wanted: Profile,
        present: Option<Profile>,
    ) -> Result<(), MetadataError> {
        let wanted = wanted.without_cut();
        let read =
            move |store: &Store| Ok((LAYOUTS.contains(store, &wanted)?, Racks::read(store)?));
        let (is_laid_out, racks) = self.core.read(read).await?;
        let disks = self.fleet.usable_disks().await?;
        let tolerates_rack =
            |it: Profile| Together::least(&disks, it, &racks).in_rack <= it.parity_shards();
        let (shards, parity) = (wanted.total_shards(), wanted.parity_shards());
        let found = disks.iter().filter(|it| it.class == wanted.class()).count();
        let lacks = if found < shards {
            Some(format!("there are {found}. Add disks first"))
        } else if closest_profile(&disks, wanted) != Some(wanted) {
            Some(format!(
                "at most {parity} of them on one server. Add servers first"
            ))
        } else if racks.are_named()
            && present.is_some_and(tolerates_rack)
            && !tolerates_rack(wanted)
        {
            Some(format!(
                "at most {parity} of them in one rack, or the loss of a rack is no longer tolerated. Add racks first"
            ))
        } else {
            None
        };
        if let Some(lacks) = lacks.filter(|_| !is_laid_out) {
            let goal = RecodeGoal::profile(wanted);
            let text = format!("nothing is recoded: {goal} takes {shards} disks, and {lacks}");
            return Err(MetadataError::DisksUnchanged(text));
        }
        self.fleet
            .create_groups(wanted)
            .await
            .map_err(|error| match error {
                BootstrapError::Service(error) => error,
                error => MetadataError::DisksUnchanged(error.to_string()),
            })
    }

    async fn start_recodings(
        &self,
        buckets: Vec<(BucketId, Profile)>,
        goal: RecodeGoal,
    ) -> Result<(), MetadataError> {
        let profiles: BTreeSet<_> = buckets.iter().map(|(_, profile)| *profile).collect();
        if let Some(cut) = goal.wanted_cut()
            && !profiles.is_empty()
            && profiles.iter().all(|it| goal.applied_to(*it).cut() != cut)
        {
            let text = "nothing is recoded: only flash has even shards";
            return Err(MetadataError::DisksUnchanged(text.to_owned()));
        }
        for present in profiles {
            self.prepare_groups(goal.applied_to(present), Some(present))
                .await?;
        }
        for some in buckets.chunks(ITEMS_PER_COMMAND) {
            let buckets = some.iter().map(|(id, _)| *id).collect();
            self.propose_recode(RecodeCommand::Start { buckets, goal })
                .await?;
            self.running.lock().extend(some.iter().map(|(id, _)| *id));
        }
        self.core.jobs.wake(super::JOB);
        Ok(())
    }
}
