//! Many connections that begin at the same moment.

use crate::client::Client;
use crate::connection::Connection;
use anyhow::{Context, Result};
use std::sync::OnceLock;
use std::sync::mpsc::channel;
use std::thread;

/// Runs `stream` on so many connections, which go to the clients in turn. It gets the position of its client.
///
/// `begin` is called when all are connected, and the streams start when it returns. So connecting is not measured.
pub fn in_streams<B: Send + Sync, T: Send>(
    clients: &[Client],
    streams: usize,
    begin: impl FnOnce() -> Result<B>,
    stream: impl Fn(&B, usize, Connection) -> Result<T> + Sync,
) -> Result<(B, Vec<T>)> {
    // `None`: the streams end without a request.
    let begun = OnceLock::<Option<B>>::new();
    let results = thread::scope(|scope| {
        let (report, connected) = channel();
        let start = |number: usize| {
            let (report, begun, stream, at) =
                (report.clone(), &begun, &stream, number % clients.len());
            let run = move || {
                let connection = clients[at].connect().map_err(|error| report.send(error));
                drop(report);
                Some(stream(begun.wait().as_ref()?, at, connection.ok()?))
            };
            thread::Builder::new().spawn_scoped(scope, run)
        };
        let threads: Result<Vec<_>, _> = (0..streams).map(start).collect();
        drop(report);
        let ready = threads
            .context("starting a thread for each stream")
            .and_then(|threads| {
                // The channel ends when each thread has connected, or reported why not.
                connected.recv().map_or(Ok(()), Err)?;
                Ok((threads, begin()?))
            });
        let (threads, value) = match ready {
            Ok((threads, value)) => (Ok(threads), Some(value)),
            Err(error) => (Err(error), None),
        };
        begun.get_or_init(|| value);
        let ended = threads?.into_iter().map(|thread| thread.join());
        let ended =
            ended.filter_map(|it| it.unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        ended.collect::<Result<Vec<T>>>()
    })?;
    Ok((
        begun.into_inner().flatten().expect("the streams have run"),
        results,
    ))
}
