//! The cryptography of all TLS connections.
//!
//! It is AWS-LC, with one exception. On x86 processors that have VAES but no AVX-512, AWS-LC does not use VAES, and its
//! AES-GCM takes a fifth of the time of a download. There, the AES suites of TLS 1.3 are those of `ring`, which is twice as
//! fast. Key exchange and signatures stay with AWS-LC, and so does everything in a FIPS build.

use rustls::crypto::{CryptoProvider, aws_lc_rs, ring};
use rustls::server::{ClientCertVerifierBuilder, WebPkiClientVerifier};
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, ServerConfig, WantsVerifier};
use std::sync::{Arc, LazyLock};

static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| Arc::new(mixed(uses_ring())));

/// The provider for this processor.
pub fn get() -> Arc<CryptoProvider> {
    Arc::clone(&PROVIDER)
}

/// Whether `ring` serves the AES suites of TLS 1.3.
pub fn uses_ring() -> bool {
    ring_is_faster() && !aws_lc_rs::default_provider().fips()
}

/// Begins the configuration of a client.
///
/// # Panics
/// Never: the provider has suites for each default version.
pub fn client_builder() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    let builder = ClientConfig::builder_with_provider(get()).with_safe_default_protocol_versions();
    builder.expect("there are suites for each version")
}

/// Begins the configuration of a server.
///
/// # Panics
/// Never: the provider has suites for each default version.
pub fn server_builder() -> ConfigBuilder<ServerConfig, WantsVerifier> {
    let builder = ServerConfig::builder_with_provider(get()).with_safe_default_protocol_versions();
    builder.expect("there are suites for each version")
}

/// Begins a verifier of clients' certificates.
pub fn client_verifier(roots: Arc<RootCertStore>) -> ClientCertVerifierBuilder {
    WebPkiClientVerifier::builder_with_provider(roots, get())
}

fn mixed(with_ring: bool) -> CryptoProvider {
    let mut provider = aws_lc_rs::default_provider();
    let faster = [
        ring::cipher_suite::TLS13_AES_256_GCM_SHA384,
        ring::cipher_suite::TLS13_AES_128_GCM_SHA256,
    ];
    for suite in &mut provider.cipher_suites {
        let same = faster.iter().find(|other| other.suite() == suite.suite());
        if with_ring && let Some(same) = same {
            *suite = *same;
        }
    }
    provider
}

#[cfg(target_arch = "x86_64")]
fn ring_is_faster() -> bool {
    is_x86_feature_detected!("vaes")
        && is_x86_feature_detected!("vpclmulqdq")
        && !is_x86_feature_detected!("avx512vl")
}

#[cfg(not(target_arch = "x86_64"))]
fn ring_is_faster() -> bool {
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A peer sees no difference, so servers with different processors work together.
    #[test]
    fn ring_changes_two_suites_and_not_the_offer() {
        let [plain, with_ring] = [false, true].map(|ring| mixed(ring).cipher_suites);
        assert_eq!(format!("{plain:?}"), format!("{with_ring:?}"));
        let both = plain.iter().zip(&with_ring);
        let both = both.filter_map(|(one, other)| one.tls13().zip(other.tls13()));
        let changed = both.filter(|(one, other)| !std::ptr::eq(*one, *other));
        assert_eq!(changed.count(), 2);
    }
}
