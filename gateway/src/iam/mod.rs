//! The APIs of IAM and STS, as far as Terraform's and boto3's clients need them for users, groups, roles, access keys,
//! policies and sessions.
//!
//! ```text
//! POST /, signed for the service `iam` or `sts`
//!   signature.rs   finds the caller, reads a short body, checks the signature
//!   form.rs        Action=CreateUser&Version=2010-05-08&UserName=…
//!   access.rs      a policy of the caller has to allow `iam:CreateUser`
//!   operations     users.rs, keys.rs, groups.rs, roles.rs, providers.rs, inline.rs, managed.rs; those of STS in sts.rs
//!   answer.rs      XML
//! ```
//!
//! Requests with a token or a password need no signature: web_identity.rs and sign_in.rs, which share trust.rs.
//!
//! A caller sees and changes the users, groups and policies of its tenant. A new access key has the label of the key
//! that has signed the request, and keys at other labels cannot be changed.
//!
//! Parameters that are not known are refused, so nothing that a client asks for is ignored.

mod access;
mod answer;
mod failed_proofs;
mod form;
mod groups;
mod inline;
mod keys;
mod managed;
mod page;
mod providers;
mod roles;
mod sign_in;
mod signature;
mod sts;
mod trust;
mod users;
mod web_identity;

use crate::auth::authenticator::Authenticator;
use crate::auth::caller::Caller;
use crate::auth::refusal_log::RefusalLog;
use crate::auth::region::DEFAULT_REGION;
use crate::auth::signature::named_key;
use crate::http::client_source::{ClientConnection, is_encrypted};
use crate::http::limits::Limits;
use crate::http::request_body::RequestBody;
use crate::query::Query;
use access::{Permissions, RequestHead};
use answer::{Element, IamError};
use failed_proofs::FailedProofs;
use form::Form;
use http::request::Parts;
use http::{Method, Request, header};
use identity::openid::IdentityKeys;
use messages::AccountService;
use messages::accounts::{Selection, User};
use messages::origin::{Origins, RequestOrigin};
use messages::roles::SessionOrigin;
use messages::trail::RefusedRequest;
use s3s::{HttpResponse, S3Error, S3ErrorCode};
use sign_in::Visit;
use std::sync::{Arc, OnceLock};

/// An API, by the service for which its requests are signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Api {
    Iam,
    Sts,
}

impl Api {
    /// The API that a request is signed for. Nothing else about it is checked. STS also answers forms and an
    /// `Action` in the query without a signature, which S3 has no use for.
    pub(crate) fn of<B>(request: &Request<B>) -> Option<Self> {
        let headers = request.headers();
        let Some(authorization) = headers.get(header::AUTHORIZATION) else {
            if request.method() != Method::POST || request.uri().path() != "/" {
                return None;
            }
            let is_sts = match request.uri().query().filter(|query| !query.is_empty()) {
                Some(query) => query.split('&').any(|pair| pair.starts_with("Action=")),
                None => (headers.get(header::CONTENT_TYPE)?.as_bytes())
                    .starts_with(b"application/x-www-form-urlencoded"),
            };
            return is_sts.then_some(Self::Sts);
        };
        let authorization = authorization.to_str().ok()?;
        let is_for =
            |api: &Self| authorization.contains(&format!("/{}/aws4_request", api.service()));
        [Self::Iam, Self::Sts].into_iter().find(is_for)
    }

    fn service(self) -> &'static str {
        match self {
            Self::Iam => "iam",
            Self::Sts => "sts",
        }
    }

    fn version(self) -> &'static str {
        match self {
            Self::Iam => "2010-05-08",
            Self::Sts => "2011-06-15",
        }
    }

    fn namespace(self) -> &'static str {
        match self {
            Self::Iam => "https://iam.amazonaws.com/doc/2010-05-08/",
            Self::Sts => "https://sts.amazonaws.com/doc/2011-06-15/",
        }
    }
}

