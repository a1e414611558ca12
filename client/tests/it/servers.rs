//! Which metadata servers are called: configured ones, remembered ones, and those that other servers report.

use ca::{Authority, Identity, PeerCertificate, Role};
use client::MetadataRouter;
use futures::FutureExt;
use futures::future::BoxFuture;
use messages::calls::{Call, ClusterView, LEADER_PATH, RetrySafety, Transport};
use messages::commit_batches::{COMMITS_PATH, CommitAnswer, CommitAnswers, CommitBatch};
use messages::metadata::MetadataError;
use messages::metadata_calls::commit_object;
use rpc::{
    AddressBook, AddressResolver, CallResponse, Listener, Request, Service, StatusCode,
    make_response,
};
use std::collections::{BTreeMap, VecDeque};
use std::net::{SocketAddr, TcpListener};
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use types::{ClusterId, HostAddress, NodeId, codec};

const CLUSTER: ClusterId = ClusterId::new([7; 16]);
/// The path of the calls that the tests make. The router itself makes others.
const ANY_CALL: &str = "/any";
/// A call that takes longer than a router waits without overtime.
const SLOW_CALL: &str = "/slow";

/// A metadata server that reports `told`, and answers every other call with its id.
struct Fake {
    id: u64,
    told: Mutex<ClusterView>,
    /// How long the report takes.
    slow: Duration,
    /// The next calls to [`ANY_CALL`] get these errors instead.
    errors: Mutex<VecDeque<MetadataError>>,
    /// How many batches of commits it has got. It answers each commit with its body.
    batches: AtomicUsize,
}

impl Service for Fake {
    fn handle(
        self: Arc<Self>,
        _: Arc<PeerCertificate>,
        request: Request,
    ) -> BoxFuture<'static, CallResponse> {
        async move {
            let (head, body) = request.into_parts();
            let encoded = match head.uri.path() {
                LEADER_PATH => {
                    tokio::time::sleep(self.slow).await;
                    codec::encode(&*self.told.lock().unwrap())
                }
                ANY_CALL => {
                    let error = self.errors.lock().unwrap().pop_front();
                    codec::encode(&error.map_or(Ok(self.id), Err))
                }
                commit_object::PATH => rpc::collect_body(body, 1 << 20).await.unwrap().to_vec(),
                COMMITS_PATH => {
                    self.batches.fetch_add(1, SeqCst);
                    let body = rpc::collect_body(body, 1 << 20).await.unwrap();
                    let CommitBatch { commits } = codec::decode(&body).unwrap();
                    let answer = |body| CommitAnswer { status: 200, body };
                    codec::encode::<CommitAnswers>(&Ok(commits.into_iter().map(answer).collect()))
                }
                SLOW_CALL => {
                    tokio::time::sleep(Duration::from_secs(14)).await;
                    codec::encode(&Ok::<u64, MetadataError>(self.id))
                }
                _ => codec::encode(&Ok::<u64, MetadataError>(self.id)),
            };
            make_response(StatusCode::OK, encoded)
        }
        .boxed()
    }
}

async fn start(authority: &Authority, id: u64, slow: u64) -> (Arc<Fake>, Listener) {
    let fake = Arc::new(Fake {
        id,
        told: Mutex::default(),
        slow: Duration::from_millis(slow),
        errors: Mutex::default(),
        batches: AtomicUsize::new(0),
    });
    let identity = Identity::server(CLUSTER, Role::Metadata, NodeId::new(id));
    let own = authority.credentials(&identity, &[]).unwrap();
    let tls = own.mutual_tls_server(&[Role::Gateway]).unwrap();
    let address = "127.0.0.1:0".parse().unwrap();
    let service = Arc::clone(&fake) as Arc<dyn Service>;
    let listener = Listener::bind(address, tls, service).await.unwrap();
    (fake, listener)
}

/// An address where nothing listens.
fn nowhere() -> SocketAddr {
    let socket = TcpListener::bind("127.0.0.1:0").unwrap();
    socket.local_addr().unwrap()
}

