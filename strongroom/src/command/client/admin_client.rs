//! The admin API of a running cluster: HTTPS, with the operator's certificate.
//!
//! If the profile names several addresses, the first one that answers is used until the command ends: only that process
//! knows the work that it has begun. A request that may have been carried out is not sent to another address.

use super::cluster::{Cluster, RENEW_BELOW};
use crate::connection_file::ConnectionFile;
use anyhow::{Context, Result, anyhow, bail, ensure};
use ca::PeerCertificate;
use client::RemoteMetadata;
use gateway::AdminError;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Bytes;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::{CONTENT_TYPE, HOST};
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use rpc::connect_tcp;
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::cell::RefCell;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use types::HostAddress;

/// How long an answer may take. A server that waits for others reports after ten seconds that they are silent.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
/// How long replacing a disk may take: every run on the disk becomes a repair task.
pub(super) const LONG_TIMEOUT: Duration = Duration::from_secs(600);
/// How long one of several addresses may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Longest answer: hundreds of thousands of access keys.
const MAX_ANSWER_BYTES: usize = 64 << 20;

type AdminConnection = http1::Connection<TokioIo<TlsStream<TcpStream>>, Full<Bytes>>;

/// The admin API of one cluster.
pub(crate) struct AdminClient {
    profile: ConnectionFile,
    /// The server that has answered.
    answered: RefCell<Option<AdminAddress>>,
    /// [`CONNECT_TIMEOUT`], but for tests.
    connect_timeout: Duration,
    runtime: tokio::runtime::Runtime,
}

/// Where a server is asked.
#[derive(Clone)]
struct AdminAddress {
    /// As the profile has it.
    written: HostAddress,
    /// The IP address that was connected. A name may have several, each of another process.
    connected: Option<SocketAddr>,
}

/// An address that gave no answer.
struct NoAnswer {
    why: anyhow::Error,
    /// Whether the request may have been carried out.
    sent: bool,
}

impl Cluster {
    /// The cluster's API. Nothing is connected yet.
    pub(crate) fn api(&self) -> Result<AdminClient> {
        let profile = self.connection_file()?;
        ensure!(
            !profile.admin.is_empty(),
            "{} has no `admin`: add the admin address of a gateway or a storage server",
            self.cluster.display()
        );
        self.renew(&profile);
        AdminClient::of(profile)
    }

    /// The API of each process that the profile names, with its address.
    pub(crate) fn apis(&self) -> Result<Vec<(HostAddress, AdminClient)>> {
        let admin = self.connection_file()?.admin;
        let one = |address: HostAddress| Ok((address.clone(), self.api_at(address)?));
        admin.into_iter().map(one).collect()
    }

    /// The API of the one server at this address.
    pub(crate) fn api_at(&self, address: HostAddress) -> Result<AdminClient> {
        AdminClient::of(ConnectionFile {
            admin: vec![address],
            ..self.connection_file()?
        })
    }

    /// Renews the operator's certificate in time, if the profile names metadata servers.
    fn renew(&self, profile: &ConnectionFile) {
        let own = CertificateDer::from_pem_file(&profile.operator).ok();
        let own = own.and_then(|own| PeerCertificate::parse(&own).ok());
        let expires = own.is_some_and(|own| own.valid && own.remaining < RENEW_BELOW);
        if expires && !profile.metadata.is_empty() {
            // It prints its own errors, and there are weeks left.
            drop(self.ask(async |_: &RemoteMetadata| Ok(())));
        }
    }

    /// The path of the profile.
    pub(crate) fn file(&self) -> &Path {
        &self.cluster
    }

    /// The cluster's profile.
    pub(crate) fn connection_file(&self) -> Result<ConnectionFile> {
        ConnectionFile::read(&self.cluster)
    }
}

impl AdminClient {
    fn of(profile: ConnectionFile) -> Result<Self> {
        Ok(Self {
            profile,
            answered: RefCell::new(None),
            connect_timeout: CONNECT_TIMEOUT,
            runtime: tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?,
        })
    }

