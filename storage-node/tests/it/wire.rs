//! The shard service over the network: who may connect, what is limited, and what happens to interrupted
//! requests.

use crate::face::{ClusterCertificates, GATEWAY, Way};
use crate::scrubs::FakeScrubs;
use crate::world::{CLUSTER, DISK, NODE, node, read_all, run, shard, stamped};
use bytes::Bytes;
use ca::{Authority, Credentials, Identity, PeerCertificate, Role};
use disk::sim::SimDisk;
use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use messages::ShardStore;
use messages::shard_http::{self, MAX_BLOCKS_PER_SHARD, MAX_PUT_BYTES, MAX_SHARD_BYTES, Resource};
use messages::shard_store::{DiskCheck, DiskReport, PutError, PutShard, ReadError, ReadShard};
use rpc::bulk::{BulkLimits, PoolLimits};
use rpc::{AddressBook, AddressResolver, TransportStream};
use rustls::ClientConfig;
use rustls::client::Resumption;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use strongroom_storage_node::{ExtraServices, ServeLimits, ShardServer, VolumeLimits};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::Semaphore;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use types::block::FRAMED_BLOCK_BYTES;
use types::shard::ChunkDescription;
use types::{ByteCount, ClusterId, DiskId, NodeId, ShardKey};

const SOON: Duration = Duration::from_secs(20);

/// Answers reads with as much as was requested, and puts when it is allowed to.
pub(crate) struct Fake {
    under_way: AtomicUsize,
    pub(crate) answers: Semaphore,
}

impl Fake {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self {
            under_way: AtomicUsize::new(0),
            answers: Semaphore::new(0),
        })
    }

    pub(crate) async fn under_way(&self, count: usize) {
        eventually(|| self.under_way.load(Ordering::SeqCst) == count).await;
    }
}

pub(crate) async fn eventually(mut holds: impl FnMut() -> bool) {
    let waiting = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(SOON, waiting).await.expect("soon");
}

/// Content of a fake disk. Every block is different.
pub(crate) fn content(first: u32, blocks: u32) -> Bytes {
    let of_block = |block: u32| vec![u8::try_from(block % 251).unwrap(); FRAMED_BLOCK_BYTES];
    let blocks: Vec<_> = (first..first + blocks).map(of_block).collect();
    blocks.concat().into()
}

impl ShardStore for Fake {
    fn put(&self, request: PutShard) -> BoxFuture<'_, Result<(), PutError>> {
        async move {
            self.under_way.fetch_add(1, Ordering::SeqCst);
            self.answers.acquire().await.unwrap().forget();
            self.under_way.fetch_sub(1, Ordering::SeqCst);
            // The request is held as long as it is being stored.
            drop(request);
            Ok(())
        }
        .boxed()
    }

    fn read(&self, request: ReadShard) -> BoxFuture<'_, Result<Bytes, ReadError>> {
        std::future::ready(Ok(content(request.first_block, request.blocks))).boxed()
    }

    fn describe(
        &self,
        _: DiskId,
        key: ShardKey,
    ) -> BoxFuture<'_, Result<ChunkDescription, ReadError>> {
        std::future::ready(Err(ReadError::Missing { key })).boxed()
    }

    fn report(&self) -> BoxFuture<'_, Vec<DiskReport>> {
        std::future::ready(Vec::new()).boxed()
    }
}

/// A request for blocks of a fake disk's shard.
pub(crate) fn blocks(first_block: u32, blocks: u32) -> ReadShard {
    ReadShard {
        disk: DISK,
        key: shard(DISK, 1, 1, 0).key,
        first_block,
        blocks,
        check: DiskCheck::Checksums,
    }
}

/// Counts connections.
struct Counted {
    book: AddressBook,
    connections: AtomicUsize,
}

impl AddressResolver for Counted {
    fn resolve(&self, node: NodeId) -> Option<types::HostAddress> {
        self.book.resolve(node)
    }

    fn connect(
        &self,
        node: NodeId,
        options: rpc::SocketOptions,
    ) -> BoxFuture<'static, io::Result<Box<dyn TransportStream>>> {
        self.connections.fetch_add(1, Ordering::SeqCst);
        self.book.connect(node, options)
    }
}

