//! Whether the metadata could be restored, in words. The status, `deploy` and the console all say the same.

use host::date::{date, exact_date};
use host::size::size;
use messages::disk_copy::{CURRENT_WITHIN_MS, DiskCopyStatus};
use messages::recovery::{
    BackupHold, EarlyRelease, KeptKeys, KeyFilesState, MAX_HOLD_FILL_PERCENT, OpenCopies,
    RecoveryStatus,
};
use serde::Serialize;
use std::fmt;

/// What is wrong with key files that are out of date.
pub const OUTDATED_KEY_FILES: &str = "the key files that are kept for a restore were out of date";

pub(crate) const NO_KEY: &str = "The cluster has no recovery key";

/// Makes a recovery key, and puts it to use.
pub const NEW_KEY: &str = "strongroom recovery new-key";

/// Something that needs an operator, such as what would make a restore fail.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RecoveryWarning {
    /// What is wrong.
    pub(crate) title: String,
    /// Why, and what to do. The command follows it.
    pub detail: String,
    pub command: Option<&'static str>,
}

impl fmt::Display for RecoveryWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}. {}", self.title, self.detail)?;
        self.command
            .map_or(Ok(()), |command| write!(f, " {command}"))
    }
}

fn warning(title: &str, detail: &str, command: Option<&'static str>) -> RecoveryWarning {
    let (title, detail) = (title.to_owned(), detail.to_owned());
    RecoveryWarning {
        title,
        detail,
        command,
    }
}

/// The warning about a cluster that needs a recovery key. Unlike the [`warnings`], it is a part of the verdict.
pub fn missing_key(status: &RecoveryStatus) -> Option<RecoveryWarning> {
    status.lacks_key.then(|| {
        warning(
            NO_KEY,
            "Without one, the data disks have no copy of the metadata, and do not survive the loss of the metadata servers. Run:",
            Some(NEW_KEY),
        )
    })
}

/// Everything else that needs an operator, the worst first.
pub fn warnings(status: &RecoveryStatus) -> Vec<RecoveryWarning> {
    let RecoveryStatus { keys, backups, .. } = status;
    let mut warnings = Vec::from_iter(outdated_key_files(status));
    warnings.extend(
        status
            .disk_copy
            .as_ref()
            .and_then(|copy| disk_copy_warning(copy, keys)),
    );
    for OpenCopies { source, holder } in &status.open_copies {
        let (source, holder) = (source.number(), holder.number());
        warnings.push(warning(
            &format!("The bucket with id {holder} has copies of the bucket with id {source}, below its raised label"),
            &format!("`strongroom bucket ls` lists ids and labels. To close the copies, give {source} its own label again:"),
            Some("strongroom bucket relabel NAME LABEL"),
        ));
    }
    if let Some(why) = &backups.unlisted {
        warnings.push(warning("The leader cannot list its backups", why, None));
    }
    if let Some(why) = &backups.failure {
        warnings.push(warning("The last scheduled backup has failed", why, None));
    }
    if let Some(why) = backups
        .copies
        .as_ref()
        .and_then(|copies| copies.failure.as_ref())
    {
        warnings.push(warning("Copying backups off site fails", why, None));
    }
    let newest = backups
        .newest
        .as_ref()
        .and_then(|newest| newest.recovery_key);
    // A new cluster or leader writes its first backup within a minute. Meanwhile the disks can be restored.
    let is_on_disks = |key| matches!(&status.disk_copy, Some(DiskCopyStatus::On(copy)) if copy.recovery_key == Some(key));
    if let Some(key) = keys.recovery_key
        && newest != Some(key)
        && (backups.newest.is_some() || !is_on_disks(key))
    {
        warnings.push(warning(
            &format!("The leader has no backup for recovery key {key} yet"),
            "With backup_hours, it writes one within a minute. Otherwise:",
            Some("strongroom metadata backup NAME"),
        ));
    }
    if let Some(number) = status.waiting_destruction {
        warnings.push(warning(
            &format!("Destruction {number} waits for a new recovery key"),
            "The present key opens what is being destroyed. Run:",
            Some(NEW_KEY),
        ));
    }
    if keys.key_files == KeyFilesState::Unconfirmed && !status.lacks_key {
        warnings.push(warning(
            "No keys are confirmed as kept for a restore",
            "Without them, no backup opens. Make a recovery key, or confirm the key files that you keep:",
            Some("strongroom recovery new-key --out FILE"),
        ));
    }
    if let Some(left) = status.replacements_left {
        warnings.push(warning(
            &format!("The recovery key can be replaced {left} more times"),
            "Each destruction replaces it, so gather records in lists:",
            Some("strongroom destroy begin --erase-list FILE"),
        ));
    }
    if let Some((bucket, left)) = status.versions_left {
        warnings.push(warning(
            &format!(
                "The bucket with id {} can get only {left} more data set versions",
                bucket.number()
            ),
            "Ask its owner to remove old versions. This lists the ids:",
            Some("strongroom bucket ls"),
        ));
    }
    if let count @ 1.. = status.owner_only_buckets {
        warnings.push(warning(
            &format!("Buckets that are open to their owners alone since the restore: {count}"),
            "`strongroom bucket ls` names them. Repeat what was changed in each after the backup, then:",
            Some("strongroom bucket release NAME"),
        ));
    }
    if status.deletions_held {
        warnings.push(warning(
            "Nothing is deleted since the metadata was restored",
            "When you have checked that it was the right backup:",
            Some("strongroom metadata release"),
        ));
    }
    warnings
}

