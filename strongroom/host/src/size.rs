//! Sizes for people: how every command shows them, and how it reads them.

use types::size::{KIB, MIB};

/// The first letters of the units, each a power higher than the one before.
const PREFIXES: &str = "kmgtpe";
/// Further digits after the point are less than a byte of the largest unit.
const MAX_DECIMALS: usize = 19;

/// A number of bytes to a tenth of the unit that suits it.
pub fn size(bytes: u64) -> String {
    let units = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    let mut shown = bytes as f64;
    let mut unit = None;
    for name in units {
        if shown < KIB as f64 {
            break;
        }
        shown /= KIB as f64;
        unit = Some(name);
    }
    match unit {
        Some(unit) => format!("{shown:.1} {unit}"),
        None => format!("{bytes} B"),
    }
}

/// Reads a number of bytes: `4096`, `64GB`, `1.5 TiB`. A part of a byte is dropped.
pub fn parse(text: &str) -> Result<u64, String> {
    let is_in_number = |c: char| c.is_ascii_digit() || c == '.';
    let (number, unit) = text.split_at(text.find(|c| !is_in_number(c)).unwrap_or(text.len()));
    let (whole, decimals) = number.split_once('.').unwrap_or((number, "0"));
    let decimals = &decimals[..decimals.len().min(MAX_DECIMALS)];
    let (Ok(whole), Ok(fraction)) = (whole.parse::<u128>(), decimals.parse::<u128>()) else {
        return Err("give a number of bytes, or a size such as 64GB or 1.5TiB".to_owned());
    };
    let unit = u128::from(bytes_of(unit.trim_start())?);
    if unit == 1 && number.contains('.') {
        return Err("give a whole number of bytes, or add a unit such as GB or GiB".to_owned());
    }
    let fraction = decimals.bytes().fold(fraction * unit, |rest, _| rest / 10);
    let bytes = whole
        .checked_mul(unit)
        .and_then(|it| it.checked_add(fraction));
    bytes
        .and_then(|bytes| u64::try_from(bytes).ok())
        .ok_or_else(|| "the size must be less than 16 EiB".to_owned())
}

/// Reads an option that counts in MiB: a plain number of them, or a size with its unit, which is rounded down.
pub fn parse_mib(text: &str) -> Result<u64, String> {
    if let Ok(mib) = text.parse() {
        return Ok(mib);
    }
    match parse(text)? {
        1..MIB => Err("the size must be at least 1 MiB".to_owned()),
        bytes => Ok(bytes / MIB),
    }
}

/// A unit that people use for two different amounts is refused.
fn bytes_of(unit: &str) -> Result<u64, String> {
    let unknown =
        || format!("{unit:?} is no unit; there are B, kB, MB, GB, TB, PB, EB, and KiB to EiB");
    if matches!(unit, "" | "B") {
        return Ok(1);
    }
    let small = unit.to_ascii_lowercase();
    let (power, rest) = (1..)
        .zip(PREFIXES.chars())
        .find_map(|(power, prefix)| Some((power, small.strip_prefix(prefix)?)))
        .ok_or_else(unknown)?;
    let prefix = unit[..1].to_ascii_uppercase();
    match rest {
        "b" | "ib" if unit.ends_with('b') && unit != small => Err(format!(
            "{unit} may mean bits; give bytes, as {prefix}B or {prefix}iB"
        )),
        "b" => Ok(1000_u64.pow(power)),
        "ib" => Ok(KIB.pow(power)),
        "" | "i" => Err(format!(
            "write {prefix}B for a power of 1000, or {prefix}iB for a power of 1024"
        )),
        _ => Err(unknown()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_exactly() {
        for (text, bytes) in [
            ("0", 0),
            ("007", 7),
            ("5 B", 5),
            ("1KiB", 1 << 10),
            ("10 GiB", 10 << 30),
            ("2PiB", 2 << 50),
            ("64GB", 64_000_000_000),
            ("64gb", 64_000_000_000),
            ("3kB", 3000),
            ("3KB", 3000),
            ("1.5TiB", 3 << 39),
            ("1.92 TB", 1_920_000_000_000),
            ("0.001MB", 1000),
            ("1.1KiB", 1126),
            ("15.99999999999999999999999999999999999999999EiB", u64::MAX),
            ("18446744073709551615", u64::MAX),
        ] {
            assert_eq!(parse(text), Ok(bytes), "{text}");
        }
        assert_eq!(parse(&size(3 << 29)), Ok(3 << 29));
    }

    #[test]
    fn doubtful_sizes_are_refused_with_advice() {
        for (text, advice) in [
            ("", "such as 64GB"),
            ("GB", "such as 64GB"),
            ("-1", "such as 64GB"),
            ("1.GB", "such as 64GB"),
            ("1.2.3GB", "such as 64GB"),
            ("1.000", "whole number"),
            ("1,5GB", "no unit"),
            ("1 ä", "no unit"),
            ("100Mbit", "no unit"),
            ("100Mb", "may mean bits"),
            ("64G", "GB for a power of 1000"),
            ("16EiB", "less than 16 EiB"),
        ] {
            let refusal = parse(text).unwrap_err();
            assert!(refusal.contains(advice), "{text}: {refusal}");
        }
    }

    #[test]
    fn options_in_mib_take_units_too() {
        let read = ["0", "512", "2GiB", "1GB", "5kB"].map(|text| parse_mib(text).ok());
        assert_eq!(read, [Some(0), Some(512), Some(2048), Some(953), None]);
    }
}
