//! Compares a short run with the ratios in `benches/ratios.json`.
//!
//! The ratios are speeds relative to the reference in the same run, because a busy machine slows both. They apply to
//! the dev profile, and to one kind of processor: the reference only copies, while Strongroom hashes and encrypts.

use crate::servers::{REFERENCE, STRONGROOM};
use anyhow::{Context, Result};
use bench_report::{Change, Figure, Run, print};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

const KEPT: &str = "benches/ratios.json";

#[derive(Serialize, Deserialize)]
struct Kept {
    profile: String,
    processor: String,
    /// For each case the median, the lowest and the highest ratio.
    ratios: BTreeMap<String, [f64; 3]>,
}

/// Strongroom's speed divided by the reference's, for each measurement.
fn ratios(run: &Run, case: &str) -> Option<Figure> {
    let pairs = run.samples(case, STRONGROOM).iter();
    let pairs = pairs.zip(run.samples(case, REFERENCE));
    Figure::of(pairs.map(|(own, reference)| own.throughput() / reference.throughput()))
}

/// Prints how a run compares with the kept ratios. With `keep`, replaces these instead.
pub(crate) fn compare(root: &Path, run: &Run, keep: bool) -> Result<()> {
    let path = root.join(KEPT);
    let now = run.cases.keys().filter_map(|case| {
        let figure = ratios(run, case)?;
        Some((case.clone(), figure))
    });
    let now: BTreeMap<String, Figure> = now.collect();
    if keep {
        let short = |value: f64| (value * 1e3).round() / 1e3;
        let triple = |figure: &Figure| [figure.median, figure.least, figure.most].map(short);
        let ratios = now
            .iter()
            .map(|(case, figure)| (case.clone(), triple(figure)));
        let kept = Kept {
            profile: run.profile.clone(),
            processor: run.machine.processor.clone(),
            ratios: ratios.collect(),
        };
        let text = serde_json::to_string_pretty(&kept)? + "\n";
        return fs::write(&path, text).context("keeping the ratios");
    }
    let text = fs::read(&path).with_context(|| format!("reading {}", path.display()))?;
    let kept: Kept = serde_json::from_slice(&text).context("reading the kept ratios")?;
    print(&format!(
        "\nthroughput ÷ reference, {} profile",
        run.profile
    ));
    let is_comparable = kept.processor == run.machine.processor;
    if !is_comparable {
        let other = &kept.processor;
        print(&format!("not compared: the kept ratios are from {other}"));
    }
    for (case, figure) in &now {
        let kept = kept.ratios.get(case).filter(|_| is_comparable);
        print(&line(case, *figure, kept));
    }
    Ok(())
}

fn line(case: &str, now: Figure, kept: Option<&[f64; 3]>) -> String {
    let now_text = format!("{case:<24} {}", now.text(3));
    let Some([median, least, most]) = kept.copied() else {
        return format!("{now_text}  new");
    };
    let kept = Figure {
        median,
        least,
        most,
    };
    let change = match kept.change_to(now) {
        Change::Noise => "as kept",
        Change::More => "faster beyond noise",
        Change::Less => "SLOWER beyond noise",
    };
    format!("{now_text}  kept {}  {change}", kept.text(3))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slower_run_is_reported() {
        let now = Figure::of([0.29, 0.3, 0.31]).expect("values");
        let line_for = |kept: Option<&[f64; 3]>| line("get", now, kept);
        assert!(line_for(Some(&[0.5, 0.48, 0.52])).ends_with("SLOWER beyond noise"));
        assert!(line_for(Some(&[0.3, 0.28, 0.33])).ends_with("as kept"));
        assert!(line_for(Some(&[0.2, 0.19, 0.21])).ends_with("faster beyond noise"));
        assert!(line_for(None).ends_with("new"));
    }
}
