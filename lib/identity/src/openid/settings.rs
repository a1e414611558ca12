//! Refuses the settings of a provider that cannot work, or that would have no effect.

use super::http::Object;
use super::keys::{self, is_bearer_token};
use crate::error::SettingsError;
use jsonwebtoken::jwk::JwkSet;
use messages::directories::{
    DirectorySecrets, KeySetPlace, LoginClient, OpenIdSettings, PublicDocument,
};
use serde::Deserialize;

/// Checks all but addresses, certificates and keys, which are checked when they are parsed.
pub(super) fn check(
    settings: &OpenIdSettings,
    secrets: &DirectorySecrets,
) -> Result<(), SettingsError> {
    require(
        !settings.audiences.is_empty() && settings.audiences.iter().all(|it| is_word(it)),
        "a provider needs one or more audiences: the ids of the clients whose tokens count",
    )?;
    require(
        is_word(&settings.name_claim) && is_word(&settings.groups_claim),
        "the claims for the name and the groups each need a name or a JSON pointer",
    )?;
    require(
        secrets.bind_password.is_none(),
        "a bind password is for LDAP; an OpenID Connect provider has none",
    )?;
    if let Some(secret) = &secrets.client_secret {
        require(
            settings.login.is_some(),
            "a client secret has no effect without a client for logins",
        )?;
        require(
            is_word(secret.expose()),
            "the client secret is empty, or has control characters or blanks at its ends",
        )?;
    }
    if let Some(token) = &secrets.keys_token {
        require(
            is_bearer_token(token.expose().trim()),
            "the token for the keys must be one word of ASCII",
        )?;
    }
    match &settings.login {
        Some(login) => check_login(login),
        None if matches!(settings.keys, KeySetPlace::Given(_)) => require(
            settings.authority.is_none() && secrets.keys_token.is_none(),
            "with given keys and no logins the provider is never asked, so an authority and a token have no effect",
        ),
        None => Ok(()),
    }
}

fn check_login(login: &LoginClient) -> Result<(), SettingsError> {
    require(is_word(&login.id), "the client for logins needs an id")?;
    // RFC 6749, 3.3.
    let is_scope = |scope: &String| is_bearer_token(scope) && !scope.contains(['"', '\\']);
    require(
        login.scopes.iter().all(is_scope),
        "each scope is one word of ASCII, such as offline_access",
    )
}

/// The keys in the settings. Operators and auditors can read them, so none may be secret.
pub(super) fn given_keys(document: &PublicDocument) -> Result<JwkSet, SettingsError> {
    #[derive(Deserialize)]
    struct Fields {
        keys: Vec<Object>,
    }
    let keys = keys::parse("the document with the keys", document.0.as_bytes());
    let keys = keys.map_err(|error| SettingsError(error.to_string()))?;
    let is_secret = |key: &Object| key.contains_key("d") || key.contains_key("k");
    let fields = serde_json::from_str::<Fields>(&document.0);
    require(
        fields.is_ok_and(|fields| !fields.keys.iter().any(is_secret)),
        "the given keys include a private or symmetric key; give only the public ones",
    )?;
    require(
        keys::has_public_key(&keys),
        "the given keys include no public key for RSA, ECDSA or EdDSA",
    )?;
    Ok(keys)
}

/// Blanks inside are allowed. At its ends they are a mistake that nobody would see.
pub(super) fn is_word(text: &str) -> bool {
    !text.is_empty() && text.trim() == text && !text.contains(char::is_control)
}

fn require(holds: bool, problem: &str) -> Result<(), SettingsError> {
    match holds {
        true => Ok(()),
        false => Err(SettingsError(problem.to_owned())),
    }
}
