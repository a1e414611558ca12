//! A directory, for people and for scripts. Settings have the names of the file's keys. No secret is
//! known here.

use cli::output::display::table;
use host::duration::exact_duration;
use messages::directories::{
    ApprovedDirectory, Directory, DirectorySource, KeySetPlace, LdapFlavour, LdapSettings,
    MappingRule, OpenIdSettings, PublicDocument, UnusableRoles,
};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use types::LabelCatalogue;

type Settings = Vec<(&'static str, String)>;

/// All that an operator approves.
pub(super) fn described(directory: &Directory, names: &LabelCatalogue) -> String {
    let settings = settings(directory, names).into_iter();
    let rows = Vec::from_iter(settings.map(|(key, value)| vec![key.to_owned(), value]));
    let rules = match directory.rules.is_empty() {
        true => "It has no rules, so it admits nobody.".to_owned(),
        false => rule_table(directory, names, |_| true),
    };
    format!(
        "{}\n\n{rules}\n\nSomebody who leaves a group keeps access for at most {}.",
        table(&rows),
        seconds_text(directory.longest_access_seconds())
    )
}

/// All but the rules.
pub(super) fn settings(directory: &Directory, names: &LabelCatalogue) -> Settings {
    let mut all = vec![("name", directory.name.clone())];
    all.extend(match &directory.source {
        DirectorySource::Ldap(ldap) => ldap_settings(ldap),
        DirectorySource::OpenId(openid) => openid_settings(openid),
    });
    let labels = directory.highest_labels.iter();
    all.extend(labels.map(|label| ("highest_label", names.text(label))));
    all.push(("session", seconds_text(directory.session_seconds)));
    if directory.offer().login.is_some() {
        all.push(("login", seconds_text(directory.login_seconds)));
    }
    all
}

fn ldap_settings(ldap: &LdapSettings) -> Settings {
    let source = match ldap.flavour {
        LdapFlavour::Standard => "LDAP",
        LdapFlavour::ActiveDirectory => "Active Directory",
    };
    let mut all = vec![
        ("source", source.to_owned()),
        ("addresses", ldap.addresses.join(", ")),
        ("ca", authority_text(ldap.authority.as_ref())),
        ("bind_dn", ldap.bind_dn.clone()),
        ("people_base", ldap.people_base.clone()),
    ];
    all.extend(ldap.people_filter.clone().map(|it| ("people_filter", it)));
    all.extend(ldap.name_attribute.clone().map(|it| ("name_attribute", it)));
    all.push(("groups_base", ldap.groups_base.clone()));
    all
}

fn openid_settings(openid: &OpenIdSettings) -> Settings {
    let keys = match &openid.keys {
        KeySetPlace::Discovered => "by the issuer's discovery document".to_owned(),
        KeySetPlace::Address(address) => address.clone(),
        KeySetPlace::Given(document) => fingerprint(document),
    };
    let mut all = vec![
        ("source", "OpenID Connect".to_owned()),
        ("issuer", openid.issuer.clone()),
        ("audiences", openid.audiences.join(", ")),
        ("ca", authority_text(openid.authority.as_ref())),
        ("keys", keys),
        ("name_claim", openid.name_claim.clone()),
        ("groups_claim", openid.groups_claim.clone()),
        ("token_age", seconds_text(openid.token_seconds)),
    ];
    if let Some(client) = &openid.login {
        all.push(("client_id", client.id.clone()));
        all.push(("scopes", client.scopes.join(" ")));
    }
    all
}

fn authority_text(authority: Option<&PublicDocument>) -> String {
    authority.map_or_else(|| "those of the servers' hosts".to_owned(), fingerprint)
}

/// What `sha256sum` prints for a file with Unix line ends.
fn fingerprint(document: &PublicDocument) -> String {
    format!("SHA-256 {}", hex::encode(Sha256::digest(&document.0)))
}

/// A time as the file has it.
pub(super) fn seconds_text(seconds: u32) -> String {
    match seconds % 60 {
        0 => exact_duration(u64::from(seconds) * 1000),
        _ => format!("{seconds}s"),
    }
}

/// The rules whose number `is_shown`.
pub(super) fn rule_table(
    directory: &Directory,
    names: &LabelCatalogue,
    is_shown: impl Fn(u32) -> bool,
) -> String {
    let mut rows = vec![["RULE", "ROLE", "LABEL", "FOR"].map(str::to_owned).to_vec()];
    for (number, rule) in (1u32..).zip(&directory.rules) {
        if is_shown(number) {
            let (role, label) = (rule.role.clone(), names.text(&rule.label));
            rows.push(vec![number.to_string(), role, label, conditions(rule)]);
        }
    }
    table(&rows)
}

pub(super) fn rule_text(rule: &MappingRule, names: &LabelCatalogue) -> String {
    let (who, label) = (conditions(rule), names.text(&rule.label));
    format!("{who} gets the role {} at {label}", rule.role)
}

fn conditions(rule: &MappingRule) -> String {
    let group = rule.group.iter().map(|group| format!("group {group}"));
    let claims = (rule.claims.iter()).map(|(name, value)| format!("{name} = {value:?}"));
    Vec::from_iter(group.chain(claims)).join(" and ")
}

/// The trust policy that lets the people of a directory assume a role.
pub(super) fn trust_policy(directory: &Directory) -> Value {
    let provider = format!("arn:aws:iam:::oidc-provider/{}", directory.provider());
    json!({
        "Version": "2012-10-17",
        "Statement": {
            "Effect": "Allow",
            "Principal": { "Federated": provider },
            "Action": "sts:AssumeRoleWithWebIdentity",
        },
    })
}

/// What an administrator has to do for these roles.
pub(super) fn role_advice(directory: &Directory, roles: &UnusableRoles) -> Option<String> {
    let problems = [
        ("These roles are missing, or trust nobody", &roles.missing),
        ("These roles do not trust the directory", &roles.untrusting),
    ];
    let problems = problems.into_iter().filter(|(_, roles)| !roles.is_empty());
    let problems: String = problems
        .map(|(problem, roles)| [problem, ": ", &roles.join(", "), "\n"].concat())
        .collect();
    (!problems.is_empty()).then(|| {
        format!(
            "{problems}Their rules admit nobody until an administrator gives each this trust policy, with `aws iam \
             create-role` or `aws iam update-assume-role-policy`:\n{}",
            trust_policy(directory)
        )
    })
}

pub(super) fn directory_json(directory: &Directory, names: &LabelCatalogue) -> Value {
    let mut shown = json!(directory);
    let highest = directory.highest_labels.iter().map(|it| names.text(it));
    shown["highest_label_names"] = highest.collect();
    shown["longest_access_seconds"] = directory.longest_access_seconds().into();
    shown["provider"] = directory.provider().into();
    shown["trust_policy"] = trust_policy(directory);
    shown
}

pub(super) fn approved_json(approved: &ApprovedDirectory, names: &LabelCatalogue) -> Value {
    let mut shown = directory_json(&approved.directory, names);
    shown["approved_by"] = json!(approved.approved_by);
    shown["changed"] = json!(approved.changed);
    with_roles(shown, &approved.unusable_roles)
}

pub(super) fn with_roles(mut shown: Value, roles: &UnusableRoles) -> Value {
    shown["missing_roles"] = json!(roles.missing);
    shown["untrusting_roles"] = json!(roles.untrusting);
    shown
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory::file::tests::{LDAP, OPENID, directory, names};

    /// An operator sees labels by their names, and how long access outlasts a membership.
    #[test]
    fn what_is_approved_is_shown() {
        for (file, rule, longest) in [
            (LDAP, "1     analyst  SECRET  group cn=secret", "1h"),
            (OPENID, "SECRET  sub = \"job\"", "2h"),
        ] {
            let text = described(&directory(file), &names());
            let words = Vec::from_iter(text.split_whitespace()).join(" ");
            assert!(words.contains("highest_label SECRET//CRYPTO"), "{text}");
            assert!(text.contains(rule), "{text}");
            assert!(text.ends_with(&format!("at most {longest}.")), "{text}");
        }
    }

    #[test]
    fn a_missing_role_comes_with_its_trust_policy() {
        for (file, provider) in [(LDAP, "corp"), (OPENID, "sso.test/realm")] {
            let roles = identity::unusable_roles(&directory(file), &[]);
            let advice = role_advice(&directory(file), &roles).unwrap();
            let principal = format!(r#"{{"Federated":"arn:aws:iam:::oidc-provider/{provider}"}}"#);
            assert!(advice.contains(&principal), "{advice}");
            assert_eq!(
                role_advice(&directory(file), &UnusableRoles::default()),
                None
            );
        }
    }
}
