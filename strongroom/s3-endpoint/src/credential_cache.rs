//! Keeps an endpoint's credentials valid for as long as the program runs.
//!
//! They are renewed when the files name other credentials, shortly before they expire, and when the store refuses them.
//! One request renews them while the others wait, so a program or STS is asked once. If renewing fails, the old
//! credentials serve until they expire.

use super::aws_config::{AwsConfig, Variables};
use super::balancer::is_unanswered;
use super::credential_process;
use super::credential_source::{CredentialSource, Identity};
use super::response::S3Refusal;
use super::signature::AwsCredentials;
use super::sts::Sts;
use anyhow::{Result, ensure};
use std::sync::Arc;
use std::time::Duration;
use time::OffsetDateTime;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// The files are read again after so long, if there is a request.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The same after a failure to renew, which may have held up all requests until its timeout.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// Credentials are renewed so long before they expire, or after half of a shorter life.
const MARGIN: time::Duration = time::Duration::minutes(5);

pub(super) struct CredentialCache {
    /// The arguments of [`AwsConfig::read`]. `None`: the source never changes.
    configuration: Option<(Variables, Option<String>)>,
    state: Mutex<State>,
}

/// There are no credentials, so a request was not sent.
///
/// It keeps its cause only as text: a refusal of STS must not pass for the store's answer about a bucket or an object.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct CredentialError {
    message: String,
    /// STS did not answer, or is busy.
    pub is_transient: bool,
}

struct State {
    source: CredentialSource,
    /// From `source`. `None` before the first request.
    held: Option<Arc<AwsCredentials>>,
    renew_at: Option<OffsetDateTime>,
    next_check: Instant,
}

impl CredentialCache {
    /// Fails if the configuration names no credentials. Programs and STS are not asked before the first request.
    pub(super) fn configured(config: &AwsConfig) -> Result<Self> {
        Ok(Self {
            configuration: Some((config.variables.clone(), config.named_profile.clone())),
            ..Self::of(CredentialSource::find(config)?)
        })
    }

    pub(super) fn fixed(key: AwsCredentials) -> Self {
        Self::of(Identity::Key(key).into())
    }

    fn of(source: CredentialSource) -> Self {
        Self {
            configuration: None,
            state: Mutex::new(State {
                source,
                held: None,
                renew_at: None,
                next_check: Instant::now(),
            }),
        }
    }

    pub(super) async fn get(&self, sts: &Sts) -> Result<Arc<AwsCredentials>, CredentialError> {
        let mut state = self.state.lock().await;
        let now = OffsetDateTime::now_utc();
        let is_valid = |held: &Arc<AwsCredentials>| held.expires.is_none_or(|end| now < end);
        let Some(held) = state.held.clone().filter(is_valid) else {
            let source = self.current_source(&state);
            return state.obtain(source, sts).await;
        };
        if Instant::now() < state.next_check {
            return Ok(held);
        }
        let source = self.current_source(&state);
        if source == state.source && state.renew_at.is_none_or(|due| now < due) {
            state.next_check = Instant::now() + CHECK_INTERVAL;
            return Ok(held);
        }
        Ok(state.obtain(source, sts).await.unwrap_or_else(|error| {
            tracing::warn!("the credentials for S3 were not renewed: {error}");
            held
        }))
    }

    /// Credentials in place of those that the store has refused. `None`: there are no others.
    pub(super) async fn renew(
        &self,
        sts: &Sts,
        refused: &AwsCredentials,
    ) -> Result<Option<Arc<AwsCredentials>>, CredentialError> {
        let mut state = self.state.lock().await;
        if let Some(newer) = state.held.as_ref().filter(|held| ***held != *refused) {
            return Ok(Some(Arc::clone(newer)));
        }
        let source = self.current_source(&state);
        let obtained = state.obtain(source, sts).await?;
        Ok((*obtained != *refused).then_some(obtained))
    }

    /// A file that is being rewritten may lack the profile for a moment. Then the known source stays.
    fn current_source(&self, state: &State) -> CredentialSource {
        // A later login in the same profile may have a lower label, which must not get what this program has read.
        if state.source.is_login() {
            return state.source.clone();
        }
        let found = self
            .configuration
            .as_ref()
            .and_then(|(variables, profile)| {
                CredentialSource::find(&AwsConfig::read(variables, profile.as_deref())).ok()
            });
        found.unwrap_or_else(|| state.source.clone())
    }
}

