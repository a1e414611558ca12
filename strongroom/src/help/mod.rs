//! What the program says about its commands, beyond what clap derives from their definitions: an overview in groups,
//! examples, and where a word belongs that is no command by itself.

mod groups;
mod misplaced;
pub(crate) mod packaged;
#[cfg(test)]
mod reference;

use clap::builder::StyledStr;
use clap::{Arg, Command};
use groups::GROUPS;
use std::fmt::Write;

pub(crate) use misplaced::with_directions;

const START: &str = "
  strongroom dev --trial                  try it: a whole cluster on this machine
  strongroom deploy apply cluster.toml    make a cluster of several machines
  strongroom help COMMAND                 the options of a command, with examples
";

/// Lists the commands in groups, and adds their examples. They are then in the order of the groups.
pub(crate) fn explained(mut program: Command) -> Command {
    for (name, examples) in GROUPS.iter().flat_map(|group| group.commands) {
        program = program.mut_subcommand(name, |command| with_examples(command, name, examples));
    }
    let template = overview(&program).expect("a string takes any text");
    program.help_template(template)
}

/// Each subcommand shows the examples that begin with its name, too.
fn with_examples(command: Command, name: &str, examples: &[&str]) -> Command {
    let heading = *command.get_styles().get_header();
    let text = |wanted: Option<&str>| {
        let shown = examples
            .iter()
            .filter(|words| wanted.is_none() || words.split(' ').next() == wanted);
        let lines: String = shown
            .map(|words| format!("\n  {}", example(name, words)))
            .collect();
        (!lines.is_empty()).then(|| format!("{heading}Examples:{heading:#}{lines}"))
    };
    let command = command.after_help(text(None).unwrap_or_default());
    command.mut_subcommands(|below| match text(Some(below.get_name())) {
        Some(text) => below.after_help(text),
        None => below,
    })
}

fn example(name: &str, words: &str) -> String {
    format!("strongroom {name} {words}").trim_end().to_owned()
}

/// Clap has headings for options, but only one list of commands.
fn overview(program: &Command) -> Result<StyledStr, std::fmt::Error> {
    let (heading, literal) = (
        program.get_styles().get_header(),
        program.get_styles().get_literal(),
    );
    let names = program.get_subcommands().map(Command::get_name);
    let width = names.map(str::len).max().unwrap_or_default();
    let mut text = StyledStr::new();
    writeln!(text, "{{about}}\n\n{{usage-heading}} {{usage}}\n")?;
    write!(text, "{heading}How to start:{heading:#}{START}")?;
    for group in GROUPS {
        writeln!(text, "\n{heading}{}:{heading:#}", group.heading)?;
        for (name, _) in group.commands {
            let about = program.find_subcommand(name).and_then(Command::get_about);
            let about = about.map(ToString::to_string).unwrap_or_default();
            writeln!(text, "  {literal}{name:width$}{literal:#}  {about}")?;
        }
    }
    write!(text, "\n{heading}Options:{heading:#}\n{{options}}")?;
    Ok(text)
}

/// What stands for the value of an argument: its name, or all values that it may have.
fn value_name(argument: &Arg) -> String {
    let values = argument.get_possible_values();
    let values: Vec<&str> = values.iter().map(|value| value.get_name()).collect();
    match argument.get_value_names() {
        _ if !values.is_empty() => values.join("|"),
        Some([name, ..]) => name.to_string(),
        _ => argument.get_id().as_str().to_uppercase(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Arguments, program};
    use clap::CommandFactory;

    /// The overview hides no command.
    #[test]
    fn each_command_is_in_one_group() {
        let defined = Arguments::command();
        let mut defined: Vec<&str> = defined.get_subcommands().map(Command::get_name).collect();
        let grouped = GROUPS.iter().flat_map(|group| group.commands);
        let mut grouped: Vec<&str> = grouped.map(|(name, _)| *name).collect();
        defined.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, defined, "see strongroom/src/help/groups.rs");
    }

    /// Each command has examples, its help shows them, and the program accepts them as they are printed.
    #[test]
    fn examples_are_shown_and_accepted() {
        let mut program = program();
        let mut refused = Vec::new();
        for (name, examples) in GROUPS.iter().flat_map(|group| group.commands) {
            assert!(!examples.is_empty(), "{name}");
            let help = program.find_subcommand_mut(name).unwrap().render_help();
            for line in examples.iter().map(|words| example(name, words)) {
                assert!(help.to_string().contains(&line), "{line}");
                let parsed = program.try_get_matches_from_mut(shlex::split(&line).unwrap());
                refused.extend(parsed.err().map(|error| format!("{line}: {error}")));
            }
        }
        assert_eq!(refused, [""; 0]);
        let below = program.try_get_matches_from(["strongroom", "disk", "drain", "-h"]);
        let help = below.unwrap_err().to_string();
        assert!(
            help.ends_with("Examples:\n  strongroom disk drain disk17\n"),
            "{help}"
        );
    }
}
