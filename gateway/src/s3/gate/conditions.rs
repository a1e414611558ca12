//! The values of the `s3:` condition keys. They come from an access and from the signature of its request, never from
//! the request's URL. Nothing is computed until a policy asks.

use super::access::{Change, Scope};
use crate::auth::caller::account_id;
use crate::auth::global_keys::GlobalKeys;
use crate::auth::signature::version_4::CONTENT_SHA256;
use crate::auth::signature::{Signature, SignaturePlace, single_value};
use crate::s3::protocol::headers::{document_date, exact_timestamp, exact_wall_time};
use crate::s3::protocol::lock::{hold_name, mode_name};
use crate::s3::protocol::request::joined_header;
use crate::s3::protocol::version_headers::version_text;
use messages::metadata::Tags;
use policy::Context;
use sigv4::ALGORITHM;
use std::time::SystemTime;
use types::encryption::key_name;

/// Begins the keys for the tags that an object has.
pub(super) const EXISTING_TAGS: &str = "s3:existingobjecttag/";
/// Begin the keys that describe a [`Change`].
pub(super) const CHANGE_KEYS: [&str; 3] = ["s3:x-amz-", "s3:requestobjecttag", "s3:object-lock-"];
/// Begin AWS's keys that are named like a header.
const AWS_HEADER_KEYS: [&str; 10] = [
    "x-amz-acl",
    "x-amz-bucket-namespace",
    "x-amz-copy-source",
    "x-amz-grant-",
    "x-amz-metadata-directive",
    "x-amz-object-annotation-directive",
    "x-amz-object-ownership",
    "x-amz-server-side-encryption",
    "x-amz-storage-class",
    "x-amz-website-redirect-location",
];
const DAY_MS: u64 = 86_400_000;

/// What a decision knows about an upload.
pub(super) enum KnownUpload {
    Open {
        initiator: String,
        begun_with: Change,
    },
    /// It was completed or aborted, or never existed. An upload never opens again, so an access to it changes nothing.
    Ended,
}

/// The condition keys for one decision.
pub(super) struct Conditions<'c> {
    pub(super) global: GlobalKeys<'c>,
    pub(super) signature: Option<&'c Signature>,
    pub(super) scope: Scope<'c>,
    pub(super) change: &'c Change,
    /// The upload, if the access is about one and a policy asks for what it writes.
    pub(super) upload: Option<&'c KnownUpload>,
    /// The tags of the object, if a policy asks for them.
    pub(super) tags: Option<&'c Tags>,
}

impl Context for Conditions<'_> {
    fn values(&self, key: &str) -> Vec<String> {
        let Some(name) = key.strip_prefix("s3:") else {
            let of_bucket = self.change.values_of(key);
            return if of_bucket.is_empty() {
                self.global.values(key)
            } else {
                of_bucket
            };
        };
        if let Some(tag) = key.strip_prefix(EXISTING_TAGS) {
            return self
                .tags
                .map(|tags| tag_values(tags, tag))
                .unwrap_or_default();
        }
        if let Some(value) = self.of_scope(name).or_else(|| self.of_request(name)) {
            return vec![value];
        }
        let mut values = match (of_change(self.change, name), self.upload) {
            (values, Some(KnownUpload::Open { begun_with, .. })) if values.is_empty() => {
                of_change(begun_with, name)
            }
            (values, _) => values,
        };
        if name == "x-amz-server-side-encryption-aws-kms-key-id" {
            values.extend(self.spellings_of_key(&values));
        }
        values
    }

    /// A repeated completion must get the first answer. What its upload began with is gone by then, and the tags under
    /// its key are those of its own object.
    fn is_waived(&self, key: &str) -> bool {
        let describes_object = |name: &str| {
            let mut prefixes = CHANGE_KEYS.into_iter().chain([EXISTING_TAGS]);
            prefixes.any(|prefix| key.starts_with(prefix)) && self.of_request(name).is_none()
        };
        matches!(self.upload, Some(KnownUpload::Ended))
            && key.strip_prefix("s3:").is_some_and(describes_object)
    }
}

