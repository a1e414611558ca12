//! Turns a policy of MinIO into one that decides S3 requests alike here. Where that is impossible, it allows less.

use policy::{Decision, NoKeys, Policy, PolicyKind, Principal, Request};
use serde_json::{Map, Value, json};

const S3: &str = "arn:aws:s3:::";
/// An action, and the one by which MinIO decides its requests.
const DECIDED_BY: [(&str, &str); 7] = [
    ("s3:GetObject", "s3:GetObjectVersion"),
    ("s3:GetObjectVersion", "s3:GetObject"),
    ("s3:ListBucketVersions", "s3:ListBucket"),
    ("s3:DeleteObjectVersion", "s3:DeleteObject"),
    ("s3:GetObjectVersionTagging", "s3:GetObjectTagging"),
    ("s3:PutObjectVersionTagging", "s3:PutObjectTagging"),
    ("s3:DeleteObjectVersionTagging", "s3:DeleteObjectTagging"),
];
/// At MinIO, an Allow of these has an effect of its own.
const SELF_SUFFICIENT: [&str; 3] = [
    "s3:GetObject",
    "s3:GetObjectVersion",
    "s3:ListBucketVersions",
];

/// `None`: no statement remains. `left_behind` hears of each part that is dropped.
///
/// The error is the reason why a Deny does not translate.
pub(super) fn translate(
    policy: &Value,
    left_behind: &mut dyn FnMut(String),
) -> Result<Option<String>, String> {
    let mut statements = Vec::new();
    for (number, statement) in (1..).zip(each(&policy["Statement"])) {
        match statement_here(statement, left_behind) {
            Ok(translated) => statements.extend(translated),
            Err(why) if statement["Effect"] == "Allow" => {
                left_behind(format!("statement {number}: {why}"))
            }
            Err(why) => return Err(format!("statement {number}: {why}")),
        }
    }
    let document = (!statements.is_empty()).then(|| document(&statements));
    document
        .map(|document| parse(&document).map(|_| document))
        .transpose()
}

fn statement_here(
    statement: &Value,
    left_behind: &mut dyn FnMut(String),
) -> Result<Option<Value>, String> {
    // The id of a user of MinIO is its name.
    let text = statement.to_string().replace("aws:userid", "aws:username");
    let mut fields: Map<_, _> = serde_json::from_str(&text).map_err(|_| "it is no statement")?;
    // Names need not be unique there.
    fields.remove("Sid");
    let actions = fields.get_mut("Action").ok_or("it has no Action")?;
    *actions = json!(actions_here(
        actions,
        statement["Effect"] == "Allow",
        left_behind
    ));
    if each(actions).is_empty() {
        return Ok(None);
    }
    for key in ["Resource", "NotResource"] {
        if let Some(resources) = fields.get_mut(key) {
            *resources = texts(resources).flat_map(resources_here).collect();
        }
    }
    let operators = fields
        .get("Condition")
        .and_then(Value::as_object)
        .into_iter()
        .flat_map(Map::values);
    let mut keys = operators.filter_map(Value::as_object).flat_map(Map::keys);
    if let Some(key) = keys.find(|key| !policy::is_condition_key(key)) {
        return Err(format!("there is no condition key {key} here"));
    }
    let mut statement = Value::Object(fields);
    sort_lists(&mut statement);
    match parse(&document(std::slice::from_ref(&statement))) {
        Ok(_) => Ok(Some(statement)),
        Err(why) => Err(why.trim_start_matches("statement 1, ").to_owned()),
    }
}

fn actions_here<'a>(
    actions: &'a Value,
    allows: bool,
    left_behind: &mut dyn FnMut(String),
) -> Vec<&'a str> {
    // Here, `*` would also allow managing users.
    let patterns = texts(actions).map(|pattern| if pattern == "*" { "s3:*" } else { pattern });
    let (mut kept, mut dropped): (Vec<_>, Vec<_>) =
        patterns.partition(|it| it.starts_with("s3:") && allowing(it).is_some());
    let mut added = Vec::new();
    for (action, decider) in DECIDED_BY {
        if kept.iter().any(|pattern| covers(pattern, decider)) {
            if !kept.iter().any(|pattern| covers(pattern, action)) {
                added.push(action);
            }
        } else if allows && !SELF_SUFFICIENT.contains(&action) {
            dropped.extend(kept.extract_if(.., |pattern| covers(pattern, action)));
        }
    }
    if !dropped.is_empty() {
        dropped.sort_unstable();
        left_behind(format!(
            "actions that mean nothing here, or more than at MinIO: {}",
            dropped.join(", ")
        ));
    }
    [kept, added].concat()
}

