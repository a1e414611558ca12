//! Compares what arrives with what its key has had here. An erased record stays out. An object that comes back keeps
//! its named key, and counts as a copy of its earlier version, so that an erasure which still waits takes both.

use super::pack::{Content, Entry, PackedObject};
use super::plan::Source;
use super::store::Mirror;
use super::{is_set, read_text, refused, settle};
use crate::auth::action::{LIST_BUCKET, PUT_OBJECT};
use crate::s3::call::{Call, Payload};
use crate::s3::dataset::all_names;
use crate::s3::gate::{Access, Listing, Object, Permit, Whole};
use crate::s3::protocol::encryption::Method;
use crate::s3::protocol::request::object_key;
use crate::s3::protocol::response::{self, Response};
use futures::stream;
use messages::metadata::{
    Arrival, ChangePosition, ChangedObject, ContentDigests, Erasure, KeyHistory, MarkMatch,
    ObjectState, RecordIdentity,
};
use s3s::{S3Result, s3_error};
use serde::Deserialize;
use serde_json::{Value, json};
use types::{Attributes, ObjectKey, VersionId};

/// An erased object or a rewritten shard, and the number of a version that shows it.
type Note = (ObjectState, Option<u32>);

/// The entries of one pack.
pub(super) struct Arrivals<'a> {
    mirror: Mirror<'a>,
    permit: &'a Permit<Whole>,
    brings_back: bool,
    warnings: Vec<Warning>,
}

struct Warning {
    key: ObjectKey,
    destruction: u64,
    /// If not, only the length is that of an erased record.
    is_certain: bool,
    is_left_out: bool,
}

