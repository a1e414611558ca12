//! Listeners: their limits, their shutdown, and the certificates of the admin API.

use crate::cluster::{ACCESS_KEY, OTHER_KEY, World};
use crate::wire::{Ask, ask, now};
use futures::future::BoxFuture;
use messages::AccountService;
use messages::accounts::AccessKeyState;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName};
use rustls::server::WebPkiClientVerifier;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use strongroom_gateway::{
    AdminConfig, AdminOperations, CheckRequest, ClusterSetup, Limits, RemoveOrphansRequest,
    ReplaceRequest, ScrubRequest, SetupFuture, StatusReporter, TlsEndpoint,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;
use types::size::ByteCount;
use types::{DiskId, NodeId};

/// Shutdown lets open requests finish, closes idle connections, and accepts no more.
/// Method: an upload whose body is half sent, and a silent connection.
#[tokio::test]
async fn shutdown_drains() {
    let world = World::new().await;
    let at = world.address;
    ask("PUT", "/bucket").send(at).await;
    let _idle = TcpStream::connect(at).await.expect("listens");
    let mut upload = TcpStream::connect(at).await.expect("listens");
    let (head, _) = ask("PUT", "/bucket/key")
        .header("expect", "100-continue")
        .body("123456789")
        .head(at, &now());
    upload.write_all(head.as_bytes()).await.expect("sent");
    let mut interim = [0; 25];
    upload.read_exact(&mut interim).await.expect("asked for");
    upload.write_all(b"1234").await.expect("sent");

    let shutdown = tokio::spawn(world.gateway.shutdown());
    tokio::task::yield_now().await;
    upload.write_all(b"56789").await.expect("still served");
    let mut answer = Vec::new();
    upload.read_to_end(&mut answer).await.expect("answered");
    assert!(answer.starts_with(b"HTTP/1.1 200"));
    let ended = tokio::time::timeout(Duration::from_secs(10), shutdown).await;
    ended.expect("it ends").expect("in order");
    assert!(TcpStream::connect(at).await.is_err());
    world.client.shutdown().await;
}

/// An upload whose client stops sending is abandoned.
/// Method: a short idle timeout; a body that stops in the middle.
#[tokio::test]
async fn bodies_must_move() {
    let world = World::with(|config| config.limits.idle_timeout = Duration::from_millis(50)).await;
    let at = world.address;
    ask("PUT", "/bucket").send(at).await;
    let (head, _) = ask("PUT", "/bucket/key").body("123456789").head(at, &now());
    let mut upload = TcpStream::connect(at).await.expect("listens");
    upload.write_all(head.as_bytes()).await.expect("sent");
    upload.write_all(b"1234").await.expect("sent");
    let mut answer = Vec::new();
    upload.read_to_end(&mut answer).await.expect("answered");
    let answer = String::from_utf8(answer).expect("text");
    assert!(answer.starts_with("HTTP/1.1 400"), "{answer}");
    assert!(answer.contains("RequestTimeout"), "{answer}");
    assert_eq!(ask("HEAD", "/bucket/key").send(at).await.status, 404);
}

/// An upload whose client sends very slowly is abandoned, too.
/// Method: one byte at each fraction of a short idle timeout, until the server answers.
#[tokio::test]
async fn bodies_may_not_trickle() {
    let idle = Duration::from_millis(200);
    let world = World::with(|config| config.limits.idle_timeout = idle).await;
    let at = world.address;
    ask("PUT", "/bucket").send(at).await;
    let put = ask("PUT", "/bucket/key").body(vec![0; 100_000]);
    let (head, _) = put.head(at, &now());
    let upload = TcpStream::connect(at).await.expect("listens");
    let (mut answers, mut upload) = upload.into_split();
    upload.write_all(head.as_bytes()).await.expect("sent");
    let trickle = async {
        let mut ticks = tokio::time::interval(idle / 10);
        loop {
            ticks.tick().await;
            if upload.write_all(b"0").await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    };
    let mut answer = Vec::new();
    tokio::select! {
        () = trickle => {}
        read = answers.read_to_end(&mut answer) => drop(read),
        () = tokio::time::sleep(Duration::from_secs(10)) => {}
    }
    let answer = String::from_utf8(answer).expect("text");
    assert!(answer.contains("RequestTimeout"), "{answer}");
    assert_eq!(ask("HEAD", "/bucket/key").send(at).await.status, 404);
}

/// A client may pause much longer while it reads a response than while it sends a body, and then gets the whole
/// response. But it may not pause for ever.
/// Method: a client reads the beginning of an object that is larger than the buffers of the sockets. Its memory is
/// returned only after the connection was closed.
#[tokio::test]
async fn downloads_may_pause() {
    let short = Duration::from_millis(500);
    let object: Vec<u8> = (0..=250).cycle().take(16 << 20).collect();
    for (pause, look_for, whole) in [
        (Limits::default().pause_timeout, 3 * short, true),
        (short, Duration::from_secs(20), false),
    ] {
        let world = World::with(|config| {
            config.limits.idle_timeout = short;
            config.limits.pause_timeout = pause;
        })
        .await;
        let at = world.address;
        ask("PUT", "/bucket").send(at).await;
        let put = ask("PUT", "/bucket/key").payload("UNSIGNED-PAYLOAD");
        assert_eq!(put.body(object.clone()).send(at).await.status, 200);

        let (head, _) = ask("GET", "/bucket/key").head(at, &now());
        let mut download = TcpStream::connect(at).await.expect("listens");
        download.write_all(head.as_bytes()).await.expect("sent");
        let mut answer = vec![0; 1000];
        download.read_exact(&mut answer).await.expect("it begins");
        let given_up = async {
            while world.client.budget().used() > ByteCount::ZERO {
                sleep(Duration::from_millis(10)).await;
            }
        };
        assert_eq!(timeout(look_for, given_up).await.is_err(), whole);
        // Reading from a closed connection may end with an error.
        let _ = download.read_to_end(&mut answer).await;
        assert_eq!(answer.ends_with(&object), whole);
    }
}

/// A transfer ends soon after its access key was disabled. Transfers with other keys continue.
/// Method: two users, each with a half-sent upload and a half-read download. The key of one user is disabled.
#[tokio::test]
async fn a_transfer_ends_with_its_key() {
    let world =
        World::with(|config| config.limits.key_recheck_interval = Duration::from_millis(50)).await;
    let at = world.address;
    let object = vec![7_u8; 16 << 20];
    let by = |key: &str, mut ask: Ask| {
        ask.access_key = key.into();
        ask
    };
    let mut transfers = Vec::new();
    for (key, bucket) in [(OTHER_KEY, "theirs"), (ACCESS_KEY, "mine")] {
        by(key, ask("PUT", format!("/{bucket}"))).send(at).await;
        let put = ask("PUT", format!("/{bucket}/key")).payload("UNSIGNED-PAYLOAD");
        let put = by(key, put.body(object.clone())).send(at).await;
        assert_eq!(put.status, 200);

        let get = by(key, ask("GET", format!("/{bucket}/key")));
        let mut download = TcpStream::connect(at).await.expect("listens");
        let (head, _) = get.head(at, &now());
        download.write_all(head.as_bytes()).await.expect("sent");
        let mut answer = vec![0; 1000];
        download.read_exact(&mut answer).await.expect("it begins");

        let put = by(
            key,
            ask("PUT", format!("/{bucket}/other")).body("123456789"),
        );
        let mut upload = TcpStream::connect(at).await.expect("listens");
        let (head, _) = put.head(at, &now());
        upload.write_all(head.as_bytes()).await.expect("sent");
        upload.write_all(b"1234").await.expect("sent");
        transfers.push((download, answer, upload));
    }
    let disabled = world
        .service
        .set_key_state(OTHER_KEY.into(), AccessKeyState::Disabled);
    disabled.await.expect("disabled");

    for (of, (mut download, mut taken, mut upload)) in transfers.into_iter().enumerate() {
        let goes_on = of == 1;
        let mut answer = Vec::new();
        if goes_on {
            upload.write_all(b"56789").await.expect("still served");
        }
        // Reading from a closed connection ends with an error.
        let ended = timeout(Duration::from_secs(20), upload.read_to_end(&mut answer));
        let _ = ended.await.expect("it ends");
        assert_eq!(answer.starts_with(b"HTTP/1.1 200"), goes_on);
        let ended = timeout(Duration::from_secs(20), async {
            // A fast reader could have the whole object before the key is checked again. This one takes five seconds.
            while !goes_on
                && (&mut download)
                    .take(32 << 10)
                    .read_to_end(&mut taken)
                    .await?
                    > 0
            {
                sleep(Duration::from_millis(10)).await;
            }
            download.read_to_end(&mut taken).await
        });
        let _ = ended.await.expect("it ends");
        assert_eq!(taken.ends_with(&object), goes_on);
    }
}

/// A connection stays open until its client has read the last response.
/// Method: a limit of one connection, and an object that fits into the buffers of the sockets. Its client pauses while
/// another one waits for the connection.
#[tokio::test]
async fn connections_wait_for_the_last_response() {
    let world = World::with(|config| {
        config.limits.connections = 1;
        config.limits.head_timeout = Duration::from_millis(500);
    })
    .await;
    let at = world.address;
    ask("PUT", "/bucket").send(at).await;
    let object = vec![7_u8; 1 << 20];
    let put = ask("PUT", "/bucket/key").body(object.clone());
    assert_eq!(put.send(at).await.status, 200);
    for end in ["close", "keep-alive"] {
        let (head, _) = ask("GET", "/bucket/key").head(at, &now());
        let head = head.replace("connection: close", &format!("connection: {end}"));
        let mut paused = TcpStream::connect(at).await.expect("listens");
        paused.write_all(head.as_bytes()).await.expect("sent");
        let mut answer = vec![0; 1000];
        paused.read_exact(&mut answer).await.expect("it begins");
        let look = ask("HEAD", "/bucket/key");
        let mut next = pin!(look.send(at));
        let served = timeout(Duration::from_secs(2), &mut next).await;
        assert!(served.is_err(), "{end}");
        let (read, next) = tokio::join!(paused.read_to_end(&mut answer), next);
        read.expect("all of it");
        assert!(answer.ends_with(&object), "{end}");
        assert_eq!(next.status, 200, "{end}");
    }
}

/// One address cannot keep others out.
/// Method: one address opens more connections than the limit, and stays silent. Another one sends a request.
#[tokio::test]
async fn no_address_has_all_connections() {
    let world = World::with(|config| config.limits.connections = 10).await;
    let at = world.address;
    let mut greedy = Vec::new();
    for _ in 0..20 {
        greedy.push(TcpStream::connect(at).await.expect("listens"));
    }
    let socket = TcpSocket::new_v4().expect("a socket");
    let other = SocketAddr::from(([127, 0, 0, 2], 0));
    socket.bind(other).expect("loopback has many addresses");
    let mut other = socket.connect(at).await.expect("listens");
    let (list, _) = ask("GET", "/").head(at, &now());
    other.write_all(list.as_bytes()).await.expect("sent");
    let mut answer = String::new();
    let read = timeout(Duration::from_secs(20), other.read_to_string(&mut answer)).await;
    read.expect("it is let in").expect("answered");
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
}

/// The head of a request is limited to what S3 allows.
/// Method: a header with a length that is accepted, and one that is too long.
#[tokio::test]
async fn heads_are_bounded() {
    let world = World::new().await;
    let at = world.address;
    let fits = ask("GET", "/").header("padding", &"x".repeat(48 << 10));
    assert_eq!(fits.send(at).await.status, 200);
    let large = ask("GET", "/").header("padding", &"x".repeat(128 << 10));
    let (head, _) = large.head(at, &now());
    let mut stream = TcpStream::connect(at).await.expect("listens");
    // The server closes the connection over unread bytes, and the client may see that before the response.
    let _ = stream.write_all(head.as_bytes()).await;
    let mut answer = Vec::new();
    let _ = stream.read_to_end(&mut answer).await;
    let answer = String::from_utf8(answer).expect("text");
    assert!(
        answer.is_empty() || answer.starts_with("HTTP/1.1 431"),
        "{answer}"
    );
}

/// The admin API answers only clients with a certificate. S3 over TLS answers S3 clients.
/// Method: requests with and without a certificate of the same authority.
#[tokio::test]
async fn the_admin_door_wants_a_certificate() {
    let tls = Tls::new();
    let free = SocketAddr::from(([127, 0, 0, 1], 0));
    let world = World::with(|config| {
        config.s3_tls = Some(TlsEndpoint::fixed(free, tls.server(false)));
        config.admin = Some(tls.admin());
    })
    .await;
    let addresses = world.gateway.addresses();
    let admin = addresses.admin.expect("listens");
    let request = "GET /healthz HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";
    let answer = tls.exchange(admin, true, request).await.expect("let in");
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    assert!(tls.exchange(admin, false, request).await.is_err());
    let s3 = addresses.s3_tls.expect("listens");
    let (list, _) = ask("GET", "/").head(s3, &now());
    let answer = tls.exchange(s3, false, &list).await.expect("let in");
    assert!(answer.contains("<ListAllMyBucketsResult"), "{answer}");
}

struct Quiet;

impl StatusReporter for Quiet {
    fn ready(&self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async { Ok(()) })
    }
    fn status(&self) -> BoxFuture<'_, serde_json::Value> {
        Box::pin(async { serde_json::Value::Null })
    }
    fn metrics(&self) -> String {
        String::new()
    }
}

