//! The program's one S3 client: signed requests to an endpoint, for commands, backups and the audit.
//!
//! ```text
//! aws_config.rs          the variables and files of the AWS clients, read by the AWS SDK
//! store_settings.rs      the address, the region and the authorities that they name for a store
//! endpoints.rs           a list of addresses
//! balancer/              spreads requests over the gateways, and leaves those that hang or drain
//! near/                  divides ranges among the gateways that stand beside their bytes
//! credential_source.rs   where they say that credentials come from
//! credential_cache.rs    gets credentials, and renews them
//! credential_process.rs  credentials that a program prints
//! sts.rs                 credentials of a role
//! login_store.rs         the store of a person who has no credentials yet
//! signature.rs           Signature Version 4
//! response.rs            refusals and documents, as text that is safe to print
//! listing.rs             a page of a listing
//! ```
//!
//! No address is built in, so only configured addresses are contacted: never AWS's own S3 or STS, and never a cloud's
//! metadata service. No redirect is followed. A proxy only ever gets a tunnel to an https endpoint, so it reads no request.
//!
//! `aws-config` is not used, because it contacts those services by default. `rustls` sends, so a FIPS build uses its module
//! here too.

// For its `eprintln!`, which escapes what could steer a terminal.
#[allow(unused_imports, reason = "no later message may miss it")]
#[macro_use]
extern crate host;

mod aws_config;
mod balancer;
mod credential_cache;
mod credential_process;
mod credential_source;
mod endpoints;
mod listing;
mod login_store;
mod near;
mod response;
mod signature;
mod store_settings;
mod sts;

pub use balancer::S3Response;
pub use balancer::{is_bad_certificate, is_unanswered};
pub use credential_cache::CredentialError;
pub use endpoints::Endpoints;
pub use listing::{ListedObject, Listing, listed_key};
pub use login_store::{LoginProfile, LoginStore};
pub use near::{Span, WantedBytes};
pub use response::S3Answer;
pub use response::S3Refusal;
pub use response::element;
pub use response::parse_document;
pub use signature::Signer;

use anyhow::{Context, Result, ensure};
use aws_config::{AwsConfig, Variables};
use balancer::{Balancer, Connector, Tunnel};
use bytes::Bytes;
use credential_cache::CredentialCache;
use messages::accounts::Credential;
use messages::near::GatewayId;
use near::HintCache;
use percent_encoding::utf8_percent_encode;
use reqwest::{Body, Certificate, Method, Request, Url};
use signature::{AwsCredentials, Signable};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;
use store_settings::{OWN_ENDPOINTS, StoreSettings};
use sts::Sts;

/// Longest wait for an answer. Copies of large objects can take minutes.
pub const TIMEOUT: Duration = Duration::from_secs(600);
/// Names the proxy for copies of backups.
const BACKUP_PROXY: &str = "STRONGROOM_BACKUP_PROXY";
/// The first of these that is set names the proxy of a user.
const USER_PROXIES: [&str; 4] = ["HTTPS_PROXY", "https_proxy", "ALL_PROXY", "all_proxy"];

/// A store, and who asks it.
pub struct S3Endpoint {
    balancer: Balancer,
    region: String,
    authorities: Vec<PathBuf>,
    credentials: CredentialCache,
    sts: Sts,
    hints: HintCache,
}

/// Another S3 store, which has its own key and trusts other authorities. Its profile says what is `None` here.
pub struct ForeignStore<'a> {
    /// If the profile has none either: the user's usual endpoint.
    pub endpoint: Option<&'a Endpoints>,
    pub profile: &'a str,
    pub region: Option<&'a str>,
    /// If the profile has none either: those of the system.
    pub ca: Option<&'a Path>,
}

impl S3Endpoint {
    /// The endpoint that the environment describes, for a server's copies of backups and audit trails.
    pub fn from_environment() -> Result<Self> {
        let variables = Variables::of_process();
        let config = AwsConfig::read(&variables, None);
        let settings = StoreSettings::usual(&config)?;
        let proxy = variables.get(BACKUP_PROXY);
        let proxy = proxy.map(|url| Tunnel::new(&url, "")).transpose();
        let proxy =
            proxy.with_context(|| format!("{BACKUP_PROXY} is not like http://HOST:PORT"))?;
        ensure!(
            proxy.is_none() || settings.endpoints.first().scheme() == "https",
            "{BACKUP_PROXY} is set, and the proxy could read all requests to {}; use an https endpoint",
            settings.endpoints
        );
        Self::new(settings, CredentialCache::configured(&config)?, proxy)
    }

    /// The same for a user's command that reads those copies. It uses the user's proxy.
    pub fn of_backups() -> Result<Self> {
        Self::of_command(StoreSettings::usual)
    }

    /// The user's own cluster. An https endpoint is reached as the user's other S3 clients reach it.
    pub fn of_user() -> Result<Self> {
        Self::of_command(StoreSettings::own)
    }

