//! `docs/reference/commands.md`, written from the texts of `--help`.

use super::value_name;
use clap::{Arg, Command};
use std::path::Path;

const HEAD: &str = "\
# Commands

This page is generated from the texts that `--help` prints.

Exit codes: 0 done, 1 failed or refused, 2 wrong arguments. `status`, `deploy apply`, `deploy restore`, `jobs`, `bench`, `policy check`, `directory`, `server may-stop`, `unreadable` and `metadata rehearse` exit with 3 if they find something
that needs you. A command that records the first of two operators' requests is done, and says that it waits.

Every command that asks a cluster takes these options:
";
const TABLE: [&str; 3] = ["", "| command or option | meaning |", "| --- | --- |"];
const SHARED: [&str; 2] = ["cluster", "json"];

fn reference() -> String {
    let program = crate::program();
    let status = program.find_subcommand("status").unwrap();
    let mut lines = vec![HEAD.trim_end().to_owned()];
    lines.extend(TABLE.map(str::to_owned));
    lines.extend(status.get_arguments().filter_map(argument_row));
    for command in program.get_subcommands() {
        lines.push(format!("\n## {}", command.get_name()));
        lines.extend(TABLE.map(str::to_owned));
        add_rows(command.get_name(), command, &mut lines);
    }
    lines.join("\n") + "\n"
}

fn add_rows(words: &str, command: &Command, rows: &mut Vec<String>) {
    let is_own = |argument: &&Arg| !SHARED.contains(&argument.get_id().as_str());
    let arguments: Vec<&Arg> = command.get_arguments().filter(is_own).collect();
    let operands = command
        .get_positionals()
        .map(|operand| match operand.is_required_set() {
            true => format!(" {}", value_name(operand)),
            false => format!(" [{}]", value_name(operand)),
        });
    let mut about = command.get_about().map(ToString::to_string);
    // The options of a server are the keys of its configuration file, which have a page of their own.
    let is_server = !words.contains(' ') && arguments.iter().any(|one| one.get_id() == "config");
    if let Some(about) = about.as_mut().filter(|_| is_server) {
        about.push_str(". Options: [configuration](configuration.md)");
    }
    if !command.has_subcommands() || !arguments.is_empty() {
        let operands = cell(&operands.collect::<String>());
        let about = about.unwrap_or_default();
        rows.push(format!("| **`{words}{operands}`** | {} |", cell(&about)));
    }
    let options = arguments.into_iter().filter(|_| !is_server);
    rows.extend(options.filter_map(argument_row));
    for below in command.get_subcommands().filter(|one| !one.is_hide_set()) {
        add_rows(&format!("{words} {}", below.get_name()), below, rows);
    }
}

/// `None` for an operand, which the row of its command shows, and for a hidden option.
fn argument_row(argument: &Arg) -> Option<String> {
    let mut name = format!(
        "--{}",
        argument.get_long().filter(|_| !argument.is_hide_set())?
    );
    let mut text = argument.get_help().map(ToString::to_string)?;
    if argument.get_action().takes_values() {
        name += &format!(" {}", value_name(argument));
        let defaults = argument.get_default_values().iter();
        for default in defaults.filter(|default| !default.is_empty()) {
            text += &format!(" [default: {}]", default.display());
        }
    }
    if argument.is_required_set() {
        text += " (required)";
    }
    if let Some(variable) = argument.get_env() {
        text += &format!(" (`{}`)", variable.display());
    }
    Some(format!("| `{}` | {} |", cell(&name), cell(&text)))
}

fn cell(text: &str) -> String {
    text.replace('|', "\\|")
}

#[test]
fn the_reference_of_the_commands_is_up_to_date() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/commands.md");
    if std::env::var_os("STRONGROOM_REFERENCE").is_some_and(|value| value == "write") {
        std::fs::write(&page, reference()).unwrap();
    }
    assert!(
        std::fs::read_to_string(&page).is_ok_and(|page| page == reference()),
        "docs/reference/commands.md differs from --help; rewrite it with: STRONGROOM_REFERENCE=write cargo xtask test strongroom"
    );
}
