//! Links that are only half broken.

use super::{CLUSTER, SERVER, World};
use ca::{Identity, Role};
use futures::FutureExt;
use futures::future::BoxFuture;
use messages::trouble::Symptom;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use strongroom_rpc::{
    AddressBook, AddressResolver, Channel, Listener, Relay, Segments, SocketOptions,
    TransportStream, empty_body,
};
use tokio::time::{sleep, timeout};
use types::{HostAddress, NodeId};

const RELAY: NodeId = NodeId::new(5);
const CALLER: NodeId = NodeId::new(7);

type Connecting = BoxFuture<'static, io::Result<Box<dyn TransportStream>>>;

/// While it is broken, connections to [`SERVER`] open and carry nothing, unless their segments pass.
struct BadLink {
    book: AddressBook,
    is_broken: AtomicBool,
    passes: Option<Segments>,
}

impl AddressResolver for BadLink {
    fn resolve(&self, node: NodeId) -> Option<HostAddress> {
        self.book.resolve(node)
    }

    fn connect(&self, node: NodeId, options: SocketOptions) -> Connecting {
        if node != SERVER
            || !self.is_broken.load(Ordering::SeqCst)
            || self.passes == Some(options.segments)
        {
            return self.book.connect(node, options);
        }
        let (near, mut far) = tokio::io::duplex(1 << 20);
        tokio::spawn(async move { tokio::io::copy(&mut far, &mut tokio::io::sink()).await });
        std::future::ready(Ok(Box::new(near) as _)).boxed()
    }
}

struct CountingRelay(AddressBook, Arc<AtomicUsize>);

impl Relay for CountingRelay {
    fn connect(&self, node: NodeId) -> Connecting {
        self.1.fetch_add(1, Ordering::SeqCst);
        self.0.connect(node, SocketOptions::default())
    }
}

fn bad_link(world: &World, passes: Option<Segments>) -> Arc<BadLink> {
    let (book, is_broken) = (world.book.clone(), AtomicBool::new(true));
    Arc::new(BadLink {
        book,
        is_broken,
        passes,
    })
}

fn server(node: NodeId) -> Identity {
    Identity::server(CLUSTER, Role::Storage, node)
}

/// Calls until there is an answer while the link has this symptom. Returns whom the server saw.
async fn answered_with(channel: &Channel, symptom: Option<Symptom>) -> String {
    let calls = async {
        loop {
            let answer = channel.call("/who", empty_body()).await;
            match answer {
                Ok((_, who)) if channel.complaint().map(|it| it.symptom) == symptom => return who,
                _ => sleep(Duration::from_millis(20)).await,
            }
        }
    };
    let who = timeout(Duration::from_secs(60), calls)
        .await
        .expect("an answer");
    String::from_utf8(who.into()).unwrap()
}

#[tokio::test]
async fn small_segments_pass_where_large_frames_are_lost() {
    let world = World::new();
    let (_server, link) = (
        world.listen().await,
        bad_link(&world, Some(Segments::Small)),
    );
    let own = world.credentials(Role::Gateway, CALLER);
    let channel = Channel::new(&own, server(SERVER), Arc::clone(&link) as _).unwrap();
    answered_with(&channel, Some(Symptom::LargeFramesLost)).await;
    link.is_broken.store(false, Ordering::SeqCst);
    answered_with(&channel, None).await;
}

/// The server sees the caller's certificate, not the relay's.
#[tokio::test]
async fn calls_take_a_detour_and_keep_their_caller() {
    let world = World::new();
    let (_server, link) = (world.listen().await, bad_link(&world, None));
    let tls = world
        .credentials(Role::Storage, RELAY)
        .mutual_tls_server(&[Role::Gateway]);
    let relay = Listener::bind(([127, 0, 0, 1], 0).into(), tls.unwrap(), world.echo.clone());
    let (relay, relayed) = (relay.await.unwrap(), Arc::<AtomicUsize>::default());
    relay.relay_by(CountingRelay(world.book.clone(), Arc::clone(&relayed)));
    world.book.set(RELAY, relay.address());

    let own = world.credentials(Role::Gateway, CALLER);
    let other = Arc::new(Channel::new(&own, server(RELAY), Arc::clone(&link) as _).unwrap());
    answered_with(&other, None).await;
    let relays = Box::new(move || vec![Arc::clone(&other)]);
    let channel =
        Channel::with_relays(&own, server(SERVER), Arc::clone(&link) as _, relays).unwrap();
    let who = answered_with(&channel, Some(Symptom::Unresponsive)).await;
    assert_eq!(who, Identity::server(CLUSTER, Role::Gateway, CALLER).uri());
    assert!(relayed.load(Ordering::SeqCst) > 0);

    link.is_broken.store(false, Ordering::SeqCst);
    answered_with(&channel, None).await;
    relay.close().await;
    answered_with(&channel, None).await;
}
