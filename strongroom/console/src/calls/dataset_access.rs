//! A share is one statement of a bucket's policy. No other statement is changed.

use super::s3;
use anyhow::{Context, Result, ensure};
use axum::http::Method;
use cli::client::s3_client::refusal;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use types::BucketName;
use types::spelling::{folded_person, unicode_forms};

/// A change is made again on top of a colleague's, so often.
const REPEATS: usize = 4;
const IAM: &str = "arn:aws:iam:::";
const END_OF_DAY: &str = "T23:59:59Z";

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Share {
    /// Such as `corpus--v1`.
    version: BucketName,
    /// `user/NAME` or `role/NAME`.
    with: String,
    /// Only this one of the role's people: `DIRECTORY:NAME`.
    person: Option<String>,
    /// The last day, in UTC.
    until: String,
}

struct StoredPolicy {
    document: Value,
    statements: Vec<Value>,
    /// The header that holds while it is unchanged.
    condition: (&'static str, String),
}

pub(super) fn list(bucket: &BucketName) -> Result<Value> {
    let StoredPolicy {
        document,
        statements,
        ..
    } = StoredPolicy::read(bucket)?;
    let shares = Vec::from_iter(statements.iter().filter_map(Share::of));
    Ok(json!({
        "others": statements.len() - shares.len(),
        "shares": shares,
        "policy": document,
        "endpoint": s3()?.endpoint().endpoints().first().origin().ascii_serialization(),
    }))
}

/// It replaces an earlier share of that version with the same reader.
pub(super) fn add(bucket: &BucketName, share: &Share) -> Result<Value> {
    let statement = share.statement()?;
    change(bucket, |all| {
        all.retain(|it| !share.is_like(it));
        all.push(statement.clone());
        Ok(())
    })
}

pub(super) fn remove(bucket: &BucketName, share: &Share) -> Result<Value> {
    change(bucket, |all| {
        ensure!(
            all.iter().any(|it| share.is_like(it)),
            "somebody has changed or removed this share; look at the policy"
        );
        all.retain(|it| !share.is_like(it));
        Ok(())
    })
}

fn change(bucket: &BucketName, edit: impl Fn(&mut Vec<Value>) -> Result<()>) -> Result<Value> {
    let mut repeats = 0..REPEATS;
    loop {
        let mut policy = StoredPolicy::read(bucket)?;
        edit(&mut policy.statements)?;
        match policy.write(bucket) {
            Err(error) if has_code(&error, "PreconditionFailed") && repeats.next().is_some() => {}
            written => return written.map(|()| Value::Null),
        }
    }
}

fn has_code(error: &anyhow::Error, code: &str) -> bool {
    refusal(error).is_some_and(|it| it.code == code)
}

impl StoredPolicy {
    fn read(bucket: &BucketName) -> Result<Self> {
        let (document, condition) = match s3()?
            .prepare(Method::GET, bucket.as_str())
            .query(&[("policy", "")])
            .send()
        {
            Ok(answer) => {
                let etag = answer
                    .headers
                    .get("etag")
                    .context("the gateway's response has no ETag")?;
                (
                    serde_json::from_slice(&answer.body)?,
                    ("if-match", etag.to_str()?.to_owned()),
                )
            }
            Err(error) if has_code(&error, "NoSuchBucketPolicy") => (
                json!({ "Version": "2012-10-17", "Statement": [] }),
                ("if-none-match", "*".to_owned()),
            ),
            Err(error) => return Err(error.context("reading the bucket's policy")),
        };
        let statements =
            match Value::get(&document, "Statement").context("the policy has no statement")? {
                Value::Array(all) => all.clone(),
                one => vec![one.clone()],
            };
        Ok(Self {
            document,
            statements,
            condition,
        })
    }

