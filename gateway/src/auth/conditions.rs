//! The condition keys of policies, filled from a request.
//!
//! [`RequestFacts`] keeps what conditions can ask for, because operations get only the parsed input of a request.
//! Nothing is computed until a policy asks.

use crate::auth::caller::{Requester, account_id};
use crate::http::listener::ClientConnection;
use crate::iso_date::iso_date;
use crate::query::{percent_decode, query_parameters};
use http::request::Parts;
use http::{HeaderName, HeaderValue, Uri, header};
use policy::{Context, Principal};
use std::net::IpAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use types::TenantId;
use types::wire::metadata::Tags;

/// Headers that no condition can ask for: user metadata, and secrets of clients.
const OMITTED_HEADERS: [&str; 3] = [
    "x-amz-meta-",
    "x-amz-server-side-encryption-customer-key",
    "x-amz-security-token",
];

/// What conditions can ask about a request. An extension of it.
pub(crate) struct RequestFacts {
    connection: Option<ClientConnection>,
    uri: Uri,
    headers: Vec<(HeaderName, HeaderValue)>,
}

impl RequestFacts {
    /// Keeps what conditions can ask for. The headers share their bytes with the request.
    pub(crate) fn of(parts: &Parts) -> Self {
        let is_wanted = |name: &HeaderName| {
            let text = name.as_str();
            (text.starts_with("x-amz-") || [header::USER_AGENT, header::REFERER].contains(name))
                && !OMITTED_HEADERS
                    .iter()
                    .any(|omitted| text.starts_with(omitted))
        };
        let headers = parts.headers.iter().filter(|(name, _)| is_wanted(name));
        Self {
            connection: parts.extensions.get().copied(),
            uri: parts.uri.clone(),
            headers: headers
                .map(|(name, value)| (name.clone(), value.clone()))
                .collect(),
        }
    }

    /// The address of the client, or of the proxy before the gateway.
    pub(crate) fn client_address(&self) -> Option<IpAddr> {
        self.connection?.address
    }

    /// The values of a header, or that of the query parameter to which a presigned URL has moved it.
    pub(crate) fn header(&self, name: &str) -> Option<String> {
        let sent = self.headers.iter().filter(|(known, _)| *known == name);
        let text =
            |(_, value): &(_, HeaderValue)| String::from_utf8_lossy(value.as_bytes()).into_owned();
        let values: Vec<String> = sent.map(text).collect();
        match values.is_empty() {
            true => self.parameter(|known| known.eq_ignore_ascii_case(name)),
            false => Some(values.join(",")),
        }
    }

    /// Whether a header, or a query parameter to which one was moved, has a name that begins so.
    pub(crate) fn has_any_beginning_with(&self, prefixes: &[&str]) -> bool {
        let begins = |name: &str| prefixes.iter().any(|prefix| name.starts_with(prefix));
        self.headers.iter().any(|(name, _)| begins(name.as_str()))
            || self
                .parameter(|name| begins(&name.to_ascii_lowercase()))
                .is_some()
    }

    /// The value of a query parameter.
    pub(crate) fn parameter_named(&self, name: &str) -> Option<String> {
        self.parameter(|known| known == name)
    }

    fn parameter(&self, is_it: impl Fn(&str) -> bool) -> Option<String> {
        let query = self.uri.query()?;
        let found = query_parameters(query).find(|(name, _)| is_it(name));
        found.map(|(_, value)| percent_decode(value))
    }

    /// The version of the object that the request names, or that of the source if `is_source`.
    pub(crate) fn version(&self, is_source: bool) -> Option<String> {
        let source = self.header("x-amz-copy-source").filter(|_| is_source);
        match source {
            Some(source) => {
                let (_, version) = source.split_once("?versionId=")?;
                Some(percent_decode(version))
            }
            None => self.parameter_named("versionId"),
        }
    }

    /// The tags of the object that the request writes.
    fn new_tags(&self) -> Vec<(String, String)> {
        let tags = self.header("x-amz-tagging").unwrap_or_default();
        let decode = |text: &str| percent_decode(&text.replace('+', " "));
        let pairs = tags.split('&').filter(|pair| !pair.is_empty());
        let split = |pair: &str| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            (decode(name), decode(value))
        };
        pairs.map(split).collect()
    }
}

