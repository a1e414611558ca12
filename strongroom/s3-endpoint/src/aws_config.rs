//! The settings of the AWS clients: variables, `~/.aws/config` and `~/.aws/credentials`.
//!
//! The AWS SDK parses and merges the files, and knows which setting wins. This module hands it their text, because the
//! SDK alone refuses files that the AWS command line reads, and skips profiles with some valid names of users.
//!
//! A file that cannot be read or parsed is left out, since the variables may say everything. It is named as soon as a
//! setting is missing.

use anyhow::{Result, anyhow};
use aws_runtime::env_config::EnvConfigValue;
use aws_runtime::env_config::file::{EnvConfigFileKind, EnvConfigFiles};
use aws_runtime::env_config::section::EnvConfigSections;
use aws_runtime::env_config::source;
use aws_types::os_shim_internal::{Env, Fs};
use futures::FutureExt;
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::{fs, io};
use tracing::dispatcher::{self, Dispatch};
use zeroize::Zeroizing;

/// What is encoded in the name of a profile. The SDK accepts the result as an identifier.
const NO_IDENTIFIER: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');

/// The variables of the environment that are not empty.
#[derive(Clone)]
pub(super) struct Variables(Env);

/// The settings of one profile, as they were at one moment.
pub(super) struct AwsConfig {
    pub(super) variables: Variables,
    /// `None`: the usual profile. A profile that a command names is about another store, so no variable overrules it.
    pub(super) named_profile: Option<String>,
    sections: EnvConfigSections,
    /// For each file, its path and why it was left out.
    files: Vec<String>,
}

impl Variables {
    pub(super) fn of_process() -> Self {
        Self::of_process_with(None)
    }

    /// As if `AWS_PROFILE` named this profile, if there is one.
    pub(super) fn of_process_with(profile: Option<&str>) -> Self {
        let texts = std::env::vars_os().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        });
        let mut set: HashMap<_, _> = texts.filter(|(_, value)| !value.is_empty()).collect();
        set.extend(profile.map(|name| ("AWS_PROFILE".to_owned(), name.to_owned())));
        Self(set.into())
    }

    pub(super) fn of(variables: &[(&str, &str)]) -> Self {
        Self(Env::from_slice(variables))
    }

    pub(super) fn get(&self, name: &str) -> Option<String> {
        self.0.get(name).ok()
    }

    pub(super) fn region(&self) -> Option<String> {
        self.get("AWS_REGION")
            .or_else(|| self.get("AWS_DEFAULT_REGION"))
    }

    pub(super) fn config_file(&self) -> PathBuf {
        self.path("AWS_CONFIG_FILE", "~/.aws/config")
    }

    fn path(&self, name: &str, usual: &str) -> PathBuf {
        expand_home(self.get(name).as_deref().unwrap_or(usual))
    }

    fn profile(&self) -> String {
        self.get("AWS_PROFILE").unwrap_or_else(|| "default".into())
    }
}

impl AwsConfig {
    pub(super) fn read(variables: &Variables, named_profile: Option<&str>) -> Self {
        let credentials = variables.path("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials");
        let files = [variables.config_file(), credentials].map(|path| {
            let text = read_file(&host::working_folder::first().join(&path));
            (path, text)
        });
        Self::parse(variables, named_profile, files)
    }

    /// For tests.
    pub(super) fn of_texts(
        variables: &[(&str, &str)],
        named_profile: Option<&str>,
        config: &str,
        credentials: &str,
    ) -> Self {
        let files = [("config", config), ("credentials", credentials)];
        let files = files.map(|(path, text)| (path.into(), Ok(text.to_owned().into())));
        Self::parse(&Variables::of(variables), named_profile, files)
    }

