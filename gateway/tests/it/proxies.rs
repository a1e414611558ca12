//! Clients behind trusted proxies. The tests play the proxy, at 127.0.0.1.

use crate::cluster::{OTHER_KEY, World};
use crate::encryption::with_key;
use crate::iam::{allow, iam};
use crate::server::Tls;
use crate::wire::{Ask, Reply, ask, next_reply, now};
use std::net::SocketAddr;
use std::time::Duration;
use strongroom_gateway::{GatewayConfig, ProxyMode, TlsEndpoint, TrustedProxies};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

const PATIENCE: Duration = Duration::from_secs(20);
const PROXY: &str = "127.0.0.1";
const CLIENT: &str = "192.0.2.7";
const DENIED: &str = "192.0.2.66";
/// Denies reads from one address, and reads without TLS.
const POLICY: &str = r#"{"Statement":[
    {"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::bucket/*",
     "Condition":{"IpAddress":{"aws:SourceIp":"192.0.2.66/32"}}},
    {"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::bucket/*",
     "Condition":{"Bool":{"aws:SecureTransport":"false"}}}]}"#;

fn trust(config: &mut GatewayConfig, network: &str, mode: Option<ProxyMode>) {
    let networks = vec![network.parse().expect("a network")];
    config.proxies = TrustedProxies { networks, mode };
}

fn with_tls(config: &mut GatewayConfig, tls: &Tls) {
    let free = SocketAddr::from(([127, 0, 0, 1], 0));
    config.s3_tls = Some(TlsEndpoint::fixed(free, tls.server(false)));
}

/// The header of the PROXY protocol for a client.
fn announce(client: &str) -> String {
    format!("PROXY TCP4 {client} 192.0.2.1 4711 443\r\n")
}

/// The same in version 2 for 10.0.0.7, as haproxy's `send-proxy-v2` sends it, or with what it says of the client's TLS.
fn announce_tls(has_tls: Option<bool>) -> String {
    let (length, tls) = match has_tls {
        None => ('\x0c', ""),
        Some(false) => ('\x14', "\x20\0\x05\0\0\0\0\0"),
        Some(true) => ('\x14', "\x20\0\x05\x01\0\0\0\0"),
    };
    let addresses = "\x0a\0\0\x07\x0a\0\0\x01\0\x01\0\x02";
    format!("\r\n\r\n\0\r\nQUIT\n\x21\x11\0{length}{addresses}{tls}")
}

fn forwarded(request: Ask, client: &str, scheme: &str) -> Ask {
    let request = request.header("x-forwarded-for", client);
    request.header("x-forwarded-proto", scheme)
}

fn get() -> Ask {
    ask("GET", "/bucket/key")
}

/// The requests that make an object, and guard it with [`POLICY`].
fn preparations() -> [Ask; 3] {
    [
        ask("PUT", "/bucket"),
        ask("PUT", "/bucket/key").body("here"),
        ask("PUT", "/bucket").query("policy", "").body(POLICY),
    ]
}

/// A new connection, which has sent `first`.
async fn connect(at: SocketAddr, first: &str) -> TcpStream {
    let mut stream = TcpStream::connect(at).await.expect("listens");
    stream.write_all(first.as_bytes()).await.expect("sent");
    stream
}

/// Sends a request, and leaves the connection open. `None`: the gateway has closed it without a response.
async fn send(stream: &mut TcpStream, at: SocketAddr, request: &Ask) -> Option<Reply> {
    let (head, _) = request.head(at, &now());
    let mut bytes = head.replace("connection: close\r\n", "").into_bytes();
    bytes.extend_from_slice(&request.body);
    let _ = stream.write_all(&bytes).await;
    let reply = timeout(PATIENCE, next_reply(stream)).await;
    reply.expect("a response, or an end")
}

/// Sends `first` and a request on a new connection. `None`: there is no response.
async fn status(at: SocketAddr, first: &str, request: &Ask) -> Option<u16> {
    let (head, _) = request.head(at, &now());
    let mut stream = connect(at, &format!("{first}{head}")).await;
    let _ = stream.write_all(&request.body).await;
    let mut answer = Vec::new();
    let read = timeout(PATIENCE, stream.read_to_end(&mut answer)).await;
    assert!(read.is_ok(), "the connection stays open");
    std::str::from_utf8(answer.get(9..12)?).ok()?.parse().ok()
}