/// `None`: the pattern names no action.
fn allowing(pattern: &str) -> Option<Policy> {
    parse(&document(&[
        json!({ "Effect": "Allow", "Action": pattern, "Resource": "*" }),
    ]))
    .ok()
}

fn covers(pattern: &str, action: &str) -> bool {
    let principal = Principal::User {
        account: "000000000000",
        name: "any",
        id: "any",
    };
    let request = Request {
        principal,
        action,
        resource: "arn:aws:s3:::any",
        context: &NoKeys,
    };
    allowing(pattern).is_some_and(|policy| policy.decide(&request) == Decision::Allow)
}

/// At MinIO, `corpus/*` is also the bucket.
fn resources_here(resource: &str) -> Vec<String> {
    let pattern = resource.strip_prefix(S3).unwrap_or(resource);
    let bucket = pattern
        .trim_end_matches('*')
        .strip_suffix('/')
        .filter(|it| !it.contains('/'));
    bucket
        .into_iter()
        .chain([pattern])
        .map(|it| format!("{S3}{it}"))
        .collect()
}

/// MinIO writes lists in another order each time, and a repeated import must find the same document.
fn sort_lists(value: &mut Value) {
    match value {
        Value::Array(list) => {
            list.sort_by_cached_key(Value::to_string);
            list.dedup();
        }
        Value::Object(fields) => fields.values_mut().for_each(sort_lists),
        _ => {}
    }
}

fn document(statements: &[Value]) -> String {
    json!({ "Version": "2012-10-17", "Statement": statements }).to_string()
}

fn parse(document: &str) -> Result<Policy, String> {
    Policy::parse_new(document, PolicyKind::User).map_err(|error| error.to_string())
}

fn texts(value: &Value) -> impl Iterator<Item = &str> {
    each(value).iter().map(|it| it.as_str().unwrap_or_default())
}

/// A policy may have one value in place of a list.
fn each(value: &Value) -> &[Value] {
    value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn translated(statement: &Value) -> (Result<Option<Value>, String>, Vec<String>) {
        let mut left = Vec::new();
        let document = translate(&json!({ "Statement": [statement] }), &mut |what| {
            left.push(what)
        });
        let statement =
            |text: String| serde_json::from_str::<Value>(&text).unwrap()["Statement"][0].take();
        (document.map(|it| it.map(statement)), left)
    }

    #[test]
    fn only_s3_is_allowed() {
        let (statement, left) = translated(
            &json!({ "Effect": "Allow", "Action": ["*", "admin:*", "s3:ListenNotification"], "Resource": "*" }),
        );
        assert_eq!(
            statement,
            Ok(Some(
                json!({ "Effect": "Allow", "Action": ["s3:*"], "Resource": ["arn:aws:s3:::*"] })
            ))
        );
        assert_eq!(
            left,
            [
                "actions that mean nothing here, or more than at MinIO: admin:*, s3:ListenNotification"
            ]
        );
        let (statement, left) = translated(
            &json!({ "Effect": "Allow", "NotAction": "s3:PutObject", "NotResource": "arn:aws:s3:::a" }),
        );
        assert_eq!((statement, left.len()), (Ok(None), 1));
    }

    #[test]
    fn versions_go_with_their_objects() {
        let actions = |effect, action| {
            let statement =
                translated(&json!({ "Effect": effect, "Action": action, "Resource": "*" }));
            statement.0.unwrap().map(|mut it| it["Action"].take())
        };
        let both = json!([
            "s3:*Object",
            "s3:DeleteObjectVersion",
            "s3:GetObjectVersion"
        ]);
        assert_eq!(actions("Deny", "s3:*Object"), Some(both));
        assert_eq!(actions("Allow", "s3:Delete*Version"), None);
        assert_eq!(
            actions("Deny", "s3:Delete*Version"),
            Some(json!(["s3:Delete*Version"]))
        );
    }

    #[test]
    fn a_deny_is_never_dropped() {
        let with = |effect| json!({ "Effect": effect, "Action": "s3:*", "Resource": "*", "Condition": { "StringEquals": { "aws:groups": "a" } } });
        assert_eq!(translated(&with("Allow")).0, Ok(None));
        assert!(translated(&with("Deny")).0.is_err());
    }

    #[test]
    fn the_order_of_a_list_does_not_matter() {
        let with = |list: [&str; 2]| {
            json!({
                "Effect": "Deny", "Action": list.map(|it| format!("s3:{it}Object")), "Resource": list.map(|it| format!("{S3}{it}/*")),
                "Condition": { "StringEquals": { "aws:username": list } },
            })
        };
        let first = translated(&with(["Get", "Put"])).0;
        assert!(matches!(first, Ok(Some(_))));
        assert_eq!(first, translated(&with(["Put", "Get"])).0);
    }
}
