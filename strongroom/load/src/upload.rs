//! Uploads as real clients frame them. Hashes are computed before the measurement, which is about the server.

use crate::connection::{Connection, Head};
use crate::content::{Object, pattern};
use crate::request::{Endpoint, UNSIGNED};
use anyhow::{Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use crc_fast::{CrcAlgorithm, Digest};
use sha2::{Digest as _, Sha256};
use std::ops::Range;

/// The chunk size of botocore (`AwsChunkedWrapper`).
const CHUNK: u64 = 1 << 20;

/// How a body is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Framing {
    /// Unchanged, with `UNSIGNED-PAYLOAD`.
    Plain,
    /// As boto3 does it: over http with SHA-256 and CRC32 in the head, over https in aws-chunks with a CRC32 after
    /// them. In both cases the client waits until the server asks for the body.
    Boto,
}

/// A body and its request headers.
pub struct Upload {
    path: String,
    object: Object,
    range: Range<u64>,
    /// `None` if the body is sent unchanged and without a hash.
    hashed: Option<Hashed>,
}

struct Hashed {
    sha256: String,
    crc32: String,
}

impl Upload {
    pub(crate) fn new(path: String, object: Object, range: Range<u64>, framing: Framing) -> Self {
        let hashed = (framing == Framing::Boto).then(|| {
            let (mut sha256, mut crc) = (Sha256::new(), Digest::new(CrcAlgorithm::Crc32IsoHdlc));
            for piece in object.pieces(range.clone()) {
                sha256.update(&pattern()[piece.clone()]);
                crc.update(&pattern()[piece]);
            }
            let crc = crc.finalize().to_be_bytes();
            Hashed {
                sha256: hex::encode(sha256.finalize()),
                crc32: STANDARD.encode(&crc[4..]),
            }
        });
        Self {
            path,
            object,
            range,
            hashed,
        }
    }

    pub(crate) fn length(&self) -> u64 {
        self.range.end - self.range.start
    }

    /// Sends the upload, and reads the answer.
    pub(crate) fn send(
        &self,
        connection: &mut Connection,
        endpoint: &Endpoint,
        query: &[(&str, &str)],
    ) -> Result<Head> {
        let length = self.length().to_string();
        let ask = |headers: &[(&str, &str)], payload: &str| {
            endpoint.head("PUT", (&self.path, query), headers, payload)
        };
        match &self.hashed {
            None => {
                let head = ask(&[("content-length", length.as_str())], UNSIGNED)?;
                connection.send(head.as_bytes())?;
                self.plainly(connection, self.range.clone())?;
            }
            Some(hashed) if endpoint.tls.is_some() => {
                let headers = [
                    ("content-encoding", "aws-chunked"),
                    ("expect", "100-continue"),
                    ("transfer-encoding", "chunked"),
                    ("x-amz-decoded-content-length", length.as_str()),
                    ("x-amz-sdk-checksum-algorithm", "CRC32"),
                    ("x-amz-trailer", "x-amz-checksum-crc32"),
                ];
                let head = ask(&headers, "STREAMING-UNSIGNED-PAYLOAD-TRAILER")?;
                wanted(connection, &head)?;
                self.in_chunks(connection, &hashed.crc32)?;
            }
            Some(hashed) => {
                let headers = [
                    ("content-length", length.as_str()),
                    ("expect", "100-continue"),
                    ("x-amz-checksum-crc32", hashed.crc32.as_str()),
                    ("x-amz-sdk-checksum-algorithm", "CRC32"),
                ];
                wanted(connection, &ask(&headers, &hashed.sha256)?)?;
                self.plainly(connection, self.range.clone())?;
            }
        }
        connection.done(200)
    }

    fn plainly(&self, connection: &mut Connection, range: Range<u64>) -> Result<()> {
        for piece in self.object.pieces(range) {
            connection.send_content(&pattern()[piece])?;
        }
        Ok(())
    }

    /// Sends each aws-chunk as one chunk of the transfer coding, as urllib3 does for botocore.
    fn in_chunks(&self, connection: &mut Connection, crc32: &str) -> Result<()> {
        let mut at = self.range.start;
        let mut before = "";
        while at < self.range.end {
            let end = self.range.end.min(at + CHUNK);
            let inner = format!("{:x}\r\n", end - at);
            let outer = end - at + inner.len() as u64 + 2;
            connection.send(format!("{before}{outer:x}\r\n{inner}").as_bytes())?;
            self.plainly(connection, at..end)?;
            before = "\r\n\r\n";
            at = end;
        }
        let last = format!("0\r\nx-amz-checksum-crc32:{crc32}\r\n\r\n");
        let last = format!("{before}{:x}\r\n{last}\r\n0\r\n\r\n", last.len());
        connection.send(last.as_bytes())
    }
}

/// Sends a head, and waits until the server asks for the body.
fn wanted(connection: &mut Connection, head: &str) -> Result<()> {
    connection.send(head.as_bytes())?;
    let answer = connection.head()?;
    ensure!(
        answer.status == 100,
        "{} instead of 100: {}",
        answer.status,
        connection.document(&answer)?
    );
    Ok(())
}
