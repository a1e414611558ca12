//! Signs people and jobs in with a directory.
//!
//! ```text
//! proof --> the directory's row --> the directory says who it is --> was the person signed out?
//!       --> the first rule that fits person, request and gateway --> session; for a login also a ticket
//! ```
//!
//! Invariants: a label comes only from a rule in force, for a person whom the directory has described during this call.
//! No answer of a gateway counts for that. A ticket gives the role and the label of its login, or nothing.
//!
//! Thousands of ranks sign in at once, so a sign-in writes to the log at most once a day for a person (`job_labels.rs`). The
//! count of sign-outs is read before the directory is asked, so a sign-out in between ends the new session, too.
//!
//! If a renewal fails after the provider has answered, the new refresh token is only in the leader's memory. That login ends
//! if the leader changes before the next attempt, or if the directory is changed or sealed again.

use super::Accounts;
use super::directories::OpenDirectory;
use super::temporary_keys::{Asker, TokenContent};
use identity::openid::CLOCK_SKEW;
use identity::{IdentityError, Person, Source};
use messages::accounts::AccessKeySecret;
use messages::directories::MappingRule;
use messages::metadata::{MetadataError, WallTime};
use messages::roles::{AssumedRole, DirectoryPerson, is_session_name};
use messages::sign_in::{
    DeviceLogin, MAX_TICKET_BYTES, Proof, Renewal, SignIn, SignInRefusal, SignedIn,
};
use metadata_state::queries::grants::{Admission, Grant};
use metadata_state::tables::{JobLabelRow, MappingDigest, ROLES, RoleRow, SignOutRow};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use types::{Label, LabelCatalogue};

/// What tickets are sealed for. No access key has this id, because of the blank.
const TICKET: &str = "login ticket";

/// What a ticket says. Tickets of earlier builds stay valid, so fields are only added.
#[derive(Serialize, Deserialize)]
struct Ticket {
    admission: Admission,
    /// As in [`Person`].
    name: String,
    stamp: String,
    role: String,
    label: Label,
    began: WallTime,
    expires: WallTime,
    /// Of an OpenID Connect provider.
    refresh_token: Option<AccessKeySecret>,
}

impl TokenContent for Ticket {
    const MAX_BYTES: usize = MAX_TICKET_BYTES;
}

/// Somebody whom a directory has just described.
struct Proven {
    directory: OpenDirectory,
    person: Person,
    admission: Admission,
    login: Login,
    refresh_token: Option<AccessKeySecret>,
    refresh_seconds: Option<u64>,
}

enum Login {
    /// The session cannot be renewed.
    None,
    New,
    Renewed(Box<Ticket>),
}

impl Accounts {
    pub(crate) async fn begin_device_login(
        &self,
        directory: String,
    ) -> Result<DeviceLogin, MetadataError> {
        let found = self.offered(&directory).await?;
        match found.client.source() {
            Source::OpenId(openid) => answer_of(&directory, openid.begin_login().await),
            Source::Ldap(_) => Err(refused(SignInRefusal::NoSuchDirectory)),
        }
    }

    /// For a caller that serves every label.
    pub(crate) async fn sign_in(&self, request: SignIn) -> Result<SignedIn, MetadataError> {
        self.sign_in_up_to(None, request).await
    }

