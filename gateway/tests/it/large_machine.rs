//! No limit of a gateway holds up a large machine.
//!
//! The real gateway, from HTTP to decryption, runs in simulated time: computing takes none, as with free processors. A
//! call to the real metadata service takes a millisecond, and so does a read of one of 120 disks. The clients ask for a
//! tenth more than the goal. Sockets and the connections to storage servers are not part of this.

use crate::cluster::{ACCESS_KEY, Disks, SECRET, gateway_config, keyring};
use crate::memory_log::MemoryLog;
use crate::wire::ask;
use bytes::Bytes;
use client::{Balancing, Client, ClientConfig};
use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use machine::Machine;
use messages::ShardStore;
use messages::accounts::{AccessKeySecret, AccountService, NewAccessKey};
use messages::calls::{Call, RemoteServices, Transport};
use messages::metadata::{MetadataError, metadata_calls};
use messages::shard_store::{DiskReport, PutError, PutShard, ReadError, ReadShard};
use metadata::{MetadataServer, ServerConfig};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use strongroom_gateway::{Authenticator, Gateway, GatewayConfig, Limits};
use strongroom_wire::Ask;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use types::placement::Disk;
use types::profile::DiskClass;
use types::shard::ChunkDescription;
use types::size::{ByteCount, GIB};
use types::{DiskId, Label, NodeId, ShardKey, TenantId};

const LARGE: Machine = Machine {
    cores: 64,
    memory: Some(256 * GIB),
    ..Machine::SMALLEST
};
/// tokio's timers round this up to their next tick, which is a millisecond away.
const LATENCY: Duration = Duration::from_nanos(1);
const WARM_UP: Duration = Duration::from_millis(12);
const WINDOW: Duration = Duration::from_millis(20);

/// What clients ask for: each has an object of its own, and begins to read it once in a period.
#[derive(Clone, Copy)]
struct Demand {
    clients: u32,
    length: usize,
    period: Duration,
}

/// Answers after [`LATENCY`].
struct Far<T>(T);

struct Store {
    service: Arc<MetadataServer>,
    disks: Arc<Far<Disks>>,
    node: NodeId,
}

struct Connection(BufReader<DuplexStream>);

#[tokio::test]
async fn forty_gigabytes_a_second() {
    let demand = Demand {
        clients: 42,
        length: 8 << 20,
        period: Duration::from_millis(8),
    };
    let store = Store::with_objects(demand).await;
    let bytes = store.bytes_per_second(LARGE, demand).await;
    assert!(bytes >= 40e9, "{bytes:.3e} bytes a second");
}

/// The limits of the smallest machine allow half as many, so the test can fail.
#[tokio::test]
async fn half_a_million_small_reads_a_second() {
    let demand = Demand {
        clients: 2200,
        length: 100_000,
        period: Duration::from_millis(4),
    };
    let store = Store::with_objects(demand).await;
    let reads =
        async |machine| store.bytes_per_second(machine, demand).await / demand.length as f64;
    let (large, smallest) = (reads(LARGE).await, reads(Machine::SMALLEST).await);
    assert!(
        large >= 500_000.0 && smallest < 300_000.0,
        "{large:.0} and {smallest:.0} reads a second"
    );
}

impl Store {
    /// The objects are written in real time, because other threads hash and seal them. Then the clock is simulated.
    async fn with_objects(demand: Demand) -> Self {
        let profile = "4+2".parse().unwrap();
        let service =
            MetadataServer::start(MemoryLog::new(), keyring(), ServerConfig::new(profile));
        for _ in 0..12 {
            let node = service.fleet.admit_node().await.unwrap();
            for _ in 0..10 {
                let (id, class) = (
                    service.fleet.reserve_disk_id().await.unwrap(),
                    DiskClass::Flash,
                );
                service
                    .fleet
                    .admit_disk(Disk { id, node, class })
                    .await
                    .unwrap();
            }
        }
        service.fleet.create_groups(profile).await.unwrap();
        service
            .add_user("tester".to_owned(), TenantId::new(1))
            .await
            .unwrap();
        let key = NewAccessKey {
            user: "tester".to_owned(),
            label: Label::default(),
            given: Some((
                ACCESS_KEY.to_owned(),
                AccessKeySecret::new(SECRET.to_owned()),
            )),
        };
        service.add_key(key).await.unwrap();
        let node = service.fleet.admit_node().await.unwrap();
        let store = Self {
            service,
            disks: Arc::new(Far(Disks::default())),
            node,
        };

        let (gateway, client) = store.gateway(LARGE).await;
        Connection::to(&gateway).put("/corpus", &[]).await;
        let (gateway_ref, content) = (&gateway, &vec![7; demand.length]);
        let writer = async |first| {
            let mut connection = Connection::to(gateway_ref);
            for number in (first..demand.clients).step_by(8) {
                connection.put(&format!("/corpus/{number}"), content).await;
            }
        };
        join_all((0..8).map(writer)).await;
        gateway.shutdown().await;
        client.shutdown().await;
        tokio::time::pause();
        store
    }

