//! How servers join the cluster, and get certificates.
//!
//! The cluster's keys leave a server only here, and only for the holder of a token for a metadata server. They go over
//! a TLS connection between the two servers, and are in no log, store or snapshot.

use super::Registrar;
use crate::recovery::config::RegistrarConfig;
use ca::{AuthorityError, Identity, PeerCertificate, Role};
use messages::admin::{
    EnrolRequest, EnrolResponse, ServerKeys, ServerRole, TOKEN_LIFETIME_SECONDS,
};
use messages::events::EventKind;
use messages::metadata::MetadataError;
use metadata_core::errors::unexpected_reply;
use metadata_state::command::{CertificateEvidence, ClusterCommand};
use metadata_state::reply::Reply;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use sha2::{Digest, Sha256};
use std::sync::Arc;
use types::{HostAddress, NodeId};

/// What one caller may ask about its own certificate.
pub(crate) struct CallerEnrolment {
    pub(crate) registrar: Arc<Registrar>,
    pub(crate) caller: Arc<PeerCertificate>,
}

messages::enrolment_calls!(answered by CallerEnrolment);

impl CallerEnrolment {
    async fn enrol(&self, request: EnrolRequest) -> Result<EnrolResponse, MetadataError> {
        let caller = &self.caller.identity;
        match (caller.role, caller.node) {
            (Role::Joiner, Some(token)) => self.registrar.enrol(token.get(), request).await,
            _ => Err(MetadataError::TokenInvalid),
        }
    }

    /// A renewed certificate has the names of the old one, whatever the request says. Otherwise a server could get the
    /// gateway's name, and clients would take it for the gateway.
    async fn renew(&self, request: Vec<u8>, asked: Vec<String>) -> Result<String, MetadataError> {
        let config = self.registrar.member.require_config()?;
        let PeerCertificate {
            identity: caller,
            names,
            key: shown,
            is_fixed_term,
            ..
        } = &*self.caller;
        if *is_fixed_term {
            let text = AuthorityError::FixedTerm.to_string();
            return Err(MetadataError::Malformed(text));
        }
        let label = match (caller.role, caller.node) {
            (Role::Operator | Role::Monitor, _) => None,
            (Role::Joiner, _) | (_, None) => return Err(MetadataError::NoSuchServer),
            (_, Some(node)) => self.registrar.row(node).await?.label,
        };
        self.registrar.confirm_wall().await?;
        if let Some(other) = asked.iter().find(|name| !names.contains(name)) {
            tracing::warn!(%caller, name = other, "a server asks for a name that it does not have: it does not get it");
        }
        let identity = caller.clone().with_label(label);
        let signed = config.authority.sign_request(&request, &identity, names);
        let certificate = signed.map_err(|error| MetadataError::Malformed(error.to_string()))?;
        let renewed = CertificateDer::from_pem_slice(certificate.as_bytes());
        let renewed = renewed
            .ok()
            .and_then(|own| PeerCertificate::parse(&own).ok());
        let renewed = renewed.ok_or_else(unexpected_reply)?;
        self.registrar
            .certificates
            .note_renewed(&renewed, *shown)
            .await?;
        tracing::info!(%caller, ?names, "a certificate was renewed");
        Ok(certificate)
    }

    /// Registers a certificate that the caller has seen or made.
    async fn note(&self, certificate: Vec<u8>, made: bool) -> Result<(), MetadataError> {
        let certificate = CertificateDer::from(certificate);
        let holder = PeerCertificate::parse(&certificate);
        let holder = holder.map_err(|error| MetadataError::Malformed(error.to_string()))?;
        let config = self.registrar.member.require_config()?;
        let is_ours = holder.identity.cluster == config.cluster;
        if !is_ours || !config.authority.has_issued(&certificate) {
            let text = "the certificate is not one of this cluster that is valid now".to_owned();
            return Err(MetadataError::Malformed(text));
        }
        let evidence = match made && self.caller.identity.role == Role::Metadata {
            true => CertificateEvidence::Made,
            false => CertificateEvidence::Used,
        };
        self.registrar
            .certificates
            .note_holder(&holder, evidence)
            .await
    }
}

