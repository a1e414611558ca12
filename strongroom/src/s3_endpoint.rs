//! Signed requests to an S3 endpoint.
//!
//! The endpoint and the credentials come from where every AWS client has them: the variables `AWS_ENDPOINT_URL_S3` or
//! `AWS_ENDPOINT_URL`, `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`, `AWS_SESSION_TOKEN`, `AWS_REGION` or
//! `AWS_DEFAULT_REGION`, `AWS_CA_BUNDLE`; or the file `AWS_SHARED_CREDENTIALS_FILE` (`~/.aws/credentials`) with the
//! profile `AWS_PROFILE`.
//!
//! No redirect is followed. A proxy only ever gets a tunnel to an https endpoint, so it reads no request.

use anyhow::{Context, Result, anyhow, bail, ensure};
use bytes::Bytes;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderName, HeaderValue, RETRY_AFTER};
use reqwest::{Body, Certificate, Client, Method, NoProxy, Proxy, Response, StatusCode, Url};
use s3s_sigv4::{AmzDate, Payload};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;
use time::OffsetDateTime;
use time::macros::format_description;
use types::wire::accounts::Credential;
use zeroize::Zeroizing;

/// Longest wait for a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest wait for an answer. Copies of large objects can take minutes.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(600);
/// For a request without a signed body.
const UNSIGNED: &str = "UNSIGNED-PAYLOAD";
/// Names the proxy for copies of backups.
const BACKUP_PROXY: &str = "STRONGROOM_BACKUP_PROXY";
/// The first of these that is set names the proxy of a user.
const USER_PROXIES: [&str; 4] = ["HTTPS_PROXY", "https_proxy", "ALL_PROXY", "all_proxy"];

/// What is encoded in a path, as in the text that is signed.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'/')
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// Who signs.
#[derive(Debug, PartialEq, Eq)]
struct AwsCredentials {
    key: String,
    secret: Zeroizing<String>,
    token: Option<String>,
}

/// An endpoint, and who asks it.
pub(crate) struct S3Endpoint {
    endpoint: Url,
    region: String,
    credentials: AwsCredentials,
    http: Client,
}

/// What an endpoint has answered.
pub(crate) struct S3Answer {
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

/// An answer that is no success, with its message.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct S3Refusal {
    pub(crate) status: StatusCode,
    /// The wait after which the request may be sent again.
    pub(crate) retry_after: Option<Duration>,
    /// S3's name of the error. Empty if the answer has none.
    pub(crate) code: String,
    pub(crate) headers: HeaderMap,
    message: String,
}

/// Another S3 store, which has its own key and trusts other authorities.
pub(crate) struct ForeignStore<'a> {
    /// `None`: the user's usual endpoint.
    pub(crate) endpoint: Option<&'a Url>,
    pub(crate) profile: &'a str,
    pub(crate) region: Option<&'a str>,
    /// `None`: those of the system.
    pub(crate) ca: Option<&'a Path>,
}

/// A variable of the environment that is not empty.
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

impl S3Endpoint {
    /// The endpoint that the environment describes, for a server's copies of backups.
    pub(crate) fn from_environment() -> Result<Self> {
        let endpoint = find_endpoint()?;
        let proxy = variable(BACKUP_PROXY).map(Proxy::https).transpose();
        let proxy =
            proxy.with_context(|| format!("{BACKUP_PROXY} is not like http://HOST:PORT"))?;
        ensure!(
            proxy.is_none() || endpoint.scheme() == "https",
            "{BACKUP_PROXY} is set, and the proxy could read all requests to {endpoint}; use an https endpoint"
        );
        Self::new(endpoint, find_credentials()?, None, proxy)
    }

    /// The same for a user's command, which reaches an https endpoint as the user's other S3 clients do.
    pub(crate) fn of_user() -> Result<Self> {
        Self::new(find_endpoint()?, find_credentials()?, None, user_proxy())
    }

    /// The store that a user imports from. The variables with the user's usual key are not used for it.
    pub(crate) fn of_foreign(store: &ForeignStore<'_>) -> Result<Self> {
        let credentials = credentials_of_profile(store.profile)?;
        let mut found = match store.endpoint {
            Some(endpoint) => {
                let trusted = store.ca.map(|ca| ("the source's authority", ca));
                Self::trusting(
                    endpoint.clone(),
                    credentials,
                    trusted.as_slice(),
                    user_proxy(),
                )?
            }
            None => Self::new(find_endpoint()?, credentials, store.ca, user_proxy())?,
        };
        if let Some(region) = store.region {
            region.clone_into(&mut found.region);
        }
        Ok(found)
    }