    fn write(mut self, bucket: &BucketName) -> Result<()> {
        self.document["Statement"] = json!(self.statements);
        let request = match self.statements.is_empty() {
            true => s3()?.prepare(Method::DELETE, bucket.as_str()),
            false => s3()?
                .prepare(Method::PUT, bucket.as_str())
                .body(self.document.to_string()),
        };
        let (header, value) = &self.condition;
        request
            .query(&[("policy", "")])
            .headers([(*header, value.as_str())])
            .send()
            .map(drop)
    }
}

impl Share {
    fn statement(&self) -> Result<Value> {
        let Self {
            version,
            with,
            person,
            until,
        } = self;
        let name = with.strip_prefix("user/").or(with.strip_prefix("role/"));
        ensure!(
            name.is_some_and(messages::accounts::is_user_name),
            "no user or role can have this name"
        );
        ensure!(
            version.version_number().is_some(),
            "{version} is no data set version"
        );
        let mut condition =
            json!({ "DateLessThanEquals": { "aws:CurrentTime": format!("{until}{END_OF_DAY}") } });
        if let Some(person) = person {
            // With a variable, the condition could hold for everybody.
            let named = person
                .split_once(':')
                .filter(|it| !it.0.is_empty() && !it.1.is_empty() && !it.1.contains("${"));
            let (directory, name) =
                named.context("write a person as DIRECTORY:NAME, such as corp:ann")?;
            // Policies ignore the letter case of a person, and not the Unicode form.
            let names = match &unicode_forms(name)[..] {
                [name] => json!(name),
                forms => json!(forms),
            };
            condition["StringEquals"] = json!({ format!("{directory}:sub"): names });
        }
        Ok(json!({
            "Effect": "Allow",
            "Principal": { "AWS": format!("{IAM}{with}") },
            "Action": ["s3:GetObject", "s3:ListBucket"],
            "Resource": [format!("arn:aws:s3:::{version}"), format!("arn:aws:s3:::{version}/*")],
            "Condition": condition,
        }))
    }

    /// `None` unless the statement says exactly what a share says.
    fn of(statement: &Value) -> Option<Self> {
        let condition = &statement["Condition"];
        let named = condition["StringEquals"].as_object();
        let named = named.and_then(|it| it.iter().next());
        let person = named.and_then(|(key, names)| {
            let name = names.get(0).unwrap_or(names);
            Some(format!("{}:{}", key.strip_suffix(":sub")?, name.as_str()?))
        });
        let share = Self {
            version: statement["Resource"][0]
                .as_str()?
                .rsplit(':')
                .next()?
                .to_owned()
                .try_into()
                .ok()?,
            with: statement["Principal"]["AWS"]
                .as_str()?
                .strip_prefix(IAM)?
                .to_owned(),
            person,
            until: condition["DateLessThanEquals"]["aws:CurrentTime"]
                .as_str()?
                .strip_suffix(END_OF_DAY)?
                .to_owned(),
        };
        let mut expected = share.statement().ok()?;
        // Earlier builds wrote only one form.
        if let Some((key, name)) = named.filter(|(_, name)| name.is_string()) {
            expected["Condition"]["StringEquals"] = json!({ key: name });
        }
        (expected == *statement).then_some(share)
    }

    fn is_like(&self, statement: &Value) -> bool {
        let person = |it: &Self| it.person.as_deref().map(folded_person);
        Self::of(statement).is_some_and(|it| {
            it.version == self.version && it.with == self.with && person(&it) == person(self)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn share(version: &str, with: &str, person: Option<&str>) -> Share {
        serde_json::from_value(
            json!({ "version": version, "with": with, "person": person, "until": "2030-01-31" }),
        )
        .unwrap()
    }

    #[test]
    fn a_statement_that_somebody_has_edited_is_no_share() {
        let share = share("corpus--v1", "role/team", Some("corp:ann"));
        let statement = share.statement().unwrap();
        assert_eq!(Share::of(&statement), Some(share));
        for (field, value) in [("Effect", "Deny"), ("Action", "s3:*"), ("Sid", "mine")] {
            let mut edited = statement.clone();
            edited[field] = json!(value);
            assert_eq!(Share::of(&edited), None);
        }
    }

    /// A session has its person in the Unicode form of the directory.
    #[test]
    fn a_person_is_shared_with_in_any_spelling() {
        let of = |person: &str| share("corpus--v1", "role/team", Some(person));
        for (typed, names) in [
            ("corp:ALee", json!("ALee")),
            ("corp:Jo\u{308}rg", json!(["Jo\u{308}rg", "Jörg"])),
        ] {
            let statement = of(typed).statement().unwrap();
            assert_eq!(statement["Condition"]["StringEquals"]["corp:sub"], names);
            assert!(of(&folded_person(typed)).is_like(&statement));
        }
    }

    #[test]
    fn a_share_has_one_version_and_one_reader() {
        for (version, with, person) in [
            ("corpus", "user/ada", None),
            ("corpus--v1", "user/*", None),
            ("corpus--v1", "root", None),
            ("corpus--v1", "role/team", Some("ann")),
            ("corpus--v1", "role/team", Some("corp:${corp:sub}")),
        ] {
            assert!(
                share(version, with, person).statement().is_err(),
                "{with} {person:?}"
            );
        }
    }
}
