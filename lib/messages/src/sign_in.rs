//! Signing in with a [directory](super::directories). A gateway passes the proof on, and a metadata server verifies it.
//!
//! ```text
//! password, token, device code --sign_in--> session, and for a login a ticket
//!                       ticket --sign_in--> the directory is asked again --> the next session and ticket
//! ```
//!
//! A ticket is stored nowhere, like a session. It has no password, and gives only the role and the label of its login.

use super::accounts::{AccessKeySecret, PolicyDocument};
use super::metadata::WallTime;
use super::roles::IssuedSession;
use serde::{Deserialize, Serialize};

/// The longest ticket, in bytes. It contains a provider's refresh token.
pub const MAX_TICKET_BYTES: usize = 24 << 10;

/// What gateways know of a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectoryOffer {
    pub name: String,
    /// The issuer of its tokens. `None`: it has none.
    pub issuer: Option<String>,
    /// How people log in. `None`: they do not.
    pub login: Option<LoginMethod>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoginMethod {
    Password,
    /// With a browser on any host, which confirms a [`DeviceLogin`].
    Device,
}

/// How somebody proves who they are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Proof {
    Password {
        directory: String,
        user: String,
        password: AccessKeySecret,
    },
    /// A token of an OpenID Connect provider. It begins no login.
    Token {
        directory: String,
        token: AccessKeySecret,
    },
    /// [`DeviceLogin::device_code`], once the person has confirmed it.
    Device {
        directory: String,
        code: AccessKeySecret,
    },
    /// The ticket of a login. Role and label of the request are not looked at.
    Ticket(AccessKeySecret),
}

/// A request for a session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignIn {
    pub proof: Proof,
    /// Only rules with this role count.
    pub role: Option<String>,
    /// Only rules with this label count. It is written as people write labels.
    pub label: Option<String>,
    /// The name of the session. `None`: it is named after the person.
    pub session: Option<String>,
    /// A policy that limits the session.
    pub policy: Option<PolicyDocument>,
    /// How long the session lasts at most. The directory and the role may allow less.
    pub seconds: Option<u32>,
}

impl SignIn {
    /// Whether its client renews the session by repeating it. Only a login names no duration.
    pub fn is_of_job(&self) -> bool {
        self.seconds.is_some()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedIn {
    pub issued: IssuedSession,
    /// The label of the session, in names.
    pub label: String,
    /// `None`: the proof was a token, or the provider does not renew.
    pub renewal: Option<Renewal>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewal {
    pub ticket: AccessKeySecret,
    /// When the login ends.
    pub expires: WallTime,
}

/// A login that waits for its person, as in RFC 8628.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceLogin {
    pub device_code: AccessKeySecret,
    /// What the person enters at `address`.
    pub user_code: String,
    pub address: String,
    /// An address that has the code already.
    pub complete_address: Option<String>,
    /// The pause between two attempts.
    pub interval_seconds: u32,
    pub expires_in_seconds: u32,
}

/// Why nobody was signed in. Anybody can get these answers, so they name no group, role or label.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum SignInRefusal {
    #[error("no directory of this name takes such a proof")]
    NoSuchDirectory,
    #[error("the name or the password is wrong, or the account is closed")]
    WrongPassword,
    #[error("the token is malformed, its signature is wrong, or it lacks a claim")]
    InvalidToken,
    #[error("the token is for another audience")]
    WrongAudience,
    #[error("the token has expired or is too old; ask the identity provider for a new one")]
    ExpiredToken,
    #[error(
        "an operator has ended this sign-in; a token counts if it was issued more than a minute after that"
    )]
    SignedOut,
    #[error("the login has ended or was declined; run `strongroom login`")]
    LoginEnded,
    #[error("the login was not confirmed yet")]
    Pending,
    #[error("the login was not confirmed yet, and the provider asks for longer pauses")]
    TooFast,
    #[error("no rule of the directory gives you such a role and label at this gateway")]
    NoRule,
    #[error("the directory does not answer; try again, or ask an operator to check it")]
    Unreachable,
}
