//! What `strongroom metadata restore` prints about what stays closed. `deploy restore` repeats these lines.

use host::date::date;
use metadata::{
    AccessSource, BucketChange, ClosedBecause, RestoredAccess, RestoredBucket, UnknownChanges,
};
use serde::{Deserialize, Serialize};
use types::NodeId;
use types::reason::Reason;

const KEYS: &str =
    "keys     under a new root key in root.key; to keep that outside: strongroom root-key";

/// What `--json` prints. The texts are lines for people.
#[derive(Serialize, Deserialize)]
pub struct RestoreReport {
    node: NodeId,
    pub admitted: Admitted,
    /// The first line says who has access.
    access: Vec<String>,
    /// The audit and the buckets.
    state: Vec<String>,
    /// What the operator has to repeat.
    repeat: Option<String>,
}

/// Who has access after a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Admitted {
    AsNoted,
    AsInBackup,
    Nobody,
}

impl RestoreReport {
    /// `is_audited`: whether the restored server has the audit on.
    pub(crate) fn of(node: NodeId, access: &RestoredAccess, is_audited: bool) -> Self {
        Self {
            node,
            admitted: match access.source {
                AccessSource::Noted(_) => Admitted::AsNoted,
                AccessSource::Backup => Admitted::AsInBackup,
                AccessSource::Nowhere => Admitted::Nobody,
            },
            access: access_lines(access),
            state: state_lines(access, is_audited),
            repeat: repeat_line(access),
        }
    }

    /// With a code for scripts.
    pub(crate) fn to_text(&self, is_newest: bool) -> String {
        let reason = match self.admitted {
            Admitted::AsNoted => None,
            Admitted::AsInBackup if is_newest => None,
            Admitted::AsInBackup => Some(Reason::AccessAsInBackup),
            Admitted::Nobody => Some(Reason::AccessForNobody),
        };
        let mut lines = self.lines(is_newest);
        if let Some(reason) = reason {
            lines.insert(1, format!("code     {}", reason.tag()));
        }
        lines.join("\n")
    }

    /// `is_newest`: the backup is the cluster's newest state, so nothing has changed since.
    pub fn lines(&self, is_newest: bool) -> Vec<String> {
        let (mut lines, repeat) = match is_newest && self.admitted == Admitted::AsInBackup {
            true => (vec!["access   as in that state".to_owned()], None),
            false => (self.access.clone(), self.repeat.clone()),
        };
        lines.extend_from_slice(&self.state);
        lines.extend(repeat);
        lines.push(KEYS.to_owned());
        lines
    }
}

fn access_lines(access: &RestoredAccess) -> Vec<String> {
    let mut lines = vec![access_line(access.source)];
    if access.has_ended_logins {
        let ended = "access   all sessions and logins of directories have ended. Their people log in again: strongroom login";
        lines.push(ended.to_owned());
    }
    lines.extend(access.removed_directories.iter().map(|name| {
        format!(
            "access   directory {name} is removed, since it may have changed after the backup. Two operators add it \
             again: strongroom directory add FILE"
        )
    }));
    lines
}

fn state_lines(access: &RestoredAccess, is_audited: bool) -> Vec<String> {
    let audit = if is_audited { "on" } else { "off" };
    let mut lines = vec![format!("audit    {audit}")];
    if is_audited {
        let gap = "audit    reports have the records that reached the data disks; `audit verify` names what is missing";
        lines.push(gap.to_owned());
    }
    lines.extend(access.buckets.iter().map(bucket_line));
    let closed = access.buckets.iter().filter(|one| !one.closed.is_empty());
    if let count @ 1.. = closed.count() {
        lines.push(format!(
            "closed   buckets that are open to their owners alone: {count}. Repeat what was changed in each, then: \
             strongroom bucket release NAME"
        ));
    }
    lines
}

fn repeat_line(access: &RestoredAccess) -> Option<String> {
    let unknown = match access.unknown {
        UnknownChanges::None => return None,
        UnknownChanges::OfObjects => {
            "the backup is from before feature level 8, when changes of objects' access control lists, tags and locks \
             were not recorded: repeat those, before clients return"
        }
        UnknownChanges::OfAllButAccounts => {
            "labels, settings of buckets, objects' access control lists, tags and locks, named keys, operators and the \
             audit are as in the backup: repeat what was closed since, before clients return"
        }
        UnknownChanges::All => {
            "labels, policies, locks and the audit are as in the backup: repeat what was closed since, before you admit \
             anybody"
        }
    };
    Some(format!("repeat   {unknown}"))
}

