//! AWS's policy language: reads documents, and decides about requests.
//!
//! ```text
//! text --parse--> Policy --decide(Request)--> Deny | Allow | Neither
//!         |
//!         `--> PolicyError: what is wrong, and in which statement and element
//! ```
//!
//! A [`Policy`] is parsed once and evaluated often. A statement applies if its actions, resources, principals and
//! conditions all match. A statement that denies beats every one that allows, in the same policy and, with
//! [`Decision::combine`], in others.
//!
//! The documents mean what AWS's reference says. These choices concern only Strongroom:
//!
//! - An account is a tenant, and has no root user. So an account in `NotPrincipal` excepts nobody: on AWS, it excepts
//!   the account's root user, but not its other users.
//! - Only AWS's own names of operators, elements and S3 actions are accepted. A misspelt `Deny` would close nothing.
//!   The same holds for the condition keys of a new policy ([`Policy::parse_new`]).
//! - An ARN of IAM may leave out its account, and a data set version has two names ([`Policy::decide_as`]).
//! - Errors say where the mistake is. They never repeat the text, because errors may be logged.
//!
//! This crate does no I/O and knows nothing about buckets. The values of condition keys come from the caller's
//! [`Context`], which is asked at most once for each key and decision.

mod action;
mod catalogue;
mod condition;
mod dataset_access;
mod document;
mod error;
mod lookup;
mod operand;
mod pattern;
mod pattern_lists;
mod principal;
mod public;
mod request;
mod resource;
mod review;
mod statement;
mod text;
mod value;

pub use catalogue::claim_names;
pub use dataset_access::{shared_versions, without_shares};
pub use error::PolicyError;
pub use request::{ANONYMOUS, Context, Decision, NoKeys, Principal, Request};
pub use review::{Finding, FindingKind};

use crate::request::Effect;
use document::Node;
use lookup::{Keys, Lookup};
use pattern_lists::Compared;
use resource::{ResourceNames, VersionName};
use sha2::{Digest, Sha256};
use statement::{Asked, Shared, Statement};

/// The longest document, in bytes.
pub const MAX_POLICY_BYTES: usize = 20 * 1024;

/// Whether AWS knows a condition key, which is given in lower case.
pub fn is_condition_key(name: &str) -> bool {
    !matches!(catalogue::kind_of(name), catalogue::KeyKind::Unknown)
}

/// What a policy belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PolicyKind<'b> {
    /// A bucket. Each statement names principals, and its resources are this bucket, its data set versions and
    /// their objects.
    Bucket {
        /// The name of the bucket.
        name: &'b str,
    },
    /// A user, a group or a role. It applies to its holder, so it names no principals.
    User,
    /// A role: who may assume it. Each statement names principals and actions of STS, and no resources.
    Trust,
}

/// A policy, ready to decide.
#[derive(Debug)]
pub struct Policy {
    statements: Vec<Statement>,
    shared: Shared,
    digest: [u8; 32],
}

impl Policy {
    /// Reads a stored document. It may use any condition key.
    ///
    /// # Errors
    /// If it is not a valid policy of this kind.
    pub fn parse(text: &str, kind: PolicyKind<'_>) -> Result<Self, PolicyError> {
        Self::parse_with(text, kind, Keys::default())
    }

    /// Reads a document that is about to be stored.
    ///
    /// # Errors
    /// If it is not a valid policy of this kind, or uses a condition key that AWS does not know.
    pub fn parse_new(text: &str, kind: PolicyKind<'_>) -> Result<Self, PolicyError> {
        Self::parse_with(text, kind, Keys::refusing_unknown())
    }

    fn parse_with(text: &str, kind: PolicyKind<'_>, keys: Keys) -> Result<Self, PolicyError> {
        if text.len() > MAX_POLICY_BYTES {
            return Err(PolicyError::too_large());
        }
        let mut shared = Shared {
            keys,
            ..Shared::default()
        };
        let statements = statement::parse_all(Node::parse(text)?, kind, &mut shared)?;
        Ok(Self {
            statements,
            shared,
            digest: Sha256::digest(text).into(),
        })
    }

    /// Of its document.
    pub fn digest(&self) -> [u8; 32] {
        self.digest
    }

    /// All that its conditions and variables ask a [`Context`] for.
    pub fn condition_keys(&self) -> impl Iterator<Item = &str> {
        self.shared.keys.names.iter().map(|name| &**name)
    }

    /// Whether it allows anything to everybody, as AWS defines "public" for `GetBucketPolicyStatus` and Block Public
    /// Access: an allowing statement for all principals counts, unless a condition limits it to fixed networks,
    /// accounts or the like.
    pub fn is_public(&self) -> bool {
        let mut statements = self.statements.iter();
        statements.any(|statement| public::is_public(statement, &self.shared.keys))
    }

    /// Whether it names an action such as `s3:GetObjectAnnotation`. Builds that do not know feature level 11 cannot
    /// read it.
    pub fn names_level_11_action(&self) -> bool {
        self.shared.names_level_11_action
    }

