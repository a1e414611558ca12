//! Sessions: access keys that end by themselves.
//!
//! Nothing about a session is stored. Its token contains everything, sealed for the id of its access key, so nobody can
//! change it or use it with another key. What may end a session early is looked up each time: its user or role, and the
//! access key or the [`Grant`] that it comes from. So replacing the keys that a captured gateway has learnt ends their
//! sessions, too.

mod tokens;

pub(super) use tokens::TokenContent;
pub(crate) use tokens::TokenKeys;

use super::Accounts;
use messages::accounts::{
    AccessKeyInfo, AccessKeySecret, AccessKeyState, Credential, PolicyDocument, User,
};
use messages::metadata::{MetadataError, WallTime};
use messages::policies::{PolicyHolder, PolicyRefusal};
use messages::roles::{
    AssumedRole, Claims, DIRECTORY_KEY_PREFIX, FoundSession, IssuedSession,
    MAX_CHAINED_SESSION_SECONDS, MAX_SESSION_POLICY_BYTES, MAX_SESSION_TOKEN_BYTES,
    MAX_USER_SESSION_SECONDS, MIN_SESSION_SECONDS, NewSession, SessionCredential, SessionOrigin,
    is_session_name,
};
use metadata_state::queries::grants::Grant;
use metadata_state::queries::policies::{AppliedPolicy, policies_for_user, policies_of};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{ACCESS_KEYS, AccessKeyRow, ROLES, USERS};
use seal::access_key::random_session_key;
use serde::{Deserialize, Serialize};
use types::codec;
use types::id::TenantId;
use types::label::Label;

/// What a token says. Tokens of earlier builds stay valid, so fields are only added.
#[derive(Serialize, Deserialize)]
struct SealedSession {
    secret: AccessKeySecret,
    /// The name of the user or role that the session acts for.
    holder: String,
    holder_id: String,
    /// The name of the session, if it has assumed a role.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    role_session: Option<String>,
    label: Label,
    /// The access key that asked for the session, or for the one that did.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    source_key: Option<String>,
    /// The user or web identity that asked for the session, or for the one that did.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    via: Option<String>,
    #[serde(default, skip_serializing_if = "codec::is_default")]
    claims: Option<Claims>,
    /// What a directory has given to this session, or to the one that asked for it.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    grant: Option<Grant>,
    #[serde(default, skip_serializing_if = "codec::is_default")]
    policy: Option<PolicyDocument>,
    issued: WallTime,
    expires: WallTime,
}

impl TokenContent for SealedSession {
    const MAX_BYTES: usize = MAX_SESSION_TOKEN_BYTES;
}

/// Who asks for a session.
pub(super) struct Asker {
    tenant: TenantId,
    /// Its name and id. `None`: an identity provider knows who it is.
    user: Option<(String, String)>,
    label: Label,
    source_key: Option<String>,
    via: Option<String>,
    claims: Option<Claims>,
    grant: Option<Grant>,
    /// When its own session ends, if it is one.
    expires: Option<WallTime>,
}

impl Asker {
    /// Somebody whom an identity provider knows, with the default label.
    fn of_provider(tenant: TenantId, identity: &str, claims: Option<Claims>) -> Self {
        Self {
            tenant,
            user: None,
            label: Label::default(),
            source_key: None,
            // The token has to stay short.
            via: Some(identity[..identity.floor_char_boundary(512)].to_owned()),
            claims,
            grant: None,
            expires: None,
        }
    }

    /// Somebody whose proof this server has verified, with the label of a rule that fits them.
    pub(super) fn of_directory(
        tenant: TenantId,
        (identity, claims): (&str, Claims),
        (grant, label): (Grant, Label),
    ) -> Self {
        Self {
            label,
            grant: Some(grant),
            ..Self::of_provider(tenant, identity, Some(claims))
        }
    }
}

impl Accounts {
    pub(crate) async fn issue_session(
        &self,
        new: NewSession,
    ) -> Result<IssuedSession, MetadataError> {
        let asker = self.asker(&new.origin).await?;
        let most = match (&new.role, asker.expires.is_some()) {
            (None, true) => return malformed("a session cannot ask for a session of its user"),
            (None, false) => MAX_USER_SESSION_SECONDS,
            (Some(role), is_session) => {
                let most = self.check_role(role, &asker).await?;
                match is_session {
                    true => most.min(MAX_CHAINED_SESSION_SECONDS),
                    false => most,
                }
            }
        };
        if new.seconds < MIN_SESSION_SECONDS {
            return malformed("a session lasts at least 900 seconds");
        }
        if new.seconds > most {
            return Err(MetadataError::PolicyRefused(PolicyRefusal::SessionTooLong));
        }
        self.create_session(asker, new.role, new.seconds).await
    }

