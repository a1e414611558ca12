//! Who may do what with a bucket and its objects.
//!
//! ```text
//! 1  label and tenant       a bucket that the caller may not see does not exist; writes need the bucket's own label
//! 2  an explicit denial     in the bucket's policy or a policy of the user closes
//! 3  the session's policy   closes what it does not allow
//! 4  the bucket's owner     may do everything
//! 5  the owner alone        some actions, and every action in a bucket that a restore has closed
//! 6  a grant                by a policy of the user, by the bucket's policy, or by an access control list
//! 7  grants to everybody    count only if the operator allows public buckets, and the bucket does not block them
//! ```
//!
//! The first rule that applies decides. [`decide`] is a function over values; `s3::gate` fetches them.
//!
//! One exception to rule 2: a bucket's owner can always read, replace and delete its policy. Otherwise one wrong
//! statement could lock everybody out for good. Among the people of a role, `s3::gate` grants that only to the policy's author.

use crate::auth::action::{Action, ActionKind};
use policy::Decision;

/// A caller, as seen from a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// The user who owns the bucket.
    Owner,
    /// Another user.
    User,
    /// The request is not signed.
    Anonymous,
}

/// What labels and tenants allow a caller to do with a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Clearance {
    /// Nothing: the bucket does not exist for the caller.
    Hidden,
    /// To read: the caller's label is above the bucket's.
    Read,
    /// Everything.
    Write,
}

/// What an access control list grants to a caller for one action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AclGrant {
    /// The list was not looked at yet.
    Unknown,
    Nothing,
    /// The permission, as one of many: the list grants it to everybody, or to all signed requests.
    ToEverybody,
    /// The permission, by the caller's id.
    ToCaller,
}

/// What becomes of grants to everybody.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PublicAccess {
    /// Whether the operator allows public buckets.
    pub(crate) is_allowed: bool,
    /// The bucket refuses access control lists that grant anything to everybody.
    pub(crate) blocks_acls: bool,
    /// It ignores such grants in the lists that it has.
    pub(crate) ignores_acls: bool,
    /// It refuses a policy that allows anything to everybody.
    pub(crate) blocks_policy: bool,
    /// If it has such a policy, that allows nothing to requests from outside the tenant.
    pub(crate) restricts_policy: bool,
}

impl PublicAccess {
    /// Everything is blocked.
    pub(crate) const BLOCKED: Self = Self {
        is_allowed: false,
        blocks_acls: true,
        ignores_acls: true,
        blocks_policy: true,
        restricts_policy: true,
    };
    /// Nothing is blocked.
    pub(crate) const OPEN: Self = Self {
        is_allowed: true,
        blocks_acls: false,
        ignores_acls: false,
        blocks_policy: false,
        restricts_policy: false,
    };
}

/// Everything that a decision depends on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AccessCase {
    pub(crate) standing: Standing,
    pub(crate) clearance: Clearance,
    pub(crate) action: Action,
    /// Whether the bucket is open to its owner alone.
    pub(crate) is_owner_only: bool,
    /// What the policies of the user and of its groups say.
    pub(crate) user_policies: Decision,
    /// What the policy that limits the caller's session says. Without one, everything is allowed.
    pub(crate) session_policy: Decision,
    /// What the bucket's policy says.
    pub(crate) bucket_policy: Decision,
    /// Whether the bucket's policy allows anything to everybody.
    pub(crate) has_public_policy: bool,
    pub(crate) acl: AclGrant,
    pub(crate) public: PublicAccess,
}

/// The answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Allowed,
    Denied,
    /// The bucket does not exist for the caller.
    NoSuchBucket,
    /// Only an access control list can still allow it.
    DependsOnAcl,
}

