//! A cell of the table: one request, and what its response and its records must be.

use super::closing::Closing;
use super::scene::Scene;
use super::site::Person;
use super::way::{Stray, Way};
use serde_json::Value;
use std::collections::BTreeSet;
use strongroom_wire::Reply;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Done,
    Refused,
}

/// A request that was answered.
pub(super) struct Cell {
    pub(super) way: &'static Way,
    pub(super) closing: Closing,
    pub(super) stray: Option<Stray>,
    expected: Verdict,
    sender: Person,
    /// The bucket that the closing is about.
    bucket: String,
    objects: Vec<String>,
    beside: Vec<String>,
    status: u16,
    /// The error of the request, or those of its items.
    codes: Vec<String>,
    body: String,
    pub(super) request: String,
}

impl Cell {
    pub(super) async fn run(
        scene: &Scene,
        way: &'static Way,
        stray: Option<Stray>,
        expected: Verdict,
    ) -> Self {
        let sender = scene.sender(way).clone();
        let reply = scene.send(&sender, way, stray).await;
        let body = body_of(&reply);
        let fill = |names: &[&str]| names.iter().map(|name| scene.fill(name)).collect();
        let request = reply.header("x-amz-request-id").expect("a request id");
        Self {
            way,
            closing: scene.closing,
            stray,
            expected,
            sender,
            bucket: scene.fill("{b}"),
            objects: fill(&way.objects()),
            beside: fill(way.beside),
            status: reply.status,
            codes: codes_in(&body, way),
            body,
            request: request.to_owned(),
        }
    }

    /// What is wrong with the response.
    pub(super) fn check_response(&self) -> Result<(), String> {
        let shows = self.way.shows.map(|text| self.body.contains(text));
        let names_bucket = self.body.contains(&format!("<Name>{}<", self.bucket));
        let answer = format!("{} {}", self.status, self.codes.join(" "));
        match self.expected {
            Verdict::Refused if self.is_done() && !self.is_malformed() => Err("is allowed".into()),
            Verdict::Refused if self.status < 300 && shows == Some(true) => {
                Err("shows what is closed".into())
            }
            _ if self.is_malformed() => Ok(()),
            Verdict::Refused if !self.is_refused() => Err(format!("is refused with {answer}")),
            Verdict::Done if !self.is_done() => Err(format!("fails with {answer}")),
            Verdict::Done if shows == Some(false) => Err("succeeds without its content".into()),
            Verdict::Done if names_bucket && self.closing.for_user() == Closing::Label => {
                Err("names a bucket above the label".into())
            }
            _ => Ok(()),
        }
    }

    fn is_done(&self) -> bool {
        match self.way.answers {
            Some(code) => self.codes == [code],
            None => self.status < 300 && self.codes.is_empty(),
        }
    }

    pub(super) fn is_refused(&self) -> bool {
        let (status, code) = self.closing.refusal();
        let is_batch = ["BatchGetObjects", "GetNearGateways"].contains(&self.way.operation);
        let is_missing =
            |found: &str| ["NoSuchBucket", "NoSuchKey", "NoSuchVersion"].contains(&found);
        let fits = |found: &String| match self.closing {
            Closing::NamedKey => found == code || is_batch && is_missing(found),
            // A batch answers a refused item like a missing one.
            closing if is_batch && !closing.ends_signature() => is_missing(found),
            _ => found == code,
        };
        match self.status {
            _ if self.way.request.starts_with("HEAD") => self.status == status,
            ..300 => self.codes.len() == self.objects.len().max(1) && self.codes.iter().all(fits),
            _ => matches!(&self.codes[..], [found] if fits(found)),
        }
    }

    /// Whether the request was refused for its stray parameter.
    pub(super) fn is_malformed(&self) -> bool {
        let is_closed = self.expected == Verdict::Refused && self.is_refused();
        self.stray.is_some() && matches!(self.status, 400 | 405 | 501) && !is_closed
    }

    /// What is wrong with the records that have the id of this request.
    pub(super) fn check_records(&self, records: &[Record]) -> Result<(), String> {
        let (done, refused): (Vec<&Record>, _) = records.iter().partition(|it| it.result == "done");
        if self.is_malformed() {
            return match done.iter().find(|it| !it.bucket.is_empty()) {
                Some(record) => Err(format!("is malformed, but {} is done", self.shown(record))),
                None => Ok(()),
            };
        }
        let has_signature = !self.closing.ends_signature();
        let user = has_signature.then_some(self.sender.user);
        let mut seen = BTreeSet::new();
        for record in records {
            let place = self.shown(record);
            if record.user != user.unwrap_or("not known") {
                return Err(format!("{place} is recorded for `{}`", record.user));
            }
            if has_signature && record.via != self.sender.via {
                return Err(format!("{place} is recorded via `{}`", record.via));
            }
            if record.access_key != self.sender.key {
                return Err(format!("{place} is recorded without the access key"));
            }
            if has_signature && record.operation != self.way.operation {
                return Err(format!("is recorded as `{}`", record.operation));
            }
            // A request about objects may ask about their bucket several times, for example for its named key.
            let counts = !record.object.is_empty() || self.objects.is_empty();
            // A preview has a record for each of the owner's buckets. One that is deleted at that moment has no name any more.
            let is_deleted = self.way.operation == "ListTakedownNames" && record.bucket.is_empty();
            if counts && !is_deleted && !seen.insert(record.place()) {
                let same = records.iter().filter(|it| it.place() == record.place());
                let results: Vec<&str> = same.map(|it| it.result.as_str()).collect();
                return Err(format!("{place} has several records: {results:?}"));
            }
        }
        match (self.expected, self.way.fails) {
            (Verdict::Done, Some(why)) => self.check_failed(records, why),
            (Verdict::Done, None) => self.check_done(&done, &refused),
            (Verdict::Refused, _) => self.check_refused(&done, &refused),
        }
    }