    /// Creates a session whose role and length were checked.
    pub(super) async fn create_session(
        &self,
        asker: Asker,
        role: Option<AssumedRole>,
        seconds: u32,
    ) -> Result<IssuedSession, MetadataError> {
        let (mut id, secret) = random_session_key();
        if asker.grant.is_some() {
            id.replace_range(..DIRECTORY_KEY_PREFIX.len(), DIRECTORY_KEY_PREFIX);
        }
        let issued = self.core.log.wall_now();
        let mut expires = WallTime(issued.0 + u64::from(seconds) * 1000);
        // A chain of roles would otherwise keep the label without asking the directory.
        if let Some(own) = asker.expires.filter(|_| asker.grant.is_some()) {
            expires = expires.min(own);
        }
        let (holder, holder_id, role_session, policy) = match (role, asker.user) {
            (Some(role), _) => (role.name, role.id, Some(role.session), role.policy),
            (None, Some((name, id))) => (name, id, None, None),
            (None, None) => return malformed("an identity provider's identity needs a role"),
        };
        let session = SealedSession {
            secret,
            holder,
            holder_id,
            role_session,
            label: asker.label,
            source_key: asker.source_key,
            via: asker.via,
            claims: asker.claims,
            grant: asker.grant,
            policy,
            issued,
            expires,
        };
        let token = self.seal_token(&id, &session).await?;
        match self.credential_of(id, session).await? {
            Some(session) => Ok(IssuedSession { session, token }),
            None => Err(MetadataError::NoSuchKey),
        }
    }

    pub(crate) async fn session(
        &self,
        key: String,
        token: AccessKeySecret,
    ) -> Result<FoundSession, MetadataError> {
        match self.open_token(&key, &token).await? {
            Some(session) => self.judge_session(key, session).await,
            None => Ok(FoundSession::Invalid),
        }
    }

    async fn judge_session(
        &self,
        key: String,
        session: SealedSession,
    ) -> Result<FoundSession, MetadataError> {
        let now = self.core.log.wall_now();
        // A later end was set while the clocks were ahead.
        let latest = WallTime(
            now.0
                .saturating_add(1000 * (u64::from(MAX_USER_SESSION_SECONDS) + 3600)),
        );
        // A transfer outlives the time of its session, but not its access key, user or role. So these come first.
        Ok(match self.credential_of(key, session).await? {
            None => FoundSession::Invalid,
            Some(found) if found.expires <= now || found.expires > latest => FoundSession::Expired,
            Some(found) => FoundSession::Active(Box::new(found)),
        })
    }

    async fn asker(&self, origin: &SessionOrigin) -> Result<Asker, MetadataError> {
        match origin {
            SessionOrigin::Key(id) => {
                let asked = id.clone();
                let found = self
                    .core
                    .read(move |store| active_key(store, &asked))
                    .await?;
                let (key, user) = found.ok_or(MetadataError::NoSuchKey)?;
                Ok(Asker {
                    tenant: user.tenant,
                    user: Some((user.name, user.id)),
                    label: key.label,
                    source_key: Some(key.id),
                    via: Some(key.user),
                    claims: None,
                    grant: None,
                    expires: None,
                })
            }
            SessionOrigin::Session { key, token } => {
                let session = self.open_token::<SealedSession>(key, token).await?;
                let session = session.ok_or(MetadataError::NoSuchKey)?;
                let grant = session.grant.clone();
                let found = self.judge_session(key.clone(), session).await?;
                let FoundSession::Active(found) = found else {
                    return Err(MetadataError::NoSuchKey);
                };
                let user = found.credential.user;
                Ok(Asker {
                    tenant: user.tenant,
                    via: match found.role_session {
                        Some(_) => found.via,
                        None => Some(user.name.clone()),
                    },
                    user: Some((user.name, user.id)),
                    label: found.credential.key.label,
                    source_key: found.source_key,
                    claims: found.claims,
                    grant,
                    expires: Some(found.expires),
                })
            }
            SessionOrigin::WebIdentity {
                tenant,
                identity,
                claims,
            } => Ok(Asker::of_provider(*tenant, identity, claims.clone())),
            _ => Err(MetadataError::NoSuchCall),
        }
    }