    fn parse(
        variables: &Variables,
        named_profile: Option<&str>,
        texts: [(PathBuf, io::Result<Zeroizing<String>>); 2],
    ) -> Self {
        let profile = named_profile.map_or_else(|| variables.profile(), str::to_owned);
        let kinds = [EnvConfigFileKind::Config, EnvConfigFileKind::Credentials];
        let (mut usable, mut files) = (Vec::new(), Vec::new());
        let mut sections = EnvConfigSections::default();
        for (kind, (path, text)) in kinds.into_iter().zip(texts) {
            let parsed = text.map_err(anyhow::Error::from).and_then(|text| {
                usable.push((kind, normalize(kind, &text)));
                parse_sections(&profile, &usable).inspect_err(|_| drop(usable.pop()))
            });
            let path = path.display();
            match parsed {
                Ok(parsed) => {
                    sections = parsed;
                    files.push(path.to_string());
                }
                Err(error) => files.push(format!("{path} (which cannot be read: {error})")),
            }
        }
        Self {
            variables: variables.clone(),
            named_profile: named_profile.map(str::to_owned),
            sections,
            files,
        }
    }

    pub(super) fn profile(&self) -> String {
        let named = self.named_profile.clone();
        named.unwrap_or_else(|| self.variables.profile())
    }

    /// The files, for a message about a setting that they lack.
    pub(super) fn files(&self) -> String {
        self.files.join(" or ")
    }

    /// A property of any profile.
    pub(super) fn property(&self, profile: &str, key: &str) -> Option<&str> {
        let value = self.sections.get_profile(&identifier(profile))?.get(key);
        value.filter(|value| !value.is_empty())
    }

    /// The address of a service, such as `S3`: its own, or else the one for all services.
    pub(super) fn endpoint(&self, service: &str) -> Option<String> {
        let value = EnvConfigValue::new().env("AWS_ENDPOINT_URL");
        self.load(&value.profile("endpoint_url").service_id(service))
    }

    /// The file with the authorities to trust.
    pub(super) fn ca_bundle(&self) -> Option<PathBuf> {
        let value = EnvConfigValue::new().env("AWS_CA_BUNDLE");
        Some(expand_home(&self.load(&value.profile("ca_bundle"))?))
    }

    fn load(&self, value: &EnvConfigValue<'_>) -> Option<String> {
        let variables = match self.named_profile {
            Some(_) => Env::from_slice(&[]),
            None => self.variables.0.clone(),
        };
        let (text, _) = value.load(&variables, Some(&self.sections))?;
        Some(text.into_owned()).filter(|text| !text.is_empty())
    }
}

/// No shell has seen a path in a file, or in a variable of a service.
pub(super) fn expand_home(path: &str) -> PathBuf {
    match path.strip_prefix("~/").zip(std::env::home_dir()) {
        Some((rest, home)) => home.join(rest),
        None => path.into(),
    }
}

fn read_file(path: &Path) -> io::Result<Zeroizing<String>> {
    /// A pipe, as from `<(…)`, has its text only once.
    static PIPES: Mutex<BTreeMap<PathBuf, Zeroizing<String>>> = Mutex::new(BTreeMap::new());
    let read = || fs::read_to_string(path).map(Zeroizing::new);
    if fs::metadata(path)?.is_file() {
        return read();
    }
    let mut pipes = PIPES.lock();
    if !pipes.contains_key(path) {
        pipes.insert(path.to_owned(), read()?);
    }
    Ok(pipes[path].clone())
}

fn parse_sections(
    profile: &str,
    texts: &[(EnvConfigFileKind, Zeroizing<String>)],
) -> Result<EnvConfigSections> {
    let mut files = EnvConfigFiles::builder();
    for (kind, text) in texts {
        files = files.with_contents(*kind, text.as_str());
    }
    let variables = Env::from_slice(&[("AWS_PROFILE", &identifier(profile))]);
    // The SDK warns of each section that it does not know, and a server reads the files again and again.
    dispatcher::with_default(&Dispatch::none(), || {
        let loaded = source::load(&variables, &Fs::from_slice(&[]), &files.build()).now_or_never();
        let loaded = loaded.expect("texts in memory need no wait")?;
        EnvConfigSections::parse(loaded)
            .map_err(|error| anyhow!("{}", error.to_string().replace("\n ", "")))
    })
}

