//! The jobs for the load program.

use anyhow::{Context, Result, bail};
use s3_endpoint::Signer;
use s3_load::{Client, Endpoint, Framing, trust};
use serde::Deserialize;
use std::net::ToSocketAddrs;
use std::path::PathBuf;

/// One measurement.
#[derive(Deserialize)]
pub(crate) struct Job<W = Work> {
    /// Such as `https://127.0.0.1:9443`.
    pub(crate) endpoint: String,
    /// The certificate authority for https.
    pub(crate) ca: Option<PathBuf>,
    /// The access key's id.
    pub(crate) access_key: String,
    /// The access key's secret.
    pub(crate) secret_key: String,
    /// The server's processes, if they run on this machine.
    pub(crate) processes: Vec<u32>,
    pub(crate) bucket: String,
    /// Number of connections, each with its own thread.
    pub(crate) clients: usize,
    pub(crate) work: W,
}

/// The work. An object is given by its length and its number.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Work {
    /// Create the bucket.
    Bucket,
    /// Make SSE-S3 the default of the bucket.
    Encryption,
    /// GETs of whole objects, spread over `objects` of them from number `from` on.
    Get {
        length: u64,
        from: u64,
        objects: u64,
        requests: u64,
    },
    /// The same in batches of `each`.
    Batch {
        length: u64,
        objects: u64,
        each: u64,
        requests: u64,
    },
    /// A GET of each object, each on a new connection. The total time includes connecting.
    Connect { length: u64, objects: u64 },
    /// One object by ranges, as clients download in parallel.
    Ranges { length: u64, part: u64 },
    /// HEAD instead of GET.
    Head {
        length: u64,
        objects: u64,
        requests: u64,
    },
    /// The first page of the bucket's objects.
    List { requests: u64 },
    /// All pages, one after the other. The bucket must have so many objects.
    ListAll { objects: u64 },
    /// Requests on new connections, which end after the first bytes.
    First { length: u64, requests: u64 },
    /// Objects from number `from` on.
    Put {
        length: u64,
        from: u64,
        objects: u64,
        framing: Framing,
    },
    /// One object in parts.
    Parts {
        length: u64,
        from: u64,
        part: u64,
        framing: Framing,
    },
    /// Delete objects.
    Delete {
        length: u64,
        from: u64,
        objects: u64,
    },
}

impl<W> Job<W> {
    pub(crate) fn client(&self) -> Result<Client> {
        let (tls, authority) = match self.endpoint.split_once("://") {
            Some(("http", authority)) => (None, authority),
            Some(("https", authority)) => (Some(trust(self.ca.as_slice())?), authority),
            _ => bail!("{} is neither http:// nor https://", self.endpoint),
        };
        let authority = authority.trim_end_matches('/');
        let found = authority.to_socket_addrs();
        let mut found =
            found.with_context(|| format!("looking {authority} up; the address needs a port"))?;
        let endpoint = Endpoint {
            address: found.next().context("no address")?,
            authority: authority.to_owned(),
            tls,
            signer: Signer::new(&self.access_key, &self.secret_key, "us-east-1"),
        };
        Ok(Client::new(endpoint, &self.bucket))
    }
}
