//! Routes the calls that a metadata server receives over the network.
//!
//! ```text
//! /raft/…                                from other metadata servers
//! /metadata/…, /accounts/…, /usages/…    limited to a gateway's label (`label_scoped.rs`)
//! /metadata/commit_objects               several commits, each of which is routed as a call of its own
//! /upkeep/…                              limited to a storage server's disks (`node_scoped.rs`)
//! /members/…                             from operators, monitors and auditors
//! /members/trails/…                      answered by every server for its own audit trail
//! /enrolment/…                           from holders of a token, to join; from all others, about their certificates
//! /leader, /certificates                 from all of these; every server answers them
//! ```
//!
//! The declaration of each call says who may make it (`permissions.rs`).
//!
//! The leader carries out the calls. Every server carries out those that only read (`ReadRounds` in the Raft crate). A
//! removed server does not get here, since the listener does not answer it.
//!
//! Status 200 carries the answer. 421 says that nothing was done: this server does not lead, and the body names the
//! leader if it knows one. For a read, 421 says that the leader does not answer this server, that its rows are
//! behind, or that a label has changed during the call. 403 says that the caller's certificate is for something else. The socket is open before and after the server
//! behind it runs. Meanwhile every call gets 421 or 503.

use super::label_scoped::LabelScoped;
use super::node_scoped::NodeScoped;
use super::permissions::is_allowed;
use crate::membership::{CallerEnrolment, Registrar};
use crate::operators::CallingOperator;
use crate::recovery::config::RegistrarConfig;
use crate::server::MetadataServer;
use ca::{Identity, PeerCertificate, Role, TrustList};
use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use messages::calls::{
    CERTIFICATES_PATH, ClusterView, LEADER_PATH, Leadership, RetrySafety, response_error,
};
use messages::certificates::CertificateRole;
use messages::commit_batches::{
    COMMITS_PATH, CommitAnswer, CommitAnswers, CommitBatch, MAX_COMMITS,
};
use messages::metadata::MetadataError;
use messages::service::CallSpec;
use messages::trouble::Padded;
use messages::{
    UpkeepService, account_calls, admin_calls, approval_calls, destruction_calls, directory_calls,
    downtime_calls, enrolment_calls, event_calls, find_call, job_calls, label_calls,
    metadata_calls, recoding_calls, recovery_calls, site_calls, trail_calls, upkeep_calls,
    usage_calls,
};
use metadata_audit::PendingRecord;
use metadata_core::peer_calls::{
    BACKUPS_PATH, JOBS_PATH, KEY_DISCLOSURE_PATH, KEYS_REMOVED_PATH, KeyDisclosure, PEER_PATHS,
    REMOVAL_PATH, RING_PATH, RingKeyTransfer, SETTINGS_PATH, TRAIL_BEGINS_PATH, TRAIL_PAGE_PATH,
    TRAIL_PATH,
};
use metadata_raft::{Network, RaftCallHandler};
use parking_lot::Mutex;
use rpc::{CallResponse, ChannelBinding, Request, Service, StatusCode, make_response};
use std::sync::Arc;
use std::time::Duration;
use types::codec;

/// Longest call. One call completes an upload of ten thousand parts.
const MAX_CALL_BYTES: usize = 16 << 20;
/// A caller that waits for another leader gets an answer after this long, even without a change.
const LEADER_POLL_TIMEOUT: Duration = Duration::from_secs(2);
/// Roles that the TLS handshake accepts.
pub const ADMITTED_ROLES: &[Role] = &[
    Role::Metadata,
    Role::Gateway,
    Role::Storage,
    Role::Operator,
    Role::Joiner,
    Role::Monitor,
    Role::Auditor,
];

/// Routes one server's calls.
pub struct RequestRouter {
    raft: Option<RaftCallHandler>,
    trust: TrustList,
    registrar_config: Option<Arc<RegistrarConfig>>,
    registrar: Mutex<Option<Arc<Registrar>>>,
}

impl RequestRouter {
    /// Answers Raft's calls on `network`, and others once there is a server. `trust` says which certificates count.
    /// With `config`, other metadata servers prove that they still belong to the cluster.
    pub fn new(
        network: &Network,
        trust: &TrustList,
        config: Option<Arc<RegistrarConfig>>,
    ) -> Arc<Self> {
        Arc::new(Self {
            raft: network.calls(),
            trust: trust.clone(),
            registrar_config: config,
            registrar: Mutex::default(),
        })
    }

    /// Sets the server that answers from now on, or none.
    pub fn serve(&self, registrar: Option<Arc<Registrar>>) {
        let mut serving = self.registrar.lock();
        *serving = registrar;
    }

    fn registrar(&self) -> Option<Arc<Registrar>> {
        let serving = self.registrar.lock();
        serving.clone()
    }

