//! The fields of a signature of Version 4, as a client writes them.

use super::signing_date::parse_day;
use crate::query::Query;
use sigv4::SigningKey;

pub(super) const QUERY_SIGNATURE: &str = "X-Amz-Signature";
pub(super) const QUERY_CREDENTIAL: &str = "X-Amz-Credential";

/// The fields that a header and a presigned URL have in common.
pub(super) struct Authorization<'r> {
    pub(super) algorithm: &'r str,
    pub(super) credential: Credential<'r>,
    /// Separated by semicolons.
    pub(super) signed_headers: &'r str,
    pub(super) signature: &'r str,
}

impl<'r> Authorization<'r> {
    /// Reads `ALGORITHM Credential=…, SignedHeaders=…, Signature=…`.
    pub(super) fn in_header(text: &'r str) -> Option<Self> {
        let (algorithm, fields) = text.split_once([' ', '\t'])?;
        let mut fields = fields.rsplitn(3, ',');
        let mut field = |name| fields.next()?.trim_ascii_start().strip_prefix(name);
        Some(Self {
            algorithm,
            signature: field("Signature=").filter(|text| !text.contains([' ', '\t']))?,
            signed_headers: field("SignedHeaders=")?,
            credential: Credential::parse(field("Credential=")?)?,
        })
    }

    pub(super) fn in_query(query: &'r Query) -> Option<Self> {
        Some(Self {
            algorithm: query.single("X-Amz-Algorithm")?,
            credential: Credential::parse(query.single(QUERY_CREDENTIAL)?)?,
            signed_headers: query
                .single("X-Amz-SignedHeaders")
                .filter(|names| names.is_ascii())?,
            signature: query
                .single(QUERY_SIGNATURE)
                .filter(|text| is_hex_digest(text))?,
        })
    }
}

/// An access key, and the scope for which it signs.
pub(crate) struct Credential<'r> {
    pub(crate) access_key_id: &'r str,
    pub(crate) day: &'r str,
    pub(crate) region: &'r str,
    pub(crate) service: &'r str,
}

impl<'r> Credential<'r> {
    /// Reads `KEY/DAY/REGION/SERVICE/aws4_request`. The region may be empty.
    pub(crate) fn parse(text: &'r str) -> Option<Self> {
        let mut fields = text.split('/');
        let credential = Self {
            access_key_id: fields.next()?,
            day: fields.next().filter(|day| parse_day(day).is_some())?,
            region: fields.next()?,
            service: fields.next().filter(|service| !service.is_empty())?,
        };
        fields.eq(["aws4_request"]).then_some(credential)
    }

    pub(crate) fn signing_key(&self, secret: &str) -> SigningKey {
        SigningKey::new(secret, self.day, self.region, self.service)
    }
}

/// Whether a text is 32 bytes in lower-case hexadecimal.
pub(super) fn is_hex_digest(text: &str) -> bool {
    text.len() == 64
        && text
            .bytes()
            .all(|byte| byte.is_ascii_hexdigit() && !byte.is_ascii_uppercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A header has each field once, with or without spaces between them.
    /// Method: single changes to a good header.
    #[test]
    fn headers_have_three_fields() {
        let good = "A Credential=k/20240229/north/s3/aws4_request, SignedHeaders=a;b, Signature=00";
        for (from, to, is_read) in [
            (", ", ",", true),
            (" ", "  ", true),
            ("north", "", true),
            ("s3", "", false),
            ("2024", "2023", false),
            ("request", "request/", false),
            (" SignedHeaders=a;b,", "", false),
            ("a;b", "a, SignedHeaders=b", false),
            ("=00", "=00, Signature=00", false),
        ] {
            let header = good.replace(from, to);
            let read = Authorization::in_header(&header);
            let read = read.map(|read| {
                (
                    read.credential.access_key_id,
                    read.signed_headers,
                    read.signature,
                )
            });
            assert_eq!(read, is_read.then_some(("k", "a;b", "00")), "{header}");
        }
    }
}
