//! Tests over http and https. Clients frame and sign requests differently over each, so both must be tested. Tests on
//! the shared cluster run over both ([`over_both`]). Tests with their own cluster alternate.

use crate::support;
use aws_sdk_s3::Client;
use aws_sdk_s3::config::SharedHttpClient;
use aws_smithy_http_client::Builder;
use aws_smithy_http_client::tls::rustls_provider::CryptoMode;
use aws_smithy_http_client::tls::{Provider, TlsContext, TrustStore};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConnection, RootCertStore, StreamOwned};
use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::sync::Arc;
use strongroom_tests::Cluster;
use strongroom_tests::raw::{self, Answer};

/// The scheme of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scheme {
    Http,
    /// The client checks the certificate with the authority in the cluster's `ca.pem`.
    Https,
}

impl Scheme {
    /// Alternates between the two.
    pub(crate) fn turn(round: usize) -> Self {
        [Self::Http, Self::Https][round % 2]
    }

    pub(crate) fn server(self, cluster: &Cluster) -> SocketAddr {
        match self {
            Self::Http => cluster.endpoints().s3,
            Self::Https => cluster.endpoints().s3_tls,
        }
    }

    /// The beginning of the cluster's URLs.
    pub(crate) fn url(self, cluster: &Cluster) -> String {
        let name = match self {
            Self::Http => "http",
            Self::Https => "https",
        };
        format!("{name}://{}", self.server(cluster))
    }

    /// A client with the cluster's own credentials.
    pub(crate) fn client(self, cluster: &Cluster) -> Client {
        let keys = cluster
            .credentials()
            .expect("the cluster wrote credentials");
        support::client_as(cluster, self, &keys.access_key, &keys.secret_key)
    }

    pub(crate) fn connector(self, cluster: &Cluster) -> SharedHttpClient {
        match self {
            Self::Http => Builder::new().build_http(),
            Self::Https => {
                let pem = fs::read(authority(cluster)).expect("the cluster wrote ca.pem");
                trusting(pem)
            }
        }
    }

    /// Sends one request as text.
    pub(crate) fn ask(
        self,
        cluster: &Cluster,
        method: &str,
        target: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> Answer {
        let server = self.server(cluster);
        let stream = raw::connect(server).expect("a connection");
        let answer = match self {
            Self::Http => raw::request_on(stream, server, method, target, headers, body),
            Self::Https => {
                let stream = session(cluster, stream);
                raw::request_on(stream, server, method, target, headers, body)
            }
        };
        answer.expect("an answer")
    }
}

/// A connector for https that trusts only this authority.
pub(crate) fn trusting(pem: Vec<u8>) -> SharedHttpClient {
    let trust = TrustStore::empty().with_pem_certificate(pem);
    let context = TlsContext::builder().with_trust_store(trust).build();
    Builder::new()
        .tls_provider(Provider::Rustls(CryptoMode::AwsLc))
        .tls_context(context.expect("a TLS context"))
        .build_https()
}

/// A TLS stream.
pub(crate) type Session = StreamOwned<ClientConnection, TcpStream>;

/// A TLS stream on a connection to the cluster, before the handshake.
pub(crate) fn session(cluster: &Cluster, stream: TcpStream) -> Session {
    let server = Scheme::Https.server(cluster);
    let mut roots = RootCertStore::empty();
    let pem = CertificateDer::from_pem_file(authority(cluster)).expect("a certificate");
    roots.add(pem).expect("a root");
    let config = ca::provider::client_builder()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let session = ClientConnection::new(Arc::new(config), server.ip().into());
    StreamOwned::new(session.expect("a session"), stream)
}

fn authority(cluster: &Cluster) -> PathBuf {
    cluster.data().join("ca.pem")
}

/// Access to the shared cluster for one test, with the name of its own bucket.
#[derive(Clone, Debug)]
pub(crate) struct Reach {
    pub(crate) scheme: Scheme,
    pub(crate) client: Client,
    /// The bucket does not exist yet.
    pub(crate) bucket: String,
}

impl Reach {
    /// `test` is the name of the test, which must be unique for this scheme.
    pub(crate) fn new(scheme: Scheme, test: &str) -> Self {
        let words = test.replace('_', "-");
        Self {
            scheme,
            client: scheme.client(support::cluster()),
            bucket: format!("{words}-{scheme:?}").to_lowercase(),
        }
    }

    /// Creates the bucket.
    pub(crate) async fn with_bucket(&self) -> (Client, String) {
        support::make_bucket(&self.client, &self.bucket).await;
        (self.client.clone(), self.bucket.clone())
    }

    /// Sends one request as text to the shared cluster.
    pub(crate) fn ask(
        &self,
        method: &str,
        target: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> Answer {
        self.scheme
            .ask(support::cluster(), method, target, headers, body)
    }

    /// The path and query of a URL of the shared cluster.
    pub(crate) fn target(&self, url: &str) -> String {
        let server = self.scheme.url(support::cluster());
        url.strip_prefix(&server)
            .expect("a URL of this server")
            .to_owned()
    }
}

/// Makes two tests of each `async fn NAME(reach: Reach)`, over http and over https. A function that is missing in the
/// list is dead code, which the lints refuse.
macro_rules! over_both {
    ($($test:ident),+ $(,)?) => {
        mod http {
            $(#[tokio::test]
            async fn $test() {
                super::$test($crate::scheme::Reach::new($crate::scheme::Scheme::Http, stringify!($test))).await;
            })+
        }
        mod https {
            $(#[tokio::test]
            async fn $test() {
                super::$test($crate::scheme::Reach::new($crate::scheme::Scheme::Https, stringify!($test))).await;
            })+
        }
    };
}
pub(crate) use over_both;
