//! Runs tests, and reads their results, times and panics from their output.

use crate::panics::Panics;
use crate::run::{command_line, print_command};
use crate::times::TestTimes;
use anyhow::{Context, Result, bail, ensure};
use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Command, Stdio};
use std::thread;

/// Runs tests, shows their output, and counts the results.
pub(crate) fn run_counted(command: &mut Command) -> (Counts, Result<()>) {
    count(std::slice::from_mut(command), Output::AsItComes)
}

/// When the output of tests is shown.
#[derive(Clone, Copy)]
pub(crate) enum Output {
    AsItComes,
    /// So that it does not mix with that of others.
    AtTheEnd,
}

/// The same for several commands in turn, with a choice of when their output is shown.
pub(crate) fn count(commands: &mut [Command], output: Output) -> (Counts, Result<()>) {
    let mut counts = Counts::default();
    let errors = commands
        .iter_mut()
        .filter_map(|command| count_into(&mut counts, command, output).err());
    let errors: Vec<_> = errors.map(|error| format!("{error:#}")).collect();
    let outcome = if !errors.is_empty() {
        Err(anyhow::anyhow!(errors.join("\n")))
    } else if counts.passed == 0 {
        Err(anyhow::anyhow!("it ran no test"))
    } else {
        Ok(())
    };
    (counts, outcome)
}

fn count_into(counts: &mut Counts, command: &mut Command, output: Output) -> Result<()> {
    print_command(command);
    let (seen, has_passed) = piped(command, output)?;
    let mut panics = String::new();
    for stream in seen {
        counts.add(stream.counts);
        panics += &stream.panics.quoted();
        stream.times.record();
    }
    ensure!(has_passed, "{} failed{panics}", command_line(command));
    Ok(())
}

/// What tests have said on one stream.
#[derive(Default)]
struct Seen {
    counts: Counts,
    panics: Panics,
    times: TestTimes,
}

/// Returns what was seen on both streams, and whether the command has succeeded.
fn piped(command: &mut Command, output: Output) -> Result<([Seen; 2], bool)> {
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command
        .spawn()
        .with_context(|| format!("starting {}", command_line(command)))?;
    let (stdout, stderr) = (child.stdout.take(), child.stderr.take());
    let (Some(stdout), Some(stderr)) = (stdout, stderr) else {
        bail!("no pipes to the child")
    };
    if let Output::AtTheEnd = output {
        let errors = thread::spawn(move || kept(stderr));
        let (seen, printed) = kept(stdout);
        let (more, errors) = errors.join().unwrap_or_default();
        std::io::stdout().write_all(&[printed, errors].concat())?;
        return Ok(([seen, more], child.wait()?.success()));
    }
    let errors = thread::spawn(move || tee(stderr, std::io::stderr()));
    let seen = tee(stdout, std::io::stdout());
    let more = errors.join().unwrap_or_default();
    Ok(([seen, more], child.wait()?.success()))
}

fn kept(from: impl Read) -> (Seen, Vec<u8>) {
    let mut lines = Vec::new();
    (tee(from, &mut lines), lines)
}

fn tee(from: impl Read, mut to: impl Write) -> Seen {
    let mut seen = Seen::default();
    for line in BufReader::new(from).split(b'\n').map_while(Result::ok) {
        let text = without_colour(&String::from_utf8_lossy(&line));
        seen.counts.add(Counts::in_line(&text));
        seen.panics.read(&text);
        if !seen.times.read(&text) {
            continue;
        }
        // A closed terminal must not stop the tests.
        let _ = to
            .write_all(&line)
            .and_then(|()| to.write_all(b"\n"))
            .and_then(|()| to.flush());
    }
    seen
}

/// Numbers of passed and failed tests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    pub(crate) passed: u64,
    pub(crate) failed: u64,
}

impl Counts {
    fn add(&mut self, other: Self) {
        self.passed += other.passed;
        self.failed += other.failed;
    }

    /// Reads the summary lines of cargo test and pytest. Other lines count nothing.
    fn in_line(line: &str) -> Self {
        let summary = line.starts_with("test result: ")
            || (line.starts_with("==") && line.contains(" in "))
            || is_quiet_pytest(line);
        if !summary {
            return Self::default();
        }
        let before = |word: &str| {
            let at = line.find(word)?;
            line[..at]
                .rsplit(|letter: char| !letter.is_ascii_digit())
                .next()?
                .parse()
                .ok()
        };
        Self {
            passed: before(" passed").unwrap_or(0),
            failed: before(" failed").unwrap_or(0),
        }
    }
}

/// The last line of `pytest -q`: `12 passed in 3.45s`, or after a minute `12 passed in 94.40s (0:01:34)`.
fn is_quiet_pytest(line: &str) -> bool {
    line.starts_with(|letter: char| letter.is_ascii_digit())
        && line.ends_with(['s', ')'])
        && (line.contains(" passed") || line.contains(" failed"))
        && line.contains(" in ")
}

fn without_colour(line: &str) -> String {
    let mut parts = line.split('\u{1b}');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| {
        text + part.split_once('m').map_or(part, |(_, rest)| rest)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The error of failed tests says why they have panicked.
    #[test]
    fn a_failure_quotes_its_panics() {
        let script = "printf 'thread %s panicked at a.rs:1:2:\\ntoo %s\\n' \"'a'\" slow; exit 1";
        let (_, outcome) = run_counted(Command::new("sh").args(["-c", script]));
        let error = outcome.unwrap_err().to_string();
        assert!(error.ends_with("a.rs:1:2:\n    too slow"), "{error}");
    }

    /// The summaries of both runners are counted, and nothing else.
    #[test]
    fn summaries_are_counted() {
        for (line, passed, failed) in [
            (
                "test result: ok. 4 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; finished in 0.00s",
                4,
                0,
            ),
            ("test result: FAILED. 3 passed; 2 failed; 0 ignored", 3, 2),
            (
                "test result: \u{1b}[32mok\u{1b}[0m. \u{1b}[1m1\u{1b}[0m passed",
                1,
                0,
            ),
            (
                "============ 1 failed, 22 passed in 13.37s ============",
                22,
                1,
            ),
            ("31 passed in 9.50s", 31, 0),
            ("200 passed, 52 skipped in 94.40s (0:01:34)", 200, 0),
            ("test sizes::five ... ok", 0, 0),
            ("it read 5 passed exams", 0, 0),
        ] {
            let counts = Counts::in_line(&without_colour(line));
            assert_eq!(counts, Counts { passed, failed }, "{line}");
        }
    }
}
