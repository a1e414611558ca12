//! Runs a job with many clients and measures it. Connecting and hashing happen before.

use crate::connection::{self, Connection};
use crate::content::{Object, pattern};
use crate::job::{Framing, Job, Work};
use crate::request::{Endpoint, UNSIGNED};
use crate::upload::Upload;
use crate::watch::{Took, Watch};
use anyhow::{Context, Result, anyhow, ensure};
use bench_report::Sample;
use rustls::ClientConfig;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Barrier};
use std::time::{Duration, Instant};

/// Distance between the objects of successive requests. It is a prime, so all objects are read.
const STRIDE: u64 = 7919;

/// Pause between two requests of which only the first byte is read.
const LULL: Duration = Duration::from_millis(25);

const SSE_S3: &str = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
    <SSEAlgorithm>AES256</SSEAlgorithm>\
    </ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>";

/// The server and the settings of a job.
pub(crate) struct Bench<'a, W = Work> {
    job: &'a Job<W>,
    endpoint: Endpoint,
    tls: Option<Arc<ClientConfig>>,
    pattern: Vec<u8>,
}

/// Runs a job.
pub(crate) fn run(job: &Job) -> Result<Sample> {
    let bench = Bench::new(job)?;
    match job.work {
        Work::Bucket => bench.measure(1, |connection, _| {
            bench.plain(connection, "PUT", &format!("/{}", job.bucket), 200)
        }),
        Work::Encryption => bench.measure(1, |connection, _| {
            let (begun, path) = (Instant::now(), format!("/{}", job.bucket));
            bench.send_document(connection, "PUT", &path, "encryption=", SSE_S3)?;
            Ok(Took::since(begun, 0, None))
        }),
        Work::Get {
            length,
            from,
            objects,
            requests,
        } => bench.measure(requests, |connection, index| {
            let object = pick(length, from, objects, index);
            bench.get(connection, object, 0..length)
        }),
        Work::Connect { length, objects } => bench.measure(objects, |connection, index| {
            *connection = bench.connect()?;
            bench.get(connection, pick(length, 0, objects, index), 0..length)
        }),
        Work::Ranges { length, part } => {
            bench.measure(length.div_ceil(part), |connection, index| {
                let object = Object { seed: 0, length };
                let from = index * part;
                bench.get(connection, object, from..length.min(from + part))
            })
        }
        Work::Head {
            length,
            objects,
            requests,
        } => bench.measure(requests, |connection, index| {
            let path = bench.path(pick(length, 0, objects, index));
            bench.head(connection, &path)
        }),
        Work::List { requests } => bench.measure(requests, |connection, _| {
            let begun = Instant::now();
            let page = bench.list(connection, "list-type=2")?;
            Ok(Took::since(begun, page.len() as u64, None))
        }),
        Work::ListAll { objects } => {
            bench.measure(1, |connection, _| bench.list_all(connection, objects))
        }
        Work::First { length, requests } => bench.measure(requests, |connection, _| {
            let object = Object { seed: 0, length };
            bench.first(connection, object)
        }),
        Work::Put {
            length,
            from,
            objects,
            framing,
        } => {
            let uploads: Vec<Upload> = (from..from + objects)
                .map(|seed| bench.upload(Object { seed, length }, framing))
                .collect();
            bench.measure(objects, |connection, index| {
                let index = usize::try_from(index)?;
                bench.put(connection, &uploads[index]).map(|(took, _)| took)
            })
        }
        Work::Parts {
            length,
            from,
            part,
            framing,
        } => bench.parts(Object { seed: from, length }, part, framing),
        Work::Delete {
            length,
            from,
            objects,
        } => bench.measure(objects, |connection, index| {
            let seed = from + index;
            bench.plain(
                connection,
                "DELETE",
                &bench.path(Object { seed, length }),
                204,
            )
        }),
    }
}

fn pick(length: u64, from: u64, objects: u64, index: u64) -> Object {
    let seed = from + index * STRIDE % objects;
    Object { seed, length }
}

impl<'a, W: Sync> Bench<'a, W> {
    pub(crate) fn new(job: &'a Job<W>) -> Result<Self> {
        Ok(Self {
            job,
            endpoint: Endpoint::of(job)?,
            tls: job.ca.as_deref().map(connection::trust).transpose()?,
            pattern: pattern(),
        })
    }

