//! Conditions: an operator, a condition key, and the values that it is compared with.
//!
//! ```text
//! "Condition": { "ForAnyValue:StringNotLikeIfExists": { "aws:TagKeys": ["a*", "b"] } }
//!                 quantifier  operator      if_exists    key            any of these
//! ```
//!
//! All conditions of a statement must hold. One holds if any of its values matches, or, for an operator with `Not`, if
//! none does. What a request without the key means depends on the operator:
//!
//! | operator | holds without the key |
//! | --- | --- |
//! | `…IfExists`, `ForAllValues:…` | yes |
//! | `ForAnyValue:…` | no |
//! | others | only those with `Not` |
//! | `Null` | if the value is `true` |

use crate::document::Node;
use crate::error::{PolicyError, Within};
use crate::lookup::{Key, Keys, Lookup};
use crate::operand::Operands;
use crate::value::Value;

#[derive(Debug)]
pub(crate) struct Condition {
    pub(crate) operator: Operator,
    pub(crate) key: Key,
    pub(crate) operands: Operands,
}

/// How values of the request are compared, apart from their type.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Operator {
    pub(crate) quantifier: Quantifier,
    /// `…Not…`
    pub(crate) negated: bool,
    /// `…IfExists`
    pub(crate) if_exists: bool,
}

/// How many of the request's values for the key must match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Quantifier {
    /// There is one value. Should there be several, any of them counts.
    One,
    /// `ForAllValues:`
    All,
    /// `ForAnyValue:`
    Any,
}

impl Condition {
    pub(crate) fn holds(&self, lookup: &Lookup<'_>) -> bool {
        let Operator {
            quantifier,
            negated,
            if_exists,
        } = self.operator;
        let values = lookup.values(self.key);
        if let Operands::Absent(wanted) = &self.operands {
            return wanted.contains(&values.is_empty());
        }
        if values.is_empty() {
            return if_exists
                || match quantifier {
                    Quantifier::One => negated,
                    Quantifier::All => true,
                    Quantifier::Any => false,
                };
        }
        let mut values = values.iter();
        let matches = |value: &Value| {
            let mut spellings = value.spellings();
            spellings.any(|value| self.operands.any_matches(value, lookup))
        };
        match quantifier {
            Quantifier::One => values.any(matches) != negated,
            Quantifier::All => values.all(|value| matches(value) != negated),
            Quantifier::Any => values.any(|value| matches(value) != negated),
        }
    }
}

/// Reads the value of `Condition`.
pub(crate) fn parse(
    node: Node,
    variables: bool,
    keys: &mut Keys,
) -> Result<Vec<Condition>, PolicyError> {
    let mut conditions = Vec::new();
    for (at, (name, node)) in (1..).zip(node.object()?) {
        let place = format!("operator {at}");
        let (operator, compare) = parse_operator(&name).within(place.as_str())?;
        for (at, (key, node)) in (1..).zip(node.object().within(place.as_str())?) {
            let within = |error: PolicyError| error.within(format!("key {at}")).within(&*place);
            let key = keys.parse(&key).map_err(within)?;
            let mut texts = node.texts().map_err(within)?;
            if compare.starts_with("String") && is_name_in_directory(keys.name(key)) {
                let lower = texts
                    .iter()
                    .filter(|it| it.contains(char::is_uppercase))
                    .map(|it| it.to_lowercase());
                texts.extend(Vec::from_iter(lower));
            }
            let operands = Operands::parse(compare, &texts, variables, keys).map_err(within)?;
            conditions.push(Condition {
                operator,
                key,
                operands,
            });
        }
    }
    Ok(conditions)
}

/// Its value is in lower case. The name of a provider is an address, and its subjects are compared exactly.
fn is_name_in_directory(key: &str) -> bool {
    key.strip_suffix(":sub")
        .is_some_and(|source| !source.contains(['.', '/', ':']))
}

/// Splits an operator's name. The rest is the comparison, without `Not`.
fn parse_operator(name: &str) -> Result<(Operator, &str), PolicyError> {
    let unknown = || PolicyError::new("there is no such operator");
    let (quantifier, rest) = match name.split_once(':') {
        None => (Quantifier::One, name),
        Some(("ForAllValues", rest)) => (Quantifier::All, rest),
        Some(("ForAnyValue", rest)) => (Quantifier::Any, rest),
        Some(_) => return Err(unknown()),
    };
    let (rest, if_exists) = match rest.strip_suffix("IfExists") {
        Some(rest) => (rest, true),
        None => (rest, false),
    };
    let (compare, negated) = match rest {
        "StringNotEquals" => ("StringEquals", true),
        "StringNotEqualsIgnoreCase" => ("StringEqualsIgnoreCase", true),
        "StringNotLike" => ("StringLike", true),
        "NumericNotEquals" => ("NumericEquals", true),
        "DateNotEquals" => ("DateEquals", true),
        "NotIpAddress" => ("IpAddress", true),
        "ArnNotEquals" | "ArnNotLike" => ("ArnLike", true),
        "ArnEquals" => ("ArnLike", false),
        "Null" if if_exists || quantifier != Quantifier::One => return Err(unknown()),
        known if Operands::COMPARISONS.contains(&known) => (known, false),
        _ => return Err(unknown()),
    };
    let operator = Operator {
        quantifier,
        negated,
        if_exists,
    };
    Ok((operator, compare))
}
