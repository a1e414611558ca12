//! Reads the file that describes a directory: `docs/reference/directory-file.md`.
//!
//! Two operators have to arrive at the same bytes. So encodings and line ends of the file, and of the files that it names,
//! make no difference. Secrets come only from files of their own, and no error quotes a line.

use anyhow::{Context, Result, anyhow, bail, ensure};
use cli::client::label_names::LabelArg;
use host::duration::parse_duration;
use host::files::read_text;
use messages::accounts::AccessKeySecret;
use messages::directories::{
    Directory, DirectorySecrets, DirectorySource, KeySetPlace, LdapFlavour, LdapSettings,
    LoginClient, MappingRule, OpenIdSettings, PublicDocument,
};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use toml::Value;
use types::{Label, LabelCatalogue};
use zeroize::Zeroizing;

const DEFAULT_SESSION: &str = "1h";
const DEFAULT_LOGIN: &str = "14d";
const DEFAULT_TOKEN_AGE: &str = "1h";
const DEFAULT_SCOPES: [&str; 2] = ["openid", "offline_access"];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct DirectoryFile {
    name: String,
    highest_label: Labels,
    session: Option<String>,
    login: Option<String>,
    ldap: Option<LdapTable>,
    openid: Option<OpenIdTable>,
    #[serde(default)]
    rule: Vec<RuleTable>,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a label in quotes, or a list of them")]
enum Labels {
    One(String),
    Several(Vec<String>),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LdapTable {
    addresses: Vec<String>,
    ca: Option<PathBuf>,
    flavour: Option<Flavour>,
    bind_dn: String,
    bind_password_file: PathBuf,
    people_base: String,
    people_filter: Option<String>,
    name_attribute: Option<String>,
    groups_base: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Flavour {
    Standard,
    ActiveDirectory,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct OpenIdTable {
    issuer: String,
    audiences: Option<Vec<String>>,
    ca: Option<PathBuf>,
    keys: Option<String>,
    keys_token_file: Option<PathBuf>,
    name_claim: Option<String>,
    groups_claim: Option<String>,
    token_age: Option<String>,
    client_id: Option<String>,
    client_secret_file: Option<PathBuf>,
    scopes: Option<Vec<String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RuleTable {
    group: Option<String>,
    #[serde(default)]
    claims: BTreeMap<String, Value>,
    role: String,
    label: String,
}

/// Gives the text of a file that a directory's file names.
#[derive(Clone, Copy)]
struct NamedFiles<'a>(&'a dyn Fn(&Path) -> Result<String>);

pub(super) fn read(file: &Path, names: &LabelCatalogue) -> Result<(Directory, DirectorySecrets)> {
    let beside = |path: &Path| {
        let path = file.parent().unwrap_or(file).join(path);
        exported_certificates(&path).map_or_else(|| read_text(&path), Ok)
    };
    parse(&read_text(file)?, names, NamedFiles(&beside)).with_context(|| file.display().to_string())
}

/// The certificates of a binary `.cer` or `.p7b` file, in PEM.
fn exported_certificates(path: &Path) -> Option<String> {
    // A pipe can be read only once.
    path.metadata()
        .ok()
        .filter(|it| it.is_file() && it.len() < 1 << 20)?;
    let bytes = std::fs::read(path).ok()?;
    let found = (0..bytes.len()).filter_map(|at| {
        // A sequence with a length of two bytes.
        let [0x30, 0x82, high, low, ..] = bytes[at..] else {
            return None;
        };
        let certificate = bytes[at..]
            .get(..4 + usize::from(u16::from_be_bytes([high, low])))?
            .into();
        ca::validity_seconds(&certificate)
            .ok()
            .map(|_| ca::to_pem(&certificate))
    });
    Some(String::from_iter(found)).filter(|pem| !pem.is_empty())
}

fn parse(
    text: &str,
    names: &LabelCatalogue,
    files: NamedFiles<'_>,
) -> Result<(Directory, DirectorySecrets)> {
    let text = with_unix_line_ends(text);
    let file: DirectoryFile = toml::from_str(&text).map_err(|error| {
        let before = text.bytes().take(error.span().map_or(0, |span| span.start));
        let line = before.filter(|byte| *byte == b'\n').count() + 1;
        anyhow!("line {line}: {}", error.message())
    })?;
    let (source, secrets) = match (file.ldap, file.openid) {
        (Some(ldap), None) => ldap.source(files)?,
        (None, Some(openid)) => {
            ensure!(
                file.login.is_none() || openid.client_id.is_some(),
                "login has no effect without client_id, since nobody can log in; add that or remove login"
            );
            openid.source(files)?
        }
        _ => bail!("a directory has either [ldap] or [openid]"),
    };
    let highest = match file.highest_label {
        Labels::One(one) => vec![one],
        Labels::Several(several) => several,
    };
    ensure!(!highest.is_empty(), "highest_label has no label");
    let highest = highest.iter().map(|text| label(text, names));
    let rules = (1u32..).zip(file.rule).map(|(number, rule)| {
        let rule = rule.resolve(names);
        rule.with_context(|| format!("rule {number}"))
    });
    let directory = Directory {
        name: file.name,
        source,
        highest_labels: highest.collect::<Result<_>>().context("highest_label")?,
        session_seconds: seconds("session", file.session, DEFAULT_SESSION)?,
        login_seconds: seconds("login", file.login, DEFAULT_LOGIN)?,
        rules: rules.collect::<Result<_>>()?,
    };
    directory.check(&secrets).map_err(anyhow::Error::msg)?;
    Ok((directory, secrets))
}

impl LdapTable {
    fn source(self, files: NamedFiles<'_>) -> Result<(DirectorySource, DirectorySecrets)> {
        let secrets = DirectorySecrets {
            bind_password: files.secret("bind_password_file", Some(self.bind_password_file))?,
            ..DirectorySecrets::default()
        };
        let settings = LdapSettings {
            addresses: self.addresses,
            authority: self.ca.map(|ca| files.public("ca", &ca)).transpose()?,
            flavour: match self.flavour {
                None | Some(Flavour::Standard) => LdapFlavour::Standard,
                Some(Flavour::ActiveDirectory) => LdapFlavour::ActiveDirectory,
            },
            bind_dn: self.bind_dn,
            people_base: self.people_base,
            people_filter: self.people_filter,
            name_attribute: self.name_attribute,
            groups_base: self.groups_base,
        };
        Ok((DirectorySource::Ldap(settings), secrets))
    }
}

impl OpenIdTable {
    fn source(self, files: NamedFiles<'_>) -> Result<(DirectorySource, DirectorySecrets)> {
        ensure!(
            self.client_id.is_some()
                || (self.client_secret_file.is_none() && self.scopes.is_none()),
            "client_secret_file and scopes need a client_id"
        );
        let secrets = DirectorySecrets {
            bind_password: None,
            client_secret: files.secret("client_secret_file", self.client_secret_file)?,
            keys_token: files.secret("keys_token_file", self.keys_token_file)?,
        };
        let own_client = self.client_id.clone().map(|id| vec![id]);
        let scopes = (self.scopes).unwrap_or_else(|| DEFAULT_SCOPES.map(str::to_owned).to_vec());
        let settings = OpenIdSettings {
            issuer: self.issuer,
            audiences: (self.audiences.or(own_client))
                .context("[openid] needs audiences or a client_id")?,
            keys: match self.keys {
                None => KeySetPlace::Discovered,
                Some(address) if address.contains("://") => KeySetPlace::Address(address),
                Some(file) => KeySetPlace::Given(files.public("keys", Path::new(&file))?),
            },
            authority: self.ca.map(|ca| files.public("ca", &ca)).transpose()?,
            name_claim: self.name_claim.unwrap_or_else(|| "sub".to_owned()),
            groups_claim: self.groups_claim.unwrap_or_else(|| "groups".to_owned()),
            token_seconds: seconds("token_age", self.token_age, DEFAULT_TOKEN_AGE)?,
            login: self.client_id.map(|id| LoginClient { id, scopes }),
        };
        Ok((DirectorySource::OpenId(settings), secrets))
    }
}

impl RuleTable {
    fn resolve(self, names: &LabelCatalogue) -> Result<MappingRule> {
        let claims = self.claims.into_iter().map(|(name, value)| match value {
            Value::String(text) => Ok((name, text)),
            Value::Integer(number) => Ok((name, number.to_string())),
            Value::Boolean(truth) => Ok((name, truth.to_string())),
            _ => Err(anyhow!(
                "the claim {name} needs one text, number or boolean; write a name with dots in quotes"
            )),
        });
        Ok(MappingRule {
            group: self.group,
            claims: claims.collect::<Result<_>>()?,
            role: self.role,
            label: label(&self.label, names)?,
        })
    }
}

impl NamedFiles<'_> {
    fn secret(self, key: &'static str, file: Option<PathBuf>) -> Result<Option<AccessKeySecret>> {
        let Some(file) = file else {
            return Ok(None);
        };
        let text = Zeroizing::new((self.0)(&file).context(key)?);
        let secret = text.trim_end_matches(['\r', '\n']);
        ensure!(
            !secret.is_empty() && !secret.contains('\n'),
            "{key}: {} must have the secret alone, in one line",
            file.display()
        );
        Ok(Some(AccessKeySecret::new(secret.to_owned())))
    }

    fn public(self, key: &'static str, file: &Path) -> Result<PublicDocument> {
        let text = with_unix_line_ends(&(self.0)(file).context(key)?);
        Ok(PublicDocument(format!("{}\n", text.trim())))
    }
}

fn with_unix_line_ends(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

/// The error keeps no type, or it would count as a mistake on the command line.
fn label(text: &str, names: &LabelCatalogue) -> Result<Label> {
    let resolve = || -> Result<Label> { text.trim().parse::<LabelArg>()?.resolve(names) };
    let hint = match names.is_empty() {
        true => "; labels have no names yet, so load some: strongroom label load FILE",
        false => "",
    };
    resolve().map_err(|error| anyhow!("the label {text:?}: {error}{hint}"))
}

/// Sessions can be shorter than the minute that other times are counted in.
fn seconds(key: &str, text: Option<String>, default: &str) -> Result<u32> {
    let text = text.as_deref().unwrap_or(default);
    let seconds: Option<u64> = match text.strip_suffix('s') {
        Some(count) => count.parse().ok(),
        None => parse_duration(text).ok().map(|ms| ms / 1000),
    };
    let seconds = seconds.with_context(|| {
        format!("{key} is {text:?}; give a number of days, hours, minutes or seconds, such as 14d, 1h, 90m or 30s")
    })?;
    Ok(u32::try_from(seconds).unwrap_or(u32::MAX))
}

#[cfg(test)]
pub(super) mod tests;