/// Both APIs.
pub(crate) struct Iam {
    authenticator: Authenticator,
    limits: Limits,
    identity_keys: IdentityKeys,
    failed_proofs: FailedProofs,
    refusals: RefusalLog,
    /// The region of the gateway, if it has one.
    region: Option<String>,
    /// [`GatewayConfig::behind_tls_proxy`](crate::GatewayConfig::behind_tls_proxy).
    behind_tls_proxy: bool,
}

type IamResult<T = Vec<Element>> = Result<T, IamError>;

/// What operations work with.
struct Session {
    accounts: Arc<dyn AccountService>,
    caller: Arc<Caller>,
    permissions: Permissions,
    /// The caller, as the metadata service wants to know it for a new session.
    origin: SessionOrigin,
}

impl Iam {
    pub(crate) fn new(
        authenticator: Authenticator,
        limits: Limits,
        identity_keys: IdentityKeys,
        refusals: RefusalLog,
        region: Option<String>,
        behind_tls_proxy: bool,
    ) -> Self {
        Self {
            authenticator,
            limits,
            identity_keys,
            failed_proofs: FailedProofs::new(),
            refusals,
            region,
            behind_tls_proxy,
        }
    }

    /// The access keys, which S3 shares.
    pub(crate) fn authenticator(&self) -> &Authenticator {
        &self.authenticator
    }

    /// Where refused requests are noted, also those of S3.
    pub(crate) fn refusals(&self) -> &RefusalLog {
        &self.refusals
    }

    /// Answers one request, which gets this id.
    pub(crate) async fn handle(
        &self,
        api: Api,
        request: Request<RequestBody>,
        id: &str,
    ) -> HttpResponse {
        let (parts, body) = request.into_parts();
        let mut operation = String::new();
        let proven = OnceLock::new();
        let answered = self
            .answer((api, id), &parts, body, &mut operation, &proven)
            .await;
        let result = match &answered {
            Ok(_) => "done",
            Err(error) => error.code(),
        };
        tracing::info!(
            request = id,
            operation,
            result,
            "a request to {} was answered",
            api.service()
        );
        match answered {
            Ok(elements) => answer::response(api, &operation, &elements, id),
            Err(error) => {
                if let Some(origin) = proven.into_inner() {
                    // The trail has the session already, so this record must not be dropped.
                    let refused = RefusedRequest {
                        origin,
                        why: error.code().to_owned(),
                        ..RefusedRequest::default()
                    };
                    self.refusals.note_known(refused).await;
                } else if error.is_refusal() {
                    self.note_refusal(&parts, operation, id, &error);
                }
                error.response(api, id)
            }
        }
    }

    fn note_refusal(&self, parts: &Parts, operation: String, id: &str, error: &IamError) {
        let unproven = || RequestOrigin {
            request: id.to_owned(),
            operation,
            key: named_key(parts, &Query::default()).to_owned(),
            address: client_address(parts),
            ..RequestOrigin::default()
        };
        let origins = Origins::current();
        self.refusals.note(RefusedRequest {
            origin: origins.origin().cloned().unwrap_or_else(unproven),
            why: error.code().to_owned(),
            ..RefusedRequest::default()
        });
    }

    async fn answer(
        &self,
        (api, id): (Api, &str),
        parts: &Parts,
        body: RequestBody,
        operation: &mut String,
        proven: &OnceLock<RequestOrigin>,
    ) -> IamResult {
        if !parts.headers.contains_key(header::AUTHORIZATION) {
            return self
                .answer_unsigned(id, parts, body, operation, proven)
                .await;
        }
        let signed = signature::check(api, parts, body, &self.authenticator, &self.limits).await?;
        let mut form = Form::parse(parts.uri.query(), &signed.body)?;
        let session = Session {
            accounts: self.authenticator.accounts(),
            permissions: Permissions::new(self.head(api, parts), Arc::clone(&signed.caller)),
            origin: self.origin(&signed.caller)?,
            caller: signed.caller,
        };
        let action = form.action(api)?;
        let known = match api {
            Api::Iam => known_operation(&action),
            Api::Sts => sts::known_operation(&action),
        };
        // Only known names reach the log.
        *operation = known
            .ok_or_else(|| IamError::invalid_action(api, &action))?
            .to_owned();
        Origins::current().identify(|| RequestOrigin {
            request: id.to_owned(),
            operation: operation.clone(),
            address: client_address(parts),
            ..session.caller.origin()
        });
        match api {
            Api::Iam => session.run(&action, &mut form).await,
            Api::Sts => session.run_sts(&action, &mut form).await,
        }
    }

