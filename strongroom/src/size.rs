//! Sizes for people.

use types::size::KIB;

/// A number of bytes to a tenth of the unit that suits it.
pub(crate) fn size(bytes: u64) -> String {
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
