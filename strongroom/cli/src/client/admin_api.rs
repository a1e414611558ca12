//! The admin API of one server process: HTTPS, with the operator's certificate.

use anyhow::{Context, Result, anyhow, ensure};
use ca::{Credentials, Identity};
use gateway::AdminError;
use host::process_end::spawn_abandonable;
use reqwest::blocking::ClientBuilder;
use reqwest::header::CONTENT_TYPE;
use reqwest::{Method, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::Read;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::OnceLock;
use std::time::Duration;
use types::HostAddress;

/// A server that waits for others reports after ten seconds that they are silent.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
/// For replacing a disk: every run on the disk becomes a repair task.
const LONG_TIMEOUT: Duration = Duration::from_secs(600);
/// After this long, one of several servers is passed over.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest answer lists the shards of a disk, with 24 to 38 bytes for each.
const MAX_ANSWER_BYTES: u64 = 8 << 30;

#[derive(Clone)]
pub struct AdminApi {
    pub address: HostAddress,
    /// Whose certificate the server must show. `None`: one that names the host of the address.
    identity: Option<Identity>,
    credentials: Credentials,
    /// The IP address that has answered. A name may have several, and only one process knows the work that it has begun.
    answered: OnceLock<SocketAddr>,
}

/// No whole answer has come, so nothing is known of what was asked.
#[derive(Debug, thiserror::Error)]
#[error("{0} does not answer: {1}")]
pub struct NoAnswer(String, String);

impl AdminApi {
    pub(super) fn new(
        address: HostAddress,
        identity: Option<Identity>,
        credentials: Credentials,
    ) -> Self {
        Self {
            address,
            identity,
            credentials,
            answered: OnceLock::new(),
        }
    }

    pub fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.decode(&self.text(path)?)
    }

    /// For an answer that grows with the data.
    pub fn get_long<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.decode(&self.request(Method::GET, path, Vec::new(), LONG_TIMEOUT)?)
    }

    pub fn text(&self, path: &str) -> Result<String> {
        self.request(Method::GET, path, Vec::new(), ANSWER_TIMEOUT)
    }

    /// Starts work that continues after the answer.
    pub fn begin(&self, path: &str, body: &impl Serialize) -> Result<()> {
        let body = serde_json::to_vec(body)?;
        self.request(Method::POST, path, body, ANSWER_TIMEOUT)
            .map(drop)
    }

    /// Does work that may take minutes, and returns its result.
    pub fn post<T: DeserializeOwned>(&self, path: &str, body: &impl Serialize) -> Result<T> {
        let body = serde_json::to_vec(body)?;
        self.decode(&self.request(Method::POST, path, body, LONG_TIMEOUT)?)
    }

    /// This server, if it answers in time.
    pub(super) fn probe(self, timeout: Duration) -> Result<Self> {
        self.request(Method::GET, "/healthz", Vec::new(), timeout)?;
        Ok(self)
    }

    fn decode<T: DeserializeOwned>(&self, answer: &str) -> Result<T> {
        serde_json::from_str(answer).with_context(|| {
            let address = &self.address;
            format!("the answer of {address} cannot be read; it may run another version")
        })
    }

    fn request(
        &self,
        method: Method,
        path: &str,
        body: Vec<u8>,
        timeout: Duration,
    ) -> Result<String> {
        let address = &self.address;
        let (status, answer) = self.send(method, path, body, timeout).map_err(|error| {
            let node = self.identity.as_ref().and_then(|identity| identity.node);
            let name = node.map_or_else(String::new, |node| format!("{node} at "));
            let cause = error.root_cause().to_string();
            match cause.contains("alert: AccessDenied") {
                true => anyhow!(
                    "{name}{address} refuses your certificate: it is revoked, or it is an auditor's"
                ),
                false => NoAnswer(format!("{name}{address}"), cause).into(),
            }
        })?;
        if status.is_success() {
            return Ok(answer);
        }
        Err(match serde_json::from_str::<AdminError>(&answer) {
            Ok(refusal) => anyhow!(refusal.message),
            Err(_) if status == StatusCode::NOT_FOUND => anyhow!(
                "{address} does not know this request: it has another role, or runs another version"
            ),
            Err(_) => anyhow!("{address} answered {status}: {}", answer.trim()),
        })
    }

    fn send(
        &self,
        method: Method,
        path: &str,
        body: Vec<u8>,
        timeout: Duration,
    ) -> Result<(StatusCode, String)> {
        let written = self.address.to_string();
        let sockets: Vec<SocketAddr> = match self.answered.get() {
            Some(answered) => vec![*answered],
            None => written.to_socket_addrs()?.collect(),
        };
        // TLS checks the host of the URL, which is never looked up.
        let (name, authority) = match &self.identity {
            Some(identity) => {
                let name = identity.server_name().to_str().into_owned();
                (name.clone(), format!("{name}:{}", self.address.port()))
            }
            None => (self.address.host(), written),
        };
        let client = rpc::direct_client()
            .tls_backend_preconfigured(self.credentials.client()?)
            .resolve_to_addrs(&name, &sockets);
        let client = ClientBuilder::from(client).timeout(timeout).build()?;
        let request = client.request(method, format!("https://{authority}{path}"));
        let request = request.header(CONTENT_TYPE, "application/json").body(body);
        let response = request.send()?;
        if let Some(socket) = response.remote_addr() {
            self.answered.get_or_init(|| socket);
        }
        let (status, mut answer) = (response.status(), String::new());
        let mut limited = response.take(MAX_ANSWER_BYTES);
        limited.read_to_string(&mut answer)?;
        ensure!(limited.limit() > 0, "the answer is too long");
        Ok((status, answer))
    }
}

