//! Codes for the errors and outcomes that programs act on, where S3's code or an error's variant says too little.
//!
//! An HTTP response has the code in a header. Where only text is passed on, the text has it in brackets. Releases up to
//! 0.4.0 send no codes, so their wording is listed here, and nowhere else. Their programs look for the same words in
//! this build's messages. The Python package has its part of the list in `reasons.py`.

/// Why something was refused, or how it has ended. The name of a variant is its code, and never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// An object lock forbids the change.
    ObjectLocked,
    /// The sender of a transfer has changed its packs since the previous pack.
    PackLayoutChanged,
    /// The proof of a sign-in may be right, but no rule of the directory fits.
    NoRuleFits,
    /// A session was not renewed in time, and its login is still valid.
    RenewalLate,
    /// A metadata server is not removed yet, because its audit trail is being copied. The call has to be repeated.
    HandoverUnderWay,
    /// A restore has admitted everybody who had access in the backup.
    AccessAsInBackup,
    /// A restore has admitted nobody.
    AccessForNobody,
    /// A gateway does not know `identity` in a batch. Only releases up to 0.3.0 refuse it.
    BatchIdentityUnknown,
    /// A site refuses a data set version that its operators have destroyed. It takes the other versions.
    VersionDestroyed,
}

impl Reason {
    /// The response header with the code.
    pub const HEADER: &str = "x-strongroom-reason";

    /// The value of the header.
    pub fn code(self) -> String {
        format!("{self:?}")
    }

    /// The code as a part of a text.
    pub fn tag(self) -> String {
        format!("[{self:?}]")
    }

    /// Whether a response with this value of the header and this message has this reason.
    pub fn is_in_response(self, header: Option<&[u8]>, message: &str) -> bool {
        match header {
            Some(code) => code == self.code().as_bytes(),
            None => message.contains(self.released_wording()),
        }
    }

    /// Whether a text has this reason.
    pub fn is_in_text(self, text: &str) -> bool {
        text.contains(&self.tag()) || text.contains(self.released_wording())
    }

    fn released_wording(self) -> &'static str {
        match self {
            Self::ObjectLocked => "object protected by object lock",
            Self::PackLayoutChanged => "this pack does not follow the one before",
            Self::NoRuleFits => "no rule of the directory gives you such a role and label",
            Self::RenewalLate => "The login is still good",
            Self::HandoverUnderWay => "its audit trail is being handed over",
            Self::AccessAsInBackup => "access   as in the backup",
            Self::AccessForNobody => "access   nobody",
            Self::BatchIdentityUnknown => "unknown field `identity`",
            Self::VersionDestroyed => "[VersionDestroyed]",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wording_counts_only_without_a_code() {
        let released = "this pack does not follow the one before, since";
        for (code, message, expected) in [
            (Some("PackLayoutChanged"), "other words", true),
            (Some("OfALaterBuild"), released, false),
            (None, released, true),
            (None, "other words", false),
        ] {
            let found = Reason::PackLayoutChanged.is_in_response(code.map(str::as_bytes), message);
            assert_eq!(found, expected, "{code:?} {message}");
        }
    }
}
