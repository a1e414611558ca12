//! `AssumeRoleWithWebIdentity`: a session for whoever has a token of an identity provider. The request is not signed.
//!
//! ```text
//! token --> signature, by the key of its issuer (the operator says where that is) --> time
//!       --> provider of the role's tenant, with the client id of the token
//!       --> trust policy of the role
//! ```
//!
//! Nothing is asked of the metadata servers before the signature was checked.

use super::access::RequestHead;
use super::answer::{Element, IamError, text};
use super::form::Form;
use super::sts::{
    ROLE_SESSION_SECONDS, describe_assumed, duration, read_trust, session_name, session_policy,
};
use super::{IamResult, providers};
use crate::auth::caller::{Requester, account_id};
use crate::auth::global_keys::GlobalKeys;
use crate::auth::identity_keys::IdentityKeys;
use crate::auth::web_identity::{TokenError, WebIdentity, verify};
use jsonwebtoken::dangerous;
use policy::{Context, Decision, Policy, Principal, Request};
use serde_json::{Map, Value};
use types::TenantId;
use types::wire::AccountService;
use types::wire::policies::PolicyHolder;
use types::wire::roles::{AssumedRole, MAX_ROLE_SESSION_SECONDS, NewSession, Role, SessionOrigin};

pub(super) const OPERATION: &str = "AssumeRoleWithWebIdentity";
/// The claim in which a provider lists the ARNs of the only roles that a token may assume.
const ROLES_CLAIM: &str = "https://aws.amazon.com/roles";

/// Answers a request whose `Action` was taken from the form.
pub(super) async fn assume_role(
    request: &RequestHead,
    form: &mut Form,
    keys: &IdentityKeys,
    accounts: &dyn AccountService,
) -> IamResult {
    let arn = form.required("RoleArn")?;
    let token = form.required("WebIdentityToken")?;
    let session = session_name(form)?;
    let seconds = duration(form, MAX_ROLE_SESSION_SECONDS, ROLE_SESSION_SECONDS)?;
    let policy = session_policy(form)?;
    form.finish()?;

    let identity = verify(&token, keys).await.map_err(refusal)?;
    // The signature of this token was just verified.
    let claims = dangerous::insecure_decode_claims::<Map<String, Value>>(&token);
    let claims = claims.map_err(|_| refusal(TokenError::Invalid))?;
    let is_role_listed = lists_role(&claims, &arn);
    if is_role_listed == Some(false) {
        return Err(IamError::identity(
            "The token lists the roles that it may assume, and this one is not among them",
        ));
    }
    let (tenant, name) = parse_arn(&arn).ok_or_else(denied)?;
    let (provider, audience) = find_provider(accounts, tenant, &identity).await?;
    let found = accounts.roles(Some(name.to_owned())).await?;
    let role = found.into_iter().find(|role| role.tenant == tenant);
    let role = role.ok_or_else(denied)?;
    let account = account_id(tenant);
    let provider_arn = format!("arn:aws:iam::{account}:oidc-provider/{provider}");
    let context = IdentityConditions {
        shared: request.keys(&Requester::Anonymous, tenant),
        provider: provider.to_lowercase(),
        provider_arn: &provider_arn,
        identity: &identity,
        claims: &claims,
        is_role_listed: is_role_listed.is_some(),
        audience: &audience,
        session: &session,
    };
    if !is_trusted(&role, &arn, &context) {
        return Err(denied());
    }
    let new = NewSession {
        origin: SessionOrigin::WebIdentity {
            tenant,
            identity: format!("{provider}:{}", identity.subject),
        },
        role: Some(AssumedRole {
            id: role.id,
            name: role.name,
            session,
            policy,
        }),
        seconds,
    };
    let issued = accounts.issue_session(new).await?;
    let mut answer: Vec<Element> = describe_assumed(&issued, &account);
    answer.push(text("SubjectFromWebIdentityToken", &*identity.subject));
    answer.push(text("Provider", &*identity.issuer));
    answer.push(text("Audience", audience));
    Ok(answer)
}

fn is_trusted(role: &Role, arn: &str, context: &IdentityConditions<'_>) -> bool {
    let trust: Option<Policy> = role.trust.as_deref().and_then(read_trust);
    let request = Request {
        principal: Principal::Federated {
            provider: context.provider_arn,
        },
        action: "sts:AssumeRoleWithWebIdentity",
        resource: arn,
        context,
    };
    trust.is_some_and(|trust| trust.decide(&request) == Decision::Allow)
}

