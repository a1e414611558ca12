//! Micro-benchmarks: the speed of one core on data in memory.
//!
//! ```text
//! cargo xtask bench micro [--json] [QUESTION…]
//! ```
//!
//! Each file in `micro/` answers one question and begins with an estimate. A figure is the median of several runs on
//! one thread, in GB/s (10⁹ bytes) or in time a call, with the slowest and the fastest run beside it. If these differ much, the machine
//! was busy, and the figure means little.

mod measure;
mod micro;

use measure::Figure;
use serde::Serialize;
use std::io::{self, Write};
use std::process::ExitCode;

/// The name of a question, and the function that answers it.
type Question = (&'static str, fn() -> Vec<Figure>);

const QUESTIONS: [Question; 9] = [
    ("encode", micro::encode::figures),
    ("rebuild", micro::rebuild::figures),
    ("seal", micro::seal::figures),
    ("open", micro::open::figures),
    ("block-check", micro::block_check::figures),
    ("blake3", micro::blake3::figures),
    ("md5", micro::md5::figures),
    ("contention", micro::contention::figures),
    ("policy", micro::policy::figures),
];

/// All results, and the processor.
#[derive(Serialize)]
struct Report {
    processor: String,
    figures: Vec<Named>,
}

#[derive(Serialize)]
struct Named {
    question: &'static str,
    #[serde(flatten)]
    figure: Figure,
}

fn main() -> ExitCode {
    let (options, names): (Vec<String>, Vec<String>) = std::env::args()
        .skip(1)
        .partition(|argument| argument.starts_with('-'));
    let known = |name: &String| QUESTIONS.iter().any(|(question, _)| question == name);
    let json = options == ["--json"];
    if (!json && !options.is_empty()) || !names.iter().all(known) {
        let questions: Vec<&str> = QUESTIONS.iter().map(|(name, _)| *name).collect();
        let usage = format!("usage: micro [--json] [{}]", questions.join(" | "));
        return finish(writeln!(io::stderr(), "{usage}"), ExitCode::from(2));
    }
    let asked = |name: &str| names.is_empty() || names.iter().any(|asked| asked == name);
    let figures = QUESTIONS
        .iter()
        .filter(|(name, _)| asked(name))
        .flat_map(|(question, figures)| {
            figures()
                .into_iter()
                .map(|figure| Named { question, figure })
        })
        .collect();
    let report = Report {
        processor: measure::processor(),
        figures,
    };
    let printed = if json {
        print_json(&report)
    } else {
        print_table(&report)
    };
    finish(printed, ExitCode::SUCCESS)
}

fn finish(printed: io::Result<()>, code: ExitCode) -> ExitCode {
    printed.map_or(ExitCode::FAILURE, |()| code)
}

fn print_json(report: &Report) -> io::Result<()> {
    let mut out = io::stdout().lock();
    serde_json::to_writer_pretty(&mut out, report)?;
    writeln!(out)
}

fn print_table(report: &Report) -> io::Result<()> {
    let mut out = io::stdout().lock();
    writeln!(out, "{}, one core", report.processor)?;
    writeln!(
        out,
        "{:<12} {:<40} {:>8} {:>8} {:>16}  unit",
        "question", "case", "estimate", "median", "slowest-fastest"
    )?;
    for Named { question, figure } in &report.figures {
        let estimate = figure
            .estimate
            .map_or_else(|| "-".to_owned(), |estimate| format!("{estimate:.1}"));
        let spread = format!("{:.1}-{:.1}", figure.slowest, figure.fastest);
        writeln!(
            out,
            "{question:<12} {:<40} {estimate:>8} {:>8.1} {spread:>16}  {}",
            figure.case, figure.median, figure.unit
        )?;
    }
    Ok(())
}
