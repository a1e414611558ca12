//! The caller of a request: an access key with its user, tenant and label, or nobody that is known.
//!
//! Labels and tenants decide which buckets exist for a caller. A key reads buckets of its tenant whose label its own
//! label dominates, and writes buckets of exactly its label. A caller without a signature has the default label, and sees
//! buckets with exactly that label. What it may do there is decided in [`decision`](super::decision).

use crate::auth::decision::{Clearance, Standing};
use crate::auth::user_policies;
use messages::accounts::{AccessKeyState, Credential};
use messages::metadata::{Bucket, ListBuckets, WallTime};
use messages::origin::RequestOrigin;
use messages::roles::{Claims, SessionCredential};
use policy::{Policy, Principal};
use s3s::auth::SecretKey;
use s3s::dto::Owner;
use std::fmt;
use std::sync::Arc;
use types::{Label, TenantId};

/// An active access key and its user, or the role whose session it belongs to. A role is treated like a user, whose id
/// and name are its own.
pub(crate) struct Caller {
    key: String,
    secret: SecretKey,
    label: Label,
    user: String,
    name: String,
    tenant: TenantId,
    account: String,
    policies: Vec<Arc<Policy>>,
    session: Option<CallerSession>,
}

/// What only the access key of a session has.
pub(crate) struct CallerSession {
    /// The name of the session, if it has assumed a role.
    pub(crate) role_session: Option<String>,
    /// Who assumed the role.
    via: Option<String>,
    /// What an identity provider or a directory has said about them.
    pub(crate) claims: Option<Claims>,
    /// Whether its label comes from a directory.
    pub(crate) is_of_directory: bool,
    /// What this policy does not allow is denied.
    policy: Option<Arc<Policy>>,
    pub(crate) issued: WallTime,
    pub(crate) expires: WallTime,
}

/// Who makes a request.
#[derive(Clone, Debug)]
pub(crate) enum Requester {
    /// A user, by one of its access keys.
    User(Arc<Caller>),
    /// The request is not signed.
    Anonymous,
}

/// The id of a tenant where S3 has that of an AWS account: 12 digits.
pub(crate) fn account_id(tenant: TenantId) -> String {
    format!("{:012}", tenant.get())
}

impl Caller {
    /// The caller with this credential. `None`: the key is disabled. Such a key is answered like an unknown one.
    pub(crate) fn from_credential(credential: &Credential) -> Option<Self> {
        let Credential {
            key,
            user,
            secret,
            policies,
        } = credential;
        (key.state == AccessKeyState::Active).then(|| Self {
            key: key.id.clone(),
            secret: SecretKey::from(secret.expose().to_owned()),
            label: key.label.clone(),
            user: user.id.clone(),
            name: user.name.clone(),
            tenant: user.tenant,
            account: account_id(user.tenant),
            policies: user_policies::parse_all(policies),
            session: None,
        })
    }

    /// The caller with this session.
    pub(crate) fn from_session(found: &SessionCredential) -> Option<Self> {
        let policy = found.policy.as_slice();
        let session = CallerSession {
            role_session: found.role_session.clone(),
            via: found.via.clone(),
            claims: found.claims.clone(),
            is_of_directory: found.directory.is_some(),
            policy: user_policies::parse_all(policy).pop(),
            issued: found.issued,
            expires: found.expires,
        };
        let caller = Self::from_credential(&found.credential)?;
        Some(Self {
            session: Some(session),
            ..caller
        })
    }

    /// The session, if the access key belongs to one.
    pub(crate) fn session(&self) -> Option<&CallerSession> {
        self.session.as_ref()
    }

    /// Whether the session is over.
    pub(crate) fn has_expired(&self, now: WallTime) -> bool {
        let session = self.session.as_ref();
        session.is_some_and(|session| session.expires <= now)
    }

