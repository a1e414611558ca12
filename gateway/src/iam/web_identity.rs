//! `AssumeRoleWithWebIdentity`: a session for whoever has a token of an identity provider. The request is not signed.
//!
//! ```text
//! token --> its issuer is a directory --> a metadata server verifies it, and a rule gives the label (`sign_in.rs`)
//!       `-> else: signature, by the key of its issuer (the operator says where that is) --> time
//!                 --> provider of the role's tenant, with the client id of the token --> trust policy of the role
//! ```
//!
//! An issuer may be both. Then only tokens for other audiences than the directory's go the second way, which gives no
//! label. Any other refusal is final: a second way would let somebody in who was signed out, or has left the group.

use super::answer::{Element, IamError, text};
use super::form::Form;
use super::sign_in::{SignInError, Visit, sign_in};
use super::sts::{
    ROLE_SESSION_SECONDS, checked_session_name, describe_assumed, duration, session_policy,
};
use super::trust::{Assumption, denied};
use super::{IamResult, providers};
use crate::auth::caller::account_id;
use identity::IdentityError;
use identity::openid::{IdentityKeys, VerifiedToken, claimed_issuer};
use jsonwebtoken::dangerous;
use messages::AccountService;
use messages::accounts::{AccessKeySecret, PolicyDocument};
use messages::policies::PolicyHolder;
use messages::roles::{
    AssumedRole, Claims, IssuedSession, MAX_ROLE_SESSION_SECONDS, NewSession, SessionOrigin,
};
use messages::sign_in::{Proof, SignIn, SignInRefusal};
use serde_json::{Map, Value};
use types::TenantId;

/// The claim in which a provider lists the ARNs of the only roles that a token may assume.
const ROLES_CLAIM: &str = "https://aws.amazon.com/roles";

/// The parameters of a request. With a directory, the rules can choose the role, as MinIO's clients expect.
struct TokenRequest {
    token: String,
    arn: Option<String>,
    session: Option<String>,
    seconds: u32,
    policy: Option<PolicyDocument>,
}

/// Answers a request whose `Action` was taken from the form.
pub(super) async fn assume_role(
    visit: &Visit<'_>,
    form: &mut Form,
    keys: &IdentityKeys,
) -> IamResult {
    let session = form.take("RoleSessionName");
    let request = TokenRequest {
        // Files often end in a newline, and some clients send it along.
        token: form.required("WebIdentityToken")?.trim().to_owned(),
        arn: form.take("RoleArn"),
        session: session.map(checked_session_name).transpose()?,
        seconds: duration(form, MAX_ROLE_SESSION_SECONDS, ROLE_SESSION_SECONDS)?,
        policy: session_policy(form)?,
    };
    form.finish()?;

    let issuer = claimed_issuer(&request.token).ok_or(SignInRefusal::InvalidToken)?;
    if let Some(directory) = directory_of(visit.accounts, &issuer).await? {
        match by_directory(visit, &request, directory).await {
            Err(SignInError::Refused(SignInRefusal::WrongAudience)) if keys.knows(&issuer) => {}
            issued => return Ok(describe(&issued?, issuer)),
        }
    }
    let issued = by_provider(visit, request, keys).await?;
    Ok(describe(&issued, issuer))
}

/// The name of the directory with this issuer.
async fn directory_of(accounts: &dyn AccountService, issuer: &str) -> IamResult<Option<String>> {
    let mut offers = accounts.directory_offers().await?.into_iter();
    let found = offers.find(|offer| offer.issuer.as_deref() == Some(issuer));
    Ok(found.map(|offer| offer.name))
}

async fn by_directory(
    visit: &Visit<'_>,
    request: &TokenRequest,
    directory: String,
) -> Result<IssuedSession, SignInError> {
    let named = request.arn.as_deref().map(parse_arn);
    let named = named.map(|named| named.ok_or_else(denied)).transpose()?;
    let listed = listed_roles(&request.token);
    let token = AccessKeySecret::new(request.token.clone());
    let asked = SignIn {
        proof: Proof::Token { directory, token },
        role: named.map(|(_, name)| name.to_owned()),
        label: None,
        session: request.session.clone(),
        policy: request.policy.clone(),
        seconds: Some(request.seconds),
    };
    let issued = sign_in(visit, asked, listed.is_some()).await?.issued;
    // Only now is it known that the token is for the directory. Tokens of other providers still work over http.
    visit.head.require_privacy()?;
    let role = &issued.session.credential.user;
    if named.is_some_and(|(tenant, _)| tenant != role.tenant) {
        return Err(denied().into());
    }
    let account = account_id(role.tenant);
    let arn = format!("arn:aws:iam::{account}:role/{}", role.name);
    check_listed(listed.as_deref(), &arn)?;
    Ok(issued)
}

