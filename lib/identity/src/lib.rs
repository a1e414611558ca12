//! Asks directories who somebody is, and which rules fit them.
//!
//! ```text
//! password             --> ldap     --.
//! token, device code   --> openid   --+--> Person --> the rules of the directory that fit
//! ```
//!
//! | part | job |
//! | --- | --- |
//! | [`ldap`] | people and their nested groups in LDAP and Active Directory, over TLS |
//! | [`openid`] | keys and tokens of OpenID Connect providers; the device flow and its renewals |
//! | [`DirectoryClient`] | one of the two, with its rules |
//!
//! Metadata servers use all of it. Gateways use [`openid`] for the providers that give no label.
//!
//! Requests go only to addresses that operators have configured, or that the configured issuer names. An answer is yes,
//! no, or [not known](IdentityError::Unreachable). Nobody is admitted or turned away for good on an incomplete answer.

mod client;
mod error;
pub mod ldap;
pub mod openid;
mod person;
mod roles;
mod tls;

pub use client::{DirectoryClient, Source};
pub use error::{DEADLINE, IdentityError, SettingsError};
pub use person::Person;
pub use roles::unusable_roles;