    /// The policy that limits the session.
    pub(crate) fn session_policy(&self) -> Option<&Arc<Policy>> {
        self.session.as_ref()?.policy.as_ref()
    }

    /// The ARN of the user, or that of the session if it has assumed a role.
    pub(crate) fn arn(&self) -> String {
        let Self { account, name, .. } = self;
        match self.role_session() {
            None => format!("arn:aws:iam::{account}:user/{name}"),
            Some(session) => format!("arn:aws:sts::{account}:assumed-role/{name}/{session}"),
        }
    }

    /// The name of the session, if it has assumed a role.
    pub(crate) fn role_session(&self) -> Option<&str> {
        self.session.as_ref()?.role_session.as_deref()
    }

    /// Who has signed in with a directory or an identity provider, as `DIRECTORY:NAME` or `PROVIDER:SUBJECT`.
    pub(crate) fn person(&self) -> Option<&str> {
        let session = self.session.as_ref()?;
        session.claims.as_ref().and(session.via.as_deref())
    }

    /// The id of the access key.
    pub(crate) fn key(&self) -> &str {
        &self.key
    }

    /// The id of the user, who owns what the key creates.
    pub(crate) fn id(&self) -> &str {
        &self.user
    }

    /// The name of the user.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// The id of the tenant where AWS has an account.
    pub(crate) fn account(&self) -> &str {
        &self.account
    }

    /// The secret of the access key.
    pub(crate) fn secret(&self) -> &SecretKey {
        &self.secret
    }

    /// The user as S3 shows it.
    pub(crate) fn owner(&self) -> Owner {
        Owner {
            id: Some(self.user.clone()),
            display_name: Some(self.name.clone()),
        }
    }

    /// The tenant of the user.
    pub(crate) fn tenant(&self) -> TenantId {
        self.tenant
    }

    /// The label of the access key.
    pub(crate) fn label(&self) -> &Label {
        &self.label
    }

    /// The user's own policies and those of its groups.
    pub(crate) fn policies(&self) -> &[Arc<Policy>] {
        &self.policies
    }

    /// What the metadata servers record of it.
    pub(crate) fn origin(&self) -> RequestOrigin {
        let (key, name) = (self.key.clone(), &self.name);
        let user = match self.role_session() {
            None => name.clone(),
            Some(session) => format!("{name}/{session}"),
        };
        let via = self.session.as_ref().and_then(|it| it.via.clone());
        RequestOrigin {
            key,
            user,
            via: via.unwrap_or_default(),
            label: Some(self.label.clone()),
            ..RequestOrigin::default()
        }
    }

    /// The user or role as policies see it.
    fn principal(&self) -> Principal<'_> {
        let (account, name, id) = (&*self.account, &*self.name, &*self.user);
        match self.role_session() {
            None => Principal::User { account, name, id },
            Some(session) => Principal::Role {
                account,
                name,
                id,
                session,
            },
        }
    }

    fn clearance(&self, bucket: &Bucket) -> Clearance {
        if bucket.tenant != self.tenant || !self.label.dominates(&bucket.label) {
            Clearance::Hidden
        } else if bucket.label == self.label {
            Clearance::Write
        } else {
            Clearance::Read
        }
    }

    /// Whether the user owns a bucket.
    pub(crate) fn owns(&self, bucket: &Bucket) -> bool {
        bucket.tenant == self.tenant && bucket.owner == self.user
    }

    /// The query for all buckets that the user owns and may see.
    pub(crate) fn own_buckets(&self) -> ListBuckets {
        ListBuckets {
            tenant: self.tenant,
            owner: self.user.clone(),
            label: self.label.clone(),
            prefix: String::new(),
            after: None,
            limit: u32::MAX,
        }
    }

    /// As [`Requester::select_bucket`].
    pub(crate) fn select_bucket(&self, named: Vec<Bucket>) -> Option<Bucket> {
        let is_visible = |bucket: &Bucket| self.clearance(bucket) != Clearance::Hidden;
        named.into_iter().filter(is_visible).max_by_key(|bucket| {
            let at_own_label = bucket.label == self.label;
            (self.owns(bucket), at_own_label, bucket.label.level)
        })
    }
}

