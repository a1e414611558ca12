//! A value of the request, as the types that conditions compare.

use crate::text::Text;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::cell::OnceCell;
use std::net::IpAddr;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// A value of a condition key. Many statements may compare it, so each type is read from its text once.
#[derive(Clone, Debug)]
pub(crate) struct Value {
    text: Text<'static>,
    lower_case: OnceCell<String>,
    number: OnceCell<Option<f64>>,
    date: OnceCell<Option<OffsetDateTime>>,
    address: OnceCell<Option<IpAddr>>,
    arn: OnceCell<Option<Box<[Text<'static>; 6]>>>,
    /// Of an ARN of IAM: the same without its account, as a policy may write it.
    short: Option<Box<Value>>,
}

impl Value {
    pub(crate) fn new(text: String) -> Self {
        Self {
            text: Text::new(text),
            lower_case: OnceCell::new(),
            number: OnceCell::new(),
            date: OnceCell::new(),
            address: OnceCell::new(),
            arn: OnceCell::new(),
            short: None,
        }
    }

    pub(crate) fn of_iam_arn(text: String) -> Self {
        Self {
            short: without_account(&text).map(|short| Box::new(Self::new(short))),
            ..Self::new(text)
        }
    }

    /// The ways in which a policy can write it.
    pub(crate) fn spellings(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(self.short.as_deref())
    }

    pub(crate) fn text(&self) -> &Text<'static> {
        &self.text
    }

    pub(crate) fn lower_case(&self) -> &str {
        self.lower_case
            .get_or_init(|| self.text.as_str().to_lowercase())
    }

    pub(crate) fn number(&self) -> Option<f64> {
        *self.number.get_or_init(|| number(self.text.as_str()))
    }

    pub(crate) fn date(&self) -> Option<OffsetDateTime> {
        *self.date.get_or_init(|| date(self.text.as_str()))
    }

    pub(crate) fn address(&self) -> Option<IpAddr> {
        *self.address.get_or_init(|| self.text.as_str().parse().ok())
    }

    /// The fields of an ARN.
    pub(crate) fn arn(&self) -> Option<&[Text<'static>; 6]> {
        let read = || {
            let fields = arn_fields(self.text.as_str())?;
            Some(Box::new(fields.map(|field| Text::new(field.to_owned()))))
        };
        self.arn.get_or_init(read).as_deref()
    }
}

pub(crate) fn number(text: &str) -> Option<f64> {
    let plain = |byte: u8| byte.is_ascii_digit() || b"+-.eE".contains(&byte);
    // Without this, `inf` and `nan` would be numbers.
    text.bytes().all(plain).then(|| text.parse().ok())?
}

pub(crate) fn truth(text: &str) -> Option<bool> {
    match text {
        _ if text.eq_ignore_ascii_case("true") => Some(true),
        _ if text.eq_ignore_ascii_case("false") => Some(false),
        _ => None,
    }
}

pub(crate) fn binary(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text).ok()
}

/// Seconds since 1970, or a date as ISO 8601 has it: a year, a month, a day, or a time with its zone.
pub(crate) fn date(text: &str) -> Option<OffsetDateTime> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    if digits.len() != 4 && digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return OffsetDateTime::from_unix_timestamp(text.parse().ok()?).ok();
    }
    let full = match text.len() {
        4 => format!("{text}-01-01T00:00:00Z"),
        7 => format!("{text}-01T00:00:00Z"),
        10 => format!("{text}T00:00:00Z"),
        // Hours and minutes alone: 2026-01-31T12:30Z, or with an offset.
        17.. if text.is_char_boundary(16) && !text[16..].starts_with(':') => {
            format!("{}:00{}", &text[..16], &text[16..])
        }
        _ => text.to_owned(),
    };
    OffsetDateTime::parse(&full, &Rfc3339).ok()
}

/// The fields of an ARN. Splits at colons, except at those in the last field and in variables.
pub(crate) fn arn_fields(text: &str) -> Option<[&str; 6]> {
    let mut fields = Vec::with_capacity(6);
    let (mut start, mut in_variable) = (0, false);
    for (at, byte) in text.bytes().enumerate() {
        match byte {
            b'{' if text[..at].ends_with('$') => in_variable = true,
            b'}' => in_variable = false,
            b':' if !in_variable && fields.len() < 5 => {
                fields.push(&text[start..at]);
                start = at + 1;
            }
            _ => {}
        }
    }
    fields.push(&text[start..]);
    fields.try_into().ok()
}

pub(crate) const OF_IAM: &str = "arn:aws:iam::";

/// An ARN of IAM without its account. `None`: it is no such ARN.
pub(crate) fn without_account(arn: &str) -> Option<String> {
    let (_, rest) = arn.strip_prefix(OF_IAM)?.split_once(':')?;
    Some(format!("{OF_IAM}:{rest}"))
}
