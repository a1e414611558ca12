//! The part of a probe that meets the gateway as a client does. It sends no request, so no metric of requests counts it.

use crate::certificates::greeting::{GREETING_TIMEOUT, Greeter};
use anyhow::{Context, Result, ensure};
use client::ListenerProbe;
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use host::date::date;
use host::listen_address::connectable;
use messages::metadata::WallTime;
use rustls::pki_types::CertificateDer;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use time::OffsetDateTime;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub(super) struct S3Listeners {
    pub(super) http: Option<SocketAddr>,
    pub(super) https: Option<SocketAddr>,
    /// The cluster's authority, unless `https` shows a certificate of another one.
    pub(super) authority: Option<CertificateDer<'static>>,
    pub(super) greeter: Greeter,
}

impl ListenerProbe for S3Listeners {
    fn probe(&self) -> BoxFuture<'_, Result<(), String>> {
        self.try_both()
            .map_err(|error| format!("{error:#}"))
            .boxed()
    }
}

impl S3Listeners {
    async fn try_both(&self) -> Result<()> {
        if let Some(address) = self.http {
            accepts(local(address))
                .await
                .context("it accepts no connection for http")?;
        }
        if let Some(address) = self.https {
            let shown = self.greeter.greet(&local(address).into()).await;
            let (from, until) =
                ca::validity_seconds(&shown.context("it accepts no connection for https")?)?;
            let now = OffsetDateTime::now_utc().unix_timestamp();
            ensure!(now >= from, "its certificate for S3 is not valid yet");
            ensure!(now <= until, "its certificate for S3 has expired");
            if let Some(authority) = &self.authority {
                ensure_clients_accept(authority, now)?;
            }
        }
        Ok(())
    }
}

/// Servers ignore the dates of their authority, but OpenSSL, Go and so most S3 clients check them. Up to version 0.5.0, an
/// authority began by the clock of the first server, and lasted ten years.
fn ensure_clients_accept(authority: &CertificateDer<'_>, now: i64) -> Result<()> {
    let (from, until) = ca::validity_seconds(authority)?;
    let shown = |seconds: i64| date(WallTime(u64::try_from(seconds).unwrap_or(0) * 1000));
    ensure!(
        (from..=until).contains(&now),
        "S3 clients refuse the cluster's authority, which is valid only from {} to {}. If the clock is right, set s3_cert \
         and s3_key",
        shown(from),
        shown(until)
    );
    Ok(())
}

/// A listener at `[::]` also works on a machine that has no `::1`.
fn local(bound: SocketAddr) -> SocketAddr {
    let address = connectable(bound);
    match bound.ip().is_unspecified() && UdpSocket::bind((address.ip(), 0)).is_err() {
        true => (Ipv4Addr::LOCALHOST, bound.port()).into(),
        false => address,
    }
}

/// The kernel completes a connection by itself, but only the gateway closes it.
async fn accepts(address: SocketAddr) -> Result<()> {
    let closed = async {
        let mut socket = TcpStream::connect(address).await?;
        socket.shutdown().await?;
        socket.read(&mut [0]).await
    };
    Ok(tokio::time::timeout(GREETING_TIMEOUT, closed)
        .await?
        .map(drop)?)
}