impl Requester {
    /// As [`Caller::person`], in lower case.
    pub(crate) fn person(&self) -> Option<String> {
        match self {
            Self::User(caller) => caller.person().map(str::to_lowercase),
            Self::Anonymous => None,
        }
    }

    /// The person, or else the user or the role.
    pub(crate) fn display_name(&self) -> String {
        match self {
            Self::User(caller) => caller.person().unwrap_or(caller.name()).to_owned(),
            Self::Anonymous => "anonymous".to_owned(),
        }
    }

    /// What labels and tenants allow with a bucket.
    pub(crate) fn clearance(&self, bucket: &Bucket) -> Clearance {
        match self {
            Self::User(caller) => caller.clearance(bucket),
            Self::Anonymous if bucket.label == Label::default() => Clearance::Write,
            Self::Anonymous => Clearance::Hidden,
        }
    }

    /// Who it is, as seen from a bucket.
    pub(crate) fn standing(&self, bucket: &Bucket) -> Standing {
        match self {
            Self::User(caller) if caller.owns(bucket) => Standing::Owner,
            Self::User(_) => Standing::User,
            Self::Anonymous => Standing::Anonymous,
        }
    }

    /// Who it is where no bucket exists yet. A user may create and list buckets unless a policy denies it. A role needs a
    /// policy that allows it.
    pub(crate) fn standing_in_account(&self) -> Standing {
        match self {
            Self::User(caller) if caller.role_session().is_none() => Standing::Owner,
            Self::User(_) => Standing::User,
            Self::Anonymous => Standing::Anonymous,
        }
    }

    /// Selects the bucket that a request means, if there are several with the same name at different labels: the
    /// caller's own buckets come first, then the one at its label, then the one with the highest level. So nobody can
    /// hide a user's bucket by creating another one with its name. `None`: the caller sees none.
    pub(crate) fn select_bucket(&self, mut named: Vec<Bucket>) -> Option<Bucket> {
        match self {
            Self::User(caller) => caller.select_bucket(named),
            Self::Anonymous => {
                named.retain(|bucket| self.clearance(bucket) != Clearance::Hidden);
                named.pop()
            }
        }
    }

    /// What the metadata servers record of it.
    pub(crate) fn origin(&self) -> RequestOrigin {
        match self {
            Self::User(caller) => caller.origin(),
            Self::Anonymous => RequestOrigin {
                user: "anonymous".to_owned(),
                label: Some(Label::default()),
                ..RequestOrigin::default()
            },
        }
    }

    /// It as policies see it.
    pub(crate) fn principal(&self) -> Principal<'_> {
        match self {
            Self::User(caller) => caller.principal(),
            Self::Anonymous => Principal::Anonymous,
        }
    }

    /// Its own policies and those of its groups.
    pub(crate) fn policies(&self) -> &[Arc<Policy>] {
        match self {
            Self::User(caller) => caller.policies(),
            Self::Anonymous => &[],
        }
    }

    /// The policy that limits its session.
    pub(crate) fn session_policy(&self) -> Option<&Arc<Policy>> {
        match self {
            Self::User(caller) => caller.session_policy(),
            Self::Anonymous => None,
        }
    }
}

