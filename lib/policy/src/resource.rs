//! The names under which a policy can list the resource of a request.
//!
//! | resource | further name |
//! | --- | --- |
//! | `arn:aws:iam::ACCOUNT:user/alice`, and other ARNs of IAM | `arn:aws:iam:::user/alice` |
//! | `arn:aws:s3:::corpus/key`, read through a data set version | `arn:aws:s3:::corpus--v1/key` |
//!
//! Any pattern that matches the version's name can close it. Only a pattern that [names versions](names_version) can open
//! it: whoever allows `corpus-*` means other buckets, and not the versions of `corpus`.

use crate::lookup::Lookup;
use crate::pattern::Pattern;
use crate::pattern_lists::{Compared, ListIndex, PatternLists};
use crate::request::Effect;
use crate::value::OF_IAM;

const OF_S3: &str = "arn:aws:s3:::";
/// Between the name of a bucket and the number of its version.
pub(crate) const VERSION: &str = "--v";
/// The digits of the highest number of a version.
const MAX_DIGITS: usize = 10;

/// The name of a resource in a data set version.
#[derive(Clone, Copy)]
pub(crate) struct VersionName<'r> {
    pub(crate) arn: &'r str,
    /// Whether the policy's [shares](crate::shares) of this name mean this version.
    pub(crate) is_shared: bool,
}

/// The resource of a request.
pub(crate) struct ResourceNames<'r> {
    lists: &'r PatternLists,
    own: Compared<'r>,
    without_account: Option<Compared<'r>>,
    in_version: Option<Compared<'r>>,
    /// The name of the version, if its shares mean an earlier one.
    unshared: Option<&'r str>,
}

impl<'r> ResourceNames<'r> {
    pub(crate) fn new(
        own: &'r str,
        without_account: Option<&'r str>,
        in_version: Option<VersionName<'r>>,
        lists: &'r PatternLists,
    ) -> Self {
        let compared = |name| Compared::new(name, lists);
        Self {
            lists,
            own: compared(own),
            without_account: without_account.map(compared),
            in_version: in_version.map(|it| compared(it.arn)),
            unshared: (in_version.filter(|it| !it.is_shared)).map(|it| bucket_in(it.arn)),
        }
    }

    /// Whether `Resource` or `NotResource` of a statement with this effect includes it.
    pub(crate) fn is_in(&self, list: ListIndex, effect: Effect, lookup: &Lookup<'_>) -> bool {
        let negated = self.lists.get(list).negated;
        let listing_opens = (effect == Effect::Allow) != negated;
        let is_listed = |name: &Compared<'_>| name.is_listed(list, lookup);
        let unshared = self.unshared.filter(|_| effect == Effect::Allow);
        let opens = |pattern: &Pattern| {
            names_version(pattern) && unshared.is_none_or(|it| it != bucket_in(&pattern.outline()))
        };
        let is_version_listed = |name: &Compared<'_>| {
            is_listed(name) && (!listing_opens || name.is_listed_by(list, lookup, opens))
        };
        let listed = is_listed(&self.own)
            || self.without_account.as_ref().is_some_and(is_listed)
            || self.in_version.as_ref().is_some_and(is_version_listed);
        listed != negated
    }
}

/// Whether a pattern is for ARNs of IAM, and leaves out the account.
pub(crate) fn omits_account(pattern: &Pattern) -> bool {
    let outline = pattern.outline();
    let rest = outline.strip_prefix(OF_IAM);
    rest.is_some_and(|rest| rest.starts_with(':'))
}

/// Whether the bucket in a pattern has `--v`, followed by a number or a wildcard.
pub(crate) fn names_version(pattern: &Pattern) -> bool {
    version_digits(pattern).is_some()
}

/// Whether a pattern may match a version of some bucket, and not that bucket.
pub(crate) fn may_match_version_alone(pattern: &Pattern) -> bool {
    let outline = pattern.outline();
    let bucket = bucket_in(&outline);
    let matches_both = bucket.strip_suffix('*').is_some_and(|start| {
        !(start.ends_with(['-', '*']) || (start.contains('*') && start.contains('-')))
    });
    let may_end_with_number = bucket.ends_with(|last: char| last == '*' || last.is_ascii_digit());
    names_version(pattern) || (bucket.contains('*') && may_end_with_number && !matches_both)
}

/// Whether a pattern may match this bucket or one of its objects.
pub(crate) fn may_match_bucket(pattern: &Pattern, bucket: &str) -> bool {
    pattern.may_match_in(&format!("{OF_S3}{bucket}"))
}

/// Whether a pattern names versions, and may match one of this bucket or an object in it.
pub(crate) fn may_match_version(pattern: &Pattern, bucket: &str) -> bool {
    version_digits(pattern).is_some_and(|digits| {
        let number = |more| format!("{digits}{}", "1".repeat(more));
        let mut numbers = (0..=MAX_DIGITS).map(number).filter(|one| !one.is_empty());
        numbers.any(|number| may_match_bucket(pattern, &format!("{bucket}{VERSION}{number}")))
    })
}

/// The digits with which the number of the version in a pattern begins.
fn version_digits(pattern: &Pattern) -> Option<String> {
    let outline = pattern.outline();
    let (_, number) = bucket_in(&outline).rsplit_once(VERSION)?;
    let digits = number.trim_end_matches('*');
    let is_number = digits.bytes().all(|byte| byte.is_ascii_digit()) && !digits.starts_with('0');
    (is_number && !number.is_empty()).then(|| digits.to_owned())
}

/// The bucket in the outline of a pattern. Empty: it has none.
pub(crate) fn bucket_in(outline: &str) -> &str {
    let start = outline.split('/').next().unwrap_or_default();
    start.splitn(6, ':').nth(5).unwrap_or_default()
}
