//! Adds a metadata server, and waits for as long as it makes progress.

use anyhow::{Context, Result, bail, ensure};
use client::RemoteMetadata;
use messages::AdminService;
use messages::admin::AddMemberProgress;
use messages::metadata::MetadataError;
use std::time::{Duration, Instant};
use types::NodeId;

/// Between two looks at a learner.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a learner may be without progress, as its leader judges that.
const NO_PROGRESS_TIMEOUT: Duration = Duration::from_secs(60);
/// Between two lines that say that it still catches up.
const NOTICE_INTERVAL: Duration = Duration::from_secs(60);

/// Returns once the server votes, or answers reads, with the words for that.
pub(crate) async fn add(
    servers: &RemoteMetadata,
    node: NodeId,
    as_reader: bool,
) -> Result<&'static str> {
    let (mut watch, mut noticed) = (None, Instant::now());
    loop {
        let added = match as_reader {
            true => servers.add_reader(node).await,
            false => AdminService::add_member(servers, node).await,
        };
        let now = Instant::now();
        match added {
            Ok(AddMemberProgress::Voter) => return Ok("is a voter"),
            Ok(AddMemberProgress::Reader) => return Ok("is a reader"),
            Ok(AddMemberProgress::Learning { behind }) => {
                let members = servers.members().await.unwrap_or_default();
                let is_catching_up = members.iter().any(|it| it.node == node && it.catching_up);
                let watch = watch.get_or_insert(ProgressWatch::new(now));
                watch.note(behind, is_catching_up, now);
                ensure!(
                    !watch.has_stalled(now),
                    "{node} is a learner, {behind} entries behind, and does not catch up. Check that it runs and has \
                     free space, and read its log. Then run the command again"
                );
                if is_catching_up && now - noticed >= NOTICE_INTERVAL {
                    eprintln!("{node} is catching up. A large snapshot takes hours");
                    noticed = now;
                }
            }
            Ok(_) => bail!("{node} is in a state that this version does not know"),
            // An election must not end a wait of hours.
            Err(MetadataError::Unavailable(_))
                if watch.as_ref().is_some_and(|it| !it.has_stalled(now)) => {}
            Err(error) => return Err(error).with_context(|| format!("adding {node}")),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

struct ProgressWatch {
    least_behind: u64,
    advanced: Instant,
}

impl ProgressWatch {
    fn new(now: Instant) -> Self {
        Self {
            least_behind: u64::MAX,
            advanced: now,
        }
    }

    fn note(&mut self, behind: u64, is_catching_up: bool, now: Instant) {
        if is_catching_up || behind < self.least_behind {
            (self.least_behind, self.advanced) = (behind, now);
        }
    }

    fn has_stalled(&self, now: Instant) -> bool {
        now - self.advanced > NO_PROGRESS_TIMEOUT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A learner falls further behind while it loads a snapshot. It is given up a minute after its last progress.
    #[test]
    fn a_learner_is_awaited_while_it_makes_progress() {
        const DAY: u64 = 24 * 3600;
        let began = Instant::now();
        let mut watch = ProgressWatch::new(began);
        let stalled = (0..2 * DAY).find(|&second| {
            let now = began + Duration::from_secs(second);
            watch.note(9000 + second, second <= DAY, now);
            watch.has_stalled(now)
        });
        assert_eq!(stalled, Some(DAY + 61));
    }
}
