//! Which statements make a bucket public.
//!
//! AWS calls a policy public unless it allows only fixed values of principals, or of the condition keys below. A
//! wildcard or a variable in such a value makes it public, as does a network larger than /8 (IPv4) or /32 (IPv6).

use crate::condition::{Condition, Quantifier};
use crate::lookup::Keys;
use crate::operand::{ArnPattern, Network, Operands};
use crate::pattern::Pattern;
use crate::request::{ANONYMOUS, Effect};
use crate::statement::Statement;

/// The condition keys that can limit a statement to somebody.
const LIMITING_KEYS: [&str; 12] = [
    "aws:principalaccount",
    "aws:principalarn",
    "aws:principalorgid",
    "aws:principalorgpaths",
    "aws:sourceaccount",
    "aws:sourceowner",
    "aws:sourcevpc",
    "aws:sourcevpce",
    "aws:userid",
    "aws:sourcearn",
    "s3:dataaccesspointaccount",
    ACCESS_POINT,
];

/// It is enough if the account in this ARN is fixed.
const ACCESS_POINT: &str = "s3:dataaccesspointarn";

/// Whether a statement allows something to everybody.
pub(crate) fn is_public(statement: &Statement, keys: &Keys) -> bool {
    let mut conditions = statement.conditions.iter();
    statement.effect == Effect::Allow
        && statement.principals.are_everybody()
        && !conditions.any(|condition| limits(condition, keys))
}

/// Whether a condition excludes the public.
fn limits(condition: &Condition, keys: &Keys) -> bool {
    let operator = condition.operator;
    // These hold for requests without the key.
    if operator.negated || operator.if_exists || operator.quantifier == Quantifier::All {
        return false;
    }
    let key = keys.name(condition.key);
    match &condition.operands {
        Operands::Text(patterns) | Operands::TextInAnyCase(patterns) => {
            // Requests without a signature have this account and id.
            let is_somebody = |text: &str| !text.eq_ignore_ascii_case(ANONYMOUS);
            let names_somebody = |one: &Pattern| one.fixed().is_some_and(is_somebody);
            LIMITING_KEYS.contains(&key) && patterns.iter().all(names_somebody)
        }
        Operands::Arn(patterns) => {
            let fixed = |one: &ArnPattern| {
                one.is_fixed() || (key == ACCESS_POINT && one.has_fixed_account())
            };
            LIMITING_KEYS.contains(&key) && patterns.iter().all(fixed)
        }
        Operands::Address(networks) => {
            key == "aws:sourceip" && networks.iter().all(|network| is_narrow(*network))
        }
        _ => false,
    }
}

fn is_narrow(network: Network) -> bool {
    network.prefix >= if network.address.is_ipv4() { 8 } else { 32 }
}
