//! Which bucket and object a request names, in its path or in its Host header.
//!
//! In virtual-host style, `bucket.domain` names the bucket, and the whole path is the key. All other hosts (the domain
//! itself, an address, `localhost`) name no bucket: it is in the path. So a host cannot change the meaning of a request
//! in path style.

use crate::query::{percent_decode, percent_decode_bytes};
use http::header;
use http::request::Parts;
use s3s::host::DomainError;
use s3s::path::check_bucket_name;
use s3s::{S3ErrorCode, S3Result, s3_error};

/// The longest key, as on S3.
pub(crate) const MAX_KEY_BYTES: usize = 1024;

/// The domains for virtual-host style.
#[derive(Clone, Debug, Default)]
pub(crate) struct Domains(Vec<String>);

/// What a request is addressed to, as it is sent. It may be malformed.
#[derive(Debug, Default)]
pub(crate) struct Target {
    pub(crate) bucket: Option<String>,
    pub(crate) key: Option<String>,
    /// Whether the host names the bucket.
    pub(crate) is_in_host: bool,
}

impl Target {
    pub(crate) fn of(domains: &Domains, parts: &Parts) -> Self {
        let host = parts
            .headers
            .get(header::HOST)
            .and_then(|host| host.to_str().ok());
        let in_host = host.and_then(|host| domains.bucket(host));
        let path = percent_decode(parts.uri.path());
        let path = path.strip_prefix('/').unwrap_or(&path);
        let (bucket, key) = match &in_host {
            Some(bucket) => (bucket.as_str(), path),
            None => path.split_once('/').unwrap_or((path, "")),
        };
        Self {
            bucket: (in_host.is_some() || !path.is_empty()).then(|| bucket.to_owned()),
            key: (!key.is_empty()).then(|| key.to_owned()),
            is_in_host: in_host.is_some(),
        }
    }

    /// Refuses what no bucket and no object can be called. `parts` is the head of the request.
    pub(crate) fn check(&self, parts: &Parts) -> S3Result<()> {
        let path = parts.uri.path();
        let is_text = !path.contains('%') || String::from_utf8(percent_decode_bytes(path)).is_ok();
        if parts.headers.get_all(header::HOST).iter().nth(1).is_some() {
            Err(s3_error!(InvalidRequest, "duplicate header: Host"))
        } else if !path.starts_with('/') || !is_text {
            Err(S3ErrorCode::InvalidURI.into())
        } else if self
            .bucket
            .as_ref()
            .is_some_and(|name| !check_bucket_name(name))
        {
            Err(S3ErrorCode::InvalidBucketName.into())
        } else if self
            .key
            .as_ref()
            .is_some_and(|key| key.len() > MAX_KEY_BYTES)
        {
            Err(S3ErrorCode::KeyTooLongError.into())
        } else {
            Ok(())
        }
    }
}

impl Domains {
    /// Checks the configured domains. Upper and lower case are the same.
    ///
    /// # Errors
    /// The domain that is malformed, or that lies below another one: a host could then name two buckets.
    pub(crate) fn new(domains: &[String]) -> Result<Self, (String, DomainError)> {
        let mut checked: Vec<String> = Vec::new();
        for domain in domains {
            let lower = domain.to_ascii_lowercase();
            if !is_domain(&lower) {
                return Err((domain.clone(), DomainError::InvalidDomain));
            }
            let overlaps = |other: &String| {
                *other == lower
                    || label_below(other, &lower).is_some()
                    || label_below(&lower, other).is_some()
            };
            if checked.iter().any(overlaps) {
                return Err((domain.clone(), DomainError::OverlappingSubdomains));
            }
            checked.push(lower);
        }
        Ok(Self(checked))
    }

    /// The bucket that a Host header names.
    fn bucket(&self, host: &str) -> Option<String> {
        self.0.first()?;
        let host = without_port(host).to_ascii_lowercase();
        let mut named = self
            .0
            .iter()
            .filter_map(|domain| label_below(&host, domain));
        named.next().map(str::to_owned)
    }
}

/// The part of a host before `.domain`.
fn label_below<'h>(host: &'h str, domain: &str) -> Option<&'h str> {
    let rest = host.strip_suffix(domain)?.strip_suffix('.')?;
    (!rest.is_empty()).then_some(rest)
}

fn without_port(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    }
}

fn is_domain(text: &str) -> bool {
    let label = |label: &str| {
        (1..=63).contains(&label.len())
            && label
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    text.len() <= 253 && text.split('.').all(label) && text.parse::<std::net::IpAddr>().is_err()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn domains(list: &[&str]) -> Result<Domains, String> {
        let list: Vec<String> = list.iter().map(|domain| (*domain).to_owned()).collect();
        Domains::new(&list).map_err(|(domain, _)| domain)
    }

    /// The part of a host before a domain names a bucket. All other hosts name none.
    /// Method: a table of hosts.
    #[test]
    fn hosts_below_a_domain_name_buckets() {
        let domains = domains(&["s3.example.org", "Store.Local"]).expect("domains");
        for (host, bucket) in [
            ("b.s3.example.org", Some("b")),
            ("b.s3.example.org:9000", Some("b")),
            ("a.b.s3.example.org", Some("a.b")),
            ("B.S3.Example.ORG", Some("b")),
            ("b.store.local", Some("b")),
            ("s3.example.org", None),
            ("s3.example.org:9000", None),
            (".s3.example.org", None),
            ("bs3.example.org", None),
            ("example.org", None),
            ("b.s3.example.org.evil.org", None),
            ("localhost", None),
            ("127.0.0.1:9000", None),
            ("[::1]:9000", None),
            ("[::1]", None),
            ("", None),
        ] {
            assert_eq!(domains.bucket(host).as_deref(), bucket, "{host}");
        }
        assert_eq!(Domains::default().bucket("b.s3.example.org"), None);
    }

    /// Malformed and overlapping domains are refused, and the error names them.
    /// Method: malformed domains; domains beside `a.b` that overlap with it.
    #[test]
    fn bad_domains_are_refused() {
        for bad in ["", ".", "a..b", "a_b", "a/b", "a:9000", "127.0.0.1", "-.ü"] {
            assert_eq!(domains(&[bad]).unwrap_err(), bad);
        }
        for second in ["a.b", "A.B", "c.a.b", "b"] {
            assert_eq!(domains(&["a.b", second]).unwrap_err(), second);
        }
        assert!(domains(&["a.b", "ca.b"]).is_ok());
    }
}