    /// Reads the value at a path.
    pub(crate) fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        let answer = self.request(Method::GET, path, Vec::new())?;
        read_answer_json(&answer)
    }

    /// Reads the text at a path.
    pub(crate) fn text(&self, path: &str) -> Result<String> {
        let answer = self.request(Method::GET, path, Vec::new())?;
        String::from_utf8(answer.into()).context("the answer is not text")
    }

    /// Creates something, and returns it.
    pub(crate) fn post<T: DeserializeOwned>(&self, path: &str, body: &impl Serialize) -> Result<T> {
        let answer = self.request(Method::POST, path, serde_json::to_vec(body)?)?;
        read_answer_json(&answer)
    }

    /// Does long work, and returns its result.
    pub(crate) fn post_long<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T> {
        let answer =
            self.request_within(LONG_TIMEOUT, Method::POST, path, serde_json::to_vec(body)?)?;
        read_answer_json(&answer)
    }

    /// Starts long work.
    pub(crate) fn begin(&self, path: &str, body: &impl Serialize) -> Result<()> {
        self.request(Method::POST, path, serde_json::to_vec(body)?)
            .map(drop)
    }

    /// Sets something.
    pub(crate) fn put(&self, path: &str, body: &impl Serialize) -> Result<()> {
        self.request(Method::PUT, path, serde_json::to_vec(body)?)
            .map(drop)
    }

    /// Sets something, and returns the answer.
    pub(crate) fn put_for_answer<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T> {
        let answer = self.request(Method::PUT, path, serde_json::to_vec(body)?)?;
        read_answer_json(&answer)
    }

    /// Removes something.
    pub(crate) fn delete(&self, path: &str) -> Result<()> {
        self.request(Method::DELETE, path, Vec::new()).map(drop)
    }

    fn request(&self, method: Method, path: &str, body: Vec<u8>) -> Result<Bytes> {
        self.request_within(ANSWER_TIMEOUT, method, path, body)
    }

    fn request_within(
        &self,
        timeout: Duration,
        method: Method,
        path: &str,
        body: Vec<u8>,
    ) -> Result<Bytes> {
        let tls = TlsConnector::from(Arc::new(self.tls()?));
        let reads = method == Method::GET;
        let answered = self.answered.borrow().clone();
        let addresses = match answered {
            Some(answered) => vec![answered],
            None => {
                let all = self.profile.admin.iter().cloned();
                let unconnected = |written| AdminAddress {
                    written,
                    connected: None,
                };
                all.map(unconnected).collect()
            }
        };
        let ready = match addresses.len() {
            1 => timeout,
            _ => self.connect_timeout,
        };
        let mut errors = Vec::new();
        for mut admin in addresses {
            let request = Request::builder()
                .method(method.clone())
                .uri(path)
                .header(HOST, admin.written.to_string())
                .header(CONTENT_TYPE, "application/json")
                .body(Full::new(Bytes::from(body.clone())))?;
            let asked = request_at(&tls, &mut admin, ready, timeout, request);
            match self.runtime.block_on(asked) {
                Ok(response) => {
                    self.answered.replace(Some(admin));
                    return response;
                }
                Err(NoAnswer { why, sent }) if sent && !reads => return Err(why),
                Err(NoAnswer { why, .. }) => errors.push(why),
            }
        }
        if errors.len() == 1 {
            return Err(errors.remove(0));
        }
        let each: Vec<String> = errors.iter().map(|why| format!("{why:#}")).collect();
        bail!("none of the admin addresses answers: {}", each.join("; "))
    }

    fn tls(&self) -> Result<rustls::ClientConfig> {
        let ConnectionFile { ca, operator, .. } = &self.profile;
        let attempt = || -> Result<rustls::ClientConfig> {
            let mut roots = RootCertStore::empty();
            roots.add(CertificateDer::from_pem_file(ca)?)?;
            let certificate = CertificateDer::from_pem_file(operator)?;
            let key = PrivateKeyDer::from_pem_file(operator)?;
            Ok(rustls::ClientConfig::builder()
                .with_root_certificates(roots)
                .with_client_auth_cert(vec![certificate], key)?)
        };
        attempt().with_context(|| format!("reading {} and {}", ca.display(), operator.display()))
    }
}

/// Sends a request to one address. An error in the answer is an answer, too.
async fn request_at(
    tls: &TlsConnector,
    admin: &mut AdminAddress,
    ready: Duration,
    timeout: Duration,
    request: Request<Full<Bytes>>,
) -> Result<Result<Bytes>, NoAnswer> {
    let written = admin.written.clone();
    let slow = |within: Duration| {
        anyhow!("{written} did not answer within {within:?}; see the log of that process")
    };
    let unsent = |why| NoAnswer { why, sent: false };
    let connected = tokio::time::timeout(ready, connect(tls, admin)).await;
    let connected = connected.unwrap_or_else(|_| Err(slow(ready)));
    let (mut sender, connection) = connected.map_err(unsent)?;
    let exchange = async {
        let response = sender.send_request(request).await;
        let response = response.map_err(|error| NoAnswer {
            why: error.into(),
            sent: true,
        })?;
        read_answer(response).await
    };
    let answered = async {
        tokio::select! {
            answer = exchange => answer,
            closed = connection => {
                let why = anyhow!("the connection closed before the answer: {closed:?}");
                Err(NoAnswer { why, sent: true })
            }
        }
    };
    let answered = tokio::time::timeout(timeout, answered).await;
    answered.unwrap_or_else(|_| {
        let why = slow(timeout);
        Err(NoAnswer { why, sent: true })
    })
}

async fn connect(
    tls: &TlsConnector,
    admin: &mut AdminAddress,
) -> Result<(SendRequest<Full<Bytes>>, AdminConnection)> {
    let written = &admin.written;
    let address = admin.connected.map_or_else(|| written.clone(), Into::into);
    let socket = connect_tcp(&address, "admin of the profile").await;
    let socket = socket.with_context(|| {
        format!("connecting to {written}; is the cluster running, and this its profile?")
    })?;
    admin.connected = Some(socket.peer_addr()?);
    let name = ServerName::try_from(written.host())?;
    let stream = tls
        .connect(name, socket)
        .await
        .with_context(|| format!("greeting {written} over TLS"))?;
    Ok(http1::handshake(TokioIo::new(stream)).await?)
}