/// The same at the https address, with `first` before the handshake.
async fn tls_status(world: &World, tls: &Tls, first: &str, request: &Ask) -> Option<u16> {
    let at = world.gateway.addresses().s3_tls.expect("listens");
    let (head, _) = request.head(at, &now());
    let answer = tls.exchange_on(connect(at, first).await, false, &head);
    answer.await.ok()?.get(9..12)?.parse().ok()
}

/// With headers, each request on a connection has its own client and TLS. A request that names no client is refused.
#[tokio::test]
async fn headers_name_the_client_of_each_request() {
    let world = World::with(|config| {
        config.behind_tls_proxy = true;
        trust(config, PROXY, None);
    })
    .await;
    let at = world.address;
    for request in preparations() {
        assert!(forwarded(request, CLIENT, "https").send(at).await.status < 300);
    }
    let mut stream = connect(at, "").await;
    for (request, expected) in [
        (forwarded(get(), CLIENT, "https"), 200),
        (forwarded(get(), DENIED, "https"), 403),
        (forwarded(get(), CLIENT, "http"), 403),
        (
            forwarded(
                get(),
                "192.0.2.7, [::ffff:192.0.2.66]:1, 127.0.0.1",
                "https",
            ),
            403,
        ),
        (
            forwarded(get(), DENIED, "https").header("forwarded", "for=192.0.2.7"),
            403,
        ),
        (get().header("x-forwarded-for", CLIENT), 200),
    ] {
        let reply = send(&mut stream, at, &request).await.expect("a response");
        assert_eq!(reply.status, expected, "{:?}", request.headers);
    }
    for request in [
        get(),
        get().header("forwarded", "for=192.0.2.7"),
        forwarded(get(), "192.0.2.7, unknown", "https"),
        iam(OTHER_KEY, &[("Action", "GetUser")]),
    ] {
        let reply = request.send(at).await;
        assert_eq!(reply.status, 400, "{:?}", request.headers);
        assert!(reply.text().contains("X-Forwarded-For"), "{}", reply.text());
    }
    assert_ne!(status(at, &announce(CLIENT), &get()).await, Some(200));
}

/// IAM decides by the real client, and a customer's key needs the client's own TLS.
#[tokio::test]
async fn iam_and_customer_keys_see_the_client() {
    let world = World::with(|config| {
        config.behind_tls_proxy = true;
        trust(config, PROXY, None);
    })
    .await;
    let at = world.address;
    let own = r#"{"Statement":{"Effect":"Allow","Action":"iam:GetUser","Resource":"*",
        "Condition":{"IpAddress":{"aws:SourceIp":"192.0.2.7"},"Bool":{"aws:SecureTransport":"true"}}}}"#;
    allow(&world, "neighbour", own).await;
    for (client, scheme, expected) in [
        (CLIENT, "https", 200),
        (CLIENT, "http", 403),
        (DENIED, "https", 403),
    ] {
        let request = iam(
            OTHER_KEY,
            &[("Action", "GetUser"), ("UserName", "neighbour")],
        );
        let reply = forwarded(request, client, scheme).send(at).await;
        assert_eq!(reply.status, expected, "{client} {scheme}");
    }
    forwarded(ask("PUT", "/bucket"), CLIENT, "https")
        .send(at)
        .await;
    for (scheme, expected) in [("https", 200), ("http", 400)] {
        let put = with_key(ask("PUT", "/bucket/key"), 1, false);
        let reply = forwarded(put, CLIENT, scheme).send(at).await;
        assert_eq!(reply.status, expected, "{}", reply.text());
    }
}