    fn of_command(settings: fn(&AwsConfig) -> Result<StoreSettings>) -> Result<Self> {
        let variables = Variables::of_process();
        let config = AwsConfig::read(&variables, None);
        Self::new(
            settings(&config)?,
            CredentialCache::configured(&config)?,
            user_proxy(&variables),
        )
    }

    /// Whether the user has named an endpoint, be it valid or not.
    pub fn is_configured() -> bool {
        let config = AwsConfig::read(&Variables::of_process(), None);
        config.variables.get(OWN_ENDPOINTS).is_some() || config.endpoint("S3").is_some()
    }

    /// The store that a user imports from or replicates to. The variables with the user's usual key are not used for it.
    pub fn of_foreign(store: &ForeignStore<'_>) -> Result<Self> {
        let variables = Variables::of_process();
        let config = AwsConfig::read(&variables, Some(store.profile));
        let credentials = CredentialCache::configured(&config)?;
        let settings = StoreSettings::foreign(store, &config)?;
        Self::new(settings, credentials, user_proxy(&variables))
    }

    /// A gateway of this cluster, asked with one of its access keys. `ca` is the file with the cluster's authority.
    pub fn of_cluster(gateway: Url, ca: &Path, key: &Credential) -> Result<Self> {
        let settings = StoreSettings::of_cluster(gateway, ca, &Variables::of_process());
        let key = AwsCredentials::new(&key.key.id, key.secret.expose(), None);
        Self::new(settings, CredentialCache::fixed(key), None)
    }

    /// An endpoint that checks no signatures. For tests, also those of other crates.
    #[doc(hidden)]
    pub fn of_test(address: std::net::SocketAddr) -> Self {
        let url = format!("http://{address}");
        let config = AwsConfig::of_texts(&[("AWS_ENDPOINT_URL", &url)], None, "", "");
        let key = CredentialCache::fixed(AwsCredentials::new("A", "s", None));
        Self::new(StoreSettings::usual(&config).unwrap(), key, None).unwrap()
    }

    fn new(
        settings: StoreSettings,
        credentials: CredentialCache,
        proxy: Option<Tunnel>,
    ) -> Result<Self> {
        let connector = connector(&settings.authorities, proxy)?;
        let balancer = Balancer::new(settings.endpoints, connector);
        Ok(Self {
            sts: Sts::new(balancer.clone(), settings.sts, settings.region.clone()),
            balancer,
            region: settings.region,
            authorities: settings
                .authorities
                .into_iter()
                .map(|(_, path)| path)
                .collect(),
            credentials,
            hints: HintCache::default(),
        })
    }

    /// Its addresses, without a user or a password.
    pub fn address(&self) -> String {
        self.endpoints().to_string()
    }

    pub fn endpoints(&self) -> &Endpoints {
        self.balancer.endpoints()
    }

    /// The files with the authorities that it trusts. Empty: those of the system.
    pub fn authorities(&self) -> &[PathBuf] {
        &self.authorities
    }

    /// Signs with the credentials of this moment, for a client that has its own connections.
    pub async fn signer(&self) -> Result<Signer> {
        let credentials = self.credentials.get(&self.sts).await?;
        Ok(Signer::of(
            AwsCredentials::clone(&credentials),
            &self.region,
        ))
    }

    /// Sends a request about a bucket, or about `BUCKET/KEY`, and returns the answer.
    pub async fn send(
        &self,
        method: &Method,
        path: &str,
        query: &[(&str, &str)],
        body: Bytes,
    ) -> Result<S3Answer> {
        self.send_with(method, path, query, &[], body).await
    }

