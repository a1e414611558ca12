//! The operator's commands, from one table, against `strongroom dev` and against a cluster of processes.
//!
//! `table.txt` has the rows and says how they are written.

mod subject;
mod table;

use std::collections::BTreeSet;
use strongroom_tests::place;
use subject::Subject;

/// Commands that are not in the table, and why.
const EXCEPTIONS: [(&str, &str); 11] = [
    ("dev", "starts one of the two clusters"),
    ("init", "makes the other cluster"),
    ("node add", "only for dev: other servers join with tokens"),
    ("deploy", "needs machines: processes::deployed"),
    ("upgrade", "restarts machines: processes::deployed"),
    ("console", "does not end: cargo xtask console"),
    ("mount", "does not end: cargo xtask mount"),
    ("root-key vault", "needs Vault: cargo xtask root-keys"),
    ("root-key pkcs11", "needs an HSM: cargo xtask root-keys"),
    ("root-key program", "needs one: cargo xtask root-keys"),
    ("metadata point", "follows a restore: processes::disaster"),
];

#[test]
fn commands_work_in_dev() {
    table::run(Subject::dev());
}

#[test]
fn commands_work_in_processes() {
    table::run(Subject::processes());
}

/// A new command needs a row that both clusters run, or an exception. No exception outlives its command.
/// Method: walk through the help of the program.
#[test]
fn every_command_is_in_the_table() {
    let rows = table::rows();
    let rows = rows.iter().filter(|row| row.only.is_none());
    let rows: Vec<&str> = rows
        .map(|row| row.command.trim_start_matches(".serve "))
        .map(|command| command.trim_start_matches(".far "))
        .collect();
    let begins = |line: &str, command: &str| format!("{line} ").starts_with(&format!("{command} "));
    let (mut missing, mut unused) = (Vec::new(), BTreeSet::from(EXCEPTIONS));
    for command in commands_below("") {
        match EXCEPTIONS.iter().find(|(name, _)| begins(&command, name)) {
            Some(exception) => _ = unused.remove(exception),
            None if rows.iter().any(|row| begins(row, &command)) => {}
            None => missing.push(command),
        }
    }
    assert_eq!(missing, [""; 0], "add rows to tests/it/commands/table.txt");
    assert_eq!(unused, BTreeSet::new(), "there are no such commands");
}

/// All commands without subcommands that begin with these words.
fn commands_below(words: &str) -> Vec<String> {
    let arguments: Vec<&str> = words.split_whitespace().chain(["-h"]).collect();
    let help = place::run(&place::program().unwrap(), &arguments).unwrap();
    let help = String::from_utf8(help.stdout).unwrap();
    // The program lists its commands in groups, and a command lists its subcommands under one heading.
    let is_list = |paragraph: &&str| match words {
        "" => !["How to start:", "Options:"]
            .iter()
            .any(|other| paragraph.starts_with(other)),
        _ => paragraph.starts_with("Commands:\n"),
    };
    let lists: Vec<&str> = help.split("\n\n").filter(is_list).collect();
    if lists.is_empty() {
        return vec![words.trim().to_owned()];
    }
    // A description that goes on in the next line is indented further.
    let lines = lists.iter().flat_map(|list| list.lines());
    let names = lines.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let names = names.filter(|name| !["", "help"].contains(name));
    names
        .flat_map(|name| commands_below(&format!("{words} {name}")))
        .collect()
}
