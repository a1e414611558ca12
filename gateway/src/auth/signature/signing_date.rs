//! The time at which a request was signed.
//!
//! Signature Version 4 takes it from `x-amz-date`, or from `Date` if that header is missing. The time is part of the
//! signed text whichever header carries it, so a changed time fits no signature.

use http::HeaderMap;
use http::header::DATE;
use s3s::dto::{Timestamp, TimestampFormat};
use s3s::{S3Result, s3_error};
use std::time::SystemTime;
use time::Date;

/// A text of the form `19941106T084937Z`.
pub(crate) struct SigningDate(String);

impl SigningDate {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (day, time) = text.strip_suffix('Z')?.split_once('T')?;
        (is_digits(day, 8) && is_digits(time, 6)).then(|| Self(text.to_owned()))
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }

    pub(crate) fn day(&self) -> &str {
        &self.0[..8]
    }

    /// `None`: there is no such day or time.
    pub(super) fn time(&self) -> Option<SystemTime> {
        let [hour, minute, second] = [9, 11, 13].map(|at| self.0[at..at + 2].parse().ok());
        let time = parse_day(self.day())?.with_hms(hour?, minute?, second?);
        Some(time.ok()?.assume_utc().into())
    }
}

/// Reads a day like `19941106`.
pub(super) fn parse_day(text: &str) -> Option<Date> {
    let text = is_digits(text, 8).then_some(text)?;
    let month = text[4..6].parse::<u8>().ok()?.try_into().ok()?;
    Date::from_calendar_date(text[..4].parse().ok()?, month, text[6..].parse().ok()?).ok()
}

fn is_digits(text: &str, length: usize) -> bool {
    text.len() == length && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// The time of signing in the headers of a request.
pub(super) fn in_headers(headers: &HeaderMap) -> S3Result<SigningDate> {
    let parsed = match (
        single_value(headers, "x-amz-date"),
        single_value(headers, DATE.as_str()),
    ) {
        // Version 2 writes it like `Date`.
        (Some(date), _) if date.contains(',') => {
            SigningDate::parse(&to_amz_date(date).unwrap_or_default())
        }
        (Some(date), _) => SigningDate::parse(date),
        (None, date) => {
            let date = date.and_then(to_amz_date);
            SigningDate::parse(
                &date.ok_or_else(|| s3_error!(InvalidRequest, "missing header: x-amz-date"))?,
            )
        }
    };
    parsed.ok_or_else(|| s3_error!(InvalidRequest, "invalid header: x-amz-date"))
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
            let found = in_headers(&headers).ok().map(|date| date.0);
            assert_eq!(found.as_deref(), expected, "{sent:?}");
        }
    }

    /// A time has one form, and must exist.
    #[test]
    fn times_are_strict() {
        let time = |text| SigningDate::parse(text)?.time();
        let expected = httpdate::parse_http_date("Sun, 06 Nov 1994 08:49:37 GMT");
        assert_eq!(time("19941106T084937Z"), expected.ok());
        for bad in [
            "19941106T084937",
            "+9941106T084937Z",
            "199ä106T084937Z",
            "19940230T084937Z",
            "19941106T244937Z",
        ] {
            assert_eq!(time(bad), None, "{bad}");
        }
    }
}
