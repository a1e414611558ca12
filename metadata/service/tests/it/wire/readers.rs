//! Three voters and a member that only reads. Gateways always spread their reads.

use super::audit::{bucket, owners};
use super::cleared::level;
use super::downtime::operator;
use super::load::{Load, Registers, key};
use super::spread::replicas;
use super::{CLUSTER, Host, IDS, NoShards, World, eventually, real_disks};
use crate::fixture::profile;
use ca::{Credentials, Identity, PeerCertificate, Role};
use client::{Client, ClientConfig, MetadataRouter, RemoteMetadata};
use futures::future::BoxFuture;
use messages::admin::{AddMemberProgress, ServerRole};
use messages::calls::{Call, RemoteServices, Transport};
use messages::certificates::CertificateRole;
use messages::labels::{Relabel, Relabelled};
use messages::metadata::{Lookup, LookupRange, MetadataError, WallTime, WriteCondition};
use messages::origin::{Origins, RequestOrigin};
use messages::{AdminService, LabelNames, MetadataService};
use rpc::{AddressBook, AddressResolver, Channel, StatusCode};
use std::sync::{Arc, mpsc};
use strongroom_metadata::command::{
    CertificateCommand, CertificateEvidence, ClusterCommand, Command, Proposal,
};
use strongroom_metadata::raft::NodeConfig;
use strongroom_metadata::raft::time::{WallClock, wall_now};
use strongroom_metadata::{Reply, ServerConfig};
use types::cluster_settings::{Setting, SettingValue};
use types::reason::Reason;
use types::{Label, NodeId};

const READER: NodeId = NodeId::new(4);

/// The audit is on, and the reader's clock is an hour ahead.
fn with_reader() -> World {
    let mut service = ServerConfig {
        busy_from: 0,
        ..ServerConfig::new(profile())
    };
    (service.other_settings).set(Setting::AUDIT, SettingValue::Flag(true));
    let tune = |config: &mut NodeConfig| {
        if config.node == READER {
            config.wall_clock = WallClock::new(|| WallTime(wall_now().0 + 3_600_000));
        }
    };
    let ids = [&IDS[..], &[READER]].concat();
    let world = World::start_hosts(&ids, service, &real_disks(), tune, true);
    let operator = operator(&world, None);
    world.until_level(&operator);

    let propose = |command| propose(&world, command);
    for voter in IDS {
        assert_eq!(propose(ClusterCommand::AdmitNode), Reply::Node(voter));
    }
    let Reply::Token(token) = propose(ClusterCommand::AddToken {
        role: ServerRole::Metadata,
        lifetime_ms: 600_000,
        label: None,
    }) else {
        panic!("no token");
    };
    propose(ClusterCommand::UseToken {
        token,
        key: world.hosts[3].certificate.key.0,
        address: Some("metadata-4".to_owned()),
    });
    eventually("the reader has caught up", || {
        let added = world.outside.block_on(operator.add_reader(READER));
        added.unwrap() == AddMemberProgress::Reader
    });
    world
}

fn propose(world: &World, command: ClusterCommand) -> Reply {
    let leader = &world.hosts[world.leader()];
    let replica = leader.supervised.running().unwrap();
    let (wall, command) = (wall_now(), Command::Cluster(command));
    let proposed = replica.node().propose(Proposal { wall, command });
    leader.block_on(proposed).unwrap()
}

/// The credentials of a gateway. Since a server has joined with a token, they count only once they are registered.
fn registered(world: &World, number: u64, label: Option<Label>) -> Credentials {
    let identity = Identity::server(CLUSTER, Role::Gateway, NodeId::new(number)).with_label(label);
    let credentials = world.authority.credentials(&identity, &[]).unwrap();
    let certificate = PeerCertificate::parse(&credentials.certificate()).unwrap();
    let note = CertificateCommand::Note {
        role: CertificateRole::Gateway,
        number,
        key: certificate.key,
        expires: certificate.expires,
        evidence: CertificateEvidence::Made,
    };
    assert_eq!(
        propose(world, ClusterCommand::Certificate(note)),
        Reply::Done
    );
    credentials
}

