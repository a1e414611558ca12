//! The IP addresses of the host names of other servers, so that a cluster outlasts an outage of its name servers.
//!
//! Each connection has its name looked up, so that a server may move. If that fails or is slow, the connection takes the
//! last good addresses. An outdated address does no harm, since TLS proves who answers there.
//!
//! A name has one lookup at a time. It has a thread of its own, because a silent name server holds that thread for many
//! seconds: in the runtime's pool, lookups would hold up file I/O and the end of the process.

use messages::trouble::{Complaint, Symptom};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use types::background::run_essential;
use types::{HostAddress, NodeId};

/// Once a lookup has taken so long, connections take the last good addresses. They do not count as slow yet.
const SLOW_LOOKUP: Duration = Duration::from_millis(50);
/// For a name without good addresses. Callers give up after 3 s, and would not learn why.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(2500);
/// Between the lookups of a failing name that no connection asks for.
const RETRY_PAUSE: Duration = Duration::from_secs(3);
/// The same for a name that no connection has needed yet.
const AHEAD_PAUSE: Duration = Duration::from_secs(30);
/// A peer is no longer complained about if no connection to it was made for this long.
const UNUSED_AFTER: Duration = Duration::from_secs(300);

pub(super) static HOST_NAMES: LazyLock<HostNames> =
    LazyLock::new(|| HostNames::new(|name| Ok((name, 0).to_socket_addrs()?.collect())));

/// The peers of this process whose host names cannot be looked up. It has these names looked up again, so that a complaint
/// ends with its cause.
pub fn failed_lookups() -> Vec<Complaint> {
    HOST_NAMES.failed_lookups()
}

/// Has the host name of a peer looked up in the background, unless it has good addresses. So the first connection to the peer needs
/// no name server either.
pub fn look_up_ahead(address: &HostAddress) {
    if let HostAddress::Name { name, .. } = address {
        HOST_NAMES.look_up_ahead(name.as_str());
    }
}

type LookUp = dyn Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync;

pub(super) struct HostNames {
    look_up: Arc<LookUp>,
    /// Only the configuration and the cluster's list of servers add names.
    names: Mutex<BTreeMap<String, watch::Sender<NameState>>>,
    /// The host name and the time of the last connection to each peer.
    peers: Mutex<BTreeMap<NodeId, (String, Instant)>>,
}

struct NameState {
    /// Of the last lookup that succeeded.
    addresses: Vec<SocketAddr>,
    /// Of the last lookup that ended.
    error: Option<String>,
    /// When the last lookup began.
    asked: Instant,
    is_pending: bool,
    /// When the first lookup after the last good one began.
    unanswered_since: Option<Instant>,
}

impl HostNames {
    fn new(look_up: impl Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync + 'static) -> Self {
        Self {
            look_up: Arc::new(look_up),
            names: Mutex::default(),
            peers: Mutex::default(),
        }
    }

    /// Where to connect to a peer, or why that is not known.
    pub(super) async fn addresses(
        &self,
        peer: NodeId,
        name: &str,
        port: u16,
    ) -> Result<Vec<SocketAddr>, String> {
        let now = Instant::now();
        self.peers.lock().insert(peer, (name.to_owned(), now));
        let mut state = self.ask(name);
        let deadline = match &*state.borrow() {
            unknown if unknown.addresses.is_empty() => now + LOOKUP_TIMEOUT,
            known => known.asked + SLOW_LOOKUP,
        };
        drop(timeout_at(deadline, state.wait_for(|it| !it.is_pending)).await);
        let state = state.borrow();
        if state.addresses.is_empty() {
            let error = state.error.as_deref();
            return Err(error.unwrap_or("no name server answers").to_owned());
        }
        let mut addresses = state.addresses.clone();
        for address in &mut addresses {
            address.set_port(port);
        }
        Ok(addresses)
    }

    fn look_up_ahead(&self, name: &str) {
        let is_due = self.names.lock().get(name).is_none_or(|state| {
            let state = state.borrow();
            state.addresses.is_empty() && state.asked.elapsed() >= AHEAD_PAUSE
        });
        if is_due {
            self.ask(name);
        }
    }

    fn failed_lookups(&self) -> Vec<Complaint> {
        let (mut peers, mut complaints) = (self.peers.lock(), Vec::new());
        peers.retain(|_, (_, used)| used.elapsed() < UNUSED_AFTER);
        for (peer, (name, _)) in &*peers {
            let failure = self.names.lock().get(name).and_then(|state| {
                let state = state.borrow();
                Some((state.unanswered_since?, state.asked))
            });
            let Some((since, asked)) = failure else {
                continue;
            };
            if asked.elapsed() >= RETRY_PAUSE {
                self.ask(name);
            }
            // A lookup that has only just begun is no failure.
            if let seconds @ 1.. = since.elapsed().as_secs() {
                complaints.push(Complaint {
                    symptom: Symptom::LookupFails,
                    peer: Some(*peer),
                    seconds,
                });
            }
        }
        complaints
    }

