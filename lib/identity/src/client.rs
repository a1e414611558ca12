//! A directory of either kind, with its rules.

use crate::error::{IdentityError, SettingsError};
use crate::ldap::{LdapDirectory, normal_dn};
use crate::openid::OpenIdProvider;
use crate::person::Person;
use messages::directories::{
    Directory, DirectoryCheck, DirectorySecrets, DirectorySource, MappingRule,
};

pub struct DirectoryClient {
    directory: Directory,
    source: Source,
    /// The group of each rule, as a [`Person`] would have it.
    groups: Vec<Option<String>>,
}

pub enum Source {
    Ldap(Box<LdapDirectory>),
    OpenId(Box<OpenIdProvider>),
}

impl DirectoryClient {
    /// Checks a directory's settings. It sends nothing.
    ///
    /// # Errors
    /// When they cannot work.
    pub fn new(directory: Directory, secrets: &DirectorySecrets) -> Result<Self, SettingsError> {
        directory.check(secrets).map_err(SettingsError)?;
        let source = match &directory.source {
            DirectorySource::Ldap(ldap) => Source::Ldap(LdapDirectory::new(ldap, secrets)?.into()),
            DirectorySource::OpenId(openid) => {
                let mut provider = OpenIdProvider::new(openid, secrets)?;
                let needed = directory.rules.iter().flat_map(|rule| {
                    rule.claims
                        .keys()
                        .chain(rule.group.as_ref().map(|_| &openid.groups_claim))
                });
                provider.needed = needed.cloned().collect();
                Source::OpenId(provider.into())
            }
        };
        let group_of = |(number, rule): (u32, &MappingRule)| match (&source, &rule.group) {
            (Source::Ldap(ldap), Some(group)) => {
                let group = normal_dn(group).filter(|group| ldap.can_find_group(group));
                let problem = "its group must be a DN below groups_base";
                let group = group.ok_or_else(|| SettingsError(format!("rule {number}: {problem}")));
                group.map(Some)
            }
            (_, group) => Ok(group.clone()),
        };
        let groups = (1..).zip(&directory.rules).map(group_of);
        Ok(Self {
            groups: groups.collect::<Result<_, _>>()?,
            directory,
            source,
        })
    }

    pub fn directory(&self) -> &Directory {
        &self.directory
    }

    pub fn source(&self) -> &Source {
        &self.source
    }

    /// The rules that fit a person, in their order, each with its number from 1.
    pub fn rules_for<'d>(
        &'d self,
        person: &'d Person,
    ) -> impl Iterator<Item = (u32, &'d MappingRule)> {
        let has_claim = |(name, value): (&String, &String)| match self.source {
            Source::Ldap(_) => person.claim(name).contains(&value.to_lowercase()),
            Source::OpenId(_) => person.claim(name).contains(value),
        };
        let rules = (1..).zip(&self.directory.rules).zip(&self.groups);
        rules.filter_map(move |((number, rule), group)| {
            let is_member = group.iter().all(|group| person.groups.contains(group));
            (is_member && rule.claims.iter().all(has_claim)).then_some((number, rule))
        })
    }

    /// Asks the directory, for an operator. Only LDAP can be asked about groups, and about a person who does not sign in.
    pub async fn check(&self, person: Option<&str>) -> DirectoryCheck {
        let answer = match (&self.source, person) {
            (Source::Ldap(ldap), Some(name)) => ldap.look_up(name).await.map(|it| self.about(it)),
            (Source::Ldap(ldap), None) => self.check_groups(ldap).await,
            (Source::OpenId(openid), _) => openid.probe().await.map(|()| DirectoryCheck::Answers),
        };
        match answer {
            Ok(check) => check,
            Err(IdentityError::Refused(_)) => DirectoryCheck::NoSuchPerson,
            Err(IdentityError::Unreachable(reason)) => DirectoryCheck::Unreachable(reason),
        }
    }

    fn about(&self, person: Person) -> DirectoryCheck {
        let rules = self.rules_for(&person).map(|(number, _)| number).collect();
        DirectoryCheck::Person {
            name: person.name,
            groups: person.groups,
            rules,
        }
    }

    async fn check_groups(&self, ldap: &LdapDirectory) -> Result<DirectoryCheck, IdentityError> {
        let groups = Vec::from_iter(self.groups.iter().flatten().cloned());
        let unknown = ldap.probe(&groups).await?;
        let mut rules = Vec::new();
        for (number, group) in (1u32..).zip(&self.groups) {
            if group.as_ref().is_some_and(|group| unknown.contains(group)) {
                rules.push(number);
            }
        }
        Ok(match rules.is_empty() {
            true => DirectoryCheck::Answers,
            false => DirectoryCheck::UnknownGroups(rules),
        })
    }
}
