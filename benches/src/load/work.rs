//! Runs a job with many clients and measures it. Connecting and hashing happen before.

use crate::job::{Job, Work};
use crate::watch::Watch;
use anyhow::{Context, Result, ensure};
use bench_report::Sample;
use s3_endpoint::element;
use s3_load::{Client, Connection, Framing, Object, Took, Upload, in_streams};
use std::slice;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Distance between the objects of successive requests. It is a prime, so all objects are read.
const STRIDE: u64 = 7919;

/// Pause between two requests of which only the first byte is read. The server drops what it has read ahead meanwhile.
const LULL: Duration = Duration::from_millis(25);

const SSE_S3: &str = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
    <SSEAlgorithm>AES256</SSEAlgorithm>\
    </ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>";

struct Bench<'a> {
    job: &'a Job,
    client: &'a Client,
}

/// Runs a job.
pub(crate) fn run(job: &Job) -> Result<Sample> {
    let client = &job.client()?;
    let bench = Bench { job, client };
    let ask = |connection: &mut Connection, method, target: (&str, &[_]), body| {
        let begun = Instant::now();
        let document = client.ask(connection, method, target, body)?;
        Ok(Took::since(begun, document.len() as u64, None))
    };
    let bucket = client.place();
    match job.work {
        Work::Bucket => bench.measure(1, |connection, _| ask(connection, "PUT", (bucket, &[]), "")),
        Work::Encryption => bench.measure(1, |connection, _| {
            ask(connection, "PUT", (bucket, &[("encryption", "")]), SSE_S3)
        }),
        Work::Get {
            length,
            from,
            objects,
            requests,
        } => bench.measure(requests, |connection, index| {
            client.get(connection, pick(length, from, objects, index), 0..length)
        }),
        Work::Batch {
            length,
            objects,
            each,
            requests,
        } => bench.measure(requests, |connection, index| {
            let wanted = (0..each).map(|it| pick(length, 0, objects, index * each + it));
            client.batch(connection, &Vec::from_iter(wanted))
        }),
        Work::Connect { length, objects } => bench.measure(objects, |connection, index| {
            *connection = client.connect()?;
            client.get(connection, pick(length, 0, objects, index), 0..length)
        }),
        Work::Ranges { length, part } => {
            bench.measure(length.div_ceil(part), |connection, index| {
                let from = index * part;
                client.get(
                    connection,
                    Object { seed: 0, length },
                    from..length.min(from + part),
                )
            })
        }
        Work::Head {
            length,
            objects,
            requests,
        } => bench.measure(requests, |connection, index| {
            client.head(connection, pick(length, 0, objects, index))
        }),
        Work::List { requests } => bench.measure(requests, |connection, _| {
            ask(connection, "GET", (bucket, &[("list-type", "2")]), "")
        }),
        Work::ListAll { objects } => {
            bench.measure(1, |connection, _| bench.list_all(connection, objects))
        }
        Work::First { length, requests } => bench.measure(requests, |connection, _| {
            std::thread::sleep(LULL);
            client.first_byte(connection, Object { seed: 0, length })
        }),
        Work::Put {
            length,
            from,
            objects,
            framing,
        } => {
            let uploads: Vec<Upload> = (from..from + objects)
                .map(|seed| client.upload(Object { seed, length }, 0..length, framing))
                .collect();
            bench.measure(objects, |connection, index| {
                Ok(client
                    .put(connection, &uploads[usize::try_from(index)?], &[])?
                    .0)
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
            let path = client.path(Object {
                seed: from + index,
                length,
            });
            ask(connection, "DELETE", (&path, &[]), "")
        }),
    }
}

fn pick(length: u64, from: u64, objects: u64, index: u64) -> Object {
    let seed = from + index * STRIDE % objects;
    Object { seed, length }
}

impl Bench<'_> {
    /// Distributes requests to the clients, and adds up their times.
    fn measure(
        &self,
        requests: u64,
        each: impl Fn(&mut Connection, u64) -> Result<Took> + Sync,
    ) -> Result<Sample> {
        let (watch, next) = (Watch::new(&self.job.processes)?, AtomicU64::new(0));
        let (started, took) = in_streams(
            slice::from_ref(self.client),
            self.job.clients,
            || watch.start(),
            |_, _, mut connection| {
                let indexes = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
                let own = indexes.take_while(|index| *index < requests);
                own.map(|index| {
                    each(&mut connection, index).with_context(|| format!("request {index}"))
                })
                .collect::<Result<Vec<_>>>()
            },
        )?;
        started.stop(&took.concat())
    }

    fn list_all(&self, connection: &mut Connection, objects: u64) -> Result<Took> {
        let (begun, mut listed, mut token) = (Instant::now(), 0, None::<String>);
        loop {
            let after = token.as_deref().map(|token| ("continuation-token", token));
            let query = Vec::from_iter(after.into_iter().chain([("list-type", "2")]));
            let page = self
                .client
                .ask(connection, "GET", (self.client.place(), &query), "")?;
            listed += page.matches("<Contents>").count() as u64;
            token = element(&page, "NextContinuationToken");
            if token.is_none() {
                ensure!(
                    listed == objects,
                    "{listed} of {objects} objects are listed"
                );
                return Ok(Took::since(begun, 0, None));
            }
        }
    }

    /// A multipart upload, including its creation and completion.
    fn parts(&self, object: Object, part: u64, framing: Framing) -> Result<Sample> {
        let (client, path) = (self.client, self.client.path(object));
        let post = |query: (&str, &str), body: &str| {
            client.ask(&mut client.connect()?, "POST", (&path, &[query]), body)
        };
        let count = object.length.div_ceil(part);
        let range = |index| index * part..object.length.min((index + 1) * part);
        let uploads =
            Vec::from_iter((0..count).map(|index| client.upload(object, range(index), framing)));
        let watch = Watch::new(&self.job.processes)?.start()?;
        let id = element(&post(("uploads", ""), "")?, "UploadId").context("no upload id")?;
        let tags: Vec<_> = uploads.iter().map(|_| OnceLock::new()).collect();
        let mut seen = self.measure(count, |connection, index| {
            let (number, index) = ((index + 1).to_string(), usize::try_from(index)?);
            let (took, tag) = client.put(
                connection,
                &uploads[index],
                &[("partNumber", &number), ("uploadId", &id)],
            )?;
            let _ = tags[index].set(tag.context("a part without an ETag")?);
            Ok(took)
        })?;
        let mut list = String::from("<CompleteMultipartUpload>");
        for (number, tag) in (1..).zip(&tags) {
            let tag = tag.get().context("a part is missing")?;
            list += &format!("<Part><PartNumber>{number}</PartNumber><ETag>{tag}</ETag></Part>");
        }
        list += "</CompleteMultipartUpload>";
        let document = post(("uploadId", &id), &list)?;
        ensure!(
            document.contains("CompleteMultipartUploadResult"),
            "{document}"
        );
        let whole = watch.stop(&[])?;
        seen.seconds = whole.seconds;
        (seen.client_cpu, seen.server_cpu) = (whole.client_cpu, whole.server_cpu);
        Ok(seen)
    }
}
