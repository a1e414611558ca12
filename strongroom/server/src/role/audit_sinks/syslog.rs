//! Sends the audit records of a metadata server to a syslog server, such as a SIEM: RFC 5424 over TLS, as RFC 5425 has it.
//!
//! ```text
//! LENGTH <110>1 2026-12-24T17:00:00.000Z HOST strongroom PID lookup [meta sequenceId="48210"] {"record":48210,"user":"ada",…}
//! ```
//!
//! Syslog servers answer nothing. The kernel closes a connection whose bytes are not confirmed within [`CONFIRM_TIMEOUT`].
//! So records have arrived at the other machine if their connection still works [`SETTLED`] later. After a failure,
//! everything since is sent again. A file remembers how many have arrived.

use super::ArrivedCount;
use anyhow::{Context, Result, bail};
use futures::FutureExt;
use futures::future::BoxFuture;
use host::pem_files::certificate_chain;
use messages::AccountService;
use messages::trail::{AuditKind, AuditRecord, AuditRow};
use metadata::{AuditSink, MetadataServer};
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{PrivateKeyDer, ServerName};
use serde::Serialize;
use socket2::SockRef;
use std::collections::VecDeque;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use types::{HostAddress, Label, LabelCatalogue, NodeId};

const CONFIRM_TIMEOUT: Duration = Duration::from_secs(10);
const SETTLED: Duration = Duration::from_secs(15);
/// Records that are sent within this time arrive together, so that the file is written once for all of them.
const TOGETHER: Duration = Duration::from_secs(1);
/// How long connecting or writing may take.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Facility 13, "log audit", with the severities "informational" and "warning".
const DONE: u8 = 13 * 8 + 6;
const REFUSED: u8 = 13 * 8 + 4;

/// The keys `audit_syslog` and following of a metadata server.
pub(crate) struct SyslogConfig {
    pub(crate) address: HostAddress,
    /// The authorities that its certificate may be from, in PEM.
    pub(crate) ca: PathBuf,
    /// The certificate to show, with its key, in PEM.
    pub(crate) certificate: Option<PathBuf>,
}

/// A connection to the syslog server, and what has arrived there.
pub(crate) struct SyslogSink {
    address: HostAddress,
    tls: TlsConnector,
    host: String,
    server: Arc<MetadataServer>,
    node: NodeId,
    arrived: ArrivedCount,
    connection: Option<TlsStream<TcpStream>>,
    /// When the first of some records was sent, and how many there were in all. Without those that have arrived.
    sent: VecDeque<(Instant, u64)>,
}

impl SyslogSink {
    /// The sink of one server, which remembers its state in `file`.
    pub(crate) fn new(
        config: &SyslogConfig,
        server: Arc<MetadataServer>,
        node: NodeId,
        file: PathBuf,
    ) -> Result<Self> {
        Ok(Self {
            address: config.address.clone(),
            tls: tls(config)?,
            host: host_name(),
            server,
            node,
            arrived: ArrivedCount::read(file)?,
            connection: None,
            sent: VecDeque::new(),
        })
    }

    async fn deliver(&mut self, before: u64, records: &[AuditRecord]) -> Result<()> {
        let names = &self.label_names(records).await?;
        // Only a connection that works is put back.
        let mut connection = match self.connection.take() {
            Some(mut open) => match is_closed(&mut open) {
                false => Some(open),
                true if self.sent.is_empty() => None,
                true => bail!("the syslog server has closed the connection"),
            },
            None => None,
        };
        if !records.is_empty() {
            let mut open = match connection {
                Some(open) => open,
                None => timeout(TIMEOUT, self.connect()).await??,
            };
            let messages = (before + 1..).zip(records);
            let messages: Vec<u8> = messages
                .flat_map(|(number, record)| self.message(number, record, names))
                .collect();
            let written = async {
                open.write_all(&messages).await?;
                open.flush().await
            };
            timeout(TIMEOUT, written).await??;
            let sent = before + records.len() as u64;
            match self.sent.back_mut() {
                Some((at, last)) if at.elapsed() < TOGETHER => *last = sent,
                _ => self.sent.push_back((Instant::now(), sent)),
            }
            connection = Some(open);
        }
        self.connection = connection;
        self.settle()
    }

    /// The names of labels, if a record has one.
    async fn label_names(&self, records: &[AuditRecord]) -> Result<LabelCatalogue> {
        let has_label = |record: &AuditRecord| record.label != Label::default();
        match records.iter().any(has_label) {
            true => Ok(LabelCatalogue::of_checked(self.server.label_names().await?)),
            false => Ok(LabelCatalogue::default()),
        }
    }

