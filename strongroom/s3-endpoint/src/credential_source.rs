//! Decides where credentials come from. Nothing here does I/O.
//!
//! The first of these counts: a key in the variables; the profile's role, key or program; a web identity in the
//! variables. There is no further place to look, so a machine in a cloud never asks its metadata service.

use super::aws_config::{AwsConfig, expand_home};
use super::signature::AwsCredentials;
use anyhow::{Context, Result, bail, ensure};
use std::path::PathBuf;

/// The way to credentials. If two ways are equal, the credentials from one serve for the other.
#[derive(Clone, PartialEq, Eq)]
#[cfg_attr(test, derive(Debug))]
pub(super) struct CredentialSource {
    pub(super) identity: Identity,
    /// Each is assumed with the credentials from the step before it.
    pub(super) roles: Vec<Role>,
}

/// Where the first credentials come from.
#[derive(Clone, PartialEq, Eq)]
#[cfg_attr(test, derive(Debug))]
pub(super) enum Identity {
    Key(AwsCredentials),
    /// A command line.
    Process(String),
    Web {
        role: Role,
        token_file: PathBuf,
    },
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Role {
    pub(super) arn: String,
    pub(super) session_name: Option<String>,
    pub(super) external_id: Option<String>,
    pub(super) seconds: Option<String>,
}

/// One profile of a configuration.
#[derive(Clone, Copy)]
struct Profile<'a> {
    config: &'a AwsConfig,
    name: &'a str,
}

impl From<Identity> for CredentialSource {
    fn from(identity: Identity) -> Self {
        let roles = Vec::new();
        Self { identity, roles }
    }
}

impl CredentialSource {
    /// Whether it begins with `strongroom login`, which is bound to one person, role and label.
    pub(super) fn is_login(&self) -> bool {
        let Identity::Process(line) = &self.identity else {
            return false;
        };
        let words = shlex::split(line).unwrap_or_default();
        let mut arguments = words.iter().skip_while(|word| *word != "login");
        arguments.any(|word| word == "--credential-process")
    }

    pub(super) fn find(config: &AwsConfig) -> Result<Self> {
        let is_usual = config.named_profile.is_none();
        if is_usual && let Some(key) = key_in_variables(config) {
            return Ok(key.into());
        }
        let name = &config.profile();
        if let Some(source) = (Profile { config, name }).source(&[])? {
            return Ok(source);
        }
        let lacks = format!(
            "the profile {name} has no key, role_arn or credential_process in {}",
            config.files()
        );
        ensure!(is_usual, lacks);
        let identity = web_identity_in_variables(config).with_context(|| {
            format!("there are no credentials: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are not set, and {lacks}")
        })?;
        Ok(identity.into())
    }
}

