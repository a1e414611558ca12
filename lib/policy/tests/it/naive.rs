//! An evaluator written from AWS's documentation, one sentence after the other. It reads the document anew for each
//! request, and its wildcards try everything.

use crate::Values;
use serde_json::Value;
use strongroom_policy::{Context, Decision, Principal, Request};

/// "An explicit deny in any of these policies overrides the allow."
pub(crate) fn decide(document: &Value, request: &Request<'_>, context: &Values) -> Decision {
    let variables = document["Version"] == "2012-10-17";
    let applying: Vec<&Value> = list(&document["Statement"])
        .into_iter()
        .filter(|statement| applies(statement, request, context, variables))
        .collect();
    let has = |effect: &str| {
        applying
            .iter()
            .any(|statement| statement["Effect"] == effect)
    };
    match (has("Deny"), has("Allow")) {
        (true, _) => Decision::Deny,
        (false, true) => Decision::Allow,
        (false, false) => Decision::Neither,
    }
}

fn list(value: &Value) -> Vec<&Value> {
    match value {
        Value::Array(list) => list.iter().collect(),
        Value::Null => Vec::new(),
        single => vec![single],
    }
}

fn texts(value: &Value) -> Vec<String> {
    let text = |value: &Value| {
        value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned)
    };
    list(value).into_iter().map(text).collect()
}

fn applies(statement: &Value, request: &Request<'_>, context: &Values, variables: bool) -> bool {
    let action = |pattern: &String| {
        let pattern: Vec<char> = pattern.to_lowercase().chars().collect();
        glob(&wild(&pattern), &request.action.to_lowercase())
    };
    let resource = |pattern: &String| {
        resolve(pattern, context, variables, true)
            .is_some_and(|pattern| glob(&pattern, request.resource))
    };
    let any = |name: &str, matches: &dyn Fn(&String) -> bool| {
        let not = &statement[format!("Not{name}")];
        match not.is_null() {
            true => texts(&statement[name]).iter().any(matches),
            false => !texts(not).iter().any(matches),
        }
    };
    any("Action", &action)
        && any("Resource", &resource)
        && principal(statement, request.principal)
        && statement["Condition"].as_object().is_none_or(|condition| {
            condition.iter().all(|(operator, keys)| {
                let mut keys = keys.as_object().expect("keys").iter();
                keys.all(|(key, wanted)| holds(operator, key, &texts(wanted), context, variables))
            })
        })
}

fn principal(statement: &Value, principal: Principal<'_>) -> bool {
    let is = |kinds: &Value, account_is_its_users: bool| {
        if *kinds == "*" {
            return true;
        }
        let names = texts(&kinds["AWS"]);
        let ids = texts(&kinds["CanonicalUser"]);
        let Principal::User { account, name, id } = principal else {
            return names.contains(&"*".to_owned());
        };
        let whole = [account.to_owned(), format!("arn:aws:iam::{account}:root")];
        let users = [
            "*".to_owned(),
            format!("arn:aws:iam::{account}:user/{name}"),
            format!("arn:aws:iam:::user/{name}"),
        ];
        ids.iter().any(|named| named == id)
            || names.iter().any(|named| users.contains(named))
            || (account_is_its_users && names.iter().any(|named| whole.contains(named)))
    };
    match statement.get("NotPrincipal") {
        Some(kinds) => !is(kinds, false),
        None => is(&statement["Principal"], true),
    }
}

/// A character of a pattern. `None` is `*`, `Some(None)` is `?`.
type Wild = Option<Option<char>>;

fn wild(pattern: &[char]) -> Vec<Wild> {
    let one = |character: &char| match character {
        '*' => None,
        '?' => Some(None),
        character => Some(Some(*character)),
    };
    pattern.iter().map(one).collect()
}

/// Replaces variables. "If the key is not in the request, nothing matches."
fn resolve(text: &str, context: &Values, variables: bool, wildcards: bool) -> Option<Vec<Wild>> {
    let mut pattern = Vec::new();
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        if variables && rest.starts_with("${") {
            let (name, after) = rest[2..].split_once('}').expect("a closed variable");
            let value = match name {
                "*" | "?" | "$" => name.to_owned(),
                name => match context.values(&name.to_lowercase()).as_slice() {
                    [value] => value.clone(),
                    _ => return None,
                },
            };
            pattern.extend(value.chars().map(|character| Some(Some(character))));
            rest = after;
            continue;
        }
        match wildcards {
            true => pattern.extend(wild(&[first])),
            false => pattern.push(Some(Some(first))),
        }
        rest = &rest[first.len_utf8()..];
    }
    Some(pattern)
}

fn glob(pattern: &[Wild], text: &str) -> bool {
    let mut characters = text.chars();
    match pattern.split_first() {
        None => text.is_empty(),
        Some((None, rest)) => {
            let mut starts = text.char_indices().map(|(at, _)| at).chain([text.len()]);
            starts.any(|at| glob(rest, &text[at..]))
        }
        Some((Some(wanted), rest)) => {
            let next = characters.next();
            next.is_some_and(|next| wanted.is_none_or(|wanted| wanted == next))
                && glob(rest, characters.as_str())
        }
    }
}

fn holds(operator: &str, key: &str, wanted: &[String], context: &Values, variables: bool) -> bool {
    let values = context.values(&key.to_lowercase());
    if operator == "Null" {
        return wanted.contains(&values.is_empty().to_string());
    }
    // "If the key is not present, evaluate the condition element as true."
    let (operator, if_exists) = match operator.strip_suffix("IfExists") {
        Some(operator) => (operator, true),
        None => (operator, false),
    };
    if if_exists && values.is_empty() {
        return true;
    }
    let (set, operator) = operator.split_once(':').unwrap_or(("", operator));
    let (positive, negated) = match operator.replacen("Not", "", 1) {
        positive if positive == operator => (positive, false),
        positive => (positive, true),
    };
    let equals = |value: &String| {
        wanted.iter().any(|wanted| match positive.as_str() {
            "StringEquals" => resolve(wanted, context, variables, false)
                .is_some_and(|wanted| glob(&wanted, value)),
            "StringLike" => {
                resolve(wanted, context, variables, true).is_some_and(|wanted| glob(&wanted, value))
            }
            "NumericLessThan" => match (value.parse::<i64>(), wanted.parse::<i64>()) {
                (Ok(value), Ok(wanted)) => value < wanted,
                _ => false,
            },
            "Bool" => value == wanted,
            other => panic!("the strategy has no {other}"),
        })
    };
    match set {
        "ForAllValues" => values.iter().all(|value| equals(value) != negated),
        "ForAnyValue" => values.iter().any(|value| equals(value) != negated),
        _ if values.is_empty() => negated,
        // Without a set operator, AWS documents only what a single value means. Here each of several counts.
        _ => values.iter().any(equals) != negated,
    }
}
