//! Binds and searches at one replica. Each request ends in time, and a search is complete or fails.

use super::dn::Dn;
use super::entry::Entry;
use super::failure::Failure;
use super::settings::Replica;
use super::transport::Transport;
use futures::future::try_join_all;
use ldap3::{Ldap, Scope, SearchOptions};
use messages::directories::LdapFlavour;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::TlsConnector;

/// Asks for the DN alone (RFC 4511, section 4.5.1.8).
pub(super) const NO_ATTRIBUTES: &[&str] = &["1.1"];
pub(super) const ANY_ENTRY: &str = "(objectClass=*)";
/// The results of a bind that judge the account. Beside `invalidCredentials`, 389 Directory Server uses
/// `constraintViolation` for a lockout, and others for accounts that are missing, inactive or without a password.
const REFUSALS: [u32; 6] = [19, 32, 48, 49, 50, 53];
/// `busy` and `unavailable`: the server has not looked at the password.
const NOT_JUDGED: [u32; 2] = [51, 52];
/// `noSuchObject`, and `invalidDNSyntax` for a DN with an unknown attribute.
const NO_SUCH_ENTRY: [u32; 2] = [32, 34];
const CLOSE_TIMEOUT: Duration = Duration::from_millis(100);

/// It cannot be used after a failure.
pub(super) struct Connection {
    ldap: Ldap,
    transport: Transport,
    /// How long one request may take.
    patience: Duration,
    deadline: Instant,
}

/// A search of `base` and all entries below it.
pub(super) struct Search<'s> {
    pub(super) flavour: LdapFlavour,
    pub(super) base: &'s Dn,
    pub(super) filter: &'s str,
    pub(super) attributes: &'s [&'s str],
    pub(super) most: usize,
}

impl<'s> Search<'s> {
    fn of_entry(dn: &'s Dn, filter: &'s str) -> Self {
        Self {
            flavour: LdapFlavour::Standard,
            base: dn,
            filter,
            attributes: NO_ATTRIBUTES,
            most: 1,
        }
    }
}

impl Connection {
    pub(super) async fn open(
        replica: &Replica,
        tls: &TlsConnector,
        patience: Duration,
        deadline: Instant,
    ) -> Result<Self, Failure> {
        let until = deadline.min(Instant::now() + patience);
        let opened = within(until, Transport::open(replica, tls)).await;
        let (transport, ldap) = opened.map_err(|failure| failure.during("connecting"))?;
        Ok(Self {
            ldap,
            transport,
            patience,
            deadline,
        })
    }

    pub(super) async fn bind_reader(&mut self, dn: &str, password: &str) -> Result<(), Failure> {
        match self.bind(dn, password, self.request_deadline()).await? {
            0 => Ok(()),
            49 => Err(Failure::of_code(49).without_failover()),
            code => Err(Failure::of_code(code)),
        }
    }

    /// Whether the password is right. The server gets all the time that is left, since no other one can be asked.
    pub(super) async fn bind_person(&mut self, dn: &str, password: &str) -> Result<bool, Failure> {
        let failure = match self.bind(dn, password, self.deadline).await {
            Ok(0) => return Ok(true),
            Ok(code) if REFUSALS.contains(&code) => return Ok(false),
            Ok(code) if NOT_JUDGED.contains(&code) => Failure::of_code(code),
            Ok(code) => Failure::of_code(code).without_failover(),
            Err(failure) => failure.without_failover(),
        };
        Err(failure.during("checking a password"))
    }

    /// All entries that match. `None`: there are more than `most`.
    pub(super) async fn search(
        &mut self,
        search: Search<'_>,
    ) -> Result<Option<Vec<Entry>>, Failure> {
        self.search_in(Scope::Subtree, search).await
    }

    pub(super) async fn check_exists(&mut self, dn: &Dn) -> Result<(), Failure> {
        let search = Search::of_entry(dn, ANY_ENTRY);
        match self.search_in(Scope::Base, search).await?.as_deref() {
            Some([_]) => Ok(()),
            _ => Err(Failure::new("bind_dn may not see the entry")),
        }
    }

    /// For each DN, whether its entry exists and matches a filter. All requests are sent at once.
    pub(super) async fn find_each(
        &mut self,
        dns: &[Dn],
        filter: &str,
    ) -> Result<Vec<bool>, Failure> {
        let (until, mut requests) = (self.request_deadline(), Vec::new());
        for dn in dns {
            requests.push(is_found(self.ldap.clone(), dn, filter));
        }
        within(until, self.transport.carry(try_join_all(requests))).await
    }

    /// Unbinds, so that the server logs no lost connection. It does not wait for the server.
    pub(super) async fn close(self) {
        let (mut ldap, until) = (self.ldap, Instant::now() + CLOSE_TIMEOUT);
        let unbind = async move { drop(ldap.unbind().await) };
        let closed = self.transport.finish(unbind);
        drop(timeout_at(until.min(self.deadline), closed).await);
    }

    async fn bind(&mut self, dn: &str, password: &str, until: Instant) -> Result<u32, Failure> {
        assert!(!password.is_empty(), "an empty password binds as anybody");
        let request = async { Ok(self.ldap.simple_bind(dn, password).await?.rc) };
        within(until, self.transport.carry(request)).await
    }

    async fn search_in(
        &mut self,
        scope: Scope,
        search: Search<'_>,
    ) -> Result<Option<Vec<Entry>>, Failure> {
        let until = self.request_deadline();
        let request = collect(&mut self.ldap, scope, search);
        within(until, self.transport.carry(request)).await
    }

    fn request_deadline(&self) -> Instant {
        self.deadline.min(Instant::now() + self.patience)
    }
}

async fn is_found(mut ldap: Ldap, dn: &Dn, filter: &str) -> Result<bool, Failure> {
    match collect(&mut ldap, Scope::Base, Search::of_entry(dn, filter)).await {
        // Servers accept more spellings of a name than rules do.
        Ok(found) => Ok(found.iter().flatten().any(|entry| entry.normal_dn == *dn)),
        Err(failure)
            if failure
                .code
                .is_some_and(|code| NO_SUCH_ENTRY.contains(&code)) =>
        {
            Ok(false)
        }
        Err(failure) => Err(failure),
    }
}

async fn collect(
    ldap: &mut Ldap,
    scope: Scope,
    search: Search<'_>,
) -> Result<Option<Vec<Entry>>, Failure> {
    let limit = i32::try_from(search.most + 1).unwrap_or(i32::MAX);
    let ldap = ldap.with_search_options(SearchOptions::new().sizelimit(limit));
    let base = search.base.to_string();
    let attributes: Vec<String> = search.attributes.iter().map(|&it| it.into()).collect();
    let stream = ldap.streaming_search(&base, scope, search.filter, attributes);
    let mut stream = stream.await?;
    let mut entries = Vec::new();
    while let Some(message) = stream.next().await? {
        match (message.is_ref(), search.flavour) {
            (false, _) if entries.len() == search.most => return Ok(None),
            (false, _) => entries.push(Entry::parse(message.0).ok_or_else(Failure::malformed)?),
            // A domain has all its entries on each server. These lead to DNS zones, the configuration or other domains.
            (true, LdapFlavour::ActiveDirectory) => {}
            (true, LdapFlavour::Standard) => return Err(Failure::of_code(10)),
        }
    }
    stream.finish().await.success()?;
    Ok(Some(entries))
}

async fn within<T>(
    until: Instant,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let done = timeout_at(until, work).await;
    done.unwrap_or_else(|_| Err(Failure::new("the server does not answer in time")))
}