/// The same settings on the same lines, in the form that the SDK understands.
///
/// A line stays indented only below a property without a value, such as `s3 =`. Lines of a credentials file that are no
/// settings are dropped, so that a stray line costs no profile its key.
fn normalize(kind: EnvConfigFileKind, text: &str) -> Zeroizing<String> {
    let is_config = matches!(kind, EnvConfigFileKind::Config);
    let mut normal = Zeroizing::new(String::with_capacity(2 * text.len()));
    let (mut is_in_section, mut group_indent) = (false, None);
    for line in text.trim_start_matches('\u{feff}').lines() {
        let (indent, line) = (line.len() - line.trim_start().len(), line.trim());
        let header = line.strip_prefix('[').and_then(|it| it.split_once(']'));
        let property = line.split_once('=');
        let property = property.filter(|(name, _)| !name.is_empty() && !name.starts_with('['));
        if let Some((name, _)) = header {
            (is_in_section, group_indent) = (true, None);
            normal.push_str(&normal_header(name.trim(), is_config));
        } else if line.is_empty() || line.starts_with(['#', ';']) {
            // Only its line counts.
        } else if let Some((_, value)) = property.filter(|_| is_in_section) {
            if group_indent.is_some_and(|group| indent > group) {
                normal.push(' ');
            } else {
                group_indent = value.is_empty().then_some(indent);
            }
            normal.push_str(line);
        } else if is_config {
            normal.push_str(line);
        }
        normal.push('\n');
    }
    normal
}

fn normal_header(name: &str, is_config: bool) -> String {
    match name.split_once([' ', '\t']) {
        _ if !is_config => format!("[{}]", identifier(name)),
        Some(("profile", name)) => {
            let name = name.trim().trim_matches(['"', '\'']);
            format!("[profile {}]", identifier(name))
        }
        _ => format!("[{name}]"),
    }
}

fn identifier(profile: &str) -> String {
    utf8_percent_encode(profile, NO_IDENTIFIER).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A key is found in a file as people save it.
    /// Method: other cases, spaces and line ends, comments, a byte order mark, stray lines, odd names of profiles.
    #[test]
    fn credentials_files_are_read_as_people_save_them() {
        for (profile, text) in [
            ("default", "[default]\naws_access_key_id=A/=+\n"),
            (
                "default",
                "\u{feff}# mine\r\n[ other ]\r\naws_access_key_id = B\r\n\r\n[default]\r\n\
                 AWS_Access_Key_Id = A/=+\r\n; end\r\n",
            ),
            ("ada", " [ada]\n  a = b\n    aws_access_key_id = A/=+\n"),
            ("ada", "x = y\n[ada]\nshown once\naws_access_key_id = A/=+"),
            (
                "ada",
                "[ada]\naws_access_key_id = B\n[ada]\naws_access_key_id = A/=+",
            ),
            ("cn=ada,ou=ml", "[cn=ada,ou=ml]\naws_access_key_id = A/=+"),
            ("Büro 2", "[Büro 2]\naws_access_key_id = A/=+"),
        ] {
            let config = AwsConfig::of_texts(&[], None, "", text);
            let key = |profile| config.property(profile, "aws_access_key_id");
            assert_eq!(key(profile), Some("A/=+"), "{text}");
            assert_eq!(key("absent"), None, "{text}");
        }
    }

    /// A broken configuration takes no key away, and messages name its line without quoting it.
    #[test]
    fn a_broken_configuration_is_left_out_and_named() {
        let (broken, keys) = ("[default]\n\nhunter2", "[default]\naws_access_key_id = A");
        let config = AwsConfig::of_texts(&[], None, broken, keys);
        assert_eq!(config.property("default", "aws_access_key_id"), Some("A"));
        let files = config.files();
        assert!(files.contains("line 3"), "{files}");
        assert!(!files.contains("hunter2"), "{files}");
    }
}
