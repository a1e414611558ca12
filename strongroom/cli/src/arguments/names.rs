//! Names of buckets and of data set versions, as people type them.

use anyhow::{Context, Result};
use types::BucketName;

pub fn bucket_name(text: &str) -> Result<BucketName, String> {
    BucketName::try_from(text.to_owned()).map_err(|error| error.to_string())
}

pub fn parse_number(version: &str) -> Result<u32> {
    let digits = version.strip_prefix(['v', 'V']).unwrap_or(version);
    let number = digits
        .parse::<u32>()
        .ok()
        .filter(|number| *number > 0 && number.to_string() == digits);
    number
        .with_context(|| format!("{version:?} is no version; write a number from 1 on, such as v3"))
}