/// The body of an answer. An error in it is an answer, too.
async fn read_answer(response: Response<hyper::body::Incoming>) -> Result<Result<Bytes>, NoAnswer> {
    let status = response.status();
    let body = Limited::new(response.into_body(), MAX_ANSWER_BYTES)
        .collect()
        .await;
    let body = body.map_err(|why| NoAnswer {
        why: anyhow::Error::from_boxed(why),
        sent: true,
    })?;
    let body = body.to_bytes();
    if status.is_success() {
        return Ok(Ok(body));
    }
    Ok(Err(anyhow!(server_error(&body, status))))
}

/// The message in an answer that reports an error.
pub(super) fn server_error(body: &[u8], status: StatusCode) -> String {
    match serde_json::from_slice::<AdminError>(body) {
        Ok(error) => error.message,
        Err(_) => format!("the server answered {status}"),
    }
}

/// Whether a request failed because the server has no such route, as one of an earlier build.
pub(crate) fn is_unknown_route(error: &anyhow::Error) -> bool {
    error.to_string() == server_error(&[], StatusCode::NOT_FOUND)
}

/// Decodes an answer.
pub(super) fn read_answer_json<T: DeserializeOwned>(answer: &[u8]) -> Result<T> {
    serde_json::from_slice(answer)
        .context("the answer cannot be decoded; the server may run another version")
}

/// Encodes a text for a path or a query.
pub(crate) fn percent_encode(text: &str) -> String {
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._".contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            encoded += &format!("%{byte:02X}");
        }
    }
    encoded
}

#[cfg(test)]
mod tests {
    use super::*;
    use ca::{Authority, Identity, Role};
    use futures::FutureExt;
    use futures::future::BoxFuture;
    use gateway::{AdminServer, Limits, TlsEndpoint};
    use types::{ClusterId, NodeId};

    /// A server whose status is its name.
    struct Says(&'static str);

    impl gateway::StatusReporter for Says {
        fn ready(&self) -> BoxFuture<'_, Result<(), String>> {
            async { Ok(()) }.boxed()
        }

        fn status(&self) -> BoxFuture<'_, serde_json::Value> {
            async { self.0.into() }.boxed()
        }

        fn metrics(&self) -> String {
            String::new()
        }
    }

    impl gateway::AdminOperations for Says {}

    /// Of several admin addresses, the first one that answers is used until the command ends. If none answers, the
    /// error names all.
    #[test]
    fn the_next_address_is_asked_when_one_does_not_answer() {
        let cluster = ClusterId::new([1; 16]);
        let made = Authority::generate().unwrap();
        let authority = Authority::load(&made).unwrap();
        let folder = tempfile::tempdir().unwrap();
        let [ca, operator] = ["ca.pem", "operator.pem"].map(|name| folder.path().join(name));
        std::fs::write(&ca, &made.certificate_pem).unwrap();
        let own = authority.client_files(&Identity::operator(cluster), 90);
        let own = own.unwrap();
        let own = format!("{}{}", own.key_pem, own.certificate_pem);
        std::fs::write(&operator, own).unwrap();

        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let identity = Identity::server(cluster, Role::Gateway, NodeId::new(4));
        let start = |name| {
            let names = ["127.0.0.1".to_owned()];
            let credentials = authority.credentials(&identity, &names).unwrap();
            let tls = credentials.mutual_tls_server(&[Role::Operator]).unwrap();
            let listen = TlsEndpoint::mutual("127.0.0.1:0".parse().unwrap(), tls);
            let (report, operations) = (Arc::new(Says(name)), Arc::new(Says(name)));
            let started = AdminServer::start(listen, report, operations, Limits::default());
            runtime.block_on(started).unwrap()
        };
        let (first, second) = (start("first"), start("second"));
        // Accepts no connection, like a frozen process.
        let frozen = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let silent = frozen.local_addr().unwrap();
        let asking = |admin: Vec<SocketAddr>| {
            let api = AdminClient::of(ConnectionFile {
                admin: admin.into_iter().map(Into::into).collect(),
                ca: ca.clone(),
                operator: operator.clone(),
                metadata: std::collections::BTreeMap::new(),
            });
            AdminClient {
                connect_timeout: Duration::from_millis(300),
                ..api.unwrap()
            }
        };

        let api = asking(vec![silent, first.address(), second.address()]);
        let ask = |api: &AdminClient| api.get::<String>("/status");
        assert_eq!(ask(&api).unwrap(), "first");
        let lost = vec![silent, first.address()];
        runtime.block_on(first.shutdown());
        ask(&api).expect_err("another process does not know the work of the first");

        let refused = ask(&asking(lost.clone())).unwrap_err().to_string();
        for address in &lost {
            assert!(refused.contains(&address.to_string()), "{refused}");
        }
        let all = vec![silent, lost[1], second.address()];
        assert_eq!(ask(&asking(all)).unwrap(), "second");
    }
}