/// What becomes of an entry.
pub(super) enum Admission<'a> {
    Store(Mirror<'a>),
    /// The note takes its place.
    LeaveOut(Mirror<'a>, Box<Note>),
}

impl<'a> Arrivals<'a> {
    pub(super) async fn new(
        call: &'a Call,
        permit: &'a Permit<Whole>,
        turn: u64,
    ) -> S3Result<Self> {
        Ok(Self {
            mirror: Mirror::in_turn(call, turn).await?,
            permit,
            brings_back: is_set(call, "bring-back")?,
            warnings: Vec::new(),
        })
    }

    /// One admission for each entry.
    pub(super) async fn admit(&mut self, entries: &[&Entry]) -> S3Result<Vec<Admission<'a>>> {
        let arrivals: Vec<_> = entries.iter().filter_map(|it| arrival_of(it)).collect();
        let histories = match arrivals.is_empty() {
            true => Vec::new(),
            false => self.permit.key_histories(arrivals).await?,
        };
        let admit = |entry: &&Entry| match object_of(entry)
            .zip(histories.iter().find(|it| it.key == entry.key))
        {
            Some((object, history)) => self.admit_one(object, history),
            None => Ok(Admission::Store(self.mirror.clone())),
        };
        entries.iter().map(admit).collect()
    }

    fn admit_one(
        &mut self,
        object: &PackedObject,
        history: &KeyHistory,
    ) -> S3Result<Admission<'a>> {
        let (length, attributes) = (object.length.get(), &*object.attributes);
        let has_it = |(note, _): &&Note| {
            let record = RecordIdentity::lacking_in(note.length.get(), &note.attributes);
            record.is_some_and(|it| it.is_in(length, attributes))
        };
        // Where a destruction has left a mark, that says more than its note.
        let may_have_it = |(note, _): &&Note| {
            note.length == object.length
                && note.attributes.first_etag() != attributes.first_etag()
                && !history.marked_by.contains(&destruction_of(note))
        };
        // The one that lacks most comes first: a whole note, then the shard with the most erased members.
        let lacks = |(note, _): &&Note| {
            note.attributes
                .erased
                .as_ref()
                .map(|it| (it.is_whole(), it.ranges.len()))
        };
        // A mark also matches the same bytes with another ETag. Its redacted shard keeps the other members.
        let is_marked = |(note, _): &&Note| {
            let is_by = |mark: MarkMatch| mark.destruction == destruction_of(note);
            note.length == object.length && history.mark.is_some_and(is_by)
        };
        let marked = history.mark.map(|mark| (note_for(object, mark), None));
        let certain = history
            .notes
            .iter()
            .filter(has_it)
            .max_by_key(|it| (lacks(it), it.1))
            .or_else(|| {
                history
                    .notes
                    .iter()
                    .filter(is_marked)
                    .max_by_key(|it| (lacks(it), it.1))
            })
            .or(marked.as_ref());
        let stand_in = certain.filter(|_| !self.brings_back);
        // A shard can be read only from a version with a name. A note in its place would take the other members, too.
        if stand_in
            .is_some_and(|it| it.1.is_none() && lacks(&it).is_some_and(|(is_whole, _)| !is_whole))
        {
            let text = "a shard has a member that was erased here, and only an earlier state has the shard without it. Name that state with `strongroom dataset recall`, or erase the member at the sender, or pass --bring-back-erased";
            return Err(refused(text));
        }
        if let Some((note, _)) = certain.or(history.notes.iter().find(may_have_it))
            && self
                .warnings
                .last()
                .is_none_or(|last| last.key != history.key)
        {
            self.warnings.push(Warning {
                key: history.key.clone(),
                destruction: destruction_of(note),
                is_certain: history.notes.iter().any(|it| has_it(&it))
                    || history.mark.is_some_and(|it| it.is_certain),
                is_left_out: stand_in.is_some(),
            });
        }
        if let Some(note) = stand_in {
            return Ok(Admission::LeaveOut(
                self.mirror.clone(),
                note.clone().into(),
            ));
        }
        let is_its = history
            .only_for
            .as_ref()
            .is_none_or(|etag| *etag == attributes.etag);
        let named_key = history
            .named_key
            .clone()
            .filter(|_| object.has_named_key && is_its);
        Ok(Admission::Store(Mirror {
            encryption: named_key.map(Method::Named),
            original: history.same_content,
            brings_back: certain.is_some(),
            ..self.mirror.clone()
        }))
    }

    /// Only a carrier that may list the bucket learns the keys.
    pub(super) async fn report(self) -> S3Result<Vec<Value>> {
        let shows_keys = !self.warnings.is_empty() && self.permit.may(LIST_BUCKET).await?;
        let told = |it: &Warning| {
            json!({
                "key": shows_keys.then(|| it.key.as_str()), "destruction": it.destruction,
                "certain": it.is_certain, "left_out": it.is_left_out,
            })
        };
        Ok(self.warnings.iter().map(told).collect())
    }
}

/// Stores the shard without its members, or a note, so that the version keeps its order of samples.
pub(super) async fn put_note(
    mirror: &Mirror<'_>,
    entry: &Entry,
    (state, number): Note,
) -> S3Result<()> {
    let (key, call) = (entry.key.clone(), mirror.call);
    let erasure = state.attributes.erased.clone();
    if let Some(number) = number.filter(|_| erasure.as_ref().is_some_and(|it| !it.is_whole())) {
        let (names, version) = all_names(call, number).await?;
        let source = Source {
            call,
            names,
            version,
            base: None,
            omissions: None,
        };
        let change = ChangedObject {
            position: ChangePosition::Key(key.clone()),
            key,
            before: Some(state),
            now: None,
            left_out: None,
        };
        return settle::restore(mirror, Some(&source), change).await;
    }
    let whole = |erasure: Box<Erasure>| Erasure {
        ranges: Vec::new(),
        former_etags: Vec::new(),
        ..*erasure
    };
    let attributes = Attributes {
        etag: state.attributes.first_etag().to_owned(),
        erased: erasure.map(whole).map(Box::new),
        ..Attributes::default()
    };
    let content = Content::Erased(PackedObject::of(&ObjectState {
        attributes,
        ..state
    }));
    mirror.store(&Entry { key, content }, stream::empty()).await
}