impl<'a> Profile<'a> {
    /// `users` are the profiles whose roles are assumed with this one. `None`: it says nothing about credentials.
    fn source(self, users: &[&'a str]) -> Result<Option<CredentialSource>> {
        let name = self.name;
        // As in the AWS clients, a source profile with a key ends the chain, whatever role it has.
        let ends_chain = !users.is_empty() && (self.key().is_some() || users.ends_with(&[name]));
        let Some(role) = self.role().filter(|_| !ends_chain) else {
            return self.own_identity().map(|found| found.map(Into::into));
        };
        ensure!(
            !users.contains(&name),
            "the profile {name} is its own source_profile, by way of {}",
            users.join(", ")
        );
        if let Some(file) = self.get("web_identity_token_file") {
            let token_file = expand_home(file);
            return Ok(Some(Identity::Web { role, token_file }.into()));
        }
        let mut source = match (self.get("source_profile"), self.get("credential_source")) {
            _ if self.get("mfa_serial").is_some() => {
                return self.key_in_place_of_role("mfa_serial, and no code can be asked for");
            }
            (Some(_), Some(_)) => {
                bail!(
                    "the profile {name} has both source_profile and credential_source; remove one"
                )
            }
            (Some(other), None) => {
                let found = Self {
                    name: other,
                    ..self
                }
                .source(&[users, &[name]].concat())?;
                found.with_context(|| {
                    let files = self.config.files();
                    format!("{other}, the source_profile of {name}, has no credentials in {files}")
                })?
            }
            (None, Some("Environment")) => {
                let key = key_in_variables(self.config).with_context(|| {
                    format!("the profile {name} needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
                })?;
                key.into()
            }
            (None, Some(other)) => {
                return self.key_in_place_of_role(&format!(
                    "credential_source = {other}, and a cloud's metadata service is never asked"
                ));
            }
            (None, None) => return self.key_in_place_of_role("role_arn without source_profile"),
        };
        source.roles.push(role);
        Ok(Some(source))
    }

    /// Programs that assume such a role write its credentials into the same profile.
    fn key_in_place_of_role(self, obstacle: &str) -> Result<Option<CredentialSource>> {
        let key = self.key().with_context(|| {
            let name = self.name;
            format!("the profile {name} has {obstacle}; use a profile with a key or a credential_process")
        })?;
        Ok(Some(key.into()))
    }

    fn own_identity(self) -> Result<Option<Identity>> {
        let process = self.get("credential_process");
        let found = self
            .key()
            .or(process.map(|it| Identity::Process(it.into())));
        let logins = ["sso_session", "sso_start_url", "login_session"];
        ensure!(
            found.is_some() || logins.iter().all(|key| self.get(key).is_none()),
            "the profile {0} signs in at AWS, which is never asked; use a profile with \
             `credential_process = aws configure export-credentials --profile {0}`",
            self.name
        );
        Ok(found)
    }

    fn key(self) -> Option<Identity> {
        Some(Identity::Key(AwsCredentials::new(
            self.get("aws_access_key_id")?,
            self.get("aws_secret_access_key")?,
            self.get("aws_session_token"),
        )))
    }

    fn role(self) -> Option<Role> {
        let get = |key| self.get(key).map(str::to_owned);
        Some(Role {
            arn: get("role_arn")?,
            session_name: get("role_session_name"),
            external_id: get("external_id"),
            seconds: get("duration_seconds"),
        })
    }

    fn get(self, key: &str) -> Option<&'a str> {
        self.config.property(self.name, key)
    }
}

fn key_in_variables(config: &AwsConfig) -> Option<Identity> {
    let get = |name| config.variables.get(name);
    Some(Identity::Key(AwsCredentials::new(
        &get("AWS_ACCESS_KEY_ID")?,
        &get("AWS_SECRET_ACCESS_KEY")?,
        get("AWS_SESSION_TOKEN").as_deref(),
    )))
}

fn web_identity_in_variables(config: &AwsConfig) -> Option<Identity> {
    let get = |name| config.variables.get(name);
    Some(Identity::Web {
        role: Role {
            arn: get("AWS_ROLE_ARN")?,
            session_name: get("AWS_ROLE_SESSION_NAME"),
            ..Role::default()
        },
        token_file: expand_home(&get("AWS_WEB_IDENTITY_TOKEN_FILE")?),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: [(&str, &str); 2] = [("AWS_ACCESS_KEY_ID", "V"), ("AWS_SECRET_ACCESS_KEY", "s")];
    const WEB: [(&str, &str); 2] = [("AWS_ROLE_ARN", "w"), ("AWS_WEB_IDENTITY_TOKEN_FILE", "t")];
    const CREDENTIALS: &str = "\
[default]\naws_access_key_id = D\naws_secret_access_key = s
[own]\naws_access_key_id = O\naws_secret_access_key = s
[filled]\naws_access_key_id = F\naws_secret_access_key = s";
    const CONFIG: &str = "\
[profile program]\ncredential_process = print key
[profile one]\nrole_arn = 1\nsource_profile = program
[profile two]\nrole_arn = 2\nsource_profile = one
[profile own]\nrole_arn = 1\nsource_profile = own
[profile after-own]\nrole_arn = 2\nsource_profile = own
[profile web]\nrole_arn = w\nweb_identity_token_file = t
[profile variables]\nrole_arn = 1\ncredential_source = Environment
[profile filled]\nrole_arn = 1\nsource_profile = default\nmfa_serial = m
[profile mfa]\nrole_arn = 1\nsource_profile = default\nmfa_serial = m
[profile cloud]\nrole_arn = 1\ncredential_source = Ec2InstanceMetadata
[profile sso]\nsso_session = s
[profile lost]\nrole_arn = 1\nsource_profile = absent
[profile ping]\nrole_arn = 1\nsource_profile = pong
[profile pong]\nrole_arn = 2\nsource_profile = ping";

    fn find(variables: &[(&str, &str)], profile: Option<&str>) -> Result<CredentialSource> {
        CredentialSource::find(&AwsConfig::of_texts(
            variables,
            profile,
            CONFIG,
            CREDENTIALS,
        ))
    }

    fn key(id: &str) -> Identity {
        Identity::Key(AwsCredentials::new(id, "s", None))
    }

    fn role(arn: &str) -> Role {
        let arn = arn.to_owned();
        Role {
            arn,
            ..Role::default()
        }
    }

    fn web() -> Identity {
        let (role, token_file) = (role("w"), "t".into());
        Identity::Web { role, token_file }
    }

    /// A named profile leads to its own credentials, and its roles are assumed from the inside out.
    /// Method: a table of profiles, while the variables have another key.
    #[test]
    fn profiles_lead_to_their_credentials() {
        let program = || Identity::Process("print key".into());
        for (profile, identity, roles) in [
            ("default", key("D"), vec![]),
            ("program", program(), vec![]),
            ("two", program(), vec!["1", "2"]),
            ("own", key("O"), vec!["1"]),
            ("after-own", key("O"), vec!["2"]),
            ("web", web(), vec![]),
            ("variables", key("V"), vec!["1"]),
            ("filled", key("F"), vec![]),
        ] {
            let roles = roles.into_iter().map(role).collect();
            let expected = CredentialSource { identity, roles };
            assert_eq!(find(&KEY, Some(profile)).unwrap(), expected, "{profile}");
        }
    }

    /// A key in the variables comes before the usual profile, and a web identity there comes last.
    #[test]
    fn variables_have_their_place_in_the_order() {
        let without_profile = [WEB[0], WEB[1], ("AWS_PROFILE", "absent")];
        assert_eq!(find(&KEY, None).unwrap(), key("V").into());
        assert_eq!(find(&WEB, None).unwrap(), key("D").into());
        assert_eq!(find(&without_profile, None).unwrap(), web().into());
    }

    /// A profile that cannot be followed is refused with its reason. No other credentials take its place.
    #[test]
    fn other_profiles_are_refused() {
        for (profile, reason) in [
            ("absent", "has no key"),
            ("mfa", "mfa_serial"),
            ("cloud", "metadata service is never asked"),
            ("sso", "export-credentials"),
            ("lost", "absent, the source_profile of lost"),
            ("ping", "its own source_profile"),
        ] {
            let error = find(&[KEY, WEB].concat(), Some(profile)).unwrap_err();
            assert!(error.to_string().contains(reason), "{profile}: {error}");
        }
    }
}
