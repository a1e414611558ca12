//! The settings of a directory, checked and parsed once.

use super::dn::{Dn, is_attribute_name};
use super::is_password;
use messages::accounts::AccessKeySecret;
use messages::directories::{DirectorySecrets, LdapFlavour, LdapSettings, PublicDocument};
use reqwest::Url;
use rustls::pki_types::ServerName;
use std::sync::Arc;
use tokio_rustls::TlsConnector;

const MAX_REPLICAS: usize = 8;
const MAX_FILTER_BYTES: usize = 4096;
/// The parser of filters is recursive.
const MAX_FILTER_PARENTHESES: usize = 64;

pub(super) struct Settings {
    pub(super) replicas: Vec<Replica>,
    pub(super) tls: TlsConnector,
    pub(super) flavour: LdapFlavour,
    pub(super) bind_dn: Dn,
    pub(super) bind_password: AccessKeySecret,
    pub(super) people_base: Dn,
    /// One filter in parentheses, or empty.
    pub(super) people_filter: String,
    pub(super) name_attribute: String,
    pub(super) groups_base: Dn,
}

pub(super) struct Replica {
    /// As the operator wrote it.
    pub(super) address: String,
    pub(super) host: ServerName<'static>,
    pub(super) port: u16,
    pub(super) uses_starttls: bool,
}

impl Settings {
    /// The error is for the operator.
    pub(super) fn parse(given: &LdapSettings, secrets: &DirectorySecrets) -> Result<Self, String> {
        if secrets.client_secret.is_some() || secrets.keys_token.is_some() {
            return Err(
                "a client secret and a token for keys belong to OpenID Connect, not to LDAP".into(),
            );
        }
        let bind_password = secrets.bind_password.clone();
        let bind_password = bind_password.filter(|password| is_password(password.expose()));
        if !(1..=MAX_REPLICAS).contains(&given.addresses.len()) {
            return Err(format!("LDAP needs 1 to {MAX_REPLICAS} addresses"));
        }
        let replicas = given.addresses.iter().map(|address| {
            // The address is not repeated, since a wrong one may contain a password.
            Replica::parse(address).ok_or("an address is ldaps://HOST[:PORT] or ldap://HOST[:PORT]")
        });
        let name_attribute = given.name_attribute.as_deref();
        let name_attribute = name_attribute.unwrap_or(match given.flavour {
            LdapFlavour::Standard => "uid",
            LdapFlavour::ActiveDirectory => "sAMAccountName",
        });
        if !is_attribute_name(name_attribute) {
            return Err("name_attribute must be the name of an attribute, such as uid".into());
        }
        let people_filter = given.people_filter.as_deref().map(parse_filter);
        Ok(Self {
            replicas: replicas.collect::<Result<_, _>>()?,
            flavour: given.flavour,
            bind_dn: parse_dn("bind_dn", &given.bind_dn)?,
            bind_password: bind_password.ok_or("bind_dn needs a password of 1 to 1024 bytes")?,
            people_base: parse_dn("people_base", &given.people_base)?,
            people_filter: people_filter.transpose()?.unwrap_or_default(),
            name_attribute: name_attribute.to_owned(),
            groups_base: parse_dn("groups_base", &given.groups_base)?,
            tls: connector(given.authority.as_ref())?,
        })
    }
}

impl Replica {
    fn parse(address: &str) -> Option<Self> {
        let url = Url::parse(address).ok()?;
        let (uses_starttls, usual_port) = match url.scheme() {
            "ldap" => (true, 389),
            "ldaps" => (false, 636),
            _ => return None,
        };
        let has_more = address.contains(['@', '?', '#']) || !["", "/"].contains(&url.path());
        let host = url.host_str()?.trim_matches(['[', ']']);
        let replica = Self {
            address: address.to_owned(),
            host: ServerName::try_from(host.to_owned()).ok()?,
            port: url.port().unwrap_or(usual_port),
            uses_starttls,
        };
        (!has_more && replica.port != 0).then_some(replica)
    }
}

fn parse_dn(setting: &str, text: &str) -> Result<Dn, String> {
    let example = "ou=unit,dc=example,dc=org";
    Dn::parse(text).ok_or_else(|| format!("{setting} must be a DN, such as {example}"))
}