/// A connection on which a test can send any bytes.
async fn raw(server: &ShardServer, tls: ClientConfig) -> io::Result<TlsStream<TcpStream>> {
    // A size that is set stays small. Otherwise the kernel would enlarge the buffer until it holds the whole
    // unread answer.
    let socket = TcpSocket::new_v4()?;
    socket.set_recv_buffer_size(16 << 10)?;
    let socket = socket.connect(server.address()).await?;
    socket.set_nodelay(true)?;
    let name = Identity::server(CLUSTER, Role::Storage, NODE).server_name();
    TlsConnector::from(Arc::new(tls))
        .connect(name, socket)
        .await
}

/// Reads the head of the next answer. Returns its status.
async fn status(stream: &mut TlsStream<TcpStream>) -> io::Result<u16> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await?);
    }
    let text = String::from_utf8(head).expect("a head is text");
    Ok(text[9..12].parse().expect("a status"))
}

pub(crate) async fn say(
    server: &ShardServer,
    tls: ClientConfig,
    request: &[u8],
) -> io::Result<u16> {
    let mut stream = raw(server, tls).await?;
    stream.write_all(request).await?;
    status(&mut stream).await
}

/// A PUT as bytes. `said` is the length that it claims.
fn put_bytes(put: &PutShard, said: usize) -> Vec<u8> {
    let path = Resource::Shard(put.disk, put.key).path();
    let head = format!("PUT {path} HTTP/1.1\r\nhost: a\r\ncontent-length: {said}\r\n\r\n");
    [
        head.as_bytes(),
        &shard_http::encode_preamble(put),
        &put.payload,
    ]
    .concat()
}

pub(crate) fn body_length(put: &PutShard) -> usize {
    shard_http::encode_preamble(put).len() + put.payload.len()
}

fn operator(certificates: &ClusterCertificates) -> Credentials {
    let issued = certificates
        .authority()
        .client_files(&Identity::operator(CLUSTER), 90)
        .unwrap();
    let certificate = CertificateDer::from_pem_slice(issued.certificate_pem.as_bytes()).unwrap();
    let key = PrivateKeyDer::from_pem_slice(issued.key_pem.as_bytes()).unwrap();
    Credentials::new(
        certificates.authority().certificate(),
        vec![certificate],
        key,
    )
    .unwrap()
}

/// Gateways write, read and start scrubs. Other storage servers read. Nobody else is accepted. Method: a table of
/// certificates and requests.
#[test]
fn certificates_open_what_they_should() {
    run(async {
        let certificates = ClusterCertificates::new();
        let fake = Fake::new();
        fake.answers.add_permits(100);
        let scrubs = FakeScrubs::of(&[DISK]);
        let server = certificates.serve_with_scrubs(NODE, fake, scrubs).await;
        let put = shard(DISK, 1, 100, 0);
        let put = put_bytes(&put, body_length(&put));
        let get = format!(
            "GET {} HTTP/1.1\r\nhost: a\r\n\r\n",
            shard_http::format_read_target(&blocks(0, 1))
        );
        let scrub = "GET /scrub HTTP/1.1\r\nhost: a\r\n\r\n";
        let begin = "POST /scrub HTTP/1.1\r\nhost: a\r\ncontent-length: 0\r\n\r\n";
        let requests = [&put[..], get.as_bytes(), scrub.as_bytes(), begin.as_bytes()];
        let other = Authority::load(&Authority::generate().unwrap()).unwrap();
        let theirs = Identity::server(CLUSTER, Role::Gateway, GATEWAY);
        let theirs = other.credentials(&theirs, &[]).unwrap();
        let theirs = theirs
            .with_authority(certificates.authority().certificate())
            .unwrap();
        let of = |role| {
            certificates
                .of(CLUSTER, role, NodeId::new(8))
                .client()
                .unwrap()
        };
        let elsewhere = certificates.of(ClusterId::new([1; 16]), Role::Gateway, GATEWAY);
        let mut roots = rustls::RootCertStore::empty();
        roots
            .add(certificates.authority().certificate().clone())
            .unwrap();
        let nobody = ca::provider::client_builder()
            .with_root_certificates(roots)
            .with_no_client_auth();
        let cases = [
            ("a gateway", of(Role::Gateway), [200; 4]),
            ("a storage server", of(Role::Storage), [403, 200, 403, 403]),
            ("a metadata server", of(Role::Metadata), [0; 4]),
            (
                "the operator",
                operator(&certificates).client().unwrap(),
                [0; 4],
            ),
            ("another authority's", theirs.client().unwrap(), [0; 4]),
            ("another cluster's", elsewhere.client().unwrap(), [0; 4]),
            ("nobody", nobody, [0; 4]),
        ];
        for (who, tls, expected) in cases {
            for (request, expected) in requests.into_iter().zip(expected) {
                let answered = say(&server, tls.clone(), request).await;
                assert_eq!(
                    *answered.as_ref().unwrap_or(&0),
                    expected,
                    "{who}: {answered:?}"
                );
            }
        }
        server.shutdown().await;
    });
}

