//! The connections to each gateway.
//!
//! A gateway has an HTTP client of its own, in which the endpoint's name resolves to that gateway alone. The URL keeps the
//! name, so TLS verifies the name, and the name is the `Host` that is signed.

use super::health::{PROBE_TIMEOUT, Probe};
use anyhow::Result;
use hyper_util::client::proxy::matcher::Matcher;
use messages::near::{GATEWAY_HEADER, GatewayId};
use reqwest::header::CONNECTION;
use reqwest::{Certificate, Client, ClientBuilder, Method, NoProxy, Proxy, Response, Url};
use std::error::Error;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{fmt, iter};

/// Longest wait for a connection.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Finds the addresses of a URL's name. It may block.
pub(super) type Lookup = Arc<dyn Fn(&Url) -> io::Result<Vec<SocketAddr>> + Send + Sync>;

/// A proxy that gets a tunnel to https endpoints.
#[derive(Clone)]
pub(crate) struct Tunnel {
    proxy: Proxy,
    matcher: Arc<Matcher>,
}

/// How a store is reached, and whom to trust there.
#[derive(Clone)]
pub(crate) struct Connector {
    /// `None`: the authorities of the system.
    roots: Option<Arc<[Certificate]>>,
    tunnel: Option<Tunnel>,
    /// Goes wherever a URL leads.
    plain: Client,
    pub(super) lookup: Lookup,
}

/// One gateway. Its clients are built when they are needed, since reading the system's authorities takes milliseconds.
pub(super) struct Gateway {
    pub(super) url: Url,
    address: Option<SocketAddr>,
    connector: Connector,
    requests: OnceLock<Client>,
    probes: OnceLock<Client>,
    /// Bytes of all its responses so far.
    pub(super) received: AtomicU64,
}

impl Tunnel {
    /// `exceptions` is written as `NO_PROXY` is.
    pub(crate) fn new(url: &str, exceptions: &str) -> reqwest::Result<Self> {
        let matcher = Matcher::builder().https(url.to_owned());
        Ok(Self {
            proxy: Proxy::https(url)?.no_proxy(NoProxy::from_string(exceptions)),
            matcher: Arc::new(matcher.no(exceptions.to_owned()).build_lossy()),
        })
    }

    fn carries(&self, url: &Url) -> bool {
        let uri = url.as_str().parse().ok();
        uri.is_some_and(|uri| self.matcher.intercept(&uri).is_some())
    }
}

impl Connector {
    pub(crate) fn new(roots: Option<Vec<Certificate>>, tunnel: Option<Tunnel>) -> Result<Self> {
        Ok(Self {
            plain: builder(roots.as_deref(), tunnel.as_ref()).build()?,
            roots: roots.map(Arc::from),
            tunnel,
            lookup: Arc::new(|url: &Url| url.socket_addrs(|| None)),
        })
    }

    /// Whether a URL has a name that this machine looks up. A proxy looks up the names of its tunnels.
    pub(super) fn looks_up(&self, url: &Url) -> bool {
        url.domain().is_some() && !self.tunnel.as_ref().is_some_and(|it| it.carries(url))
    }

    pub(super) fn gateway(&self, url: &Url, address: Option<SocketAddr>) -> Gateway {
        Gateway {
            url: url.clone(),
            address,
            connector: self.clone(),
            requests: match address {
                Some(_) => OnceLock::new(),
                None => OnceLock::from(self.plain.clone()),
            },
            probes: OnceLock::new(),
            received: AtomicU64::new(0),
        }
    }
}

impl Gateway {
    pub(super) fn client(&self) -> reqwest::Result<&Client> {
        self.client_in(&self.requests, usize::MAX)
    }

    /// Sends an unsigned `OPTIONS /`. A gateway answers it from memory, and records no refusal. It takes a new
    /// connection, because a firewall may have forgotten an idle one.
    pub(super) async fn probe(&self) -> (Probe, Option<GatewayId>) {
        let Ok(client) = self.client_in(&self.probes, 0) else {
            return (Probe::Refused, None);
        };
        let mut url = self.url.clone();
        url.set_path("/");
        url.set_query(None);
        let request = client.request(Method::OPTIONS, url).timeout(PROBE_TIMEOUT);
        match request.send().await {
            Ok(response) if ends_connection(&response) => (Probe::Closing, id_of(&response)),
            Ok(response) => (Probe::Answered, id_of(&response)),
            Err(error) if error.is_timeout() || has_no_route(&error) => (Probe::Silent, None),
            Err(_) => (Probe::Refused, None),
        }
    }

    /// The client keeps so many `idle` connections.
    fn client_in<'a>(
        &self,
        cell: &'a OnceLock<Client>,
        idle: usize,
    ) -> reqwest::Result<&'a Client> {
        if let Some(client) = cell.get() {
            return Ok(client);
        }
        let roots: Option<&[Certificate]> = match self.url.scheme() {
            "http" => Some(&[]),
            _ => self.connector.roots.as_deref(),
        };
        let mut http = builder(roots, self.connector.tunnel.as_ref());
        if let Some((name, address)) = self.url.domain().zip(self.address) {
            http = http.resolve(name, address);
        }
        let client = http.pool_max_idle_per_host(idle).build()?;
        Ok(cell.get_or_init(|| client))
    }
}

impl fmt::Display for Gateway {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.address {
            Some(address) => write!(f, "{} at {}", self.url, address.ip()),
            None => write!(f, "{}", self.url),
        }
    }
}

/// A draining gateway ends the connection with every response.
pub(super) fn ends_connection(response: &Response) -> bool {
    let value = response.headers().get(CONNECTION);
    value.is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"close"))
}

/// `None`: the gateway is near no disk.
pub(super) fn id_of(response: &Response) -> Option<GatewayId> {
    let id = response.headers().get(GATEWAY_HEADER)?;
    id.to_str().ok()?.parse().ok()
}

/// The kernel soon reports a machine without power like this, while its open connections still wait.
fn has_no_route(error: &reqwest::Error) -> bool {
    let causes = iter::successors(error.source(), |&cause| cause.source());
    let mut errors = causes.filter_map(|cause| cause.downcast_ref::<io::Error>());
    errors.any(|error| {
        matches!(
            error.kind(),
            ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable
        )
    })
}

fn builder(roots: Option<&[Certificate]>, tunnel: Option<&Tunnel>) -> ClientBuilder {
    let mut http = rpc::direct_client()
        .user_agent(concat!("strongroom/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(CONNECT_TIMEOUT);
    if let Some(tunnel) = tunnel {
        http = http.proxy(tunnel.proxy.clone());
    }
    if let Some(roots) = roots {
        http = http.tls_certs_only(roots.iter().cloned());
    }
    http
}