/// The condition keys for one decision.
pub(crate) struct Conditions<'c> {
    pub(crate) facts: Option<&'c RequestFacts>,
    pub(crate) requester: &'c Requester,
    /// The tenant of the bucket.
    pub(crate) tenant: TenantId,
    /// Whether the action is about an object.
    pub(crate) has_key: bool,
    /// The object that a listing would have to show, so that the caller may learn that it does not exist. S3 takes its
    /// key for the prefix of that listing.
    pub(crate) listed: Option<&'c str>,
    /// The version that the request names.
    pub(crate) version: Option<&'c str>,
    /// The tags of the object, if a policy asks for them.
    pub(crate) tags: Option<&'c Tags>,
    /// The tags that the request sets by a document.
    pub(crate) new_tags: Option<&'c Tags>,
}

impl Context for Conditions<'_> {
    fn values(&self, key: &str) -> Vec<String> {
        if key == "s3:requestobjecttagkeys" {
            return self.new_tags().into_iter().map(|(name, _)| name).collect();
        }
        self.value(key).into_iter().collect()
    }
}

impl Conditions<'_> {
    fn value(&self, key: &str) -> Option<String> {
        match key {
            "aws:currenttime" => return Some(iso_date(SystemTime::now())),
            "aws:epochtime" => return Some(seconds_since_1970().to_string()),
            "s3:resourceaccount" | "aws:resourceaccount" => return Some(account_id(self.tenant)),
            _ => {}
        }
        if let Some(name) = key.strip_prefix("s3:existingobjecttag/") {
            return value_of(&self.tags?.0, name);
        }
        if let Some(value) = self.value_of_principal(key) {
            return Some(value);
        }
        let facts = self.facts?;
        if let Some(name) = key.strip_prefix("s3:requestobjecttag/") {
            return value_of(&self.new_tags(), name);
        }
        match key {
            "aws:sourceip" => Some(facts.connection?.address?.to_string()),
            "aws:securetransport" => Some(facts.connection?.is_secure.to_string()),
            "s3:tlsversion" => facts.connection?.tls_version.map(str::to_owned),
            "aws:useragent" => facts.header("user-agent"),
            "aws:referer" => facts.header("referer"),
            "s3:prefix" if self.listed.is_some() => self.listed.map(str::to_owned),
            "s3:prefix" | "s3:delimiter" | "s3:max-keys" if !self.has_key => {
                facts.parameter_named(&key["s3:".len()..])
            }
            "s3:versionid" => self.version.map(str::to_owned),
            "s3:x-amz-copy-source" => facts.header("x-amz-copy-source").map(|source| {
                let source = source.split('?').next().unwrap_or_default();
                percent_decode(source.strip_prefix('/').unwrap_or(source))
            }),
            _ if key.starts_with("s3:x-amz-") => facts.header(&key["s3:".len()..]),
            _ => None,
        }
    }

    /// The tags that the request sets.
    fn new_tags(&self) -> Vec<(String, String)> {
        match self.new_tags {
            Some(tags) => tags.0.clone(),
            None => self.facts.map(RequestFacts::new_tags).unwrap_or_default(),
        }
    }

    fn value_of_principal(&self, key: &str) -> Option<String> {
        let (kind, what, account, name, id, role_session) = match self.requester.principal() {
            Principal::User { account, name, id } => ("User", "user", account, name, id, None),
            Principal::Role {
                account,
                name,
                id,
                session,
            } => ("AssumedRole", "role", account, name, id, Some(session)),
            Principal::Anonymous | Principal::Federated { .. } => {
                return (key == "aws:principaltype").then(|| "Anonymous".to_owned());
            }
        };
        let text = match key {
            "aws:username" if role_session.is_some() => return None,
            "aws:username" => name,
            "aws:userid" => {
                let session = role_session.map(|session| format!(":{session}"));
                return Some(format!("{id}{}", session.unwrap_or_default()));
            }
            "aws:principalaccount" => account,
            "aws:principaltype" => kind,
            "aws:principalarn" => return Some(format!("arn:aws:iam::{account}:{what}/{name}")),
            "aws:tokenissuetime" => {
                let Requester::User(caller) = self.requester else {
                    return None;
                };
                let issued = Duration::from_millis(caller.session()?.issued.0);
                return Some(iso_date(UNIX_EPOCH + issued));
            }
            "s3:signatureversion" => "AWS4-HMAC-SHA256",
            "s3:authtype" => {
                let facts = self.facts?;
                match facts.parameter_named("X-Amz-Signature") {
                    Some(_) => "REST-QUERY-STRING",
                    None => "REST-HEADER",
                }
            }
            _ => return None,
        };
        Some(text.to_owned())
    }
}

