//! STS: who the caller is, and sessions.
//!
//! A session has the label of the key that asks for it. Whether a role exists is answered only to those who may assume
//! it.

use super::answer::{Element, IamError, elements, text, time};
use super::form::Form;
use super::{Api, IamResult, Session};
use crate::auth::caller::account_id;
use messages::accounts::PolicyDocument;
use messages::roles::{
    AssumedRole, IssuedSession, MAX_ROLE_SESSION_SECONDS, MAX_SESSION_POLICY_BYTES,
    MAX_USER_SESSION_SECONDS, MIN_SESSION_SECONDS, NewSession, Role, is_session_name,
};
use policy::{Policy, PolicyKind};

const ASSUME_ROLE: &str = "sts:AssumeRole";
const OPERATIONS: [&str; 3] = ["GetCallerIdentity", "GetSessionToken", "AssumeRole"];
/// How long sessions last if the client does not say it, as on AWS.
const USER_SESSION_SECONDS: u32 = 43_200;
pub(super) const ROLE_SESSION_SECONDS: u32 = 3600;

pub(super) fn known_operation(action: &str) -> Option<&'static str> {
    OPERATIONS.into_iter().find(|name| *name == action)
}

impl Session {
    pub(super) async fn run_sts(&self, action: &str, form: &mut Form) -> IamResult {
        match action {
            "GetCallerIdentity" => self.get_caller_identity(form),
            "GetSessionToken" => self.get_session_token(form).await,
            "AssumeRole" => self.assume_role(form).await,
            _ => Err(IamError::invalid_action(Api::Sts, action)),
        }
    }

    /// Needs no permission.
    fn get_caller_identity(&self, form: &Form) -> IamResult {
        form.finish()?;
        let id = self.caller.id();
        let id = match self.caller.role_session() {
            Some(session) => format!("{id}:{session}"),
            None => id.to_owned(),
        };
        Ok(vec![
            text("UserId", id),
            text("Account", self.caller.account()),
            text("Arn", self.caller.arn()),
        ])
    }

    /// Needs no permission, but an access key that does not belong to a session itself.
    async fn get_session_token(&self, form: &mut Form) -> IamResult {
        let seconds = duration(form, MAX_USER_SESSION_SECONDS, USER_SESSION_SECONDS)?;
        form.finish()?;
        if self.caller.session().is_some() {
            let text = "Cannot call GetSessionToken with session credentials";
            return Err(IamError::denied(text));
        }
        let new = NewSession {
            origin: self.origin.clone(),
            role: None,
            seconds,
        };
        let issued = self.accounts.issue_session(new).await?;
        Ok(vec![credentials(&issued)])
    }

    async fn assume_role(&self, form: &mut Form) -> IamResult {
        let arn = form.required("RoleArn")?;
        let session = checked_session_name(form.required("RoleSessionName")?)?;
        let seconds = duration(form, MAX_ROLE_SESSION_SECONDS, ROLE_SESSION_SECONDS)?;
        let policy = session_policy(form)?;
        let external_id = form.take("ExternalId");
        form.finish()?;

        let mut conditions = vec![("sts:rolesessionname", &*session)];
        conditions.extend(external_id.as_deref().map(|id| ("sts:externalid", id)));
        let found = self.trusting_role(&arn).await?;
        let (trust, role) = found.ok_or_else(|| self.permissions.denied(ASSUME_ROLE, &arn))?;
        self.permissions
            .check_assumption(ASSUME_ROLE, &trust, &arn, &conditions)?;
        let new = NewSession {
            origin: self.origin.clone(),
            role: Some(AssumedRole {
                id: role.id,
                name: role.name,
                session,
                policy,
            }),
            seconds,
        };
        let issued = self.accounts.issue_session(new).await?;
        Ok(describe_assumed(&issued))
    }

    /// The role with this ARN, if somebody may assume it. Roles of other tenants do not exist for the caller.
    async fn trusting_role(&self, arn: &str) -> IamResult<Option<(Policy, Role)>> {
        let Some(name) = arn.strip_prefix(&self.arn("role", "")) else {
            return Ok(None);
        };
        let found = self.accounts.roles(Some(name.to_owned()), None).await?;
        let own = |role: &Role| role.tenant == self.caller.tenant();
        let Some(role) = found.into_iter().find(own) else {
            return Ok(None);
        };
        let trust = role.trust.as_ref();
        let trust = trust.and_then(|trust| read_trust(trust));
        Ok(trust.map(|trust| (trust, role)))
    }
}

/// Reads a stored trust policy. It was checked when it was stored. If it is none for this build all the same, nobody may
/// assume the role.
pub(super) fn read_trust(document: &str) -> Option<Policy> {
    let parsed = Policy::parse(document, PolicyKind::Trust);
    let report = |error: &_| {
        tracing::error!(%error, "a stored trust policy cannot be read, so nobody may assume its role");
    };
    parsed.inspect_err(report).ok()
}

pub(super) fn checked_session_name(name: String) -> IamResult<String> {
    match is_session_name(&name) {
        true => Ok(name),
        false => Err(IamError::invalid(
            "RoleSessionName must have 2 to 64 letters, digits and +=,.@_-",
        )),
    }
}

/// How long a session lasts, in seconds.
pub(super) fn duration(form: &mut Form, most: u32, default: u32) -> IamResult<u32> {
    let allowed = MIN_SESSION_SECONDS as usize..=most as usize;
    let seconds = form.count("DurationSeconds", allowed)?;
    let seconds = seconds.and_then(|seconds| u32::try_from(seconds).ok());
    Ok(seconds.unwrap_or(default))
}

pub(super) fn session_policy(form: &mut Form) -> IamResult<Option<PolicyDocument>> {
    let Some(document) = form.take("Policy") else {
        return Ok(None);
    };
    if document.len() > MAX_SESSION_POLICY_BYTES {
        return Err(IamError::too_large_policy());
    }
    match Policy::parse_new(&document, PolicyKind::User) {
        Ok(_) => Ok(Some(PolicyDocument(document))),
        Err(error) => Err(IamError::malformed_policy(&error.to_string())),
    }
}

fn credentials(issued: &IssuedSession) -> Element {
    let IssuedSession { session, token } = issued;
    let credential = &session.credential;
    let credentials = vec![
        text("AccessKeyId", &*credential.key.id),
        text("SecretAccessKey", credential.secret.expose()),
        text("SessionToken", token.expose()),
        time("Expiration", session.expires),
    ];
    elements("Credentials", credentials)
}

/// The answer to whoever has assumed a role.
pub(super) fn describe_assumed(issued: &IssuedSession) -> Vec<Element> {
    let session = &issued.session;
    let (role, name) = (&session.credential.user, &session.role_session);
    let name = name.as_deref().unwrap_or_default();
    let account = account_id(role.tenant);
    let arn = format!("arn:aws:sts::{account}:assumed-role/{}/{name}", role.name);
    let assumed = vec![
        text("AssumedRoleId", format!("{}:{name}", role.id)),
        text("Arn", arn),
    ];
    let mut answer = vec![credentials(issued), elements("AssumedRoleUser", assumed)];
    if let Some(policy) = &session.policy {
        let percent = (policy.0.len() * 100).div_ceil(MAX_SESSION_POLICY_BYTES);
        answer.push(text("PackedPolicySize", percent.to_string()));
    }
    answer
}
