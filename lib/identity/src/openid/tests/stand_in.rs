//! A provider on loopback, with a private authority. It gives the replies that a test has set, and records requests.

use crate::openid::OpenIdProvider;
use crate::openid::provider::now;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use messages::accounts::AccessKeySecret;
use messages::directories::{DirectorySecrets, KeySetPlace, OpenIdSettings, PublicDocument};
use parking_lot::Mutex;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::ServerConfig;
use rustls::pki_types::PrivatePkcs8KeyDer;
use serde_json::{Value, json};
use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

pub(super) const DISCOVERY: &str = "/.well-known/openid-configuration";
/// A status for which no reply is ever sent.
pub(super) const HANG: u16 = 0;

pub(super) struct StandIn {
    pub(super) issuer: String,
    /// In PEM.
    pub(super) authority: String,
    pub(super) key: Key,
    script: Arc<Mutex<Script>>,
    _server: JoinSet<()>,
}

#[derive(Default)]
struct Script {
    /// Status and body by path.
    replies: HashMap<String, (u16, String)>,
    requests: Vec<Request>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Request {
    path: String,
    pub(super) authorization: Option<String>,
    pub(super) body: String,
}

pub(super) struct Key {
    id: &'static str,
    private: EncodingKey,
}

impl Key {
    pub(super) fn new(id: &'static str) -> Self {
        let pair = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let private = EncodingKey::from_ec_der(&pair.serialize_der());
        Self { id, private }
    }

    /// A key set with only this key.
    pub(super) fn published(&self) -> Value {
        let mut key = Jwk::from_encoding_key(&self.private, Algorithm::ES256).unwrap();
        key.common.key_id = Some(self.id.to_owned());
        json!({"keys": [key]})
    }

    pub(super) fn sign(&self, claims: &Value) -> String {
        let mut header = Header::new(Algorithm::ES256);
        header.kid = Some(self.id.to_owned());
        jsonwebtoken::encode(&header, claims, &self.private).unwrap()
    }
}

impl StandIn {
    /// It serves a discovery document, and its key at `/keys`.
    pub(super) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let issuer = format!("https://{}", listener.local_addr().unwrap());
        let (authority, tls) = new_certificates();
        let (script, mut server) = (Arc::default(), JoinSet::new());
        let shared = Arc::clone(&script);
        server.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((socket, _)) = listener.accept().await {
                connections.spawn(serve(socket, tls.clone(), Arc::clone(&shared)));
            }
        });
        let stand_in = Self {
            issuer,
            authority,
            key: Key::new("one"),
            script,
            _server: server,
        };
        stand_in.discover(json!({}));
        stand_in.reply("/keys", 200, stand_in.key.published());
        stand_in
    }

    pub(super) fn reply(&self, path: &str, status: u16, body: impl ToString) {
        let reply = (status, body.to_string());
        self.script.lock().replies.insert(path.to_owned(), reply);
    }

    /// Serves the usual discovery document with these changes.
    pub(super) fn discover(&self, changes: Value) {
        let usual = json!({
            "issuer": self.issuer,
            "jwks_uri": self.address("/keys"),
            "device_authorization_endpoint": self.address("/device"),
            "token_endpoint": self.address("/token"),
            "userinfo_endpoint": self.address("/userinfo"),
            "token_endpoint_auth_methods_supported": ["client_secret_basic", "client_secret_post"],
        });
        self.reply(DISCOVERY, 200, changed(usual, changes));
    }

    pub(super) fn address(&self, path: &str) -> String {
        format!("{}{path}", self.issuer)
    }

    pub(super) fn requests(&self, path: &str) -> Vec<Request> {
        let mut requests = self.script.lock().requests.clone();
        requests.retain(|request| request.path == path);
        requests
    }

    /// The `Authorization` of the last request for a path.
    pub(super) fn authorization(&self, path: &str) -> Option<String> {
        self.requests(path).pop().expect("a request").authorization
    }

    /// The claims of a new token for ann, with these changes.
    pub(super) fn claims(&self, changes: Value) -> Value {
        let usual = json!({
            "iss": self.issuer, "sub": "1234", "aud": "store", "iat": in_seconds(0), "exp": in_seconds(3600),
            "name": "ann", "groups": ["secret", "staff"],
        });
        changed(usual, changes)
    }

    pub(super) fn token(&self, changes: Value) -> String {
        self.key.sign(&self.claims(changes))
    }

    /// The settings of a directory without logins.
    pub(super) fn settings(&self) -> (OpenIdSettings, DirectorySecrets) {
        let settings = OpenIdSettings {
            issuer: self.issuer.clone(),
            audiences: vec!["store".to_owned(), "jobs".to_owned()],
            keys: KeySetPlace::Discovered,
            authority: Some(PublicDocument(self.authority.clone())),
            name_claim: "name".to_owned(),
            groups_claim: "groups".to_owned(),
            token_seconds: 300,
            login: None,
        };
        (settings, DirectorySecrets::default())
    }

    pub(super) fn directory(
        &self,
        change: impl FnOnce(&mut OpenIdSettings, &mut DirectorySecrets),
    ) -> OpenIdProvider {
        let (mut settings, mut secrets) = self.settings();
        change(&mut settings, &mut secrets);
        OpenIdProvider::new(&settings, &secrets).unwrap()
    }
}