impl AdminOperations for Quiet {
    fn replace(
        &self,
        lost: DiskId,
        request: ReplaceRequest,
    ) -> BoxFuture<'_, Result<DiskId, String>> {
        let replaced = match lost.get() {
            4 => Ok(DiskId::new(9)),
            6 if request.lost => Ok(DiskId::new(10)),
            _ => Err(format!("{lost} serves")),
        };
        Box::pin(async { replaced })
    }
    fn remove_orphans(
        &self,
        disk: DiskId,
        request: RemoveOrphansRequest,
    ) -> BoxFuture<'_, Result<(), String>> {
        let seen = (disk.get(), request.orphans) == (4, 7000);
        let collected = seen.then_some(()).ok_or("look again".to_owned());
        Box::pin(async { collected })
    }
    fn begin_check(&self, request: CheckRequest) -> BoxFuture<'_, Result<(), String>> {
        let began = request.deep.then_some(()).ok_or("one runs".to_owned());
        Box::pin(async { began })
    }
    fn check_progress(&self) -> serde_json::Value {
        serde_json::json!({ "done": true })
    }
    fn begin_scrub(&self, request: ScrubRequest) -> BoxFuture<'_, Result<(), String>> {
        let began = match request.disk {
            Some(disk) if disk.get() != 4 => Err(format!("there is no disk {}", disk.get())),
            _ => Ok(()),
        };
        Box::pin(async { began })
    }
    fn scrub_progress(&self) -> BoxFuture<'_, serde_json::Value> {
        Box::pin(async { serde_json::json!([{ "disk": 4 }]) })
    }
    fn setup(&self) -> Option<Arc<dyn ClusterSetup>> {
        Some(Arc::new(Quiet))
    }
}

