//! Sessions for the people of directories: MinIO's `AssumeRoleWithLDAPIdentity`, and the operations of `strongroom login`.
//!
//! The gateway verifies no proof and chooses no label. It passes the proof to a metadata server, and hands the session
//! out if the role's trust policy allows it. No request here is signed.

use super::IamResult;
use super::access::RequestHead;
use super::answer::{Element, IamError, elements, text, time};
use super::failed_proofs::FailedProofs;
use super::form::Form;
use super::sts::{describe_assumed, session_policy};
use super::trust::{Assumption, denied};
use messages::AccountService;
use messages::accounts::{AccessKeySecret, is_user_name};
use messages::directories::{Directory, MAX_PERSON_BYTES};
use messages::metadata::MetadataError;
use messages::origin::{Origins, RequestOrigin};
use messages::roles::MIN_SESSION_SECONDS;
use messages::sign_in::{LoginMethod, Proof, SignIn, SignInRefusal, SignedIn};

/// The longest `DurationSeconds` that MinIO takes: a year. The session gets what its directory and its role allow.
const MAX_ASKED_SECONDS: usize = 365 * 86_400;

/// The longest label that a request can ask for.
const MAX_LABEL_BYTES: usize = 1024;

const KEPT_LABEL: &str = "Jobs keep the label that they have had; a new one can ask for another with a RoleSessionName such as label=INTERNAL";

/// What a request without a signature works with.
pub(super) struct Visit<'v> {
    pub(super) head: RequestHead,
    /// The request, without who has sent it.
    pub(super) origin: RequestOrigin,
    pub(super) accounts: &'v dyn AccountService,
    pub(super) failed_proofs: &'v FailedProofs,
    /// Who has sent it, once a metadata server has made their session.
    pub(super) proven: &'v std::sync::OnceLock<RequestOrigin>,
}

pub(super) enum SignInError {
    /// By the metadata servers.
    Refused(SignInRefusal),
    Other(IamError),
}

impl From<IamError> for SignInError {
    fn from(error: IamError) -> Self {
        Self::Other(error)
    }
}

impl From<SignInError> for IamError {
    fn from(error: SignInError) -> Self {
        match error {
            SignInError::Refused(refusal) => refusal.into(),
            SignInError::Other(error) => error,
        }
    }
}

/// A session from the metadata servers, if its role trusts the person.
pub(super) async fn sign_in(
    visit: &Visit<'_>,
    request: SignIn,
    is_role_listed: bool,
) -> Result<SignedIn, SignInError> {
    let (head, accounts) = (&visit.head, visit.accounts);
    check_names(&request)?;
    let turn = visit.failed_proofs.turn(head.address()).await;
    let _turn = turn.ok_or_else(IamError::throttled)?;
    Origins::current().identify(|| RequestOrigin {
        via: typed_name(&request.proof),
        ..visit.origin.clone()
    });
    let is_of_job = request.is_of_job();
    let signed_in = accounts.sign_in(request).await;
    let signed_in = signed_in.map_err(|error| match error {
        // This and another audience need a right proof.
        MetadataError::NoRuleFor(_) if is_of_job => IamError::from(SignInRefusal::NoRule)
            .with_advice(KEPT_LABEL)
            .into(),
        MetadataError::NoRuleFor(_) => SignInError::Refused(SignInRefusal::NoRule),
        MetadataError::SignInRefused(refusal) => {
            if refusal != SignInRefusal::WrongAudience {
                visit.failed_proofs.note(head.address());
            }
            SignInError::Refused(refusal)
        }
        error => SignInError::Other(error.into()),
    })?;
    let session = &signed_in.issued.session;
    visit.proven.get_or_init(|| RequestOrigin {
        user: format!(
            "{}/{}",
            session.credential.user.name,
            session.role_session.as_deref().unwrap_or_default()
        ),
        via: session.via.clone().unwrap_or_default(),
        ..visit.origin.clone()
    });
    let assumption = Assumption {
        head,
        claims: session.claims.as_ref().ok_or_else(denied)?,
        session: session.role_session.as_deref().unwrap_or_default(),
        is_role_listed,
    };
    let holder = &session.credential.user;
    let role = assumption.trusting_role(accounts, holder.tenant, &holder.name);
    match role.await {
        Ok(role) if role.id == holder.id => Ok(signed_in),
        Err(error) if !error.is_refusal() => Err(error.into()),
        _ => Err(SignInError::Other(IamError::denied(&format!(
            "The trust policy of the role {} does not allow you sts:AssumeRoleWithWebIdentity.",
            holder.name
        )))),
    }
}

/// The name that comes with a password, so that the audit finds a refusal by it. The record has no user, unless the
/// password is right.
fn typed_name(proof: &Proof) -> String {
    match proof {
        Proof::Password {
            directory, user, ..
        } => format!("{directory}:{}", user.trim().to_lowercase()),
        _ => String::new(),
    }
}

/// Refuses what cannot be a name. The audit records names, whoever sends them.
fn check_names(request: &SignIn) -> Result<(), IamError> {
    let is_text = |text: &str, most| text.len() <= most && !text.contains(char::is_control);
    let refusal = match &request.proof {
        Proof::Password { directory, .. } | Proof::Device { directory, .. }
            if !Directory::is_name(directory) =>
        {
            SignInRefusal::NoSuchDirectory
        }
        Proof::Password { user, .. } if !is_text(user, MAX_PERSON_BYTES) => {
            SignInRefusal::WrongPassword
        }
        _ if !request.role.iter().all(|role| is_user_name(role))
            || !request.label.iter().all(|it| is_text(it, MAX_LABEL_BYTES)) =>
        {
            SignInRefusal::NoRule
        }
        _ => return Ok(()),
    };
    Err(refusal.into())
}

