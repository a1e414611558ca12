//! The values of the global condition keys, which begin with `aws:` and are the same for S3, IAM and STS; and of the
//! claims that a session carries.
//!
//! Each has the value that AWS would give, or is absent where AWS's would be. No service of AWS makes requests here, and
//! nobody signs in with MFA. Nothing is computed until a policy asks.

use crate::auth::caller::{CallerSession, Requester, account_id};
use crate::http::client_source::ClientConnection;
use crate::iso_date::iso_date;
use http::{HeaderMap, HeaderName, header};
use messages::roles::Claims;
use policy::{ANONYMOUS, Context, Principal};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use types::TenantId;

/// The global keys of one request. Every other key is absent.
#[derive(Clone, Copy)]
pub(crate) struct GlobalKeys<'r> {
    pub(crate) requester: &'r Requester,
    pub(crate) connection: Option<ClientConnection>,
    pub(crate) headers: &'r HeaderMap,
    /// The region of the gateway.
    pub(crate) region: &'r str,
    /// The tenant of the bucket, user or role that the request is about.
    pub(crate) resource_tenant: TenantId,
}

impl Context for GlobalKeys<'_> {
    fn values(&self, key: &str) -> Vec<String> {
        match self.claims() {
            Some(claims) if !key.starts_with("aws:") => claims.of_key(key).to_vec(),
            _ => self.value(key).into_iter().collect(),
        }
    }
}

/// The ARN of the identity provider or directory that has given these claims.
pub(crate) fn provider_arn(account: &str, claims: &Claims) -> String {
    format!("arn:aws:iam::{account}:oidc-provider/{}", claims.provider)
}

