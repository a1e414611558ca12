//! Reads the tables `[replication.SITE]`.
//!
//! The files that they name are not opened here: an upgrade or a restore must work without the access keys at hand.

use crate::description::{CommandTemplates, Machine, ports};
use crate::toml_reader::{Lined, TomlReader};
use cli::arguments::names::bucket_name;
use cli::arguments::quota;
use messages::admin::ServerRole;
use messages::usage::LimitChange;
use reqwest::Url;
use std::path::{Path, PathBuf};
use toml::de::DeTable;
use types::host_address::is_host_name;
use types::size::KIB;

const KEYS: [&str; 11] = [
    "server",
    "buckets",
    "key",
    "endpoint",
    "ca",
    "target_key",
    "target_endpoint",
    "target_ca",
    "bandwidth",
    "interval",
    "leaving",
];
/// As `dataset replicate` has them.
const MIN_BANDWIDTH: u64 = 64 * KIB;
const MAX_INTERVAL_SECONDS: u64 = 86_400;

/// One table of the file.
#[derive(Debug)]
pub(crate) struct Replication {
    pub(crate) site: String,
    /// The name of the machine that runs it. `None`: it is leaving.
    pub(crate) server: Option<String>,
    /// Empty: all that are approved for the site.
    pub(crate) buckets: Vec<String>,
    pub(crate) endpoint: String,
    pub(crate) ca: Trust,
    pub(crate) key: Lined<PathBuf>,
    pub(crate) target_endpoint: String,
    pub(crate) target_ca: Option<Lined<PathBuf>>,
    pub(crate) target_key: Lined<PathBuf>,
    /// In bytes a second.
    pub(crate) bandwidth: Option<u64>,
    pub(crate) interval_seconds: Option<u64>,
}

/// Who has signed the certificate of this site's gateway.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Trust {
    Cluster,
    System,
    File(Lined<PathBuf>),
}

/// One table, while it is read.
struct Section<'r, 'a> {
    reader: &'r mut TomlReader<'a>,
    table: &'r DeTable<'a>,
    site: &'r str,
    line: usize,
    folder: &'r Path,
    is_leaving: bool,
}

/// Files that the tables name are relative to `folder`.
pub(crate) fn read<'a>(
    reader: &mut TomlReader<'a>,
    root: &DeTable<'a>,
    (machines, commands): (&[Machine], &CommandTemplates),
    folder: &Path,
) -> Vec<Replication> {
    let Some(sites) = reader.table(root, "replication") else {
        return Vec::new();
    };
    let mut all = Vec::new();
    for (name, value) in sites {
        let (line, site) = (reader.line(name.span()), &**name.get_ref());
        let Some(table) = value.get_ref().as_table() else {
            reader.mistake(
                line,
                format!("{site} belongs into the table of a site, such as [replication.hall-b]"),
            );
            continue;
        };
        if !is_site_name(site) {
            reader.mistake(
                line,
                "the name of a site has 1 to 32 small letters, digits and hyphens",
            );
        }
        // Otherwise its steps would act on the folder or the unit of a server.
        for key in commands.without_role() {
            reader.mistake(
                line,
                format!("replication needs {{role}} in commands.{key}"),
            );
        }
        reader.only(table, &KEYS);
        let is_leaving = reader.flag(table, "leaving");
        let mut section = Section {
            reader: &mut *reader,
            table,
            site,
            line,
            folder,
            is_leaving,
        };
        all.push(section.replication(machines));
    }
    all
}

impl Section<'_, '_> {
    fn replication(&mut self, machines: &[Machine]) -> Replication {
        let server = self.server(machines);
        let (endpoint, ca) = self.near_side(machines, server);
        let target_endpoint =
            self.required("target_endpoint", "the address of a gateway of that site");
        Replication {
            site: self.site.to_owned(),
            server: server.map(|machine| machine.name.clone()),
            buckets: self.buckets(),
            endpoint,
            ca,
            key: self.key_file("key", "a file with an access key of this site"),
            target_endpoint: target_endpoint.map(|it| self.urls(&it)).unwrap_or_default(),
            target_ca: self
                .reader
                .string(self.table, "target_ca")
                .map(|it| self.path(&it)),
            target_key: self.key_file("target_key", "a file with an access key of that site"),
            bandwidth: self.bandwidth(),
            interval_seconds: self.interval(),
        }
    }

    /// A table that is leaving needs nothing else.
    fn required(&mut self, key: &str, what: &str) -> Option<Lined<String>> {
        if !self.table.contains_key(key) && !self.is_leaving {
            let text = format!("replication to {} needs {key}: {what}", self.site);
            self.reader.mistake(self.line, text);
        }
        self.reader.string(self.table, key)
    }