    /// Only rules count whose label is covered by `up_to`, the label of the calling gateway.
    pub(crate) async fn sign_in_up_to(
        &self,
        up_to: Option<&Label>,
        request: SignIn,
    ) -> Result<SignedIn, MetadataError> {
        let proven = match &request.proof {
            Proof::Ticket(ticket) => self.renew(ticket, up_to).await?,
            proof => self.verify(proof).await?,
        };
        let identity = format!("{}:{}", proven.admission.directory, proven.person.name);
        let no_rule = || MetadataError::NoRuleFor(identity.clone());
        let names = LabelCatalogue::of_checked(self.core.label_names().await?);
        let is_of_job = request.is_of_job();
        let (role, label) = match &proven.login {
            Login::Renewed(ticket) => (Some(ticket.role.clone()), Some(ticket.label.clone())),
            Login::None | Login::New => {
                // Whether a name exists is not answered, since the catalogue has names above the person's label.
                let label = request.label.as_ref().map(|text| names.parse(text));
                (request.role, label.transpose().map_err(|_| no_rule())?)
            }
        };
        let is_wanted = |rule: &MappingRule| role.as_ref().is_none_or(|role| *role == rule.role);
        let is_served = |label: &Label| up_to.is_none_or(|own| own.dominates(label));
        let mut rules = self.usable_rules(&proven, is_wanted).await?;
        let first_of_all = rules.first().map(|(rule, _)| rule.label.clone());
        rules.retain(|(rule, _)| is_served(&rule.label));
        let first = rules.first().map(|(rule, _)| rule.label.clone());
        let label = match (
            label,
            request
                .session
                .as_deref()
                .and_then(|it| it.split_once("label=")),
        ) {
            (Some(label), _) => label,
            (None, Some((_, spelled))) => {
                let all = proven
                    .directory
                    .client
                    .directory()
                    .rules
                    .iter()
                    .map(|rule| &rule.label);
                let mut named = all.filter(|it| {
                    session_name(&names.text(it)).eq_ignore_ascii_case(&session_name(spelled))
                });
                let first = named
                    .next()
                    .filter(|first| named.all(|other| other == *first));
                first.ok_or_else(no_rule)?.clone()
            }
            (None, None) if is_of_job => {
                let key = |gateway| JobLabelRow::key(&identity, role.as_deref(), gateway);
                match self.job_label(key(None), first_of_all).await? {
                    Some(kept) if is_served(&kept) => kept,
                    // Whoever turns to a lower gateway has asked for a lower label.
                    _ => self
                        .job_label(key(up_to), first)
                        .await?
                        .ok_or_else(no_rule)?,
                }
            }
            (None, None) => first.ok_or_else(no_rule)?,
        };
        let at = rules.iter().position(|(rule, _)| rule.label == label);
        let (rule, role_row) = rules.remove(at.ok_or_else(no_rule)?);

        let Proven {
            person, admission, ..
        } = &proven;
        let directory = proven.directory.client.directory();
        let grant = Grant {
            admission: admission.clone(),
            rule: MappingDigest::of_rule(&rule),
        };
        let mut claims = person.policy_claims(directory.provider());
        claims.person = Some(DirectoryPerson {
            directory: admission.directory.clone(),
            name: admission.person.clone(),
            higher_labels: higher_labels(&rule, rules.into_iter().map(|(rule, _)| rule)),
        });
        let asker = Asker::of_directory(
            role_row.tenant,
            (&identity, claims),
            (grant, rule.label.clone()),
        );
        let role = AssumedRole {
            id: role_row.id,
            name: rule.role.clone(),
            session: (request.session).unwrap_or_else(|| session_name(&person.name)),
            policy: request.policy,
        };
        let most = directory.session_seconds;
        let most = most.min(self.check_role(&role, &asker).await?);
        let seconds = request.seconds.map_or(most, |asked| asked.min(most));
        let issued = match self.create_session(asker, Some(role), seconds).await {
            // An operator has ended it while the directory was asked.
            Err(MetadataError::NoSuchKey) => Err(refused(SignInRefusal::SignedOut)),
            issued => issued,
        }?;
        Ok(SignedIn {
            issued,
            label: names.text(&rule.label),
            renewal: self.next_ticket(proven, rule).await?,
        })
    }

    /// Whose login the encoded arguments of a sign-in renew. A refusal does not say so.
    pub(crate) async fn holder_of_ticket(&self, arguments: &[u8]) -> Option<String> {
        let messages::account_calls::sign_in::Arguments { request } =
            types::codec::decode(arguments).ok()?;
        let Proof::Ticket(ticket) = request.proof else {
            return None;
        };
        let ticket = self.open_token::<Ticket>(TICKET, &ticket).await.ok()??;
        Some(format!("{}:{}", ticket.admission.directory, ticket.name))
    }

