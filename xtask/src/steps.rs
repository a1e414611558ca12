//! The steps of a run: their times, their counts of tests, and their failures.

use crate::run::{Counts, Output, count};
use anyhow::{Context, Result, ensure};
use std::fmt;
use std::panic::{self, AssertUnwindSafe};
use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Times and counts of all steps, printed at the end.
pub(crate) struct Report {
    started: Instant,
    steps: Mutex<Vec<Step>>,
    /// The errors after which the run went on.
    failures: Mutex<Vec<anyhow::Error>>,
}

/// What has ended.
struct Step {
    name: &'static str,
    time: Duration,
    tests: Option<Counts>,
}

impl Report {
    /// A report of a run that begins now.
    pub(crate) fn begin() -> Self {
        Self {
            started: Instant::now(),
            steps: Mutex::default(),
            failures: Mutex::default(),
        }
    }

    /// Takes the outcome of a step that later ones do not need. An error is kept for [`Self::end`].
    pub(crate) fn go_on(&self, outcome: Result<()>) {
        if let Err(error) = outcome {
            eprintln!("\n{error:#}");
            let mut failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
            failures.push(error);
        }
    }

    /// Prints times and counts. Fails with every error of the run; `last` is the outcome that ended it.
    pub(crate) fn end(self, last: Result<()>) -> Result<()> {
        eprint!("{self}");
        let failures = self.failures.into_inner();
        let failures = failures.unwrap_or_else(PoisonError::into_inner);
        let failures = failures.into_iter().chain(last.err());
        let lines: Vec<String> = failures.map(|error| format!("{error:#}")).collect();
        ensure!(lines.is_empty(), "these failed:\n{}", lines.join("\n"));
        Ok(())
    }

    /// Runs a step and records its time.
    pub(crate) fn step<T>(
        &self,
        name: &'static str,
        work: impl FnOnce() -> Result<T>,
    ) -> Result<T> {
        self.timed(name, || (None, work()))
    }

    /// Runs tests, and records their time and counts.
    pub(crate) fn tests(&self, name: &'static str, command: &mut Command) -> Result<()> {
        self.counted(name, command, Output::AsItComes)
    }

    /// The same beside others: the output is shown at the end.
    pub(crate) fn tests_beside(&self, name: &'static str, command: &mut Command) -> Result<()> {
        self.counted(name, command, Output::AtTheEnd)
    }

    fn counted(&self, name: &'static str, command: &mut Command, output: Output) -> Result<()> {
        self.timed(name, || {
            let (counts, outcome) = count(command, output);
            (Some(counts), outcome)
        })
    }

    fn timed<T>(
        &self,
        name: &'static str,
        work: impl FnOnce() -> (Option<Counts>, Result<T>),
    ) -> Result<T> {
        let started = Instant::now();
        // The harness of the clusters panics when it waits in vain.
        let (tests, outcome) = panic::catch_unwind(AssertUnwindSafe(work))
            .unwrap_or_else(|_| (None, Err(anyhow::anyhow!("it panicked"))));
        let time = started.elapsed();
        let mut steps = self.steps.lock().unwrap_or_else(PoisonError::into_inner);
        steps.push(Step { name, time, tests });
        outcome.with_context(|| format!("step `{name}`"))
    }
}

impl fmt::Display for Report {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Some steps run beside others, so this is less than their sum.
        let total = self.started.elapsed();
        let steps = self.steps.lock().unwrap_or_else(PoisonError::into_inner);
        let times = steps.iter().map(|step| (step.name, step.time));
        writeln!(out)?;
        for (name, time) in times.chain([("total", total)]) {
            writeln!(out, "{name:<28} {:>7.1} s", time.as_secs_f64())?;
        }
        for step in steps.iter() {
            if let Some(Counts { passed, failed }) = step.tests {
                writeln!(out, "{}: {passed} passed, {failed} failed", step.name)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use anyhow::bail;

    /// Steps run after others have failed or panicked, and the run then fails with the name of each failed step.
    #[test]
    fn a_run_goes_on_and_names_all_failures() {
        let report = Report::begin();
        report.go_on(report.tests("red", &mut Command::new("false")));
        report.go_on(report.step("broken", || panic!("on purpose")));
        report.go_on(report.step("green", || Ok(())));
        let last = report.step("last", || bail!("no compiler"));
        assert!(report.to_string().contains("green"));
        let error = report.end(last).unwrap_err().to_string();
        let named = error.lines().filter_map(|line| line.split('`').nth(1));
        assert_eq!(named.collect::<Vec<_>>(), ["red", "broken", "last"]);

        let report = Report::begin();
        report.go_on(report.step("green", || Ok(())));
        assert!(report.end(Ok(())).is_ok());
    }
}
