//! HTTP servers on loopback that stand for Vault, collectors, S3 endpoints and proxies.

use std::collections::HashMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

/// A server that remembers its requests. It lasts as long as the test run.
pub(crate) struct Mock {
    pub(crate) url: String,
    requests: Arc<Mutex<Vec<Request>>>,
}

#[derive(Clone, Debug)]
pub(crate) struct Request {
    /// Such as `POST /v1/traces`.
    pub(crate) line: String,
    /// By their names in lower case.
    pub(crate) headers: HashMap<String, String>,
    pub(crate) body: Vec<u8>,
}

impl Mock {
    /// `answer` returns the whole response, as [`response`] makes it.
    pub(crate) fn start(answer: impl Fn(&Request) -> String + Send + Sync + 'static) -> Self {
        let socket = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", socket.local_addr().unwrap());
        let requests: Arc<Mutex<Vec<Request>>> = Arc::default();
        let shared = Arc::new((answer, Arc::clone(&requests)));
        std::thread::spawn(move || {
            for stream in socket.incoming() {
                let (mut stream, shared) = (BufReader::new(stream.unwrap()), Arc::clone(&shared));
                std::thread::spawn(move || {
                    let (answer, requests) = &*shared;
                    while let Some(request) = read_request(&mut stream) {
                        let response = answer(&request);
                        requests.lock().unwrap().push(request);
                        let _client_has_left = stream.get_mut().write_all(response.as_bytes());
                    }
                });
            }
        });
        Self { url, requests }
    }

    /// A server that answers every request with this status.
    pub(crate) fn answering(status: u16) -> Self {
        Self::start(move |_| response(status, "", ""))
    }

    /// A server that asks for every request to be repeated at another one.
    pub(crate) fn redirecting(to: &Self) -> Self {
        let location = format!("location: {}/moved\r\n", to.url);
        Self::start(move |_| response(307, &location, ""))
    }

    pub(crate) fn requests(&self) -> Vec<Request> {
        self.requests.lock().unwrap().clone()
    }

    /// Method and target of each request.
    pub(crate) fn lines(&self) -> Vec<String> {
        self.requests().into_iter().map(|one| one.line).collect()
    }
}

/// Each of `headers` ends with a line break.
pub(crate) fn response(status: u16, headers: &str, body: &str) -> String {
    let length = body.len();
    format!("HTTP/1.1 {status} Mock\r\n{headers}content-length: {length}\r\n\r\n{body}")
}

/// `None`: the connection has ended.
fn read_request(stream: &mut BufReader<TcpStream>) -> Option<Request> {
    let mut lines = stream.lines().map_while(Result::ok);
    let line = lines.next()?.rsplit_once(' ')?.0.to_owned();
    let headers: HashMap<String, String> = lines
        .map_while(|line| {
            let (name, value) = line.split_once(':')?;
            Some((name.to_lowercase(), value.trim().to_owned()))
        })
        .collect();
    let length = headers.get("content-length");
    let mut body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
    stream.read_exact(&mut body).ok()?;
    Some(Request {
        line,
        headers,
        body,
    })
}