impl Conditions<'_> {
    /// A named key has several spellings. A policy means the key, whichever of them it and the client have chosen.
    fn spellings_of_key(&self, sent: &[String]) -> Vec<String> {
        let Some(name) = sent.first().and_then(|sent| key_name(sent)) else {
            return Vec::new();
        };
        let account = account_id(self.global.resource_tenant);
        let arn = format!("arn:aws:kms:{}:{account}", self.global.region);
        vec![
            name.to_owned(),
            format!("alias/{name}"),
            format!("{arn}:key/{name}"),
            format!("{arn}:alias/{name}"),
        ]
    }

    fn of_scope(&self, name: &str) -> Option<String> {
        match (name, self.scope) {
            ("prefix", Scope::Listing(listing)) => listing.prefix.clone(),
            ("delimiter", Scope::Listing(listing)) => listing.delimiter.clone(),
            ("max-keys", Scope::Listing(listing)) => Some(listing.max_keys?.to_string()),
            ("versionid", scope) => scope.version().map(version_text),
            ("resourceaccount", _) => Some(account_id(self.global.resource_tenant)),
            _ => None,
        }
    }

    fn of_request(&self, name: &str) -> Option<String> {
        let text = match name {
            "tlsversion" => self.global.connection?.tls_version?,
            CONTENT_SHA256 => match (single_value(self.global.headers, name), self.signature) {
                (
                    _,
                    Some(Signature {
                        place: SignaturePlace::Query,
                        scope: Some(_),
                    }),
                ) => "UNSIGNED-PAYLOAD",
                (sent, _) => sent?,
            },
            "signatureversion" => self.signature?.scope.as_ref().map_or("AWS", |_| ALGORITHM),
            "authtype" => match self.signature?.place {
                SignaturePlace::Header => "REST-HEADER",
                SignaturePlace::Query => "REST-QUERY-STRING",
                SignaturePlace::Form => "POST",
            },
            "signatureage" => {
                let signature = self
                    .signature
                    .filter(|it| it.place != SignaturePlace::Header)?;
                return Some(signature.scope.as_ref()?.age.as_millis().to_string());
            }
            // AWS has no such key, and a new policy cannot have it. A stored one gets the header of that name.
            _ if name.starts_with("x-amz-")
                && !AWS_HEADER_KEYS.iter().any(|known| name.starts_with(known)) =>
            {
                return joined_header(self.global.headers, name);
            }
            _ => return None,
        };
        Some(text.to_owned())
    }
}

fn of_change(change: &Change, name: &str) -> Vec<String> {
    if let Some(tag) = name.strip_prefix("requestobjecttag/") {
        return tag_values(&change.tags, tag);
    }
    let retention = change.lock.retention;
    let value = match name {
        "requestobjecttagkeys" => {
            return change.tags.0.iter().map(|(name, _)| name.clone()).collect();
        }
        "object-lock-mode" => retention.map(|it| mode_name(it.mode).to_owned()),
        "object-lock-retain-until-date" => {
            retention.map(|it| document_date(&exact_timestamp(it.until)))
        }
        // A part of a day counts as a day, so that a limit in days is never exceeded.
        "object-lock-remaining-retention-days" => retention.map(|it| {
            let now = exact_wall_time(&SystemTime::now().into());
            it.until
                .0
                .saturating_sub(now.0)
                .div_ceil(DAY_MS)
                .to_string()
        }),
        "object-lock-legal-hold" => change
            .lock
            .legal_hold
            .map(|hold| hold_name(hold).to_owned()),
        _ => return change.values_of(name),
    };
    value.into_iter().collect()
}

