//! Turns a policy of MinIO into one that decides S3 requests alike here. Where that is impossible, it allows less.

use serde_json::{Value, json};

const S3: &str = "arn:aws:s3:::";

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
    let document = (!statements.is_empty()).then(|| checked(&statements));
    document.transpose()
}

fn statement_here(
    statement: &Value,
    left_behind: &mut dyn FnMut(String),
) -> Result<Option<Value>, String> {
    // The id of a user of MinIO is its name.
    let text = statement.to_string().replace("aws:userid", "aws:username");
    let mut statement: serde_json::Map<_, _> =
        serde_json::from_str(&text).map_err(|_| "it is no statement")?;
    // Names need not be unique there.
    statement.remove("Sid");
    if let Some(actions) = statement.get_mut("Action") {
        let names = each(actions)
            .iter()
            .map(|it| it.as_str().unwrap_or_default());
        // Here, `*` would also allow managing users.
        let names = names.map(|name| if name == "*" { "s3:*" } else { name });
        let (known, mut unknown): (Vec<_>, Vec<_>) = names.partition(|name| is_s3_action(name));
        if !unknown.is_empty() {
            unknown.sort_unstable();
            left_behind(format!(
                "actions that do not exist here: {}",
                unknown.join(", ")
            ));
        }
        if known.is_empty() {
            return Ok(None);
        }
        *actions = json!(known);
    } else if !statement.contains_key("Resource") {
        return Err("it names neither actions nor resources".to_owned());
    }
    for key in ["Resource", "NotResource"] {
        if let Some(resources) = statement.get_mut(key) {
            *resources = each(resources)
                .iter()
                .flat_map(|it| resources_here(it.as_str().unwrap_or_default()))
                .collect();
        }
    }
    let mut statement = Value::Object(statement);
    sort_lists(&mut statement);
    checked(std::slice::from_ref(&statement)).map(|_| Some(statement))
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

fn is_s3_action(name: &str) -> bool {
    name.starts_with("s3:")
        && checked(&[json!({ "Effect": "Deny", "Action": name, "Resource": "*" })]).is_ok()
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

fn checked(statements: &[Value]) -> Result<String, String> {
    let document = json!({ "Version": "2012-10-17", "Statement": statements }).to_string();
    gateway::check_user_policy(&document)
        .map(|()| document)
        .map_err(|error| error.to_string())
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
            ["actions that do not exist here: admin:*, s3:ListenNotification"]
        );
        let (statement, left) = translated(
            &json!({ "Effect": "Allow", "NotAction": "s3:PutObject", "NotResource": "arn:aws:s3:::a" }),
        );
        assert_eq!((statement, left.len()), (Ok(None), 1));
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