    async fn verify(&self, proof: &Proof) -> Result<Proven, MetadataError> {
        let (Proof::Password { directory, .. }
        | Proof::Token { directory, .. }
        | Proof::Device { directory, .. }) = proof
        else {
            return Err(refused(SignInRefusal::NoSuchDirectory));
        };
        let found = self.offered(directory).await?;
        let mut refresh_seconds = None;
        let (person, login, refresh_token) = match (proof, found.client.source()) {
            (Proof::Password { user, password, .. }, Source::Ldap(ldap)) => {
                let person = ldap.authenticate(user, password.expose()).await;
                (answer_of(directory, person)?, Login::New, None)
            }
            (Proof::Token { token, .. }, Source::OpenId(openid)) => {
                let person = openid.verify(token.expose()).await;
                (answer_of(directory, person)?, Login::None, None)
            }
            (Proof::Device { code, .. }, Source::OpenId(openid)) => {
                let done = answer_of(directory, openid.finish_login(code.expose()).await)?;
                refresh_seconds = done.refresh_seconds;
                let token = done.refresh_token.map(AccessKeySecret::new);
                let login = token.as_ref().map_or(Login::None, |_| Login::New);
                (done.person, login, token)
            }
            _ => return Err(refused(SignInRefusal::NoSuchDirectory)),
        };
        let admission = Admission {
            directory: directory.clone(),
            person: SignOutRow::person(&person.name),
            epoch: found.row.epoch,
            sign_outs: found.row.sign_outs,
        };
        if matches!(proof, Proof::Token { .. }) {
            self.check_token_time(&admission, &person).await?;
        }
        Ok(Proven {
            directory: found,
            person,
            admission,
            login,
            refresh_token,
            refresh_seconds,
        })
    }

    /// A token from before a sign-out still has the groups of that time.
    async fn check_token_time(
        &self,
        admission: &Admission,
        person: &Person,
    ) -> Result<(), MetadataError> {
        let asked = admission.clone();
        let after = self.core.read(move |store| asked.tokens_after(store));
        let issued = Duration::from_secs(person.issued.unwrap_or(0));
        match after.await? {
            Some(after) if issued <= Duration::from_millis(after.0) + CLOCK_SKEW => {
                Err(refused(SignInRefusal::SignedOut))
            }
            _ => Ok(()),
        }
    }

    /// Asks the directory again about the person of a ticket. All that can refuse without it comes first, because a
    /// provider may accept a refresh token only once.
    async fn renew(
        &self,
        ticket: &AccessKeySecret,
        up_to: Option<&Label>,
    ) -> Result<Proven, MetadataError> {
        let ended = || refused(SignInRefusal::LoginEnded);
        let ticket = self.open_token::<Ticket>(TICKET, ticket).await?;
        let ticket = ticket.ok_or_else(ended)?;
        if up_to.is_some_and(|own| !own.dominates(&ticket.label)) {
            let identity = format!("{}:{}", ticket.admission.directory, ticket.name);
            return Err(MetadataError::NoRuleFor(identity));
        }
        let (admission, name) = (ticket.admission.clone(), &ticket.admission.directory);
        let found = self.open_directory(name).await?.ok_or_else(ended)?;
        let asked = admission.clone();
        let holds = self.core.read(move |store| asked.holds(store)).await?;
        let expires = ticket.expires.min(login_end(ticket.began, &found));
        let now = self.core.log.wall_now();
        let is_from_the_future =
            Duration::from_millis(ticket.began.0.saturating_sub(now.0)) > CLOCK_SKEW;
        if !holds || expires <= now || is_from_the_future {
            return Err(ended());
        }
        let mut refresh_seconds = None;
        let answer = match (found.client.source(), &ticket.refresh_token) {
            (Source::Ldap(ldap), None) => ldap.look_up(&ticket.name).await.map(|it| (it, None)),
            (Source::OpenId(openid), Some(token)) => {
                let renewed = openid.renew(token.expose()).await;
                refresh_seconds = renewed.as_ref().ok().and_then(|it| it.refresh_seconds);
                renewed.map(|it| (it.person, it.refresh_token.map(AccessKeySecret::new)))
            }
            _ => return Err(ended()),
        };
        let (person, refresh_token) = match answer {
            Err(IdentityError::Refused(_)) => return Err(ended()),
            answer => answer_of(name, answer)?,
        };
        if (&person.name, &person.stamp) != (&ticket.name, &ticket.stamp) {
            return Err(ended());
        }
        Ok(Proven {
            directory: found,
            person,
            admission,
            login: Login::Renewed(Box::new(ticket)),
            refresh_token,
            refresh_seconds,
        })
    }

