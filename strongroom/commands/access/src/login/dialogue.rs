//! Asks a person for their password, or waits until they have confirmed a code in a browser (RFC 8628).

use super::Options;
use super::holder::Holder;
use super::sts::{self, Answer, Field, Offer};
use anyhow::{Context, Result, anyhow, bail, ensure};
use host::stdout::write_line;
use host::terminal::printable;
use host::typed_secret;
use messages::sign_in::LoginMethod;
use s3_endpoint::{LoginStore, is_bad_certificate};
use std::io::{self, BufRead, IsTerminal, Write};
use std::time::{Duration, Instant};
use types::spelling::composed;
use zeroize::Zeroizing;

const MAX_LINE_BYTES: usize = 4096;
/// What RFC 8628 adds to the pause for each `slow_down`.
const SLOWER: Duration = Duration::from_secs(5);
/// While the store does not answer, the pause doubles up to this.
const MAX_OUTAGE_PAUSE: Duration = Duration::from_secs(30);

/// `present` holds the login that this one extends. Their name is not asked for again.
pub(super) fn log_in(
    store: &LoginStore,
    options: &Options,
    present: Option<&Holder>,
) -> Result<Answer> {
    let offers = sts::offers(store).map_err(|error| match is_bad_certificate(&error) {
        true => anyhow!(
            "{error:#}\nSet AWS_CA_BUNDLE to the file with the store's authority, and use an address that the store's \
             certificate has. Your operator knows both"
        ),
        false => error.context(format!("asking {} for its directories", store.sts)),
    })?;
    let Offer { name, method } = choose(offers, options.directory.as_deref())?;
    let label = options.label.as_deref().map(composed);
    let wanted = [
        ("Directory", Some(name.as_str())),
        ("RoleName", options.role.as_deref()),
        ("Label", label.as_deref()),
    ];
    let answer = match method {
        LoginMethod::Password => {
            let known = present.map(Holder::directory_and_name);
            let known = known.filter(|(directory, _)| *directory == name);
            let user = options.user.as_deref().or(known.map(|(_, user)| user));
            with_password(store, &name, user, options.password_stdin, &wanted)
        }
        LoginMethod::Device => {
            ensure!(
                options.user.is_none(),
                "{name} takes no name or password here, since you sign in with a browser; leave out --user and \
                 --password-stdin"
            );
            with_browser(store, &name, &wanted)
        }
    };
    answer.with_context(|| format!("logging in with {name}"))
}

/// A password goes only to a directory that the person has chosen, or to the only one.
fn choose(mut offers: Vec<Offer>, named: Option<&str>) -> Result<Offer> {
    ensure!(
        !offers.is_empty(),
        "this store has no directory that people can log in with; ask an operator"
    );
    let all = Vec::from_iter(offers.iter().map(|offer| offer.name.as_str())).join(", ");
    if let Some(name) = named {
        let found = offers.into_iter().find(|offer| offer.name == name);
        return found
            .with_context(|| format!("there is no directory {name} to log in with, only {all}"));
    }
    ensure!(
        offers.len() == 1,
        "this store has several directories; choose one with --directory: {all}"
    );
    Ok(offers.remove(0))
}

