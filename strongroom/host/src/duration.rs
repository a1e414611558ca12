//! Lengths of time for people: how commands show them, and how they read them.

/// Parses a time into milliseconds.
pub fn parse_duration(text: &str) -> Result<u64, String> {
    let minutes = [('d', 24 * 60), ('h', 60), ('m', 1)];
    let ms = minutes.into_iter().find_map(|(unit, minutes)| {
        let count: u64 = text.strip_suffix(unit)?.parse().ok()?;
        count.checked_mul(minutes * 60_000)
    });
    ms.ok_or_else(|| "give a number of days, hours or minutes, such as 3d, 36h or 90m".to_owned())
}

/// A time as [`parse_duration`] reads it.
pub fn exact_duration(ms: u64) -> String {
    let minutes = ms / 60_000;
    match (minutes % (24 * 60), minutes % 60) {
        (0, _) => format!("{}d", minutes / (24 * 60)),
        (_, 0) => format!("{}h", minutes / 60),
        _ => format!("{minutes}m"),
    }
}

/// A time to the minute.
pub fn readable_duration(ms: u64) -> String {
    let minutes = ms / 60_000;
    let (days, hours) = (minutes / (24 * 60), minutes / 60 % 24);
    format!("{days} d {hours} h {} min", minutes % 60)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Times are read in one unit, and shown to the minute.
    #[test]
    fn times_are_read_and_shown() {
        let read = ["3d", "36h", "90m"].map(|text| parse_duration(text).map(readable_duration));
        let shown = ["3 d 0 h 0 min", "1 d 12 h 0 min", "0 d 1 h 30 min"];
        assert_eq!(read, shown.map(|text| Ok(text.to_owned())));
        for text in ["3d", "36h", "90m"] {
            assert_eq!(exact_duration(parse_duration(text).unwrap()), text);
        }
        for bad in [
            "",
            "d",
            "3",
            "3s",
            "-3d",
            "1.5d",
            "3 d",
            "99999999999999999d",
        ] {
            assert!(parse_duration(bad).is_err(), "{bad}");
        }
    }
}