fn destruction_of(note: &ObjectState) -> u64 {
    let erasure = note.attributes.erased.as_ref();
    erasure.map_or(0, |it| it.destruction)
}

/// The note for an object that matches a mark, if the mirror has none left. It stands for all of the object.
fn note_for(object: &PackedObject, mark: MarkMatch) -> ObjectState {
    let erasure = Erasure {
        destruction: mark.destruction,
        approved: mark.approved,
        ranges: Vec::new(),
        former_etags: Vec::new(),
    };
    ObjectState {
        version: VersionId::new([0; 16]),
        length: object.length,
        modified: object.modified,
        attributes: Attributes {
            etag: object.attributes.first_etag().to_owned(),
            erased: Some(erasure.into()),
            ..Attributes::default()
        },
        tags: object.tags.clone(),
        lock: object.lock,
        parts: 0,
    }
}

fn object_of(entry: &Entry) -> Option<&PackedObject> {
    match &entry.content {
        Content::Whole(object) | Content::Part(object, _) => Some(object),
        _ => None,
    }
}

fn arrival_of(entry: &Entry) -> Option<Arrival> {
    let object = object_of(entry)?;
    let content = RecordIdentity::of(object.length.get(), &object.attributes, Vec::new());
    Some(Arrival {
        key: entry.key.clone(),
        content: Some((content, object.modified)),
        digests: Some(ContentDigests::of(object.length.get(), &object.attributes)),
    })
}

/// What an import asks about.
#[derive(Deserialize)]
#[serde(untagged)]
enum Asked {
    Key(String),
    File {
        key: String,
        digests: ContentDigests,
    },
}

/// For an import: which of these keys have had a record that was erased, and whether a file matches a mark.
pub(crate) async fn erased_keys(call: &Call, payload: Payload) -> S3Result<Response> {
    let listing = Listing {
        prefix: call.request.text("prefix")?,
        ..Listing::default()
    };
    let permit = call.permit(Access::new(LIST_BUCKET, listing)).await?;
    let asked: Vec<Asked> = serde_json::from_str(&read_text(call, payload).await?)
        .map_err(|_| s3_error!(InvalidRequest, "Send a list of keys."))?;
    let mut arrivals = Vec::new();
    for it in asked {
        let (key, digests) = match it {
            Asked::Key(key) => (object_key(key)?, None),
            Asked::File { key, digests } => (object_key(key)?, Some(digests)),
        };
        // The answer confirms a guess of the content, so only those get it who would get it from a PUT.
        if digests.is_some() {
            let access = Access::new(PUT_OBJECT, Object::current(key.clone()));
            call.gate.permit_item(&call.bucket().await?, access).await?;
        }
        arrivals.push(Arrival {
            key,
            content: None,
            digests,
        });
    }
    let histories = permit.erased_keys(arrivals).await?;
    let note = |(state, _): &Note| {
        let attributes = &state.attributes;
        let erasure = attributes.erased.as_ref();
        let is_whole = erasure.is_some_and(|it| it.is_whole());
        let is_rewritten = !attributes.former_etags().is_empty();
        json!({
            "bytes": state.length.get(), "destruction": erasure.map(|it| it.destruction), "whole": is_whole,
            "etags": if is_rewritten { attributes.former_etags() } else { std::slice::from_ref(&attributes.etag) },
            "rewritten_etag": is_rewritten.then_some(&attributes.etag),
        })
    };
    let erased = histories
        .iter()
        .filter(|it| !it.notes.is_empty() || it.erased_by.is_some() || !it.marked_by.is_empty());
    let told = |it: &KeyHistory| {
        json!({
            "key": it.key.as_str(), "erased_by": it.erased_by, "notes": it.notes.iter().map(note).collect::<Vec<_>>(),
            "marked_by": it.marked_by, "mark": it.mark,
        })
    };
    Ok(response::json(&erased.map(told).collect::<Value>()))
}