    /// Whether a caller with a metadata server's certificate proves that it has the ring key in use. The certificate is
    /// not enough, since the folder of a removed server allows to make new ones.
    fn is_peer(&self, request: &Request) -> bool {
        let binding = request.extensions().get::<ChannelBinding>();
        let (Some(config), Some(binding)) = (&self.registrar_config, binding) else {
            return true;
        };
        let shown = request.headers().get(rpc::PROOF_HEADER);
        let shown = shown.and_then(|shown| shown.to_str().ok());
        config.secrets.verifies_membership(&binding.0, shown)
    }

    async fn answer(&self, holder: Arc<PeerCertificate>, request: Request) -> CallResponse {
        let caller = &holder.identity;
        let is_peer = caller.role != Role::Metadata || self.is_peer(&request);
        let (head, body) = request.into_parts();
        let path = head.uri.path();
        let call = find_call(path);
        if !is_allowed(caller.role, path, call) || !is_peer {
            if let Some(registrar) = self.registrar() {
                registrar
                    .server()
                    .audit
                    .record_forbidden(caller, path)
                    .await;
            }
            return forbidden(caller, path);
        }
        if path.starts_with("/raft/") && !PEER_PATHS.contains(&path) {
            return match &self.raft {
                Some(raft) => raft.answer(path, body).await,
                None => forbidden(caller, path),
            };
        }
        let Some(body) = rpc::collect_body(body, MAX_CALL_BYTES).await else {
            return make_response(
                StatusCode::BAD_REQUEST,
                "the call is too long, or broke off",
            );
        };
        if path == COMMITS_PATH {
            return self.answer_commits(&holder, &body).await;
        }
        self.dispatch(&holder, path, call, &body).await
    }

    /// The commits are proposed at the same moment, so they share entries of the log.
    async fn answer_commits(&self, holder: &Arc<PeerCertificate>, body: &[u8]) -> CallResponse {
        let batch = codec::decode::<CommitBatch>(body).ok();
        let Some(batch) = batch.filter(|batch| batch.commits.len() <= MAX_COMMITS) else {
            let text = "the body is not a short list of commits";
            return make_response(StatusCode::BAD_REQUEST, text);
        };
        let mut answers = Vec::with_capacity(batch.commits.len());
        for commit in &batch.commits {
            answers.push(Box::pin(self.answer_commit(holder, commit)));
        }
        let answers: CommitAnswers = Ok(join_all(answers).await);
        make_response(StatusCode::OK, codec::encode(&answers))
    }

    async fn answer_commit(&self, holder: &Arc<PeerCertificate>, body: &[u8]) -> CommitAnswer {
        let path = metadata_calls::commit_object::PATH;
        let answer = self.answer_local(holder, path, body).await;
        let (status, body) = rpc::collect_response(answer).await;
        CommitAnswer {
            status: status.as_u16(),
            body,
        }
    }

    /// Answers a call from this process or from a batch, as if it had come over the network by itself.
    pub(super) async fn answer_local(
        &self,
        holder: &Arc<PeerCertificate>,
        path: &str,
        body: &[u8],
    ) -> CallResponse {
        let call = find_call(path);
        match is_allowed(holder.identity.role, path, call) {
            true => self.dispatch(holder, path, call, body).await,
            false => forbidden(&holder.identity, path),
        }
    }

    async fn dispatch(
        &self,
        holder: &Arc<PeerCertificate>,
        path: &str,
        call: Option<&CallSpec>,
        body: &[u8],
    ) -> CallResponse {
        match self.registrar() {
            Some(registrar) if registrar.keeps_out(&holder.identity) => make_response(
                StatusCode::FORBIDDEN,
                "kept out since the metadata was restored",
            ),
            Some(registrar) => serve(&registrar, holder, path, call, body, &self.trust).await,
            None => misdirected(Leadership::default()),
        }
    }
}

impl Service for RequestRouter {
    fn handle(
        self: Arc<Self>,
        caller: Arc<PeerCertificate>,
        request: Request,
    ) -> BoxFuture<'static, CallResponse> {
        async move { self.answer(caller, request).await }.boxed()
    }
}

