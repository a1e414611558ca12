//! Runs other programs, and prints each command first.

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;

/// `cargo VERB`, with the cargo that has started this program.
pub fn cargo(verb: &str) -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.arg(verb);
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
pub fn run(command: &mut Command) -> Result<()> {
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
pub fn run_beside(command: &mut Command) -> Result<()> {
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
pub fn nice(command: &Command) -> Command {
    through("nice", &["-n", "19"], command)
}

/// The same command, started by a program such as `nice`.
pub fn through(program: &str, options: &[&str], command: &Command) -> Command {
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
pub fn both(one: impl FnOnce(), other: impl FnOnce() + Send) {
    thread::scope(|scope| {
        scope.spawn(other);
        one();
    });
}

/// Runs a program without showing its output. The error contains the last line that it wrote.
pub fn run_quietly(command: &mut Command) -> Result<()> {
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

/// A program with tests.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct BuiltTests {
    /// That of its crate.
    pub folder: PathBuf,
    pub name: String,
    pub program: PathBuf,
}

/// Runs a `cargo` command that builds programs with tests, and returns them.
pub fn built(cargo: &mut Command) -> Result<Vec<BuiltTests>> {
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
    let mut tests: Vec<_> = messages
        .map_while(Result::ok)
        .filter(|message| message["profile"]["test"] == true)
        .filter_map(|message| {
            Some(BuiltTests {
                folder: Path::new(message["manifest_path"].as_str()?)
                    .parent()?
                    .into(),
                name: message["target"]["name"].as_str()?.into(),
                program: message["executable"].as_str()?.into(),
            })
        })
        .collect();
    ensure!(!tests.is_empty(), "{} built no test", command_line(cargo));
    tests.sort();
    Ok(tests)
}

pub fn print_command(command: &Command) {
    eprintln!("\n$ {}", command_line(command));
}

/// The command as a shell would take it.
pub fn command_line(command: &Command) -> String {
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Among all that a command builds, the program with tests is found.
    /// Method: a shell that prints what cargo prints.
    #[test]
    fn programs_with_tests_are_found() {
        let messages = r#"echo '{"reason":"compiler-artifact","profile":{"test":false},"executable":null}
            {"reason":"compiler-artifact","profile":{"test":false},"executable":"/target/program",
                "manifest_path":"/crate/Cargo.toml","target":{"name":"program"}}
            {"reason":"compiler-artifact","profile":{"test":true},"executable":"/target/tests",
                "manifest_path":"/crate/Cargo.toml","target":{"name":"it"}}
            {"reason":"build-finished","success":true}'"#;
        let tests = built(Command::new("sh").args(["-c", messages])).unwrap();
        let paths = Vec::from_iter(tests.iter().map(|it| [&*it.folder, &*it.program]));
        assert_eq!(paths, [["/crate", "/target/tests"].map(Path::new)]);
        let none = built(Command::new("sh").args(["-c", "echo '{}'"]));
        assert!(none.is_err());
    }
}
