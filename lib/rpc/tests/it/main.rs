//! Calls over real sockets.

mod links;

use bytes::Bytes;
use ca::{Authority, Credentials, Identity, PeerCertificate, Role};
use futures::FutureExt;
use futures::future::BoxFuture;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use strongroom_rpc::{
    AddressBook, AddressResolver, CallError, CallResponse, Channel, Listener, PartError,
    PartReader, Request, Service, StatusCode, collect_body, empty_body, full_body, make_response,
    part_channel,
};
use types::{ClusterId, NodeId};

const CLUSTER: ClusterId = ClusterId::new([9; 16]);
const SERVER: NodeId = NodeId::new(4);

/// Echoes a body, joins its parts, or never answers.
#[derive(Default)]
struct Echo {
    calls: AtomicUsize,
}

impl Service for Echo {
    fn handle(
        self: Arc<Self>,
        caller: Arc<PeerCertificate>,
        request: Request,
    ) -> BoxFuture<'static, CallResponse> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        async move {
            let path = request.uri().path().to_owned();
            match path.as_str() {
                "/echo" => match collect_body(request.into_body(), 1000).await {
                    Some(bytes) => make_response(StatusCode::OK, bytes),
                    None => make_response(StatusCode::PAYLOAD_TOO_LARGE, ""),
                },
                "/who" => make_response(StatusCode::OK, caller.identity.uri()),
                "/parts" => {
                    let mut parts = PartReader::new(request.into_body(), 1 << 20);
                    let mut gathered = Vec::new();
                    loop {
                        match parts.next().await {
                            Ok(Some(part)) => gathered.extend_from_slice(&part),
                            Ok(None) => return make_response(StatusCode::OK, gathered),
                            Err(PartError::TooLong(_)) => {
                                return make_response(StatusCode::PAYLOAD_TOO_LARGE, "");
                            }
                            Err(_) => return make_response(StatusCode::BAD_REQUEST, ""),
                        }
                    }
                }
                _ => std::future::pending().await,
            }
        }
        .boxed()
    }
}

struct World {
    authority: Authority,
    book: AddressBook,
    echo: Arc<Echo>,
}

impl World {
    fn new() -> Self {
        Self {
            authority: Authority::load(&Authority::generate().unwrap()).unwrap(),
            book: AddressBook::default(),
            echo: Arc::default(),
        }
    }

    fn credentials(&self, role: Role, node: NodeId) -> Credentials {
        let identity = Identity::server(CLUSTER, role, node);
        self.authority.credentials(&identity, &[]).unwrap()
    }

    async fn listen(&self) -> Listener {
        self.listen_as(&self.credentials(Role::Storage, SERVER))
            .await
    }

    async fn listen_as(&self, own: &Credentials) -> Listener {
        let tls = own.mutual_tls_server(&[Role::Gateway]).unwrap();
        let anywhere: SocketAddr = "127.0.0.1:0".parse().unwrap();
        let echo = Arc::clone(&self.echo) as Arc<dyn Service>;
        let listener = Listener::bind(anywhere, tls, echo).await.unwrap();
        self.book.set(SERVER, listener.address());
        listener
    }

    fn channel(&self) -> Channel {
        let gateway = self.credentials(Role::Gateway, NodeId::new(7));
        let server = Identity::server(CLUSTER, Role::Storage, SERVER);
        let book: Arc<dyn AddressResolver> = Arc::new(self.book.clone());
        Channel::new(&gateway, server, book).unwrap()
    }
}

