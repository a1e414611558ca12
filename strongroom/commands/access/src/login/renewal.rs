//! `strongroom login --credential-process`: what AWS clients run, thousands at once. It never asks the person.
//!
//! A fresh session costs one read of a file. One process renews a session that is due, and the others use the old
//! session meanwhile. They wait only if it has expired. A ticket may work only once, so it is read under the lock, and its
//! successor is stored before the lock is released.

use super::file::LoginFile;
use super::state::{Login, Outcome, Step, Ticket};
use super::sts;
use anyhow::{Result, bail, ensure};
use host::date::now;
use host::stdout::write_exact;
use messages::trail::shown_time;
use s3_endpoint::LoginStore;
use serde_json::json;
use std::time::{Duration, Instant};
use types::reason::Reason;

/// How long an expired session is tried to be renewed. With the last attempt, this stays below the minute that the Go
/// SDK and our own commands give a program.
const PATIENCE: Duration = Duration::from_secs(30);
const FIRST_POLL_MS: u32 = 25;
const MAX_POLL_MS: u32 = 500;

/// Asks a store to renew a login.
type Renew<'a> = &'a dyn Fn(&LoginStore, &Ticket) -> Outcome;

/// `expected` is the fingerprint of the holder that the client began with.
pub(super) fn print_credentials(file: &LoginFile, expected: Option<&str>) -> Result<()> {
    let Login {
        holder, session, ..
    } = usable_login(file, &sts::renew, PATIENCE)?;
    ensure!(
        expected.is_none_or(|expected| expected == holder.fingerprint()),
        "this program began with another login: the profile is now logged in as {holder}. Log out and restore the earlier \
         login, or start the program again"
    );
    let printed = json!({
        "Version": 1,
        "AccessKeyId": session.key,
        "SecretAccessKey": session.secret,
        "SessionToken": session.token,
        "Expiration": shown_time(session.expires),
    });
    write_exact(&printed.to_string())
}

fn usable_login(file: &LoginFile, renew: Renew<'_>, patience: Duration) -> Result<Login> {
    let (began, mut poll_ms) = (Instant::now(), FIRST_POLL_MS);
    loop {
        let mut login = file.read()?;
        if login.step(now()?) == Step::Renew {
            match renew_alone(file, renew) {
                Ok(newer) => login = newer.unwrap_or(login),
                Err(error) if login.is_usable(now()?) => warn(&format!("{error:#}")),
                Err(error) => return Err(error.context("renewing the login")),
            }
        }
        let (at, command) = (now()?, &login.command);
        if login.is_usable(at) {
            return Ok(login);
        }
        if login.step(at) == Step::Ended {
            let reason = login.refusal.as_deref().unwrap_or("it has expired");
            bail!("your login is no longer valid: {reason}\nTo log in again, run `{command}`");
        }
        ensure!(
            began.elapsed() < patience,
            "the session has expired, and was not renewed: {}. The login is still good; try again later {}",
            (login.failure.as_deref()).unwrap_or("another process is renewing it"),
            Reason::RenewalLate.tag()
        );
        // The ranks of a job begin together, and should not read together.
        let jitter_ms = std::process::id() % poll_ms;
        std::thread::sleep(Duration::from_millis((poll_ms + jitter_ms).into()));
        poll_ms = (2 * poll_ms).min(MAX_POLL_MS);
    }
}

/// The login after one attempt, or after that of another process. `None`: another process is at work.
fn renew_alone(file: &LoginFile, renew: Renew<'_>) -> Result<Option<Login>> {
    let Some(locked) = file.try_lock()? else {
        return Ok(None);
    };
    let (mut login, began) = (file.read()?, now()?);
    let (Step::Renew, Some(ticket)) = (login.step(began), login.ticket.clone()) else {
        return Ok(Some(login));
    };
    // The others then leave the lock alone. And a full or read-only home fails here, before it costs the ticket.
    login.begin_attempt(began);
    locked.write(&login)?;
    let outcome = renew(&login.store, &ticket);
    match &outcome {
        Outcome::Failed(reason) => warn(reason),
        Outcome::Refused(reason) if login.is_usable(began) => eprintln!(
            "strongroom: the store has refused to renew the login, whose session ends at {}: {reason}",
            shown_time(login.session.expires)
        ),
        Outcome::Refused(_) | Outcome::Renewed(..) => {}
    }
    login.note(outcome, now()?);
    if let Err(error) = locked.write(&login) {
        eprintln!("strongroom: the renewal of the login was not stored: {error:#}");
    }
    Ok(Some(login))
}

