//! One row for each request and object.
//!
//! A request makes several calls about one object: a download looks up one window after the other, each at any server,
//! and a gateway may refuse a request after a lookup. The trails have a record of each call.

use super::row::PREPARING_CALLS;
use super::{AuditRecord, AuditRow};
use std::collections::{HashMap, HashSet};

/// Calls that make a version. Each attempt proposes another id.
const WRITING_CALLS: [&str; 5] = [
    "commit_object",
    "commit_part",
    "complete_upload",
    "copy_object",
    "copy_part",
];

/// Merges the rows that have the same request, object and version. Each stays where the first of them was.
pub fn merge_requests(mut rows: Vec<AuditRow>) -> Vec<AuditRow> {
    name_versions_of_sources(&mut rows);
    refuse_sign_ins(&mut rows);
    let groups = groups(&rows);
    let mut rows: Vec<Option<AuditRow>> = rows.into_iter().map(Some).collect();
    let merged = groups.into_iter().filter_map(|group| {
        let parts = group.into_iter().filter_map(|at| rows[at].take());
        merge(parts.collect())
    });
    merged.collect()
}

/// A gateway checks the role's trust policy after the metadata server has made the session.
fn refuse_sign_ins(rows: &mut [AuditRow]) {
    let request = |row: &AuditRow| (row.caller.clone(), row.request.clone());
    let refusals = rows
        .iter()
        .filter(|row| is_refusal(row) && row.bucket.is_empty() && !row.request.is_empty());
    let refusals: HashMap<_, _> = refusals
        .map(|row| (request(row), row.result.clone()))
        .collect();
    for row in rows
        .iter_mut()
        .filter(|row| row.call == AuditRecord::SIGN_IN && row.result == AuditRow::DONE)
    {
        if let Some(refusal) = refusals.get(&request(row)) {
            row.result.clone_from(refusal);
        }
    }
}

/// A copy out of a data set version looks its source up there, and then refers to the bytes in the version's bucket. Both
/// are one read of that version.
fn name_versions_of_sources(rows: &mut [AuditRow]) {
    let read_of = |row: &AuditRow, bucket: &str| {
        let [request, caller, user, key, _] = request_of(row);
        [request, caller, user, key, bucket, &row.object].map(str::to_owned)
    };
    let is_source = |row: &AuditRow| row.access == AuditRow::READ && row.call.starts_with("copy_");
    let copies: HashSet<&str> = rows
        .iter()
        .filter(|row| is_source(row))
        .map(|row| row.request.as_str())
        .collect();
    let mut versions = HashMap::new();
    for row in rows
        .iter()
        .filter(|row| !row.request.is_empty() && copies.contains(row.request.as_str()))
    {
        if let Some((bucket, _)) = row.bucket.rsplit_once("--v") {
            versions.insert(read_of(row, bucket), row.bucket.clone());
        }
    }
    for row in rows.iter_mut().filter(|row| is_source(row)) {
        if let Some(version) = versions.get(&read_of(row, &row.bucket)) {
            row.bucket.clone_from(version);
        }
    }
}

/// The positions of the rows that belong together.
fn groups(rows: &[AuditRow]) -> Vec<Vec<usize>> {
    let is_merged = |row: &AuditRow| !row.request.is_empty() && !row.bucket.is_empty();
    let prepares = |row: &AuditRow| PREPARING_CALLS.contains(&row.call.as_str());
    let mut has_purpose = HashSet::new();
    // A row without a version belongs to the first version that its request names.
    let mut versions = HashMap::new();
    for row in rows.iter().filter(|row| is_merged(row) && !prepares(row)) {
        has_purpose.insert(request_of(row));
        if has_version(row) {
            let object = (request_of(row), &row.object);
            versions.entry(object).or_insert(&row.version);
        }
    }
    let mut groups: Vec<Vec<usize>> = Vec::new();
    let mut known = HashMap::new();
    for (at, row) in rows.iter().enumerate() {
        if !is_merged(row) {
            groups.push(vec![at]);
        } else if !(prepares(row) && has_purpose.contains(&request_of(row))) {
            let object = (request_of(row), &row.object);
            let first = versions.get(&object).map(|first| first.as_str());
            let version = match has_version(row) {
                true => row.version.as_str(),
                false => first.unwrap_or_default(),
            };
            let group = *known.entry((object, version)).or_insert(groups.len());
            match groups.get_mut(group) {
                Some(group) => group.push(at),
                None => groups.push(vec![at]),
            }
        }
    }
    groups
}

