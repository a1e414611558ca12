//! `strongroom login` and `strongroom logout`: a person gets a role and a label from a directory, without a key.
//!
//! ```text
//! password or device code --> session and ticket in the home folder --> credential_process --> every AWS client
//!                                           ^-- renewed by one process --'
//!
//! state.rs         what a login keeps, and when it is renewed     no I/O
//! holder.rs        whose it is, with which role and label         no I/O
//! config_text.rs   edits a profile in AWS's config file           no I/O
//! file.rs          the file of a login, and its lock
//! profile.rs       sets the profile up
//! sts.rs           the requests
//! dialogue.rs      asks the person for a password, or waits for their browser
//! renewal.rs       `--credential-process`
//! ```
//!
//! A password is never stored, and never comes from a flag or a variable.

mod config_text;
mod dialogue;
mod file;
mod holder;
mod profile;
mod renewal;
mod state;
mod sts;

use anyhow::{Result, anyhow, ensure};
use cli::output::display::{date, table};
use config_text::quoted;
use file::LoginFile;
use holder::{Holder, Spellings, is_spelling};
use host::date::now;
use host::stdout::write_line;
use host::terminal::printable;
use profile::AwsProfile;
use s3_endpoint::S3Refusal;
use state::Login;
use types::reason::Reason;

const DEFAULT_PROFILE: &str = "strongroom";
const MAX_PROFILE_NAME: usize = 64;

#[derive(Clone, clap::Args)]
pub struct Options {
    /// The profile of the AWS clients that gets the login
    #[arg(long, value_name = "NAME", default_value = DEFAULT_PROFILE, value_parser = profile_name)]
    profile: String,
    /// The directory that knows you, if the store has several
    #[arg(long, value_name = "NAME")]
    directory: Option<String>,
    /// Your name in an LDAP directory [default: it is asked for]
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// The role, if you may have several [default: that of your present login, or of the first rule that fits you]
    #[arg(long, value_name = "NAME")]
    role: Option<String>,
    /// The label, if you may have several [default: that of your present login, or of the first rule that fits you]
    #[arg(long, value_name = "LABEL")]
    label: Option<String>,
    /// Read the password from the first line of standard input
    #[arg(long, requires = "user")]
    password_stdin: bool,
    /// For AWS clients: print the credentials of the login as JSON, and renew them when they are due
    #[arg(long, conflicts_with_all = ["directory", "user", "role", "label", "password_stdin"])]
    credential_process: bool,
    /// With --credential-process: refuse a login with another store, person, role or label than `login` wrote into the profile
    #[arg(long, value_name = "FINGERPRINT", requires = "credential_process")]
    #[arg(conflicts_with_all = ["directory", "user", "role", "label", "password_stdin"])]
    expect: Option<String>,
}

#[derive(clap::Args)]
pub struct LogoutOptions {
    /// The profile that has the login
    #[arg(long, value_name = "NAME", default_value = DEFAULT_PROFILE, value_parser = profile_name)]
    profile: String,
}

/// Runs `strongroom login`.
pub fn run(options: &Options) -> Result<()> {
    let file = LoginFile::of(&options.profile, command(&options.profile))?;
    if options.credential_process {
        return renewal::print_credentials(&file, options.expect.as_deref());
    }
    // All that can fail on this host comes before the password.
    let (mut profile, mut store) = AwsProfile::prepare(&options.profile)?;
    file.prepare()?;
    let mut options = options.clone();
    let mut typed = Spellings {
        user: options.user.clone(),
        label: options.label.clone(),
    };
    let present = file.live(now()?)?;
    if let Some(present) = &present {
        options.extend(present, &store.s3)?;
        typed = present.typed.clone();
        store = store.with_gateways_of(&present.store);
        let holder = printable(&present.holder.to_string());
        eprintln!("Extending the login of {holder}. For another, use --profile, or log out first.");
    }
    let present = present.map(|login| login.holder);
    let answer = dialogue::log_in(&store, &options, present.as_ref());
    let answer = answer.map_err(|error| options.explain(error, present.is_some()))?;
    let holder = Holder {
        store: store.s3.clone(),
        person: answer.person,
        role: answer.role,
        label: answer.label,
    };
    let until = match &answer.ticket {
        Some(ticket) => format!("{}; sessions renew by themselves", date(ticket.expires)),
        None => format!(
            "{}; the provider does not renew this login",
            date(answer.session.expires)
        ),
    };
    let rows = [
        ("person", &holder.person),
        ("role", &holder.role),
        ("label", &holder.label),
        ("until", &until),
    ];
    let summary = table(&rows.map(|(key, value)| vec![key.to_owned(), value.clone()]));
    let repeated = options.repeated(&holder);
    let mut login = Login::new(store, holder, repeated, answer.session, answer.ticket);
    login.typed = typed;
    login.check_clock(now()?)?;
    store_login(&file, &login, &options.profile)?;
    let _others_wait = file.lock_config()?;
    profile.bind_to(&login.holder);
    profile.write()?;
    write_line(&format!(
        "You are logged in.\n{summary}\n\nUse it with any AWS client:\n{}",
        next_steps(&options.profile)
    ))
}

