//! Timed requests about the objects below one path.

use crate::connection::Connection;
use crate::content::{Object, pattern};
use crate::request::{Endpoint, UNSIGNED};
use crate::upload::{Framing, Upload};
use anyhow::{Result, ensure};
use std::ops::Range;
use std::time::{Duration, Instant};

/// The client of one endpoint.
pub struct Client {
    endpoint: Endpoint,
    /// `/BUCKET`, or `/BUCKET/FOLDER`.
    place: String,
}

/// One request that has succeeded.
#[derive(Clone, Copy, Debug)]
pub struct Took {
    pub bytes: u64,
    /// Until the first byte of an object.
    pub first: Option<Duration>,
    pub all: Duration,
}

impl Took {
    pub fn since(begun: Instant, bytes: u64, first: Option<Instant>) -> Self {
        Self {
            bytes,
            first: first.map(|first| first - begun),
            all: begun.elapsed(),
        }
    }
}

impl Client {
    /// `place` is `BUCKET`, or `BUCKET/FOLDER`.
    pub fn new(endpoint: Endpoint, place: &str) -> Self {
        // It is made now, so that no request waits for it.
        pattern();
        Self {
            endpoint,
            place: format!("/{place}"),
        }
    }

    pub fn connect(&self) -> Result<Connection> {
        Connection::open(&self.endpoint)
    }

    /// The path of the bucket or folder.
    pub fn place(&self) -> &str {
        &self.place
    }

    pub fn path(&self, object: Object) -> String {
        format!("{}/{}", self.place, object.key())
    }

    /// Reads a range, and compares it.
    pub fn get(
        &self,
        connection: &mut Connection,
        object: Object,
        range: Range<u64>,
    ) -> Result<Took> {
        let begun = Instant::now();
        let asked = format!("bytes={}-{}", range.start, range.end - 1);
        let header = (range != (0..object.length)).then_some(("range", asked.as_str()));
        self.send(
            connection,
            "GET",
            (&self.path(object), &[]),
            header.as_slice(),
        )?;
        let head = connection.head()?;
        let bytes = range.end - range.start;
        let first = connection.compare(&head, object, range)?;
        let took = Took::since(begun, bytes, Some(first));
        self.renew(connection, head.closes)?;
        Ok(took)
    }

    /// Reads until the first byte. The rest of the body is not read, so the connection is replaced.
    pub fn first_byte(&self, connection: &mut Connection, object: Object) -> Result<Took> {
        let begun = Instant::now();
        self.send(connection, "GET", (&self.path(object), &[]), &[])?;
        let head = connection.head()?;
        let took = Took::since(begun, 0, Some(connection.first_byte(&head)?));
        self.renew(connection, true)?;
        Ok(took)
    }

    pub fn head(&self, connection: &mut Connection, object: Object) -> Result<Took> {
        let begun = Instant::now();
        self.send(connection, "HEAD", (&self.path(object), &[]), &[])?;
        let head = connection.head()?;
        ensure!(head.status == 200, "{} for HEAD", head.status);
        let took = Took::since(begun, 0, None);
        self.renew(connection, head.closes)?;
        Ok(took)
    }

    /// Reads objects at the top of a bucket in one batch. Only the length of the answer is checked.
    pub fn batch(&self, connection: &mut Connection, objects: &[Object]) -> Result<Took> {
        let lines = String::from_iter(
            objects
                .iter()
                .map(|it| format!("{{\"key\":\"{}\"}}\n", it.key())),
        );
        let (begun, length) = (Instant::now(), lines.len().to_string());
        self.send(
            connection,
            "POST",
            (&self.place, &[("batch", "")]),
            &[("content-length", &length)],
        )?;
        connection.send(lines.as_bytes())?;
        let (head, bytes) = (connection.head()?, objects.iter().map(|it| it.length).sum());
        ensure!(
            connection.skip(&head)? > bytes,
            "{}: the batch is too short",
            head.status
        );
        self.renew(connection, head.closes)?;
        Ok(Took::since(begun, bytes, None))
    }

    /// Prepares the upload of a range of an object.
    pub fn upload(&self, object: Object, range: Range<u64>, framing: Framing) -> Upload {
        Upload::new(self.path(object), object, range, framing)
    }

    /// Returns the ETag as well.
    pub fn put(
        &self,
        connection: &mut Connection,
        upload: &Upload,
        query: &[(&str, &str)],
    ) -> Result<(Took, Option<String>)> {
        let begun = Instant::now();
        let head = upload.send(connection, &self.endpoint, query)?;
        let took = Took::since(begun, upload.length(), None);
        self.renew(connection, head.closes)?;
        Ok((took, head.etag))
    }

    /// Any other request, about a path with a query. Returns the document of a successful answer.
    pub fn ask(
        &self,
        connection: &mut Connection,
        method: &str,
        target: (&str, &[(&str, &str)]),
        body: &str,
    ) -> Result<String> {
        let length = body.len().to_string();
        let header = (method != "GET").then_some(("content-length", length.as_str()));
        self.send(connection, method, target, header.as_slice())?;
        connection.send(body.as_bytes())?;
        let head = connection.head()?;
        let document = connection.document(&head)?;
        ensure!(
            matches!(head.status, 200..300),
            "{}: {document}",
            head.status
        );
        self.renew(connection, head.closes)?;
        Ok(document)
    }

    fn send(
        &self,
        connection: &mut Connection,
        method: &str,
        target: (&str, &[(&str, &str)]),
        headers: &[(&str, &str)],
    ) -> Result<()> {
        let head = self.endpoint.head(method, target, headers, UNSIGNED)?;
        connection.send(head.as_bytes())
    }

    fn renew(&self, connection: &mut Connection, is_closed: bool) -> Result<()> {
        if is_closed {
            let progress = connection.progress.take();
            *connection = self.connect()?;
            connection.progress = progress;
        }
        Ok(())
    }
}
