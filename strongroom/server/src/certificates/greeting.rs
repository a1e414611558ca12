//! Asks an S3 listener for its certificate.

use anyhow::{Context, Result};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{DigitallySignedStruct, SignatureScheme};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio_rustls::TlsConnector;
use types::HostAddress;

pub(crate) const GREETING_TIMEOUT: Duration = Duration::from_secs(5);
/// The header of the PROXY protocol for a connection that has no other client.
const OWN_CONNECTION: &[u8] = b"PROXY UNKNOWN\r\n";

/// Remembers whether the gateway knows this machine as a proxy.
#[derive(Default)]
pub struct Greeter {
    is_proxy: AtomicBool,
}

impl Greeter {
    pub async fn greet(&self, address: &HostAddress) -> Result<CertificateDer<'static>> {
        let greet =
            |is_proxy| shown_certificate(address, if is_proxy { OWN_CONNECTION } else { &[] });
        let is_proxy = self.is_proxy.load(Ordering::Relaxed);
        let error = match greet(is_proxy).await {
            Err(error) => error,
            shown => return shown,
        };
        let shown = greet(!is_proxy).await.or(Err(error))?;
        self.is_proxy.store(!is_proxy, Ordering::Relaxed);
        Ok(shown)
    }
}

/// The certificate that a server shows, whoever has signed it. The server gets only `first` and the handshake.
async fn shown_certificate(address: &HostAddress, first: &[u8]) -> Result<CertificateDer<'static>> {
    let config = ca::provider::client_builder();
    let provider = Arc::clone(config.crypto_provider());
    let config = config
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyCertificate(provider)))
        .with_no_client_auth();
    let name = ServerName::try_from(address.host())?;
    let greeted = async {
        let mut socket = rpc::connect_tcp(address, "the file").await?;
        socket.write_all(first).await?;
        TlsConnector::from(Arc::new(config))
            .connect(name, socket)
            .await
    };
    let stream = tokio::time::timeout(GREETING_TIMEOUT, greeted).await??;
    let shown = stream
        .get_ref()
        .1
        .peer_certificates()
        .and_then(<[_]>::first);
    Ok(shown
        .context("it shows no certificate")?
        .clone()
        .into_owned())
}

/// Accepts every certificate, since it is only compared.
#[derive(Debug)]
struct AnyCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let known = &self.0.signature_verification_algorithms;
        rustls::crypto::verify_tls12_signature(message, certificate, signature, known)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let known = &self.0.signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, certificate, signature, known)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
