//! The messages of errors that are made from a code alone. The texts are from the list of errors in S3's API reference.

use s3s::{S3Error, S3ErrorCode};

/// The message that a client gets for an error.
pub(crate) fn message(error: &S3Error) -> &str {
    error.message().unwrap_or_else(|| of_code(error.code()))
}

#[rustfmt::skip]
fn of_code(code: &S3ErrorCode) -> &str {
    use S3ErrorCode::*;
    match code {
        AccessDenied => "Access Denied",
        AuthorizationHeaderMalformed => "The authorization header you provided is invalid.",
        AuthorizationQueryParametersError => "The authorization query parameters that you provided are not valid.",
        BadDigest => "The Content-MD5 you specified did not match what we received.",
        BucketAlreadyExists => "The requested bucket name is not available. The bucket namespace is shared by all \
            users of the system. Please select a different name and try again.",
        BucketAlreadyOwnedByYou => "The bucket you tried to create already exists, and you own it.",
        BucketNotEmpty => "The bucket you tried to delete is not empty.",
        ConditionalRequestConflict => "A conflicting operation occurred. If using PutObject you can retry the request. \
            If using multipart upload you should initiate another CreateMultipartUpload request and re-upload each \
            part.",
        EntityTooLarge => "Your proposed upload exceeds the maximum allowed object size.",
        EntityTooSmall => "Your proposed upload is smaller than the minimum allowed object size.",
        ExpiredToken => "The provided token has expired.",
        IncompleteBody => "You did not provide the number of bytes specified by the Content-Length HTTP header",
        InternalError => "We encountered an internal error. Please try again.",
        InvalidAccessKeyId => "The AWS access key ID you provided does not exist in our records.",
        InvalidArgument => "Invalid argument.",
        InvalidBucketName => "The specified bucket is not valid.",
        InvalidDigest => "The Content-MD5 you specified is not valid.",
        InvalidEncryptionAlgorithmError => "The encryption request you specified is not valid. The valid value is \
            AES256.",
        InvalidPart => "One or more of the specified parts could not be found. The part might not have been uploaded, \
            or the specified entity tag might not have matched the part's entity tag.",
        InvalidPartOrder => "The list of parts was not in ascending order. Parts list must be specified in order by \
            part number.",
        InvalidRange => "The requested range cannot be satisfied.",
        InvalidRequest => "Invalid request.",
        InvalidToken => "The provided token is malformed or otherwise invalid.",
        InvalidURI => "Couldn't parse the specified URI.",
        KeyTooLongError => "Your key is too long.",
        MalformedACLError => "The XML you provided was not well-formed or did not validate against our published \
            schema.",
        MalformedXML => "The XML you provided was not well-formed or did not validate against our published schema",
        MaxPostPreDataLengthExceededError => "Your POST request fields preceding the upload file were too large.",
        MetadataTooLarge => "Your metadata headers exceed the maximum allowed metadata size.",
        MethodNotAllowed => "The specified method is not allowed against this resource.",
        MissingContentLength => "You must provide the Content-Length HTTP header.",
        MissingRequestBodyError => "Request Body is empty",
        MissingSecurityHeader => "Your request is missing a required header.",
        NoSuchBucket => "The specified bucket does not exist.",
        NoSuchKey => "The specified key does not exist.",
        NoSuchUpload => "The specified multipart upload does not exist. The upload ID might be invalid, or the \
            multipart upload might have been aborted or completed.",
        NoSuchVersion => "The specified version does not exist.",
        NotImplemented => "A header you provided implies functionality that is not implemented.",
        OperationAborted => "A conflicting conditional action is currently in progress against this resource. Try \
            again.",
        PreconditionFailed => "At least one of the preconditions you specified did not hold.",
        RequestTimeTooSkewed => "The difference between the request time and the server's time is too large.",
        RequestTimeout => "Your socket connection to the server was not read from or written to within the timeout \
            period.",
        ServiceUnavailable => "Service is unable to handle request.",
        SignatureDoesNotMatch => "The request signature we calculated does not match the signature you provided. Check \
            your AWS secret access key and signing method.",
        SlowDown => "Reduce your request rate.",
        UnexpectedContent => "This request does not support content.",
        UnresolvableGrantByEmailAddress => "The email address you provided does not match any account on record.",
        _ => code.as_str(),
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
            (s3_error!(InvalidPayer), "InvalidPayer"),
            (
                internal,
                "We encountered an internal error. Please try again.",
            ),
        ] {
            assert_eq!(message(&error), expected);
        }
    }
}
