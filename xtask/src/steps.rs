//! The steps of a run: their times, their counts of tests, and their failures.

use crate::needs::Skip;
use crate::test_run::{Counts, Output, count};
use crate::times::{self, TestTimes};
use anyhow::{Context, Result, ensure};
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::fmt::{self, Write};
use std::fs;
use std::panic::{self, AssertUnwindSafe};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

/// How many of the slowest tests are printed.
const SLOWEST: usize = 20;

/// Times and counts of all steps, printed at the end.
pub(crate) struct Report {
    started: Moment,
    steps: Mutex<Vec<Step>>,
    /// The errors after which the run went on.
    failures: Mutex<Vec<anyhow::Error>>,
    skips: Vec<Skip>,
}

/// What has ended.
struct Step {
    name: &'static str,
    /// Since the beginning of the run.
    start: Duration,
    spent: Spent,
    tests: Option<Counts>,
    test_times: TestTimes,
}

#[derive(Clone, Copy)]
struct Moment {
    wall: Instant,
    processor: Duration,
}

#[derive(Clone, Copy)]
struct Spent {
    wall: Duration,
    /// Of the whole machine, so it includes the steps that ran at the same time.
    processor: Duration,
}

impl Moment {
    fn now() -> Self {
        Self {
            wall: Instant::now(),
            processor: times::processor_time(),
        }
    }

    fn elapsed(self) -> Spent {
        Spent {
            wall: self.wall.elapsed(),
            processor: times::processor_time().saturating_sub(self.processor),
        }
    }
}

impl Report {
    /// A report of a run that begins now.
    pub(crate) fn begin() -> Self {
        Self::begin_without(Vec::new())
    }

    /// The same for a run that leaves out some steps. They are named now, and at the end.
    pub(crate) fn begin_without(skips: Vec<Skip>) -> Self {
        for skip in &skips {
            eprintln!("{skip}");
        }
        Self {
            started: Moment::now(),
            steps: Mutex::default(),
            failures: Mutex::default(),
            skips,
        }
    }

    /// Counts the skipped steps as failed.
    pub(crate) fn fail_skips(&self) {
        let errors = self.skips.iter().map(|skip| anyhow::anyhow!("{skip}"));
        self.failures.lock().extend(errors);
    }

