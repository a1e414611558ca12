//! The time at which a request was signed.
//!
//! Signature Version 4 takes it from `x-amz-date`, or from `Date` if that header is missing. The time is part of the
//! signed text whichever header carries it, so a changed time fits no signature.

use http::HeaderMap;
use http::header::DATE;
use s3s::dto::{Timestamp, TimestampFormat};
use s3s::{S3Result, s3_error};
use s3s_sigv4::AmzDate;

/// The time of signing in the headers of a request.
pub(super) fn in_headers(headers: &HeaderMap) -> S3Result<AmzDate> {
    let parsed = match (
        single_value(headers, "x-amz-date"),
        single_value(headers, DATE.as_str()),
    ) {
        // Version 2 writes it like `Date`.
        (Some(date), _) if date.contains(',') => {
            AmzDate::parse(&to_amz_date(date).unwrap_or_default())
        }
        (Some(date), _) => AmzDate::parse(date),
        (None, date) => {
            let date = date.and_then(to_amz_date);
            AmzDate::parse(
                &date.ok_or_else(|| s3_error!(InvalidRequest, "missing header: x-amz-date"))?,
            )
        }
    };
    parsed.map_err(|_| s3_error!(InvalidRequest, "invalid header: x-amz-date"))
}

/// The value of a header that is sent once, as text.
pub(crate) fn single_value<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h str> {
    let mut values = headers.get_all(name).iter();
    let (value, repeated) = (values.next()?, values.next().is_some());
    std::str::from_utf8(value.as_bytes())
        .ok()
        .filter(|_| !repeated)
}

/// `Sun, 06 Nov 1994 08:49:37 GMT` as `19941106T084937Z`. botocore writes the zone as e-mail does, `-0000`.
fn to_amz_date(date: &str) -> Option<String> {
    let zones = [" GMT", " -0000", " +0000"];
    let time = zones.iter().find_map(|zone| date.strip_suffix(zone))?;
    let date = format!("{time} GMT");
    let at = Timestamp::parse(TimestampFormat::HttpDate, &date).ok()?;
    let mut text = Vec::new();
    at.format(TimestampFormat::DateTime, &mut text).ok()?;
    let text = String::from_utf8(text).ok()?;
    // `1994-11-06T08:49:37.000Z`
    let seconds = text.split(['.', 'Z']).next()?;
    let digits = seconds.replace(['-', ':'], "");
    Some(format!("{digits}Z"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `x-amz-date` comes first, then `Date` in the forms that clients write.
    #[test]
    fn either_header_has_the_time() {
        let (date, amz) = ("Sun, 06 Nov 1994 08:49:37 GMT", "19941106T084937Z");
        let cases: [(&[_], Option<&str>); 7] = [
            (&[("date", date)], Some(amz)),
            (&[("date", "Sun, 06 Nov 1994 08:49:37 -0000")], Some(amz)),
            (
                &[("date", date), ("x-amz-date", "20000101T000000Z")],
                Some("20000101T000000Z"),
            ),
            (&[("date", date), ("x-amz-date", "then")], None),
            (&[("date", "Sun, 06 Nov 1994 08:49:37 +0100")], None),
            (&[("date", date), ("date", date)], None),
            (&[], None),
        ];
        for (sent, expected) in cases {
            let mut headers = HeaderMap::new();
            for (name, value) in sent {
                headers.append(*name, http::HeaderValue::from_static(value));
            }
            let found = in_headers(&headers).ok().map(|date| date.fmt_iso8601());
            assert_eq!(found.as_deref(), expected, "{sent:?}");
        }
    }
}
