//! The messages of errors that are made from a code alone.

use s3s::{S3Error, S3ErrorCode};

/// The message that a client gets for an error.
pub(crate) fn message(error: &S3Error) -> &str {
    let code = error.code();
    match error.message() {
        Some(text) if Some(text) != code.default_message() => text,
        _ => of_code(code),
    }
}

/// s3s has the texts of S3's API reference. Some of those describe an error, or speak of Amazon.
#[rustfmt::skip]
fn of_code(code: &S3ErrorCode) -> &str {
    use S3ErrorCode::*;
    match code {
        BucketAlreadyOwnedByYou => "The bucket you tried to create already exists, and you own it.",
        MalformedXML => "The XML you provided was not well-formed or did not validate against our published schema",
        MissingRequestBodyError => "Request Body is empty",
        NoSuchVersion => "The specified version does not exist.",
        SignatureDoesNotMatch => "The request signature we calculated does not match the signature you provided. Check \
            your AWS secret access key and signing method.",
        _ => code.default_message().unwrap_or(code.as_str()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use s3s::s3_error;

    /// Every error has a message, and it never shows the cause of an internal error.
    #[test]
    fn every_error_has_a_message() {
        let internal = S3Error::internal_error(std::io::Error::other("secret"));
        for (error, expected) in [
            (s3_error!(AccessDenied), "Access Denied"),
            (s3_error!(AccessDenied, "Expired"), "Expired"),
            (s3_error!(MissingRequestBodyError), "Request Body is empty"),
            (S3Error::new(S3ErrorCode::Custom("Own".into())), "Own"),
            (
                internal,
                "We encountered an internal error. Please try again.",
            ),
        ] {
            assert_eq!(message(&error), expected);
        }
    }
}
