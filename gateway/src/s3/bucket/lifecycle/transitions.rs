//! `Transition` and `NoncurrentVersionTransition` as a document has them, and their checks.

use super::draft::{check_kept, parse_date, read_number, read_text};
use crate::xml::documents::set;
use s3s::xml::{DeError, DeResult, Deserializer};
use s3s::{S3ErrorCode, S3Result, s3_error};
use std::collections::BTreeSet;
use types::StorageClass;
use types::lifecycle::{OldVersionExpiration, Transition, TransitionTime};

#[derive(Default)]
pub(super) struct TransitionDraft {
    /// Whether it is for old versions.
    old: bool,
    days: Option<i64>,
    date: Option<String>,
    keep: Option<i64>,
    class: Option<String>,
}

/// The transitions of one rule.
pub(super) fn check(drafts: Vec<TransitionDraft>) -> S3Result<Vec<Transition>> {
    let mut seen = BTreeSet::new();
    let each = |draft: TransitionDraft| {
        let (old, action) = (draft.old, draft.action());
        let transition = draft.check()?;
        match seen.insert((old, transition.to)) {
            true => Ok(transition),
            false => Err(s3_error!(
                InvalidRequest,
                "'StorageClass' must be different for '{action}' actions in the same rule."
            )),
        }
    };
    drafts.into_iter().map(each).collect()
}

impl TransitionDraft {
    pub(super) fn read(xml: &mut Deserializer<'_>, old: bool) -> DeResult<Self> {
        let mut draft = Self {
            old,
            ..Self::default()
        };
        xml.for_each_element(|xml, name| match (name, old) {
            (b"StorageClass", _) => set(&mut draft.class, read_text(xml)?),
            (b"Days", false) | (b"NoncurrentDays", true) => set(&mut draft.days, read_number(xml)?),
            (b"Date", false) => set(&mut draft.date, read_text(xml)?),
            (b"NewerNoncurrentVersions", true) => set(&mut draft.keep, read_number(xml)?),
            _ => Err(DeError::UnexpectedTagName),
        })?;
        Ok(draft)
    }

    fn action(&self) -> &'static str {
        match self.old {
            true => "NoncurrentVersionTransition",
            false => "Transition",
        }
    }

    fn check(self) -> S3Result<Transition> {
        let action = self.action();
        let class = self.class.ok_or(S3ErrorCode::MalformedXML)?;
        let to = StorageClass::named(class.trim()).filter(|class| class.is_spinning());
        let to = to.ok_or_else(|| {
            s3_error!(
                InvalidStorageClass,
                "Lifecycle rules move objects to STANDARD_IA, ONEZONE_IA or GLACIER_IR. All three mean spinning disks, which are read without a restore."
            )
        })?;
        let days = self.days.map(|days| {
            let days = i32::try_from(days)
                .ok()
                .and_then(|days| u32::try_from(days).ok());
            days.ok_or_else(|| {
                s3_error!(
                    InvalidArgument,
                    "The days of a {action} action must be 0 or a positive integer"
                )
            })
        });
        let when = match (days.transpose()?, self.date) {
            (Some(days), None) if self.old => {
                let keep = check_kept(self.keep, action)?;
                TransitionTime::Old(OldVersionExpiration { days, keep })
            }
            (Some(days), None) => TransitionTime::Days(days),
            (None, Some(date)) => TransitionTime::Date(parse_date(date.trim())?),
            _ => return Err(S3ErrorCode::MalformedXML.into()),
        };
        Ok(Transition { when, to })
    }
}