    /// The same with further headers, whose names are in lower case.
    pub async fn send_with(
        &self,
        method: &Method,
        path: &str,
        query: &[(&str, &str)],
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> Result<S3Answer> {
        let response = self.open(method, path, query, headers, (body.into(), TIMEOUT));
        S3Answer::read(response.await?, None).await
    }

    /// Returns a successful response before its body is read. Request and response may take `time` together.
    ///
    /// If the endpoint refuses the credentials and there are newer ones, the request is sent once more. A stream cannot
    /// be sent again, so its refusal is [transient](S3Refusal::is_transient), and the caller repeats it.
    pub async fn open(
        &self,
        method: &Method,
        path: &str,
        query: &[(&str, &str)],
        headers: &[(&str, &str)],
        body: (Body, Duration),
    ) -> Result<S3Response> {
        self.open_near(None, method, path, query, headers, body)
            .await
    }

    /// The same at this gateway, if it is in use. Any other one gives the same answer.
    pub async fn open_near(
        &self,
        near: Option<GatewayId>,
        method: &Method,
        path: &str,
        query: &[(&str, &str)],
        headers: &[(&str, &str)],
        (body, time): (Body, Duration),
    ) -> Result<S3Response> {
        ensure!(is_addressable(path), "a URL cannot name {path:?}");
        let path = format!("/{path}");
        let signable = Signable {
            service: "s3",
            region: &self.region,
            path: &path,
            query,
            headers,
            body_sha256: None,
        };
        let mut request = Request::new(method.clone(), self.url_of(&path, query));
        *request.body_mut() = Some(body);
        *request.timeout_mut() = Some(time);
        let second = request.try_clone();
        let credentials = self.credentials.get(&self.sts).await?;
        let mut refusal = match self
            .exchange(near, request, &signable, &credentials)
            .await?
        {
            Ok(response) => return Ok(response),
            Err(refusal) => refusal,
        };
        if refusal.may_concern_credentials()
            && let Some(renewed) = self.credentials.renew(&self.sts, &credentials).await?
        {
            match second {
                Some(request) => {
                    return Ok(self.exchange(near, request, &signable, &renewed).await??);
                }
                None => refusal.has_new_credentials = true,
            }
        }
        Err(refusal.into())
    }

    fn url_of(&self, path: &str, query: &[(&str, &str)]) -> Url {
        let mut url = self.endpoints().first().clone();
        url.set_path(&utf8_percent_encode(path, sigv4::ENCODED_IN_PATHS).to_string());
        url.query_pairs_mut().clear().extend_pairs(query);
        // A form has a plus for a space. In a signed query it is a plus.
        let encoded = url.query().unwrap_or_default().replace('+', "%20");
        url.set_query(Some(&encoded));
        url
    }

    async fn exchange(
        &self,
        near: Option<GatewayId>,
        request: Request,
        signable: &Signable<'_>,
        credentials: &AwsCredentials,
    ) -> Result<Result<S3Response, S3Refusal>> {
        let signature = Some((signable, credentials));
        // On the heap: the future is large, and each caller would have room for it.
        let response = Box::pin(self.balancer.send_near(near, request, signature)).await?;
        let status = response.status();
        if status.is_success() {
            return Ok(Ok(response));
        }
        ensure!(
            !status.is_redirection(),
            "{} answered {status}, and redirects are not followed; name the endpoint that has the bucket",
            response.gateway()
        );
        S3Refusal::read(response).await.map(Err)
    }
}

/// Whether a URL can have this path. URLs resolve `.` and `..`, so a request would be about another object.
pub fn is_addressable(path: &str) -> bool {
    !path.split('/').any(|part| part == "." || part == "..")
}

/// Trusts the certificates in these files, each with what errors call it. Without files, those of the system.
fn connector(authorities: &[(&str, PathBuf)], proxy: Option<Tunnel>) -> Result<Connector> {
    let mut roots = Vec::new();
    for (name, path) in authorities {
        let read = || -> Result<_> { Ok(Certificate::from_pem_bundle(&fs::read(path)?)?) };
        roots.extend(read().with_context(|| format!("reading {name}, {}", path.display()))?);
    }
    Connector::new((!authorities.is_empty()).then_some(roots), proxy)
}

fn user_proxy(variables: &Variables) -> Option<Tunnel> {
    let url = USER_PROXIES.iter().find_map(|name| variables.get(name))?;
    let exceptions = variables
        .get("NO_PROXY")
        .or_else(|| variables.get("no_proxy"));
    Tunnel::new(&url, &exceptions.unwrap_or_default()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::{HeaderMap, StatusCode};

    /// A stream that is refused for its credentials may be repeated if there are new ones, and only then.
    /// Method: an endpoint that accepts one key, and a credentials file that gets this key after the first refusal.
    #[tokio::test]
    async fn a_refused_stream_is_worth_repeating_with_new_credentials() {
        let answer = async |headers: HeaderMap, _body: Bytes| match headers["authorization"]
            .to_str()
            .unwrap()
            .contains("=NEW/")
        {
            true => (StatusCode::OK, ""),
            false => (StatusCode::BAD_REQUEST, "<Code>ExpiredToken</Code>"),
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(answer)).into_future());
        let file = tempfile::NamedTempFile::new().unwrap();
        let write = |key| {
            fs::write(
                &file,
                format!("[default]\naws_access_key_id={key}\naws_secret_access_key=s"),
            )
        };
        write("OLD").unwrap();
        let variables = [
            ("AWS_ENDPOINT_URL", url.as_str()),
            ("AWS_CONFIG_FILE", "/dev/null"),
            ("AWS_SHARED_CREDENTIALS_FILE", file.path().to_str().unwrap()),
        ];
        let config = AwsConfig::of_texts(&variables, None, "", "");
        let config = AwsConfig::read(&config.variables, None);
        let credentials = CredentialCache::configured(&config).unwrap();
        let endpoint =
            S3Endpoint::new(StoreSettings::usual(&config).unwrap(), credentials, None).unwrap();
        let is_transient = async |key_meanwhile| {
            let body = Body::wrap(http_body_util::Full::new(Bytes::from("pack")));
            endpoint.credentials.get(&endpoint.sts).await.unwrap();
            write(key_meanwhile).unwrap();
            let sent = endpoint.open(&Method::PUT, "bucket", &[], &[], (body, TIMEOUT));
            let error = sent.await.err()?;
            Some(error.downcast::<S3Refusal>().unwrap().is_transient())
        };
        assert_eq!(is_transient("OLD").await, Some(false));
        // If the file's regular check comes first, there is no refusal.
        assert_ne!(is_transient("NEW").await, Some(false));
        assert_eq!(is_transient("NEW").await, None);
    }
}
