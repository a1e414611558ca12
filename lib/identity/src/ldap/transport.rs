//! The bytes between `ldap3` and a server.
//!
//! ```text
//! ldap3 <--> pair of sockets <--> check of each answer <--> TLS <--> server
//! ```
//!
//! `ldap3` could connect by itself, but it trusts its peer. It buffers a message of any length, and parses it by
//! recursion, so a deeply nested one overflows the stack and ends the process. With StartTLS, anybody on the network
//! could send that message. It also starts a task for StartTLS. So TLS is set up here, and `ldap3` gets only messages
//! of a bounded size and depth. It panics on some of these too, which is caught.

use super::failure::Failure;
use super::settings::Replica;
use futures::FutureExt;
use futures::future::{BoxFuture, MaybeDone, join, maybe_done, try_join};
use ldap3::{Ldap, LdapConnAsync, LdapConnSettings, StdStream};
use std::convert::Infallible;
use std::panic::AssertUnwindSafe;
use std::pin::{Pin, pin};
use tokio::io::{self, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// An answer has a DN and a few short attributes.
const MAX_MESSAGE_BYTES: usize = 64 << 10;
/// All answers to one question.
const MAX_CONNECTION_BYTES: usize = 8 << 20;
/// The values of an entry are at depth 6.
const MAX_DEPTH: usize = 8;

/// Message 1, the extended request StartTLS (RFC 4511, section 4.14).
const START_TLS: &[u8] = b"\x30\x1d\x02\x01\x01\x77\x18\x80\x161.3.6.1.4.1.1466.20037";

// Tags of BER.
const CONSTRUCTED: u8 = 0x20;
const ENUMERATED: u8 = 0x0a;
const EXTENDED_RESPONSE: u8 = 0x78;

/// Moves bytes only while it carries a request, and closes the connection when it is dropped.
/// The future ends with the connection, and says why.
pub(super) struct Transport(MaybeDone<BoxFuture<'static, Failure>>);

impl Transport {
    pub(super) async fn open(
        replica: &Replica,
        tls: &TlsConnector,
    ) -> Result<(Self, Ldap), Failure> {
        let mut socket = TcpStream::connect((&*replica.host.to_str(), replica.port)).await?;
        socket.set_nodelay(true)?;
        if replica.uses_starttls {
            let started = start_tls(&mut socket).await;
            started.map_err(|failure| failure.during("StartTLS"))?;
        }
        let server = tls.connect(replica.host.clone(), socket).await?;
        let (client, theirs) = UnixStream::pair()?;
        let settings = LdapConnSettings::new().set_std_stream(StdStream::Unix(theirs.into_std()?));
        // With a given stream, only the scheme counts.
        let (driver, ldap) = LdapConnAsync::with_settings(settings, "ldapi://pair").await?;
        let relay = AssertUnwindSafe(relay(driver, client, server)).catch_unwind();
        let relay = relay.map(|ended| ended.unwrap_or_else(|_| Failure::malformed()));
        Ok((Self(maybe_done(relay.boxed())), ldap))
    }

    /// Runs a request of the [`Ldap`] that belongs to this transport.
    pub(super) async fn carry<T>(
        &mut self,
        request: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let request = AssertUnwindSafe(request).catch_unwind();
        let mut request = pin!(request.map(|it| it.unwrap_or_else(|_| Err(Failure::malformed()))));
        tokio::select! {
            biased;
            answer = &mut request => return answer,
            () = &mut self.0 => {}
        }
        let ended = Pin::new(&mut self.0).output_mut();
        let reason = ended.map(|failure| failure.reason.clone());
        // The answer may have arrived just before the end. If not, the request fails at once.
        let answer = request.await;
        answer.map_err(|failure| reason.map_or(failure, Failure::new))
    }

    /// Sends a last request, which has to drop the [`Ldap`].
    pub(super) async fn finish(self, request: impl Future<Output = ()>) {
        join(request, self.0).await;
    }
}

async fn start_tls(socket: &mut TcpStream) -> Result<(), Failure> {
    socket.write_all(START_TLS).await?;
    // Nothing is read past this message, so no plaintext can pass for an answer under TLS.
    let message = read_message(socket).await?;
    match extended_result(&message).ok_or_else(Failure::malformed)? {
        0 => Ok(()),
        code => Err(Failure::of_code(code.into())),
    }
}

fn extended_result(message: &[u8]) -> Option<u8> {
    let (_, content, _) = split_element(message)?;
    let (_, _message_id, rest) = split_element(content)?;
    let (operation, response, _) = split_element(rest)?;
    match (operation, split_element(response)?) {
        (EXTENDED_RESPONSE, (ENUMERATED, &[code], _)) => Some(code),
        _ => None,
    }
}

async fn relay(
    driver: LdapConnAsync,
    mut client: UnixStream,
    server: TlsStream<TcpStream>,
) -> Failure {
    let (mut from_client, mut to_client) = client.split();
    let (mut from_server, mut to_server) = io::split(server);
    let answers = async {
        let Err(failure) = pass_answers(&mut from_server, &mut to_client).await;
        // The driver delivers what it has got, and then ends.
        drop(to_client.shutdown().await);
        Ok(failure)
    };
    let requests = async {
        io::copy(&mut from_client, &mut to_server).await?;
        to_server.shutdown().await
    };
    tokio::select! {
        biased;
        ended = try_join(answers, driver.drive()) => match ended {
            Ok((failure, ())) => failure,
            // The driver fails only if it cannot decode an answer.
            Err(_) => Failure::malformed(),
        },
        sent = requests => match sent {
            Ok(()) => Failure::new("the connection is closed"),
            Err(error) => error.into(),
        },
    }
}

async fn pass_answers(
    server: &mut (impl AsyncRead + Unpin),
    client: &mut (impl AsyncWrite + Unpin),
) -> Result<Infallible, Failure> {
    let mut passed = 0;
    loop {
        let message = read_message(server).await?;
        passed += message.len();
        if passed > MAX_CONNECTION_BYTES {
            return Err(too_long());
        }
        client.write_all(&message).await?;
    }
}

/// Reads exactly one message, and checks its size and its depth.
pub(super) async fn read_message(from: &mut (impl AsyncRead + Unpin)) -> Result<Vec<u8>, Failure> {
    let mut message = vec![0; 2];
    from.read_exact(&mut message).await?;
    let header = header_length(message[1]).ok_or_else(Failure::malformed)?;
    message.resize(header, 0);
    from.read_exact(&mut message[2..]).await?;
    let length = content_length(&message);
    if length > MAX_MESSAGE_BYTES {
        return Err(too_long());
    }
    message.resize(header + length, 0);
    from.read_exact(&mut message[header..]).await?;
    match is_well_formed(&message, MAX_DEPTH) {
        true => Ok(message),
        false => Err(Failure::malformed()),
    }
}

/// Whether the bytes are whole elements, nested at most `depth` deep.
fn is_well_formed(mut bytes: &[u8], depth: usize) -> bool {
    while !bytes.is_empty() {
        let Some((tag, content, rest)) = split_element(bytes) else {
            return false;
        };
        if depth == 0 || (tag & CONSTRUCTED != 0 && !is_well_formed(content, depth - 1)) {
            return false;
        }
        bytes = rest;
    }
    true
}

/// The tag and the content of the first element, and the bytes after it. LDAP has only tags of one byte.
fn split_element(bytes: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (header, rest) = bytes.split_at_checked(header_length(*bytes.get(1)?)?)?;
    let (content, rest) = rest.split_at_checked(content_length(header))?;
    Some((header[0], content, rest))
}

/// The second byte of an element is the length of its content, or says how many bytes that length has.
fn header_length(second: u8) -> Option<usize> {
    match second {
        0..=0x7f => Some(2),
        0x81..=0x84 => Some(2 + usize::from(second & 0x7f)),
        _ => None,
    }
}

fn content_length(header: &[u8]) -> usize {
    let digits = &header[if header.len() == 2 { 1 } else { 2 }..];
    (digits.iter()).fold(0, |length, &digit| (length << 8) | usize::from(digit))
}

fn too_long() -> Failure {
    Failure::new("the server's answer is too long")
}