/// The PROXY protocol names the client before TLS, and headers then count for nothing. A connection without it is closed.
#[tokio::test]
async fn the_proxy_protocol_names_the_client_of_a_connection() {
    let tls = Tls::new();
    let world = World::with(|config| {
        with_tls(config, &tls);
        trust(config, "127.0.0.0/8", None);
    })
    .await;
    let at = world.address;
    for request in preparations() {
        let status = status(at, &announce(CLIENT), &request).await;
        assert!(status.expect("a response") < 300);
    }
    let forged = forwarded(get(), CLIENT, "https");
    for (first, over_http, over_https) in [
        (announce(CLIENT), Some(403), Some(200)),
        (announce(DENIED), Some(403), Some(403)),
        (announce_tls(None), Some(403), Some(200)),
        (announce_tls(Some(false)), Some(403), Some(403)),
        (announce_tls(Some(true)), Some(200), Some(200)),
        ("PROXY UNKNOWN\r\n".to_owned(), Some(403), Some(200)),
        (String::new(), None, None),
    ] {
        assert_eq!(status(at, &first, &forged).await, over_http, "{first}");
        let found = tls_status(&world, &tls, &first, &forged).await;
        assert_eq!(found, over_https, "{first}");
    }
    // The second header is the client's own.
    let twice = announce(DENIED) + &announce(CLIENT);
    assert_eq!(tls_status(&world, &tls, &twice, &get()).await, None);
}

/// `s3_behind_tls` makes headers count only at the http address, since TLS may be passed through to the other one.
/// `proxy_mode` decides for both.
#[tokio::test]
async fn each_address_believes_one_way() {
    let tls = Tls::new();
    let (with_headers, with_protocol) = (forwarded(get(), CLIENT, "https"), announce(CLIENT));
    // Whether the http and the https address believe headers.
    for (mode, at_http, at_https) in [
        (None, true, false),
        (Some(ProxyMode::Headers), true, true),
        (Some(ProxyMode::ProxyProtocol), false, false),
    ] {
        let world = World::with(|config| {
            config.behind_tls_proxy = true;
            with_tls(config, &tls);
            trust(config, PROXY, mode);
        })
        .await;
        let at = world.address;
        let first = if at_http { "" } else { with_protocol.as_str() };
        for request in preparations() {
            let status = status(at, first, &forwarded(request, CLIENT, "https")).await;
            assert!(status.expect("a response") < 300);
        }
        let admitted = [
            status(at, "", &with_headers).await,
            status(at, &with_protocol, &get()).await,
            tls_status(&world, &tls, "", &with_headers).await,
            tls_status(&world, &tls, &with_protocol, &get()).await,
        ];
        let admitted = admitted.map(|status| status == Some(200));
        assert_eq!(
            admitted,
            [at_http, !at_http, at_https, !at_https],
            "{mode:?}"
        );
    }
}

/// An address that is not trusted is the client, whatever it says.
#[tokio::test]
async fn other_addresses_are_not_believed() {
    for mode in [ProxyMode::Headers, ProxyMode::ProxyProtocol] {
        let tls = Tls::new();
        let world = World::with(|config| {
            with_tls(config, &tls);
            trust(config, "192.0.2.1", Some(mode));
        })
        .await;
        let at = world.address;
        for request in preparations() {
            assert!(request.send(at).await.status < 300);
        }
        let secure = forwarded(get(), CLIENT, "https");
        assert_eq!(status(at, "", &secure).await, Some(403));
        let denied = forwarded(get(), DENIED, "http");
        assert_eq!(tls_status(&world, &tls, "", &denied).await, Some(200));
        let first = announce(CLIENT);
        assert_eq!(status(at, &first, &ask("GET", "/")).await, Some(400));
        assert_eq!(tls_status(&world, &tls, &first, &get()).await, None);
    }
}

/// One client gets its share of the connections, and the proxy gets the rest for others.
/// Method: of eleven connections, a client opens nine. Two other clients then open one each.
#[tokio::test]
async fn limits_count_the_real_client() {
    for (mode, refused) in [
        (ProxyMode::Headers, Some(503)),
        (ProxyMode::ProxyProtocol, None),
    ] {
        let world = World::with(|config| {
            config.limits.connections = 11;
            trust(config, PROXY, Some(mode));
        })
        .await;
        let at = world.address;
        let mut clients = vec![(CLIENT, Some(200)); 8];
        clients.extend([
            (CLIENT, refused),
            ("192.0.2.8", Some(200)),
            ("192.0.2.9", Some(200)),
        ]);
        let mut open = Vec::new();
        for (client, expected) in clients {
            let first = match mode {
                ProxyMode::Headers => String::new(),
                ProxyMode::ProxyProtocol => announce(client),
            };
            let mut stream = connect(at, &first).await;
            let reply = send(&mut stream, at, &forwarded(ask("GET", "/"), client, "http")).await;
            assert_eq!(reply.map(|it| it.status), expected, "{mode} {}", open.len());
            open.push(stream);
        }
    }
}