/// Decides by the rules above.
pub(crate) fn decide(case: &AccessCase) -> Verdict {
    match case.clearance {
        Clearance::Hidden => return Verdict::NoSuchBucket,
        Clearance::Read if case.action.kind == ActionKind::Write => return Verdict::Denied,
        Clearance::Read | Clearance::Write => {}
    }
    let is_owner = case.standing == Standing::Owner;
    let is_exempt = is_owner && case.action.manages_policy();
    if case.user_policies == Decision::Deny || (case.bucket_policy == Decision::Deny && !is_exempt)
    {
        return Verdict::Denied;
    }
    if case.session_policy != Decision::Allow {
        return Verdict::Denied;
    }
    if !is_owner && (case.is_owner_only || case.action.is_for_owner) {
        return Verdict::Denied;
    }
    if is_owner || case.user_policies == Decision::Allow {
        return Verdict::Allowed;
    }
    let is_anonymous = case.standing == Standing::Anonymous;
    if is_anonymous && !case.public.is_allowed {
        return Verdict::Denied;
    }
    let policy_counts = !case.has_public_policy
        || (case.public.is_allowed && !(is_anonymous && case.public.restricts_policy));
    if case.bucket_policy == Decision::Allow && policy_counts {
        return Verdict::Allowed;
    }
    match case.acl {
        AclGrant::Unknown => Verdict::DependsOnAcl,
        AclGrant::ToCaller => Verdict::Allowed,
        AclGrant::ToEverybody if case.public.is_allowed && !case.public.ignores_acls => {
            Verdict::Allowed
        }
        AclGrant::ToEverybody | AclGrant::Nothing => Verdict::Denied,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::action::{ALL_ACTIONS, GET_OBJECT, PUT_BUCKET_POLICY, PUT_OBJECT};
    use Decision::{Allow, Deny, Neither};

    /// A signed request of another user that nothing allows or denies.
    fn case() -> AccessCase {
        AccessCase {
            standing: Standing::User,
            clearance: Clearance::Write,
            action: GET_OBJECT,
            is_owner_only: false,
            user_policies: Neither,
            session_policy: Allow,
            bucket_policy: Neither,
            has_public_policy: false,
            acl: AclGrant::Nothing,
            public: PublicAccess::OPEN,
        }
    }

    /// Nothing opens to others what is for the owner alone.
    /// Method: such a bucket and such an action, when all policies and lists allow everything.
    #[test]
    fn nothing_opens_what_is_for_the_owner() {
        for (is_owner_only, action) in [(true, GET_OBJECT), (false, GET_OBJECT.for_owner())] {
            for (standing, expected) in [
                (Standing::Owner, Verdict::Allowed),
                (Standing::User, Verdict::Denied),
                (Standing::Anonymous, Verdict::Denied),
            ] {
                let open = AccessCase {
                    standing,
                    action,
                    is_owner_only,
                    user_policies: Allow,
                    bucket_policy: Allow,
                    acl: AclGrant::ToCaller,
                    ..case()
                };
                assert_eq!(decide(&open), expected, "{open:?}");
            }
        }
    }

    /// Nothing opens what a label or a tenant closes.
    /// Method: every action of every kind of caller, when all policies and lists allow everything.
    #[test]
    fn nothing_opens_what_labels_close() {
        for action in ALL_ACTIONS {
            for standing in [Standing::Owner, Standing::User, Standing::Anonymous] {
                let open = AccessCase {
                    standing,
                    action: *action,
                    user_policies: Allow,
                    bucket_policy: Allow,
                    acl: AclGrant::ToCaller,
                    ..case()
                };
                assert_eq!(decide(&open), Verdict::Allowed, "{open:?}");
                let hidden = AccessCase {
                    clearance: Clearance::Hidden,
                    ..open
                };
                assert_eq!(decide(&hidden), Verdict::NoSuchBucket, "{hidden:?}");
                let below = AccessCase {
                    clearance: Clearance::Read,
                    ..open
                };
                let expected = match action.kind {
                    ActionKind::Read => Verdict::Allowed,
                    ActionKind::Write => Verdict::Denied,
                };
                assert_eq!(decide(&below), expected, "{below:?}");
            }
        }
    }

    /// Each rule decides what the rules before it leave open.
    /// Method: a table with cases on both sides of every rule.
    #[test]
    fn the_first_rule_that_applies_decides() {
        use Verdict::{Allowed, Denied, DependsOnAcl, NoSuchBucket};
        let owner = AccessCase {
            standing: Standing::Owner,
            ..case()
        };
        let anonymous = AccessCase {
            standing: Standing::Anonymous,
            ..case()
        };
        let closed = PublicAccess::BLOCKED;
        let ignoring = PublicAccess {
            ignores_acls: true,
            ..PublicAccess::OPEN
        };
        let restricting = PublicAccess {
            restricts_policy: true,
            ..PublicAccess::OPEN
        };
        for (row, (case, expected)) in [
            // Labels and tenants.
            (
                AccessCase {
                    clearance: Clearance::Hidden,
                    ..owner
                },
                NoSuchBucket,
            ),
            (
                AccessCase {
                    clearance: Clearance::Hidden,
                    bucket_policy: Allow,
                    ..case()
                },
                NoSuchBucket,
            ),
            (
                AccessCase {
                    clearance: Clearance::Read,
                    action: PUT_OBJECT,
                    ..owner
                },
                Denied,
            ),
            (
                AccessCase {
                    clearance: Clearance::Read,
                    action: PUT_OBJECT,
                    bucket_policy: Allow,
                    ..case()
                },
                Denied,
            ),
            (
                AccessCase {
                    clearance: Clearance::Read,
                    bucket_policy: Allow,
                    ..case()
                },
                Allowed,
            ),
            (
                AccessCase {
                    clearance: Clearance::Read,
                    ..owner
                },
                Allowed,
            ),
            // Explicit denials.
            (
                AccessCase {
                    bucket_policy: Deny,
                    ..owner
                },
                Denied,
            ),
            (
                AccessCase {
                    user_policies: Deny,
                    ..owner
                },
                Denied,
            ),
            (
                AccessCase {
                    bucket_policy: Deny,
                    action: PUT_BUCKET_POLICY,
                    ..owner
                },
                Allowed,
            ),
            (
                AccessCase {
                    user_policies: Deny,
                    action: PUT_BUCKET_POLICY,
                    ..owner
                },
                Denied,
            ),
            (
                AccessCase {
                    bucket_policy: Deny,
                    action: PUT_BUCKET_POLICY,
                    user_policies: Allow,
                    ..case()
                },
                Denied,
            ),
            (
                AccessCase {
                    bucket_policy: Deny,
                    acl: AclGrant::ToCaller,
                    ..case()
                },
                Denied,
            ),
            (
                AccessCase {
                    user_policies: Deny,
                    bucket_policy: Allow,
                    ..case()
                },
                Denied,
            ),
            // The policy of a session.
            (
                AccessCase {
                    session_policy: Neither,
                    ..owner
                },
                Denied,
            ),
            (
                AccessCase {
                    session_policy: Deny,
                    user_policies: Allow,
                    ..case()
                },
                Denied,
            ),
            (
                AccessCase {
                    session_policy: Neither,
                    bucket_policy: Allow,
                    acl: AclGrant::ToCaller,
                    ..case()
                },
                Denied,
            ),
            // The owner.
            (owner, Allowed),
            (
                AccessCase {
                    public: closed,
                    ..owner
                },
                Allowed,
            ),
            // Grants.
            (case(), Denied),
            (
                AccessCase {
                    user_policies: Allow,
                    ..case()
                },
                Allowed,
            ),
            (
                AccessCase {
                    bucket_policy: Allow,
                    public: closed,
                    ..case()
                },
                Allowed,
            ),
            (
                AccessCase {
                    acl: AclGrant::ToCaller,
                    public: closed,
                    ..case()
                },
                Allowed,
            ),
            (
                AccessCase {
                    acl: AclGrant::Unknown,
                    ..case()
                },
                DependsOnAcl,
            ),
            (
                AccessCase {
                    acl: AclGrant::Unknown,
                    bucket_policy: Allow,
                    ..case()
                },
                Allowed,
            ),
            // Grants to everybody.
            (
                AccessCase {
                    bucket_policy: Allow,
                    has_public_policy: true,
                    ..case()
                },
                Allowed,
            ),
            (
                AccessCase {
                    bucket_policy: Allow,
                    has_public_policy: true,
                    public: closed,
                    ..case()
                },
                Denied,
            ),
            (
                AccessCase {
                    bucket_policy: Allow,
                    has_public_policy: true,
                    public: restricting,
                    ..case()
                },
                Allowed,
            ),
            (
                AccessCase {
                    bucket_policy: Allow,
                    has_public_policy: true,
                    public: restricting,
                    ..anonymous
                },
                Denied,
            ),
            (
                AccessCase {
                    bucket_policy: Allow,
                    has_public_policy: true,
                    ..anonymous
                },
                Allowed,
            ),
            (
                AccessCase {
                    bucket_policy: Allow,
                    public: closed,
                    ..anonymous
                },
                Denied,
            ),
            (
                AccessCase {
                    bucket_policy: Allow,
                    ..anonymous
                },
                Allowed,
            ),
            (
                AccessCase {
                    acl: AclGrant::ToEverybody,
                    ..case()
                },
                Allowed,
            ),
            (
                AccessCase {
                    acl: AclGrant::ToEverybody,
                    ..anonymous
                },
                Allowed,
            ),
            (
                AccessCase {
                    acl: AclGrant::ToEverybody,
                    public: ignoring,
                    ..case()
                },
                Denied,
            ),
            (
                AccessCase {
                    acl: AclGrant::ToEverybody,
                    public: closed,
                    ..case()
                },
                Denied,
            ),
            (
                AccessCase {
                    acl: AclGrant::ToEverybody,
                    public: closed,
                    ..anonymous
                },
                Denied,
            ),
            (
                AccessCase {
                    acl: AclGrant::Unknown,
                    public: closed,
                    ..anonymous
                },
                Denied,
            ),
            (anonymous, Denied),
        ]
        .into_iter()
        .enumerate()
        {
            assert_eq!(decide(&case), expected, "row {row}: {case:?}");
        }
    }
}