/// A gateway that can reach the servers in a book.
fn gateway(world: &World, number: u64, book: &AddressBook) -> (Arc<RemoteMetadata>, Arc<Client>) {
    let credentials = registered(world, number, None);
    let addresses: Arc<dyn AddressResolver> = Arc::new(book.clone());
    let _inside = world.outside.enter();
    let servers = MetadataRouter::start(&credentials, CLUSTER, &world.ids(), &addresses);
    let remote = Arc::new(RemoteServices(servers.unwrap()));
    let (config, metadata) = (ClientConfig::new(NodeId::new(number)), Arc::clone(&remote));
    (remote, Client::start(config, metadata, Arc::new(NoShards)))
}

/// Calls one server, again and again while it says to ask another.
struct OneServer(Channel);

impl Transport for OneServer {
    fn send(&self, call: Call) -> BoxFuture<'_, Result<Vec<u8>, MetadataError>> {
        Box::pin(async move {
            for _ in 0..100 {
                let asked = self.0.call(call.path, rpc::full_body(call.body.clone()));
                match asked.await.unwrap() {
                    (StatusCode::MISDIRECTED_REQUEST, _) => {}
                    (_, answer) => return Ok(answer.to_vec()),
                }
            }
            panic!("{} does not answer", self.0.peer());
        })
    }
}

/// Keeps a server from applying entries until the sender is dropped.
fn hold_back<'s>(scope: &'s std::thread::Scope<'s, '_>, host: &'s Host) -> mpsc::Sender<()> {
    let ((arrive, arrived), (release, released)) = (mpsc::channel(), mpsc::channel());
    scope.spawn(move || {
        let replica = host.supervised.running().unwrap();
        let held = replica.node().linearizable(move |_| {
            arrive.send(()).unwrap();
            released.recv().unwrap_err();
        });
        host.block_on(held).unwrap();
    });
    arrived.recv().unwrap();
    release
}

/// Reads on followers and on a reader are linearizable, whichever server is frozen or cut off. The reader stays one
/// under every leader.
#[test]
fn reads_on_all_members_are_linearizable() {
    let world = with_reader();
    let gateways = [101, 102].map(|number| gateway(&world, number, &world.book).1);
    let mut load = Load::start_on(&world, gateways.into());
    // Four registers need not give every server a share, so a gateway that knows only the reader reads as well.
    let book = AddressBook::default();
    book.set(READER, world.book.resolve(READER).unwrap());
    load.add_reader(&world, &gateway(&world, 103, &book).1);
    eventually("followers and the reader answer", || {
        world.hosts.iter().filter(|host| host.reads() > 20).count() >= 3
    });
    let leader = world.leader();
    for at in [3, (leader + 1) % 3, leader] {
        let host = &world.hosts[at];
        let frozen = host.freeze();
        load.go_on(100);
        drop(frozen);
        load.go_on(100);
        world.proxies.cut_off(host.id, true);
        load.go_on(100);
        world.proxies.cut_off(host.id, false);
        let before = world.hosts[3].reads();
        eventually("the reader answers", || world.hosts[3].reads() > before + 5);
    }
    let report = load.end(&world);
    assert!(report.checked.reads > 300, "{report:?}");

    let operator = operator(&world, None);
    world.outside.block_on(async {
        let promoted = operator.add_member(READER).await;
        assert!(matches!(promoted, Err(MetadataError::MembersUnchanged(_))));
        let members = operator.members().await.unwrap();
        let roles = members.iter().map(|member| (member.voter, member.reader));
        let voter = (true, false);
        assert!(
            roles.eq([voter, voter, voter, (false, true)]),
            "{members:?}"
        );
        let leader = members.iter().find(|member| member.leader).unwrap().node;
        let handed = operator.transfer(leader, Some(READER)).await;
        assert!(matches!(handed, Err(MetadataError::MembersUnchanged(_))));
    });
    world.agree();
    world.assert_same_rows();
}