pub(super) async fn with_ldap_identity(visit: &Visit<'_>, form: &mut Form) -> IamResult {
    let directory = match form.take("ConfigName") {
        Some(name) => name,
        None => only_ldap_directory(visit.accounts).await?,
    };
    let seconds = MIN_SESSION_SECONDS as usize..=MAX_ASKED_SECONDS;
    let seconds = form.count("DurationSeconds", seconds)?;
    let request = SignIn {
        seconds: u32::try_from(seconds.unwrap_or(MAX_ASKED_SECONDS)).ok(),
        policy: session_policy(form)?,
        ..chosen(password(&visit.head, form, directory)?, form)
    };
    form.finish()?;
    let signed_in = sign_in(visit, request, false).await?;
    Ok(describe_assumed(&signed_in.issued))
}

pub(super) async fn list_directories(visit: &Visit<'_>, form: &Form) -> IamResult {
    form.finish()?;
    let offers = visit.accounts.directory_offers().await?.into_iter();
    let members = offers.filter_map(|offer| {
        let method = match offer.login? {
            LoginMethod::Password => "password",
            LoginMethod::Device => "device",
        };
        let member = vec![text("Name", offer.name), text("Method", method)];
        Some(elements("member", member))
    });
    Ok(vec![elements("Directories", members.collect())])
}

pub(super) async fn begin_login(visit: &Visit<'_>, form: &mut Form) -> IamResult {
    visit.head.require_privacy()?;
    let directory = form.required("Directory")?;
    form.finish()?;
    // It needs no proof, and reaches the provider.
    let turn = visit.failed_proofs.turn(visit.head.address()).await;
    let _turn = turn.ok_or_else(IamError::throttled)?;
    visit.failed_proofs.note(visit.head.address());
    let login = visit.accounts.begin_device_login(directory).await?;
    let mut answer = vec![
        text("DeviceCode", login.device_code.expose()),
        text("UserCode", login.user_code),
        text("VerificationUri", login.address),
        text("Interval", login.interval_seconds.to_string()),
        text("ExpiresIn", login.expires_in_seconds.to_string()),
    ];
    let complete = login.complete_address;
    answer.extend(complete.map(|address| text("VerificationUriComplete", address)));
    Ok(answer)
}

pub(super) async fn login(visit: &Visit<'_>, form: &mut Form) -> IamResult {
    visit.head.require_privacy()?;
    let directory = form.required("Directory")?;
    let proof = match form.take("DeviceCode").map(AccessKeySecret::new) {
        Some(code) => Proof::Device { directory, code },
        None => password(&visit.head, form, directory)?,
    };
    let request = chosen(proof, form);
    form.finish()?;
    let signed_in = sign_in(visit, request, false).await?;
    Ok(describe_login(signed_in))
}

pub(super) async fn renew_login(visit: &Visit<'_>, form: &mut Form) -> IamResult {
    visit.head.require_privacy()?;
    let ticket = AccessKeySecret::new(form.required("Ticket")?);
    form.finish()?;
    let request = chosen(Proof::Ticket(ticket), form);
    let signed_in = sign_in(visit, request, false).await?;
    Ok(describe_login(signed_in))
}

/// A request for the role and the label that the form names, if it does.
fn chosen(proof: Proof, form: &mut Form) -> SignIn {
    SignIn {
        proof,
        role: form.take("RoleName"),
        label: form.take("Label"),
        session: None,
        policy: None,
        seconds: None,
    }
}

fn password(head: &RequestHead, form: &mut Form, directory: String) -> IamResult<Proof> {
    head.require_privacy()?;
    let user = form.required("LDAPUsername")?;
    let password = AccessKeySecret::new(form.required("LDAPPassword")?);
    Ok(Proof::Password {
        directory,
        user,
        password,
    })
}

/// A password is never tried at several directories: each would learn it.
async fn only_ldap_directory(accounts: &dyn AccountService) -> IamResult<String> {
    let mut offers = accounts.directory_offers().await?;
    offers.retain(|offer| offer.login == Some(LoginMethod::Password));
    match <[_; 1]>::try_from(offers) {
        Ok([only]) => Ok(only.name),
        Err(offers) if offers.is_empty() => Err(IamError::invalid(
            "The operators of this service have added no LDAP directory.",
        )),
        Err(_) => Err(IamError::invalid(
            "There are several LDAP directories. Name one in ConfigName, or use `strongroom login`.",
        )),
    }
}

fn describe_login(signed_in: SignedIn) -> Vec<Element> {
    let mut answer = describe_assumed(&signed_in.issued);
    let person = signed_in.issued.session.via.unwrap_or_default();
    answer.push(text("Person", person));
    answer.push(text("Label", signed_in.label));
    if let Some(renewal) = signed_in.renewal {
        answer.push(text("Ticket", renewal.ticket.expose()));
        answer.push(time("TicketExpiration", renewal.expires));
    }
    answer
}