    pub(crate) fn upload(&self, object: Object, framing: Framing) -> Upload {
        let target = (self.path(object), String::new());
        Upload::new(&self.pattern, target, object, 0..object.length, framing)
    }

    fn path(&self, object: Object) -> String {
        format!("/{}/{}", self.job.bucket, object.key())
    }

    pub(crate) fn connect(&self) -> Result<Connection> {
        Connection::open(&self.endpoint, self.tls.as_ref())
    }

    /// Distributes requests to the clients, and adds up their times.
    fn measure(
        &self,
        requests: u64,
        each: impl Fn(&mut Connection, u64) -> Result<Took> + Sync,
    ) -> Result<Sample> {
        let watch = Watch::new(&self.job.processes)?;
        let begin = Barrier::new(self.job.clients + 1);
        let next = AtomicU64::new(0);
        let client = || -> Result<Vec<Took>> {
            let connection = self.connect();
            // The measurement starts when all clients are connected.
            begin.wait();
            begin.wait();
            let mut connection = connection?;
            let mut took = Vec::new();
            loop {
                let index = next.fetch_add(1, Ordering::Relaxed);
                if index >= requests {
                    return Ok(took);
                }
                let done = each(&mut connection, index);
                took.push(done.with_context(|| format!("request {index}"))?);
            }
        };
        let mut started = None;
        let took = std::thread::scope(|scope| -> Result<Vec<Took>> {
            let clients: Vec<_> = (0..self.job.clients).map(|_| scope.spawn(client)).collect();
            begin.wait();
            started = Some(watch.start());
            begin.wait();
            let mut all = Vec::new();
            for client in clients {
                let took = client.join().map_err(|_| anyhow!("a client panicked"))?;
                all.extend(took?);
            }
            Ok(all)
        })?;
        started.context("the clock was not started")??.stop(&took)
    }

    pub(crate) fn get(
        &self,
        connection: &mut Connection,
        object: Object,
        range: std::ops::Range<u64>,
    ) -> Result<Took> {
        let begun = Instant::now();
        let asked = format!("bytes={}-{}", range.start, range.end - 1);
        let whole = range == (0..object.length);
        let headers = [("range", asked.as_str())];
        let headers = if whole { &[][..] } else { &headers[..] };
        let head = self
            .endpoint
            .head("GET", &self.path(object), "", headers, UNSIGNED);
        connection.send(head.as_bytes())?;
        let head = connection.head()?;
        let bytes = range.end - range.start;
        let first = connection.compare(&head, &self.pattern, object, range)?;
        let took = Took::since(begun, bytes, Some(first));
        self.renew(connection, head.closes)?;
        Ok(took)
    }

    fn head(&self, connection: &mut Connection, path: &str) -> Result<Took> {
        let begun = Instant::now();
        let head = self.endpoint.head("HEAD", path, "", &[], UNSIGNED);
        connection.send(head.as_bytes())?;
        let head = connection.head()?;
        ensure!(head.status == 200, "{} for HEAD", head.status);
        let took = Took::since(begun, 0, None);
        self.renew(connection, head.closes)?;
        Ok(took)
    }

    fn list(&self, connection: &mut Connection, query: &str) -> Result<String> {
        let path = format!("/{}", self.job.bucket);
        let head = self.endpoint.head("GET", &path, query, &[], UNSIGNED);
        connection.send(head.as_bytes())?;
        let head = connection.head()?;
        let page = connection.document(&head)?;
        ensure!(head.status == 200, "{}: {page}", head.status);
        self.renew(connection, head.closes)?;
        Ok(page)
    }

    fn list_all(&self, connection: &mut Connection, objects: u64) -> Result<Took> {
        let (begun, mut listed) = (Instant::now(), 0);
        let mut query = "list-type=2".to_owned();
        loop {
            let page = self.list(connection, &query)?;
            listed += page.matches("<Contents>").count() as u64;
            let Some(token) = element(&page, "NextContinuationToken") else {
                ensure!(
                    listed == objects,
                    "{listed} of {objects} objects are listed"
                );
                return Ok(Took::since(begun, 0, None));
            };
            let token = strongroom_wire::encode(token, "");
            query = format!("continuation-token={token}&list-type=2");
        }
    }