/// Who has access now, and what the operator has to do about it.
fn access_line(source: AccessSource) -> String {
    match source {
        AccessSource::Noted(at) => format!(
            "access   as it was at {}: servers, users and access keys that were removed or disabled by then stay so. Users \
             whose policies have changed since the backup have their keys disabled, and such roles are closed: key ls",
            date(at)
        ),
        AccessSource::Backup => {
            "access   as in the backup: servers, users and keys that were removed since have access again; remove them with \
             strongroom server revoke, key rm"
                .to_owned()
        }
        AccessSource::Nowhere => {
            "access   nobody: the storage servers have no record of it that these keys open. If a destruction began or a metadata \
             server was removed after this backup, restore it again with the newest backup beside it. Otherwise, once this \
             server runs, admit servers and keys: strongroom server ls, server admit SERVER …; key ls, key enable KEY. Named keys are disabled, too, and other \
             operators need new certificates"
                .to_owned()
        }
    }
}

fn bucket_line(bucket: &RestoredBucket) -> String {
    let renamed = bucket.renamed_from.iter();
    let mut parts: Vec<_> = renamed.map(|name| format!("was {name}")).collect();
    parts.extend(
        bucket
            .changes
            .iter()
            .map(|one| change_text(*one).to_owned()),
    );
    if !bucket.closed.is_empty() {
        let reasons: Vec<_> = bucket.closed.iter().map(|why| reason_text(*why)).collect();
        let reasons = reasons.join(", and ");
        parts.push(format!("OPEN TO ITS OWNER ALONE: {reasons}"));
    }
    let (name, id) = (&bucket.name, bucket.id.number());
    format!("bucket   {name} (id {id}): {}", parts.join("; "))
}

fn change_text(change: BucketChange) -> &'static str {
    match change {
        BucketChange::LabelRaised => "its label stays raised",
        BucketChange::LabelNotLowered => "its label is not lowered again",
        BucketChange::Settings => "its settings follow the changes since the backup",
        BucketChange::LifecycleRemoved => "it has no lifecycle rules, since they were changed",
        BucketChange::Locks => "its later locks hold",
    }
}

fn reason_text(reason: ClosedBecause) -> &'static str {
    match reason {
        ClosedBecause::NothingKnown => "nothing is known about the time after the backup",
        ClosedBecause::NotReleased => "an earlier restore has closed it",
        ClosedBecause::Deleted => "it was deleted",
        ClosedBecause::DatasetDeleted => "a data set version was deleted",
        ClosedBecause::ObjectAccess => "access control lists or tags of objects were changed",
        ClosedBecause::SharedAfterRemoval => {
            "objects were deleted or replaced before it was shared differently"
        }
        ClosedBecause::SettingLost => "a setting that was changed is lost",
        ClosedBecause::LocksLost => "locks that were changed are lost",
        ClosedBecause::ErasureLost => "records were erased, and the restore has undone that",
        ClosedBecause::NoCommonLabel => "no label covers both its earlier and its last one",
        ClosedBecause::Renamed => "another bucket has its name, so it has lost its policy",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_cluster_with_directories_hears_of_logins() {
        for has_ended_logins in [false, true] {
            let access = RestoredAccess {
                source: AccessSource::Backup,
                unknown: UnknownChanges::None,
                audit: false,
                buckets: Vec::new(),
                removed_directories: Vec::new(),
                has_ended_logins,
            };
            let text = RestoreReport::of(NodeId::new(1), &access, false).to_text(false);
            assert_eq!(text.contains("strongroom login"), has_ended_logins);
        }
    }

    #[test]
    fn who_has_access_has_a_code() {
        for (source, tag) in [
            (AccessSource::Backup, "[AccessAsInBackup]"),
            (AccessSource::Nowhere, "[AccessForNobody]"),
        ] {
            let access = RestoredAccess {
                source,
                unknown: UnknownChanges::None,
                audit: false,
                buckets: Vec::new(),
                removed_directories: Vec::new(),
                has_ended_logins: false,
            };
            let report = RestoreReport::of(NodeId::new(1), &access, false);
            assert!(report.to_text(false).contains(tag));
        }
    }

    #[test]
    fn the_newest_state_leaves_nothing_to_repeat() {
        for (source, admitted, first, repeats) in [
            (
                AccessSource::Backup,
                Admitted::AsInBackup,
                "as in that state",
                false,
            ),
            (AccessSource::Nowhere, Admitted::Nobody, "nobody", true),
        ] {
            let access = RestoredAccess {
                source,
                unknown: UnknownChanges::All,
                audit: false,
                buckets: Vec::new(),
                removed_directories: Vec::new(),
                has_ended_logins: false,
            };
            let sent = serde_json::json!(RestoreReport::of(NodeId::new(1), &access, false));
            let report: RestoreReport = serde_json::from_value(sent).unwrap();
            let lines = report.lines(true);
            assert_eq!(report.admitted, admitted);
            assert!(lines[0].starts_with(&format!("access   {first}")));
            assert_eq!(lines.iter().any(|it| it.starts_with("repeat")), repeats);
            assert!(!lines.iter().any(|it| it.starts_with("code")));
        }
    }
}