/// Whether a token lists a role, in a list or separated by semicolons. `None`: it does not limit its roles.
fn lists_role(claims: &Map<String, Value>, arn: &str) -> Option<bool> {
    let listed = texts_of(claims.get(ROLES_CLAIM).filter(|claim| !claim.is_null())?);
    let mut roles = listed.iter().flat_map(|text| text.split(';'));
    Some(roles.any(|role| role.trim() == arn))
}

/// The values of a claim, as conditions compare them.
fn texts_of(claim: &Value) -> Vec<String> {
    match claim {
        Value::String(text) => vec![text.clone()],
        Value::Bool(_) | Value::Number(_) => vec![claim.to_string()],
        Value::Array(values) => values.iter().flat_map(texts_of).collect(),
        Value::Null | Value::Object(_) => Vec::new(),
    }
}

/// The provider of a tenant that has issued a token, and the client id that the token is for.
async fn find_provider(
    accounts: &dyn AccountService,
    tenant: TenantId,
    identity: &WebIdentity,
) -> IamResult<(String, String)> {
    let name = identity.issuer.strip_prefix("https://").unwrap_or_default();
    let known = accounts.policies(PolicyHolder::Providers(tenant)).await?;
    let found = known.into_iter().find(|known| known.name == name);
    let provider = found.as_ref().and_then(providers::read);
    let provider = provider.ok_or_else(|| {
        IamError::identity("No OpenIDConnect provider found in your account for this token")
    })?;
    let clients = identity.clients();
    let mut clients = clients.into_iter();
    let client = clients.find(|id| provider.clients.iter().any(|known| known == id));
    let client = client.ok_or_else(|| IamError::identity("Incorrect token audience"))?;
    Ok((name.to_owned(), client.to_owned()))
}

/// The tenant and the name in the ARN of a role.
fn parse_arn(arn: &str) -> Option<(TenantId, &str)> {
    let (account, name) = arn.strip_prefix("arn:aws:iam::")?.split_once(":role/")?;
    let tenant = TenantId::new(account.parse().ok()?);
    (account_id(tenant) == account && !name.is_empty()).then_some((tenant, name))
}

fn denied() -> IamError {
    IamError::denied("Not authorized to perform sts:AssumeRoleWithWebIdentity")
}

fn refusal(error: TokenError) -> IamError {
    match error {
        TokenError::Expired => IamError::expired_identity(),
        TokenError::Unreadable => IamError::unreachable_provider(&error.to_string()),
        TokenError::Invalid | TokenError::UnknownProvider => IamError::identity(&error.to_string()),
    }
}

/// The condition keys of a web identity. `PROVIDER:NAME` is the claim of its token with that name.
struct IdentityConditions<'c> {
    shared: GlobalKeys<'c>,
    /// In lower case.
    provider: String,
    provider_arn: &'c str,
    identity: &'c WebIdentity,
    claims: &'c Map<String, Value>,
    is_role_listed: bool,
    audience: &'c str,
    session: &'c str,
}

impl Context for IdentityConditions<'_> {
    fn values(&self, key: &str) -> Vec<String> {
        match key {
            "aws:federatedprovider" => return vec![self.provider_arn.to_owned()],
            "sts:rolesessionname" => return vec![self.session.to_owned()],
            "sts:roleauthorizedbyidp" => return vec![self.is_role_listed.to_string()],
            // The request is not signed, but it is not anonymous either.
            "aws:principalaccount" | "aws:userid" => return Vec::new(),
            _ if key.starts_with("aws:") => return self.shared.values(key),
            _ => {}
        }
        let claim = key.strip_prefix(&*self.provider);
        let claim = match claim.and_then(|claim| claim.strip_prefix(':')) {
            Some("aud") => return vec![self.audience.to_owned()],
            Some("sub") => return vec![self.identity.subject.clone()],
            Some("amr") => return self.identity.methods.clone(),
            // `aud` above is the authorized party, if the token has one.
            Some("oaud") => self.claims.get("aud"),
            Some("google/organization_number") => self
                .claims
                .get("google")
                .and_then(|google| google.get("organization_number")),
            Some(name) if policy::is_condition_key(key) => self.claims.get(name),
            _ => None,
        };
        claim.map(texts_of).unwrap_or_default()
    }
}
