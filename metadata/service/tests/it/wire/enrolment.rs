//! Servers join, and renew their certificates.

use super::{CLUSTER, IDS, World, eventually, real_disks};
use ca::{CertificateRequest, Credentials, Identity, JoinToken, PeerCertificate, Role};
use client::{MetadataRouter, RemoteMetadata};
use messages::admin::{EnrolRequest, ServerRole};
use messages::calls::RemoteServices;
use messages::certificates::CertificateRole;
use messages::{AdminService, EnrolmentService, UpkeepService};
use rpc::AddressResolver;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::sync::Arc;
use std::time::Duration;
use types::NodeId;

/// An admitted caller gets an answer within this time.
const SOON: Duration = Duration::from_secs(3);

/// The metadata servers, as the holder of this certificate calls them.
fn asked_by(world: &World, credentials: &Credentials) -> RemoteMetadata {
    let addresses: Arc<dyn AddressResolver> = Arc::new(world.book.clone());
    let _inside = world.outside.enter();
    RemoteServices(MetadataRouter::start(credentials, CLUSTER, &IDS, &addresses).unwrap())
}

pub(super) fn operator(world: &World) -> RemoteMetadata {
    let identity = Identity::operator(CLUSTER);
    let credentials = world.authority.credentials(&identity, &[]).unwrap();
    asked_by(world, &credentials)
}

/// The signed certificate for a request, ready to use.
fn held(world: &World, request: &CertificateRequest, signed: &str) -> Credentials {
    let certificate = CertificateDer::from_pem_slice(signed.as_bytes()).unwrap();
    let key = PrivateKeyDer::from_pem_slice(request.key_pem.as_bytes()).unwrap();
    Credentials::new(world.authority.certificate(), vec![certificate], key).unwrap()
}

/// A server that joins with a token, under these names.
pub(super) fn join(world: &World, role: ServerRole, names: &[&str]) -> Credentials {
    let made = world
        .outside
        .block_on(operator(world).create_token(role, 60));
    let token = JoinToken::parse(made.unwrap().text.expose()).unwrap();
    let joiner = asked_by(world, &token.credentials().unwrap());
    let request = CertificateRequest::generate().unwrap();
    let enrolled = world.outside.block_on(joiner.enrol(EnrolRequest {
        request: request.request.clone(),
        address: None,
        names: names.iter().map(ToString::to_string).collect(),
    }));
    held(world, &request, &enrolled.unwrap().certificate)
}

/// A server keeps the names with which it has joined, and gets no others. Otherwise clients could take it for the
/// gateway.
#[test]
fn a_server_keeps_its_names() {
    let world = World::start(&real_disks(), |_| {});
    let joined = join(&world, ServerRole::Storage, &["10.0.0.4", "disks-4"]);
    let server = asked_by(&world, &joined);
    let request = CertificateRequest::generate().unwrap();
    for asked in [&["10.0.0.4", "disks-4", "s3.example.org"][..], &[]] {
        let asked = asked.iter().map(ToString::to_string).collect();
        let renewed = server.renew(request.request.clone(), asked);
        let renewed = world.outside.block_on(renewed).unwrap();
        let renewed = held(&world, &request, &renewed);
        let holder = PeerCertificate::parse(&renewed.certificate()).unwrap();
        assert_eq!(holder.names, ["10.0.0.4", "disks-4"]);
        let before = PeerCertificate::parse(&joined.certificate()).unwrap();
        assert_eq!(holder.identity, before.identity);
    }
}

/// The metadata servers refuse it themselves, whichever program asks.
#[test]
fn a_fixed_term_is_not_renewed() {
    let world = World::start(&real_disks(), |_| {});
    let operator = Identity::operator(CLUSTER);
    let made = world.authority.fixed_term_files(&operator, 1).unwrap();
    let request = CertificateRequest::with_existing_key(&made.key_pem).unwrap();
    let servers = asked_by(&world, &held(&world, &request, &made.certificate_pem));
    let renewed = servers.renew(request.request, Vec::new());
    let refused = world.outside.block_on(renewed).unwrap_err().to_string();
    assert!(refused.contains("made with --days"), "{refused}");
}

/// Another certificate for the same holder, made with the authority's key.
fn forged(world: &World, identity: &Identity) -> Credentials {
    world.authority.credentials(identity, &[]).unwrap()
}

/// Whether the leader answers the holder of this certificate, soon and reliably.
fn is_let_in(world: &World, credentials: &Credentials) -> bool {
    let asked = asked_by(world, credentials);
    let told = async { tokio::time::timeout(SOON, UpkeepService::table(&asked, 0)).await };
    world.outside.block_on(told).is_ok_and(|told| told.is_ok())
}

/// Makes the cluster look as if it had begun with a server of its own, at this build's feature level.
pub(super) fn note_first(world: &World) {
    eventually("the leader notes itself", || {
        let first = world.hosts[world.leader()].supervised.running().unwrap();
        let noted = first.registrar().note_first(b"key", "10.0.0.1:9011".into());
        world.outside.block_on(noted).is_ok()
    });
}

/// Where servers join with tokens, the authority's key alone makes no valid certificate: neither a second one for an
/// id, nor one for an unused id.
#[test]
fn nobody_takes_a_servers_place() {
    let world = World::start(&real_disks(), |_| {});
    note_first(&world);
    let joined = join(&world, ServerRole::Gateway, &[]);
    let own = Identity::from_certificate(&joined.certificate()).unwrap();
    assert!(is_let_in(&world, &joined));
    let nobody = Identity::server(CLUSTER, Role::Gateway, NodeId::new(99));
    for identity in [own, nobody] {
        let forged = forged(&world, &identity);
        eventually("every server has heard who has joined", || {
            !is_let_in(&world, &forged)
        });
    }
    assert!(is_let_in(&world, &joined));
}

/// A withdrawn operator gets no more answers, with whatever certificate. Others do.
#[test]
fn an_operator_is_withdrawn() {
    let world = World::start(&real_disks(), |_| {});
    note_first(&world);
    let of = |number| Identity::server(CLUSTER, Role::Operator, NodeId::new(number));
    let (first, second) = (forged(&world, &of(1)), forged(&world, &of(2)));
    let (asks, gone) = (asked_by(&world, &first), asked_by(&world, &second));
    world.outside.block_on(async {
        gone.servers().await.unwrap();
        let withdrawn = asks.withdraw_operator(CertificateRole::Operator, 2);
        withdrawn.await.unwrap();
        let known = asks.operators().await.unwrap();
        let of_second = known.iter().find(|known| known.number == 2);
        assert!(of_second.unwrap().withdrawn.is_some());
    });
    for shown in [second, forged(&world, &of(2))] {
        let asked = asked_by(&world, &shown);
        let told = async { tokio::time::timeout(SOON, asked.servers()).await };
        let told = world.outside.block_on(told);
        assert!(!told.is_ok_and(|told| told.is_ok()));
    }
    world.outside.block_on(asks.servers()).unwrap();
}