fn parse_filter(text: &str) -> Result<String, String> {
    let filter = match text.trim() {
        text if text.starts_with('(') => text.to_owned(),
        text => format!("({text})"),
    };
    if filter.len() > MAX_FILTER_BYTES || filter.matches('(').count() > MAX_FILTER_PARENTHESES {
        return Err(format!(
            "people_filter has at most {MAX_FILTER_BYTES} bytes and {MAX_FILTER_PARENTHESES} pairs of parentheses"
        ));
    }
    match ldap3::parse_filter(&filter) {
        Ok(_) => Ok(filter),
        Err(()) => Err("people_filter must be one filter, such as (employeeType=staff)".into()),
    }
}

fn connector(authority: Option<&PublicDocument>) -> Result<TlsConnector, String> {
    // Auditors can read the authority.
    if authority.is_some_and(|it| it.0.contains("PRIVATE KEY")) {
        return Err("the authority must be certificates in PEM, without a key".to_owned());
    }
    Ok(Arc::new(crate::tls::config(authority.map(|it| it.0.as_bytes()))?).into())
}

#[cfg(test)]
mod tests {
    use super::super::tests::{secrets, settings};
    use super::*;

    #[test]
    fn an_address_gives_host_port_and_the_way_to_tls() {
        for (address, expected) in [
            ("ldaps://dc.example.org", ("dc.example.org", 636, false)),
            ("ldap://dc.example.org/", ("dc.example.org", 389, true)),
            ("LDAPS://10.0.0.1:3269", ("10.0.0.1", 3269, false)),
            ("ldap://[::1]:1389", ("::1", 1389, true)),
        ] {
            let it = Replica::parse(address).unwrap();
            assert_eq!((&*it.host.to_str(), it.port, it.uses_starttls), expected);
        }
        for wrong in [
            "dc.example.org:636",
            "ldapi://socket",
            "ldaps://",
            "ldaps:///",
            "ldaps://dc:0",
            "ldaps://dc:65536",
            "ldaps://ann:secret@dc",
            "ldaps://dc/dc=example",
            "ldaps://dc?uid",
            "ldaps://a b",
        ] {
            assert!(Replica::parse(wrong).is_none(), "{wrong}");
        }
    }

    #[test]
    fn a_setting_that_cannot_work_is_named() {
        type Change = fn(&mut LdapSettings, &mut DirectorySecrets);
        fn secret(text: &str) -> Option<AccessKeySecret> {
            Some(AccessKeySecret::new(text.to_owned()))
        }
        fn append(it: &mut LdapSettings, text: &str) {
            it.authority.as_mut().unwrap().0.push_str(text);
        }
        let cases: [(&str, Change); 16] = [
            ("addresses", |it, _| it.addresses.clear()),
            ("address", |it, _| it.addresses.push("dc".into())),
            ("bind_dn", |it, _| it.bind_dn = "reader".into()),
            ("people_base", |it, _| it.people_base.clear()),
            ("groups_base", |it, _| it.groups_base.push(',')),
            ("name_attribute", |it, _| {
                it.name_attribute = Some("uid=*)(cn".into());
            }),
            ("one filter", |it, _| {
                it.people_filter = Some("(a=b))(|(c=d)".into());
            }),
            ("one filter", |it, _| it.people_filter = Some(String::new())),
            ("at most", |it, _| {
                it.people_filter = Some("(!".repeat(2000));
            }),
            ("PEM", |it, _| {
                it.authority = Some(PublicDocument("ca.pem".into()));
            }),
            ("PEM", |it, _| {
                let block = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
                append(it, block);
            }),
            ("without a key", |it, _| {
                append(it, &rcgen::KeyPair::generate().unwrap().serialize_pem());
            }),
            ("password", |_, it| it.bind_password = None),
            ("password", |_, it| it.bind_password = secret("")),
            ("OpenID", |_, it| it.client_secret = secret("x")),
            ("OpenID", |_, it| it.keys_token = secret("x")),
        ];
        let good = settings(vec!["ldaps://dc.example.org".into()]);
        assert!(Settings::parse(&good, &secrets()).is_ok());
        for (expected, change) in cases {
            let (mut settings, mut secrets) = (good.clone(), secrets());
            change(&mut settings, &mut secrets);
            let error = Settings::parse(&settings, &secrets).err();
            let error = error.unwrap_or_default();
            assert!(error.contains(expected), "{expected}: {error}");
        }
    }
}
