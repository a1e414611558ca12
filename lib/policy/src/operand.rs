//! The values in conditions, each read as its operator's type.

use crate::error::PolicyError;
use crate::lookup::{Keys, Lookup};
use crate::pattern::{Pattern, Syntax};
use crate::resource::omits_account;
use crate::text::Text;
use crate::value::{Value, arn_fields, binary, date, number, truth};
use std::cmp::Ordering;
use std::net::IpAddr;
use time::OffsetDateTime;

/// The values of a condition, of which any may match.
#[derive(Debug)]
pub(crate) enum Operands {
    Text(Vec<Pattern>),
    /// Without wildcards. Those without variables are in lower case.
    TextInAnyCase(Vec<Pattern>),
    Arn(Vec<ArnPattern>),
    Number(Order, Vec<f64>),
    Date(Order, Vec<OffsetDateTime>),
    Truth(Vec<bool>),
    Binary(Vec<Vec<u8>>),
    Address(Vec<Network>),
    /// Whether the key has to be absent.
    Absent(Vec<bool>),
}

/// How a value of the request must compare with one of the policy.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Order {
    Equal,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

impl Order {
    fn accepts(self, ordering: Option<Ordering>) -> bool {
        ordering.is_some_and(|ordering| match self {
            Self::Equal => ordering.is_eq(),
            Self::Less => ordering.is_lt(),
            Self::LessOrEqual => ordering.is_le(),
            Self::Greater => ordering.is_gt(),
            Self::GreaterOrEqual => ordering.is_ge(),
        })
    }

    /// Splits the name of a comparison.
    fn parse(name: &str) -> Option<Self> {
        Some(match name {
            "Equals" => Self::Equal,
            "LessThan" => Self::Less,
            "LessThanEquals" => Self::LessOrEqual,
            "GreaterThan" => Self::Greater,
            "GreaterThanEquals" => Self::GreaterOrEqual,
            _ => return None,
        })
    }
}

impl Operands {
    /// All comparisons, without those that `Not` negates.
    pub(crate) const COMPARISONS: [&str; 18] = [
        "StringEquals",
        "StringEqualsIgnoreCase",
        "StringLike",
        "ArnLike",
        "NumericEquals",
        "NumericLessThan",
        "NumericLessThanEquals",
        "NumericGreaterThan",
        "NumericGreaterThanEquals",
        "DateEquals",
        "DateLessThan",
        "DateLessThanEquals",
        "DateGreaterThan",
        "DateGreaterThanEquals",
        "Bool",
        "BinaryEquals",
        "IpAddress",
        "Null",
    ];

    /// Reads the values for one of [`Self::COMPARISONS`].
    pub(crate) fn parse(
        comparison: &str,
        texts: &[String],
        variables: bool,
        keys: &mut Keys,
    ) -> Result<Self, PolicyError> {
        let exact = Syntax {
            wildcards: false,
            variables,
        };
        let like = Syntax {
            wildcards: true,
            variables,
        };
        let mut patterns = |syntax| {
            let read = |text: &String| Pattern::parse(text, syntax, keys);
            texts.iter().map(read).collect::<Result<Vec<_>, _>>()
        };
        if let Some(order) = comparison.strip_prefix("Numeric").and_then(Order::parse) {
            return Ok(Self::Number(order, all(texts, number, "a number")?));
        }
        if let Some(order) = comparison.strip_prefix("Date").and_then(Order::parse) {
            let form = "a date such as 2026-01-31T00:00:00Z";
            return Ok(Self::Date(order, all(texts, date, form)?));
        }
        Ok(match comparison {
            "StringEquals" => Self::Text(patterns(exact)?),
            "StringEqualsIgnoreCase" => {
                let patterns = patterns(exact)?.into_iter();
                Self::TextInAnyCase(patterns.map(Pattern::lower_if_fixed).collect())
            }
            "StringLike" => Self::Text(patterns(like)?),
            "ArnLike" => {
                let read = |text: &String| ArnPattern::parse(text, like, keys);
                Self::Arn(texts.iter().map(read).collect::<Result<_, _>>()?)
            }
            "Bool" => Self::Truth(all(texts, truth, "true or false")?),
            "BinaryEquals" => Self::Binary(all(texts, binary, "text in base64")?),
            "IpAddress" => {
                let form = "an address or network such as 10.0.0.0/8";
                Self::Address(all(texts, Network::parse, form)?)
            }
            _ => Self::Absent(all(texts, truth, "true or false")?),
        })
    }

    /// Whether any of them is an ARN of IAM without an account.
    pub(crate) fn any_omits_account(&self) -> bool {
        match self {
            Self::Text(patterns) | Self::TextInAnyCase(patterns) => {
                patterns.iter().any(omits_account)
            }
            Self::Arn(patterns) => patterns.iter().any(|one| one.0[4].fixed() == Some("")),
            _ => false,
        }
    }