impl ClusterSetup for Quiet {
    fn add_node(&self) -> SetupFuture<'_, NodeId> {
        Box::pin(async { Ok(NodeId::new(12)) })
    }
}

/// An authority, and one certificate of it for `localhost`, used by both sides.
pub(crate) struct Tls {
    roots: Arc<RootCertStore>,
    certificate: CertificateDer<'static>,
    key: Vec<u8>,
}

impl Tls {
    pub(crate) fn new() -> Self {
        let authority_key = KeyPair::generate().expect("a key");
        let mut authority = CertificateParams::new(Vec::<String>::new()).expect("valid");
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let root = authority.self_signed(&authority_key).expect("signed");
        let key = KeyPair::generate().expect("a key");
        let params = CertificateParams::new(vec!["localhost".to_owned()]).expect("valid");
        let issuer = Issuer::new(authority, authority_key);
        let certificate = params.signed_by(&key, &issuer).expect("signed");
        let mut roots = RootCertStore::empty();
        roots.add(root.der().clone()).expect("a root");
        Self {
            roots: Arc::new(roots),
            certificate: certificate.der().clone(),
            key: key.serialize_der(),
        }
    }

    /// An admin API on a free port.
    pub(crate) fn admin(&self) -> AdminConfig {
        let free = SocketAddr::from(([127, 0, 0, 1], 0));
        AdminConfig {
            listen: TlsEndpoint::fixed(free, self.server(true)),
            report: Arc::new(Quiet),
            operations: Arc::new(Quiet),
        }
    }