    /// The connection cannot be used again, because the rest of the body is not read. The pause lets the server drop
    /// what it has read ahead, so no request waits for another.
    fn first(&self, connection: &mut Connection, object: Object) -> Result<Took> {
        std::thread::sleep(LULL);
        let begun = Instant::now();
        let head = self
            .endpoint
            .head("GET", &self.path(object), "", &[], UNSIGNED);
        connection.send(head.as_bytes())?;
        let head = connection.head()?;
        let first = connection.first_byte(&head)?;
        let took = Took::since(begun, 0, Some(first));
        *connection = self.connect()?;
        Ok(took)
    }

    pub(crate) fn put(
        &self,
        connection: &mut Connection,
        upload: &Upload,
    ) -> Result<(Took, Option<String>)> {
        let begun = Instant::now();
        let head = upload.send(connection, &self.endpoint, &self.pattern)?;
        let took = Took::since(begun, upload.length(), None);
        self.renew(connection, head.closes)?;
        Ok((took, head.etag))
    }

    fn plain(
        &self,
        connection: &mut Connection,
        method: &str,
        path: &str,
        wanted: u16,
    ) -> Result<Took> {
        let begun = Instant::now();
        let headers = [("content-length", "0")];
        let head = self.endpoint.head(method, path, "", &headers, UNSIGNED);
        connection.send(head.as_bytes())?;
        let head = connection.done(wanted)?;
        let took = Took::since(begun, 0, None);
        self.renew(connection, head.closes)?;
        Ok(took)
    }

    /// Returns the document of the answer.
    fn send_document(
        &self,
        connection: &mut Connection,
        method: &str,
        path: &str,
        query: &str,
        body: &str,
    ) -> Result<String> {
        let length = body.len().to_string();
        let headers = [("content-length", length.as_str())];
        let head = self.endpoint.head(method, path, query, &headers, UNSIGNED);
        connection.send(head.as_bytes())?;
        connection.send(body.as_bytes())?;
        let head = connection.head()?;
        let document = connection.document(&head)?;
        ensure!(head.status == 200, "{}: {document}", head.status);
        Ok(document)
    }

    /// A multipart upload, including its creation and completion.
    fn parts(&self, object: Object, part: u64, framing: Framing) -> Result<Sample> {
        let path = self.path(object);
        let ask = |query: &str, body: &str| {
            self.send_document(&mut self.connect()?, "POST", &path, query, body)
        };
        let count = object.length.div_ceil(part);
        let mut uploads: Vec<Upload> = (0..count)
            .map(|index| {
                let range = index * part..object.length.min((index + 1) * part);
                let target = (path.clone(), String::new());
                Upload::new(&self.pattern, target, object, range, framing)
            })
            .collect();
        let watch = Watch::new(&self.job.processes)?.start()?;
        let begun = ask("uploads=", "")?;
        let id = element(&begun, "UploadId").context("no upload id")?;
        let id = strongroom_wire::encode(id, "");
        for (number, upload) in (1..).zip(&mut uploads) {
            upload.query = format!("partNumber={number}&uploadId={id}");
        }
        let tags: Vec<_> = uploads.iter().map(|_| std::sync::OnceLock::new()).collect();
        let mut seen = self.measure(count, |connection, index| {
            let index = usize::try_from(index)?;
            let (took, tag) = self.put(connection, &uploads[index])?;
            let _ = tags[index].set(tag.context("a part without an ETag")?);
            Ok(took)
        })?;
        let mut list = String::from("<CompleteMultipartUpload>");
        for (number, tag) in (1..).zip(&tags) {
            let tag = tag.get().context("a part is missing")?;
            list += &format!("<Part><PartNumber>{number}</PartNumber><ETag>{tag}</ETag></Part>");
        }
        list += "</CompleteMultipartUpload>";
        let document = ask(&format!("uploadId={id}"), &list)?;
        ensure!(
            document.contains("CompleteMultipartUploadResult"),
            "{document}"
        );
        let whole = watch.stop(&[])?;
        seen.seconds = whole.seconds;
        (seen.client_cpu, seen.server_cpu) = (whole.client_cpu, whole.server_cpu);
        Ok(seen)
    }

    fn renew(&self, connection: &mut Connection, closed: bool) -> Result<()> {
        if closed {
            let progress = connection.progress.take();
            *connection = self.connect()?;
            connection.progress = progress;
        }
        Ok(())
    }
}

fn element<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(&format!("<{name}>"))?;
    rest.split_once(&format!("</{name}>")).map(|(text, _)| text)
}