impl Registrar {
    /// Registers the first server of a cluster, which nobody could give a token. Also raises the cluster to this
    /// build's feature level, and turns its audit on. The leader would do both within seconds, but earlier calls need them.
    ///
    /// # Errors
    /// When the service does not answer.
    pub async fn note_first(&self, key: &[u8], address: String) -> Result<NodeId, MetadataError> {
        let core = &self.member.server.core;
        core.raise_level_to(core.config.first_level).await?;
        self.turn_on_audit().await?;
        let role = ServerRole::Metadata;
        let lifetime_ms = 1000 * TOKEN_LIFETIME_SECONDS.start();
        let made = self.member.propose(ClusterCommand::AddToken {
            role,
            lifetime_ms,
            label: None,
        });
        let Reply::Token(token) = made.await? else {
            return Err(unexpected_reply());
        };
        let used = self.member.propose(ClusterCommand::UseToken {
            token,
            key: Sha256::digest(key).into(),
            address: Some(address),
        });
        match used.await? {
            Reply::Enrolled { node, .. } => Ok(node),
            _ => Err(unexpected_reply()),
        }
    }

    /// Checks that the others' wall clocks confirm this server's. A certificate is valid from the time of signing, so a
    /// certificate from a server whose clock shows 2040 would be refused by everybody.
    ///
    /// # Errors
    /// When the others' clocks contradict it, or none of them answers.
    pub async fn confirm_wall(&self) -> Result<(), MetadataError> {
        if self.node().wall_is_confirmed().await {
            return Ok(());
        }
        let why = "this server's clock shows another time than the others', or none of them answers: it signs no \
                   certificate; set its clock";
        tracing::error!(why);
        Err(MetadataError::Unavailable(why.to_owned()))
    }

    async fn enrol(&self, token: u64, asked: EnrolRequest) -> Result<EnrolResponse, MetadataError> {
        let config = self.member.require_config()?;
        let malformed = |error: &AuthorityError| {
            let text = format!("the request for a certificate: {error}");
            MetadataError::Malformed(text)
        };
        if asked
            .address
            .as_ref()
            .is_some_and(|at| at.parse::<HostAddress>().is_err())
        {
            let text = "the address is not an IP address or a host name with a port".to_owned();
            return Err(MetadataError::Malformed(text));
        }
        let key = ca::requested_key(&asked.request).map_err(|error| malformed(&error))?;
        // This comes before the token is used up.
        self.confirm_wall().await?;
        let reply = self.member.propose(ClusterCommand::UseToken {
            token,
            key: Sha256::digest(&key).into(),
            address: asked.address.clone(),
        });
        let Reply::Enrolled { node, role, label } = reply.await? else {
            return Err(unexpected_reply());
        };
        self.certificates.learn();
        let identity = Identity::server(config.cluster, role.into(), node).with_label(label);
        let signed = config
            .authority
            .sign_request(&asked.request, &identity, &asked.names);
        let certificate = signed.map_err(|error| malformed(&error))?;
        tracing::info!(token, %identity, names = ?asked.names, "a server has joined by a token");
        let joined = format!("{node} has joined as a {} server", identity.role);
        self.server()
            .core
            .record_event(EventKind::Action, &joined)
            .await;
        let keys = (role == ServerRole::Metadata).then(|| {
            tracing::warn!(%identity, "the cluster's keys are handed to a new metadata server");
            config.keys()
        });
        Ok(EnrolResponse {
            node,
            role,
            certificate,
            metadata: self.node().membership().1,
            keys,
        })
    }
}

impl RegistrarConfig {
    fn keys(&self) -> ServerKeys {
        let rings = self.secrets.rings();
        let rings = rings.iter();
        ServerKeys {
            rings: rings.map(|ring| (ring.version(), *ring.expose())).collect(),
            authority: self.authority.key().to_vec(),
            settings: self.settings,
            shared_settings: self.shared_settings.to_string(),
        }
    }
}
