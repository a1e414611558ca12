//! Finds the statements of a stored policy that need its author's attention.
//!
//! A statement is reported as never applying only if that is certain. It is reported as changed if some request may be
//! decided otherwise than by the release of feature level 7. Findings repeat no resource and no value of a document.

use crate::catalogue::{self, ASSUME_WITH_TOKEN, Actions, KeyKind, Since};
use crate::condition::Condition;
use crate::lookup::{Key, Lookup};
use crate::pattern::Pattern;
use crate::pattern_lists::{Compared, PatternList};
use crate::principal::{Named, Principals};
use crate::request::{Context, Effect, NoKeys};
use crate::statement::Statement;
use crate::{Policy, action, resource};
use serde::Serialize;

/// What an upload needs beside `s3:PutObject`, by what it sets.
const UPLOAD_PERMISSIONS: [(&str, &str); 4] = [
    ("s3:PutObjectTagging", "tags"),
    ("s3:PutObjectAcl", "an ACL"),
    ("s3:PutObjectRetention", "a retention"),
    ("s3:PutObjectLegalHold", "a legal hold"),
];
/// Reading an object, its attributes and its tags; and the same for a version.
const READS: [[&str; 3]; 2] = [
    [
        "s3:GetObject",
        "s3:GetObjectAttributes",
        "s3:GetObjectTagging",
    ],
    [
        "s3:GetObjectVersion",
        "s3:GetObjectVersionAttributes",
        "s3:GetObjectVersionTagging",
    ],
];
const PUT_OBJECT: &str = "s3:PutObject";
/// How much of a key's name is shown.
const MAX_SHOWN_CHARS: usize = 64;

/// Something about one statement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The position of the statement. The first is 1.
    pub statement: usize,
    /// What was found.
    pub kind: FindingKind,
    /// Why, for people.
    pub reason: String,
}

/// What was found about a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FindingKind {
    /// No request can match it.
    NeverApplies,
    /// It uses a condition key that AWS does not know, so the policy cannot be stored again.
    UnknownKey,
    /// Its effect changes with the upgrade from the release of feature level 7.
    Changes,
    /// It asks for a claim, which sessions lacked up to the release of feature level 8.
    GetsClaims,
}

pub(crate) fn findings(policy: &Policy, account: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (at, statement) in (1..).zip(&policy.statements) {
        let review = Review { policy, statement };
        let mut add = |kind, reason| {
            let finding = Finding {
                statement: at,
                kind,
                reason,
            };
            if !findings.contains(&finding) {
                findings.push(finding);
            }
        };
        let never = review.why_never(account);
        for key in &statement.keys {
            if matches!(review.kind(*key), KeyKind::Unknown) {
                let reason = format!("AWS has no condition key {}", review.shown(*key));
                add(FindingKind::UnknownKey, reason);
            }
            if never.is_none() && review.gets_claim(*key) {
                let shown = review.shown(*key);
                let reason = format!("{shown} was absent in sessions, and gets a value");
                add(FindingKind::GetsClaims, reason);
            }
        }
        // A statement can stop applying because a key has got a value.
        let mut changes = review.changed_keys();
        match never {
            Some(reason) => add(FindingKind::NeverApplies, reason),
            None => changes.extend(
                review
                    .changed_names()
                    .chain(review.changed_uploads())
                    .chain(review.changed_reads()),
            ),
        }
        for reason in changes {
            add(FindingKind::Changes, reason);
        }
    }
    findings
}

pub(crate) fn absent_claims(
    policy: &Policy,
    is_given: impl Fn(&str, &str) -> bool,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (statement, keys) in (1..).zip(policy.statements.iter().map(|it| &it.keys)) {
        let is_absent = |name: &&str| {
            catalogue::is_claim(name)
                && name
                    .rsplit_once(':')
                    .is_some_and(|(from, claim)| !is_given(from, claim))
        };
        let absent = keys
            .iter()
            .map(|key| policy.shared.keys.name(*key))
            .find(is_absent);
        findings.extend(absent.map(|name| Finding {
            statement,
            kind: FindingKind::NeverApplies,
            reason: format!(
                "no directory or provider gives {}",
                String::from_iter(name.escape_debug().take(MAX_SHOWN_CHARS))
            ),
        }));
    }
    findings
}

/// One statement in its policy.
struct Review<'p> {
    policy: &'p Policy,
    statement: &'p Statement,
}

/// The context in which every key is `false`.
struct AllFalse;

impl Context for AllFalse {
    fn values(&self, _: &str) -> Vec<String> {
        vec![false.to_string()]
    }
}

