//! The lines `trusted_proxies` and `proxy_mode` in a gateway's configuration: commands that read and replace them.
//!
//! A gateway reads them when it starts. So a marker lies beside the configuration from a change until the restart, and an
//! interrupted run is finished by the next one.

use super::description::{CommandTemplates, Machine};
use super::perform::run_there;
use super::steps::quoted;
use anyhow::Result;
use messages::admin::ServerRole;

const KEYS: &str = "'^ *(trusted_proxies|proxy_mode) *='";
const MARKER: &str = "gateway.toml.unapplied";

/// The lines of one gateway.
#[derive(Clone, Copy)]
pub(super) struct ProxyLines<'a> {
    pub(super) commands: &'a CommandTemplates,
    pub(super) machine: &'a Machine,
}

impl ProxyLines<'_> {
    /// Whether the gateway was started with exactly these lines. An error if that is not known.
    pub(super) fn are(self, wanted: &[String]) -> Result<bool> {
        let script = format!(
            "if test -e {MARKER}; then echo {MARKER}; fi; grep -E {KEYS} gateway.toml; test $? -le 1"
        );
        let shell = CommandTemplates::fill(&self.commands.shell, self.machine, ServerRole::Gateway);
        let printed = run_there(&shell, &self.in_folder(&script, &[]), &[])?;
        let printed = String::from_utf8_lossy(&printed);
        Ok(printed.lines().eq(wanted.iter().map(String::as_str)))
    }

    /// The command that replaces them. It leaves the file alone if the gateway would not start with the result.
    pub(super) fn replace(self, wanted: &[String]) -> String {
        let why = quoted("write trusted_proxies in gateway.toml on one line");
        // Keys must come before the tables.
        let script = format!(
            "if grep -Eq '^ *trusted_proxies *=[^]]*$' gateway.toml; then echo {why} >&2; exit 1; fi; \
             cp -p gateway.toml gateway.toml.new && \
             {{ for line; do echo \"$line\"; done; grep -Ev {KEYS} gateway.toml; }} >gateway.toml.new && \
             touch {MARKER} && sync gateway.toml.new && mv gateway.toml.new gateway.toml"
        );
        self.in_folder(&script, wanted)
    }

    /// The command that notes that the gateway has started with its file.
    pub(super) fn mark_applied(self) -> String {
        let data = self.commands.data(self.machine, ServerRole::Gateway);
        let marker = format!("{data}/{MARKER}");
        self.commands.as_user(&["rm", "-f", &marker])
    }

    fn in_folder(self, script: &str, arguments: &[String]) -> String {
        let data = self.commands.data(self.machine, ServerRole::Gateway);
        let script = format!("cd {} || exit; {script}", quoted(&data));
        let mut words = vec!["sh", "-c", script.as_str(), "sh"];
        words.extend(arguments.iter().map(String::as_str));
        self.commands.as_user(&words)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::description::ClusterDescription;
    use std::fs;
    use std::path::Path;

    /// Only these lines change, and they count only after the restart. A file that the gateway would refuse is not written.
    /// Method: run the commands in a shell.
    #[test]
    fn the_lines_are_replaced_and_read() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("gateway.toml");
        let text = format!(
            "[commands]\nshell = 'sh -c'\nuser = ''\ndata = '{}'\n\
             [servers.one]\nroles = ['metadata', 'storage', 'gateway']\ndisks = ['/a']",
            folder.path().display()
        );
        let wanted = ClusterDescription::parse(&text, Path::new(".")).unwrap();
        let lines = ProxyLines {
            commands: &wanted.commands,
            machine: &wanted.machines[0],
        };
        let run = |command: String| run_there("sh -c", &command, &[]).is_ok();
        let replace = |new: &[String]| run(lines.replace(new));
        let content = || fs::read_to_string(&file).unwrap();
        assert!(lines.are(&[]).is_err());

        let rest = "s3_tls = \"0.0.0.0:9443\"\n\n[metadata]\n1 = \"one:9011\"\n";
        let new = ["trusted_proxies = [\"10.0.1.0/24\"]".to_owned()];
        fs::write(&file, format!("proxy_mode=\"headers\"\n{rest}")).unwrap();
        assert!(replace(&new));
        assert_eq!(content(), format!("{}\n{rest}", new[0]));
        assert!(!lines.are(&new).unwrap());
        assert!(run(lines.mark_applied()));
        assert!(lines.are(&new).unwrap() && !lines.are(&[]).unwrap());

        assert!(replace(&[]) && run(lines.mark_applied()));
        assert!(content() == rest && lines.are(&[]).unwrap());

        let by_hand = format!("trusted_proxies = [\n\"10.0.0.1\"]\n{rest}");
        fs::write(&file, &by_hand).unwrap();
        assert!(!replace(&new) && content() == by_hand);
    }
}
