//! What a login keeps, and when it is renewed. This module does no I/O, and reads no clock.
//!
//! All processes of a person decide from the same stored state. So together they ask the store at most once in a pause,
//! however many they are.

use super::holder::{Holder, Spellings};
use anyhow::{Result, ensure};
use messages::accounts::AccessKeySecret;
use messages::metadata::WallTime;
use s3_endpoint::LoginStore;
use serde::{Deserialize, Serialize};

/// With less than 15 minutes left, botocore starts the program again for each request. It then has to get a new session.
const SDK_MARGIN_MS: u64 = 16 * 60_000;
/// A session that is not so much longer than that margin would be renewed all the time.
const MIN_USE_MS: u64 = 60_000;
/// A client needs so long to use credentials. botocore fails on those that have expired on their way.
const HANDOVER_MS: u64 = 1000;
/// The pause between two attempts is a sixteenth of a session, within these bounds.
const MIN_PAUSE_MS: u64 = 1000;
const MAX_PAUSE_MS: u64 = 10_000;

/// The content of a login's file. Hosts with different builds share it, so fields are only added.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Login {
    pub(super) store: LoginStore,
    pub(super) holder: Holder,
    #[serde(default)]
    pub(super) typed: Spellings,
    /// The command that gives the same login again.
    pub(super) command: String,
    pub(super) session: Session,
    /// `None`: it cannot be renewed.
    pub(super) ticket: Option<Ticket>,
    /// When the last attempt to renew began or ended.
    pub(super) asked: WallTime,
    /// Why that attempt has failed.
    pub(super) failure: Option<String>,
    /// Why the store has refused that attempt. It may have refused only one host, so the session is given until it
    /// expires. Gateways refuse a session that was revoked.
    pub(super) refusal: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Session {
    pub(super) key: String,
    pub(super) secret: AccessKeySecret,
    pub(super) token: AccessKeySecret,
    pub(super) received: WallTime,
    pub(super) expires: WallTime,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Ticket {
    pub(super) text: AccessKeySecret,
    pub(super) expires: WallTime,
}

/// How an attempt to renew has ended.
pub(super) enum Outcome {
    Renewed(Session, Option<Ticket>),
    /// The answer is not known. The login is still good.
    Failed(String),
    Refused(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Use,
    Renew,
    /// The session has expired, and the store was asked a moment ago.
    Wait,
    /// The person has to log in again.
    Ended,
}

impl Login {
    pub(super) fn new(
        store: LoginStore,
        holder: Holder,
        command: String,
        session: Session,
        ticket: Option<Ticket>,
    ) -> Self {
        Self {
            store,
            holder,
            typed: Spellings::default(),
            command,
            asked: session.received,
            session,
            ticket,
            failure: None,
            refusal: None,
        }
    }

    pub(super) fn step(&self, now: WallTime) -> Step {
        let is_usable = self.is_usable(now);
        if is_usable && now.0 + self.session.margin_ms() < self.session.expires.0 {
            return Step::Use;
        }
        let pause = (self.session.life_ms() / 16).clamp(MIN_PAUSE_MS, MAX_PAUSE_MS);
        // A host whose clock is far ahead must not pause the others for long.
        let is_paused = now.0.abs_diff(self.asked.0) < pause;
        match self.has_ticket(now) {
            true if !is_paused => Step::Renew,
            _ if is_usable => Step::Use,
            true if self.refusal.is_none() => Step::Wait,
            _ => Step::Ended,
        }
    }

    pub(super) fn is_usable(&self, now: WallTime) -> bool {
        now.0 + HANDOVER_MS < self.session.expires.0
    }

    /// Whether jobs may be running on it.
    pub(super) fn is_live(&self, now: WallTime) -> bool {
        self.is_usable(now) || (self.has_ticket(now) && self.refusal.is_none())
    }

    fn has_ticket(&self, now: WallTime) -> bool {
        self.ticket.as_ref().is_some_and(|it| now < it.expires)
    }

    /// For a session that has just arrived.
    pub(super) fn check_clock(&self, now: WallTime) -> Result<()> {
        ensure!(
            self.is_usable(now),
            "the new session has expired already; check the clock of this host"
        );
        Ok(())
    }

    /// Other processes then wait for this attempt, and do not fail on an earlier refusal.
    pub(super) fn begin_attempt(&mut self, now: WallTime) {
        (self.asked, self.refusal) = (now, None);
    }

    /// A refusal keeps the ticket. One gateway, or a trust policy that is being edited, must not end a job's login for good.
    pub(super) fn note(&mut self, outcome: Outcome, now: WallTime) {
        self.asked = now;
        match outcome {
            Outcome::Renewed(session, ticket) => {
                (self.session, self.ticket) = (session, ticket);
                self.failure = self.check_clock(now).err().map(|error| error.to_string());
            }
            Outcome::Failed(reason) => self.failure = Some(reason),
            Outcome::Refused(reason) => self.refusal = Some(reason),
        }
    }
}

impl Session {
    fn life_ms(&self) -> u64 {
        self.expires.0.saturating_sub(self.received.0)
    }

    /// How long before its end it is renewed. Half of its life leaves time for an outage.
    fn margin_ms(&self) -> u64 {
        let life = self.life_ms();
        match life >= SDK_MARGIN_MS + MIN_USE_MS {
            true => SDK_MARGIN_MS.max(life / 2),
            false => life / 2,
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    const MINUTE: u64 = 60_000;
    const HOUR: u64 = 60 * MINUTE;

    pub(in crate::login) fn session(key: &str, received: u64, life: u64) -> Session {
        Session {
            key: key.to_owned(),
            secret: AccessKeySecret::new("secret".to_owned()),
            token: AccessKeySecret::new("token".to_owned()),
            received: WallTime(received),
            expires: WallTime(received + life),
        }
    }

    /// Its ticket lasts for a day, and has the text of its key.
    pub(in crate::login) fn login(key: &str, received: u64, life: u64) -> Login {
        let store = LoginStore {
            s3: "https://store.test".to_owned(),
            sts: "https://store.test".to_owned(),
            region: "r".to_owned(),
            ca: None,
        };
        let ticket = Ticket {
            text: AccessKeySecret::new(key.to_owned()),
            expires: WallTime(received + 24 * HOUR),
        };
        let (command, session) = ("strongroom login".to_owned(), session(key, received, life));
        let holder = Holder {
            store: store.s3.clone(),
            person: "corp:ann".to_owned(),
            role: "analyst".to_owned(),
            label: "SECRET REL DEU".to_owned(),
        };
        Login::new(store, holder, command, session, Some(ticket))
    }

    /// A session is renewed after half of its life, or before botocore begins to ask at each request.
    #[test]
    fn sessions_are_renewed_in_time() {
        for (life, due) in [
            (5000, 2500),
            (15 * MINUTE, 15 * MINUTE / 2),
            (20 * MINUTE, 4 * MINUTE),
            (HOUR, HOUR / 2),
            (12 * HOUR, 6 * HOUR),
        ] {
            let steps = [due - 1, due, life].map(|now| login("a", 0, life).step(WallTime(now)));
            assert_eq!(steps, [Step::Use, Step::Renew, Step::Renew], "{life}");
        }
    }

    /// An outage ends no session early, and gets one attempt in ten seconds.
    /// Method: a process asks each second for two hours, and every attempt fails.
    #[test]
    fn an_outage_is_not_hammered() {
        let (mut login, mut attempts) = (login("a", 0, HOUR), 0);
        for now in (0..2 * HOUR).step_by(1000).map(WallTime) {
            if login.step(now) == Step::Renew {
                login.note(Outcome::Failed("down".to_owned()), now);
                attempts += 1;
            }
            let is_left = now.0 + HANDOVER_MS < HOUR;
            let expected = if is_left { Step::Use } else { Step::Wait };
            assert_eq!(login.step(now), expected, "{now:?}");
        }
        assert_eq!(attempts, 90 * 6);
        login.asked = WallTime(20 * HOUR);
        assert_eq!(login.step(WallTime(2 * HOUR)), Step::Renew);
    }

    #[test]
    fn a_refusal_ends_a_login_only_with_its_session() {
        let (mut login, at) = (login("a", 0, HOUR), |minutes: u64| {
            WallTime(minutes * MINUTE)
        });
        login.note(Outcome::Refused("no".to_owned()), at(40));
        assert_eq!(login.step(at(40)), Step::Use);
        assert_eq!(login.step(at(41)), Step::Renew);
        assert!(login.is_live(at(59)) && !login.is_live(at(60)));
        login.note(Outcome::Refused("no".to_owned()), at(60));
        assert_eq!(login.step(at(60)), Step::Ended);
        assert_eq!(login.step(at(61)), Step::Renew);
        login.begin_attempt(at(61));
        assert_eq!(login.step(at(61)), Step::Wait);
        assert!(login.is_live(at(61)));
        login.note(Outcome::Renewed(session("b", at(62).0, HOUR), None), at(62));
        assert_eq!(login.step(at(62)), Step::Use);
    }

    #[test]
    fn the_last_session_outlasts_its_ticket() {
        let mut login = login("a", 0, HOUR);
        login.session = session("b", 23 * HOUR + 30 * MINUTE, HOUR);
        assert_eq!(login.step(WallTime(24 * HOUR + 29 * MINUTE)), Step::Use);
        assert_eq!(login.step(WallTime(24 * HOUR + 30 * MINUTE)), Step::Ended);
    }
}