/// Runs `strongroom logout`.
pub fn logout(LogoutOptions { profile }: &LogoutOptions) -> Result<()> {
    let file = LoginFile::of(profile, command(profile))?;
    if !file.exists()? {
        return write_line(&format!("the profile {profile} is not logged in"));
    }
    file.lock()?.remove()?;
    write_line(&format!(
        "The login of the profile {profile} is removed. Running programs keep their session until it expires.\n\
         Copies of the login still work. Only an operator can end them, with `strongroom directory sign-out`."
    ))
}

/// Under the lock, so that no renewal of an earlier login overwrites this one, and no other login comes in between.
fn store_login(file: &LoginFile, login: &Login, profile: &str) -> Result<()> {
    let locked = file.lock()?;
    if let Some(present) = file.live(now()?)? {
        ensure!(
            present.holder == login.holder,
            "{}",
            taken(&present, profile)
        );
    }
    locked.write(login)
}

/// Why a profile takes no other login, and what to do.
fn taken(present: &Login, profile: &str) -> String {
    format!(
        "the profile {profile} is logged in as {}, and running jobs may depend on that. {}. To extend this login, run `{}`",
        present.holder,
        way_to_another(profile),
        present.command
    )
}

fn way_to_another(profile: &str) -> String {
    format!(
        "For another store, person, role or label, choose another profile with --profile, or run `strongroom logout \
         --profile {profile}` first"
    )
}

impl Options {
    /// Asks for the role and the label of a live login, and refuses options that name another holder.
    fn extend(&mut self, present: &Login, store: &str) -> Result<()> {
        let Login { holder, typed, .. } = present;
        let (directory, name) = holder.directory_and_name();
        let (user, label) = (self.user.as_deref(), self.label.as_deref());
        let is_same = store == holder.store
            && self.directory.as_deref().is_none_or(|it| it == directory)
            && self.role.as_ref().is_none_or(|it| *it == holder.role)
            && user.is_none_or(|it| is_spelling(it, name, typed.user.as_deref()))
            && label.is_none_or(|it| is_spelling(it, &holder.label, typed.label.as_deref()));
        ensure!(is_same, "{}", taken(present, &self.profile));
        (self.role, self.label) = (Some(holder.role.clone()), Some(holder.label.clone()));
        Ok(())
    }

    /// Adds what was asked for, if no rule fits. The store says no more, because anybody could learn names from that.
    fn explain(&self, error: anyhow::Error, is_extension: bool) -> anyhow::Error {
        let refusal = error.downcast_ref::<S3Refusal>();
        if !refusal.is_some_and(|it| it.has_reason(Reason::NoRuleFits)) {
            return error;
        }
        let named = |kind: &str, name: &Option<String>| match name {
            Some(name) => format!("the {kind} {name}"),
            None => format!("any {kind}"),
        };
        let (role, label) = (named("role", &self.role), named("label", &self.label));
        let advice = if is_extension {
            let another = way_to_another(&self.profile);
            format!(", which are those of your present login. {another}")
        } else if self.role.is_some() || self.label.is_some() {
            ". Check the spelling, or leave out --role and --label".to_owned()
        } else {
            String::new()
        };
        anyhow!(
            "{error:#}\nThe command has asked for {role} and {label}{advice}. An operator can check your groups, the \
             rules and the label of this gateway"
        )
    }

    /// The command that gives the same login again.
    fn repeated(&self, holder: &Holder) -> String {
        let mut line = command(&self.profile);
        for (flag, value) in [
            ("directory", self.directory.as_ref()),
            ("user", self.user.as_ref()),
            ("role", Some(&holder.role)),
            ("label", Some(&holder.label)),
        ] {
            if let Some(value) = value {
                line += &format!(" --{flag} {}", quoted(value));
            }
        }
        line
    }
}

fn command(profile: &str) -> String {
    match profile {
        DEFAULT_PROFILE => "strongroom login".to_owned(),
        other => format!("strongroom login --profile {other}"),
    }
}

fn next_steps(profile: &str) -> String {
    // Clients prefer a key in the variables to the profile.
    let unset = match std::env::var_os("AWS_ACCESS_KEY_ID").is_some_and(|key| !key.is_empty()) {
        true => "  unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_SESSION_TOKEN\n",
        false => "",
    };
    format!("{unset}  export AWS_PROFILE={profile}\n  aws s3 ls")
}