/// Each server in turn, or why it does not answer. All are probed at once, so that silent ones cost one timeout in all.
pub(super) fn in_turn(
    servers: Vec<AdminApi>,
    timeout: Duration,
) -> impl Iterator<Item = Result<AdminApi>> {
    let probe = |server: AdminApi| spawn_abandonable(move || server.probe(timeout));
    let probes: Vec<_> = servers.into_iter().map(probe).collect();
    let probes = probes.into_iter();
    probes.map(|probe| probe.join().expect("a probe does not panic"))
}

/// The answer of the first server that has one. The error names every failure. Only for requests that change nothing.
pub(super) fn first_answer<T>(
    servers: impl Iterator<Item = Result<AdminApi>>,
    mut ask: impl FnMut(AdminApi) -> Result<T>,
) -> Result<T> {
    let mut errors = Vec::new();
    for server in servers {
        match server.and_then(&mut ask) {
            Ok(answer) => return Ok(answer),
            Err(error) => errors.push(format!("{error:#}")),
        }
    }
    ensure!(!errors.is_empty(), "the address of no server is known");
    Err(anyhow!(errors.join("; ")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ca::{Authority, Role};
    use futures::FutureExt;
    use futures::future::BoxFuture;
    use gateway::{AdminServer, Limits, TlsEndpoint};
    use std::sync::Arc;
    use types::{ClusterId, NodeId};

    /// A server whose status is its name.
    struct Says(&'static str);

    impl gateway::StatusReporter for Says {
        fn ready(&self) -> BoxFuture<'_, Result<(), String>> {
            async { Ok(()) }.boxed()
        }

        fn status(&self) -> BoxFuture<'_, serde_json::Value> {
            async { self.0.into() }.boxed()
        }

        fn metrics(&self) -> String {
            String::new()
        }
    }

    impl gateway::AdminOperations for Says {}

    /// Of several addresses, the first one that answers is used. If none answers, the error names all. A server that
    /// the cluster has named must show the certificate of that very server.
    #[test]
    fn the_next_address_is_asked_when_one_does_not_answer() {
        let cluster = ClusterId::new([1; 16]);
        let authority = Authority::load(&Authority::generate().unwrap()).unwrap();
        let operator = Identity::operator(cluster);
        let operator = authority.credentials(&operator, &[]).unwrap();
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let gateway = |node| Identity::server(cluster, Role::Gateway, NodeId::new(node));
        let start = |name| {
            let names = ["127.0.0.1".to_owned()];
            let credentials = authority.credentials(&gateway(4), &names).unwrap();
            let tls = credentials.mutual_tls_server(&[Role::Operator]).unwrap();
            let listen = TlsEndpoint::mutual("127.0.0.1:0".parse().unwrap(), tls);
            let (report, operations) = (Arc::new(Says(name)), Arc::new(Says(name)));
            let started = AdminServer::start(listen, report, operations, Limits::default());
            runtime.block_on(started).unwrap()
        };
        let (first, second) = (start("first"), start("second"));
        // Accepts no connection, like a frozen process.
        let frozen = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let all = [
            frozen.local_addr().unwrap(),
            first.address(),
            second.address(),
        ];
        let api = |at: SocketAddr, identity| AdminApi::new(at.into(), identity, operator.clone());
        let ask = |addresses: &[SocketAddr]| {
            let servers = addresses.iter().map(|at| api(*at, None)).collect();
            let servers = in_turn(servers, Duration::from_secs(2));
            first_answer(servers, |server| server.get::<String>("/status"))
        };

        assert_eq!(ask(&all).unwrap(), "first");
        runtime.block_on(first.shutdown());
        assert_eq!(ask(&all[1..]).unwrap(), "second");
        drop(frozen);
        let refused = ask(&all[..2]).unwrap_err().to_string();
        for address in &all[..2] {
            assert!(refused.contains(&address.to_string()), "{refused}");
        }

        let named = |node| api(all[2], Some(gateway(node)));
        assert_eq!(named(4).get::<String>("/status").unwrap(), "second");
        named(5).text("/status").expect_err("it is another server");
        let unknown = named(4).text("/other").unwrap_err().to_string();
        assert!(unknown.contains("does not know this request"), "{unknown}");
    }
}