/// The value of a tag. Policies give its name in lower case.
fn value_of(tags: &[(String, String)], name: &str) -> Option<String> {
    let mut tags = tags.iter();
    let found = tags.find(|(known, _)| known.to_lowercase() == name);
    found.map(|(_, value)| value.clone())
}

fn seconds_since_1970() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.map_or(0, |now| now.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::caller::Caller;
    use crate::auth::caller::tests::credential;
    use http::Request;
    use std::sync::Arc;
    use types::wire::accounts::AccessKeyState;

    /// A policy reads from a request what AWS documents for each key, and nothing where the request says nothing.
    /// Method: a table of keys for a request of a user, and for one without a signature.
    #[test]
    fn keys_describe_the_request() {
        let request = Request::get("/b?prefix=a%2Fb&max-keys=7&versionId=null&X-Amz-Acl=private")
            .header("user-agent", "tool/1")
            .header("x-amz-copy-source", "/from/a%20b?versionId=7")
            .header("x-amz-tagging", "Team=a+b&x=%26")
            .header("x-amz-server-side-encryption", "AES256")
            .header("x-amz-server-side-encryption-customer-key", "secret")
            .extension(ClientConnection {
                address: Some([127, 0, 0, 1].into()),
                is_secure: false,
                tls_version: None,
            })
            .body(())
            .expect("a request");
        let facts = RequestFacts::of(&request.into_parts().0);
        let credential = credential("key", AccessKeyState::Active);
        let caller = Caller::from_credential(&credential).expect("active");
        let user = Requester::User(Arc::new(caller));
        let tags = Tags(vec![("Class".into(), "open".into())]);
        let conditions = |requester| Conditions {
            facts: Some(&facts),
            requester,
            tenant: TenantId::new(7),
            has_key: false,
            listed: None,
            version: Some("null"),
            tags: Some(&tags),
            new_tags: None,
        };
        let (signed, unsigned) = (conditions(&user), conditions(&Requester::Anonymous));
        let one = |text: &str| vec![text.to_owned()];
        for (key, expected) in [
            ("aws:sourceip", one("127.0.0.1")),
            ("aws:securetransport", one("false")),
            ("aws:useragent", one("tool/1")),
            ("aws:referer", Vec::new()),
            ("s3:prefix", one("a/b")),
            ("s3:max-keys", one("7")),
            ("s3:delimiter", Vec::new()),
            ("s3:versionid", one("null")),
            ("s3:x-amz-acl", one("private")),
            ("s3:x-amz-copy-source", one("from/a b")),
            ("s3:x-amz-server-side-encryption", one("AES256")),
            ("s3:x-amz-server-side-encryption-customer-key", Vec::new()),
            ("s3:requestobjecttag/team", one("a b")),
            ("s3:requestobjecttag/y", Vec::new()),
            ("s3:requestobjecttagkeys", vec!["Team".into(), "x".into()]),
            ("s3:existingobjecttag/class", one("open")),
            ("s3:resourceaccount", one("000000000007")),
            ("s3:unheard-of", Vec::new()),
        ] {
            assert_eq!(signed.values(key), expected, "{key}");
            assert_eq!(unsigned.values(key), expected, "{key}, unsigned");
        }
        for (key, named, anonymous) in [
            ("aws:username", one("name"), Vec::new()),
            ("aws:userid", one("user"), Vec::new()),
            ("aws:principaltype", one("User"), one("Anonymous")),
            (
                "aws:principalarn",
                one("arn:aws:iam::000000000001:user/name"),
                Vec::new(),
            ),
            ("s3:authtype", one("REST-HEADER"), Vec::new()),
        ] {
            assert_eq!(signed.values(key), named, "{key}");
            assert_eq!(unsigned.values(key), anonymous, "{key}, unsigned");
        }
        assert_eq!(facts.version(true).as_deref(), Some("7"));
        assert_eq!(facts.version(false).as_deref(), Some("null"));
        let date = &signed.values("aws:currenttime")[0];
        assert!(date.contains('T') && date.ends_with('Z'), "{date}");
    }
}