impl Review<'_> {
    fn why_never(&self, account: &str) -> Option<String> {
        let actions = self.policy.shared.actions.get(self.statement.actions);
        let is_served = |one: &Pattern| {
            ["s3:", "iam:", "sts:"]
                .iter()
                .any(|of| one.may_begin_with(of))
        };
        if !actions.negated && !actions.any_of.iter().any(is_served) {
            return Some("it has no action of S3, IAM or STS".to_owned());
        }
        if let Principals::Only(named) = &self.statement.principals
            && !named.iter().any(|one| self.can_ask(one, account))
        {
            return Some(format!(
                "none of its principals can send requests here; the account is {account}"
            ));
        }
        let mut conditions = self.statement.conditions.iter();
        let condition = conditions.find_map(|one| self.why_never_true(one));
        condition.or_else(|| self.why_no_resource())
    }

    /// Whether a principal exists for a policy in this account. Other accounts never reach its buckets and roles.
    fn can_ask(&self, principal: &Named, own: &str) -> bool {
        match principal {
            Named::Everybody | Named::Id(_) => true,
            Named::Account(account) | Named::User { account, .. } | Named::Role { account, .. } => {
                account.is_empty() || account == own
            }
            Named::Provider(arn) => {
                let account = arn.split(':').nth(4);
                self.covers(ASSUME_WITH_TOKEN) && [Some(""), Some(own)].contains(&account)
            }
            Named::Foreign => false,
        }
    }

    fn why_never_true(&self, condition: &Condition) -> Option<String> {
        let keys = &self.policy.shared.keys;
        if condition.holds(&Lookup::new(keys, &NoKeys)) {
            return None;
        }
        let shown = self.shown(condition.key);
        if self.is_absent(condition.key) {
            return Some(format!(
                "a condition needs {shown}, which no request for its actions has"
            ));
        }
        let needs_true = catalogue::NEVER_TRUE.contains(&keys.name(condition.key))
            && !condition.holds(&Lookup::new(keys, &AllFalse));
        needs_true.then(|| format!("a condition needs {shown} to be true, which it never is"))
    }

    fn why_no_resource(&self) -> Option<String> {
        let PatternList { negated, any_of } = self.resources();
        if *negated {
            return None;
        }
        let lacks_value = |one: &Pattern| one.required_keys().any(|key| self.is_absent(key));
        if any_of.iter().all(lacks_value) {
            return Some("each resource has a variable that never has a value".to_owned());
        }
        let outlines: Vec<String> = any_of.iter().map(Pattern::outline).collect();
        let all_are = |kind: fn(&str) -> bool| {
            let mut outlines = outlines.iter();
            outlines.all(|one| one.strip_prefix("arn:aws:s3:::").is_some_and(kind))
        };
        if all_are(|name| !name.contains(['/', '*']))
            && !self.covers_s3(|name| !action::is_on_object(name))
        {
            return Some(
                "it has only buckets as resources, and no action on buckets; objects are BUCKET/*"
                    .to_owned(),
            );
        }
        let fits_none = all_are(|name| name.contains('/')) && !self.covers_s3(action::is_on_object);
        fits_none.then(|| "it has only objects as resources, and no action on objects".to_owned())
    }

    /// Whether no request for the statement's actions has a key.
    fn is_absent(&self, key: Key) -> bool {
        match self.kind(key) {
            KeyKind::Given(given) => !self.covers_any(given.actions),
            KeyKind::Absent => true,
            KeyKind::Unknown => !self.is_header(key),
        }
    }

    /// Whether a key describes an identity, in a statement about more than the request for its session.
    fn gets_claim(&self, key: Key) -> bool {
        matches!(self.kind(key), KeyKind::Given(given) if given.is_of_identity())
            && (!self.covers(ASSUME_WITH_TOKEN)
                || self.covers("sts:AssumeRole")
                || self.covers_any(Actions::S3))
    }

    /// Whether a key is named after a header of S3. The release of level 7 gave a value to any of them.
    fn is_header(&self, key: Key) -> bool {
        self.policy.shared.keys.name(key).starts_with("s3:x-amz-")
    }

    fn changed_keys(&self) -> Vec<String> {
        let change = |key: &Key| {
            let KeyKind::Given(given) = self.kind(*key) else {
                let lost = || {
                    format!(
                        "{} was the header of that name, and can be absent now",
                        self.shown(*key)
                    )
                };
                return self.is_header(*key).then(lost);
            };
            let shown = self.shown(*key);
            if !self.covers_any(given.actions) {
                let was_given = given.since != Since::Level8
                    && given.name.starts_with("s3:")
                    && self.covers_any(Actions::S3);
                return was_given.then(|| {
                    format!("{shown} is absent for its actions, whatever a client sends")
                });
            }
            // It has a finding of its own.
            if self.gets_claim(*key) {
                return None;
            }
            match given.since {
                Since::Level7 => None,
                Since::Level8 => Some(format!("{shown} was always absent, and gets a value")),
                Since::Level8ForUnsigned => (self.statement.principals.are_everybody())
                    .then(|| format!("{shown} gets the value anonymous in unsigned requests")),
                Since::Revised(how) => Some(format!("{shown}: {how}")),
            }
        };
        self.statement.keys.iter().filter_map(change).collect()
    }

    fn changed_names(&self) -> impl Iterator<Item = String> {
        let Statement {
            effect,
            principals,
            conditions,
            ..
        } = self.statement;
        let PatternList { negated, any_of } = self.resources();
        let in_condition = |one: &Condition| {
            let key = self.policy.shared.keys.name(one.key);
            catalogue::IAM_ARNS.contains(&key) && one.operands.any_omits_account()
        };
        let is_short =
            |one: &Named| matches!(one, Named::Provider(arn) if arn.split(':').nth(4) == Some(""));
        let omits_account = any_of.iter().any(resource::omits_account)
            || conditions.iter().any(in_condition)
            || matches!(principals, Principals::Only(named) | Principals::AllBut(named) if named.iter().any(is_short));
        let lists_version = match (*effect == Effect::Allow) != *negated {
            true => resource::names_version,
            false => resource::may_match_version_alone,
        };
        let changes = [
            (
                omits_account,
                "an ARN without an account matched nothing, and matches now",
            ),
            (
                self.covers_any(Actions::S3) && any_of.iter().any(lists_version),
                "a resource can match the name of a data set version, which had no effect",
            ),
        ];
        changes
            .into_iter()
            .filter(|(found, _)| *found)
            .map(|(_, reason)| reason.to_owned())
    }

    /// The uploads that a statement no longer allows, or begins to deny.
    fn changed_uploads(&self) -> Option<String> {
        let effect = self.statement.effect;
        // One that denies uploads has denied all of them before.
        if self.covers(PUT_OBJECT) != (effect == Effect::Allow) {
            return None;
        }
        let is_changed = |(action, _): &(&str, &str)| match effect {
            Effect::Allow => !self.covers(action) && !self.is_allowed_beside(action),
            Effect::Deny => self.covers(action),
        };
        let (actions, set): (Vec<_>, Vec<_>) =
            UPLOAD_PERMISSIONS.into_iter().filter(is_changed).unzip();
        let (actions, set) = (actions.join(", "), set.join(" or "));
        (!set.is_empty()).then(|| match effect {
            Effect::Allow => {
                format!("it no longer allows uploads with {set}, which also need {actions}")
            }
            Effect::Deny => format!("it also denies uploads with {set}"),
        })
    }

    /// The reads that a statement no longer allows, or begins to deny.
    fn changed_reads(&self) -> Option<String> {
        let is_changed = |[read, attributes, tags]: [&str; 3]| match self.statement.effect {
            _ if self.covers(read) => false,
            Effect::Allow => self.covers(attributes) && !self.is_allowed_beside(read),
            Effect::Deny => self.covers(tags),
        };
        let reason = match self.statement.effect {
            Effect::Allow => {
                "it no longer allows GetObjectAttributes, which needs the permission to read the object"
            }
            Effect::Deny => "it also denies copies that keep the tags of their source",
        };
        READS.into_iter().any(is_changed).then(|| reason.to_owned())
    }

    /// Whether another statement allows an action to the same principals on the same resources, without conditions.
    fn is_allowed_beside(&self, action: &str) -> bool {
        self.policy.statements.iter().any(|statement| {
            statement.effect == Effect::Allow
                && statement.resources == self.statement.resources
                && statement.principals == self.statement.principals
                && statement.conditions.is_empty()
                && Review { statement, ..*self }.covers(action)
        })
    }

    fn covers(&self, action: &str) -> bool {
        let shared = &self.policy.shared;
        let action = action.to_ascii_lowercase();
        let lookup = Lookup::new(&shared.keys, &NoKeys);
        Compared::new(&action, &shared.actions).is_in(self.statement.actions, &lookup)
    }

    fn covers_s3(&self, counts: impl Fn(&str) -> bool) -> bool {
        action::names().any(|name| counts(name) && self.covers(&format!("s3:{name}")))
    }

    fn covers_any(&self, actions: Actions) -> bool {
        match actions {
            Actions::All => true,
            Actions::S3 => self.covers_s3(|_| true),
            Actions::Objects => self.covers_s3(action::is_on_object),
            Actions::Only(actions) => actions.iter().any(|action| self.covers(action)),
        }
    }

    fn resources(&self) -> &PatternList {
        self.policy.shared.resources.get(self.statement.resources)
    }

    fn kind(&self, key: Key) -> KeyKind {
        catalogue::kind_of(self.policy.shared.keys.name(key))
    }

    /// The name of a key, without that of a tag.
    fn shown(&self, key: Key) -> String {
        if let KeyKind::Given(given) = self.kind(key) {
            return given.name.trim_end_matches('/').to_owned();
        }
        let name = self.policy.shared.keys.name(key).chars();
        let start = name.take_while(|one| *one != '/').take(MAX_SHOWN_CHARS);
        start.flat_map(char::escape_debug).collect()
    }
}
