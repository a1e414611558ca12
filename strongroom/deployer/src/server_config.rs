//! The configuration file of a server: commands that read it, and that change some of its keys.
//!
//! A server reads the file when it starts. So a marker lies beside it from a change until the restart, and an
//! interrupted run is finished by the next one.

use super::description::{ConfigKey, ports};
use super::remote::Server;
use super::steps::quoted;
use anyhow::{Context, Result};
use messages::admin::ServerRole;
use std::net::SocketAddr;
use toml::Table;
use types::HostAddress;

/// A login script may print lines before this one.
const BEGINNING: &str = "# configuration\n";
const UNAPPLIED: &str = "# unapplied\n";

/// What a machine has.
#[derive(Clone, Debug, Default)]
pub(crate) struct FoundConfig {
    pub(crate) keys: Table,
    /// Whether it has changed since the server started.
    pub(crate) is_unapplied: bool,
}

impl FoundConfig {
    pub(crate) fn has(&self, (key, value): &ConfigKey) -> bool {
        self.keys.get(*key) == value.as_ref()
    }

    /// The address on which the server listens for other servers or S3 clients. `None` unless it has the usual port.
    pub(crate) fn listen(&self, role: ServerRole) -> Option<HostAddress> {
        let [(key, port), ..] = listeners(role);
        self.address(key, port)
    }

    fn address(&self, key: &str, port: u16) -> Option<HostAddress> {
        let address: HostAddress = self.keys.get(key)?.as_str()?.parse().ok()?;
        (address.port() == port).then_some(address)
    }
}

/// The keys with the addresses of a role, and their usual ports.
pub(crate) fn listeners(role: ServerRole) -> [(&'static str, u16); 3] {
    let main = match role {
        ServerRole::Gateway => "s3_tls",
        ServerRole::Metadata | ServerRole::Storage => "listen",
    };
    let ports = ports(role);
    [
        (main, ports.listen),
        ("admin", ports.admin),
        ("health", ports.health),
    ]
}

impl Server<'_> {
    /// `None` if the servers' user finds no such file. An error if that is not known.
    pub(crate) fn read_config(&self) -> Result<Option<FoundConfig>> {
        let (file, marker) = (quoted(&self.config_file()), quoted(&self.marker()));
        let (beginning, unapplied) = (BEGINNING.trim_end(), UNAPPLIED.trim_end());
        let script = format!(
            "test -e {file} || exit 0; echo '{beginning}'; test ! -e {marker} || echo '{unapplied}'; cat {file}"
        );
        let printed = self.as_user(&["sh", "-c", &script])?;
        let Some((_, text)) = std::str::from_utf8(&printed)?.split_once(BEGINNING) else {
            return Ok(None);
        };
        let content = text.strip_prefix(UNAPPLIED).unwrap_or(text);
        let keys = content.parse().ok();
        Ok(Some(FoundConfig {
            keys: keys.with_context(|| format!("{} is not TOML", self.config_file()))?,
            is_unapplied: text.starts_with(UNAPPLIED),
        }))
    }

    /// The keys that make the server listen as the cluster file says. Those with other ports stay as they are.
    pub(crate) fn listen_keys(&self, found: &FoundConfig) -> Vec<ConfigKey> {
        let all = listeners(self.role).into_iter();
        let usual = all.filter(|(key, port)| found.address(key, *port).is_some());
        let at = |port| SocketAddr::new(self.machine.listen_ip(), port).to_string();
        Vec::from_iter(usual.map(|(key, port)| (key, Some(at(port).into()))))
    }

    /// The command that changes these keys, and leaves the marker. It leaves the file alone if the result would be no TOML.
    pub(crate) fn edit_config(&self, keys: &[ConfigKey]) -> String {
        let (file, marker) = (quoted(&self.config_file()), quoted(&self.marker()));
        if keys.is_empty() {
            return self.commands.as_user(&["touch", &self.marker()]);
        }
        let names = Vec::from_iter(keys.iter().map(|(key, _)| *key)).join("|");
        let why = quoted(&format!(
            "write each of {names} on one line in {}",
            self.config_file()
        ));
        // Keys must come before the tables.
        let script = format!(
            "if grep -Eq '^ *({names}) *= *\\[[^]]*$' {file}; then echo {why} >&2; exit 1; fi; \
             cp -p {file} {file}.new && \
             {{ for line; do printf '%s\\n' \"$line\"; done; grep -Ev '^ *({names}) *=' {file}; }} >{file}.new && \
             touch {marker} && sync {file}.new && mv {file}.new {file}"
        );
        let lines = keys.iter();
        let lines = lines.filter_map(|(key, value)| Some(format!("{key} = {}", value.as_ref()?)));
        let lines = Vec::from_iter(lines);
        let mut words = vec!["sh", "-c", script.as_str(), "sh"];
        words.extend(lines.iter().map(String::as_str));
        self.commands.as_user(&words)
    }

    /// The command that notes that the server has started with its files.
    pub(crate) fn mark_applied(&self) -> String {
        self.commands.as_user(&["rm", "-f", &self.marker()])
    }

    fn marker(&self) -> String {
        format!("{}.unapplied", self.config_file())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::description::ClusterDescription;
    use crate::perform::run_there;
    use std::fs;
    use std::path::Path;

    /// Only these keys change, and they count only after the restart. A file that the server would refuse is not written.
    /// Method: run the commands in a shell.
    #[test]
    fn keys_are_replaced_and_read() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("gateway.toml");
        let text = format!(
            "[commands]\nshell = 'sh -c'\nuser = ''\ndata = '{}'\n\
             [servers.one]\nroles = ['metadata', 'storage', 'gateway']\ndisks = ['/a']",
            folder.path().display()
        );
        let wanted = ClusterDescription::parse(&text, Path::new(".")).unwrap();
        let server = Server {
            commands: &wanted.commands,
            machine: &wanted.machines[0],
            role: ServerRole::Gateway,
        };
        let run = |command: String| run_there("sh -c", &command, &[]).is_ok();
        let content = || fs::read_to_string(&file).unwrap();
        let found = || server.read_config().unwrap().unwrap();
        assert!(server.read_config().unwrap().is_none());

        let rest = "s3_tls = \"0.0.0.0:9443\"\n\n[metadata]\n1 = \"one:9011\"\n";
        let proxies = ("trusted_proxies", Some(vec!["10.0.1.0/24"].into()));
        let new = [proxies, ("proxy_mode", None)];
        fs::write(&file, format!("proxy_mode=\"headers\"\n{rest}")).unwrap();
        assert!(!new.iter().any(|key| found().has(key)));
        assert!(run(server.edit_config(&new)));
        let line = "trusted_proxies = [\"10.0.1.0/24\"]";
        assert_eq!(content(), format!("{line}\n{rest}"));
        assert!(found().is_unapplied && new.iter().all(|key| found().has(key)));
        assert!(run(server.mark_applied()) && !found().is_unapplied);

        assert!(run(server.edit_config(&[("trusted_proxies", None)])));
        assert_eq!(content(), rest);

        let by_hand = format!("trusted_proxies = [\n\"10.0.0.1\"]\n{rest}");
        fs::write(&file, &by_hand).unwrap();
        assert!(!run(server.edit_config(&new)) && content() == by_hand);
    }
}