    async fn connect(&self) -> Result<TlsStream<TcpStream>> {
        let socket = rpc::connect_tcp(&self.address, "audit_syslog").await?;
        SockRef::from(&socket).set_tcp_user_timeout(Some(CONFIRM_TIMEOUT))?;
        let name = ServerName::try_from(self.address.host())?;
        Ok(self.tls.connect(name, socket).await?)
    }

    /// Notes what has arrived. The connection works.
    fn settle(&mut self) -> Result<()> {
        let mut arrived = None;
        while let Some((_, records)) = self.sent.pop_front_if(|(at, _)| at.elapsed() > SETTLED) {
            arrived = Some(records);
        }
        match arrived {
            Some(records) => self.arrived.save(records),
            None => Ok(()),
        }
    }

    fn message(&self, number: u64, record: &AuditRecord, names: &LabelCatalogue) -> Vec<u8> {
        let result = match record.kind {
            AuditKind::Command => "begun",
            _ => &record.refused,
        };
        let row = AuditRow::new(self.node.get(), record, result, names);
        let severity = match record.refused.is_empty() {
            true => DONE,
            false => REFUSED,
        };
        let (time, host, process) = (row.time.clone(), &self.host, std::process::id());
        // At most 32 characters.
        let kind: String = record.call.chars().take(32).collect();
        // It begins anew after 2^31 - 1.
        let sequence = (number - 1) % 0x7fff_ffff + 1;
        let message = Message {
            record: number,
            command: record.command,
            row,
        };
        let text = serde_json::to_string(&message).expect("texts and numbers");
        let text = format!(
            "<{severity}>1 {time} {host} strongroom {process} {kind} [meta sequenceId=\"{sequence}\"] {}",
            ascii(&text)
        );
        format!("{} {text}", text.len()).into_bytes()
    }
}

impl AuditSink for SyslogSink {
    fn name(&self) -> &'static str {
        "syslog"
    }

    fn resume(&mut self, written: u64) -> u64 {
        self.connection = None;
        self.sent.clear();
        let arrived = match self.arrived.records {
            Some(arrived) if arrived <= written => return arrived,
            // The trail was removed, and has begun anew.
            Some(_) => 0,
            None => written,
        };
        if let Err(error) = self.arrived.save(arrived) {
            tracing::warn!(%error, "records may be left out or sent again after a restart");
        }
        arrived
    }

    fn send<'s>(
        &'s mut self,
        before: u64,
        records: &'s [AuditRecord],
    ) -> BoxFuture<'s, Result<(), String>> {
        async move {
            let address = self.address.clone();
            let sent = self.deliver(before, records).await;
            sent.map_err(|error| format!("audit_syslog, {address}: {error:#}"))
        }
        .boxed()
    }

    /// No record waits for others.
    fn flush(&mut self) -> BoxFuture<'_, Result<(), String>> {
        self.send(0, &[])
    }
}

/// What a message says.
#[derive(Serialize)]
struct Message {
    /// The number of the record in its server's trail.
    record: u64,
    /// What a command and its outcome have in common.
    #[serde(skip_serializing_if = "Option::is_none")]
    command: Option<u64>,
    #[serde(flatten)]
    row: AuditRow,
}

/// JSON in ASCII. Other characters would need a byte order mark before the text, which parsers of JSON refuse.
fn ascii(json: &str) -> String {
    let mut text = String::with_capacity(json.len());
    for character in json.chars() {
        if character.is_ascii() {
            text.push(character);
        } else {
            for unit in character.encode_utf16(&mut [0; 2]) {
                text.push_str(&format!("\\u{unit:04x}"));
            }
        }
    }
    text
}

/// Whether the other side has ended the connection. What it says otherwise has no meaning.
fn is_closed(connection: &mut TlsStream<TcpStream>) -> bool {
    let mut said = [0; 64];
    match connection.read(&mut said).now_or_never() {
        None => false,
        Some(read) => read.map_or(true, |bytes| bytes == 0),
    }
}

fn tls(config: &SyslogConfig) -> Result<TlsConnector> {
    let mut roots = RootCertStore::empty();
    for authority in certificate_chain(&config.ca)? {
        let added = roots.add(authority);
        added.with_context(|| format!("in {}", config.ca.display()))?;
    }
    let builder = ca::provider::client_builder().with_root_certificates(roots);
    let config = match &config.certificate {
        None => builder.with_no_client_auth(),
        Some(file) => {
            let key = PrivateKeyDer::from_pem_file(file);
            let key = key.with_context(|| format!("reading the key in {}", file.display()))?;
            builder.with_client_auth_cert(certificate_chain(file)?, key)?
        }
    };
    Ok(TlsConnector::from(Arc::new(config)))
}

/// The name of this machine, or `-`.
fn host_name() -> String {
    let name = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let name = name.trim();
    match !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_graphic()) {
        true => name.to_owned(),
        false => "-".to_owned(),
    }
}
