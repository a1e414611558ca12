//! A provider that is a directory. Its tokens give labels, so they have to be recent, for us, and name a person.

use super::cached::PAUSE;
use super::discovery::Discovery;
use super::http::{self, Object, https_address, text};
use super::keys::{Bearer, KeySource, Keys};
use super::oauth::OAuthClient;
use super::settings::{self, is_word};
use super::successors::Successors;
use super::token::{self, CLOCK_SKEW, VerifiedToken};
use crate::error::{DEADLINE, IdentityError, SettingsError};
use crate::person::{Person, claim_values};
use messages::accounts::AccessKeySecret;
use messages::directories::{DirectorySecrets, KeySetPlace, MAX_PERSON_BYTES, OpenIdSettings};
use messages::sign_in::SignInRefusal::{self, ExpiredToken, InvalidToken, WrongAudience};
use serde_json::Value;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The longest `sub`, which goes into a ticket. The standard allows 255 bytes, and Kubernetes exceeds that.
const MAX_SUBJECT_BYTES: usize = 1024;

pub struct OpenIdProvider {
    pub(super) settings: OpenIdSettings,
    pub(super) keys: Keys,
    /// `None`: neither the keys nor logins need it.
    discovery: Option<Arc<Discovery>>,
    pub(super) login: Option<OAuthClient>,
    pub(super) successors: Successors,
    /// The claims that rules ask for.
    pub(crate) needed: Vec<String>,
}

impl OpenIdProvider {
    /// Checks a provider's settings. It sends nothing.
    ///
    /// # Errors
    /// When they cannot work, or one of them would have no effect.
    pub fn new(
        settings: &OpenIdSettings,
        secrets: &DirectorySecrets,
    ) -> Result<Self, SettingsError> {
        settings::check(settings, secrets)?;
        let address = |what: &str, text: &str| {
            let problem = format!("{what} must begin with https://, and have no user or password");
            https_address(text).ok_or(SettingsError(problem))
        };
        let issuer = address("the issuer", &settings.issuer)?;
        let authority = settings.authority.as_ref().map(|pem| pem.0.as_bytes());
        let bearer = (secrets.keys_token.as_ref())
            .map(|token| AccessKeySecret::new(token.expose().trim().to_owned()));
        let mut discovery = None;
        if settings.login.is_some() || settings.keys == KeySetPlace::Discovered {
            let client = http::client(authority)?;
            let new = Discovery::new(&settings.issuer, issuer, client, bearer.clone());
            discovery = Some(Arc::new(new));
        }
        let source = match (&settings.keys, &discovery) {
            (KeySetPlace::Given(keys), _) => KeySource::Given(settings::given_keys(keys)?),
            (KeySetPlace::Address(text), _) => {
                http::client(authority)?;
                KeySource::Address {
                    address: address("the address of the keys", text)?,
                    authority: authority.map(<[u8]>::to_vec),
                    bearer: bearer.map(Bearer::Given),
                }
            }
            (KeySetPlace::Discovered, discovery) => {
                KeySource::Discovered(discovery.clone().expect("it was made for these keys"))
            }
        };
        let login = settings.login.as_ref().zip(discovery.clone());
        let secret = secrets.client_secret.clone();
        Ok(Self {
            settings: settings.clone(),
            keys: Keys::new(&settings.issuer, source),
            login: login.map(|(login, discovery)| OAuthClient::new(login, secret, discovery)),
            discovery,
            successors: Successors::default(),
            needed: vec![settings.groups_claim.clone()],
        })
    }

    /// The person whom a token describes.
    ///
    /// # Errors
    /// When the token does not count, or the keys cannot be read.
    pub async fn verify(&self, token: &str) -> Result<Person, IdentityError> {
        let verified = token::verify(token, &self.settings.issuer, &self.keys, PAUSE);
        let token = self.in_time(verified).await?;
        let audience = audience_of(&token, &self.settings.audiences)?;
        let issued = self.check_age(&token)?;
        self.describe(token.claims, audience, issued)
    }

    /// Reads the discovery document, if it is needed, and the keys. It also begins a login that nobody will confirm,
    /// because only that shows whether the provider knows the client.
    ///
    /// # Errors
    /// Why people could not sign in.
    pub async fn probe(&self) -> Result<(), IdentityError> {
        self.in_time(async {
            if let Some(discovery) = &self.discovery {
                discovery.refresh().await?;
            }
            self.keys.probe().await?;
            match &self.login {
                Some(client) => client.probe().await,
                None => Ok(()),
            }
        })
        .await
    }