/// Tries once, because directories lock an account after some wrong passwords.
fn with_password(
    store: &LoginStore,
    directory: &str,
    user: Option<&str>,
    password_stdin: bool,
    wanted: &[Field<'_>],
) -> Result<Answer> {
    let is_terminal = io::stdin().is_terminal();
    ensure!(
        is_terminal || password_stdin,
        "there is no terminal to ask for your password; give it with --user NAME --password-stdin"
    );
    let user = match user {
        Some(user) => user.to_owned(),
        None => {
            write!(io::stderr(), "Your name in {}: ", printable(directory))?;
            first_line(io::stdin().lock())?.trim().to_owned()
        }
    };
    ensure!(!user.is_empty(), "your name is empty");
    let password = match is_terminal {
        true => {
            let prompt = prompt(store, directory, &user);
            typed_secret::read_line(&prompt)?.unwrap_or_default()
        }
        false => first_line(io::stdin().lock())?,
    };
    ensure!(!password.is_empty(), "the password is empty");
    let mut fields = wanted.to_vec();
    fields.push(("LDAPUsername", Some(user.as_str())));
    fields.push(("LDAPPassword", Some(password.as_str())));
    sts::login(store, &fields)
}

/// Names the addresses that get the password, which need not be those of S3.
fn prompt(store: &LoginStore, directory: &str, user: &str) -> String {
    let text = format!("Password of {user} in {directory}, for {}: ", store.sts);
    printable(&text)
}

/// Without its line end, and without the byte order mark of a file.
fn first_line(input: impl BufRead) -> Result<Zeroizing<String>> {
    let mut line = Zeroizing::new(String::new());
    let read = input.take(MAX_LINE_BYTES as u64 + 1).read_line(&mut line);
    ensure!(
        read.context("reading standard input")? <= MAX_LINE_BYTES,
        "the line on standard input has more than {MAX_LINE_BYTES} bytes"
    );
    let text = line.trim_start_matches('\u{feff}');
    Ok(text.trim_end_matches(['\r', '\n']).to_owned().into())
}

fn with_browser(store: &LoginStore, directory: &str, wanted: &[Field<'_>]) -> Result<Answer> {
    let device = sts::begin_login(store, directory)?;
    let (address, code) = (printable(&device.address), printable(&device.user_code));
    let mut text = format!("In a browser on any device, open {address}\nand enter the code {code}");
    if let Some(complete) = &device.complete_address {
        text += &format!("\nThis address has the code: {}", printable(complete));
    }
    write_line(&format!("{text}\n"))?;
    let mut fields = wanted.to_vec();
    fields.push(("DeviceCode", Some(device.device_code.expose())));
    let seconds = |count: u32| Duration::from_secs(count.into());
    let (began, life) = (Instant::now(), seconds(device.expires_in_seconds));
    let mut pace = Pace::new(seconds(device.interval_seconds.max(1)));
    loop {
        std::thread::sleep(pace.pause.min(life.saturating_sub(began.elapsed())));
        if began.elapsed() >= life {
            bail!("the code was not confirmed in time; run the command again");
        }
        let error = match sts::login(store, &fields) {
            Ok(answer) => return Ok(answer),
            Err(error) => error,
        };
        match pace.note(sts::code(&error)) {
            Polled::Pending => {}
            Polled::Outage => eprintln!("strongroom: trying again: {error:#}"),
            Polled::Refused => return Err(error),
        }
    }
}

/// How often a code is tried.
struct Pace {
    /// What the provider has asked for.
    interval: Duration,
    pause: Duration,
}

#[derive(Debug, PartialEq, Eq)]
enum Polled {
    Pending,
    Outage,
    Refused,
}

impl Pace {
    fn new(interval: Duration) -> Self {
        let pause = interval;
        Self { interval, pause }
    }

    fn note(&mut self, code: &str) -> Polled {
        match code {
            "AuthorizationPending" => {}
            "SlowDown" => self.interval += SLOWER,
            _ if sts::is_final(code) => return Polled::Refused,
            _ => {
                self.pause = (2 * self.pause).min(MAX_OUTAGE_PAUSE).max(self.interval);
                return Polled::Outage;
            }
        }
        self.pause = self.interval;
        Polled::Pending
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_directory_is_guessed() {
        let chosen = |names: &[&str], named: Option<&str>| {
            let offers = names.iter().map(|name| Offer {
                name: (*name).to_owned(),
                method: LoginMethod::Password,
            });
            choose(offers.collect(), named).map_or_else(|error| error.to_string(), |it| it.name)
        };
        assert_eq!(chosen(&["a"], None), "a");
        assert_eq!(chosen(&["a", "b"], Some("b")), "b");
        assert!(chosen(&["a", "b"], None).ends_with("--directory: a, b"));
        assert!(chosen(&["a"], Some("b")).ends_with("only a"));
        assert!(chosen(&[], None).ends_with("ask an operator"));
    }

    #[test]
    fn the_prompt_names_who_gets_the_password() {
        let mut store = crate::login::state::tests::login("a", 0, 0).store;
        store.sts = "https://sts.test".to_owned();
        assert!(prompt(&store, "corp", "ann").ends_with("for https://sts.test: "));
    }

    #[test]
    fn a_password_keeps_its_blanks() {
        for input in [" a b ", " a b \nmore", "\u{feff} a b \r\n"] {
            assert_eq!(first_line(input.as_bytes()).unwrap().as_str(), " a b ");
        }
        assert!(first_line(io::BufReader::new(io::repeat(b'a'))).is_err());
    }

    /// `SlowDown` holds for all later attempts, and an outage only while it lasts.
    #[test]
    fn polling_follows_rfc_8628() {
        let mut pace = Pace::new(Duration::from_secs(5));
        for (code, polled, seconds) in [
            ("AuthorizationPending", Polled::Pending, 5),
            ("SlowDown", Polled::Pending, 10),
            ("", Polled::Outage, 20),
            ("IDPCommunicationError", Polled::Outage, 30),
            ("AuthorizationPending", Polled::Pending, 10),
            ("ExpiredTokenException", Polled::Refused, 10),
        ] {
            assert_eq!(pace.note(code), polled, "{code}");
            assert_eq!(pace.pause.as_secs(), seconds, "{code}");
        }
    }
}