/// Once a bucket has a higher label, no member shows it to a gateway below that label. Once it is deleted, no member
/// that answers has its key.
/// Method: every member has the old label in its cache. A follower and the reader apply nothing until the lookup has
/// passed the check of its label there.
#[test]
fn a_relabelling_closes_a_bucket_on_all_members_at_once() {
    let world = with_reader();
    let below = registered(&world, 102, Some(level(1)));
    let (_, writer) = gateway(&world, 101, &world.book);
    let mut registers = Registers::make(&world, &writer, "unused");
    registers.bucket = world.outside.block_on(bucket(&writer, "corpus", 1));
    world.outside.block_on(registers.write(1, 7)).unwrap();
    let bucket = registers.bucket.id;
    let look_up = |host: &Host| {
        let server = Identity::server(CLUSTER, Role::Metadata, host.id);
        let channel = Channel::new(&below, server, Arc::new(world.book.clone())).unwrap();
        let lookup = Lookup {
            bucket,
            key: key(1),
            wanted: LookupRange::All,
            version: None,
            fence: None,
            with_fillers: false,
            purpose: Default::default(),
        };
        let server = RemoteServices(OneServer(channel));
        world
            .outside
            .spawn(async move { server.lookup(lookup).await.map(drop) })
    };
    for host in &world.hosts {
        eventually("it admits the gateway", || {
            let holders = host.trust.current().admitted.holders;
            holders.iter().any(|holder| holder.number == 102)
        });
        assert_eq!(world.outside.block_on(look_up(host)).unwrap(), Ok(()));
    }

    let operator = operator(&world, Some(1));
    let behind = [&world.hosts[(world.leader() + 1) % 3], &world.hosts[3]];
    std::thread::scope(|scope| {
        let held = behind.map(|host| (host, host.reads(), hold_back(scope, host)));
        let relabelled = operator.relabel(Relabel {
            bucket,
            from: level(1),
            to: level(2),
            reason: String::new(),
        });
        assert_eq!(world.outside.block_on(relabelled), Ok(Relabelled::Done));
        let answers: Vec<_> = world.hosts.iter().map(look_up).collect();
        for (host, before, _release) in held {
            eventually("the lookup waits for the rows", || host.reads() > before);
        }
        for answer in answers {
            let answer = world.outside.block_on(answer).unwrap();
            assert_eq!(answer, Err(MetadataError::NoSuchBucket));
        }
    });

    let holds_key = |host: &Host| {
        let replica = host.supervised.running().unwrap();
        host.block_on(replica.node().linearizable(|_| ())).unwrap();
        replica.server().core.holds_bucket_key(bucket, 1)
    };
    assert!(behind.into_iter().all(holds_key));
    world.outside.block_on(async {
        let bucket = &registers.bucket;
        let deleted = writer
            .delete(bucket, &key(1), WriteCondition::default())
            .await;
        deleted.unwrap();
        writer.delete_bucket(bucket).await.unwrap();
    });
    assert!(!world.hosts.iter().any(holds_key));
}

/// Reports have the reads that a reader has answered, also after it was removed.
#[test]
fn a_reader_records_its_reads_and_hands_them_over() {
    let world = with_reader();
    let (remote, client) = gateway(&world, 101, &world.book);
    let registers = Registers::make(&world, &client, "registers");
    let read = |register| {
        let origin = Origins::new_request();
        origin.identify(|| RequestOrigin {
            user: "ada".into(),
            label: Some(level(0)),
            ..Default::default()
        });
        let read = origin.scope(registers.read(register));
        assert_eq!(world.outside.block_on(read).unwrap(), None);
    };
    let of_reader = || {
        let (rows, _) = (world.outside).block_on(owners(&remote, &registers.bucket, 0));
        rows.iter().filter(|row| row.server == READER.get()).count()
    };
    let mut asked = 0;
    eventually("the reader has recorded reads", || {
        (asked..asked + 20).for_each(read);
        asked += 20;
        of_reader() > 0
    });
    let recorded = of_reader();
    let operator = operator(&world, None);
    eventually("it is removed", || {
        match world.outside.block_on(operator.remove_member(READER)) {
            Err(MetadataError::MembersUnchanged(text))
                if Reason::HandoverUnderWay.is_in_text(&text) =>
            {
                false
            }
            removed => removed.map(|()| true).unwrap(),
        }
    });
    (0..asked).for_each(read);
    assert!(!replicas(&remote).contains(&READER));
    assert_eq!(of_reader(), recorded);
}