    /// Calls a step with its name, and goes on.
    pub(crate) fn unless_skipped(
        &self,
        name: &'static str,
        step: impl FnOnce(&'static str) -> Result<()>,
    ) {
        if self.skips.iter().all(|skip| skip.step != name) {
            self.go_on(step(name));
        }
    }

    /// Takes the outcome of a step that later ones do not need. An error is kept for [`Self::end`].
    pub(crate) fn go_on(&self, outcome: Result<()>) {
        if let Err(error) = outcome {
            eprintln!("\n{error:#}");
            let mut failures = self.failures.lock();
            failures.push(error);
        }
    }

    /// Prints times and counts. Fails with every error of the run; `last` is the outcome that ended it.
    pub(crate) fn end(self, last: Result<()>) -> Result<()> {
        eprint!("{self}");
        let failures = self.failures.into_inner();
        let failures = failures.into_iter().chain(last.err());
        let lines: Vec<String> = failures.map(|error| format!("{error:#}")).collect();
        ensure!(lines.is_empty(), "these failed:\n{}", lines.join("\n"));
        Ok(())
    }

    /// Writes the times of all steps and tests so far as a table with tabs, in seconds.
    pub(crate) fn write_times(&self, file: &Path) -> Result<()> {
        let mut table = String::from("step\ttest\tstart\twall\tprocessor\n");
        let steps = self.steps.lock();
        for step in steps.iter() {
            let [start, wall, processor] =
                [step.start, step.spent.wall, step.spent.processor].map(|time| time.as_secs_f64());
            writeln!(
                table,
                "{}\t\t{start:.1}\t{wall:.1}\t{processor:.1}",
                step.name
            )?;
            for (test, time) in step.test_times.iter() {
                writeln!(
                    table,
                    "{}\t{test}\t\t{:.3}\t",
                    step.name,
                    time.as_secs_f64()
                )?;
            }
        }
        if let Some(folder) = file.parent() {
            fs::create_dir_all(folder).with_context(|| format!("making {}", folder.display()))?;
        }
        fs::write(file, table).with_context(|| format!("writing {}", file.display()))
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
        self.counted(name, std::slice::from_mut(command), Output::AsItComes)
    }

    /// The same for commands that run in turn, beside other steps. The output of each is shown when it ends.
    pub(crate) fn tests_beside(
        &self,
        name: &'static str,
        commands: impl IntoIterator<Item = Command>,
    ) -> Result<()> {
        self.counted(name, &mut Vec::from_iter(commands), Output::AtTheEnd)
    }

    fn counted(&self, name: &'static str, commands: &mut [Command], output: Output) -> Result<()> {
        self.timed(name, || {
            let (counts, outcome) = count(commands, output);
            (Some(counts), outcome)
        })
    }

    fn timed<T>(
        &self,
        name: &'static str,
        work: impl FnOnce() -> (Option<Counts>, Result<T>),
    ) -> Result<T> {
        let started = Moment::now();
        // The harness of the clusters panics when it waits in vain.
        let (tests, outcome) = panic::catch_unwind(AssertUnwindSafe(work))
            .unwrap_or_else(|_| (None, Err(anyhow::anyhow!("it panicked"))));
        let step = Step {
            name,
            start: started.wall - self.started.wall,
            spent: started.elapsed(),
            tests,
            test_times: TestTimes::take(),
        };
        let mut steps = self.steps.lock();
        steps.push(step);
        steps.sort_by_key(|step| step.start);
        outcome.with_context(|| format!("step `{name}`"))
    }
}

impl fmt::Display for Report {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let steps = self.steps.lock();
        let mut tests: Vec<_> = steps
            .iter()
            .flat_map(|step| step.test_times.iter())
            .collect();
        tests.sort_by_key(|(_, time)| Reverse(*time));
        if !tests.is_empty() {
            writeln!(out, "\nThe slowest tests:")?;
        }
        for (name, time) in tests.iter().take(SLOWEST) {
            writeln!(out, "{:>7.1} s  {name}", time.as_secs_f64())?;
        }
        writeln!(
            out,
            "\n{:<32} {:>9} {:>9} {:>9}",
            "step", "start", "wall", "processor"
        )?;
        // Some steps run beside others, so this is less than their sum.
        let total = ("total", Duration::ZERO, self.started.elapsed());
        let rows = steps.iter().map(|step| (step.name, step.start, step.spent));
        for (name, start, spent) in rows.chain([total]) {
            let [start, wall, processor] =
                [start, spent.wall, spent.processor].map(|time| time.as_secs_f64());
            writeln!(
                out,
                "{name:<32} {start:>7.1} s {wall:>7.1} s {processor:>7.1} s"
            )?;
        }
        for step in steps.iter() {
            if let Some(Counts { passed, failed }) = step.tests {
                writeln!(out, "{}: {passed} passed, {failed} failed", step.name)?;
            }
        }
        self.skips
            .iter()
            .try_for_each(|skip| writeln!(out, "{skip}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::needs::Need;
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

    #[test]
    fn a_skip_names_what_is_missing_and_can_fail_the_run() {
        let (present, absent) = (
            Need::Program("sh", "dash"),
            Need::Program("absent", "its-package"),
        );
        let run = || {
            let skips = [
                Skip::of("ready", &[present]),
                Skip::of("needy", &[present, absent]),
            ];
            let report = Report::begin_without(skips.into_iter().flatten().collect());
            report.unless_skipped("ready", |name| report.step(name, || Ok(())));
            report.unless_skipped("needy", |_| bail!("it ran"));
            report
        };
        let line = "skipped: `needy` needs `absent` (apt install its-package)";
        let (lenient, strict) = (run(), run());
        let text = lenient.to_string();
        assert!(
            text.contains("\nready ") && text.trim().ends_with(line),
            "{text}"
        );
        lenient.end(Ok(())).unwrap();
        strict.fail_skips();
        assert!(strict.end(Ok(())).unwrap_err().to_string().ends_with(line));
    }

    /// A crate may have no tests. A failed program fails the step, and the later ones still run.
    #[test]
    fn the_programs_of_a_step_count_together() {
        let passing = || {
            let mut echo = Command::new("echo");
            echo.arg("test result: ok. 2 passed");
            echo
        };
        let report = Report::begin();
        assert!(
            report
                .tests_beside("green", [Command::new("true"), passing()])
                .is_ok()
        );
        assert!(
            report
                .tests_beside("red", [passing(), Command::new("false"), passing()])
                .is_err()
        );
        assert!(report.tests_beside("empty", []).is_err());
        assert!(report.to_string().contains("red: 4 passed"));
    }

    /// The time of each test is kept under the step that has run it, and the slowest test is printed first.
    #[test]
    fn tests_are_timed_under_their_step() {
        let report = Report::begin();
        for (step, test) in [
            ("one", "quick ... ok <1.000s>"),
            ("two", "slow ... ok <9.000s>"),
        ] {
            let script = format!("echo 'test {test}'; echo 'test result: ok. 1 passed'");
            report
                .tests(step, Command::new("sh").args(["-c", &script]))
                .unwrap();
        }
        assert!(
            report
                .to_string()
                .contains("9.0 s  slow\n    1.0 s  quick\n")
        );
        let file = strongroom_tests::place::scratch()
            .unwrap()
            .join("times-of-a-test.tsv");
        report.write_times(&file).unwrap();
        let table = fs::read_to_string(&file).unwrap();
        fs::remove_file(file).unwrap();
        let tests: Vec<_> = table.lines().filter(|row| row.ends_with('\t')).collect();
        assert_eq!(tests, ["one\tquick\t\t1.000\t", "two\tslow\t\t9.000\t"]);
    }
}