/// Whether a row names a version that exists.
fn has_version(row: &AuditRow) -> bool {
    let writes = row.access == AuditRow::CHANGE && WRITING_CALLS.contains(&row.call.as_str());
    !row.version.is_empty() && (!writes || row.result == AuditRow::DONE)
}

/// A request in one bucket. A gateway chooses the ids, so it can merge only its own rows, and only those of one reader.
fn request_of(row: &AuditRow) -> [&str; 5] {
    [
        &row.request,
        &row.caller,
        &row.user,
        &row.access_key,
        &row.bucket,
    ]
}

fn merge(mut parts: Vec<AuditRow>) -> Option<AuditRow> {
    if parts.len() == 1 {
        return parts.pop();
    }
    let mut row = parts.iter().rev().max_by_key(|part| weight(part))?.clone();
    row.time.clone_from(&parts[0].time);
    for part in &parts {
        for (own, other) in [
            (&mut row.version, &part.version),
            (&mut row.label, &part.label),
            (&mut row.detail, &part.detail),
        ] {
            if own.is_empty() {
                own.clone_from(other);
            }
        }
    }
    if row.call == "set_bucket_setting" {
        let mut details = Vec::from_iter(
            parts
                .iter()
                .filter(|it| it.call == row.call)
                .map(|it| it.detail.as_str()),
        );
        details.dedup();
        row.detail = details.join("; ");
    }
    let reads = parts.iter().filter(|it| it.bytes > Some(0)).count();
    join_ranges(&mut row, &parts);
    if reads > 0 {
        AuditRow::READ.clone_into(&mut row.access);
    }
    // A refusal follows the lookup that it undoes. It hides no other read, and no change.
    let refusals = parts.iter().filter(|part| is_refusal(part)).count();
    let changed =
        |part: &AuditRow| part.access == AuditRow::CHANGE && part.result == AuditRow::DONE;
    if refusals > 0 && (reads > refusals || parts.iter().any(changed)) {
        row.result = format!("done in part: {}", row.result);
    }
    Some(row)
}

fn is_refusal(row: &AuditRow) -> bool {
    row.call == AuditRecord::REFUSAL
}

/// The heaviest part gives the result. What failed and was repeated with success is done.
fn weight(row: &AuditRow) -> [bool; 4] {
    [
        is_refusal(row),
        row.access == AuditRow::CHANGE,
        row.result == AuditRow::DONE,
        row.result == AuditRow::NOT_KNOWN,
    ]
}

/// Nothing tells whether pieces overlap other reads, so they are added.
fn join_ranges(row: &mut AuditRow, parts: &[AuditRow]) {
    let (mut whole, mut pieces, mut end) = (Vec::new(), Vec::new(), 0);
    for part in parts {
        let Some((first, count)) = part.first_byte.zip(part.bytes) else {
            continue;
        };
        let before = part.detail.strip_prefix(AuditRow::IN_PIECES);
        let before = before.and_then(|it| it.parse().ok());
        end = before.unwrap_or(first.saturating_add(count)).max(end);
        match before {
            Some(_) => pieces.push((first, count)),
            None => whole.push((first, count)),
        }
    }
    if !pieces.is_empty() {
        row.detail = format!("{}{end}", AuditRow::IN_PIECES);
    }
    let joined = pieces.into_iter().chain(union(whole));
    let joined = joined.reduce(|a, b| (a.0.min(b.0), a.1.saturating_add(b.1)));
    (row.first_byte, row.bytes) = joined.unzip();
}

