//! `strongroom directory sign-out`.
//!
//! The metadata servers take any name, because they keep no list of sessions. So the directory is asked who was meant.
//! The sign-out comes first: it must not wait for a directory that is slow or down.

use super::Known;
use super::check::answer_json;
use anyhow::{Context, Result, bail};
use cli::output::display::printable;
use cli::output::json_text::{write_done, write_json};
use client::RemoteMetadata;
use host::process_end::Exit;
use host::stdout::write_line;
use messages::Directories;
use messages::directories::{Directory, DirectoryCheck, DirectorySource};
use serde_json::json;
use types::spelling::{person_forms, unicode_forms};

pub(super) async fn all(servers: &RemoteMetadata, directory: &Directory, json: bool) -> Result<()> {
    let name = &directory.name;
    let ended = servers.sign_out(name.clone(), None).await;
    ended.with_context(|| format!("signing out everybody in {name}"))?;
    let text = format!(
        "All sessions and logins of {name} have ended. Whoever fits a rule can sign in again."
    );
    write_done(json, "signed_out_all", name, &text)
}

pub(super) async fn one(
    servers: &RemoteMetadata,
    known: &Known,
    name: &str,
    typed: &str,
    json: bool,
) -> Result<Exit> {
    let directory = &known.find(name)?.directory;
    if let Some((other, _)) = typed.split_once(':')
        && let other = other.to_ascii_lowercase()
        && other != name
        && known.find(&other).is_ok()
    {
        bail!(
            "{typed} is somebody in the directory {other}, and nobody was signed out; name that directory, or write \
             {name}:{typed} for somebody in {name}"
        );
    }
    let person = without_directory(name, typed);
    let mut signed_out = vec![end(servers, name, person).await?];
    let (answer, advice) = match &directory.source {
        DirectorySource::OpenId(openid) => (None, claim_advice(name, &openid.name_claim)),
        DirectorySource::Ldap(_) => {
            let answer = servers.check_directory(name.to_owned(), Some(person.to_owned()));
            let answer = answer.await;
            let answer = answer.unwrap_or_else(|it| DirectoryCheck::Unreachable(it.to_string()));
            if let DirectoryCheck::Person { name: spelt, .. } = &answer
                && !person_forms(person).contains(spelt)
            {
                signed_out.push(end(servers, name, spelt).await?);
            }
            let advice = ldap_advice(name, person, &answer);
            (Some(answer), advice)
        }
    };
    if json {
        write_json(
            &json!({ "signed_out": signed_out, "check": answer.as_ref().map(answer_json) }),
        )?;
    } else {
        let who = signed_out.join(" and ");
        write_line(&format!("Signed out {who}.\n{advice}"))?;
    }
    let is_sure = matches!(answer, None | Some(DirectoryCheck::Person { .. }));
    Ok(Exit::of_check(is_sure))
}

/// The name of a person, also if it is given as `DIRECTORY:PERSON`.
pub(super) fn without_directory<'p>(directory: &str, person: &'p str) -> &'p str {
    match person.split_once(':') {
        Some((first, rest)) if first.eq_ignore_ascii_case(directory) => rest,
        _ => person,
    }
}

/// Returns the person as the audit names them.
async fn end(servers: &RemoteMetadata, name: &str, person: &str) -> Result<String> {
    let who = format!("{name}:{person}");
    // The metadata servers ignore the letter case, and not the Unicode form.
    for form in unicode_forms(person) {
        let ended = servers.sign_out(name.to_owned(), Some(form));
        ended.await.with_context(|| format!("signing out {who}"))?;
    }
    Ok(who)
}

fn claim_advice(name: &str, claim: &str) -> String {
    format!(
        "The provider cannot confirm this name. It has to be the claim {claim} of the person's tokens, as the audit \
         shows it after `{name}:`. With any other name, no session has ended.\nA new token admits them again, until \
         they leave the group at the provider."
    )
}

fn ldap_advice(name: &str, person: &str, answer: &DirectoryCheck) -> String {
    match answer {
        DirectoryCheck::Person { rules, .. } if rules.is_empty() => {
            format!("{name} knows them, and no rule admits them any more.")
        }
        DirectoryCheck::Person { rules, .. } => format!(
            "{name} knows them, and they can log in again by rule {}. To prevent that, take them out of the group or \
             close the account, and sign them out again.",
            Vec::from_iter(rules.iter().map(u32::to_string)).join(", ")
        ),
        DirectoryCheck::Unreachable(reason) => format!(
            "The name is not confirmed, because {name} could not be asked: {}\nIf the name is wrong, no session has \
             ended. Compare it with the audit.",
            printable(reason)
        ),
        DirectoryCheck::NoSuchPerson
        | DirectoryCheck::Answers
        | DirectoryCheck::UnknownGroups(_) => format!(
            "But {name} does not know {person}, or the account is closed. If the name is wrong, no session has ended. \
             Compare it with the audit."
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_audit_s_form_of_a_name_is_accepted() {
        for (typed, person) in [
            ("ann", "ann"),
            ("corp:ann", "ann"),
            ("CORP:Ann", "Ann"),
            ("corp:corp:ann", "corp:ann"),
            ("corp2:ann", "corp2:ann"),
            ("corp:system:job", "system:job"),
            ("system:job", "system:job"),
        ] {
            assert_eq!(without_directory("corp", typed), person);
        }
    }

    /// A name that the directory does not confirm never looks like a success.
    #[test]
    fn the_advice_says_whether_access_has_ended() {
        let person = |rules: &[u32]| DirectoryCheck::Person {
            name: "ann".to_owned(),
            groups: Vec::new(),
            rules: rules.to_vec(),
        };
        for (answer, text) in [
            (person(&[]), "no rule admits them"),
            (person(&[1, 3]), "log in again by rule 1, 3."),
            (DirectoryCheck::NoSuchPerson, "no session has ended"),
            (DirectoryCheck::Unreachable("x".into()), "not confirmed"),
        ] {
            let advice = ldap_advice("corp", "ann", &answer);
            assert!(advice.contains(text), "{advice}");
        }
    }
}
