//! Verifies tokens of identity providers (JSON Web Tokens).

use super::http::Object;
use super::keys::Keys;
use crate::error::IdentityError;
use crate::person::Person;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Validation, dangerous, decode, decode_header};
use messages::sign_in::SignInRefusal::{ExpiredToken, InvalidToken};
use serde::Deserialize;
use serde_json::Value;
use std::time::Duration;

/// How far the clock of a provider may differ from ours.
pub const CLOCK_SKEW: Duration = Duration::from_secs(60);
/// The longest token, as on AWS.
const MAX_TOKEN_BYTES: usize = 20_000;

/// Whom a provider knows, as its token says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedToken {
    /// The provider.
    pub issuer: String,
    pub subject: String,
    pub(super) audiences: Vec<String>,
    /// The client that the token was issued to, if the token says so.
    pub(super) client: Option<String>,
    pub(super) claims: Object,
}

/// The claims whose types every token has to keep.
#[derive(Deserialize)]
struct Registered {
    iss: String,
    sub: String,
    aud: OneOrMore,
    azp: Option<String>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum OneOrMore {
    One(String),
    More(Vec<String>),
}

impl VerifiedToken {
    /// The client ids that the token is for. AWS compares the authorized party, if the token has one.
    pub fn clients(&self) -> Vec<&str> {
        match &self.client {
            Some(client) => vec![client],
            None => self.audiences.iter().map(String::as_str).collect(),
        }
    }

    /// Its subject as a person without groups. `audience` is the one of [`clients`](Self::clients) that counts. Unlike
    /// the name from a directory, the subject can be any text.
    pub fn into_person(self, audience: String) -> Person {
        Person {
            issued: self.issued().map(|issued| issued.as_secs()),
            name: self.subject.clone(),
            stamp: self.subject,
            groups: Vec::new(),
            claims: self.claims,
            audience: Some(audience),
        }
    }

    /// When it was issued, since 1970.
    pub(super) fn issued(&self) -> Option<Duration> {
        Duration::try_from_secs_f64(self.claims.get("iat")?.as_f64()?).ok()
    }
}

/// The issuer that a token names. Nothing is verified, so it only says whom to ask. `None`: the token is malformed.
pub fn claimed_issuer(token: &str) -> Option<String> {
    let claimed = dangerous::insecure_decode_claims::<Registered>(bounded(token)?);
    claimed.ok().map(|claimed| claimed.iss)
}

/// Verifies a token's issuer, its signature, and `exp` and `nbf`. `pause` is that of [`Keys::find`].
pub(super) async fn verify(
    token: &str,
    issuer: &str,
    keys: &Keys,
    pause: Duration,
) -> Result<VerifiedToken, IdentityError> {
    let token = bounded(token).ok_or(InvalidToken)?;
    let header = decode_header(token).map_err(|_| InvalidToken)?;
    // Another issuer's token is no reason to read keys. What counts is read again after the signature was checked.
    if claimed_issuer(token).as_deref() != Some(issuer) {
        return Err(InvalidToken.into());
    }
    let key = keys.find(header.kid.as_deref(), pause).await?;
    let key = key.ok_or(InvalidToken)?;
    // The key decides on the kind of signature, and not the token.
    let mut validation = Validation::new_for_family(key.family());
    validation.set_issuer(&[issuer]);
    validation.set_required_spec_claims(&["exp", "iss", "sub", "aud"]);
    validation.leeway = CLOCK_SKEW.as_secs();
    validation.validate_nbf = true;
    // The caller compares the audiences.
    validation.validate_aud = false;
    let claims = match decode::<Object>(token, &key, &validation) {
        Ok(verified) => verified.claims,
        Err(error) if matches!(error.kind(), ErrorKind::ExpiredSignature) => {
            return Err(ExpiredToken.into());
        }
        Err(_) => return Err(InvalidToken.into()),
    };
    let registered = serde_json::from_value::<Registered>(Value::Object(claims.clone()));
    let registered = registered.map_err(|_| InvalidToken)?;
    Ok(VerifiedToken {
        issuer: registered.iss,
        subject: registered.sub,
        audiences: match registered.aud {
            OneOrMore::One(audience) => vec![audience],
            OneOrMore::More(audiences) => audiences,
        },
        client: registered.azp,
        claims,
    })
}

/// Clients send a token's file as it is, with the newline at its end.
fn bounded(token: &str) -> Option<&str> {
    Some(token.trim()).filter(|token| token.len() <= MAX_TOKEN_BYTES)
}
