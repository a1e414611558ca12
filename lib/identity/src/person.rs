//! Somebody whom a directory knows.

use messages::roles::Claims;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// A person or a job, as a directory has just described it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Person {
    /// What the audit and operators call them. It is the directory's spelling, not what they typed. It is not empty,
    /// has at most [`MAX_PERSON_BYTES`](messages::directories::MAX_PERSON_BYTES), and no control character.
    pub name: String,
    /// Differs for a later account with the same name, and in LDAP after a new password. A login ends when it changes.
    pub stamp: String,
    /// All groups, nested ones too. Those of LDAP are in the form of [`normal_dn`](crate::ldap::normal_dn).
    pub groups: Vec<String>,
    /// All claims of the token. LDAP gives only `sub`, which is the name.
    pub claims: Map<String, Value>,
    /// The client id by which the token counts. `None` in LDAP.
    pub audience: Option<String>,
    /// When the token was issued, in seconds since 1970. `None` in LDAP.
    pub issued: Option<u64>,
}

impl Person {
    /// The values of a claim, as rules and conditions compare them.
    pub fn claim(&self, name: &str) -> Vec<String> {
        claim_values(&self.claims, name)
    }

    /// The claims that policies can ask for, as AWS gives them.
    pub fn policy_claims(&self, provider: &str) -> Claims {
        let of_key = |name: &str| match name {
            "aud" => self.audience.iter().cloned().collect(),
            // `aud` above is the authorized party, if the token has one.
            "oaud" => self.claim("aud"),
            "google/organization_number" => self.claim("/google/organization_number"),
            name => self.claim(name),
        };
        let values = policy::claim_names().map(|name| (name.to_owned(), of_key(name)));
        let mut values: BTreeMap<String, Vec<String>> = values.collect();
        values.retain(|_, values| !values.is_empty());
        let provider = provider.to_owned();
        Claims {
            provider,
            values,
            person: None,
        }
    }
}

/// The values of the claim with this name. A name that begins with `/` is a JSON pointer (RFC 6901).
pub(crate) fn claim_values(claims: &Map<String, Value>, name: &str) -> Vec<String> {
    let found = match name.strip_prefix('/') {
        None => claims.get(name),
        Some(path) => {
            let (first, rest) = path.split_at(path.find('/').unwrap_or(path.len()));
            let first = claims.get(&first.replace("~1", "/").replace("~0", "~"));
            first.and_then(|value| value.pointer(rest))
        }
    };
    found.map(texts_of).unwrap_or_default()
}

fn texts_of(claim: &Value) -> Vec<String> {
    match claim {
        Value::String(text) => vec![text.clone()],
        Value::Bool(_) | Value::Number(_) => vec![claim.to_string()],
        Value::Array(values) => values.iter().flat_map(texts_of).collect(),
        Value::Null | Value::Object(_) => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn person() -> Person {
        let claims = json!({
            "sub": "ann", "aud": ["store", "other"], "email": "ann@example.org", "groups": ["a", "b"], "level": 3,
            "kubernetes.io": {"namespace": "training"}, "https://example.org/unit": {"name": "x"},
        });
        Person {
            claims: claims.as_object().unwrap().clone(),
            audience: Some("store".to_owned()),
            ..Person::default()
        }
    }

    #[test]
    fn claims_are_found_by_name_or_pointer() {
        for (name, expected) in [
            ("sub", &["ann"][..]),
            ("groups", &["a", "b"]),
            ("level", &["3"]),
            ("/sub", &["ann"]),
            ("/kubernetes.io/namespace", &["training"]),
            ("/https:~1~1example.org~1unit/name", &["x"]),
            ("kubernetes.io", &[]),
            ("/missing/name", &[]),
        ] {
            assert_eq!(person().claim(name), expected, "{name}");
        }
    }

    /// A session gets the claims that are condition keys, under its own provider alone.
    #[test]
    fn policies_get_the_claims_that_aws_gives() {
        let claims = person().policy_claims("SSO.test:8443/realm");
        let names: Vec<_> = claims.values.keys().collect();
        assert_eq!(names, ["aud", "email", "oaud", "sub"]);
        assert_eq!(claims.of_key("sso.test:8443/realm:sub"), ["ann"]);
        assert_eq!(claims.of_key("sso.test:8443/realm:aud"), ["store"]);
        assert!(claims.of_key("sso.test:sub").is_empty());
    }
}