/// The first byte of some ranges, and how many different bytes they have.
fn union(mut ranges: Vec<(u64, u64)>) -> Option<(u64, u64)> {
    ranges.sort_unstable_by_key(|&(first, count)| (count == 0, first));
    let (start, _) = *ranges.first()?;
    let (mut reached, mut bytes) = (0, 0);
    for (first, count) in ranges.into_iter().filter(|(_, count)| *count > 0) {
        let end = first.saturating_add(count).max(reached);
        bytes += end - first.max(reached);
        reached = end;
    }
    Some((start, bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A row from `request call access object version first+bytes result`. A dash is an empty field.
    fn row(text: &str) -> AuditRow {
        let fields = text.splitn(7, ' ').map(|field| field.trim_matches('-'));
        let fields: Vec<&str> = fields.collect();
        let range = fields[5].split_once('+');
        AuditRow {
            request: fields[0].into(),
            call: fields[1].into(),
            access: fields[2].into(),
            bucket: "corpus".into(),
            object: fields[3].into(),
            version: fields[4].into(),
            first_byte: range.map(|(first, _)| first.parse().unwrap()),
            bytes: range.map(|(_, count)| count.parse().unwrap()),
            result: fields[6].into(),
            ..AuditRow::default()
        }
    }

    /// A copy out of a data set version is one read, of that version.
    #[test]
    fn a_copy_reads_its_version_once() {
        let lookup = AuditRow {
            bucket: "corpus--v1".into(),
            ..row("1 lookup read a v 0+9 done")
        };
        let target = row("1 copy_object change b w - done");
        let parts = vec![
            lookup.clone(),
            row("1 copy_object read a v - not shareable"),
            target.clone(),
        ];
        assert_eq!(merge_requests(parts), [lookup, target]);
    }

    /// Items with the same first byte and as many bytes may have read different ones.
    #[test]
    fn pieces_are_never_counted_short() {
        let pieces = |range: &str, end: u64| AuditRow {
            detail: format!("{}{end}", AuditRow::IN_PIECES),
            ..row(&format!("1 lookups read a v {range} done"))
        };
        let whole = row("1 lookups read a v 2+5 done");
        let parts = vec![pieces("0+10", 900), whole, pieces("0+10", 100)];
        assert_eq!(merge_requests(parts), [pieces("0+25", 900)]);
    }

    /// A request has one row for each object, which says what became of it. Other requests keep theirs.
    #[test]
    fn a_request_is_one_row_for_each_object() {
        let cases: [(&[&str], &[&str]); 9] = [
            (
                &[
                    "1 lookup read a v 5+95 done",
                    "2 lookup read a v 0+9 done",
                    "1 lookup read a v 50+50 done",
                    "1 lookup read a v 0+0 done",
                    "1 lookup read a v - unavailable",
                ],
                &["1 lookup read a v 5+95 done", "2 lookup read a v 0+9 done"],
            ),
            (
                &[
                    "1 lookup read a v 0+9 done",
                    "1 issue_blobs - - - - done",
                    "1 copy_object change b u - not shareable",
                    "1 copy_object change b w - done",
                    "1 copy_object read a v - done",
                ],
                &[
                    "1 lookup read a v 0+9 done",
                    "1 copy_object change b w - done",
                ],
            ),
            (
                &[
                    "1 lookup read a v 0+0 done",
                    "1 delete_object change a - - done",
                ],
                &["1 delete_object change a v 0+0 done"],
            ),
            (
                &[
                    "1 lookup read a - - no such object",
                    "1 commit_object change a v - done",
                ],
                &["1 commit_object change a v - done"],
            ),
            (
                &[
                    "1 lookup read a v 0+9 done",
                    "1 note_refused read a - - AccessDenied",
                ],
                &["1 note_refused read a v 0+9 AccessDenied"],
            ),
            (
                &[
                    "1 lookups read a v 0+9 done",
                    "1 lookups read a v 20+9 done",
                    "1 note_refused read a - - InvalidRange",
                ],
                &["1 note_refused read a v 0+18 done in part: InvalidRange"],
            ),
            (
                &[
                    "1 delete_version change a v - done",
                    "1 note_refused change a w - AccessDenied",
                ],
                &[
                    "1 delete_version change a v - done",
                    "1 note_refused change a w - AccessDenied",
                ],
            ),
            (
                &["- lookup read a v 0+9 done", "- lookup read a v 0+9 done"],
                &["- lookup read a v 0+9 done", "- lookup read a v 0+9 done"],
            ),
            (
                &["1 issue_blobs - - - - done"],
                &["1 issue_blobs - - - - done"],
            ),
        ];
        let rows = |texts: &[&str]| texts.iter().copied().map(row).collect::<Vec<_>>();
        for (parts, expected) in cases {
            assert_eq!(merge_requests(rows(parts)), rows(expected), "{parts:?}");
        }
    }
}
