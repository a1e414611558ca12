//! Probes: this gateway tries a write and a read when the leader asks whether it works (`docs/design/repair.md#probes`).
//!
//! ```text
//! its own listeners --> renew the session --> read the groups --> write a block to each disk of one group, and read it back
//! ```
//!
//! A probe stores no object and no shard. It never changes which disks uploads avoid.

use crate::context::ClientContext;
use crate::task::OwnedTask;
use crate::{Client, background};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use messages::checkup::{DiskProbes, PROBE_BYTES, ProbeOutcome, ProbeReport};
use messages::metadata::MetadataError;
use messages::shard_store::PutError;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};
use types::background::essential;
use types::placement::{Group, GroupState, GroupTable};
use types::{DiskId, Profile};

/// Before the leader is asked again after a failure.
const FAILURE_PAUSE: Duration = Duration::from_millis(200);
/// How long the disks of a group may take, and how long the last ones may take once enough have answered.
const DISK_TIMEOUT: Duration = Duration::from_secs(5);
const LATE_DISK_GRACE: Duration = Duration::from_millis(500);
/// Each group is chosen by what the disks of the earlier ones have answered.
const MAX_GROUPS_TRIED: usize = 8;

/// What a probe tries besides the metadata servers.
pub struct ProbeTargets {
    pub disks: Arc<dyn DiskProbes>,
    pub listeners: Arc<dyn ListenerProbe>,
}

/// Tries the addresses at which clients reach this gateway.
pub trait ListenerProbe: Send + Sync {
    /// The error says why a client would fail.
    fn probe(&self) -> futures::future::BoxFuture<'_, Result<(), String>>;
}

impl Client {
    /// Answers the leader's requests for probes, until the shutdown. `None`: this process serves no S3.
    pub fn start_probes(&self, targets: Option<ProbeTargets>) {
        let (context, stop) = (Arc::clone(&self.context), self.stop.subscribe());
        let work = background::until_stopped(stop, run(context, targets));
        self.tasks
            .lock()
            .push(OwnedTask::spawn(essential("probes", work)));
    }
}

/// The question stays open during a probe, so that the leader can tell a slow gateway from a dead one.
async fn run(context: Arc<ClientContext>, targets: Option<ProbeTargets>) {
    let (asked, mut wanted) = watch::channel(None);
    let (ended, mut outcomes) = watch::channel(None);
    let started = Instant::now();
    let listen = async {
        loop {
            let report = ProbeReport {
                running_seconds: started.elapsed().as_secs(),
                asked: *asked.borrow(),
                reads_even_shards: true,
                ended: outcomes.borrow_and_update().clone(),
            };
            let answer = tokio::select! {
                biased;
                _ = outcomes.changed() => continue,
                answer = context.metadata.next_probe(context.config.node, report) => answer,
            };
            match answer {
                Ok(round) => {
                    _ = asked.send_if_modified(|known| std::mem::replace(known, round) != round)
                }
                Err(_) => sleep(FAILURE_PAUSE).await,
            }
        }
    };
    let work = async {
        while wanted.changed().await.is_ok() {
            let Some(round) = *wanted.borrow_and_update() else {
                continue;
            };
            let outcome = match &targets {
                Some(targets) => match targets.listeners.probe().await {
                    Ok(()) => probe(&context, &*targets.disks).await,
                    Err(why) => ProbeOutcome::Failed(why),
                },
                None => ProbeOutcome::NoService,
            };
            ended.send_replace(Some((round, outcome)));
        }
    };
    tokio::select! {
        biased;
        () = listen => {}
        () = work => {}
    }
}

async fn probe(context: &ClientContext, disks: &dyn DiskProbes) -> ProbeOutcome {
    let (table, profiles) = match try_metadata(context).await {
        Ok(found) => found,
        Err(error) => return ProbeOutcome::Failed(error.to_string()),
    };
    if table.groups.is_empty() {
        return ProbeOutcome::Failed("there are no groups yet".to_owned());
    }
    let words = (0..PROBE_BYTES / 8).map(|_| context.random());
    let block: Bytes = words.flat_map(u64::to_be_bytes).collect();
    for profile in profiles {
        let groups = candidates(&table, profile, context.random());
        match try_disks(&groups, disks, &block).await {
            ProbeOutcome::Passed => {}
            other => return other,
        }
    }
    ProbeOutcome::Passed
}

/// A commit and two reads. Returns the groups, and the profile of new data on each class of disks.
async fn try_metadata(
    context: &ClientContext,
) -> Result<(Arc<GroupTable>, Vec<Profile>), MetadataError> {
    let renew = async || {
        context
            .sessions
            .renew(&*context.sessions.current().await?)
            .await
    };
    match renew().await {
        Err(MetadataError::SessionExpired) => renew().await?,
        renewed => renewed?,
    }
    let table = context
        .groups
        .refresh(context.groups.table().version)
        .await?;
    let profiles = context
        .metadata
        .call(|| context.metadata.class_profiles())
        .await?;
    Ok((table, profiles))
}

