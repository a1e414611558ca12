//! Man pages and shell completions. `cargo xtask bundle` gets them with `strongroom --write-help FOLDER`.
//!
//! Clap does not know that option, because the completions would offer it even if it were hidden.

use anyhow::{Context, Result};
use clap::builder::PossibleValuesParser;
use clap::{Arg, Command};
use clap_complete::Shell;
use std::fs;
use std::path::{Path, PathBuf};
use types::cluster_settings::Setting;

/// The folder, if the command line asks for these files.
pub(crate) fn wanted() -> Option<PathBuf> {
    let words: Vec<_> = std::env::args_os().collect();
    match words.as_slice() {
        [_, option, folder] if option == "--write-help" => Some(PathBuf::from(folder)),
        _ => None,
    }
}

/// Writes the completions into `folder`, and a page for each command into `man1` in it.
pub(crate) fn write(program: Command, folder: &Path) -> Result<()> {
    let pages = folder.join("man1");
    fs::create_dir_all(&pages).with_context(|| format!("creating {}", pages.display()))?;
    let mut described = program.clone().disable_help_subcommand(true);
    described.build();
    write_pages(&described, &pages).context("writing the man pages")?;
    let mut program = with_values(program).mut_subcommand("settings", |settings| {
        let names = PossibleValuesParser::new(Setting::ALL.iter().map(|it| it.name));
        settings.mut_subcommand("set", |set| {
            set.mut_arg("name", |it| it.value_parser(names))
        })
    });
    for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
        clap_complete::generate_to(shell, &mut program, "strongroom", folder)
            .with_context(|| format!("writing the completions for {shell}"))?;
    }
    Ok(())
}

/// Tells clap the values of arguments whose types parse themselves. Their value names list them, as in `flash|spinning`.
fn with_values(command: Command) -> Command {
    let with_listed = |argument: Arg| match argument.get_value_names() {
        Some([name]) if name.contains('|') => {
            // Clap takes only static texts, and the process ends when the files are written.
            let values = PossibleValuesParser::new(name.to_string().leak().split('|'));
            argument.value_parser(values)
        }
        _ => argument,
    };
    command.mut_args(with_listed).mut_subcommands(with_values)
}

fn write_pages(command: &Command, folder: &Path) -> Result<()> {
    let page = clap_mangen::Man::new(command.clone())
        .source(concat!("strongroom ", env!("CARGO_PKG_VERSION")));
    let mut text = Vec::new();
    page.render(&mut text)?;
    let text = String::from_utf8(text)?.replace(".SH EXTRA\nExamples:\n", ".SH EXAMPLES\n");
    fs::write(folder.join(page.get_filename()), text)?;
    let mut shown = command.get_subcommands().filter(|it| !it.is_hide_set());
    shown.try_for_each(|it| write_pages(it, folder))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The files have the names that the packages expect, know the subcommands and values, and have no colours of a terminal.
    #[test]
    fn man_pages_and_completions_have_the_subcommands() {
        let folder = tempfile::tempdir().unwrap();
        write(crate::program(), folder.path()).unwrap();
        for (name, part) in [
            ("man1/strongroom.1", r"strongroom\-disk(1)"),
            (
                "man1/strongroom-disk-drain.1",
                "EXAMPLES\n  strongroom disk drain disk17",
            ),
            ("strongroom.bash", "drain"),
            ("_strongroom", "drain"),
            ("strongroom.fish", "drain"),
            ("strongroom.bash", r#"compgen -W "flash spinning""#),
            ("strongroom.bash", "heal_after_seconds"),
        ] {
            let text = fs::read_to_string(folder.path().join(name)).unwrap();
            assert!(text.contains(part) && !text.contains('\x1b'), "{name}");
        }
    }
}