fn disk_copy_warning(copy: &DiskCopyStatus, keys: &KeptKeys) -> Option<RecoveryWarning> {
    let DiskCopyStatus::On(progress) = copy else {
        return None;
    };
    if progress.behind_ms > CURRENT_WITHIN_MS {
        let why = progress
            .obstacle
            .as_deref()
            .unwrap_or("it is being written");
        let detail = format!("A restore from the disks would lose that much. Cause: {why}");
        let title = format!(
            "The metadata's copy on the disks is {} s behind",
            progress.behind_ms / 1000
        );
        return Some(warning(&title, &detail, None));
    }
    let old = progress
        .recovery_key
        .filter(|key| Some(*key) != keys.recovery_key)?;
    let title = format!("The metadata's copy on the disks still needs recovery key {old}");
    Some(warning(
        &title,
        "Keep that key until this warning has gone.",
        None,
    ))
}

fn disk_copy_text(copy: &DiskCopyStatus, status: &RecoveryStatus) -> String {
    const TURN_ON: &str = "strongroom settings set metadata_on_disks true";
    // The connection file of `dev` lies in the cluster's own folder.
    let new_key = match status.lacks_key {
        true => NEW_KEY.to_owned(),
        false => format!("{NEW_KEY} --out FILE"),
    };
    let progress = match (copy, status.keys.recovery_key) {
        (DiskCopyStatus::On(progress), _) => progress,
        (DiskCopyStatus::Off, Some(_)) => {
            return format!("no copy of the metadata; to keep one: {TURN_ON}");
        }
        (DiskCopyStatus::Off, None) => {
            return format!("no copy of the metadata; to keep one: {new_key}, and {TURN_ON}");
        }
        (DiskCopyStatus::NoRecoveryKey, _) => {
            return format!("no copy of the metadata until there is a recovery key: {new_key}");
        }
    };
    let state = match progress.complete_at {
        Some(_) if progress.is_current() => "current".to_owned(),
        Some(at) => format!("BEHIND, complete until {}", exact_date(at)),
        None => return "the copy of the metadata is being written".to_owned(),
    };
    let lacking = match progress.files_lacking_replicas {
        0 => String::new(),
        files => format!(", but {files} of its files on fewer"),
    };
    format!(
        "a copy of the metadata, {state}; {} times{lacking}",
        progress.replicas
    )
}

fn hold_text(hold: &BackupHold) -> String {
    if hold.backup.is_none() {
        return "no deleted data, until the next scheduled backup".to_owned();
    }
    let backups = || hold.backup.iter().chain(hold.earlier.iter().rev());
    let names = Vec::from_iter(backups().map(|it| format!("{} on {}", it.name, it.server)));
    let bytes = size(hold.bytes.get());
    let held = format!("{bytes} of deleted data, for {}", names.join(" and "));
    let Some(EarlyRelease { disk, at }) = backups().find_map(|it| it.released_early) else {
        return held;
    };
    format!(
        "{held}; shards were released early, last at {}, because {disk} was more than {MAX_HOLD_FILL_PERCENT} % full: \
         a restore no longer brings back all deleted objects",
        date(at)
    )
}

