//! The cluster's certificate authority, and mutual TLS between the servers to which it issues certificates.
//!
//! ```text
//! identity.rs           cluster, role and node id, as a certificate names them
//! peer_certificate.rs   the content of a peer's certificate
//! trust.rs              which genuine certificates are still accepted, and for which roles
//! provider.rs           the cryptography of TLS
//! tls.rs                mutual TLS between holders of such certificates
//! token.rs              the token with which one server joins the cluster
//! authority.rs          issues certificates and tokens
//! signature.rs          texts that a server has signed
//! ```
//!
//! Each file uses only those above it.
//!
//! All connections between processes use mutual TLS under this one authority. TLS proves to both ends that the other
//! has a certificate of the authority. It also proves to a client that it has reached the server that it meant. What a
//! caller may do, the server decides by the role in [`Identity::from_certificate`].
//!
//! A certificate is valid for months, but the right to use it can end within seconds, for example when a server is
//! removed. So the metadata servers distribute a [`TrustList`], and servers check it for as long as a connection is
//! open.
//!
//! This crate does no I/O.

mod authority;
mod identity;
mod peer_certificate;
pub mod provider;
mod signature;
mod tls;
mod token;
mod trust;

pub use authority::{
    Authority, AuthorityError, CertificateAndKey, CertificateRequest, fingerprint, requested_key,
    to_pem,
};
pub use identity::{Identity, IdentityError, MAX_LABEL_IDS, Role};
pub use peer_certificate::{PeerCertificate, validity_seconds};
pub use signature::{SignatureError, TextSignature};
pub use tls::{ALPN_HTTP2, Credentials, MutualTls};
pub use token::{JoinToken, TokenError};
pub use trust::{AdmissionPolicy, TrustList, TrustStatus, registered_role};
