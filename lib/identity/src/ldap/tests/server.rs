//! An LDAP server on loopback that follows a script, for answers that no real server gives on demand.

use super::super::transport::read_message;
use ldap3::asn1::{PL, StructureTag, parse_tag};
use rcgen::{CertifiedKey, KeyPair};
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::PrivateKeyDer;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Mutex};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

pub(super) static CERTIFICATE: LazyLock<CertifiedKey<KeyPair>> =
    LazyLock::new(|| rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap());

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Request {
    StartTls,
    /// With its password.
    Bind(String),
    /// With the attributes and values of its filter.
    People(Vec<String>),
    Groups(Vec<String>),
    /// A search of the entry with this DN alone.
    Entry(String),
}

pub(super) enum Reply {
    /// Encoded operations. Each gets the id of the request.
    Operations(Vec<Vec<u8>>),
    Bytes(Vec<u8>),
    Silence,
    Close,
}

pub(super) struct Server {
    pub(super) address: String,
    script: Box<dyn Fn(&Request) -> Reply + Send + Sync>,
    requests: Mutex<Vec<Request>>,
    connections: AtomicUsize,
}

impl Server {
    /// It ends with the test's runtime.
    pub(super) async fn start(
        scheme: &str,
        script: impl Fn(&Request) -> Reply + Send + Sync + 'static,
    ) -> Arc<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Arc::new(Self {
            address: format!("{scheme}://{}", listener.local_addr().unwrap()),
            script: Box::new(script),
            requests: Mutex::default(),
            connections: AtomicUsize::new(0),
        });
        let shared = Arc::clone(&server);
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let server = Arc::clone(&shared);
                tokio::spawn(async move {
                    server.connections.fetch_add(1, Ordering::SeqCst);
                    server.serve(socket).await;
                    server.connections.fetch_sub(1, Ordering::SeqCst);
                });
            }
        });
        server
    }

    pub(super) fn requests(&self) -> Vec<Request> {
        self.requests.lock().unwrap().clone()
    }

    pub(super) fn binds_with(&self, password: &str) -> usize {
        let bind = Request::Bind(password.to_owned());
        self.requests().iter().filter(|it| **it == bind).count()
    }

    pub(super) fn open_connections(&self) -> usize {
        self.connections.load(Ordering::SeqCst)
    }

    async fn serve(&self, mut socket: TcpStream) -> Option<()> {
        socket.set_nodelay(true).ok()?;
        if self.address.starts_with("ldap:") {
            self.answer(&mut socket).await?;
        }
        let key = PrivateKeyDer::Pkcs8(CERTIFICATE.signing_key.serialize_der().into());
        let config = ServerConfig::builder_with_provider(aws_lc_rs::default_provider().into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![CERTIFICATE.cert.der().clone()], key);
        let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
        let mut socket = acceptor.accept(socket).await.ok()?;
        loop {
            self.answer(&mut socket).await?;
        }
    }

    async fn answer(&self, socket: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> Option<()> {
        let message = read_message(socket).await.ok()?;
        let mut parts = parse_tag(&message).ok()?.1.expect_constructed()?;
        let (operation, id) = (parts.pop()?, parts.pop()?.expect_primitive()?);
        let (kind, fields) = (operation.id, operation.expect_constructed()?);
        let request = match kind {
            0 => Request::Bind(texts(&fields[2]).concat()),
            3 if texts(&fields[1]) == ["\0"] => Request::Entry(texts(&fields[0]).concat()),
            3 if texts(&fields[0]).concat().contains("people") => {
                Request::People(texts(&fields[6]))
            }
            3 => Request::Groups(texts(&fields[6])),
            _ => Request::StartTls,
        };
        self.requests.lock().unwrap().push(request.clone());
        let with_id = |operation| element(0x30, &[element(2, &id), operation].concat());
        let bytes = match (self.script)(&request) {
            Reply::Operations(operations) => operations.into_iter().flat_map(with_id).collect(),
            Reply::Bytes(bytes) => bytes,
            Reply::Silence => Vec::new(),
            Reply::Close => return None,
        };
        socket.write_all(&bytes).await.ok()?;
        socket.flush().await.ok()
    }
}

fn texts(tag: &StructureTag) -> Vec<String> {
    match &tag.payload {
        PL::P(bytes) => vec![String::from_utf8_lossy(bytes).into_owned()],
        PL::C(tags) => tags.iter().flat_map(texts).collect(),
    }
}

/// With a length of four bytes, as Active Directory writes it.
pub(super) fn element(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = u32::try_from(content.len()).unwrap().to_be_bytes();
    [&[tag, 0x84][..], &length, content].concat()
}

/// The operation that ends a request. Its message names a person.
pub(super) fn result(request: &Request, code: u8) -> Vec<u8> {
    let tag = match request {
        Request::StartTls => 0x78,
        Request::Bind(_) => 0x61,
        Request::People(_) | Request::Groups(_) | Request::Entry(_) => 0x65,
    };
    let fields = [element(0x0a, &[code]), element(4, b""), element(4, b"bob")];
    element(tag, &fields.concat())
}

/// The attributes are written as `name=value name=value`.
pub(super) fn encoded_entry(dn: &str, attributes: &str) -> Vec<u8> {
    let attribute = |pair: &str| {
        let (name, value) = pair.split_once('=').unwrap();
        let values = element(0x31, &element(4, value.as_bytes()));
        element(0x30, &[element(4, name.as_bytes()), values].concat())
    };
    let attributes: Vec<u8> = attributes.split_whitespace().flat_map(attribute).collect();
    let fields = [element(4, dn.as_bytes()), element(0x30, &attributes)];
    element(0x64, &fields.concat())
}

pub(in crate::ldap) fn entry(dn: &str, attributes: &str) -> StructureTag {
    parse_tag(&encoded_entry(dn, attributes)).unwrap().1
}