    /// Checks how a role is assumed, and returns for how many seconds at most. Only callers of its tenant can assume it.
    pub(super) async fn check_role(
        &self,
        role: &AssumedRole,
        asker: &Asker,
    ) -> Result<u32, MetadataError> {
        if !is_session_name(&role.session) {
            return malformed("a session's name has 2 to 64 letters, digits and +=,.@_-");
        }
        let length = role.policy.as_ref().map_or(0, |policy| policy.0.len());
        if length > MAX_SESSION_POLICY_BYTES {
            return malformed("the policy of a session has at most 2048 bytes");
        }
        let name = role.name.clone();
        let row = self.core.read(move |store| ROLES.get(store, &name)).await?;
        let row = row.filter(|row| row.id == role.id && row.tenant == asker.tenant);
        let row = row.ok_or(MetadataError::PolicyRefused(PolicyRefusal::NoSuchRole))?;
        Ok(row.max_seconds)
    }

    /// What a gateway needs to know about a session. `None`: it has ended early.
    async fn credential_of(
        &self,
        id: String,
        session: SealedSession,
    ) -> Result<Option<SessionCredential>, MetadataError> {
        let (mut session, found) = self
            .core
            .read(move |store| {
                let found = holder(store, &session)?;
                Ok((session, found))
            })
            .await?;
        let Some((user, policies)) = found else {
            return Ok(None);
        };
        // Sessions from before level 10 do not name their person.
        if let (Some(claims), Some(Grant { admission, .. })) =
            (&mut session.claims, session.grant.clone())
        {
            claims
                .person
                .get_or_insert(messages::roles::DirectoryPerson {
                    directory: admission.directory,
                    name: admission.person,
                    higher_labels: Vec::new(),
                });
        }
        let open = |policy| self.open_policy(policy).map(PolicyDocument);
        let policies = policies.iter().map(open).collect::<Result<_, _>>()?;
        let key = AccessKeyInfo {
            id,
            user: user.name.clone(),
            label: session.label,
            state: AccessKeyState::Active,
            created: session.issued,
        };
        Ok(Some(SessionCredential {
            credential: Credential {
                key,
                user,
                secret: session.secret,
                policies,
            },
            via: session.via.filter(|_| session.role_session.is_some()),
            claims: session.claims,
            directory: session.grant.map(|grant| grant.admission.directory),
            role_session: session.role_session,
            source_key: session.source_key,
            policy: session.policy,
            issued: session.issued,
            expires: session.expires,
        }))
    }
}

/// The user or role of a session, with all policies that apply to it. `None`: it, the source key or the grant is gone.
fn holder(
    store: &Store,
    session: &SealedSession,
) -> Result<Option<(User, Vec<AppliedPolicy>)>, StoreError> {
    if let Some(source) = &session.source_key
        && active_key(store, source)?.is_none()
    {
        return Ok(None);
    }
    if let Some(grant) = &session.grant
        && !grant.holds(store)?
    {
        return Ok(None);
    }
    let name = &session.holder;
    let found = match session.role_session {
        None => USERS.get(store, name)?.map(|row| row.user),
        Some(_) => {
            let row = ROLES.get(store, name)?.filter(|row| row.trust.is_some());
            row.map(|row| User {
                name: name.clone(),
                id: row.id,
                tenant: row.tenant,
                created: row.created,
            })
        }
    };
    let Some(user) = found.filter(|user| user.id == session.holder_id) else {
        return Ok(None);
    };
    let policies = match session.role_session {
        None => policies_for_user(store, name)?,
        Some(_) => policies_of(store, &PolicyHolder::Role(name.clone()))?,
    };
    Ok(Some((user, policies)))
}

fn active_key(store: &Store, id: &String) -> Result<Option<(AccessKeyInfo, User)>, StoreError> {
    let Some(AccessKeyRow::Held { key, .. }) = ACCESS_KEYS.get(store, id)? else {
        return Ok(None);
    };
    if key.state != AccessKeyState::Active {
        return Ok(None);
    }
    let row = USERS.get(store, &key.user)?.ok_or(StoreError::Damaged)?;
    Ok(Some((key, row.user)))
}

fn malformed<T>(text: &str) -> Result<T, MetadataError> {
    Err(MetadataError::Malformed(text.to_owned()))
}