/// Shows no secret.
impl fmt::Debug for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Caller({})", self.key)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use messages::accounts::{AccessKeyInfo, AccessKeySecret, User};
    use messages::metadata::{Versioning, WallTime};
    use types::profile::{DiskClass, Profile};
    use types::{BucketId, BucketName};

    pub(crate) fn credential(id: &str, state: AccessKeyState) -> Credential {
        Credential {
            key: AccessKeyInfo {
                id: id.to_owned(),
                user: "name".to_owned(),
                label: Label::default(),
                state,
                created: WallTime(0),
            },
            user: User {
                name: "name".to_owned(),
                id: "user".to_owned(),
                tenant: TenantId::new(1),
                created: WallTime(0),
            },
            secret: AccessKeySecret::new(format!("secret of {id}")),
            policies: Vec::new(),
        }
    }

    fn level(level: u16) -> Label {
        Label {
            level,
            ..Label::default()
        }
    }

    fn bucket(tenant: u64, owner: &str, at: u16) -> Bucket {
        Bucket {
            id: BucketId::new(1),
            tenant: TenantId::new(tenant),
            owner: owner.to_owned(),
            name: BucketName::try_from("bucket".to_owned()).expect("a name"),
            label: level(at),
            profile: Profile::new(4, 2, DiskClass::Flash).expect("a profile"),
            created: WallTime(0),
            versioning: Versioning::Unversioned,
            settings: Vec::new(),
            lock: None,
            dataset: None,
            owner_only: false,
            has_marks: false,
        }
    }

    /// Labels and tenants decide which buckets a caller sees, and which of them it may change.
    /// Method: a table of buckets for a caller of level 1, and for one without a signature.
    #[test]
    fn labels_and_tenants_limit_callers() {
        use Clearance::{Hidden, Read, Write};
        let mut credential = credential("key", AccessKeyState::Active);
        credential.key.label = level(1);
        let caller = Caller::from_credential(&credential).expect("active");
        let caller = Requester::User(Arc::new(caller));
        for (tenant, owner, at, expected, anonymous) in [
            (1, "user", 1, Write, Hidden),
            (1, "user", 0, Read, Write),
            (1, "user", 2, Hidden, Hidden),
            (1, "other", 1, Write, Hidden),
            (1, "other", 0, Read, Write),
            (1, "other", 2, Hidden, Hidden),
            (2, "user", 1, Hidden, Hidden),
            (2, "other", 0, Hidden, Write),
        ] {
            let bucket = bucket(tenant, owner, at);
            assert_eq!(caller.clearance(&bucket), expected, "{tenant} {owner} {at}");
            assert_eq!(Requester::Anonymous.clearance(&bucket), anonymous);
            let selected = caller.select_bucket(vec![bucket]).is_some();
            assert_eq!(selected, expected != Hidden, "{tenant} {owner} {at}");
        }
    }

    /// A user's own bucket is found whatever others create under its name. Of several own buckets, the one at the key's
    /// label is found.
    /// Method: pairs of buckets with one name, in both orders, for a caller of level 1.
    #[test]
    fn buckets_cannot_be_hidden() {
        let mut credential = credential("key", AccessKeyState::Active);
        credential.key.label = level(1);
        let caller = Caller::from_credential(&credential).expect("active");
        for (named, meant) in [
            ([("user", 0), ("other", 1)], Some(0)),
            ([("user", 1), ("other", 0)], Some(1)),
            ([("user", 0), ("user", 1)], Some(1)),
            ([("user", 1), ("user", 2)], Some(1)),
            ([("other", 0), ("other", 1)], Some(1)),
        ] {
            for named in [named, [named[1], named[0]]] {
                let buckets = named.map(|(owner, at)| bucket(1, owner, at));
                let found = caller.select_bucket(buckets.into());
                let found = found.map(|bucket| bucket.label.level);
                assert_eq!(found, meant, "{named:?}");
            }
        }
    }

    /// A disabled key has no caller. An active caller's debug output shows no secret.
    #[test]
    fn callers_are_active_and_show_no_secret() {
        assert!(Caller::from_credential(&credential("key", AccessKeyState::Disabled)).is_none());
        let caller =
            Caller::from_credential(&credential("key", AccessKeyState::Active)).expect("active");
        assert!(!format!("{caller:?}").contains("secret of"));
    }
}