    /// Its address, without a user or a password.
    pub(crate) fn address(&self) -> String {
        self.endpoint.origin().ascii_serialization()
    }

    /// A gateway of this cluster, asked with one of its access keys. `ca` is the file with the cluster's authority.
    pub(crate) fn of_cluster(gateway: Url, ca: &Path, key: &Credential) -> Result<Self> {
        let credentials = AwsCredentials {
            key: key.key.id.clone(),
            secret: Zeroizing::new(key.secret.expose().to_owned()),
            token: None,
        };
        Self::new(gateway, credentials, Some(ca), None)
    }

    /// An endpoint that checks no signatures.
    #[cfg(test)]
    pub(crate) fn of_test(address: std::net::SocketAddr) -> Self {
        let text = "[default]\naws_access_key_id=A\naws_secret_access_key=s";
        let url = format!("http://{address}").parse().unwrap();
        Self::new(url, parse_credentials(text, "default").unwrap(), None, None).unwrap()
    }

    /// Trusts `ca` and `AWS_CA_BUNDLE`. Without either, it trusts what the system does.
    fn new(
        endpoint: Url,
        credentials: AwsCredentials,
        ca: Option<&Path>,
        proxy: Option<Proxy>,
    ) -> Result<Self> {
        let bundle = variable("AWS_CA_BUNDLE").map(PathBuf::from);
        let bundle = bundle.as_deref().map(|path| ("AWS_CA_BUNDLE", path));
        let ca = ca.map(|path| ("the cluster's authority", path));
        let trusted: Vec<_> = bundle.into_iter().chain(ca).collect();
        Self::trusting(endpoint, credentials, &trusted, proxy)
    }

