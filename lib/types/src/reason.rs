//! Codes for the errors and outcomes that programs act on, where S3's code or an error's variant says too little.
//!
//! An HTTP response has the code in a header. Where only text is passed on, the text has it in brackets.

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

    /// Whether a response with this value of the header has this reason.
    pub fn is_in_response(self, header: Option<&[u8]>) -> bool {
        header == Some(self.code().as_bytes())
    }

    /// Whether a text has this reason.
    pub fn is_in_text(self, text: &str) -> bool {
        text.contains(&self.tag())
    }
}
