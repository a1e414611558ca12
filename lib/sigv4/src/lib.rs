//! The arithmetic of AWS Signature Version 4. The gateway verifies with it, and the program's S3 client signs with it.
//!
//! ```text
//! method, path, query, headers, hash of the body --> canonical request --> string to sign --+--> signature
//! secret, day, region, service --> signing key ---------------------------------------------'
//! ```
//!
//! This crate does no I/O and reads no clock. Its callers decide which headers must be signed, and compare signatures.

use hmac::{Hmac, KeyInit, Mac};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sha2::{Digest, Sha256};
use std::borrow::Cow;
use zeroize::Zeroizing;

pub const ALGORITHM: &str = "AWS4-HMAC-SHA256";
/// Stands for the hash of a body that is not signed.
pub const UNSIGNED_PAYLOAD: &str = "UNSIGNED-PAYLOAD";
/// The SHA-256 of no bytes.
pub const EMPTY_SHA256: &str = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";

/// What is percent-encoded in a query: everything except the unreserved characters of RFC 3986.
pub const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');
pub const ENCODED_IN_PATHS: &AsciiSet = &ENCODED.remove(b'/');

/// What a signature covers.
pub struct Request<'a> {
    pub method: &'a str,
    /// Percent-encoded.
    pub path: &'a str,
    /// Not encoded. The values of a repeated name are signed in this order.
    pub query: &'a [(&'a str, &'a str)],
    /// In the order of `SignedHeaders`. The values of a repeated header follow each other.
    pub headers: &'a [(&'a str, &'a str)],
    /// The value of `x-amz-content-sha256`.
    pub payload: &'a str,
}

/// The key that is derived from a secret for one day, region and service.
pub struct SigningKey {
    key: Zeroizing<[u8; 32]>,
    scope: String,
}

impl SigningKey {
    /// `day` is like `20130524`.
    pub fn new(secret: &str, day: &str, region: &str, service: &str) -> Self {
        let first = Zeroizing::new(["AWS4", secret].concat());
        let scope = [day, region, service, "aws4_request"];
        let mut key = Zeroizing::new(hmac(first.as_bytes(), day));
        for step in &scope[1..] {
            *key = hmac(&*key, step);
        }
        Self {
            key,
            scope: scope.join("/"),
        }
    }

    /// Like `20130524/us-east-1/s3/aws4_request`.
    pub fn scope(&self) -> &str {
        &self.scope
    }

    /// The signature of a request. `time` is like `20130524T000000Z`.
    pub fn sign_request(&self, time: &str, request: &Request<'_>) -> String {
        let hash = to_hex(Sha256::digest(request.canonical()).into());
        self.sign(&[ALGORITHM, time, &self.scope, &hash].join("\n"))
    }

    /// The signature of a string to sign, or of the policy of a form.
    pub fn sign(&self, text: &str) -> String {
        to_hex(hmac(&*self.key, text))
    }
}

impl Request<'_> {
    fn canonical(&self) -> String {
        let mut text = String::with_capacity(512);
        text.extend([self.method, "\n", self.path, "\n"]);
        let encode = |text| Cow::from(utf8_percent_encode(text, ENCODED));
        let mut query: Vec<_> = self
            .query
            .iter()
            .map(|&(name, value)| (encode(name), encode(value)))
            .collect();
        query.sort_by(|(name, _), (other, _)| name.cmp(other));
        join(&mut text, '&', &query, |text, (name, value)| {
            text.extend([name, "=", value])
        });
        text.push('\n');
        let by_name = || self.headers.chunk_by(|(name, _), (next, _)| name == next);
        for values in by_name() {
            text.extend([values[0].0, ":"]);
            join(&mut text, ',', values, |text, (_, value)| {
                join(text, ' ', value.split_whitespace(), String::push_str);
            });
            text.push('\n');
        }
        text.push('\n');
        join(
            &mut text,
            ';',
            by_name().map(|values| values[0].0),
            String::push_str,
        );
        text.extend(["\n", self.payload]);
        text
    }
}

fn join<T>(
    text: &mut String,
    separator: char,
    items: impl IntoIterator<Item = T>,
    write: impl Fn(&mut String, T),
) {
    for (at, item) in items.into_iter().enumerate() {
        if at > 0 {
            text.push(separator);
        }
        write(text, item);
    }
}

fn hmac(key: &[u8], text: &str) -> [u8; 32] {
    let keyed = Hmac::<Sha256>::new_from_slice(key).expect("a key may have any length");
    keyed.chain_update(text).finalize().into_bytes().into()
}

/// `hex::encode` would append character by character.
fn to_hex(digest: [u8; 32]) -> String {
    let mut digits = vec![0; 64];
    hex::encode_to_slice(digest, &mut digits).expect("a byte has two digits");
    String::from_utf8(digits).expect("digits are ASCII")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Signatures are those of AWS.
    /// Method: two examples of Amazon's documentation.
    #[test]
    fn signatures_are_the_published_ones() {
        let (secret, time) = (
            "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
            "20130524T000000Z",
        );
        let key = SigningKey::new(secret, "20130524", "us-east-1", "s3");
        let headers = &[
            ("host", "examplebucket.s3.amazonaws.com"),
            ("x-amz-content-sha256", EMPTY_SHA256),
            ("x-amz-date", time),
        ];
        for (query, signature) in [
            (
                &[("lifecycle", "")][..],
                "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543",
            ),
            (
                &[("prefix", "J"), ("max-keys", "2")],
                "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7",
            ),
        ] {
            let request = Request {
                method: "GET",
                path: "/",
                query,
                headers,
                payload: EMPTY_SHA256,
            };
            assert_eq!(key.sign_request(time, &request), signature);
        }
    }

    /// Parameters are sorted by their encoded names. Repeated headers are joined, and their spaces are reduced.
    #[test]
    fn requests_have_a_canonical_form() {
        let request = Request {
            method: "PUT",
            path: "/a//b",
            query: &[("a-b", "/ ~"), ("a", "2"), ("a", "1"), ("ä", "")],
            headers: &[("a", " x \t y "), ("a", "z"), ("b", "")],
            payload: UNSIGNED_PAYLOAD,
        };
        assert_eq!(
            request.canonical(),
            "PUT\n/a//b\n%C3%A4=&a=2&a=1&a-b=%2F%20~\na:x y,z\nb:\n\na;b\nUNSIGNED-PAYLOAD"
        );
    }
}