async fn serve(
    registrar: &Arc<Registrar>,
    holder: &Arc<PeerCertificate>,
    path: &str,
    call: Option<&CallSpec>,
    body: &[u8],
    trust: &TrustList,
) -> CallResponse {
    let caller = &holder.identity;
    let (server, node) = (registrar.server(), registrar.node());
    if path == LEADER_PATH {
        let known = codec::decode(body).unwrap_or_default();
        let version = trust.version();
        let now = tokio::select! {
            biased;
            now = node.leadership_after(known, LEADER_POLL_TIMEOUT) => now,
            () = trust.wait_for_newer_than(version) => node.leadership(),
            () = server.core.load.became_busy.notified() => node.leadership(),
        };
        let (version, servers) = node.membership();
        let told = ClusterView {
            term: now.term,
            leader: now.leader,
            version,
            servers,
            storage: registrar.storage(),
            removed: trust.removed().into_iter().collect(),
            certificates: trust.version(),
            reads: registrar.read_offer(),
        };
        return make_response(StatusCode::OK, codec::encode(&Padded::new(told)));
    }
    if path == CERTIFICATES_PATH {
        let mut list = trust.current();
        if caller.role != Role::Metadata {
            // Other servers admit no auditors.
            let holders = &mut list.admitted.holders;
            holders.retain(|holder| holder.role != CertificateRole::Auditor);
        }
        return make_response(StatusCode::OK, codec::encode(&list));
    }
    if path == TRAIL_PAGE_PATH {
        let page = match codec::decode(body) {
            Ok(request) => server.audit.trail_page_for_peer(request).await,
            Err(error) => Err(MetadataError::Malformed(error.to_string())),
        };
        return match page {
            Ok(page) => make_response(StatusCode::OK, codec::encode(&page)),
            Err(error) => make_response(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
        };
    }
    if path == SETTINGS_PATH {
        return match server.audit.confirm_settings().await {
            Ok(file) => make_response(StatusCode::OK, codec::encode(&file)),
            Err(error) => make_response(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
        };
    }
    if path == BACKUPS_PATH {
        let backups = registrar.backups().own_kept_backups().await;
        return make_response(StatusCode::OK, codec::encode(&backups));
    }
    if path == JOBS_PATH {
        return make_response(StatusCode::OK, codec::encode(&server.core.jobs.records()));
    }
    if path == REMOVAL_PATH {
        let accepted = match codec::decode(body) {
            Ok(removed) => registrar.accept_removal(removed).await,
            Err(error) => Err(MetadataError::Malformed(error.to_string())),
        };
        return match accepted {
            Ok(()) => make_response(StatusCode::OK, codec::encode(&())),
            Err(error) => make_response(StatusCode::CONFLICT, error.to_string()),
        };
    }
    if path == RING_PATH {
        let taken = codec::decode::<RingKeyTransfer>(body)
            .map_err(|error| MetadataError::Malformed(error.to_string()))
            .and_then(|given| registrar.ring_keys.take_ring(given.version, given.key));
        return match taken {
            Ok(()) => make_response(StatusCode::OK, codec::encode(&())),
            Err(error) => make_response(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
        };
    }
    let leads = node.leadership().leader == Some(node.id());
    let of_every_server = path.starts_with(trail_calls::PREFIX);
    let is_read_only = call.is_some_and(|call| call.retry == RetrySafety::ReadOnly);
    if !leads && !is_read_only && !of_every_server {
        return misdirected(node.leadership());
    }
    let is_member = |caller: &Identity| node.membership().1.contains_key(&caller.number());
    if [TRAIL_PATH, TRAIL_BEGINS_PATH].contains(&path) && !is_member(caller) {
        // The last anchor of a former member vouches for the trail that it has handed over.
        return make_response(StatusCode::FORBIDDEN, "this server is no member");
    }
    if !of_every_server
        && path != admin_calls::levels::PATH
        && !server.core.is_serving()
        && let Err(error) = Box::pin(server.core.require_serving()).await
    {
        return match leads && !path.starts_with("/raft/") {
            true => make_response(StatusCode::OK, codec::encode(&Err::<(), _>(error))),
            false => misdirected(node.leadership()),
        };
    }
    if path.starts_with("/raft/") {
        return match note_for_peer(server, path, body).await {
            Ok(()) => make_response(StatusCode::OK, codec::encode(&())),
            Err(error) => make_response(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
        };
    }
    let is_gateway = caller.role == Role::Gateway;
    let term = node.leadership().term;
    if is_gateway && !is_read_only && server.core.catch_up_as_leader(term).await.is_err() {
        return misdirected(node.leadership());
    }
    let relabellings = server.core.buckets.relabellings();
    let mut audited = match server.audit.begin_audit(caller, path, body).await {
        Ok(audited) => audited,
        Err(MetadataError::Unavailable(_)) if !leads && !of_every_server => {
            return misdirected(node.leadership());
        }
        Err(error) => return make_response(StatusCode::OK, codec::encode(&Err::<(), _>(error))),
    };
    let own = match (caller.role, caller.node) {
        (Role::Storage, None) => return forbidden(caller, path),
        (Role::Storage, Some(node)) => Some(NodeScoped {
            server: Arc::clone(server),
            node,
        }),
        _ => None,
    };
    let cleared = LabelScoped {
        server: Arc::clone(server),
        gateway: caller.node.filter(|_| caller.role == Role::Gateway),
        label: caller.label.clone(),
        is_fence_checked: matches!(audited, PendingRecord::Begun(_)),
    };
    let operator = CallingOperator::new(registrar, caller);
    let enrolling = CallerEnrolment {
        registrar: Arc::clone(registrar),
        caller: Arc::clone(holder),
    };
    let (service, name) = path.split_at(path.rfind('/').map_or(0, |slash| slash + 1));
    let answered = match service {
        // A service that `all_calls` lacks must not answer: nobody has checked who may call it.
        _ if call.is_none() => None,
        metadata_calls::PREFIX => metadata_calls::answer(&cleared, name, body),
        account_calls::PREFIX => account_calls::answer(&cleared, name, body),
        usage_calls::PREFIX => usage_calls::answer(&cleared, name, body),
        upkeep_calls::PREFIX => {
            let of_all = &**server as &dyn UpkeepService;
            upkeep_calls::answer(own.as_ref().map_or(of_all, |own| own), name, body)
        }
        downtime_calls::PREFIX => downtime_calls::answer(&operator, name, body),
        approval_calls::PREFIX => approval_calls::answer(&operator, name, body),
        label_calls::PREFIX => label_calls::answer(&operator, name, body),
        destruction_calls::PREFIX => destruction_calls::answer(&operator, name, body),
        recovery_calls::PREFIX => recovery_calls::answer(&operator, name, body),
        trail_calls::PREFIX => trail_calls::answer(&operator, name, body),
        event_calls::PREFIX => event_calls::answer(&operator, name, body),
        job_calls::PREFIX => job_calls::answer(&operator, name, body),
        recoding_calls::PREFIX => recoding_calls::answer(&operator, name, body),
        site_calls::PREFIX => site_calls::answer(&operator, name, body),
        directory_calls::PREFIX => directory_calls::answer(&operator, name, body),
        admin_calls::PREFIX => {
            if leads && caller.role == Role::Operator {
                registrar.certificates.note_operator(holder).await;
            }
            admin_calls::answer(&**registrar, name, body)
        }
        enrolment_calls::PREFIX => enrolment_calls::answer(&enrolling, name, body),
        _ => None,
    };
    match answered {
        Some(Ok(encoded)) => {
            let encoded = encoded.await;
            if is_gateway && is_read_only && server.core.buckets.relabellings() != relabellings {
                // The caller's limit and the record went by labels from before the rows that were read.
                return misdirected(node.leadership());
            }
            if let Some(call) = call {
                server
                    .health
                    .record_change(caller, call, body, &encoded)
                    .await;
            }
            if path == account_calls::sign_in::PATH
                && let Some(person) = server.accounts.holder_of_ticket(body).await
            {
                audited.name_person(&person);
            }
            let encoded = server.audit.finish_audit(audited, encoded).await;
            if !leads
                && !of_every_server
                && let Some(MetadataError::Unavailable(why)) = response_error(&encoded)
            {
                tracing::debug!(
                    path,
                    why,
                    "this server cannot answer a read, and the caller asks another one"
                );
                return misdirected(node.leadership());
            }
            make_response(StatusCode::OK, encoded)
        }
        Some(Err(error)) => make_response(StatusCode::BAD_REQUEST, error.to_string()),
        None => make_response(StatusCode::NOT_FOUND, "there is no such call"),
    }
}

/// Puts into the log what another metadata server tells the leader.
async fn note_for_peer(
    server: &MetadataServer,
    path: &str,
    body: &[u8],
) -> Result<(), MetadataError> {
    let malformed = |error: codec::DecodeError| MetadataError::Malformed(error.to_string());
    match path {
        KEY_DISCLOSURE_PATH => {
            let KeyDisclosure { gateway, key } = codec::decode(body).map_err(malformed)?;
            server.accounts.record_key_disclosure(gateway, &key).await
        }
        TRAIL_PATH | TRAIL_BEGINS_PATH => {
            let end = codec::decode(body).map_err(malformed)?;
            server.audit.note_trail_end(path, end).await
        }
        KEYS_REMOVED_PATH => {
            let removal = codec::decode(body).map_err(malformed)?;
            server.destructions.note_key_removal(removal).await
        }
        _ => Err(MetadataError::NoSuchCall),
    }
}

fn misdirected(leadership: Leadership) -> CallResponse {
    make_response(StatusCode::MISDIRECTED_REQUEST, codec::encode(&leadership))
}

fn forbidden(caller: &Identity, path: &str) -> CallResponse {
    tracing::warn!(%caller, path, "a call was refused: it is not for this role");
    make_response(
        StatusCode::FORBIDDEN,
        "your certificate's role does not allow this call",
    )
}