/// A change to `null` removes the field.
pub(super) fn changed(mut object: Value, changes: Value) -> Value {
    let fields = object.as_object_mut().unwrap();
    fields.extend(changes.as_object().unwrap().clone());
    fields.retain(|_, value| !value.is_null());
    object
}

pub(super) fn in_seconds(seconds: i64) -> u64 {
    now().as_secs().saturating_add_signed(seconds)
}

pub(super) fn secret(text: &str) -> Option<AccessKeySecret> {
    Some(AccessKeySecret::new(text.to_owned()))
}

fn new_certificates() -> (String, TlsAcceptor) {
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    (authority.distinguished_name).push(DnType::CommonName, "authority");
    let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate().unwrap()).unwrap();
    let key = KeyPair::generate().unwrap();
    let server = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    let chain = vec![server.signed_by(&key, &authority).unwrap().der().clone()];
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(chain, PrivatePkcs8KeyDer::from(key.serialize_der()).into());
    (authority.pem(), Arc::new(config.unwrap()).into())
}

async fn serve(socket: TcpStream, tls: TlsAcceptor, script: Arc<Mutex<Script>>) -> io::Result<()> {
    socket.set_nodelay(true)?;
    let mut stream = BufReader::new(tls.accept(socket).await?);
    let (mut request, mut line, mut length) = (Request::default(), String::new(), 0);
    stream.read_line(&mut line).await?;
    request.path = line.split([' ', '?']).nth(1).unwrap_or_default().to_owned();
    loop {
        line.clear();
        stream.read_line(&mut line).await?;
        match line.trim_end().split_once(": ") {
            Some(("authorization", value)) => request.authorization = Some(value.to_owned()),
            Some(("content-length", value)) => length = value.parse().unwrap(),
            Some(_) => {}
            None => break,
        }
    }
    let mut body = (&mut stream).take(length);
    body.read_to_string(&mut request.body).await?;
    let reply = script.lock().replies.get(&request.path).cloned();
    script.lock().requests.push(request);
    let (status, body) = reply.unwrap_or((404, String::new()));
    if status == HANG {
        return std::future::pending().await;
    }
    let length = body.len();
    let head = format!("HTTP/1.1 {status} X\r\nlocation: /moved\r\ncontent-length: {length}\r\n");
    let reply = format!("{head}\r\n{body}");
    stream.write_all(reply.as_bytes()).await?;
    stream.shutdown().await
}