fn warn(reason: &str) {
    eprintln!("strongroom: the login was not renewed yet: {reason}");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::login::state::tests::login;
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::thread;
    use tempfile::TempDir;

    const MINUTE: u64 = 60_000;

    /// A login whose session of an hour began so many minutes ago.
    fn stored(age: u64) -> (TempDir, LoginFile) {
        let home = tempfile::tempdir().unwrap();
        let file = LoginFile::in_folder(home.path().to_owned(), "p", String::new());
        let old = login("old", now().unwrap().0 - age * MINUTE, 60 * MINUTE);
        file.lock().unwrap().write(&old).unwrap();
        (home, file)
    }

    fn renewed() -> Outcome {
        let new = login("new", now().unwrap().0, 60 * MINUTE);
        Outcome::Renewed(new.session, new.ticket)
    }

    fn key(file: &LoginFile, renew: Renew<'_>) -> Result<String> {
        Ok(usable_login(file, renew, Duration::ZERO)?.session.key)
    }

    /// A ticket is used once, however many ask at the same moment, and all get the new session.
    /// Method: threads with their own descriptors of the lock, and an expired session.
    #[test]
    fn one_of_many_renews() {
        let ((_home, file), asked) = (stored(90), AtomicU32::new(0));
        let renew = |_: &LoginStore, ticket: &Ticket| {
            assert_eq!(ticket.text.expose(), "old");
            asked.fetch_add(1, Ordering::SeqCst);
            renewed()
        };
        thread::scope(|scope| {
            for _ in 0..32 {
                scope.spawn(|| {
                    let session = usable_login(&file, &renew, PATIENCE).unwrap().session;
                    assert_eq!(session.key, "new");
                });
            }
        });
        assert_eq!(asked.load(Ordering::SeqCst), 1);
        assert_eq!(file.read().unwrap().ticket.unwrap().text.expose(), "new");
    }

    /// Nobody waits for the lock or the store while the session is valid.
    #[test]
    fn a_valid_session_needs_no_lock() {
        for age in [1, 45] {
            let (_home, file) = stored(age);
            let _held = file.lock().unwrap();
            assert_eq!(key(&file, &|_, _| unreachable!()).unwrap(), "old");
        }
    }

    #[test]
    fn an_outage_costs_neither_the_session_nor_the_login() {
        let (_home, file) = stored(45);
        let down = |_: &LoginStore, _: &Ticket| Outcome::Failed("down".to_owned());
        assert_eq!(key(&file, &down).unwrap(), "old");
        assert_eq!(key(&file, &|_, _| unreachable!()).unwrap(), "old");

        let (_home, file) = stored(90);
        let error = key(&file, &down).unwrap_err().to_string();
        assert!(error.contains("down. The login is still good"), "{error}");
        assert!(error.ends_with("[RenewalLate]"), "{error}");
        assert_eq!(file.read().unwrap().ticket.unwrap().text.expose(), "old");
    }

    /// The store may have refused only one host of a job.
    #[test]
    fn a_refusal_costs_nobody_a_valid_session() {
        let (_home, file) = stored(45);
        let refused = |_: &LoginStore, _: &Ticket| Outcome::Refused("not from there".to_owned());
        assert_eq!(key(&file, &refused).unwrap(), "old");
        assert_eq!(key(&file, &|_, _| unreachable!()).unwrap(), "old");
    }

    #[test]
    fn a_refusal_names_the_command_and_a_new_login_ends_it() {
        let (_home, file) = stored(90);
        let error = key(&file, &|_, _| Outcome::Refused("left".to_owned()));
        let error = error.unwrap_err().to_string();
        assert!(error.contains("valid: left\n"), "{error}");
        assert!(error.ends_with("run `strongroom login`"), "{error}");
        assert!(key(&file, &|_, _| unreachable!()).is_err());

        let again = login("again", now().unwrap().0, 60 * MINUTE);
        file.lock().unwrap().write(&again).unwrap();
        assert_eq!(key(&file, &|_, _| unreachable!()).unwrap(), "again");
    }

    /// The ticket is not spent if its successor could not be stored.
    /// Method: a folder stands where the new file is written.
    #[test]
    fn a_home_that_takes_no_write_keeps_its_ticket() {
        let (home, file) = stored(45);
        std::fs::create_dir(home.path().join("p.new")).unwrap();
        assert_eq!(key(&file, &|_, _| unreachable!()).unwrap(), "old");
    }
}
