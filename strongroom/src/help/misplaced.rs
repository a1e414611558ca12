//! Where a word belongs that is no command by itself, such as `restore`.
//!
//! Clap suggests the command with the most similar spelling. For `restore` that is `destroy`.

use super::value_name;
use clap::Command;
use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, Error, ErrorKind};

/// Words that people try and that no command has, with the commands that they mean.
const OTHER_WORDS: &[(&[&str], &[&str])] = &[
    (&["backups"], &["metadata backup", "recovery status"]),
    (&["recover"], &["deploy restore", "recovery status"]),
    (&["mirror", "replication", "sync"], &["dataset replicate"]),
    (
        &["failover"],
        &["dataset failover-check", "dataset promote"],
    ),
    (&["freeze", "snapshot"], &["dataset tag"]),
    (&["copy", "cp", "migrate", "upload"], &["dataset import"]),
    (&["erase", "purge"], &["destroy begin"]),
    (&["health", "info"], &["status"]),
    (&["heal"], &["repair status"]),
    (&["logs"], &["events"]),
    (&["config"], &["settings"]),
    (&["run", "serve", "start"], &["dev", "deploy apply"]),
];

/// A word that more commands have, such as `ls`, says too little about what is meant.
const MOST_DIRECTIONS: usize = 4;

/// If `error` is about a word that belongs to other commands, it names those instead of the most similar spelling.
pub(crate) fn with_directions(mut error: Error, program: &Command) -> Error {
    let (ErrorKind::InvalidSubcommand, Some(ContextValue::String(word))) =
        (error.kind(), error.get(ContextKind::InvalidSubcommand))
    else {
        return error;
    };
    let meant = meant_by(word, program);
    let tips: Vec<StyledStr> = meant
        .iter()
        .filter_map(|words| described(words, program))
        .collect();
    if (1..=MOST_DIRECTIONS).contains(&tips.len()) {
        error.remove(ContextKind::SuggestedSubcommand);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips));
    }
    error
}

fn meant_by(word: &str, program: &Command) -> Vec<String> {
    if let Some((_, meant)) = OTHER_WORDS.iter().find(|(words, _)| words.contains(&word)) {
        return meant.iter().map(|words| (*words).to_owned()).collect();
    }
    let parents = program.get_subcommands();
    let parents = parents.filter(|parent| parent.find_subcommand(word).is_some());
    parents
        .map(|parent| format!("{} {word}", parent.get_name()))
        .collect()
}

/// The words with the operands that the command needs, and what the command does.
fn described(words: &str, program: &Command) -> Option<StyledStr> {
    let command =
        (words.split(' ')).try_fold(program, |parent, word| parent.find_subcommand(word))?;
    let operands = command.get_positionals().filter(|it| it.is_required_set());
    let operands: String = operands.map(|it| format!(" {}", value_name(it))).collect();
    let about = command.get_about()?;
    Some(format!("`strongroom {words}{operands}`: {about}").into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{parse, program};

    fn refusal(line: &str) -> String {
        let error = parse(line.split(' ').map(Into::into)).err().unwrap();
        assert_eq!(error.exit_code(), 2, "{line}");
        error.to_string()
    }

    /// The words that people try lead to the right commands, and never to `destroy` for its spelling.
    #[test]
    fn tried_words_lead_to_their_commands() {
        for (line, wanted) in [
            ("strongroom backup", "strongroom metadata backup NAME`"),
            ("strongroom restore", "strongroom deploy restore FILE`"),
            ("strongroom restore --help", "strongroom metadata restore`"),
            ("strongroom help restore", "strongroom metadata restore`"),
            ("strongroom import a b", "dataset import SOURCE TARGET`"),
            ("strongroom replicate", "strongroom dataset replicate`"),
            ("strongroom snapshot", "dataset tag SOURCE VERSION`"),
            ("strongroom bucket replicate", "dataset replicate`"),
            // A slip of the hand keeps clap's answer, and so does a word that many commands have.
            ("strongroom stauts", "'status'"),
            ("strongroom disk rm", "exists: 'remove'"),
        ] {
            let said = refusal(line);
            assert!(said.contains(wanted), "{line}: {said}");
            assert!(!said.contains("destroy"), "{line}: {said}");
        }
    }

    #[test]
    fn other_words_are_no_commands_and_name_commands() {
        let program = program();
        for (words, meant) in OTHER_WORDS {
            for word in *words {
                assert!(program.find_subcommand(word).is_none(), "{word}");
            }
            for command in *meant {
                assert!(described(command, &program).is_some(), "{command}");
            }
        }
    }
}
