//! OpenID Connect: the keys and tokens of providers, and logins with the device flow of RFC 8628.
//!
//! ```text
//! gateway          IdentityKeys   --.
//!                                   +--> token --> keys --> file, address, or discovery
//! metadata server  OpenIdProvider --'
//!                        `--> login --> the provider's endpoints, from discovery
//! ```
//!
//! Both check signatures and keep keys in the same way. A directory gives labels, so [`OpenIdProvider`] asks more of a
//! token: its age, its audience, and a name for the audit.
//!
//! Nothing in a token leads to a request: its header may name a key, but never where keys are.

mod cached;
mod discovery;
mod http;
mod identity_keys;
mod keys;
mod login;
mod oauth;
mod provider;
mod settings;
mod successors;
#[cfg(test)]
mod tests;
mod token;

pub use identity_keys::{IdentityKeys, IdentityProvider, IdentityProviderError};
pub use login::Login;
pub use provider::OpenIdProvider;
pub use token::{CLOCK_SKEW, VerifiedToken, claimed_issuer};
