//! Which servers of a directory are trusted.

use rustls::CertificateError::{Other, UnknownIssuer};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use std::sync::Arc;

/// Trusts only the certificates in `authority`, or without it those of the host.
pub(crate) fn config(authority: Option<&[u8]>) -> Result<ClientConfig, String> {
    let (mut roots, mut named) = (RootCertStore::empty(), Vec::new());
    let problem = if let Some(pem) = authority {
        named = CertificateDer::pem_slice_iter(pem)
            .collect::<Result<_, _>>()
            .unwrap_or_default();
        let (_, unusable) = roots.add_parsable_certificates(named.clone());
        (roots.is_empty() || unusable > 0)
            .then_some("the authority must be one or more certificates in PEM")
    } else {
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        roots
            .is_empty()
            .then_some("this host trusts no certificates; give the authority")
    };
    problem.map_or(Ok(()), Err)?;
    // rustls is built with two providers, and cannot choose.
    let provider = Arc::new(aws_lc_rs::default_provider());
    let usual =
        WebPkiServerVerifier::builder_with_provider(roots.into(), Arc::clone(&provider)).build();
    let usual = usual.map_err(|error| error.to_string())?;
    let builder =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.map_err(|error| error.to_string())?.dangerous();
    Ok(builder
        .with_custom_certificate_verifier(Arc::new(Verifier { usual, named }))
        .with_no_client_auth())
}

/// Also accepts a server whose own certificate the operators have named. OpenSSL marks a self-signed one as an authority.
#[derive(Debug)]
struct Verifier {
    usual: Arc<WebPkiServerVerifier>,
    named: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.usual.verify_server_cert(own, chain, name, ocsp, now) {
            // Its dates are checked first, and have errors of their own.
            Err(Error::InvalidCertificate(Other(_) | UnknownIssuer))
                if self.named.iter().any(|it| it[..] == own[..]) =>
            {
                // One of several must not speak for the host of another.
                if self.named.len() > 1 {
                    rustls::client::verify_server_name(&own.try_into()?, name)?;
                }
                Ok(ServerCertVerified::assertion())
            }
            verdict => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls12_signature(message, own, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls13_signature(message, own, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.usual.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, date_time_ymd};

    #[test]
    fn a_self_signed_server_counts_while_it_is_named_and_in_date() {
        let [named, other, expired] = [4000, 4000, 2000].map(|year| {
            let mut params = CertificateParams::new(["dc1".to_owned()]).unwrap();
            (params.is_ca, params.not_after) = (
                IsCa::Ca(BasicConstraints::Unconstrained),
                date_time_ymd(year, 1, 1),
            );
            params
                .self_signed(&KeyPair::generate().unwrap())
                .unwrap()
                .der()
                .clone()
        });
        let mut roots = RootCertStore::empty();
        roots.add(named.clone()).unwrap();
        let usual = WebPkiServerVerifier::builder_with_provider(
            roots.into(),
            aws_lc_rs::default_provider().into(),
        );
        let verifier = Verifier {
            usual: usual.build().unwrap(),
            named: vec![named.clone(), expired.clone()],
        };
        let host = ServerName::try_from("dc1").unwrap();
        let counts = |own| {
            verifier
                .verify_server_cert(&own, &[], &host, &[], UnixTime::now())
                .is_ok()
        };
        assert_eq!([named, other, expired].map(counts), [true, false, false]);
    }
}