    fn check_failed(&self, records: &[Record], why: &str) -> Result<(), String> {
        let results: Vec<&str> = records.iter().map(|it| it.result.as_str()).collect();
        match records {
            [record] if record.bucket == self.bucket && record.result.contains(why) => Ok(()),
            _ => Err(format!("is not recorded with its failure: {results:?}")),
        }
    }

    fn check_done(&self, done: &[&Record], refused: &[&Record]) -> Result<(), String> {
        if let Some(record) = refused.first() {
            return Err(format!("{} is `{}`", self.shown(record), record.result));
        }
        match (self.way.is_recorded, done.first()) {
            (true, None) => return Err("has no record".into()),
            (false, None) => return Ok(()),
            (false, Some(_)) => {
                return Err("has a record, but its row says that it has none".into());
            }
            (true, Some(_)) => {}
        }
        self.find_each(self.objects.iter().chain(&self.beside), done)?;
        let has_bucket = done.iter().any(|it| it.bucket.starts_with(&self.bucket));
        match has_bucket || self.way.operation == "ListBuckets" {
            true => Ok(()),
            false => Err("is recorded without its bucket".into()),
        }
    }

    fn check_refused(&self, done: &[&Record], refused: &[&Record]) -> Result<(), String> {
        if let Some(record) = done.iter().find(|it| self.objects.contains(&it.place())) {
            return Err(format!("is refused, but {} is done", self.shown(record)));
        }
        let is_whole = self.objects.is_empty() || self.closing.refuses_whole(self.way);
        match refused {
            [] => Err("has no record of its refusal".into()),
            // Without a valid signature, only the URL is known.
            [_] if self.closing.ends_signature() => Ok(()),
            [record] if is_whole => {
                let rest = record.bucket.strip_prefix(&self.bucket);
                let closed = ["", "-empty", "-fork", "-in", "-mirror", "--v1", "--v2"];
                match rest.is_some_and(|rest| closed.contains(&rest)) {
                    true => Ok(()),
                    false => Err(format!("the refusal names {}", self.shown(record))),
                }
            }
            _ if refused.len() > self.objects.len() => Err("has too many refusals".into()),
            _ => self.find_each(self.objects.iter(), refused),
        }?;
        match self.status < 300 {
            true => self.find_each(self.beside.iter(), done),
            false => Ok(()),
        }
    }

    fn find_each<'c>(
        &self,
        mut objects: impl Iterator<Item = &'c String>,
        records: &[&Record],
    ) -> Result<(), String> {
        match objects.find(|object| records.iter().all(|it| it.place() != **object)) {
            Some(object) => {
                let others: Vec<String> = records.iter().map(|it| self.shown(it)).collect();
                let object = object.replace(&self.bucket, "{b}");
                Err(format!("{object} has no record; these have: {others:?}"))
            }
            None => Ok(()),
        }
    }

    /// The place of a record as the rows write it, so that all columns report it alike.
    fn shown(&self, record: &Record) -> String {
        record.place().replace(&self.bucket, "{b}")
    }
}

/// A row of `audit report`.
pub(super) struct Record {
    pub(super) user: String,
    pub(super) via: String,
    access_key: String,
    pub(super) operation: String,
    bucket: String,
    pub(super) object: String,
    result: String,
}

impl Record {
    pub(super) fn of(row: &Value) -> Self {
        let text = |name: &str| row[name].as_str().unwrap_or_default().to_owned();
        Self {
            user: text("user"),
            via: text("via"),
            access_key: text("access_key"),
            operation: text("operation"),
            bucket: text("bucket"),
            object: text("object"),
            result: text("result"),
        }
    }

    fn place(&self) -> String {
        format!("{}/{}", self.bucket, self.object)
    }
}

fn body_of(reply: &Reply) -> String {
    let bytes = match reply.header("transfer-encoding") {
        Some(_) => reply.unchunked().0,
        None => reply.body.clone(),
    };
    String::from_utf8_lossy(&bytes).into_owned()
}

/// The error codes in an XML document, or in the marks of a batch.
fn codes_in(body: &str, way: &Way) -> Vec<String> {
    let (begin, end) = match way.operation == "BatchGetObjects" && !body.starts_with('<') {
        true => ("STRONGROOM.error=", '\n'),
        false => ("<Code>", '<'),
    };
    let codes = body.split(begin).skip(1);
    let codes = codes.filter_map(|rest| rest.split(end).next());
    codes.map(str::to_owned).collect()
}