/// Policies give the name of a tag in lower case, so several tags can have it.
fn tag_values(tags: &Tags, name: &str) -> Vec<String> {
    let named = tags
        .0
        .iter()
        .filter(|(known, _)| known.to_lowercase() == name);
    named.map(|(_, value)| value.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::super::access::{Listing, Object, OpenUpload};
    use super::*;
    use crate::auth::caller::Requester;
    use crate::auth::signature::SignatureScope;
    use crate::s3::protocol::request::object_key;
    use http::HeaderMap;
    use messages::metadata::{ObjectVersion, Retention, RetentionMode, WallTime};
    use std::time::Duration;
    use types::TenantId;

    /// A policy reads from an access what AWS documents for each key, and nothing where the access says nothing.
    /// Method: a table of keys for a listing, a version, and a part of an upload that was begun with tags and a lock.
    #[test]
    fn keys_describe_the_access() {
        let key = || object_key("k".into()).expect("a key");
        let listing = Listing {
            prefix: Some("a/b".into()),
            delimiter: None,
            max_keys: Some(7),
        };
        let object = Object {
            key: key(),
            version: Some(ObjectVersion::Null),
        };
        let upload = OpenUpload {
            key: key(),
            id: None,
        };
        let now = exact_wall_time(&SystemTime::now().into());
        let retention = Retention {
            mode: RetentionMode::Compliance,
            until: WallTime(now.0 + 10 * DAY_MS + 60_000),
        };
        let mut begun_with = Change::default();
        begun_with.tags = Tags(vec![("Team".into(), "a b".into())]);
        begun_with.lock.retention = Some(retention);
        let open = KnownUpload::Open {
            initiator: "someone".into(),
            begun_with: begun_with
                .with("x-amz-acl", Some("private"))
                .creating(false),
        };
        let (change, tags) = (
            Change::default().creating(true),
            Tags(vec![("Class".into(), "open".into())]),
        );
        let scope = SignatureScope {
            region: "here".into(),
            age: Duration::from_secs(2),
        };
        let signature = Signature {
            place: SignaturePlace::Query,
            scope: Some(scope),
        };
        let headers = HeaderMap::new();
        let values = |scope, key| {
            let global = GlobalKeys {
                requester: &Requester::Anonymous,
                connection: None,
                headers: &headers,
                region: "here",
                resource_tenant: TenantId::new(7),
            };
            let conditions = Conditions {
                global,
                signature: Some(&signature),
                scope,
                change: &change,
                upload: matches!(scope, Scope::Upload(_)).then_some(&open),
                tags: matches!(scope, Scope::Object(_)).then_some(&tags),
            };
            conditions.values(key).join(",")
        };
        for (key, expected) in [
            ("s3:prefix", ["a/b", "", ""]),
            ("s3:max-keys", ["7", "", ""]),
            ("s3:delimiter", [""; 3]),
            ("s3:versionid", ["", "null", ""]),
            ("s3:existingobjecttag/class", ["", "open", ""]),
            ("s3:requestobjecttag/team", ["", "", "a b"]),
            ("s3:requestobjecttagkeys", ["", "", "Team"]),
            ("s3:x-amz-acl", ["", "", "private"]),
            ("s3:object-lock-mode", ["", "", "COMPLIANCE"]),
            ("s3:object-lock-remaining-retention-days", ["", "", "11"]),
            ("s3:object-lock-legal-hold", [""; 3]),
            ("s3:objectcreationoperation", ["true"; 3]),
            ("s3:resourceaccount", ["000000000007"; 3]),
            ("s3:authtype", ["REST-QUERY-STRING"; 3]),
            ("s3:signatureage", ["2000"; 3]),
            ("s3:x-amz-content-sha256", ["UNSIGNED-PAYLOAD"; 3]),
            ("s3:tlsversion", [""; 3]),
            ("aws:requestedregion", ["here"; 3]),
        ] {
            let scopes = [
                Scope::Listing(&listing),
                Scope::Object(&object),
                Scope::Upload(&upload),
            ];
            assert_eq!(scopes.map(|scope| values(scope, key)), expected, "{key}");
        }
    }
}