    /// When a token was issued, unless that was too long ago. A token's groups are those of that time, and a provider may
    /// let it last much longer. There is no leeway, since operators rely on the limit.
    pub(super) fn check_age(&self, token: &VerifiedToken) -> Result<Duration, SignInRefusal> {
        let (issued, now) = (token.issued().ok_or(InvalidToken)?, now());
        if issued > now + CLOCK_SKEW {
            return Err(InvalidToken);
        }
        let most = Duration::from_secs(self.settings.token_seconds.into());
        match now.saturating_sub(issued) <= most {
            true => Ok(issued),
            false => Err(ExpiredToken),
        }
    }

    /// The person in claims that the provider has vouched for.
    pub(super) fn describe(
        &self,
        mut claims: Object,
        audience: &str,
        issued: Duration,
    ) -> Result<Person, IdentityError> {
        remove_unverified_email(&mut claims);
        let name = self.name_in(&claims).ok_or(InvalidToken)?;
        let subject = text(&claims, "sub").filter(|it| it.len() <= MAX_SUBJECT_BYTES);
        let stamp = subject.ok_or(InvalidToken)?.to_owned();
        let groups_claim = &self.settings.groups_claim;
        // Entra refers to its own API instead of listing more than 200 groups. They are not known, which differs from none.
        let elsewhere = claims.get("_claim_names");
        if self.needed.contains(groups_claim)
            && elsewhere.is_some_and(|names| find(names, groups_claim).is_some())
        {
            return Err(IdentityError::Unreachable(format!(
                "the provider has left the claim {groups_claim} out of a token, as it does for too many groups; let it list only the groups of this client"
            )));
        }
        Ok(Person {
            name,
            stamp,
            groups: claim_values(&claims, groups_claim),
            claims,
            audience: Some(audience.to_owned()),
            issued: Some(issued.as_secs()),
        })
    }

    /// Whether claims have the name and the groups, if only an empty list of them.
    pub(super) fn is_complete(&self, claims: &Object) -> bool {
        let claims = Value::Object(claims.clone());
        let has = |name: &str| find(&claims, name).is_some();
        has(&self.settings.name_claim) && has(&self.settings.groups_claim)
    }

    pub(super) fn lacks_needed(&self, claims: &Object) -> bool {
        let claims = Value::Object(claims.clone());
        let mut needed = self.needed.iter().chain([&self.settings.name_claim]);
        needed.any(|name| find(&claims, name).is_none())
    }

    fn name_in(&self, claims: &Object) -> Option<String> {
        let claims = Value::Object(claims.clone());
        let name = find(&claims, &self.settings.name_claim)?.as_str()?;
        (is_word(name) && name.len() <= MAX_PERSON_BYTES).then(|| name.to_owned())
    }

    pub(super) async fn in_time<T>(
        &self,
        work: impl Future<Output = Result<T, IdentityError>>,
    ) -> Result<T, IdentityError> {
        // The box keeps the futures of callers small.
        let answer = tokio::time::timeout(DEADLINE, Box::pin(work)).await;
        answer.unwrap_or_else(|_| {
            let (issuer, seconds) = (&self.settings.issuer, DEADLINE.as_secs());
            let reason = format!("{issuer} does not answer within {seconds} seconds");
            Err(IdentityError::Unreachable(reason))
        })
    }
}

/// The client by which a token counts. `aud` must name one of `ours`, and so must `azp` if the token has it: Keycloak, for
/// one, adds audiences to the tokens of other applications, which could then use the clearance of their users.
pub(super) fn audience_of<'a>(
    token: &VerifiedToken,
    ours: &'a [String],
) -> Result<&'a str, SignInRefusal> {
    let named = ours.iter().find(|it| token.audiences.contains(it));
    let counting = match &token.client {
        Some(client) => named.and(ours.iter().find(|it| *it == client)),
        None => named,
    };
    counting.map(String::as_str).ok_or(WrongAudience)
}

/// People can enter any address. So an unverified one is no name, and meets no rule and no condition.
pub(super) fn remove_unverified_email(claims: &mut Object) {
    // Cognito sends a text.
    let marked = claims.get("email_verified");
    if marked.is_some_and(|it| *it == false || *it == "false") {
        claims.remove("email");
    }
}

/// The time since 1970.
pub(super) fn now() -> Duration {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.unwrap_or_default()
}

/// A claim by its name or a JSON pointer.
fn find<'c>(claims: &'c Value, name: &str) -> Option<&'c Value> {
    let found = match name.starts_with('/') {
        true => claims.pointer(name),
        false => claims.get(name),
    };
    found.filter(|claim| !claim.is_null())
}