fn places(all: &[(u64, SocketAddr)]) -> BTreeMap<NodeId, HostAddress> {
    let place = |(id, at): &(u64, SocketAddr)| (NodeId::new(*id), (*at).into());
    all.iter().map(place).collect()
}

fn told(term: u64, leader: u64, version: u64, servers: &[(u64, SocketAddr)]) -> ClusterView {
    let place = |(id, at): &(u64, SocketAddr)| (*id, at.to_string());
    ClusterView {
        term,
        leader: Some(NodeId::new(leader)),
        version,
        servers: servers.iter().map(place).collect(),
        ..ClusterView::default()
    }
}

/// A router that is configured with one server, and remembers others.
fn gateway(
    authority: &Authority,
    configured: (u64, SocketAddr),
    remembered: &[(u64, SocketAddr)],
) -> MetadataRouter {
    let identity = Identity::server(CLUSTER, Role::Gateway, NodeId::new(90));
    let own = authority.credentials(&identity, &[]).unwrap();
    let book = AddressBook::default();
    let (node, at) = (NodeId::new(configured.0), configured.1);
    book.set(node, at);
    let addresses: Arc<dyn AddressResolver> = Arc::new(book);
    let servers = MetadataRouter::start(&own, CLUSTER, &[node], &addresses).unwrap();
    servers.add_remembered(&places(remembered));
    servers
}

fn call() -> Call {
    Call {
        path: ANY_CALL,
        body: Vec::new(),
        repeat: RetrySafety::Idempotent,
    }
}

/// The id of the server that answers a call.
async fn answered(servers: &MetadataRouter) -> u64 {
    let answer = servers.send(call()).await.unwrap();
    let answer: Result<u64, MetadataError> = codec::decode(&answer).unwrap();
    answer.unwrap()
}

/// Commits that are made together share a call, and each gets its own answer.
#[tokio::test]
async fn commits_share_calls() {
    let authority = Authority::load(&Authority::generate().unwrap()).unwrap();
    let (fake, listener) = start(&authority, 1, 10).await;
    let place = (1, listener.address());
    *fake.told.lock().unwrap() = told(5, 1, 40, &[place]);
    let servers = gateway(&authority, place, &[]);
    assert_eq!(answered(&servers).await, 1);
    for count in [1, 20, 20, 20] {
        let commit = |number: u8| {
            servers.send(Call {
                path: commit_object::PATH,
                body: vec![number],
                repeat: RetrySafety::Idempotent,
            })
        };
        let answers = futures::future::join_all((0..count).map(commit)).await;
        let expected: Vec<_> = (0..count).map(|number| Ok(vec![number])).collect();
        assert_eq!(answers, expected);
    }
    assert_eq!(fake.batches.load(SeqCst), 3);
}

/// All configured servers may have been replaced. A remembered server then reports the present ones.
#[tokio::test]
async fn a_remembered_server_leads_to_the_others() {
    let authority = Authority::load(&Authority::generate().unwrap()).unwrap();
    let (second, at_second) = start(&authority, 2, 10).await;
    let (third, at_third) = start(&authority, 3, 10).await;
    let now = [(2, at_second.address()), (3, at_third.address())];
    for fake in [&second, &third] {
        *fake.told.lock().unwrap() = told(5, 3, 40, &now);
    }
    let servers = gateway(&authority, (1, nowhere()), &now[..1]);
    assert_eq!(answered(&servers).await, 3);
    assert_eq!(*servers.member_addresses().borrow(), places(&now));
}