/// The groups that an upload could take, from a random one on. Those of fallback profiles come last.
fn candidates(table: &GroupTable, profile: Profile, random: u64) -> Vec<&Group> {
    let suits = |group: &&Group| group.profile == profile || group.profile.is_fallback_for(profile);
    let open = table
        .groups
        .iter()
        .filter(|group| group.admission == GroupState::Open);
    let mut groups: Vec<&Group> = open.filter(suits).collect();
    let first = random.checked_rem(groups.len() as u64).unwrap_or(0);
    groups.rotate_left(usize::try_from(first).unwrap_or(0));
    groups.sort_by_key(|group| group.profile != profile);
    groups
}

async fn try_disks(groups: &[&Group], disks: &dyn DiskProbes, block: &Bytes) -> ProbeOutcome {
    let mut answers = DiskAnswers::default();
    for _ in 0..MAX_GROUPS_TRIED {
        let Some(group) = groups.iter().find(|group| answers.allow(group)) else {
            break;
        };
        answers.ask(group, disks, block).await;
        if answers.allow(group) {
            return ProbeOutcome::Passed;
        }
    }
    let refusals: Vec<String> = answers
        .0
        .values()
        .filter_map(|it| Some(it.as_ref().err()?.to_string()))
        .take(3)
        .collect();
    ProbeOutcome::Failed(match refusals.is_empty() {
        true => "no group is open".to_owned(),
        false => format!("no group takes a chunk: {}", refusals.join(", ")),
    })
}

/// For each disk that was asked: why it has failed, if it has.
#[derive(Default)]
struct DiskAnswers(BTreeMap<DiskId, Result<(), PutError>>);

impl DiskAnswers {
    fn count(&self, group: &Group, counts: impl Fn(&Result<(), PutError>) -> bool) -> usize {
        let answers = group
            .members
            .iter()
            .filter_map(|member| self.0.get(&member.disk));
        answers.filter(|answer| counts(answer)).count()
    }

    /// Whether a chunk could be acknowledged in the group, as far as is known. The rule is that of `chunk_writer.rs`.
    fn allow(&self, group: &Group) -> bool {
        let filled = self.count(group, |answer| {
            matches!(
                answer,
                Err(PutError::Full {
                    by_shards: true,
                    ..
                })
            )
        });
        filled == 0 && self.count(group, Result::is_err) <= group.profile.max_disks_away()
    }

    /// Asks those disks of the group that were not asked before.
    async fn ask(&mut self, group: &Group, disks: &dyn DiskProbes, block: &Bytes) {
        let mut asked = FuturesUnordered::new();
        for disk in group.members.iter().map(|member| member.disk) {
            self.0.entry(disk).or_insert_with(|| {
                asked.push(async move { (disk, disks.probe(disk, block.clone()).await) });
                Err(PutError::Unanswered { disk })
            });
        }
        let mut deadline = Instant::now() + DISK_TIMEOUT;
        while let Ok(Some((disk, answer))) = timeout_at(deadline, asked.next()).await {
            let answer = match answer {
                Ok(Some(read)) if read == block => Ok(()),
                Ok(_) => Err(PutError::DiskFailed { disk }),
                Err(refused) => Err(refused),
            };
            self.0.insert(disk, answer);
            if self.allow(group) {
                deadline = deadline.min(Instant::now() + LATE_DISK_GRACE);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use futures::future::BoxFuture;
    use types::GroupId;
    use types::placement::{Epoch, GroupMember};

    /// A letter for each disk: `.` sound, `a` absent, `f` filled by shards, `h` hangs, `w` reads wrong bytes.
    struct Disks(&'static str);

    impl DiskProbes for Disks {
        fn probe(
            &self,
            disk: DiskId,
            block: Bytes,
        ) -> BoxFuture<'_, Result<Option<Bytes>, PutError>> {
            let answer = match self.0.as_bytes()[usize::try_from(disk.get()).unwrap()] {
                b'a' => Err(PutError::DiskUnavailable { disk }),
                b'f' => Err(PutError::Full {
                    disk,
                    by_shards: true,
                }),
                b'h' => return std::future::pending().boxed(),
                b'w' => Ok(Some(Bytes::from_static(b"other"))),
                _ => Ok(Some(block)),
            };
            std::future::ready(answer).boxed()
        }
    }

    /// A probe passes exactly if an upload would be acknowledged in some group.
    /// Method: two groups of 4+2, on the disks 0 to 5 and 1 to 6.
    #[tokio::test(start_paused = true)]
    async fn a_probe_passes_where_an_upload_would() {
        let group = |first: u64| Group {
            id: GroupId::new(first),
            profile: "4+2".parse().unwrap(),
            epoch: Epoch(1),
            admission: GroupState::Open,
            members: (first..first + 6)
                .map(|disk| GroupMember {
                    disk: DiskId::new(disk),
                    joined: Epoch(1),
                })
                .collect(),
            moving: None,
        };
        for (disks, expected) in [
            (".......", "Passed"),
            ("..h....", "Passed"),
            ("aa.....", "Passed"),
            ("f......", "Passed"),
            (".f.....", "disk1 is full"),
            (".ah....", "disk1 is not available"),
            (".ww....", "disk2 failed"),
        ] {
            let outcome = try_disks(
                &[&group(0), &group(1)],
                &Disks(disks),
                &Bytes::from_static(b"block"),
            )
            .await;
            assert!(
                format!("{outcome:?}").contains(expected),
                "{disks}: {outcome:?}"
            );
        }
    }
}