    /// Answers the operations that need no signature.
    async fn answer_unsigned(
        &self,
        id: &str,
        parts: &Parts,
        body: RequestBody,
        operation: &mut String,
        proven: &OnceLock<RequestOrigin>,
    ) -> IamResult {
        let body = signature::read(parts, body, &self.limits).await?;
        let form = &mut Form::parse(parts.uri.query(), &body)?;
        let action = form.action(Api::Sts)?;
        let origin = RequestOrigin {
            request: id.to_owned(),
            operation: action.clone(),
            address: client_address(parts),
            ..RequestOrigin::default()
        };
        let accounts = self.authenticator.accounts();
        let visit = &Visit {
            head: self.head(Api::Sts, parts),
            origin,
            accounts: &*accounts,
            failed_proofs: &self.failed_proofs,
            proven,
        };
        let answered = match &*action {
            "AssumeRoleWithWebIdentity" => {
                web_identity::assume_role(visit, form, &self.identity_keys).await
            }
            "AssumeRoleWithLDAPIdentity" => sign_in::with_ldap_identity(visit, form).await,
            "ListDirectories" => sign_in::list_directories(visit, form).await,
            "BeginLogin" => sign_in::begin_login(visit, form).await,
            "Login" => sign_in::login(visit, form).await,
            "RenewLogin" => sign_in::renew_login(visit, form).await,
            _ => {
                let text = "Request is missing Authentication Token";
                return Err(IamError::signature("MissingAuthenticationToken", text));
            }
        };
        // Only known names reach the log.
        *operation = action;
        answered
    }

    fn head(&self, api: Api, parts: &Parts) -> RequestHead {
        // AWS has one endpoint for IAM, in its first region.
        let region = self.region.as_deref().filter(|_| api == Api::Sts);
        let region = region.unwrap_or(DEFAULT_REGION);
        let is_encrypted = is_encrypted(parts, self.behind_tls_proxy);
        RequestHead::new(parts, region, is_encrypted)
    }

    fn origin(&self, caller: &Caller) -> IamResult<SessionOrigin> {
        let key = caller.key().to_owned();
        if caller.session().is_none() {
            return Ok(SessionOrigin::Key(key));
        }
        let token = self.authenticator.token(&key);
        let token = token.ok_or(S3Error::new(S3ErrorCode::SlowDown))?;
        Ok(SessionOrigin::Session { key, token })
    }
}

/// The address of the client, or of the proxy before the gateway.
fn client_address(parts: &Parts) -> String {
    let client = parts.extensions.get::<ClientConnection>();
    let address = client.and_then(|client| client.address);
    address.map_or_else(String::new, |address| address.to_string())
}

macro_rules! operations {
    ($($name:ident => $function:ident),* $(,)?) => {
        fn known_operation(action: &str) -> Option<&'static str> {
            [$(stringify!($name)),*].into_iter().find(|name| *name == action)
        }

        impl Session {
            async fn run(&self, action: &str, form: &mut Form) -> IamResult {
                match action {
                    $(stringify!($name) => self.$function(form).await,)*
                    _ => Err(IamError::invalid_action(Api::Iam, action)),
                }
            }
        }
    };
}

