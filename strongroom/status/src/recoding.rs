//! What recoding does, as lines of a status.

use super::checkup::{Finding, Level};
use host::date::date;
use host::size::size;
use messages::healing::Seconds;
use messages::recoding::{KeptBackup, RecodingSummary};

/// Backups that one line names. The rest are counted.
const NAMED_BACKUPS: usize = 3;

pub fn lines(summary: &RecodingSummary) -> Vec<String> {
    let mut lines = Vec::new();
    let progress = summary.progress;
    if progress.left > 0 {
        let speed = match (&summary.waits, progress.seconds_left) {
            (Some(wait), _) => format!("it waits: {wait}"),
            (None, Some(left)) => {
                format!(
                    "{}/s, {} left",
                    size(progress.bytes_a_second),
                    Seconds(left)
                )
            }
            (None, None) => "nothing was recoded in the last minute".to_owned(),
        };
        let bytes = size(progress.bytes_left.get());
        lines.push(format!("recode   {bytes} left; {speed}"));
    }
    if summary.retired.blobs > 0 {
        let bytes = size(summary.retired.bytes.get());
        lines.push(format!(
            "recode   the old shards of {bytes} {}",
            fate(summary)
        ));
    }
    lines.extend(failure(summary).as_ref().map(Finding::line));
    lines
}

pub(crate) fn failure(summary: &RecodingSummary) -> Option<Finding> {
    if summary.failed.blobs == 0 {
        return None;
    }
    let (blobs, bytes) = (summary.failed.blobs, size(summary.failed.bytes.get()));
    let text = format!(
        "{blobs} blobs of {bytes} could not be recoded, and are tried again; `strongroom recode status` says why"
    );
    Some(Finding::new(Level::Warn, "Recoding fails", "recode", text))
}

/// What becomes of the old shards.
fn fate(summary: &RecodingSummary) -> String {
    if let Some(why) = &summary.backups_unknown {
        return format!("are kept, since a backup may need them: {why}");
    }
    let Some(longest) = summary.kept_for.first() else {
        return "are removed soon, unless a backup needs them".to_owned();
    };
    let named = summary.kept_for.iter().take(NAMED_BACKUPS).map(backup_text);
    let mut named = named.collect::<Vec<_>>().join(", ");
    if summary.kept_for.len() > NAMED_BACKUPS {
        named += " and more";
    }
    match longest.expires {
        Some(end) => format!("are kept for backups until about {}: {named}", date(end)),
        None => format!("are kept until you remove backups: {named}"),
    }
}

fn backup_text(backup: &KeptBackup) -> String {
    match backup.server {
        Some(server) => format!("{} on {server}", backup.name),
        None => format!("{} off site", backup.name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::healing::Progress;
    use messages::metadata::WallTime;
    use messages::recoding::{BackupSpan, BlobTally, RecodingWait};
    use types::size::GIB;
    use types::{ByteCount, NodeId};

    /// Work shows bytes, rate and time left, or why it waits. Old shards show for which backups they stay, and how long.
    #[test]
    fn recoding_is_shown() {
        let mut summary = RecodingSummary {
            progress: Progress::new(9, ByteCount::new(600 * GIB), GIB),
            retired: BlobTally {
                blobs: 2,
                bytes: ByteCount::new(3 * GIB),
            },
            kept_for: vec![KeptBackup {
                name: "scheduled-1".to_owned(),
                server: None,
                span: BackupSpan::EVERYTHING,
                expires: Some(WallTime(784_111_777_500)),
            }],
            ..RecodingSummary::default()
        };
        let expected = [
            "recode   600.0 GiB left; 1.0 GiB/s, 10 min 0 s left",
            "recode   the old shards of 3.0 GiB are kept for backups until about 1994-11-06 08:49 UTC: scheduled-1 off site",
        ];
        assert_eq!(lines(&summary), expected);
        summary.waits = Some(RecodingWait::Paused);
        (summary.kept_for[0].server, summary.kept_for[0].expires) = (Some(NodeId::new(2)), None);
        let expected = [
            "recode   600.0 GiB left; it waits: it is paused until `strongroom repair resume`",
            "recode   the old shards of 3.0 GiB are kept until you remove backups: scheduled-1 on server2",
        ];
        assert_eq!(lines(&summary), expected);
    }
}