/// A removed server gets nothing more: neither on an open connection, nor by resuming a TLS session. Method:
/// a client that keeps its sessions.
#[test]
fn a_removed_server_is_cut_off() {
    run(async {
        let certificates = ClusterCertificates::new();
        let own = certificates.of(CLUSTER, Role::Storage, NODE);
        let anywhere = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let server = ShardServer::start(anywhere, &own, Fake::new(), ServeLimits::default());
        let server = server.await.unwrap();
        let ask = b"GET /disks HTTP/1.1\r\nhost: a\r\n\r\n";
        let mut tls = certificates.gateway().client().unwrap();
        tls.resumption = Resumption::in_memory_sessions(8);
        assert_eq!(say(&server, tls.clone(), ask).await.unwrap(), 200);
        let mut open = raw(&server, tls.clone()).await.unwrap();

        own.trust().remove([GATEWAY]);
        assert!(
            say(&server, tls, ask).await.is_err(),
            "a session was resumed"
        );
        // The connection may close before the request is written.
        drop(open.write_all(ask).await);
        assert!(status(&mut open).await.is_err());
        server.shutdown().await;
    });
}

/// Operators only reach the services for operators, and no shards. Nobody else reaches these services.
#[test]
fn operators_are_answered_apart() {
    use rpc::{CallResponse, Request, Service, StatusCode, make_response};
    struct Ours;
    impl Service for Ours {
        fn handle(
            self: Arc<Self>,
            _: Arc<PeerCertificate>,
            _: Request,
        ) -> BoxFuture<'static, CallResponse> {
            std::future::ready(make_response(StatusCode::ACCEPTED, "")).boxed()
        }
    }
    run(async {
        let certificates = ClusterCertificates::new();
        let own = certificates.of(CLUSTER, Role::Storage, NODE);
        let anywhere = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let beside = ExtraServices {
            scrubs: None,
            operators: Some(Arc::new(Ours)),
        };
        let server =
            ShardServer::start_with(anywhere, &own, Fake::new(), beside, ServeLimits::default());
        let server = server.await.unwrap();
        let (operator, gateway) = (
            operator(&certificates).client().unwrap(),
            certificates.gateway().client().unwrap(),
        );
        for (path, theirs) in [("/disks", 200), ("/disks/4/replace", 404)] {
            let ask = format!("GET {path} HTTP/1.1\r\nhost: a\r\n\r\n");
            let asked = async |tls| say(&server, tls, ask.as_bytes()).await.unwrap();
            assert_eq!(asked(operator.clone()).await, 202, "{path}");
            assert_eq!(asked(gateway.clone()).await, theirs, "{path}");
        }
        server.shutdown().await;
    });
}

/// Anything that is not a request of the service gets an error, and has no effect.
#[test]
fn other_requests_are_refused() {
    run(async {
        let certificates = ClusterCertificates::new();
        let fake = Fake::new();
        fake.answers.add_permits(100);
        let server = certificates.serve(fake, ServeLimits::default()).await;
        let tls = certificates.gateway().client().unwrap();
        let put = shard(DISK, 1, 100, 0);
        let path = Resource::Shard(DISK, put.key).path();
        for (expected, request) in [
            (404, "GET / HTTP/1.1\r\nhost: a\r\n\r\n".to_owned()),
            (404, format!("GET {path}/ HTTP/1.1\r\nhost: a\r\n\r\n")),
            (400, format!("GET {path} HTTP/1.1\r\nhost: a\r\n\r\n")),
            (
                400,
                format!("GET {path}?first=0 HTTP/1.1\r\nhost: a\r\n\r\n"),
            ),
            (405, format!("DELETE {path} HTTP/1.1\r\nhost: a\r\n\r\n")),
            (
                405,
                format!("POST {path} HTTP/1.1\r\nhost: a\r\ncontent-length: 0\r\n\r\n"),
            ),
            (404, "GET /scrub HTTP/1.1\r\nhost: a\r\n\r\n".to_owned()),
            (
                405,
                "PUT /disks HTTP/1.1\r\nhost: a\r\ncontent-length: 0\r\n\r\n".to_owned(),
            ),
            (
                400,
                format!("PUT {path} HTTP/1.1\r\nhost: a\r\ncontent-length: 0\r\n\r\n"),
            ),
            (
                400,
                format!(
                    "PUT {path} HTTP/1.1\r\nhost: a\r\ncontent-length: 5\r\n\r\n\0\0\0\x01\x02"
                ),
            ),
            (
                411,
                format!(
                    "PUT {path} HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n"
                ),
            ),
            (
                413,
                format!(
                    "PUT {path} HTTP/1.1\r\nhost: a\r\ncontent-length: {}\r\n\r\n",
                    MAX_PUT_BYTES + 1
                ),
            ),
        ] {
            let answered = say(&server, tls.clone(), request.as_bytes()).await;
            assert_eq!(answered.unwrap(), expected, "{request}");
        }
        server.shutdown().await;
    });
}