async fn by_provider(
    visit: &Visit<'_>,
    request: TokenRequest,
    keys: &IdentityKeys,
) -> IamResult<IssuedSession> {
    let (head, accounts) = (&visit.head, visit.accounts);
    let token = keys.verify(&request.token).await.map_err(refusal)?;
    let arn = request.arn.ok_or_else(|| IamError::missing("RoleArn"))?;
    let session = request.session;
    let session = session.ok_or_else(|| IamError::missing("RoleSessionName"))?;
    let listed = listed_roles(&request.token);
    check_listed(listed.as_deref(), &arn)?;
    let (tenant, name) = parse_arn(&arn).ok_or_else(denied)?;
    let (provider, audience) = find_provider(accounts, tenant, &token).await?;
    let identity = format!("{provider}:{}", token.subject);
    let claims = token.into_person(audience).policy_claims(&provider);
    let assumption = Assumption {
        head,
        claims: &claims,
        session: &session,
        is_role_listed: listed.is_some(),
    };
    let role = assumption.trusting_role(accounts, tenant, name).await?;
    let new = NewSession {
        origin: SessionOrigin::WebIdentity {
            tenant,
            identity,
            claims: Some(claims),
        },
        role: Some(AssumedRole {
            id: role.id,
            name: role.name,
            session,
            policy: request.policy,
        }),
        seconds: request.seconds,
    };
    Ok(accounts.issue_session(new).await?)
}

fn describe(issued: &IssuedSession, issuer: String) -> Vec<Element> {
    let claims: Option<&Claims> = issued.session.claims.as_ref();
    let claim = |name: &str| {
        let values = claims.and_then(|claims| claims.values.get(name));
        values.map_or_else(String::new, |values| values.concat())
    };
    let mut answer = describe_assumed(issued);
    answer.push(text("SubjectFromWebIdentityToken", claim("sub")));
    answer.push(text("Provider", issuer));
    answer.push(text("Audience", claim("aud")));
    answer
}

/// The roles that a token lists, in a list or separated by semicolons. `None`: it does not limit its roles. The signature
/// is not checked here: no session is handed out without that.
fn listed_roles(token: &str) -> Option<Vec<String>> {
    let mut claims = dangerous::insecure_decode_claims::<Map<String, Value>>(token).ok()?;
    let listed = match claims.remove(ROLES_CLAIM)? {
        Value::Null => return None,
        Value::Array(listed) => listed,
        one => vec![one],
    };
    let texts = listed.iter().filter_map(Value::as_str);
    let roles = texts.flat_map(|text| text.split(';'));
    Some(roles.map(|role| role.trim().to_owned()).collect())
}

fn check_listed(listed: Option<&[String]>, arn: &str) -> IamResult<()> {
    match listed.is_none_or(|listed| listed.iter().any(|role| role == arn)) {
        true => Ok(()),
        false => Err(IamError::identity(
            "The token lists the roles that it may assume, and this one is not among them",
        )),
    }
}

/// The provider of a tenant that has issued a token, and the client id that the token is for.
async fn find_provider(
    accounts: &dyn AccountService,
    tenant: TenantId,
    token: &VerifiedToken,
) -> IamResult<(String, String)> {
    let name = token.issuer.strip_prefix("https://").unwrap_or_default();
    let known = accounts
        .policies(PolicyHolder::Providers(tenant), None)
        .await?;
    let found = known.into_iter().find(|known| known.name == name);
    let provider = found.as_ref().and_then(providers::read);
    let provider = provider.ok_or_else(|| {
        IamError::identity("No OpenIDConnect provider found in your account for this token")
    })?;
    let mut clients = token.clients().into_iter();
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

fn refusal(error: IdentityError) -> IamError {
    match error {
        IdentityError::Refused(SignInRefusal::NoSuchDirectory) => {
            IamError::identity("the operator of this service has named no keys for this provider")
        }
        IdentityError::Refused(refusal) => refusal.into(),
        IdentityError::Unreachable(_) => IamError::unreachable_provider(
            "the keys of the provider could not be read. Please try again",
        ),
    }
}
