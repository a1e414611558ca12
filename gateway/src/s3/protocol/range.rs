//! The `Range` header. As on S3, one that is malformed or has several ranges is ignored, and numbers that are too long
//! are clamped.

use crate::auth::signature::single_value;
use http::HeaderMap;
use messages::metadata::LookupRange;
use types::size::{ByteCount, ByteOffset};

/// No object is as long.
const MAX_NUMBER: u64 = i64::MAX as u64;

/// The range that a request asks for: `bytes=first-last`, `bytes=first-` or `bytes=-length`.
pub(crate) fn requested_range(headers: &HeaderMap) -> Option<LookupRange> {
    let (first, last) = single_value(headers, "range")?
        .strip_prefix("bytes=")?
        .split_once('-')?;
    let number = |text: &str| {
        let digits = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        digits.then(|| text.parse().unwrap_or(u64::MAX))
    };
    let offset = |number: u64| ByteOffset::new(number.min(MAX_NUMBER));
    let count = |number: u64| ByteCount::new(number.min(MAX_NUMBER));
    match (number(first), number(last)) {
        (Some(from), Some(to)) if from <= to => Some(LookupRange::Range(
            offset(from),
            count((to - from).saturating_add(1)),
        )),
        (Some(from), None) if last.is_empty() => Some(LookupRange::From(offset(from))),
        (None, Some(length)) if first.is_empty() => Some(LookupRange::Last(count(length))),
        _ => None,
    }
}

/// The part of a range that lies inside an object of this length. `None`: it is empty.
pub(crate) fn clamp_range(
    wanted: LookupRange,
    length: ByteCount,
) -> Option<(ByteOffset, ByteCount)> {
    let end = length.get();
    let (first, count) = match wanted {
        LookupRange::Nothing | LookupRange::Part(_) => return None,
        LookupRange::All => (0, end),
        LookupRange::From(first) => (first.get(), end),
        LookupRange::Range(first, count) => (first.get(), count.get()),
        LookupRange::Last(count) => (end.saturating_sub(count.get()), count.get()),
    };
    let count = count.min(end.saturating_sub(first));
    (count > 0).then_some((ByteOffset::new(first), ByteCount::new(count)))
}

/// The value of `Content-Range`.
pub(crate) fn content_range(first: ByteOffset, length: ByteCount, whole: ByteCount) -> String {
    let first = first.get();
    let last = (first + length.get()).saturating_sub(1);
    format!("bytes {first}-{last}/{}", whole.get())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(header: &str) -> Option<LookupRange> {
        let value = http::HeaderValue::try_from(header).expect("ASCII");
        requested_range(&HeaderMap::from_iter([(http::header::RANGE, value)]))
    }

    /// Everything except a single range is ignored.
    #[test]
    fn malformed_ranges_are_ignored() {
        for spec in [
            "5-2", "-", "0-1,4-5", "a-b", "1-b", "+1-2", "1-2-3", " 1-2", "",
        ] {
            assert_eq!(parse(&format!("bytes={spec}")), None, "{spec}");
        }
        assert_eq!(parse("items=0-1"), None);
        let range = (
            http::header::RANGE,
            http::HeaderValue::from_static("bytes=0-0"),
        );
        assert_eq!(
            requested_range(&HeaderMap::from_iter([range.clone(), range])),
            None
        );
    }

    /// A range is cut at the end of the object, and refused if nothing is left.
    /// Method: a table of Range headers for objects of several lengths.
    #[test]
    fn ranges_are_clamped() {
        for (header, length, served) in [
            ("bytes=0-0", 10, Some("bytes 0-0/10")),
            ("bytes=3-", 10, Some("bytes 3-9/10")),
            ("bytes=0-52428799", 10, Some("bytes 0-9/10")),
            ("bytes=9-9", 10, Some("bytes 9-9/10")),
            ("bytes=10-", 10, None),
            ("bytes=10-20", 10, None),
            ("bytes=-3", 10, Some("bytes 7-9/10")),
            ("bytes=-30", 10, Some("bytes 0-9/10")),
            ("bytes=-0", 10, None),
            ("bytes=0-", 0, None),
            ("bytes=-5", 0, None),
            ("bytes=0-9223372036854775807", 10, Some("bytes 0-9/10")),
            (
                "bytes=1-99999999999999999999999999999",
                10,
                Some("bytes 1-9/10"),
            ),
            ("bytes=-18446744073709551616", 10, Some("bytes 0-9/10")),
            ("bytes=18446744073709551616-", 10, None),
        ] {
            let range = parse(header).expect("well-formed");
            let whole = ByteCount::new(length);
            let shown =
                clamp_range(range, whole).map(|(first, count)| content_range(first, count, whole));
            assert_eq!(shown.as_deref(), served, "{header} of {length}");
        }
    }

    proptest::proptest! {
        /// A range is served as in RFC 9110 §14.1.2.
        /// Method: random ranges of a small object, compared with a check of each position.
        #[test]
        fn ranges_follow_the_rfc(
            length in 0u64..20,
            first in 0u64..25,
            more in proptest::option::of(0u64..25),
            suffix in proptest::bool::ANY,
        ) {
            let range = match more {
                _ if suffix => format!("bytes=-{first}"),
                None => format!("bytes={first}-"),
                Some(more) => format!("bytes={first}-{}", first + more),
            };
            let named = |position: &u64| match suffix {
                true => *position + first >= length,
                false => *position >= first && more.is_none_or(|more| *position <= first + more),
            };
            let naive: Vec<u64> = (0..length).filter(named).collect();
            let served = clamp_range(parse(&range).expect("well-formed"), ByteCount::new(length));
            let served = served.map_or(Vec::new(), |(first, count)| {
                (first.get()..first.get() + count.get()).collect()
            });
            proptest::prop_assert_eq!(served, naive, "{:?} of {}", range, length);
        }
    }
}
