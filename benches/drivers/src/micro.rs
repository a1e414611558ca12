//! Starts `benches/micro`. Divan only prints a table, so `--json` reads that table into a report.

use anyhow::{Context, Result, ensure};
use bench_report::{Machine, Report, print};
use std::path::Path;
use std::process::Stdio;
use xtask_tools::run;

const QUESTIONS: [&str; 9] = [
    "blake3",
    "block-check",
    "contention",
    "encode",
    "md5",
    "open",
    "policy",
    "rebuild",
    "seal",
];

/// Divan's units without their prefix, the unit of the report, and its size.
const UNITS: [(&str, &str, f64); 3] = [
    ("B/s", "GB/s", 1e9),
    ("item/s", "/s", 1.0),
    ("s", "µs", 1e-6),
];
/// Each is a thousand times the one before it, from 10⁻¹² on.
const PREFIXES: [&str; 9] = ["p", "n", "µ", "m", "", "K", "M", "G", "T"];

#[derive(clap::Args)]
pub struct Options {
    /// What to measure [default: all]
    #[arg(value_name = "QUESTION", value_parser = QUESTIONS)]
    questions: Vec<String>,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let mut micro = run::cargo("run");
    micro.args(["--profile=dist", "-p", "strongroom-bench-micro", "--"]);
    for question in &options.questions {
        micro.arg(format!("^micro::{}::", question.replace('-', "_")));
    }
    let processor = Machine::this(Path::new(".")).processor;
    if !options.json {
        print(&processor);
        return run::run(&mut micro);
    }
    run::print_command(&micro);
    let done = micro
        .stderr(Stdio::inherit())
        .output()
        .context("starting cargo")?;
    ensure!(done.status.success(), "micro failed: {}", done.status);
    let mut report = Report::quiet();
    report.note(processor);
    read_table(&String::from_utf8(done.stdout)?, &mut report)?;
    print(&report.json()?);
    Ok(())
}

/// Adds the time of each case, and its rate if it has one.
fn read_table(table: &str, report: &mut Report) -> Result<()> {
    let mut path = Vec::new();
    for line in table.lines().skip(1).filter(|line| !line.is_empty()) {
        let unknown = || format!("divan printed an unknown line: {line}");
        // From the right, because the tree of names has the same strokes.
        let cells: Vec<&str> = line.rsplitn(6, '│').map(str::trim_end).collect();
        let [_, _, _, median, slowest, first] = cells.try_into().ok().with_context(unknown)?;
        if let Some((indent, rest)) = first.split_once("─ ") {
            path.truncate(indent.chars().count() / 3);
            path.extend(rest.split("  ").next());
        }
        if !median.is_empty() {
            let quantities: Option<Vec<_>> =
                [first, median, slowest].into_iter().map(quantity).collect();
            let (values, units): (_, Vec<_>) =
                quantities.with_context(unknown)?.into_iter().unzip();
            report.figure(&path.join(", "), units[0], values, None);
        }
    }
    ensure!(!path.is_empty(), "divan printed no case");
    Ok(())
}

/// The last two words of a cell, such as `930.5 MB/s`, in the unit of the report.
fn quantity(cell: &str) -> Option<(f64, &'static str)> {
    let mut words = cell.split_whitespace().rev();
    let (printed, number) = (words.next()?, words.next()?.parse::<f64>().ok()?);
    UNITS.into_iter().find_map(|(base, unit, size)| {
        let prefix = printed.strip_suffix(base)?;
        let (power, _) = (-4..).zip(PREFIXES).find(|(_, known)| *known == prefix)?;
        Some((number * 1e3_f64.powi(power) / size, unit))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each figure gets its whole name, and one unit whatever the prefixes are.
    #[test]
    fn the_table_of_divan_is_read() {
        let table = "\
micro                 fastest   │ slowest  │ median   │ mean     │ samples │ iters
├─ md5                          │          │          │          │         │
│  ╰─ one_stream      4 ms      │ 8 ms     │ 5 ms     │ 5 ms     │ 100     │ 100
│                     1 GB/s    │ 500 MB/s │ 800 MB/s │ 800 MB/s │         │
╰─ policy                       │          │          │          │         │
   ╰─ decide                    │          │          │          │         │
      ╰─ other users  900 ns    │ 3 µs     │ 2.5 µs   │ 2.5 µs   │ 100     │ 100
";
        let mut wanted = Report::quiet();
        for (case, unit, values) in [
            ("md5, one_stream", "µs", [4e3, 5e3, 8e3]),
            ("md5, one_stream", "GB/s", [0.5, 0.8, 1.0]),
            ("policy, decide, other users", "µs", [0.9, 2.5, 3.0]),
        ] {
            wanted.figure(case, unit, values.into(), None);
        }
        let mut report = Report::quiet();
        read_table(table, &mut report).unwrap();
        assert_eq!(report.to_string(), wanted.to_string());
        for other in ["", &table.replace("MB", "MiB"), &table.replace('│', "|")] {
            assert!(read_table(other, &mut report).is_err(), "{other}");
        }
    }
}