    /// Begins a lookup, unless one is pending.
    fn ask(&self, name: &str) -> watch::Receiver<NameState> {
        let (mut names, now) = (self.names.lock(), Instant::now());
        let state = names.entry(name.to_owned()).or_insert_with(|| {
            watch::Sender::new(NameState {
                addresses: Vec::new(),
                error: None,
                asked: now,
                is_pending: false,
                unanswered_since: None,
            })
        });
        if state.send_if_modified(|it| it.begin_lookup(now)) {
            let (look_up, asked, shared) =
                (Arc::clone(&self.look_up), name.to_owned(), state.clone());
            let work = move || {
                let found = look_up(&asked);
                shared.send_modify(|it| it.end_lookup(&asked, found));
            };
            let thread = std::thread::Builder::new().name("name lookup".to_owned());
            if let Err(error) = thread.spawn(move || run_essential("name lookup", work)) {
                state.send_modify(|it| it.end_lookup(name, Err(error)));
            }
        }
        state.subscribe()
    }
}

impl NameState {
    /// Returns false if one is pending.
    fn begin_lookup(&mut self, now: Instant) -> bool {
        if self.is_pending {
            return false;
        }
        (self.is_pending, self.asked) = (true, now);
        self.unanswered_since.get_or_insert(now);
        true
    }

    fn end_lookup(&mut self, name: &str, found: io::Result<Vec<SocketAddr>>) {
        self.is_pending = false;
        let error = match found {
            Ok(addresses) if addresses.is_empty() => "it has no IP address".to_owned(),
            Ok(addresses) => {
                (self.addresses, self.error, self.unanswered_since) = (addresses, None, None);
                return;
            }
            Err(error) => error.to_string(),
        };
        if self.error.is_none() && !self.addresses.is_empty() {
            tracing::warn!(
                name,
                error,
                "a host name cannot be looked up; its last addresses stay in use"
            );
        }
        self.error = Some(error);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;
    use tokio::time::advance;

    const PEER: NodeId = NodeId::new(4);

    /// A name server that is silent until the test gives it an answer. `None` is a failure.
    struct World {
        names: HostNames,
        answers: mpsc::Sender<Option<u8>>,
    }

    fn host(number: u8, port: u16) -> SocketAddr {
        ([127, 0, 0, number], port).into()
    }

    impl World {
        fn new() -> Self {
            let (answers, given) = mpsc::channel::<Option<u8>>();
            let given = Mutex::new(given);
            let names = HostNames::new(move |_| match given.lock().recv() {
                Ok(Some(number)) => Ok(vec![host(number, 0)]),
                _ => Err(io::Error::other("refused")),
            });
            Self { names, answers }
        }

        /// Ends the pending lookup.
        async fn answer(&self, number: Option<u8>) {
            let mut state = self.names.names.lock()["node"].subscribe();
            assert!(state.borrow().is_pending);
            self.answers.send(number).unwrap();
            state.wait_for(|it| !it.is_pending).await.unwrap();
        }

        async fn addresses(&self) -> Result<Vec<SocketAddr>, String> {
            self.names.addresses(PEER, "node", 9).await
        }

        fn failures(&self) -> Vec<(Option<NodeId>, u64)> {
            let complaints = self.names.failed_lookups().into_iter();
            complaints.map(|it| (it.peer, it.seconds)).collect()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_good_addresses_outlast_the_name_server() {
        let world = World::new();
        world.names.look_up_ahead("node");
        world.answer(Some(1)).await;
        let began = Instant::now();
        for _ in 0..100 {
            assert_eq!(world.addresses().await, Ok(vec![host(1, 9)]));
        }
        assert!(began.elapsed() < 2 * SLOW_LOOKUP, "they share one lookup");
        world.answer(None).await;
        assert_eq!(world.addresses().await, Ok(vec![host(1, 9)]));
        world.answer(Some(2)).await;
        assert_eq!(world.addresses().await, Ok(vec![host(2, 9)]), "it moved");
    }

    #[tokio::test(start_paused = true)]
    async fn a_name_without_addresses_says_why() {
        let world = World::new();
        let why = |text: &str| Err(text.to_owned());
        assert_eq!(world.addresses().await, why("no name server answers"));
        world.answer(None).await;
        assert_eq!(world.addresses().await, why("refused"));
    }

    /// The complaint ends without another connection. A name that no connection has needed causes none.
    #[tokio::test(start_paused = true)]
    async fn a_complaint_lasts_as_long_as_lookups_fail() {
        let world = World::new();
        world.names.look_up_ahead("node");
        advance(Duration::from_secs(10)).await;
        assert_eq!(world.failures(), []);
        world.answer(Some(1)).await;

        world.addresses().await.unwrap();
        assert_eq!(world.failures(), []);
        for seconds in [10, 20] {
            advance(Duration::from_secs(10)).await;
            assert_eq!(world.failures(), [(Some(PEER), seconds)]);
            world.answer(None).await;
        }
        assert_eq!(world.failures(), [(Some(PEER), 20)]);
        advance(RETRY_PAUSE).await;
        assert_eq!(world.failures(), [(Some(PEER), 23)]);
        world.answer(Some(1)).await;
        assert_eq!(world.failures(), []);

        world.addresses().await.unwrap();
        advance(UNUSED_AFTER).await;
        assert_eq!(world.failures(), []);
    }
}