    /// The rules that fit a person, are wanted, and name a role that somebody may assume.
    async fn usable_rules(
        &self,
        proven: &Proven,
        is_wanted: impl Fn(&MappingRule) -> bool,
    ) -> Result<Vec<(MappingRule, RoleRow)>, MetadataError> {
        let fitting = proven.directory.client.rules_for(&proven.person);
        let mut rules: Vec<MappingRule> = fitting.map(|(_, rule)| rule.clone()).collect();
        rules.retain(is_wanted);
        let found = self.core.read(move |store| {
            let mut usable = Vec::new();
            for rule in rules {
                let role = ROLES.get(store, &rule.role)?;
                if let Some(role) = role.filter(|role| role.trust.is_some()) {
                    usable.push((rule, role));
                }
            }
            Ok(usable)
        });
        found.await
    }

    /// Each renewal seals the ticket again, so a login outlives the token key that it began under.
    async fn next_ticket(
        &self,
        proven: Proven,
        rule: MappingRule,
    ) -> Result<Option<Renewal>, MetadataError> {
        let (began, promised) = match &proven.login {
            Login::None => return Ok(None),
            Login::New => (self.core.log.wall_now(), WallTime(u64::MAX)),
            Login::Renewed(ticket) => (ticket.began, ticket.expires),
        };
        let expires = promised.min(login_end(began, &proven.directory));
        let ticket = Ticket {
            admission: proven.admission,
            name: proven.person.name,
            stamp: proven.person.stamp,
            role: rule.role,
            label: rule.label,
            began,
            expires,
            refresh_token: proven.refresh_token,
        };
        let ticket = self.seal_token(TICKET, &ticket).await?;
        // The ticket keeps our own limit, because a renewal may move the provider's.
        let left_ms = proven
            .refresh_seconds
            .unwrap_or(u64::MAX)
            .saturating_mul(1000);
        let expires = expires.min(WallTime(self.core.log.wall_now().0.saturating_add(left_ms)));
        Ok(Some(Renewal { ticket, expires }))
    }

    async fn offered(&self, name: &str) -> Result<OpenDirectory, MetadataError> {
        let found = self.open_directory(name).await?;
        found.ok_or(refused(SignInRefusal::NoSuchDirectory))
    }
}

/// Only the highest, and only as many as a token has room for.
fn higher_labels(own: &MappingRule, others: impl Iterator<Item = MappingRule>) -> Vec<Label> {
    let mut highest: Vec<Label> = Vec::new();
    for MappingRule { role, label, .. } in others {
        if role == own.role
            && label.dominates(&own.label)
            && !highest.iter().any(|it| it.dominates(&label))
        {
            highest.retain(|it| !label.dominates(it));
            highest.push(label);
        }
    }
    highest.truncate(8);
    highest
}

/// When a login ends by the directory's present settings.
fn login_end(began: WallTime, directory: &OpenDirectory) -> WallTime {
    WallTime(began.0 + u64::from(directory.client.directory().login_seconds) * 1000)
}

/// What a directory has answered. Why it has not is for the operators' log alone.
fn answer_of<T>(directory: &str, answer: Result<T, IdentityError>) -> Result<T, MetadataError> {
    answer.map_err(|error| match error {
        IdentityError::Refused(refusal) => refused(refusal),
        IdentityError::Unreachable(reason) => {
            tracing::warn!(directory, reason, "a directory does not answer");
            refused(SignInRefusal::Unreachable)
        }
    })
}

/// The name of a person, as far as the name of a session can have it.
fn session_name(person: &str) -> String {
    let allowed = |letter: char| match is_session_name(&format!("a{letter}")) {
        true => letter,
        false => '_',
    };
    let name: String = person.chars().map(allowed).take(64).collect();
    format!("{name:_<2}")
}

fn refused(refusal: SignInRefusal) -> MetadataError {
    MetadataError::SignInRefused(refusal)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_person_has_a_session_name() {
        for (person, expected) in [
            ("ann@example.org", "ann@example.org"),
            ("x", "x_"),
            ("zoë (ext)", "zo___ext_"),
            (&"a".repeat(255), &"a".repeat(64)),
        ] {
            assert_eq!(session_name(person), expected);
            assert!(is_session_name(expected));
        }
    }
}