/// Two servers can lead in one term, one after the other. The one with the higher id is the later.
#[tokio::test]
async fn a_second_leader_of_one_term_is_followed() {
    let authority = Authority::load(&Authority::generate().unwrap()).unwrap();
    let (second, at_second) = start(&authority, 2, 10).await;
    let (third, at_third) = start(&authority, 3, 10).await;
    let all = [(2, at_second.address()), (3, at_third.address())];
    for fake in [&second, &third] {
        *fake.told.lock().unwrap() = told(5, 2, 40, &all);
    }
    let servers = gateway(&authority, all[0], &[]);
    assert_eq!(answered(&servers).await, 2);
    *third.told.lock().unwrap() = told(5, 3, 40, &all);
    let followed = async { while answered(&servers).await != 3 {} };
    let followed = tokio::time::timeout(Duration::from_secs(30), followed).await;
    followed.expect("calls still go to the earlier leader");
}

/// A leader that is only slow is not reported as missing, and overtime waits for it. Nobody waits for one that is gone.
#[tokio::test]
async fn a_slow_leader_is_told_from_a_missing_one() {
    let authority = Authority::load(&Authority::generate().unwrap()).unwrap();
    let (server, listener) = start(&authority, 1, 100).await;
    let slow = (1, listener.address());
    *server.told.lock().unwrap() = told(5, 1, 40, &[slow]);
    let ask = async |server, overtime| {
        let router = gateway(&authority, server, &[]).with_overtime(Duration::from_secs(overtime));
        let path = SLOW_CALL;
        let answer = router.send(Call { path, ..call() });
        let answer = tokio::time::timeout(Duration::from_secs(60), answer).await;
        answer.unwrap().map_err(|error| error.to_string())
    };
    let (hasty, patient, gone) =
        tokio::join!(ask(slow, 0), ask(slow, 600), ask((1, nowhere()), 600));
    assert!(hasty.unwrap_err().contains("server1 leads, but"));
    patient.unwrap();
    assert!(gone.unwrap_err().contains("server1 is not reached"));
}

/// An expired session says that a command was refused only if no earlier attempt may have executed it.
#[tokio::test]
async fn an_expired_session_does_not_hide_an_unknown_outcome() {
    let authority = Authority::load(&Authority::generate().unwrap()).unwrap();
    let (server, listener) = start(&authority, 1, 10).await;
    let now = [(1, listener.address())];
    *server.told.lock().unwrap() = told(5, 1, 40, &now);
    let servers = gateway(&authority, now[0], &[]);

    server
        .errors
        .lock()
        .unwrap()
        .push_back(MetadataError::SessionExpired);
    let refused = servers.send(call()).await;
    assert_eq!(refused, Err(MetadataError::SessionExpired));

    let lost = MetadataError::Unavailable("the quorum was lost".into());
    server
        .errors
        .lock()
        .unwrap()
        .extend([lost, MetadataError::SessionExpired]);
    let unknown = servers.send(call()).await;
    assert!(
        matches!(unknown, Err(MetadataError::Unavailable(_))),
        "{unknown:?}"
    );
    assert_eq!(answered(&servers).await, 1);
}

/// Wrong remembered servers do no harm, because the configured server is still asked. Method: one remembered server was
/// removed long ago, but still runs. It reports a membership without the configured server before that one answers.
#[tokio::test]
async fn a_wrong_memory_does_not_hide_the_configured_server() {
    let authority = Authority::load(&Authority::generate().unwrap()).unwrap();
    let (first, at_first) = start(&authority, 1, 500).await;
    let (stale, at_stale) = start(&authority, 2, 10).await;
    let before = [(2, at_stale.address()), (3, nowhere())];
    *stale.told.lock().unwrap() = told(4, 3, 30, &before);
    let now = [(1, at_first.address())];
    *first.told.lock().unwrap() = told(5, 1, 40, &now);
    let servers = gateway(
        &authority,
        now[0],
        &[(1, nowhere()), (2, at_stale.address())],
    );
    let mut listed = servers.member_addresses();
    listed.changed().await.unwrap();
    assert_eq!(*listed.borrow(), places(&before));
    assert_eq!(answered(&servers).await, 1);
    assert_eq!(*servers.member_addresses().borrow(), places(&now));
}
