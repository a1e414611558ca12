//! Results that are printed while a benchmark runs, and can be written as JSON.

use crate::{Figure, Sample, median, print};
use anyhow::{Context, Result};
use serde::Serialize;
use std::fmt;
use std::path::Path;

/// All results so far.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    rows: Vec<Row>,
    #[serde(skip)]
    is_quiet: bool,
}

#[derive(Debug, Serialize)]
#[serde(untagged)]
enum Row {
    Measurement(Measurement),
    Check {
        case: String,
        found: String,
        holds: bool,
    },
    Note {
        note: String,
    },
}

/// A figure, and the figure that it is compared with.
#[derive(Debug, Default, Serialize)]
struct Measurement {
    case: String,
    unit: String,
    /// `None`: there was no round.
    ours: Option<Figure>,
    /// The figure of fio, or of whatever the case names.
    other: Option<Figure>,
    /// The median of the ratios within the pairs.
    ratio: Option<f64>,
    wanted: Option<f64>,
    /// Processor seconds per GB, ours and the other's.
    cpu: Option<(f64, f64)>,
    /// In milliseconds, ours and the other's.
    p99: Option<(f64, f64)>,
}

impl Report {
    /// A report that prints nothing by itself.
    pub fn quiet() -> Self {
        Self {
            rows: Vec::new(),
            is_quiet: true,
        }
    }

    /// Adds a quantity that was measured once.
    pub fn value(&mut self, case: &str, unit: &str, value: f64) {
        self.figure(case, unit, vec![value], None);
    }

    /// Adds a figure without a comparison.
    pub fn figure(&mut self, case: &str, unit: &str, values: Vec<f64>, wanted: Option<f64>) {
        self.push(Row::Measurement(Measurement {
            case: case.into(),
            unit: unit.into(),
            ours: Figure::of(values),
            wanted,
            ..Measurement::default()
        }));
    }

    /// Adds values that were measured in turns, ours and another's.
    pub fn beside(&mut self, case: &str, unit: &str, pairs: &[(f64, f64)], wanted: Option<f64>) {
        self.push(Row::Measurement(Measurement::paired(
            case, unit, pairs, wanted,
        )));
    }

    /// The same for a quantity of samples, with their processor time and their p99.
    pub fn compare(
        &mut self,
        case: &str,
        unit: &str,
        of: fn(&Sample) -> f64,
        pairs: &[(Sample, Sample)],
        wanted: Option<f64>,
    ) {
        let medians = |of: fn(&Sample) -> Option<f64>| {
            let ours = Figure::of(pairs.iter().filter_map(|(ours, _)| of(ours)))?;
            let other = Figure::of(pairs.iter().filter_map(|(_, other)| of(other)))?;
            Some((ours.median, other.median))
        };
        let values: Vec<_> = pairs
            .iter()
            .map(|(ours, other)| (of(ours), of(other)))
            .collect();
        self.push(Row::Measurement(Measurement {
            cpu: medians(Sample::cpu_a_gb),
            p99: medians(|sample| Some(sample.p99)),
            ..Measurement::paired(case, unit, &values, wanted)
        }));
    }

    /// Adds a finding in words, and whether it is what is wanted.
    pub fn check(&mut self, case: &str, found: &str, holds: bool) {
        let (case, found) = (case.into(), found.into());
        self.push(Row::Check { case, found, holds });
    }

    /// Adds a title or a remark.
    pub fn note(&mut self, note: impl Into<String>) {
        self.push(Row::Note { note: note.into() });
    }

    /// The cases of the checks that do not hold.
    pub fn missed(&self) -> Vec<&str> {
        let missed = self.rows.iter().filter_map(|row| match row {
            Row::Check { case, holds, .. } if !holds => Some(case.as_str()),
            _ => None,
        });
        missed.collect()
    }

    pub fn json(&self) -> Result<String> {
        Ok(serde_json::to_string_pretty(self)?)
    }

    /// Writes the results as JSON.
    pub fn write(&self, path: &Path) -> Result<()> {
        std::fs::write(path, self.json()?).with_context(|| format!("writing {}", path.display()))
    }

    fn push(&mut self, row: Row) {
        if !self.is_quiet {
            print(&row);
        }
        self.rows.push(row);
    }
}

impl Measurement {
    fn paired(case: &str, unit: &str, pairs: &[(f64, f64)], wanted: Option<f64>) -> Self {
        Self {
            case: case.into(),
            unit: unit.into(),
            ours: Figure::of(pairs.iter().map(|(ours, _)| *ours)),
            other: Figure::of(pairs.iter().map(|(_, other)| *other)),
            ratio: Some(median(pairs.iter().map(|(ours, other)| ours / other))),
            wanted,
            ..Self::default()
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.rows.iter().try_for_each(|row| writeln!(out, "{row}"))
    }
}

impl fmt::Display for Row {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Measurement(measurement) => write!(out, "{measurement}"),
            Self::Check { case, found, holds } => {
                let verdict = if *holds { "ok" } else { "MISSED" };
                write!(out, "{verdict:<7}{case}: {found}")
            }
            Self::Note { note } => out.write_str(note),
        }
    }
}

impl fmt::Display for Measurement {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:<56} ", self.case)?;
        let Some(ours) = self.ours else {
            return out.write_str("not measured");
        };
        let digits = if ours.median < 1000.0 { 3 } else { 0 };
        if ours.least < ours.most {
            write!(out, "{} {}", ours.text(digits), self.unit)?;
        } else {
            write!(out, "{:.digits$} {}", ours.median, self.unit)?;
        }
        if let Some((other, ratio)) = self.other.zip(self.ratio) {
            write!(out, ", beside {:.digits$}: ratio {ratio:.3}", other.median)?;
        }
        if let Some(wanted) = self.wanted {
            write!(out, ", wanted {wanted}")?;
        }
        if let Some((ours, other)) = self.cpu {
            write!(out, ", CPU s/GB {ours:.3} beside {other:.3}")?;
        }
        if let Some((ours, other)) = self.p99 {
            write!(out, ", p99 {ours:.2} ms beside {other:.2}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The speed of a machine changes between pairs, so the ratio is not that of the two medians.
    #[test]
    fn ratios_are_taken_within_pairs() {
        let mut report = Report::quiet();
        report.beside("read", "s", &[(2.0, 1.0), (3.0, 3.0), (8.0, 4.0)], None);
        let end = "3.000 (2.000–8.000) s, beside 3.000: ratio 2.000\n";
        assert!(report.to_string().ends_with(end), "{report}");
    }

    #[test]
    fn a_figure_without_rounds_is_not_measured() {
        let mut report = Report::quiet();
        report.compare("read", "/s", Sample::rate, &[], None);
        assert!(report.to_string().ends_with("not measured\n"), "{report}");
    }

    #[test]
    fn checks_that_do_not_hold_are_named() {
        let mut report = Report::quiet();
        report.check("growth", "even", true);
        report.check("lost", "a group", false);
        assert_eq!(report.missed(), ["lost"]);
    }
}