/// Calls share a connection, and a server is found again at a new address. A caller knows whether a failed call may
/// have been executed.
#[tokio::test]
async fn calls_are_answered_or_fail_with_a_known_outcome() {
    let world = World::new();
    let channel = world.channel();
    let unknown = channel.call("/echo", empty_body()).await;
    assert!(
        matches!(unknown, Err(CallError::NotSent { .. })),
        "{unknown:?}"
    );

    let listener = world.listen().await;
    let calls = (0..20_u8).map(|byte| channel.call("/echo", full_body(vec![byte; 10])));
    for (byte, answered) in (0..).zip(futures::future::join_all(calls).await) {
        assert_eq!(
            answered.unwrap(),
            (StatusCode::OK, Bytes::from(vec![byte; 10]))
        );
    }
    let (_, who) = channel.call("/who", empty_body()).await.unwrap();
    assert_eq!(who, format!("strongroom://{CLUSTER}/gateway/7"));
    let (status, _) = channel
        .call("/echo", full_body(vec![0; 1001]))
        .await
        .unwrap();
    assert_eq!(status, StatusCode::PAYLOAD_TOO_LARGE);

    let before = world.echo.calls.load(Ordering::Relaxed);
    let (broken, ()) = futures::join!(channel.call("/never", empty_body()), async {
        while world.echo.calls.load(Ordering::Relaxed) == before {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        listener.close().await;
    });
    assert!(
        matches!(broken, Err(CallError::Broken { .. })),
        "{broken:?}"
    );
    let gone = channel.call("/echo", empty_body()).await;
    assert!(matches!(gone, Err(CallError::NotSent { .. })), "{gone:?}");
    let _listener = world.listen().await;
    let (status, _) = channel.call("/echo", empty_body()).await.unwrap();
    assert_eq!(status, StatusCode::OK);
}

/// A removed caller gets no more answers: neither to its running call, nor on its open connection, nor on a new one.
#[tokio::test]
async fn a_removed_caller_is_cut_off() {
    let world = World::new();
    let own = world.credentials(Role::Storage, SERVER);
    let _listener = world.listen_as(&own).await;
    let (open, next) = (world.channel(), world.channel());
    assert_eq!(open.call("/echo", empty_body()).await.unwrap().0, 200);

    let before = world.echo.calls.load(Ordering::Relaxed);
    let (asked, ()) = futures::join!(open.call("/never", empty_body()), async {
        while world.echo.calls.load(Ordering::Relaxed) == before {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        own.trust().remove([NodeId::new(7)]);
    });
    assert!(matches!(asked, Err(CallError::Broken { .. })), "{asked:?}");
    let before = world.echo.calls.load(Ordering::Relaxed);
    for channel in [open, next] {
        let called = channel.call("/echo", empty_body()).await;
        assert!(called.is_err(), "{called:?}");
    }
    assert_eq!(world.echo.calls.load(Ordering::Relaxed), before);
}

/// A body that is produced while it is sent arrives part by part, even if it is larger than all windows. If it is given
/// up or has a part that is too long, the server notices.
#[tokio::test]
async fn streamed_bodies_are_whole_or_refused() {
    let world = World::new();
    let _listener = world.listen().await;
    let channel = world.channel();
    let part = vec![7; 700_000];
    let (parts, body) = part_channel();
    let (sent, answered) = futures::join!(
        async {
            for _ in 0..30 {
                parts.send(&part).await.unwrap();
            }
            parts.finish().await
        },
        channel.call("/parts", body)
    );
    sent.unwrap();
    let (status, gathered) = answered.unwrap();
    assert_eq!((status, gathered.len()), (StatusCode::OK, 30 * part.len()));

    let (parts, body) = part_channel();
    let (_, answered) = futures::join!(
        async {
            parts.send(b"the beginning").await.unwrap();
            drop(parts);
        },
        channel.call("/parts", body)
    );
    assert_eq!(answered.unwrap().0, StatusCode::BAD_REQUEST);

    let (parts, body) = part_channel();
    let long = vec![0; (1 << 20) + 1];
    let (_, answered) = futures::join!(
        // The server may stop reading before the end.
        async { drop(parts.send(&long).await) },
        channel.call("/parts", body)
    );
    assert_eq!(answered.unwrap().0, StatusCode::PAYLOAD_TOO_LARGE);
}

/// The head and the body of a call are written together.
/// Method: a relay counts the TLS records from the caller. Each write makes one.
#[tokio::test]
async fn a_call_is_one_write() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};

    let world = World::new();
    let listener = world.listen().await;
    let relay = TcpListener::bind("127.0.0.1:0").await.unwrap();
    world.book.set(SERVER, relay.local_addr().unwrap());
    let records = AtomicUsize::new(0);
    let relayed = async {
        let (mut from_caller, mut to_caller) = relay.accept().await.unwrap().0.into_split();
        let server = TcpStream::connect(listener.address()).await.unwrap();
        let (mut from_server, mut to_server) = server.into_split();
        tokio::spawn(async move { tokio::io::copy(&mut from_server, &mut to_caller).await });
        let mut head = [0; 5];
        while from_caller.read_exact(&mut head).await.is_ok() {
            let mut record = head.to_vec();
            record.resize(5 + usize::from(u16::from_be_bytes([head[3], head[4]])), 0);
            from_caller.read_exact(&mut record[5..]).await.unwrap();
            records.fetch_add(1, Ordering::Relaxed);
            to_server.write_all(&record).await.unwrap();
        }
    };
    let calls = async {
        let channel = world.channel();
        let mut counts = Vec::new();
        for _ in 0..10 {
            channel
                .call("/echo", full_body(vec![7; 900]))
                .await
                .unwrap();
            counts.push(records.swap(0, Ordering::Relaxed));
        }
        counts
    };
    tokio::select! {
        () = relayed => panic!("the connection has ended"),
        // The first calls share the connection with its handshake and its settings.
        counts = calls => assert_eq!(counts[2..], [1; 8]),
    }
}