/// If the body is longer or shorter than the request says, nothing is stored.
#[test]
fn lengths_must_be_true() {
    run(async {
        let disk = stamped(1).await;
        let face = Way::Wire
            .to(node(&disk, VolumeLimits::default()).await)
            .await;
        let certificates = ClusterCertificates::new();
        let server = certificates
            .serve(face.shards(), ServeLimits::default())
            .await;
        let tls = certificates.gateway().client().unwrap();
        let put = shard(DISK, 1, 70_000, 0);
        let key = put.key;
        let length = body_length(&put);
        // The rest of a longer body is taken for the next request, and is not a valid one.
        let mut stream = raw(&server, tls.clone()).await.unwrap();
        stream
            .write_all(&put_bytes(&put, length - 1))
            .await
            .unwrap();
        assert_eq!(status(&mut stream).await.unwrap(), 422);
        assert_eq!(
            read_all(&*face, &put).await,
            Err(ReadError::Missing { key })
        );
        // A shorter body never ends; the client closes the connection.
        let mut stream = raw(&server, tls.clone()).await.unwrap();
        stream
            .write_all(&put_bytes(&put, length + 1))
            .await
            .unwrap();
        stream.shutdown().await.unwrap();
        assert_ne!(status(&mut stream).await.unwrap_or(0), 200);
        assert_eq!(
            read_all(&*face, &put).await,
            Err(ReadError::Missing { key })
        );
        assert_eq!(
            say(&server, tls, &put_bytes(&put, length)).await.unwrap(),
            200
        );
        assert!(read_all(&*face, &put).await.unwrap() == put.payload);
        server.shutdown().await;
        face.shutdown().await;
    });
}

/// If the connection of a put is cut, the whole shard is stored or nothing, and the put can be sent again.
/// Method: cut after each of many lengths.
#[test]
fn a_put_that_is_cut_is_whole_or_absent() {
    run(async {
        let disk = stamped(1).await;
        let face = Way::Wire
            .to(node(&disk, VolumeLimits::default()).await)
            .await;
        let certificates = ClusterCertificates::new();
        let server = certificates
            .serve(face.shards(), ServeLimits::default())
            .await;
        let tls = certificates.gateway().client().unwrap();
        let length = put_bytes(&shard(DISK, 0, 200_000, 0), 0).len();
        for (chunk, cut) in (0..).zip((0..length).step_by(9973).chain([length])) {
            let put = shard(DISK, chunk, 200_000, 0);
            let bytes = put_bytes(&put, body_length(&put));
            let mut stream = raw(&server, tls.clone()).await.unwrap();
            stream
                .write_all(&bytes[..cut.min(bytes.len())])
                .await
                .unwrap();
            stream.flush().await.unwrap();
            drop(stream);
            match read_all(&*face, &put).await {
                Ok(stored) => assert!(stored == put.payload && cut >= bytes.len()),
                Err(error) => assert_eq!(error, ReadError::Missing { key: put.key }),
            }
            assert_eq!(face.put(put.clone()).await, Ok(()));
            assert!(read_all(&*face, &put).await.unwrap() == put.payload);
        }
        server.shutdown().await;
        face.shutdown().await;
    });
}

pub(crate) fn short() -> ServeLimits {
    ServeLimits {
        send_memory: ByteCount::new(MAX_SHARD_BYTES as u64 + 4096),
        receive_memory: ByteCount::new(3 << 20),
        memory_wait: Duration::ZERO,
        bulk: BulkLimits {
            idle: Duration::from_millis(500),
            drain: Duration::from_millis(500),
            ..BulkLimits::default()
        },
    }
}