    fn server<'m>(&mut self, machines: &'m [Machine]) -> Option<&'m Machine> {
        let named = self.required("server", "the server of this file that runs it");
        let Lined { line, value } = named.filter(|_| !self.is_leaving)?;
        let machine = machines.iter().find(|machine| machine.name == value);
        match machine {
            None => self
                .reader
                .mistake(line, format!("this file has no server {value:?}")),
            Some(machine) if machine.leaving => self.reader.mistake(
                line,
                format!("{value} is leaving; let another server run the replication"),
            ),
            Some(_) => {}
        }
        machine
    }

    /// By default, the gateway on the service's own machine, or else the first one.
    fn near_side(&mut self, machines: &[Machine], server: Option<&Machine>) -> (String, Trust) {
        let is_gateway = |it: &&Machine| !it.leaving && it.roles.contains(&ServerRole::Gateway);
        let mut gateways = server.into_iter().chain(machines).filter(is_gateway);
        let (endpoint, has_own_certificate) = match self.reader.string(self.table, "endpoint") {
            Some(named) => (
                self.url(&named),
                gateways.any(|it| it.s3_certificate.is_some()),
            ),
            None => gateways.next().map_or_else(Default::default, |gateway| {
                let address = gateway.at(ports(ServerRole::Gateway).listen);
                (
                    format!("https://{address}"),
                    gateway.s3_certificate.is_some(),
                )
            }),
        };
        let ca = match self.reader.string(self.table, "ca") {
            Some(file) => Trust::File(self.path(&file)),
            None if has_own_certificate => Trust::System,
            None => Trust::Cluster,
        };
        (endpoint, ca)
    }

    fn buckets(&mut self) -> Vec<String> {
        let mut buckets = Vec::new();
        for Lined { line, value } in self.reader.strings(self.table, "buckets") {
            let name = value
                .strip_prefix("s3://")
                .unwrap_or(&value)
                .trim_end_matches('/')
                .to_owned();
            match bucket_name(&name) {
                Err(why) => self
                    .reader
                    .mistake(line, format!("{value:?} is no bucket: {why}")),
                Ok(_) if buckets.contains(&name) => self
                    .reader
                    .mistake(line, format!("buckets has {name} twice")),
                Ok(_) => buckets.push(name),
            }
        }
        let listed = self.table.get("buckets");
        if let Some(empty) =
            listed.filter(|it| it.get_ref().as_array().is_some_and(|all| all.is_empty()))
        {
            let line = self.reader.line(empty.span());
            self.reader.mistake(
                line,
                "buckets is empty; leave it out to replicate all approved buckets",
            );
        }
        buckets
    }

    /// Endpoints with commas between them.
    fn urls(&mut self, text: &Lined<String>) -> String {
        let url = |one: &str| {
            let (line, value) = (text.line, one.trim().to_owned());
            self.url(&Lined { line, value })
        };
        let urls: Vec<String> = text.value.split(',').map(url).collect();
        let has = |scheme: &str| urls.iter().any(|url| url.starts_with(scheme));
        if has("http:") && has("https:") {
            let why = "the endpoints mix https:// and http://; use one of them for all";
            self.reader.mistake(text.line, why);
        }
        urls.join(",")
    }

    /// Only scheme, host and port, which need no quoting. The text is not repeated, since it may have a password.
    fn url(&mut self, text: &Lined<String>) -> String {
        let url = Url::parse(&text.value).ok().filter(|url| {
            ["http", "https"].contains(&url.scheme())
                && url.domain().is_none_or(is_host_name)
                && url.as_str() == format!("{}/", url.origin().ascii_serialization())
        });
        if url.is_none() {
            let why = "an endpoint is like https://s3.example.org:9443, without a user or a path";
            self.reader.mistake(text.line, why);
        }
        url.map(|url| url.origin().ascii_serialization())
            .unwrap_or_default()
    }

    fn key_file(&mut self, key: &str, what: &str) -> Lined<PathBuf> {
        let missing = Lined {
            line: self.line,
            value: String::new(),
        };
        let name = self.required(key, what).unwrap_or(missing);
        self.path(&name)
    }

    fn path(&self, name: &Lined<String>) -> Lined<PathBuf> {
        Lined {
            line: name.line,
            value: self.folder.join(&name.value),
        }
    }

    fn bandwidth(&mut self) -> Option<u64> {
        let Lined { line, value } = self.reader.scalar(self.table, "bandwidth")?;
        match quota::bytes(&value) {
            Ok(LimitChange::AtMost(..MIN_BANDWIDTH)) => {
                self.reader.mistake(line, "bandwidth must be 64KiB or more")
            }
            Ok(LimitChange::AtMost(rate)) => return Some(rate),
            Ok(_) => {}
            Err(why) => self.reader.mistake(line, format!("bandwidth: {why}")),
        }
        None
    }

    fn interval(&mut self) -> Option<u64> {
        let Lined { line, value } = self.reader.scalar(self.table, "interval")?;
        let seconds = value
            .parse::<u64>()
            .ok()
            .filter(|it| (1..=MAX_INTERVAL_SECONDS).contains(it));
        if seconds.is_none() {
            let text = format!("interval is a number of seconds from 1 to {MAX_INTERVAL_SECONDS}");
            self.reader.mistake(line, text);
        }
        seconds
    }
}

/// As `site add` has it. Such a name is safe in a path, in the name of a unit and in a shell.
fn is_site_name(name: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    (1..=32).contains(&name.len()) && name.bytes().all(is_plain) && !name.starts_with('-')
}