impl GlobalKeys<'_> {
    fn value(&self, key: &str) -> Option<String> {
        match key {
            "aws:currenttime" => Some(iso_date(SystemTime::now())),
            "aws:epochtime" => Some(UNIX_EPOCH.elapsed().ok()?.as_secs().to_string()),
            "aws:requestedregion" => Some(self.region.to_owned()),
            "aws:resourceaccount" => Some(account_id(self.resource_tenant)),
            "aws:sourceip" => Some(self.connection?.address?.to_canonical().to_string()),
            "aws:securetransport" => Some(self.connection?.is_secure.to_string()),
            "aws:useragent" => self.header(&header::USER_AGENT),
            "aws:referer" => self.header(&header::REFERER),
            "aws:viaawsservice" | "aws:viaawsmcpservice" => Some(false.to_string()),
            "aws:multifactorauthpresent" => self.session().map(|_| false.to_string()),
            "aws:tokenissuetime" => {
                let issued = Duration::from_millis(self.session()?.issued.0);
                Some(iso_date(UNIX_EPOCH + issued))
            }
            _ => self.value_of_principal(key),
        }
    }

    fn value_of_principal(&self, key: &str) -> Option<String> {
        let (account, name, id, session) = match self.requester.principal() {
            Principal::User { account, name, id } => (account, name, id, None),
            Principal::Role {
                account,
                name,
                id,
                session,
            } => (account, name, id, Some(session)),
            Principal::Anonymous | Principal::Federated { .. } => {
                return match key {
                    "aws:principaltype" => Some("Anonymous".to_owned()),
                    "aws:principalaccount" | "aws:userid" => Some(ANONYMOUS.to_owned()),
                    _ => None,
                };
            }
        };
        Some(match (key, session) {
            ("aws:federatedprovider", _) => provider_arn(account, self.claims()?),
            ("aws:principalaccount", _) => account.to_owned(),
            ("aws:principalisawsservice", _) => false.to_string(),
            ("aws:principalarn", None) => format!("arn:aws:iam::{account}:user/{name}"),
            ("aws:principalarn", Some(_)) => format!("arn:aws:iam::{account}:role/{name}"),
            ("aws:principaltype", None) => "User".to_owned(),
            ("aws:principaltype", Some(_)) => "AssumedRole".to_owned(),
            ("aws:userid", None) => id.to_owned(),
            ("aws:userid", Some(session)) => format!("{id}:{session}"),
            ("aws:username", None) => name.to_owned(),
            _ => return None,
        })
    }

    fn claims(&self) -> Option<&Claims> {
        self.session()?.claims.as_ref()
    }

    /// The session, if the request is signed with temporary credentials.
    fn session(&self) -> Option<&CallerSession> {
        match self.requester {
            Requester::User(caller) => caller.session(),
            Requester::Anonymous => None,
        }
    }

    /// The values of a header, joined by commas.
    fn header(&self, name: &HeaderName) -> Option<String> {
        let values = self.headers.get_all(name).iter();
        let texts: Vec<_> = values
            .map(|value| String::from_utf8_lossy(value.as_bytes()))
            .collect();
        (!texts.is_empty()).then(|| texts.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::caller::Caller;
    use crate::auth::caller::tests::credential;
    use http::HeaderValue;
    use messages::accounts::AccessKeyState;
    use messages::metadata::WallTime;
    use messages::roles::SessionCredential;
    use std::sync::Arc;

    /// Each kind of caller has the values that AWS documents, and lacks the keys that it lacks there.
    /// Method: a table of keys for a user, a user's session, a role's session, and a request without a signature.
    #[test]
    fn keys_have_the_values_of_aws() {
        let credential = credential("key", AccessKeyState::Active);
        let session = |role_session: Option<&str>| {
            Caller::from_session(&SessionCredential {
                credential: credential.clone(),
                role_session: role_session.map(str::to_owned),
                via: None,
                claims: None,
                directory: None,
                source_key: None,
                policy: None,
                issued: WallTime(1000),
                expires: WallTime(2000),
            })
        };
        let callers = [
            Caller::from_credential(&credential),
            session(None),
            session(Some("job")),
            None,
        ];
        let requesters = callers.map(|caller| {
            caller
                .map(Arc::new)
                .map_or(Requester::Anonymous, Requester::User)
        });
        let headers =
            HeaderMap::from_iter([(header::USER_AGENT, HeaderValue::from_static("tool/1"))]);
        let (account, user) = ("000000000001", "arn:aws:iam::000000000001:user/name");
        let (role, issued) = (&*user.replace("user", "role"), "1970-01-01T00:00:01.000Z");
        for (key, expected) in [
            ("aws:sourceip", ["10.0.0.1"; 4]),
            ("aws:securetransport", ["true"; 4]),
            ("aws:useragent", ["tool/1"; 4]),
            ("aws:referer", [""; 4]),
            ("aws:requestedregion", ["north"; 4]),
            ("aws:resourceaccount", ["000000000007"; 4]),
            ("aws:viaawsservice", ["false"; 4]),
            ("aws:principalisawsservice", ["false", "false", "false", ""]),
            ("aws:multifactorauthpresent", ["", "false", "false", ""]),
            ("aws:tokenissuetime", ["", issued, issued, ""]),
            (
                "aws:principalaccount",
                [account, account, account, "anonymous"],
            ),
            ("aws:principalarn", [user, user, role, ""]),
            (
                "aws:principaltype",
                ["User", "User", "AssumedRole", "Anonymous"],
            ),
            ("aws:userid", ["user", "user", "user:job", "anonymous"]),
            ("aws:username", ["name", "name", "", ""]),
            ("aws:multifactorauthage", [""; 4]),
            ("aws:sourcevpc", [""; 4]),
        ] {
            let found = requesters.each_ref().map(|requester| {
                let keys = GlobalKeys {
                    requester,
                    connection: Some(ClientConnection {
                        address: "::ffff:10.0.0.1".parse().ok(),
                        is_secure: true,
                        tls_version: Some("1.3"),
                    }),
                    headers: &headers,
                    region: "north",
                    resource_tenant: TenantId::new(7),
                };
                keys.values(key)
            });
            let expected =
                expected.map(|text| Vec::from_iter((!text.is_empty()).then(|| text.to_owned())));
            assert_eq!(found, expected, "{key}");
        }
    }
}
