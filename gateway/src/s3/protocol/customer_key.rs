//! Keys that clients send with their requests (SSE-C).
//!
//! Such a key opens an object. So it is accepted only over a connection that is encrypted as far as the client's side of
//! it is known: by TLS here, or by a proxy in front of this gateway that the configuration names.

use super::error::refused_read;
use super::request::Request;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::{KeyRefusal, check_customer_key};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};
use seal::md5::Md5;
use types::encryption::ObjectEncryption;
use types::secret::OutsideKey;
use zeroize::Zeroizing;

/// Three headers that belong together.
pub(crate) struct KeyHeaders {
    pub(crate) algorithm: &'static str,
    key: &'static str,
    pub(crate) md5: &'static str,
}

/// The key of the object that a request reads or writes.
pub(crate) const OBJECT_KEY: KeyHeaders = KeyHeaders {
    algorithm: "x-amz-server-side-encryption-customer-algorithm",
    key: "x-amz-server-side-encryption-customer-key",
    md5: "x-amz-server-side-encryption-customer-key-md5",
};
/// The key of the object that a request copies.
pub(crate) const SOURCE_KEY: KeyHeaders = KeyHeaders {
    algorithm: "x-amz-copy-source-server-side-encryption-customer-algorithm",
    key: "x-amz-copy-source-server-side-encryption-customer-key",
    md5: "x-amz-copy-source-server-side-encryption-customer-key-md5",
};

/// A key that a client has sent.
pub(crate) struct CustomerKey {
    pub(crate) key: OutsideKey,
    /// Its MD5 as base64. Answers name the key by it.
    pub(crate) md5: String,
}

impl CustomerKey {
    /// Reads the key in the headers of a request.
    ///
    /// # Errors
    /// A header is missing or wrong, or the connection is not encrypted.
    pub(crate) fn of(names: &KeyHeaders, request: &Request) -> S3Result<Option<Self>> {
        let header = |name| request.headers().get(name).map(|value| value.as_bytes());
        let (algorithm, key, md5) = (
            header(names.algorithm),
            header(names.key),
            header(names.md5),
        );
        if algorithm.is_none() && key.is_none() && md5.is_none() {
            return Ok(None);
        }
        let algorithm = algorithm.ok_or_else(|| {
            s3_error!(
                InvalidArgument,
                "Requests specifying Server Side Encryption with Customer provided keys must provide a valid encryption algorithm."
            )
        })?;
        if algorithm != b"AES256" {
            return Err(S3ErrorCode::InvalidEncryptionAlgorithmError.into());
        }
        if !request.is_encrypted {
            return Err(s3_error!(
                InvalidRequest,
                "Requests specifying Server Side Encryption with Customer provided keys must be made over a secure connection."
            ));
        }
        let key = key.ok_or_else(|| {
            s3_error!(
                InvalidArgument,
                "Requests specifying Server Side Encryption with Customer provided keys must provide an appropriate secret key."
            )
        })?;
        let sent = md5.ok_or_else(|| {
            s3_error!(
                InvalidArgument,
                "Requests specifying Server Side Encryption with Customer provided keys must provide the client calculated MD5 of the secret key."
            )
        })?;
        let key = Zeroizing::new(STANDARD.decode(key).unwrap_or_default());
        let Ok(key) = <[u8; 32]>::try_from(&key[..]).map(Zeroizing::new) else {
            return Err(s3_error!(
                InvalidArgument,
                "The secret key was invalid for the specified algorithm."
            ));
        };
        let mut md5 = Md5::new();
        md5.update(&key[..]);
        let md5 = STANDARD.encode(md5.finalize());
        if md5.as_bytes() != sent {
            return Err(s3_error!(
                InvalidArgument,
                "The calculated MD5 hash of the key did not match the hash that was provided."
            ));
        }
        let key = OutsideKey::new(*key);
        Ok(Some(Self { key, md5 }))
    }

    /// The same, for an object that exists: checks that it is the key of that object.
    ///
    /// # Errors
    /// As [`Self::of`]; or the key is missing, wrong or not needed.
    pub(crate) fn check(key: Option<&Self>, encryption: Option<&ObjectEncryption>) -> S3Result<()> {
        check_customer_key(encryption, key.map(|key| &key.key)).map_err(refused_read)
    }

    /// The same, for a part of an upload or its completion.
    ///
    /// # Errors
    /// The key is missing, wrong or not needed.
    pub(crate) fn check_of_upload(
        key: Option<&Self>,
        encryption: Option<&ObjectEncryption>,
    ) -> S3Result<()> {
        check_customer_key(encryption, key.map(|key| &key.key)).map_err(refused_part)
    }

    /// The key, for the data path.
    pub(crate) fn secret(&self) -> &OutsideKey {
        &self.key
    }
}

/// The answer for a part that does not come with the key of its upload.
pub(crate) fn refused_part(refusal: KeyRefusal) -> S3Error {
    match refusal {
        KeyRefusal::CustomerKeyMissing => s3_error!(
            InvalidRequest,
            "The multipart upload initiate requested encryption. Subsequent part requests must include the appropriate encryption parameters."
        ),
        KeyRefusal::CustomerKeyWrong => s3_error!(
            InvalidRequest,
            "The provided encryption parameters did not match the ones used originally."
        ),
        KeyRefusal::CustomerKeyNotNeeded => s3_error!(
            InvalidRequest,
            "The multipart upload initiate did not request encryption with a customer-provided key."
        ),
        refusal => refused_read(refusal),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::{HeaderMap, HeaderValue};

    /// A key is accepted only as a whole, with the right MD5, and over an encrypted connection.
    /// Method: a table of headers that are changed or left out.
    #[test]
    fn keys_are_complete() {
        let key = "pO3upElrwuEXSoFwCfnZPdSsmt/xWeFa0N9KgDijwVs=";
        let md5 = "DWygnHRtgiJ77HCm+1rvHw==";
        let read = |[algorithm, key, md5]: [&str; 3], encrypted: bool| {
            let mut headers = HeaderMap::new();
            for (name, value) in [
                (OBJECT_KEY.algorithm, algorithm),
                (OBJECT_KEY.key, key),
                (OBJECT_KEY.md5, md5),
            ] {
                if !value.is_empty() {
                    headers.insert(name, HeaderValue::try_from(value).expect("ASCII"));
                }
            }
            let mut request = Request::example("/", &[]);
            (request.parts.headers, request.is_encrypted) = (headers, encrypted);
            let read = CustomerKey::of(&OBJECT_KEY, &request);
            match read {
                Ok(key) => key.map_or("none".to_owned(), |key| key.md5),
                Err(error) => error.code().as_str().to_owned(),
            }
        };
        for (headers, answer) in [
            (["AES256", key, md5], md5),
            (["", "", ""], "none"),
            (["", key, md5], "InvalidArgument"),
            (["AES256", "", md5], "InvalidArgument"),
            (["AES256", key, ""], "InvalidArgument"),
            (["AES256", "", ""], "InvalidArgument"),
            (["AES256", "c2hvcnQ=", md5], "InvalidArgument"),
            (["AES256", "not base64", md5], "InvalidArgument"),
            (
                ["AES256", key, "AAAAAAAAAAAAAAAAAAAAAA=="],
                "InvalidArgument",
            ),
            (["AES192", key, md5], "InvalidEncryptionAlgorithmError"),
        ] {
            assert_eq!(read(headers, true), answer, "{headers:?}");
        }
        assert_eq!(read(["AES256", key, md5], false), "InvalidRequest");
        assert_eq!(read(["", "", ""], false), "none");
    }
}
