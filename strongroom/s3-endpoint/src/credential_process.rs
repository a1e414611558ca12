//! Credentials that a program prints: `credential_process` of a profile.
//!
//! No error quotes the program's arguments or output, since both may have secrets.

use super::signature::AwsCredentials;
use anyhow::{Context, Result, anyhow, ensure};
use host::key_program;
use serde::Deserialize;
use std::process::Command;
use time::OffsetDateTime;
use time::format_description::well_known::Iso8601;
use zeroize::Zeroizing;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Printed {
    version: u32,
    access_key_id: String,
    secret_access_key: String,
    session_token: Option<String>,
    expiration: Option<String>,
}

/// Runs a command line without a shell, as the AWS command line does.
pub(super) async fn run(line: &str) -> Result<AwsCredentials> {
    let words = shlex::split(line).context("credential_process has an unclosed quote")?;
    let (program, arguments) = words.split_first().context("credential_process is empty")?;
    let mut command = Command::new(program);
    command
        .args(arguments)
        .current_dir(host::working_folder::first());
    let printed = tokio::task::spawn_blocking(|| key_program::answer(command, "")).await?;
    printed
        .and_then(|printed| parse(&printed))
        .with_context(|| format!("running the credential_process {program}"))
}

fn parse(printed: &str) -> Result<AwsCredentials> {
    let printed: Printed = serde_json::from_str(printed)
        .map_err(|_| anyhow!("it printed no JSON with Version, AccessKeyId and SecretAccessKey"))?;
    let secret = Zeroizing::new(printed.secret_access_key);
    ensure!(printed.version == 1, "it printed a Version other than 1");
    let token = printed.session_token.as_deref();
    let mut credentials = AwsCredentials::new(&printed.access_key_id, &secret, token);
    if let Some(time) = printed.expiration.filter(|time| !time.is_empty()) {
        let time = OffsetDateTime::parse(&time, &Iso8601::DEFAULT).ok();
        credentials.expires =
            Some(time.context("its Expiration is not like 2030-01-31T12:00:00Z")?);
    }
    Ok(credentials)
}

#[cfg(test)]
mod tests {
    use super::*;
    use time::macros::datetime;

    /// The output of a program is understood or refused, and a refusal shows no secret.
    /// Method: a table of further fields beside a key.
    #[test]
    fn output_is_parsed() {
        let noon = Some(datetime!(2030-01-31 12:00 UTC));
        for (fields, expires) in [
            (r#""Version":1,"SessionToken":null,"More":2"#, Some(None)),
            (
                r#""Version":1,"Expiration":"2030-01-31T12:00:00Z""#,
                Some(noon),
            ),
            (
                r#""Version":1,"Expiration":"2030-01-31T13:00:00.000+01:00""#,
                Some(noon),
            ),
            (r#""Version":1,"Expiration":"hunter2""#, None),
            (r#""Version":"hunter2""#, None),
            (r#""Version":2"#, None),
        ] {
            let printed = format!(r#"{{"AccessKeyId":"A","SecretAccessKey":"hunter2",{fields}}}"#);
            let parsed = parse(&printed).map_err(|error| format!("{error:#}"));
            assert_eq!(
                parsed.as_ref().ok().map(|it| it.expires),
                expires,
                "{fields}"
            );
            assert!(!parsed.is_err_and(|error| error.contains("hunter2")));
        }
    }
}
