//! People and their groups in LDAP and Active Directory.
//!
//! ```text
//! TLS --> bind as the reader --> find the account --> [bind as the person, then as the reader] --> find the groups
//! ```
//!
//! Each question has a connection of its own, which ends with it. Nothing is cached, and no task is started.
//!
//! Invariants: no password travels without TLS, and none is empty. A password that a replica has refused, or has left
//! unanswered, goes to no other replica, since each attempt counts towards a lockout. The list of groups is complete,
//! or the answer is [not known](IdentityError::Unreachable).

mod account;
mod connection;
mod dn;
mod entry;
mod failure;
mod groups;
mod settings;
mod transport;

#[cfg(test)]
mod tests;

pub use dn::normal_dn;

use crate::error::{DEADLINE, IdentityError, SettingsError};
use crate::person::Person;
use account::{Account, is_name};
use connection::Connection;
use dn::Dn;
use failure::Failure;
use messages::directories::{DirectorySecrets, LdapFlavour, LdapSettings};
use messages::sign_in::SignInRefusal;
use serde_json::Map;
use settings::{Replica, Settings};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout_at};

/// Most questions at once.
const MAX_QUESTIONS: usize = 16;
/// Most of them with a password. Anybody can send passwords, so the other places are kept for renewals.
const MAX_PASSWORD_QUESTIONS: usize = 12;
/// How long a question waits for its turn. The rest of [`DEADLINE`] is for the servers.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a replica may take for one request, while there is another replica to ask.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_PASSWORD_BYTES: usize = 1024;

const REFUSED: IdentityError = IdentityError::Refused(SignInRefusal::WrongPassword);

/// The replicas of one directory.
pub struct LdapDirectory {
    settings: Settings,
    /// The index of the replica that is asked first.
    preferred: AtomicUsize,
    questions: Semaphore,
    password_questions: Semaphore,
}

impl LdapDirectory {
    /// Checks the settings. It sends nothing.
    ///
    /// # Errors
    /// When they cannot work.
    pub fn new(settings: &LdapSettings, secrets: &DirectorySecrets) -> Result<Self, SettingsError> {
        Ok(Self {
            settings: Settings::parse(settings, secrets).map_err(SettingsError)?,
            preferred: AtomicUsize::new(0),
            questions: Semaphore::new(MAX_QUESTIONS),
            password_questions: Semaphore::new(MAX_PASSWORD_QUESTIONS),
        })
    }

    /// Describes the person who has this name and this password.
    ///
    /// # Errors
    /// The same refusal for an unknown or ambiguous name, a wrong password and a closed account.
    pub async fn authenticate(&self, name: &str, password: &str) -> Result<Person, IdentityError> {
        if !is_name(name) || !is_password(password) {
            return Err(REFUSED);
        }
        let began = Instant::now();
        let _turn = wait_for_turn(&self.password_questions, began).await?;
        let password = Some(password);
        self.ask(began, &WhoIs { name, password }).await
    }

    /// Describes a person without their password, for a renewal or an operator.
    ///
    /// # Errors
    /// As [`authenticate`](Self::authenticate). A lockout after wrong passwords does not close an account.
    pub async fn look_up(&self, name: &str) -> Result<Person, IdentityError> {
        if !is_name(name) {
            return Err(REFUSED);
        }
        let password = None;
        self.ask(Instant::now(), &WhoIs { name, password }).await
    }

    /// Checks that a replica accepts the reader, and shows both bases. Returns those of these normal DNs that are no
    /// group of anybody, because they do not exist or, in Active Directory, are no security group.
    ///
    /// # Errors
    /// Why each replica has failed.
    pub async fn probe(&self, groups: &[String]) -> Result<Vec<String>, IdentityError> {
        let groups = groups.iter().filter_map(|dn| Dn::parse(dn)).collect();
        self.ask(Instant::now(), &EntriesExist { groups }).await
    }

    /// Whether a group with this DN could be among a person's groups.
    pub fn can_find_group(&self, normal_dn: &str) -> bool {
        let base = &self.settings.groups_base;
        Dn::parse(normal_dn).is_some_and(|group| match self.settings.flavour {
            LdapFlavour::Standard => group.is_within(base),
            // A child domain is below the base, but has other servers.
            LdapFlavour::ActiveDirectory => {
                group.is_within(base) && group.domain() == base.domain()
            }
        })
    }

