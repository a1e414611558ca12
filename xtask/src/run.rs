//! Runs other programs: prints each command first, and counts the results of tests.

use crate::panics::Panics;
use crate::times::TestTimes;
use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use std::io::{BufRead, BufReader, Read, Write};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::thread;

/// `cargo VERB --ignore-rust-version`, because s3s declares a newer Rust version than it needs.
pub(crate) fn cargo(verb: &str) -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.args(verb.split(' ')).arg("--ignore-rust-version");
    // Cargo has set these for this program. The build script of `ring` reads such variables, so with them `ring` and
    // whatever uses it would be compiled anew after each `cargo build`.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            command.env_remove(name);
        }
    }
    command
}

/// Runs a program to its end. It is an error if the program fails.
pub(crate) fn run(command: &mut Command) -> Result<()> {
    print_command(command);
    let status = command
        .status()
        .with_context(|| format!("starting {}", command_line(command)))?;
    ensure!(
        status.success(),
        "{} failed: {status}",
        command_line(command)
    );
    Ok(())
}

/// Runs a program beside others. Shows its output only if it fails.
pub(crate) fn run_beside(command: &mut Command) -> Result<()> {
    print_command(command);
    let done = command
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("starting {}", command_line(command)))?;
    if !done.status.success() {
        std::io::stderr().write_all(&[done.stdout, done.stderr].concat())?;
        bail!("{} failed: {}", command_line(command), done.status);
    }
    Ok(())
}

/// The same command at the lowest priority.
pub(crate) fn nice(command: &Command) -> Command {
    through("nice", &["-n", "19"], command)
}

/// The same command, started by a program such as `nice`.
pub(crate) fn through(program: &str, options: &[&str], command: &Command) -> Command {
    let mut outer = Command::new(program);
    outer
        .args(options)
        .arg(command.get_program())
        .args(command.get_args());
    if let Some(folder) = command.get_current_dir() {
        outer.current_dir(folder);
    }
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => outer.env(name, value),
            None => outer.env_remove(name),
        };
    }
    outer
}

/// Does both at once.
pub(crate) fn both(one: impl FnOnce(), other: impl FnOnce() + Send) {
    thread::scope(|scope| {
        scope.spawn(other);
        one();
    });
}

/// Runs a program without showing its output. The error contains the last line that it wrote.
pub(crate) fn run_quietly(command: &mut Command) -> Result<()> {
    print_command(command);
    let name = command.get_program().to_string_lossy().into_owned();
    let done = command
        .output()
        .with_context(|| format!("starting {name}"))?;
    let errors = String::from_utf8_lossy(&done.stderr);
    let last = errors.lines().last().unwrap_or_default();
    ensure!(done.status.success(), "{name}: {last}");
    Ok(())
}

/// Runs a `cargo` command that builds one program with tests, and returns its path.
pub(crate) fn built(cargo: &mut Command) -> Result<PathBuf> {
    print_command(cargo);
    let done = cargo
        .arg("--message-format=json-render-diagnostics")
        .stderr(Stdio::inherit())
        .output()
        .with_context(|| format!("starting {}", command_line(cargo)))?;
    ensure!(
        done.status.success(),
        "{} failed: {}",
        command_line(cargo),
        done.status
    );
    let messages = serde_json::Deserializer::from_slice(&done.stdout).into_iter::<Value>();
    let mut tests = messages
        .map_while(Result::ok)
        .filter(|message| message["profile"]["test"] == true)
        .filter_map(|message| Some(message["executable"].as_str()?.into()));
    tests
        .next()
        .with_context(|| format!("{} built no test", command_line(cargo)))
}

/// Runs tests, shows their output, and counts the results.
pub(crate) fn run_counted(command: &mut Command) -> (Counts, Result<()>) {
    count(command, Output::AsItComes)
}

/// When the output of tests is shown.
#[derive(Clone, Copy)]
pub(crate) enum Output {
    AsItComes,
    /// So that it does not mix with that of others.
    AtTheEnd,
}

/// The same, with a choice of when the output is shown.
pub(crate) fn count(command: &mut Command, output: Output) -> (Counts, Result<()>) {
    print_command(command);
    let (seen, has_passed) = match piped(command, output) {
        Ok(ended) => ended,
        Err(error) => return (Counts::default(), Err(error)),
    };
    let mut counts = Counts::default();
    let mut panics = String::new();
    for stream in seen {
        counts.add(stream.counts);
        panics += &stream.panics.quoted();
        stream.times.record();
    }
    let command = command_line(command);
    let outcome = if !has_passed {
        Err(anyhow::anyhow!("{command} failed{panics}"))
    } else if counts.passed == 0 {
        Err(anyhow::anyhow!("{command} ran no test"))
    } else {
        Ok(())
    };
    (counts, outcome)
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

pub(crate) fn print_command(command: &Command) {
    eprintln!("\n$ {}", command_line(command));
}

fn command_line(command: &Command) -> String {
    let variables = command.get_envs().filter_map(|(name, value)| {
        Some(format!("{}={} ", name.to_str()?, quoted(value?.to_str()?)))
    });
    let program = command.get_program().to_string_lossy();
    // Cargo sets its full path in `CARGO`.
    let program = if program.ends_with("/cargo") {
        "cargo".into()
    } else {
        program
    };
    let arguments = command
        .get_args()
        .map(|word| format!(" {}", quoted(&word.to_string_lossy())));
    variables
        .chain([program.into_owned()])
        .chain(arguments)
        .collect()
}

fn quoted(word: &str) -> String {
    let plain = !word.is_empty()
        && word
            .chars()
            .all(|letter| letter.is_alphanumeric() || "-_=./:,+".contains(letter));
    if plain {
        word.to_owned()
    } else {
        format!("'{word}'")
    }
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

    /// Reads the summary lines of cargo test, nextest and pytest. Other lines count nothing.
    fn in_line(line: &str) -> Self {
        let summary = line.starts_with("test result: ")
            || (line.trim_start().starts_with("Summary [") && line.contains(" run: "))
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

    /// Among all that a command builds, the program with tests is found.
    /// Method: a shell that prints what cargo prints.
    #[test]
    fn programs_with_tests_are_found() {
        let messages = r#"echo '{"reason":"compiler-artifact","profile":{"test":false},"executable":null}
            {"reason":"compiler-artifact","profile":{"test":false},"executable":"/target/program"}
            {"reason":"compiler-artifact","profile":{"test":true},"executable":"/target/tests"}
            {"reason":"build-finished","success":true}'"#;
        let path = built(Command::new("sh").args(["-c", messages])).unwrap();
        assert_eq!(path, PathBuf::from("/target/tests"));
        let none = built(Command::new("sh").args(["-c", "echo '{}'"]));
        assert!(none.is_err());
    }

    /// The error of failed tests says why they have panicked.
    #[test]
    fn a_failure_quotes_its_panics() {
        let script = "printf 'thread %s panicked at a.rs:1:2:\\ntoo %s\\n' \"'a'\" slow; exit 1";
        let (_, outcome) = run_counted(Command::new("sh").args(["-c", script]));
        let error = outcome.unwrap_err().to_string();
        assert!(error.ends_with("a.rs:1:2:\n    too slow"), "{error}");
    }

    /// The summaries of all three runners are counted, and nothing else.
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
                "     Summary [   1.234s] 17 tests run: 15 passed (1 slow), 2 failed, 3 skipped",
                15,
                2,
            ),
            (
                "\u{1b}[32;1m     Summary\u{1b}[0m [   0.01s] \u{1b}[1m1\u{1b}[0m test run: \u{1b}[1m1\u{1b}[0m passed",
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