    /// Whether a statement of a trust policy allows identities of the provider with this ARN to assume its role, under
    /// whatever conditions.
    pub fn may_admit_identities_of(&self, provider: &str) -> bool {
        let lookup = Lookup::new(&self.shared.keys, &request::NoKeys);
        let action = Compared::new(catalogue::ASSUME_WITH_TOKEN, &self.shared.actions);
        self.statements.iter().any(|statement| {
            statement.effect == Effect::Allow
                && (statement.principals).include(Principal::Federated { provider }, false)
                && action.is_in(statement.actions, &lookup)
        })
    }

    /// What it says about a request.
    pub fn decide(&self, request: &Request<'_>) -> Decision {
        self.decide_for(request, None, false)
    }

    /// What it says about a request to a data set version, whose resource has two names, such as
    /// `arn:aws:s3:::corpus/key` and `arn:aws:s3:::corpus--v1/key`. The request has either, and `other_name` is the other.
    ///
    /// `Resource` includes it, and `NotResource` excepts it, if either name is listed. But only a pattern that names
    /// versions, as `corpus--v1/*` and `corpus--v*` do, can make a version more open than its bucket. `corpus-*` cannot.
    pub fn decide_as(&self, request: &Request<'_>, other_name: &str) -> Decision {
        let (resource, version) = match request.resource.len() <= other_name.len() {
            true => (request.resource, other_name),
            false => (other_name, request.resource),
        };
        let version = VersionName {
            arn: version,
            is_shared: true,
        };
        self.decide_for(
            &Request {
                resource,
                ..*request
            },
            Some(version),
            false,
        )
    }

    /// As [`Self::decide_as`], for a version that is newer than the policy. The policy's [shares](shared_versions) of that
    /// name were meant for another version, and allow nothing. The request has the resource's name in the bucket.
    pub fn decide_as_later(&self, request: &Request<'_>, in_version: &str) -> Decision {
        let version = VersionName {
            arn: in_version,
            is_shared: false,
        };
        self.decide_for(request, Some(version), false)
    }

    /// As [`Self::decide`], but an account in `Principal` allows nothing to its users and roles. In the trust policy of
    /// a role, AWS leaves that to their own policies.
    pub fn decide_by_name(&self, request: &Request<'_>) -> Decision {
        self.decide_for(request, None, true)
    }

    /// Whether a Deny, of whatever action and resource, binds the caller always or for who they are. One that depends only on
    /// how they ask, as on TLS, does not count.
    pub fn bars(&self, principal: Principal<'_>, context: &dyn Context) -> bool {
        let keys = &self.shared.keys;
        let lookup = Lookup::new(keys, context);
        let is_personal =
            |key: &str| key == "aws:userid" || !(key.starts_with("aws:") || key.starts_with("s3:"));
        self.statements.iter().any(|it| {
            let mut personal = it
                .conditions
                .iter()
                .filter(|one| is_personal(keys.name(one.key)))
                .peekable();
            it.effect == Effect::Deny
                && it.principals.include(principal, false)
                && (it.conditions.is_empty() || personal.peek().is_some())
                && personal.all(|one| one.holds(&lookup))
        })
    }

    fn decide_for(
        &self,
        request: &Request<'_>,
        version: Option<VersionName<'_>>,
        by_name: bool,
    ) -> Decision {
        let Shared {
            keys,
            actions,
            resources,
            ..
        } = &self.shared;
        let action = request.action.to_ascii_lowercase();
        let short = value::without_account(request.resource);
        let asked = Asked {
            principal: request.principal,
            action: Compared::new(&action, actions),
            resource: ResourceNames::new(request.resource, short.as_deref(), version, resources),
            lookup: Lookup::new(keys, request.context),
        };
        let mut decision = Decision::Neither;
        for statement in &self.statements {
            // Only a statement that denies can change the decision then.
            if decision == Decision::Allow && statement.effect == Effect::Allow {
                continue;
            }
            let by_name = by_name && statement.effect == Effect::Allow;
            if statement.applies(&asked, by_name) {
                match statement.effect {
                    Effect::Deny => return Decision::Deny,
                    Effect::Allow => decision = Decision::Allow,
                }
            }
        }
        decision
    }

    /// The statements that can never apply, and those whose effect differs between the releases of feature levels 7 and
    /// 8. `account` is that of the policy's bucket, user, group or role.
    pub fn review(&self, account: &str) -> Vec<Finding> {
        review::findings(self, account)
    }

    /// The statements that ask for a claim that nobody has. `is_given` gets its provider and its name, in lower case.
    pub fn review_claims(&self, is_given: impl Fn(&str, &str) -> bool) -> Vec<Finding> {
        review::absent_claims(self, is_given)
    }

    /// Whether a condition or a variable uses a key that begins with `prefix`, in any letter case. So a caller can
    /// leave out lookups that no policy needs.
    pub fn uses_condition_key(&self, prefix: &str) -> bool {
        self.shared.keys.any_begins_with(prefix)
    }
}
