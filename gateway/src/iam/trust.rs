//! Whether the trust policy of a role admits somebody whom an identity provider or a directory knows.

use super::IamResult;
use super::access::RequestHead;
use super::answer::IamError;
use super::sts::read_trust;
use crate::auth::caller::{Requester, account_id};
use crate::auth::global_keys::{GlobalKeys, provider_arn};
use messages::AccountService;
use messages::roles::{Claims, Role};
use policy::{Context, Decision, Principal, Request};
use types::TenantId;

/// A request for a session, by an identity whose proof was verified.
pub(super) struct Assumption<'a> {
    pub(super) head: &'a RequestHead,
    pub(super) claims: &'a Claims,
    /// The name of the session.
    pub(super) session: &'a str,
    /// Whether a token lists the roles that it may assume.
    pub(super) is_role_listed: bool,
}

impl Assumption<'_> {
    /// The role with this name, if it belongs to this tenant and trusts the identity.
    pub(super) async fn trusting_role(
        &self,
        accounts: &dyn AccountService,
        tenant: TenantId,
        name: &str,
    ) -> IamResult<Role> {
        let found = accounts.roles(Some(name.to_owned()), None).await?;
        let mut found = found.into_iter();
        let role = found.find(|role| role.tenant == tenant && self.is_trusted_by(role));
        role.ok_or_else(denied)
    }

    fn is_trusted_by(&self, role: &Role) -> bool {
        let account = account_id(role.tenant);
        let provider = provider_arn(&account, self.claims);
        let context = IdentityConditions {
            shared: self.head.keys(&Requester::Anonymous, role.tenant),
            provider_arn: &provider,
            assumption: self,
        };
        let request = Request {
            principal: Principal::Federated {
                provider: &provider,
            },
            action: "sts:AssumeRoleWithWebIdentity",
            resource: &format!("arn:aws:iam::{account}:role/{}", role.name),
            context: &context,
        };
        let trust = role.trust.as_deref().and_then(read_trust);
        trust.is_some_and(|trust| trust.decide(&request) == Decision::Allow)
    }
}

pub(super) fn denied() -> IamError {
    IamError::denied("Not authorized to perform sts:AssumeRoleWithWebIdentity")
}

/// The condition keys of an identity. `PROVIDER:NAME` is its claim with that name.
struct IdentityConditions<'c> {
    shared: GlobalKeys<'c>,
    provider_arn: &'c str,
    assumption: &'c Assumption<'c>,
}

impl Context for IdentityConditions<'_> {
    fn values(&self, key: &str) -> Vec<String> {
        match key {
            "aws:federatedprovider" => vec![self.provider_arn.to_owned()],
            "sts:rolesessionname" => vec![self.assumption.session.to_owned()],
            "sts:roleauthorizedbyidp" => vec![self.assumption.is_role_listed.to_string()],
            // The request is not signed, but it is not anonymous either.
            "aws:principalaccount" | "aws:userid" => Vec::new(),
            _ if key.starts_with("aws:") => self.shared.values(key),
            _ => self.assumption.claims.of_key(key).to_vec(),
        }
    }
}