    /// As `strongroom gateway` configures itself on such a machine, but without a read cache.
    async fn gateway(&self, machine: Machine) -> (Gateway, Arc<Client>) {
        let config = ClientConfig {
            machine,
            memory: ByteCount::new(machine.memory.unwrap() / 6),
            balancing: Balancing::Always,
            provider: seal::provider::fastest(),
            ..ClientConfig::new(self.node)
        };
        let metadata = Arc::new(RemoteServices(Far(Arc::clone(&self.service))));
        let client = Client::start(config, metadata, Arc::clone(&self.disks) as _);
        let config = GatewayConfig {
            s3: None,
            limits: Limits::for_machine(machine),
            ..gateway_config()
        };
        let authenticator = Authenticator::new(Arc::clone(&self.service) as _);
        (
            Gateway::start(config, Arc::clone(&client), authenticator)
                .await
                .unwrap(),
            client,
        )
    }

    async fn bytes_per_second(&self, machine: Machine, demand: Demand) -> f64 {
        let (gateway, _client) = self.gateway(machine).await;
        let received = Arc::new(AtomicU64::new(0));
        // The gateway learns the key and the group table.
        Connection::to(&gateway)
            .get(&head_of_get(0), &received)
            .await;
        let (began, mut clients) = (Instant::now(), JoinSet::new());
        for number in 0..demand.clients {
            let (mut connection, received, head) = (
                Connection::to(&gateway),
                Arc::clone(&received),
                head_of_get(number),
            );
            let first = began + demand.period * number / demand.clients;
            clients.spawn(async move {
                for round in 0..u32::MAX {
                    sleep_until(first + demand.period * round).await;
                    connection.get(&head, &received).await;
                }
            });
        }
        sleep(WARM_UP).await;
        let (since, before) = (Instant::now(), received.load(Relaxed));
        sleep(WINDOW).await;
        assert!(clients.try_join_next().is_none(), "a client has failed");
        (received.load(Relaxed) - before) as f64 / since.elapsed().as_secs_f64()
    }
}

fn head_of_get(number: u32) -> String {
    head_that_keeps_open(&ask("GET", format!("/corpus/{number}")))
}

fn head_that_keeps_open(request: &Ask) -> String {
    let (head, _) = request.head_for("gateway", &strongroom_wire::now());
    head.replace("connection: close\r\n", "")
}

impl Connection {
    fn to(gateway: &Gateway) -> Self {
        let (own, other) = tokio::io::duplex(128 << 10);
        tokio::spawn(gateway.serve_in_memory(other));
        Self(BufReader::with_capacity(32 << 10, own))
    }

    async fn put(&mut self, path: &str, content: &[u8]) {
        let request = ask("PUT", path).payload("UNSIGNED-PAYLOAD").body(content);
        let head = head_that_keeps_open(&request);
        self.0.write_all(head.as_bytes()).await.unwrap();
        self.0.write_all(content).await.unwrap();
        self.answer(&AtomicU64::new(0)).await;
    }

    async fn get(&mut self, head: &str, received: &AtomicU64) {
        self.0.write_all(head.as_bytes()).await.unwrap();
        self.answer(received).await;
    }

    /// Reads a successful answer, and counts the bytes of its body.
    async fn answer(&mut self, received: &AtomicU64) {
        let mut head = String::new();
        while self.0.read_line(&mut head).await.unwrap() > "\r\n".len() {}
        assert!(head.starts_with("HTTP/1.1 200"), "{head}");
        let length = head
            .lines()
            .find_map(|line| line.strip_prefix("content-length: "));
        let mut left: usize = length.map_or(0, |length| length.parse().unwrap());
        while left > 0 {
            let length = self.0.fill_buf().await.unwrap().len();
            assert_ne!(length, 0, "the answer has broken off");
            self.0.consume(length);
            received.fetch_add(length as u64, Relaxed);
            left -= length;
        }
    }
}

impl Transport for Far<Arc<MetadataServer>> {
    fn send(&self, call: Call) -> BoxFuture<'_, Result<Vec<u8>, MetadataError>> {
        Box::pin(async move {
            sleep(LATENCY).await;
            let name = call
                .path
                .strip_prefix(metadata_calls::PREFIX)
                .ok_or(MetadataError::NoSuchCall)?;
            Ok(metadata_calls::answer(&*self.0, name, &call.body)
                .unwrap()
                .unwrap()
                .await)
        })
    }
}

impl ShardStore for Far<Disks> {
    fn put(&self, request: PutShard) -> BoxFuture<'_, Result<(), PutError>> {
        self.0.put(request)
    }

    fn read(&self, request: ReadShard) -> BoxFuture<'_, Result<Bytes, ReadError>> {
        sleep(LATENCY).then(move |()| self.0.read(request)).boxed()
    }

    fn describe(
        &self,
        disk: DiskId,
        key: ShardKey,
    ) -> BoxFuture<'_, Result<ChunkDescription, ReadError>> {
        self.0.describe(disk, key)
    }

    fn report(&self) -> BoxFuture<'_, Vec<DiskReport>> {
        self.0.report()
    }
}