    /// Asks one replica after the other, until one answers.
    async fn ask<Q: Question>(
        &self,
        began: Instant,
        question: &Q,
    ) -> Result<Q::Answer, IdentityError> {
        let _turn = wait_for_turn(&self.questions, began).await?;
        let (replicas, deadline) = (&self.settings.replicas, began + DEADLINE);
        let first = self.preferred.load(Ordering::Relaxed);
        let mut reasons = Vec::new();
        for tried in 0..replicas.len() {
            let index = (first + tried) % replicas.len();
            let is_last = tried + 1 == replicas.len();
            let patience = if is_last { DEADLINE } else { REQUEST_TIMEOUT };
            let replica = &replicas[index];
            let answer = self.ask_replica(replica, patience, deadline, question);
            let failure = match answer.await {
                Ok(answer) => {
                    self.preferred.store(index, Ordering::Relaxed);
                    return answer.ok_or(REFUSED);
                }
                Err(failure) => failure,
            };
            // Even if this question runs out of time, the next one begins elsewhere.
            let (next, order) = ((index + 1) % replicas.len(), Ordering::Relaxed);
            let _ = self.preferred.compare_exchange(index, next, order, order);
            reasons.push(format!("{}: {}", replica.address, failure.reason));
            if !failure.may_fail_over || Instant::now() >= deadline {
                break;
            }
        }
        Err(IdentityError::Unreachable(reasons.join("; ")))
    }

    async fn ask_replica<Q: Question>(
        &self,
        replica: &Replica,
        patience: Duration,
        deadline: Instant,
        question: &Q,
    ) -> Result<Option<Q::Answer>, Failure> {
        let settings = &self.settings;
        let mut connection = Connection::open(replica, &settings.tls, patience, deadline).await?;
        bind_reader(&mut connection, settings).await?;
        let answer = question.put(&mut connection, settings).await?;
        connection.close().await;
        Ok(answer)
    }
}

/// What a replica is asked, once the reader is bound.
trait Question: Sync {
    type Answer: Send;

    /// `None` is a refusal.
    fn put(
        &self,
        connection: &mut Connection,
        settings: &Settings,
    ) -> impl Future<Output = Result<Option<Self::Answer>, Failure>> + Send;
}

struct WhoIs<'q> {
    name: &'q str,
    password: Option<&'q str>,
}

impl Question for WhoIs<'_> {
    type Answer = Person;

    async fn put(
        &self,
        connection: &mut Connection,
        settings: &Settings,
    ) -> Result<Option<Person>, Failure> {
        let Some(account) = Account::find(connection, settings, self.name).await? else {
            return Ok(None);
        };
        if let Some(password) = self.password {
            if account.has_expired_password()?
                || !connection.bind_person(&account.entry.dn, password).await?
            {
                return Ok(None);
            }
            // A person may see other groups than the reader, and a renewal has to find the same.
            bind_reader(connection, settings).await?;
        }
        Ok(Some(Person {
            groups: groups::of(connection, settings, &account.entry).await?,
            claims: Map::from_iter([("sub".to_owned(), account.name.clone().into())]),
            name: account.name,
            stamp: account.stamp,
            audience: None,
            issued: None,
        }))
    }
}

/// Both bases have to exist. The answer has the groups that do not.
struct EntriesExist {
    groups: Vec<Dn>,
}

impl Question for EntriesExist {
    type Answer = Vec<String>;

    async fn put(
        &self,
        connection: &mut Connection,
        settings: &Settings,
    ) -> Result<Option<Vec<String>>, Failure> {
        for (setting, base) in [
            ("people_base", &settings.people_base),
            ("groups_base", &settings.groups_base),
        ] {
            let found = connection.check_exists(base).await;
            found.map_err(|failure| failure.during(&format!("reading {setting}")))?;
        }
        let unknown = groups::unknown(connection, settings.flavour, &self.groups);
        unknown.await.map(Some)
    }
}

async fn bind_reader(connection: &mut Connection, settings: &Settings) -> Result<(), Failure> {
    let dn = settings.bind_dn.to_string();
    let bound = connection.bind_reader(&dn, settings.bind_password.expose());
    let bound = bound.await;
    bound.map_err(|failure| failure.during("binding as bind_dn"))
}

async fn wait_for_turn(
    places: &Semaphore,
    began: Instant,
) -> Result<SemaphorePermit<'_>, IdentityError> {
    let turn = timeout_at(began + QUEUE_TIMEOUT, places.acquire()).await;
    let reason = "more people sign in than the directory can answer";
    let turn = turn.ok().and_then(Result::ok);
    turn.ok_or_else(|| IdentityError::Unreachable(reason.to_owned()))
}

/// An empty password asks for an anonymous bind, which succeeds. A server in C may end a password at a NUL.
fn is_password(password: &str) -> bool {
    (1..=MAX_PASSWORD_BYTES).contains(&password.len()) && !password.contains('\0')
}
