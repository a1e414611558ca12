//! The condition keys of a policy, and their values for one request.

use crate::error::PolicyError;
use crate::request::Context;
use crate::value::Value;
use crate::{catalogue, is_condition_key};
use std::cell::OnceCell;

/// The keys that a policy uses in conditions and variables, in lower case.
#[derive(Debug, Default)]
pub(crate) struct Keys {
    pub(crate) names: Vec<Box<str>>,
    /// Those that the statement being read has used so far.
    used: Vec<Key>,
    refuses_unknown: bool,
}

/// The position of a key in [`Keys`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Key(usize);

impl Keys {
    /// For a new policy, which may use only keys that AWS knows.
    pub(crate) fn refusing_unknown() -> Self {
        Self {
            refuses_unknown: true,
            ..Self::default()
        }
    }

    /// The key with this name, in any letter case.
    pub(crate) fn parse(&mut self, name: &str) -> Result<Key, PolicyError> {
        let name = name.to_lowercase();
        let (service, rest) = name.split_once(':').unwrap_or_default();
        if service.is_empty() || rest.is_empty() {
            return Err(PolicyError::new(
                "a condition key has a form such as aws:SourceIp",
            ));
        }
        if self.refuses_unknown && !is_condition_key(&name) {
            return Err(PolicyError::new(
                "AWS has no condition key with this name; check its spelling",
            ));
        }
        let known = self.names.iter().position(|known| **known == *name);
        let key = Key(known.unwrap_or_else(|| {
            self.names.push(name.into());
            self.names.len() - 1
        }));
        if !self.used.contains(&key) {
            self.used.push(key);
        }
        Ok(key)
    }

    /// The keys that were parsed since the last call.
    pub(crate) fn take_used(&mut self) -> Vec<Key> {
        std::mem::take(&mut self.used)
    }

    pub(crate) fn name(&self, key: Key) -> &str {
        &self.names[key.0]
    }

    pub(crate) fn any_begins_with(&self, prefix: &str) -> bool {
        let prefix = prefix.to_lowercase();
        self.names.iter().any(|name| name.starts_with(&prefix))
    }
}

/// The values of keys for one request. Each key is looked up once, when a statement first needs it.
pub(crate) struct Lookup<'r> {
    keys: &'r Keys,
    context: &'r dyn Context,
    found: Vec<OnceCell<Vec<Value>>>,
}

impl<'r> Lookup<'r> {
    pub(crate) fn new(keys: &'r Keys, context: &'r dyn Context) -> Self {
        let found = vec![OnceCell::new(); keys.names.len()];
        Self {
            keys,
            context,
            found,
        }
    }

    pub(crate) fn values(&self, key: Key) -> &[Value] {
        self.found[key.0].get_or_init(|| {
            let name = self.keys.name(key);
            let value = match catalogue::IAM_ARNS.contains(&name) {
                true => Value::of_iam_arn,
                false => Value::new,
            };
            self.context.values(name).into_iter().map(value).collect()
        })
    }

    pub(crate) fn is_waived(&self, key: Key) -> bool {
        self.context.is_waived(self.keys.name(key))
    }

    /// The value for a variable, which stands for exactly one.
    pub(crate) fn single(&self, key: Key) -> Option<&str> {
        match self.values(key) {
            [value] => Some(value.text().as_str()),
            _ => None,
        }
    }
}
