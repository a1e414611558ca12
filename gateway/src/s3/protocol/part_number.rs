//! Numbers of parts.

use super::request::Request;
use crate::error_details::invalid_argument;
use s3s::S3Result;

/// The highest number of a part, as on S3. The lowest is 1.
pub(crate) const MAX_PART_NUMBER: u32 = 10_000;

/// The part that a request writes.
pub(crate) fn requested_part(request: &Request) -> S3Result<u32> {
    parse_part_number(request.parsed_parameter("partNumber")?.unwrap_or(0))
}

/// Checks the number of a part.
///
/// # Errors
/// It is not 1 to 10 000.
pub(crate) fn parse_part_number(number: i32) -> S3Result<u32> {
    let number = u32::try_from(number).ok();
    let number = number.filter(|number| (1..=MAX_PART_NUMBER).contains(number));
    number.ok_or_else(|| {
        invalid_argument(
            "partNumber",
            format!("Part number must be an integer between 1 and {MAX_PART_NUMBER}, inclusive"),
        )
    })
}

/// Checks a `part-number-marker`: a page begins after the part with this number.
///
/// # Errors
/// It is negative.
pub(crate) fn parse_part_marker(marker: Option<i32>) -> S3Result<u32> {
    u32::try_from(marker.unwrap_or(0)).map_err(|_| {
        invalid_argument(
            "part-number-marker",
            "Argument part-number-marker must be an integer between 0 and 2147483647.",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parts are numbered 1 to 10 000.
    /// Method: the limits, and numbers outside.
    #[test]
    fn numbers_are_bounded() {
        for (number, expected) in [
            (1, Some(1)),
            (10_000, Some(10_000)),
            (0, None),
            (-1, None),
            (10_001, None),
            (i32::MAX, None),
        ] {
            assert_eq!(parse_part_number(number).ok(), expected, "{number}");
        }
    }
}
