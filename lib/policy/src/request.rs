//! What a policy decides about, and its answer.

/// `aws:userid` and `aws:PrincipalAccount` of a request without a signature.
pub const ANONYMOUS: &str = "anonymous";

#[derive(Clone, Copy)]
pub struct Request<'r> {
    /// Who makes it.
    pub principal: Principal<'r>,
    /// What it does, such as `s3:GetObject`. The letter case does not matter.
    pub action: &'r str,
    /// What it does that to, such as `arn:aws:s3:::bucket/key`.
    pub resource: &'r str,
    /// The values of condition keys.
    pub context: &'r dyn Context,
}

/// Who makes a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Principal<'r> {
    /// Nobody knows: the request is not signed.
    Anonymous,
    User {
        /// The account that it belongs to, as ARNs name it.
        account: &'r str,
        name: &'r str,
        /// Its canonical id.
        id: &'r str,
    },
    /// A session of a role.
    Role {
        /// The account that the role belongs to, as ARNs name it.
        account: &'r str,
        /// The name of the role.
        name: &'r str,
        /// The canonical id of the role.
        id: &'r str,
        /// The name of the session.
        session: &'r str,
    },
    /// Somebody whom a provider of identities knows.
    Federated {
        /// The ARN of the provider.
        provider: &'r str,
    },
}

impl<'r> Principal<'r> {
    /// The canonical id of a user or role.
    pub fn id(&self) -> Option<&'r str> {
        match self {
            Self::User { id, .. } | Self::Role { id, .. } => Some(id),
            Self::Anonymous | Self::Federated { .. } => None,
        }
    }
}

/// The values of condition keys for one request.
pub trait Context {
    /// The values of a key, which is given in lower case, such as `aws:sourceip` or `s3:existingobjecttag/project`.
    /// Empty: the request has no such key.
    fn values(&self, key: &str) -> Vec<String>;

    /// Whether conditions on this key are waived: they then hold in a statement that allows, and fail in one that
    /// denies. That is for a request which changes nothing, and repeats one whose values are no longer known.
    fn is_waived(&self, _key: &str) -> bool {
        false
    }
}

/// The context of a request without any condition keys.
#[derive(Clone, Copy, Debug)]
pub struct NoKeys;

impl Context for NoKeys {
    fn values(&self, _: &str) -> Vec<String> {
        Vec::new()
    }
}

/// What a policy says about a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// A statement denies it. No other policy can allow it.
    Deny,
    /// A statement allows it, and none denies it.
    Allow,
    /// No statement applies.
    Neither,
}

impl Decision {
    /// The decision of several policies together: one that denies beats all that allow. Decisions after it are not
    /// asked for.
    pub fn combine(decisions: impl IntoIterator<Item = Self>) -> Self {
        let mut combined = Self::Neither;
        for decision in decisions {
            match decision {
                Self::Deny => return Self::Deny,
                Self::Allow => combined = Self::Allow,
                Self::Neither => {}
            }
        }
        combined
    }
}

/// What a statement does if it applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Allow,
    Deny,
}