/// A client that does not read its answer holds the answer's memory, but nothing of the disk. Its connection
/// is closed after a while, and others are served. Method: memory for one answer.
#[test]
fn a_slow_reader_holds_memory_and_no_disk() {
    run(async {
        let certificates = ClusterCertificates::new();
        let disk = stamped(1).await;
        let face = Way::Direct
            .to(node(&disk, VolumeLimits::default()).await)
            .await;
        let fake = Fake::new();
        let server = certificates.serve(Arc::clone(&fake) as _, short()).await;
        let caller = certificates.caller(&certificates.gateway(), &server, PoolLimits::default());
        let mut stuck = raw(&server, certificates.gateway().client().unwrap())
            .await
            .unwrap();
        let target = shard_http::format_read_target(&blocks(0, MAX_BLOCKS_PER_SHARD));
        let get = format!("GET {target} HTTP/1.1\r\nhost: a\r\n\r\n");
        stuck.write_all(get.as_bytes()).await.unwrap();
        // The answer has begun, so the disk has done its part.
        assert_eq!(status(&mut stuck).await.unwrap(), 200);
        let busy = caller.read(blocks(0, MAX_BLOCKS_PER_SHARD)).await;
        assert_eq!(busy, Err(ReadError::Busy { disk: DISK }));
        let waiting = async {
            while caller.read(blocks(0, MAX_BLOCKS_PER_SHARD)).await.is_err() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(SOON, waiting)
            .await
            .expect("it is given up");
        let mut rest = Vec::new();
        let cut = stuck.read_to_end(&mut rest).await;
        assert!(
            cut.is_err() || rest.len() < MAX_SHARD_BYTES,
            "{}",
            rest.len()
        );
        server.shutdown().await;
        face.shutdown().await;
    });
}

/// If the memory for bodies is used up, a put gets `Busy`, and its connection can be used again.
#[test]
fn too_many_puts_are_told_so() {
    run(async {
        let certificates = ClusterCertificates::new();
        let fake = Fake::new();
        let server = certificates.serve(Arc::clone(&fake) as _, short()).await;
        let book = AddressBook::default();
        book.set(NODE, server.address());
        let counted = Arc::new(Counted {
            book,
            connections: AtomicUsize::new(0),
        });
        let gateway = certificates.gateway();
        let addresses = Arc::clone(&counted) as Arc<dyn AddressResolver>;
        let caller = client::RemoteStorageNode::new(
            &gateway,
            CLUSTER,
            NODE,
            addresses,
            PoolLimits::default(),
        );
        let caller = caller.unwrap();
        let put = |chunk| caller.put(shard(DISK, chunk, 1 << 20, 0));
        let (first, second) = (put(1), put(2));
        let others = async {
            fake.under_way(2).await;
            for chunk in 3..6 {
                assert_eq!(put(chunk).await, Err(PutError::Busy { disk: DISK }));
            }
            assert_eq!(counted.connections.load(Ordering::SeqCst), 3);
            fake.answers.add_permits(3);
        };
        let (first, second, ()) = futures::join!(first, second, others);
        assert_eq!((first, second), (Ok(()), Ok(())));
        assert_eq!(put(7).await, Ok(()));
        server.shutdown().await;
    });
}

/// This many connections are served. Others wait until one of them ends.
#[test]
fn connections_are_counted() {
    run(async {
        let certificates = ClusterCertificates::new();
        let bulk = BulkLimits {
            connections: 2,
            ..BulkLimits::default()
        };
        let limits = ServeLimits {
            bulk,
            ..ServeLimits::default()
        };
        let server = certificates.serve(Fake::new(), limits).await;
        let tls = || certificates.gateway().client().unwrap();
        let first = raw(&server, tls()).await.unwrap();
        let _second = raw(&server, tls()).await.unwrap();
        let mut third = Box::pin(raw(&server, tls()));
        let early = tokio::time::timeout(Duration::from_millis(200), &mut third).await;
        assert!(early.is_err(), "it waits");
        drop(first);
        let served = tokio::time::timeout(SOON, third).await.expect("soon");
        drop(served.unwrap());
        server.shutdown().await;
    });
}

/// A client uses few connections, and finds a server again that was away.
#[test]
fn connections_are_used_again() {
    run(async {
        let certificates = ClusterCertificates::new();
        let server = certificates.serve(Fake::new(), short()).await;
        let book = AddressBook::default();
        book.set(NODE, server.address());
        let counted = Arc::new(Counted {
            book: book.clone(),
            connections: AtomicUsize::new(0),
        });
        let addresses = Arc::clone(&counted) as Arc<dyn AddressResolver>;
        let gateway = certificates.gateway();
        let caller = client::RemoteStorageNode::new(
            &gateway,
            CLUSTER,
            NODE,
            addresses,
            PoolLimits::default(),
        );
        let caller = caller.unwrap();
        for first in 0..20 {
            assert!(caller.read(blocks(first, 2)).await.unwrap() == content(first, 2));
        }
        assert_eq!(counted.connections.load(Ordering::SeqCst), 1);
        let many = (0..50).map(|first| caller.read(blocks(first, 2)));
        assert!(join_all(many).await.iter().all(Result::is_ok));
        server.shutdown().await;
        let away = caller.read(blocks(0, 1)).await;
        assert_eq!(away, Err(ReadError::DiskUnavailable { disk: DISK }));
        let put = caller.put(shard(DISK, 1, 1, 0)).await;
        assert_eq!(put, Err(PutError::DiskUnavailable { disk: DISK }));
        let again = certificates.serve(Fake::new(), short()).await;
        book.set(NODE, again.address());
        assert!(caller.read(blocks(3, 2)).await.unwrap() == content(3, 2));
        again.shutdown().await;
    });
}

/// After a cancelled call, the next one does not get the rest of its answer. Method: cancel reads of
/// megabytes after any time, and read something else.
#[test]
fn a_call_that_is_given_up_takes_its_connection_along() {
    run(async {
        let certificates = ClusterCertificates::new();
        let server = certificates
            .serve(Fake::new(), ServeLimits::default())
            .await;
        let caller = certificates.caller(&certificates.gateway(), &server, PoolLimits::default());
        let mut given_up = 0;
        for round in 0..60 {
            let patience = Duration::from_micros(100 * round);
            let read = caller.read(blocks(0, MAX_BLOCKS_PER_SHARD));
            given_up += usize::from(tokio::time::timeout(patience, read).await.is_err());
            let first = u32::try_from(round).unwrap();
            assert!(caller.read(blocks(first, 2)).await.unwrap() == content(first, 2));
        }
        assert!(given_up > 5, "{given_up}");
        server.shutdown().await;
    });
}

/// A shutdown lets running requests finish. Those that do not finish in time are cut, and their clients learn
/// that the result is unknown.
#[test]
fn a_stop_drains() {
    run(async {
        for (finishes, expected) in [
            (true, Ok(())),
            (false, Err(PutError::Unanswered { disk: DISK })),
        ] {
            let certificates = ClusterCertificates::new();
            let fake = Fake::new();
            let server = certificates.serve(Arc::clone(&fake) as _, short()).await;
            let caller =
                certificates.caller(&certificates.gateway(), &server, PoolLimits::default());
            let put = caller.put(shard(DISK, 1, 100, 0));
            let stop = async {
                fake.under_way(1).await;
                let stopping = server.shutdown();
                let finish = async {
                    tokio::time::sleep(Duration::from_millis(50)).await;
                    if finishes {
                        fake.answers.add_permits(1);
                    }
                };
                futures::join!(stopping, finish);
            };
            let (answer, ()) = futures::join!(put, stop);
            assert_eq!(answer, expected);
        }
    });
}

/// The errors of a failed disk are the same over the network as in direct calls.
#[test]
fn failures_are_told_alike() {
    for way in Way::BOTH {
        run(async {
            let disk = stamped(1).await;
            let face = way.to(node(&disk, VolumeLimits::default()).await).await;
            let put = shard(DISK, 1, 70_000, 0);
            let key = put.key;
            face.put(put.clone()).await.unwrap();
            assert_eq!(
                face.describe(DISK, key).await,
                Ok(put.chunk.clone()),
                "{way:?}"
            );
            let missing = shard(DISK, 2, 1, 0).key;
            let described = face.describe(DISK, missing).await;
            assert_eq!(described, Err(ReadError::Missing { key: missing }));
            flip(&disk, &put);
            let read = read_all(&*face, &put).await;
            assert_eq!(read, Err(ReadError::Corrupt { key, block: 1 }));
            face.shutdown().await;
        });
    }
}

/// Flips a bit in the second block of a shard.
fn flip(disk: &SimDisk, put: &PutShard) {
    let name = strongroom_storage_node::volume::VolumeId(1).file_name();
    let content = disk.content(&name).expect("the first volume");
    let found = content
        .windows(64)
        .position(|bytes| *bytes == put.payload[..64]);
    let at = found.expect("it is stored") + FRAMED_BLOCK_BYTES + 10;
    disk.corrupt_byte(&name, types::ByteOffset::new(at as u64), 1);
}