    fn identity(&self) -> (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>) {
        let key = PrivatePkcs8KeyDer::from(self.key.clone());
        (vec![self.certificate.clone()], key.into())
    }

    fn provider() -> Arc<rustls::crypto::CryptoProvider> {
        Arc::new(rustls::crypto::aws_lc_rs::default_provider())
    }

    pub(crate) fn server(&self, mutual: bool) -> Arc<rustls::ServerConfig> {
        let builder = rustls::ServerConfig::builder_with_provider(Self::provider())
            .with_safe_default_protocol_versions()
            .expect("versions");
        let roots = Arc::clone(&self.roots);
        let verifier = WebPkiClientVerifier::builder_with_provider(roots, Self::provider());
        let builder = if mutual {
            builder.with_client_cert_verifier(verifier.build().expect("roots"))
        } else {
            builder.with_no_client_auth()
        };
        let (chain, key) = self.identity();
        Arc::new(builder.with_single_cert(chain, key).expect("a pair"))
    }

    pub(crate) async fn exchange(
        &self,
        at: SocketAddr,
        shown: bool,
        request: &str,
    ) -> io::Result<String> {
        let stream = TcpStream::connect(at).await?;
        self.exchange_on(stream, shown, request).await
    }

    pub(crate) async fn exchange_on(
        &self,
        stream: TcpStream,
        shown: bool,
        request: &str,
    ) -> io::Result<String> {
        let builder = rustls::ClientConfig::builder_with_provider(Self::provider())
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_root_certificates(Arc::clone(&self.roots));
        let config = if shown {
            let (chain, key) = self.identity();
            builder.with_client_auth_cert(chain, key).expect("a pair")
        } else {
            builder.with_no_client_auth()
        };
        let connector = TlsConnector::from(Arc::new(config));
        let name = ServerName::try_from("localhost").expect("a name");
        let mut stream = connector.connect(name, stream).await?;
        stream.write_all(request.as_bytes()).await?;
        let mut answer = String::new();
        match stream.read_to_string(&mut answer).await {
            // The server closes the connection without a TLS shutdown.
            Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => Err(error),
            _ => Ok(answer),
        }
    }
}