/// It names a file, and stands in a command line that shells read.
fn profile_name(text: &str) -> Result<String, String> {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    let begins_well = text.starts_with(|letter: char| letter.is_ascii_alphanumeric());
    match begins_well && text.len() <= MAX_PROFILE_NAME && text.chars().all(is_allowed) {
        true => Ok(text.to_owned()),
        false => Err(format!(
            "use at most {MAX_PROFILE_NAME} letters, digits and -_. and begin with a letter or a digit"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::login::state::tests::login;
    use clap::Parser;

    #[derive(Parser)]
    struct CommandLine {
        #[command(flatten)]
        options: Options,
    }

    fn read(words: &[&str]) -> Option<Options> {
        let read = CommandLine::try_parse_from(["login"].iter().chain(words));
        read.ok().map(|line| line.options)
    }

    /// A profile's name stays in its folder, and no flag is accepted that would be ignored.
    #[test]
    fn command_lines_are_read() {
        for (words, good) in [
            (&["--credential-process", "--profile", "a.b-c"][..], true),
            (&["--credential-process", "--role", "analyst"], false),
            (&["--credential-process", "--expect", "0f"], true),
            (&["--expect", "0f"], false),
            (&["--expect", "0f", "--role", "analyst"], false),
            (&["--password-stdin"], false),
            (&["--password", "hunter2"], false),
            (&["--profile", "../config"], false),
            (&["--profile", "a b"], false),
            (&["--profile", ""], false),
        ] {
            assert_eq!(read(words).is_some(), good, "{words:?}");
        }
    }

    /// A job whose login has ended names the command that gives it the same role and label.
    #[test]
    fn the_command_is_remembered() {
        let chosen = read(&["--user", "ann", "--profile", "s"]).unwrap();
        let expected =
            "strongroom login --profile s --user ann --role analyst --label 'SECRET REL DEU'";
        assert_eq!(chosen.repeated(&login("a", 0, 0).holder), expected);
    }

    /// Another holder is refused from the command line alone, so before the password.
    #[test]
    fn a_second_login_asks_for_the_same_role_and_label() {
        let mut present = login("a", 0, 0);
        present.typed = Spellings {
            user: Some("alias".to_owned()),
            label: Some("S REL DEU".to_owned()),
        };
        let Login { holder, .. } = &present;
        for (words, is_same) in [
            (&[][..], true),
            (&["--directory", "corp", "--role", "analyst"], true),
            (&["--user", "Ann", "--label", "secret  rel deu"], true),
            (&["--user", "alias", "--label", "S REL DEU"], true),
            (&["--directory", "other"], false),
            (&["--user", "bob"], false),
            (&["--role", "staff"], false),
            (&["--label", "SECRET"], false),
        ] {
            let mut options = read(words).unwrap();
            let extended = options.extend(&present, &holder.store);
            assert_eq!(extended.is_ok(), is_same, "{words:?}");
            if let Err(error) = extended {
                assert!(error.to_string().contains("logout --profile strongroom"));
            } else {
                assert_eq!(options.role.as_ref(), Some(&holder.role));
                assert_eq!(options.label.as_ref(), Some(&holder.label));
            }
        }
        assert!(read(&[]).unwrap().extend(&present, "https://b").is_err());
    }

    #[test]
    fn a_refusal_for_want_of_a_rule_says_what_was_asked_for() {
        let both = ["--role", "r", "--label", "L"];
        for (words, is_extension, expected) in [
            (&[][..], false, "for any role and any label. An operator"),
            (&both[2..], false, "any role and the label L. Check the"),
            (
                &both[..],
                true,
                "the role r and the label L, which are those",
            ),
        ] {
            let options = read(words).unwrap();
            let mut answer = s3_endpoint::S3Answer {
                headers: Default::default(),
                body: "<Message>other words</Message>".into(),
            };
            answer
                .headers
                .insert(Reason::HEADER, "NoRuleFits".parse().unwrap());
            let refusal = S3Refusal::new(403_u16.try_into().unwrap(), answer);
            let error = anyhow!(refusal).context("logging in");
            let text = options.explain(error, is_extension).to_string();
            assert!(text.contains(expected), "{text}");
            assert_eq!(text.contains("strongroom logout"), is_extension, "{text}");
            let other = options.explain(anyhow!("down"), is_extension);
            assert_eq!(other.to_string(), "down");
        }
    }

    /// Another holder replaces only a login that has ended, and has another fingerprint.
    /// Method: each field of the holder differs in turn.
    #[test]
    fn a_live_login_keeps_its_holder() {
        let home = tempfile::tempdir().unwrap();
        let file = LoginFile::in_folder(home.path().to_owned(), "p", String::new());
        let (ended, live) = (login("ended", 0, 0), login("live", now().unwrap().0, 0));
        let mut others = [(); 4].map(|()| live.clone());
        others[0].holder.store.push('2');
        others[1].holder.person.push('2');
        others[2].holder.role.push('2');
        others[3].holder.label.push('2');
        for other in others {
            assert_ne!(other.holder.fingerprint(), live.holder.fingerprint());
            for (present, is_replaced) in [(&live, false), (&ended, true)] {
                file.lock().unwrap().write(present).unwrap();
                store_login(&file, present, "p").unwrap();
                assert_eq!(store_login(&file, &other, "p").is_ok(), is_replaced);
                assert_eq!(file.read().unwrap().holder == other.holder, is_replaced);
            }
        }
    }
}