impl State {
    async fn obtain(
        &mut self,
        source: CredentialSource,
        sts: &Sts,
    ) -> Result<Arc<AwsCredentials>, CredentialError> {
        let obtained = follow(&source, sts).await;
        self.next_check = Instant::now() + RETRY_INTERVAL;
        let credentials = Arc::new(obtained.map_err(|error| CredentialError::new(&error))?);
        let now = OffsetDateTime::now_utc();
        *self = Self {
            source,
            renew_at: credentials
                .expires
                .map(|end| end - MARGIN.min((end - now) / 2)),
            held: Some(Arc::clone(&credentials)),
            next_check: Instant::now() + CHECK_INTERVAL,
        };
        Ok(credentials)
    }
}

impl CredentialError {
    fn new(cause: &anyhow::Error) -> Self {
        let is_transient = match cause.downcast_ref::<S3Refusal>() {
            Some(refusal) => refusal.is_transient() || refusal.code == "Throttling",
            None => is_unanswered(cause),
        };
        let message = format!("{cause:#}");
        Self {
            message,
            is_transient,
        }
    }
}

async fn follow(source: &CredentialSource, sts: &Sts) -> Result<AwsCredentials> {
    let mut credentials = match &source.identity {
        Identity::Key(key) => key.clone(),
        Identity::Process(line) => credential_process::run(line).await?,
        Identity::Web { role, token_file } => sts.assume_with_token(role, token_file).await?,
    };
    for role in &source.roles {
        credentials = sts.assume(role, &credentials).await?;
    }
    ensure!(
        credentials
            .expires
            .is_none_or(|end| OffsetDateTime::now_utc() < end),
        "the new credentials have expired already; check their source, and this machine's clock"
    );
    Ok(credentials)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::balancer::{Balancer, Connector};
    use std::fs;

    /// A running program follows its profile to another program, but not away from its login.
    #[test]
    fn a_login_is_kept_when_the_profile_changes() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_str().unwrap();
        let files = [
            ("AWS_CONFIG_FILE", path),
            ("AWS_SHARED_CREDENTIALS_FILE", "/dev/null"),
        ];
        let variables = Variables::of(&files);
        for (line, is_kept) in [
            ("sr login --credential-process --expect", true),
            (
                "sr  login --profile p '--credential-process' --expect",
                true,
            ),
            ("cat 'a login --credential-process file'", false),
            ("cat", false),
        ] {
            let write = |end: &str| {
                fs::write(
                    &file,
                    format!("[default]\ncredential_process = {line} {end}"),
                )
                .unwrap()
            };
            write("a");
            let cache = CredentialCache::configured(&AwsConfig::read(&variables, None)).unwrap();
            write("b");
            let state = cache.state.try_lock().unwrap();
            assert_eq!(cache.current_source(&state) == state.source, is_kept);
        }
    }

    /// A program is asked again only when its credentials are due or refused, and its failure costs no valid credentials.
    /// Method: the program prints a file, which changes between the steps. The test moves the cache's dates.
    #[tokio::test]
    async fn credentials_are_renewed_in_time() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let print = |key: &str| {
            let rest = r#""Version":1,"SecretAccessKey":"s","Expiration":"2999-01-01T00:00:00Z""#;
            fs::write(&file, format!(r#"{{"AccessKeyId":"{key}",{rest}}}"#)).unwrap();
        };
        let program = Identity::Process(format!("cat '{}'", file.path().display()));
        let cache = CredentialCache::of(program.into());
        let connector = Connector::new(Some(Vec::new()), None).unwrap();
        let unused = Balancer::new("http://store.test".parse().unwrap(), connector);
        let sts = Sts::new(unused, String::new(), String::new());
        let get = async |is_due: bool| {
            let mut state = cache.state.lock().await;
            state.next_check = Instant::now();
            if is_due {
                state.renew_at = Some(OffsetDateTime::UNIX_EPOCH);
            }
            drop(state);
            cache.get(&sts).await.unwrap()
        };

        print("first");
        let first = get(false).await;
        let renew_at = cache.state.lock().await.renew_at;
        assert_eq!(renew_at, Some(first.expires.unwrap() - MARGIN));
        assert_eq!(cache.renew(&sts, &first).await.unwrap(), None);
        print("second");
        assert_eq!(get(false).await, first);
        let second = get(true).await;
        assert_ne!(second, first);

        fs::write(&file, "no credentials").unwrap();
        assert_eq!(get(true).await, second);
        let late = cache.renew(&sts, &first).await.unwrap();
        assert_eq!(late.as_ref(), Some(&second));
        assert!(cache.renew(&sts, &second).await.is_err());
        print("third");
        assert!(cache.renew(&sts, &second).await.unwrap().is_some());
    }
}
