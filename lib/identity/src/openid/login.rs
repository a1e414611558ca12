//! Logins: a person confirms a code in a browser, and the provider is asked again at each renewal.
//!
//! ```text
//! begin_login --> device code --finish_login--> person, refresh token --renew--> person, refresh token
//! ```
//!
//! A person is described only by what the provider has said during the call. That is the ID token. Keycloak, Entra and
//! dex send a new one at each renewal; glewlwyd sends none, and the standard allows that. If there is none, or it is too
//! old or lacks the name or the groups, the userinfo endpoint is asked too.

use super::cached::PAUSE;
use super::http::{Object, text};
use super::oauth::{MAX_CODE_BYTES, OAuthClient};
use super::provider::{OpenIdProvider, audience_of, now, remove_unverified_email};
use super::token;
use crate::error::IdentityError::{self, Refused, Unreachable};
use crate::person::Person;
use messages::sign_in::SignInRefusal::{
    self, ExpiredToken, InvalidToken, LoginEnded, NoSuchDirectory, TooFast,
};
use messages::sign_in::{DeviceLogin, MAX_TICKET_BYTES};
use std::time::Duration;
use std::{fmt, slice};

const DEVICE_GRANT: &str = "urn:ietf:params:oauth:grant-type:device_code";
/// The longest refresh token. A ticket is in base64, and has other fields.
const MAX_REFRESH_TOKEN_BYTES: usize = MAX_TICKET_BYTES / 2;

pub struct Login {
    pub person: Person,
    /// For the next renewal. `None`: the provider does not renew.
    pub refresh_token: Option<String>,
    /// How long the provider accepts that token, if it says so, as Keycloak and AD FS do.
    pub refresh_seconds: Option<u64>,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut login = f.debug_struct("Login");
        login.field("person", &self.person).finish_non_exhaustive()
    }
}

impl OpenIdProvider {
    /// Asks the provider for a code that a person can confirm.
    ///
    /// # Errors
    /// [`SignInRefusal::NoSuchDirectory`] if the settings have no client for logins.
    pub async fn begin_login(&self) -> Result<DeviceLogin, IdentityError> {
        let client = self.login.as_ref().ok_or(NoSuchDirectory)?;
        self.in_time(async {
            let permit = client.beginnings.enter().await;
            let _permit = permit.ok_or_else(|| too_many("new logins"))?;
            client.authorize_device().await
        })
        .await
    }

    /// The person who has confirmed a code.
    ///
    /// # Errors
    /// [`SignInRefusal::Pending`] and [`SignInRefusal::TooFast`] until then. [`SignInRefusal::LoginEnded`] if the code
    /// is unknown, has expired or was declined.
    pub async fn finish_login(&self, device_code: &str) -> Result<Login, IdentityError> {
        let client = self.login.as_ref().ok_or(NoSuchDirectory)?;
        if !(1..=MAX_CODE_BYTES).contains(&device_code.len()) {
            return Err(LoginEnded.into());
        }
        self.in_time(async {
            let _permit = client.polls.enter().await.ok_or(TooFast)?;
            let grant = [("grant_type", DEVICE_GRANT), ("device_code", device_code)];
            let tokens = self.exchange(client, &grant).await?;
            // Anybody can send a code, and dex accepts those of other clients. Only the ID token shows whose it was.
            if text(&tokens, "id_token").is_none() {
                let reason = "the provider has sent no ID token; allow the client the scope openid";
                return Err(Unreachable(reason.to_owned()));
            }
            self.login_of(client, &tokens).await.inspect_err(|error| {
                if let Refused(refusal) = error {
                    let (issuer, reason) = (&self.settings.issuer, self.reason(*refusal));
                    tracing::warn!(issuer, reason, "a confirmed login is refused");
                }
            })
        })
        .await
    }

    /// The person of a login, as the provider describes them now. The caller checks that it is still the same person.
    ///
    /// # Errors
    /// [`SignInRefusal::LoginEnded`] only if the provider has refused the refresh token.
    pub async fn renew(&self, refresh_token: &str) -> Result<Login, IdentityError> {
        let client = self.login.as_ref().ok_or(NoSuchDirectory)?;
        self.in_time(async {
            let permit = client.renewals.enter().await;
            let _permit = permit.ok_or_else(|| too_many("renewals"))?;
            let sent = self.successors.newest(refresh_token);
            let grant = [
                ("grant_type", "refresh_token"),
                ("refresh_token", sent.expose()),
            ];
            let tokens = match self.exchange(client, &grant).await {
                Err(Refused(refusal)) if refusal != LoginEnded => Err(too_many("renewals")),
                tokens => tokens,
            }?;
            let successor = text(&tokens, "refresh_token");
            if let Some(successor) = successor.filter(|it| it.len() <= MAX_REFRESH_TOKEN_BYTES) {
                self.successors.note(refresh_token, successor);
            }
            let mut login = match self.login_of(client, &tokens).await {
                Err(Refused(refusal)) => Err(Unreachable(self.reason(refusal))),
                login => login,
            }?;
            (login.refresh_token).get_or_insert_with(|| sent.expose().to_owned());
            Ok(login)
        })
        .await
    }

