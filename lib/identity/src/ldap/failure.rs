//! Why one replica has given no answer.

use ldap3::LdapError;
use std::io;

#[derive(Debug)]
pub(super) struct Failure {
    /// For operators. It never quotes the server, whose messages may name a person.
    pub(super) reason: String,
    pub(super) may_fail_over: bool,
    /// The server's result code, if it has sent one.
    pub(super) code: Option<u32>,
}

impl Failure {
    pub(super) fn new(reason: impl Into<String>) -> Self {
        Self {
            reason: reason.into(),
            may_fail_over: true,
            code: None,
        }
    }

    /// For a result code of RFC 4511, appendix A.
    pub(super) fn of_code(code: u32) -> Self {
        let meaning = match code {
            3 => "the server's time limit is exceeded",
            4 | 11 => "the server's limit on entries is exceeded",
            10 => "the server refers to another server, and referrals are not followed",
            32 => "the entry does not exist, or bind_dn may not see it",
            49 => "the DN or the password is wrong, or the account is closed",
            50 => "bind_dn may not read this",
            51 | 52 => "the server is busy or unavailable",
            _ => "the server refuses",
        };
        Self {
            code: Some(code),
            ..Self::new(format!("{meaning} (LDAP result {code})"))
        }
    }

    /// The reader gets no usable value of an attribute that the answer depends on.
    pub(super) fn of_attribute(attribute: &str) -> Self {
        Self::new(format!(
            "a person's {attribute} is malformed or missing; check the flavour, and that bind_dn may read it"
        ))
    }

    pub(super) fn malformed() -> Self {
        Self::new("the server's answer is malformed")
    }

    /// Adds what was tried.
    pub(super) fn during(mut self, what: &str) -> Self {
        self.reason = format!("{what}: {}", self.reason);
        self
    }

    /// The server may have counted a wrong password, so no other replica gets it.
    pub(super) fn without_failover(mut self) -> Self {
        self.may_fail_over = false;
        self
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => Self::new("the server has closed the connection"),
            _ => Self::new(error.to_string()),
        }
    }
}

impl From<LdapError> for Failure {
    fn from(error: LdapError) -> Self {
        match error {
            LdapError::LdapResult { result } => Self::of_code(result.rc),
            error => Self::new(error.to_string()),
        }
    }
}