    /// Whether any of them matches a value of the request.
    pub(crate) fn any_matches(&self, value: &Value, lookup: &Lookup<'_>) -> bool {
        let text = value.text();
        match self {
            Self::Text(patterns) => patterns.iter().any(|one| one.matches(text, lookup)),
            Self::TextInAnyCase(patterns) => {
                let value = value.lower_case();
                patterns.iter().any(|one| match one.fixed() {
                    Some(fixed) => fixed == value,
                    None => {
                        let text = one.text(lookup);
                        text.is_some_and(|text| text.to_lowercase() == value)
                    }
                })
            }
            Self::Arn(patterns) => value
                .arn()
                .is_some_and(|fields| patterns.iter().any(|one| one.matches(fields, lookup))),
            Self::Number(order, numbers) => value.number().is_some_and(|value| {
                let accepts = |one: &f64| order.accepts(value.partial_cmp(one));
                numbers.iter().any(accepts)
            }),
            Self::Date(order, dates) => value
                .date()
                .is_some_and(|value| dates.iter().any(|one| order.accepts(Some(value.cmp(one))))),
            Self::Truth(wanted) => {
                truth(text.as_str()).is_some_and(|value| wanted.contains(&value))
            }
            Self::Binary(wanted) => {
                binary(text.as_str()).is_some_and(|value| wanted.contains(&value))
            }
            Self::Address(networks) => value
                .address()
                .is_some_and(|address| networks.iter().any(|network| network.contains(address))),
            Self::Absent(_) => false,
        }
    }
}

fn all<T>(
    texts: &[String],
    read: impl Fn(&str) -> Option<T>,
    form: &str,
) -> Result<Vec<T>, PolicyError> {
    let read = |(at, text): (usize, &String)| {
        read(text).ok_or_else(|| PolicyError::new(format!("value {} must be {form}", at + 1)))
    };
    texts.iter().enumerate().map(read).collect()
}

/// A range of IP addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Network {
    pub(crate) address: IpAddr,
    /// The number of leading bits that count.
    pub(crate) prefix: u32,
}

impl Network {
    fn parse(text: &str) -> Option<Self> {
        let (address, prefix) = match text.split_once('/') {
            None => (text, None),
            Some((address, prefix)) => (address, Some(prefix)),
        };
        let address: IpAddr = address.parse().ok()?;
        let bits = if address.is_ipv4() { 32 } else { 128 };
        let prefix = match prefix {
            None => bits,
            Some(prefix) => prefix.parse().ok().filter(|prefix| *prefix <= bits)?,
        };
        Some(Self { address, prefix })
    }

    pub(crate) fn contains(self, address: IpAddr) -> bool {
        match (self.address, address.to_canonical()) {
            (IpAddr::V4(network), IpAddr::V4(address)) => {
                let differ = network.to_bits() ^ address.to_bits();
                differ.leading_zeros() >= self.prefix
            }
            (IpAddr::V6(network), IpAddr::V6(address)) => {
                let differ = network.to_bits() ^ address.to_bits();
                differ.leading_zeros() >= self.prefix
            }
            _ => false,
        }
    }
}

/// The six fields of an ARN. Each is matched alone, so a wildcard never reaches into the next.
#[derive(Debug)]
pub(crate) struct ArnPattern(Vec<Pattern>);

impl ArnPattern {
    fn parse(text: &str, syntax: Syntax, keys: &mut Keys) -> Result<Self, PolicyError> {
        let fields = match text {
            "*" => ["*"; 6],
            text => arn_fields(text).ok_or_else(|| {
                let problem = "this must be an ARN with six fields, such as arn:aws:s3:::bucket";
                PolicyError::new(problem)
            })?,
        };
        let read = |field: &str| Pattern::parse(field, syntax, keys);
        fields
            .into_iter()
            .map(read)
            .collect::<Result<_, _>>()
            .map(Self)
    }

    fn matches(&self, fields: &[Text<'_>; 6], lookup: &Lookup<'_>) -> bool {
        // The last field differs most.
        let mut pairs = self.0.iter().zip(fields).rev();
        pairs.all(|(pattern, field)| pattern.matches(field, lookup))
    }

    /// Whether it is one ARN, without wildcards and variables.
    pub(crate) fn is_fixed(&self) -> bool {
        self.0.iter().all(Pattern::is_fixed)
    }

    /// Whether it names one account.
    pub(crate) fn has_fixed_account(&self) -> bool {
        self.0[4].fixed().is_some_and(|account| !account.is_empty())
    }
}