/// The warning about key files that open no new backup, if there is a reason for it.
pub fn outdated_key_files(status: &RecoveryStatus) -> Option<RecoveryWarning> {
    (status.keys.key_files == KeyFilesState::Outdated).then(|| {
        warning(
            "The key files that are kept for a restore are OUT OF DATE",
            "They open no new backup. Make a recovery key, or copy the files from a metadata server again, then:",
            Some("strongroom recovery confirm --keys DIR"),
        )
    })
}

/// The lines of a status about backups and keys.
pub fn lines(status: &RecoveryStatus) -> Vec<String> {
    let RecoveryStatus { keys, backups, .. } = status;
    let server = backups.server;
    let newest = match &backups.newest {
        Some(newest) => format!(
            "{} on {server}, written {}",
            newest.name,
            date(newest.written)
        ),
        None => format!("none on {server}, which leads"),
    };
    let copies = match &backups.copies {
        None => "none: the leader has no backup_s3".to_owned(),
        Some(copies) => {
            let newest = copies
                .newest
                .map(|at| format!("the newest was written {}", date(at)));
            let newest = newest.unwrap_or_else(|| "none known of the leader's backups".to_owned());
            match copies.waiting {
                0 => newest,
                waiting => format!("{newest}; {waiting} waiting"),
            }
        }
    };
    let key = keys.recovery_key.map(|key| format!("recovery key {key}"));
    let files = match keys.key_files {
        KeyFilesState::NotNeeded => None,
        KeyFilesState::Unconfirmed => Some("none confirmed"),
        KeyFilesState::Current => Some("key files, up to date"),
        KeyFilesState::Outdated => Some("key files, OUT OF DATE"),
    };
    let kept: Vec<&str> = key.as_deref().into_iter().chain(files).collect();
    let mut lines = vec![
        format!("backup   {newest}"),
        format!("copies   {copies}"),
        match kept.is_empty() {
            true => "kept     nothing: a trial has its keys in its own folder".to_owned(),
            false => format!("kept     {}", kept.join("; ")),
        },
    ];
    let on_disks = status
        .disk_copy
        .iter()
        .map(|copy| disk_copy_text(copy, status));
    lines.extend(on_disks.map(|text| format!("on disks {text}")));
    let held = status.backup_hold.iter().map(hold_text);
    lines.extend(held.map(|text| format!("held     {text}")));
    lines.extend(
        warnings(status)
            .iter()
            .map(|warning| format!("WARNING  {warning}")),
    );
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};

    #[test]
    fn an_early_release_is_named_with_its_disk() {
        let text = |early| {
            let backup =
                json!({ "name": "scheduled-monday", "server": 2, "released_early": early });
            hold_text(&from_value(json!({ "bytes": 0, "backup": backup })).unwrap())
        };
        assert!(text(json!(null)).ends_with("of deleted data, for scheduled-monday on server2"));
        let early = text(json!({ "disk": 4, "at": 0 }));
        assert!(early.contains("released early"), "{early}");
        assert!(early.contains("disk4 was more than 80 % full"), "{early}");
    }

    #[test]
    fn a_near_limit_is_a_warning() {
        let keys = json!({ "key_files": KeyFilesState::NotNeeded, "ring": 1 });
        let status = json!({ "keys": keys, "backups": { "server": 1 }, "deletions_held": false });
        let mut status: RecoveryStatus = from_value(status).unwrap();
        assert_eq!(warnings(&status), []);
        (status.replacements_left, status.versions_left) =
            (Some(500), Some((types::BucketId::new(7), 250)));
        assert_eq!(
            Vec::from_iter(warnings(&status).into_iter().map(|it| it.title)),
            [
                "The recovery key can be replaced 500 more times",
                "The bucket with id 7 can get only 250 more data set versions"
            ]
        );
    }
}
