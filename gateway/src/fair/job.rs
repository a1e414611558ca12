//! The name of the job that sends a request. A client chooses it, so it decides nothing and is only shown.

use crate::error_details::invalid_argument;
use http::HeaderMap;
use http::header::USER_AGENT;
use messages::shares::{MAX_JOB_NAME, is_job_name};
use s3s::S3Result;

const JOB_HEADER: &str = "x-strongroom-job";

/// The name in the header, or else one from the user agent. Empty: there is none.
///
/// # Errors
/// The header has no valid name.
pub(crate) fn job_name(headers: &HeaderMap) -> S3Result<&str> {
    let Some(given) = headers.get(JOB_HEADER) else {
        let agent = headers.get(USER_AGENT).and_then(|it| it.to_str().ok());
        return Ok(agent.map_or("", in_user_agent));
    };
    let name = given.to_str().ok().filter(|name| is_job_name(name));
    name.ok_or_else(|| {
        let text =
            format!("The name of a job has up to {MAX_JOB_NAME} printable ASCII characters.");
        invalid_argument(JOB_HEADER, text)
    })
}

/// The application id that AWS's SDKs send as `app/ID`, or else the name of the program. `agent` is printable ASCII,
/// or has tabs.
fn in_user_agent(agent: &str) -> &str {
    let mut words = agent.split_ascii_whitespace();
    let application = words.clone().find_map(|word| word.strip_prefix("app/"));
    let name = application.or_else(|| words.next()?.split('/').next());
    name.map_or("", |name| &name[..name.len().min(MAX_JOB_NAME)])
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::HeaderValue;

    #[test]
    fn a_job_is_named_by_its_header_or_its_user_agent() {
        let long = "x".repeat(65);
        for (header, agent, expected) in [
            (Some("llama 7b"), "app/other", Some("llama 7b")),
            (Some(&long[1..]), "", Some(&long[1..])),
            (Some(&long[..]), "", None),
            (Some("a\tb"), "", None),
            (Some("größe"), "", None),
            (None, "Boto3/1.40 ua/2.1 app/tune-3 md/x", Some("tune-3")),
            (None, "rclone/v1.68", Some("rclone")),
            (None, "a\tb", Some("a")),
            (None, &long[..], Some(&long[1..])),
            (None, "größe", Some("")),
            (None, "", Some("")),
        ] {
            let value = |text: &str| HeaderValue::from_bytes(text.as_bytes()).unwrap();
            let mut headers = HeaderMap::from_iter([(USER_AGENT, value(agent))]);
            if let Some(header) = header {
                headers.insert(JOB_HEADER, value(header));
            }
            assert_eq!(job_name(&headers).ok(), expected, "{header:?} {agent}");
        }
    }
}