    /// `trusted` has files with certificates, and what errors call each.
    fn trusting(
        endpoint: Url,
        credentials: AwsCredentials,
        trusted: &[(&str, &Path)],
        proxy: Option<Proxy>,
    ) -> Result<Self> {
        let region = variable("AWS_REGION").or_else(|| variable("AWS_DEFAULT_REGION"));
        let mut http = gateway::direct_client()
            .user_agent(concat!("strongroom/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(CONNECT_TIMEOUT);
        if let Some(proxy) = proxy {
            http = http.proxy(proxy);
        }
        let mut roots = Vec::new();
        for (name, path) in trusted {
            let read = || -> Result<_> { Ok(Certificate::from_pem_bundle(&fs::read(path)?)?) };
            roots.extend(read().with_context(|| format!("reading {name}, {}", path.display()))?);
        }
        if !trusted.is_empty() {
            http = http.tls_certs_only(roots);
        }
        Ok(Self {
            endpoint,
            region: region.unwrap_or_else(|| "us-east-1".to_owned()),
            credentials,
            http: http.build()?,
        })
    }

    /// Sends a request about a bucket, or about `BUCKET/KEY`, and returns the answer.
    pub(crate) async fn send(
        &self,
        method: &Method,
        path: &str,
        query: &[(&str, &str)],
        body: Bytes,
    ) -> Result<S3Answer> {
        self.send_with(method, path, query, &[], body).await
    }

    /// The same with further headers, whose names are in lower case.
    pub(crate) async fn send_with(
        &self,
        method: &Method,
        path: &str,
        query: &[(&str, &str)],
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> Result<S3Answer> {
        let response = self
            .open(method, path, query, headers, (body.into(), TIMEOUT))
            .await?;
        let headers = response.headers().clone();
        Ok(S3Answer {
            headers,
            body: response.bytes().await.with_context(|| self.silence())?,
        })
    }

    fn silence(&self) -> String {
        format!("asking {}; is a gateway there?", self.endpoint)
    }

    /// Returns a successful response before its body is read. Request and response may take `time` together.
    pub(crate) async fn open(
        &self,
        method: &Method,
        path: &str,
        query: &[(&str, &str)],
        headers: &[(&str, &str)],
        (body, time): (Body, Duration),
    ) -> Result<Response> {
        let mut url = self.endpoint.clone();
        ensure!(is_addressable(path), "a URL cannot name {path:?}");
        let path = format!("/{path}");
        url.set_path(&utf8_percent_encode(&path, ENCODED).to_string());
        url.query_pairs_mut().clear().extend_pairs(query);
        // A form has a plus for a space. In a signed query it is a plus.
        let encoded = url.query().unwrap_or_default().replace('+', "%20");
        url.set_query(Some(&encoded));
        let headers =
            self.signed_headers(method, &path, query, headers, OffsetDateTime::now_utc())?;
        let request = self.http.request(method.clone(), url).headers(headers);
        let response = request
            .body(body)
            .timeout(time)
            .send()
            .await
            .with_context(|| self.silence())?;
        let (status, headers) = (response.status(), response.headers().clone());
        if status.is_success() {
            return Ok(response);
        }
        let body = response.bytes().await.with_context(|| self.silence())?;
        ensure!(
            !status.is_redirection(),
            "{} answered {status}, and redirects are not followed; name the endpoint that has the bucket",
            self.endpoint
        );
        let body = String::from_utf8_lossy(&body);
        let message = element(&body, "Message").or_else(|| element(&body, "Code"));
        let message = message.unwrap_or_else(|| format!("the gateway answered {status}"));
        let seconds = headers
            .get(RETRY_AFTER)
            .and_then(|it| it.to_str().ok()?.parse().ok());
        let retry_after = seconds.map(Duration::from_secs);
        Err(S3Refusal {
            status,
            retry_after,
            code: element(&body, "Code").unwrap_or_default(),
            headers,
            message,
        }
        .into())
    }

    fn signed_headers(
        &self,
        method: &Method,
        path: &str,
        query: &[(&str, &str)],
        further: &[(&str, &str)],
        now: OffsetDateTime,
    ) -> Result<HeaderMap> {
        let format = format_description!("[year][month][day]T[hour][minute][second]Z");
        let date = now.format(format)?;
        let url = &self.endpoint;
        let host = url.host_str().unwrap_or_default();
        let host = match url.port() {
            Some(port) => format!("{host}:{port}"),
            None => host.to_owned(),
        };
        let mut signed = vec![
            ("host", host.as_str()),
            ("x-amz-content-sha256", UNSIGNED),
            ("x-amz-date", date.as_str()),
        ];
        if let Some(token) = &self.credentials.token {
            signed.push(("x-amz-security-token", token));
        }
        signed.extend(further);
        signed.sort_unstable();
        let names: Vec<&str> = signed.iter().map(|(name, _)| *name).collect();
        let request = s3s_sigv4::create_canonical_request(
            method.as_str(),
            path,
            query,
            &signed,
            Payload::Unsigned,
        );
        let day = AmzDate::parse(&date).map_err(|_| anyhow!("the clock is wrong: {date}"))?;
        let region = &self.region;
        let text = s3s_sigv4::create_string_to_sign(&request, &day, region, "s3");
        let secret = self.credentials.secret.as_bytes();
        let signature = s3s_sigv4::calculate_signature(&text, secret, &day, region, "s3");
        let authorization = format!(
            "AWS4-HMAC-SHA256 Credential={}/{}/{region}/s3/aws4_request, SignedHeaders={}, Signature={signature}",
            self.credentials.key,
            day.fmt_date(),
            names.join(";"),
        );
        let mut headers = HeaderMap::new();
        for (name, value) in signed {
            headers.insert(
                HeaderName::from_bytes(name.as_bytes())?,
                HeaderValue::try_from(value)?,
            );
        }
        headers.insert(AUTHORIZATION, HeaderValue::try_from(authorization)?);
        Ok(headers)
    }
}

/// Whether a URL can have this path. URLs resolve `.` and `..`, so a request would be about another object.
pub(crate) fn is_addressable(path: &str) -> bool {
    !path.split('/').any(|part| part == "." || part == "..")
}

fn user_proxy() -> Option<Proxy> {
    let proxy = Proxy::https(USER_PROXIES.into_iter().find_map(variable)?).ok()?;
    Some(proxy.no_proxy(NoProxy::from_env()))
}

fn find_endpoint() -> Result<Url> {
    let endpoint = variable("AWS_ENDPOINT_URL_S3").or_else(|| variable("AWS_ENDPOINT_URL"));
    let endpoint = endpoint.context(
        "AWS_ENDPOINT_URL is not set: it is the address of a gateway, such as https://127.0.0.1:9443",
    )?;
    let endpoint =
        Url::parse(&endpoint).with_context(|| format!("AWS_ENDPOINT_URL is no URL: {endpoint}"))?;
    ensure!(
        ["http", "https"].contains(&endpoint.scheme()) && endpoint.host_str().is_some(),
        "AWS_ENDPOINT_URL does not begin with https:// or http://: {endpoint}"
    );
    Ok(endpoint)
}

fn find_credentials() -> Result<AwsCredentials> {
    if let (Some(key), Some(secret)) = (
        variable("AWS_ACCESS_KEY_ID"),
        variable("AWS_SECRET_ACCESS_KEY"),
    ) {
        return Ok(AwsCredentials {
            key,
            secret: Zeroizing::new(secret),
            token: variable("AWS_SESSION_TOKEN"),
        });
    }
    let profile = variable("AWS_PROFILE").unwrap_or_else(|| "default".to_owned());
    credentials_of_profile(&profile)
}

fn credentials_of_profile(profile: &str) -> Result<AwsCredentials> {
    let path = variable("AWS_SHARED_CREDENTIALS_FILE").map(PathBuf::from);
    let home = || std::env::home_dir().map(|home| home.join(".aws/credentials"));
    let path = path.or_else(home).context("there is no home folder")?;
    let Ok(text) = fs::read_to_string(&path).map(Zeroizing::new) else {
        bail!(
            "there are no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_SHARED_CREDENTIALS_FILE \
             ({} cannot be read)",
            path.display()
        );
    };
    parse_credentials(&text, profile)
        .with_context(|| format!("{} has no key of the profile {profile}", path.display()))
}

/// The key of a profile in a credentials file of the AWS clients.
fn parse_credentials(text: &str, profile: &str) -> Option<AwsCredentials> {
    let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
    let mut section = "";
    let mut found = [None, None, None];
    for line in lines.filter(|line| !line.starts_with(['#', ';'])) {
        if let Some(name) = line
            .strip_prefix('[')
            .and_then(|line| line.strip_suffix(']'))
        {
            section = name.trim();
        } else if section == profile
            && let Some((name, value)) = line.split_once('=')
        {
            let names = [
                "aws_access_key_id",
                "aws_secret_access_key",
                "aws_session_token",
            ];
            let name = name.trim().to_ascii_lowercase();
            if let Some(at) = names.iter().position(|known| *known == name) {
                found[at] = Some(value.trim().to_owned());
            }
        }
    }
    let [key, secret, token] = found;
    Some(AwsCredentials {
        key: key?,
        secret: Zeroizing::new(secret?),
        token,
    })
}

/// The text of the first element of a name in a document.
pub(crate) fn element(document: &str, name: &str) -> Option<String> {
    let (_, rest) = document.split_once(&format!("<{name}>"))?;
    let (text, _) = rest.split_once(&format!("</{name}>"))?;
    let text = text.replace("&lt;", "<").replace("&gt;", ">");
    Some(
        text.replace("&quot;", "\"")
            .replace("&apos;", "'")
            .replace("&amp;", "&"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Credentials are found in a file as people save it.
    /// Method: other cases, spaces and line ends, comments, a byte order mark; other profiles beside it.
    #[test]
    fn credentials_are_read_from_files() {
        let key = |key: &str, token: Option<&str>| AwsCredentials {
            key: key.to_owned(),
            secret: Zeroizing::new("s/=+".to_owned()),
            token: token.map(str::to_owned),
        };
        let plain = "[default]\naws_access_key_id=A\naws_secret_access_key=s/=+\n";
        let saved = "\u{feff}# mine\r\n[ other ]\r\naws_access_key_id = B\r\n\r\n[default]\r\n\
                     AWS_Access_Key_Id = A\r\naws_secret_access_key = s/=+\r\n; end\r\naws_session_token = t\r\n";
        assert_eq!(parse_credentials(plain, "default"), Some(key("A", None)));
        assert_eq!(
            parse_credentials(saved, "default"),
            Some(key("A", Some("t")))
        );
        for (text, profile) in [(plain, "other"), (saved, "other"), ("", "default")] {
            assert_eq!(parse_credentials(text, profile), None);
        }
    }

    /// The message of an error is shown as text.
    #[test]
    fn messages_are_found_in_documents() {
        let document = "<Error><Code>X</Code><Message>a &lt;b&gt; &amp;lt;</Message></Error>";
        assert_eq!(element(document, "Message").unwrap(), "a <b> &lt;");
        assert_eq!(element(document, "Resource"), None);
    }
}