    /// A provider may accept a grant only once. So the keys for its answer are read first.
    async fn exchange(
        &self,
        client: &OAuthClient,
        grant: &[(&str, &str)],
    ) -> Result<Object, IdentityError> {
        self.keys.load(PAUSE).await?;
        client.exchange(grant).await
    }

    async fn login_of(
        &self,
        client: &OAuthClient,
        tokens: &Object,
    ) -> Result<Login, IdentityError> {
        let refresh_token = text(tokens, "refresh_token");
        if refresh_token.is_some_and(|token| token.len() > MAX_REFRESH_TOKEN_BYTES) {
            return Err(Unreachable(format!(
                "the provider's refresh token has more than {MAX_REFRESH_TOKEN_BYTES} bytes"
            )));
        }
        Ok(Login {
            person: self.person_of(client, tokens).await?,
            refresh_token: refresh_token.map(str::to_owned),
            refresh_seconds: ["refresh_expires_in", "refresh_token_expires_in"]
                .into_iter()
                .find_map(|name| tokens.get(name)?.as_u64().filter(|seconds| *seconds > 0)),
        })
    }

    async fn person_of(
        &self,
        client: &OAuthClient,
        tokens: &Object,
    ) -> Result<Person, IdentityError> {
        let (mut claims, issued) = match text(tokens, "id_token") {
            Some(token) => self.recent_claims(client, token).await?,
            None => (Object::new(), None),
        };
        if !(issued.is_some() && self.is_complete(&claims)) {
            match client
                .userinfo(tokens, self.lacks_needed(&claims) || issued.is_none())
                .await?
            {
                Some(userinfo) => add_userinfo(&mut claims, userinfo)?,
                None if issued.is_some() => {}
                None => {
                    let reason = "the provider has sent no recent ID token, and has no userinfo endpoint; compare the clocks";
                    return Err(Unreachable(reason.to_owned()));
                }
            }
        }
        // Rules and policies find these after each renewal, with or without an ID token.
        for (name, value) in [("iss", &self.settings.issuer), ("aud", &client.id)] {
            claims.entry(name).or_insert(value.as_str().into());
        }
        self.describe(claims, &client.id, issued.unwrap_or_else(now))
    }

    /// The claims of an ID token, and when it was issued. Of one that is too old, only `sub` counts.
    async fn recent_claims(
        &self,
        client: &OAuthClient,
        id_token: &str,
    ) -> Result<(Object, Option<Duration>), IdentityError> {
        // The provider itself has sent it, so an unknown key is a new one, and worth a request at once.
        let token = token::verify(id_token, &self.settings.issuer, &self.keys, Duration::ZERO);
        let mut token = token.await?;
        audience_of(&token, slice::from_ref(&client.id))?;
        let issued = match self.check_age(&token) {
            Err(ExpiredToken) => None,
            issued => Some(issued?),
        };
        (token.claims).retain(|name, _| issued.is_some() || name == "sub");
        Ok((token.claims, issued))
    }

    /// For operators: why the provider's own answer does not count.
    fn reason(&self, refusal: SignInRefusal) -> String {
        let claim = &self.settings.name_claim;
        match refusal {
            InvalidToken => format!(
                "the provider's answer has no valid name in the claim {claim}, or its ID token has a wrong issuer, signature or time"
            ),
            refusal => format!("the provider's ID token does not count: {refusal}"),
        }
    }
}

/// Adds the claims that the ID token lacks.
fn add_userinfo(claims: &mut Object, mut userinfo: Object) -> Result<(), IdentityError> {
    if (claims.get("sub")).is_some_and(|subject| userinfo.get("sub") != Some(subject)) {
        let reason = "the userinfo endpoint describes another subject than the ID token";
        return Err(Unreachable(reason.to_owned()));
    }
    remove_unverified_email(&mut userinfo);
    for (name, value) in userinfo {
        if claims.get(&name).is_none_or(|known| known.is_null()) {
            claims.insert(name, value);
        }
    }
    Ok(())
}

fn too_many(what: &str) -> IdentityError {
    Unreachable(format!("too many {what} are waiting for the provider"))
}