operations! {
    CreateUser => create_user,
    GetUser => get_user,
    ListUsers => list_users,
    DeleteUser => delete_user,
    ListUserTags => list_user_tags,
    GetLoginProfile => get_login_profile,
    DeleteLoginProfile => get_login_profile,
    ListMFADevices => list_mfa_devices,
    ListVirtualMFADevices => list_virtual_mfa_devices,
    ListSSHPublicKeys => list_ssh_public_keys,
    ListSigningCertificates => list_signing_certificates,
    ListServiceSpecificCredentials => list_service_specific_credentials,
    CreateAccessKey => create_access_key,
    ListAccessKeys => list_access_keys,
    GetAccessKeyLastUsed => get_access_key_last_used,
    UpdateAccessKey => update_access_key,
    DeleteAccessKey => delete_access_key,
    CreateGroup => create_group,
    GetGroup => get_group,
    ListGroups => list_groups,
    ListGroupsForUser => list_groups_for_user,
    DeleteGroup => delete_group,
    AddUserToGroup => add_user_to_group,
    RemoveUserFromGroup => remove_user_from_group,
    PutUserPolicy => put_user_policy,
    GetUserPolicy => get_user_policy,
    ListUserPolicies => list_user_policies,
    DeleteUserPolicy => delete_user_policy,
    PutGroupPolicy => put_group_policy,
    GetGroupPolicy => get_group_policy,
    ListGroupPolicies => list_group_policies,
    DeleteGroupPolicy => delete_group_policy,
    CreatePolicy => create_policy,
    GetPolicy => get_policy,
    ListPolicies => list_policies,
    DeletePolicy => delete_policy,
    CreatePolicyVersion => create_policy_version,
    GetPolicyVersion => get_policy_version,
    ListPolicyVersions => list_policy_versions,
    DeletePolicyVersion => delete_policy_version,
    AttachUserPolicy => attach_user_policy,
    DetachUserPolicy => detach_user_policy,
    ListAttachedUserPolicies => list_attached_user_policies,
    AttachGroupPolicy => attach_group_policy,
    DetachGroupPolicy => detach_group_policy,
    ListAttachedGroupPolicies => list_attached_group_policies,
    ListEntitiesForPolicy => list_entities_for_policy,
    CreateRole => create_role,
    GetRole => get_role,
    ListRoles => list_roles,
    UpdateRole => update_role,
    UpdateRoleDescription => update_role_description,
    UpdateAssumeRolePolicy => update_assume_role_policy,
    DeleteRole => delete_role,
    ListRoleTags => list_role_tags,
    ListInstanceProfilesForRole => list_instance_profiles_for_role,
    PutRolePolicy => put_role_policy,
    GetRolePolicy => get_role_policy,
    ListRolePolicies => list_role_policies,
    DeleteRolePolicy => delete_role_policy,
    AttachRolePolicy => attach_role_policy,
    DetachRolePolicy => detach_role_policy,
    ListAttachedRolePolicies => list_attached_role_policies,
    CreateOpenIDConnectProvider => create_provider,
    GetOpenIDConnectProvider => get_provider,
    ListOpenIDConnectProviders => list_providers,
    DeleteOpenIDConnectProvider => delete_provider,
    AddClientIDToOpenIDConnectProvider => add_client_id,
    RemoveClientIDFromOpenIDConnectProvider => remove_client_id,
    UpdateOpenIDConnectProviderThumbprint => update_thumbprints,
}

impl Session {
    /// The ARN of something in the caller's account, such as `user/alice`.
    fn arn(&self, what: &str, name: &str) -> String {
        let account = self.caller.account();
        format!("arn:aws:iam::{account}:{what}/{name}")
    }

    /// Checks that a policy of the caller allows an action on something in its account.
    fn allow(&self, action: &str, what: &str, name: &str) -> IamResult<()> {
        self.permissions.check(action, &self.arn(what, name), None)
    }

    /// Users of the caller's tenant, in the order of their names. The selected ones are among them.
    async fn users(&self, only: Selection) -> IamResult<Vec<User>> {
        let mut users = self.accounts.users(Some(only)).await?;
        users.retain(|user| user.tenant == self.caller.tenant());
        Ok(users)
    }

    /// A user of the caller's tenant.
    async fn user(&self, name: &str) -> IamResult<User> {
        let users = self.users(Selection::named(name)).await?;
        let found = users.into_iter().find(|user| user.name == name);
        found.ok_or_else(|| IamError::no_such("user"))
    }
}
