//! The requests of a login to the store's STS, and their answers.

use super::state::{Outcome, Session, Ticket};
use anyhow::{Context, Result};
use host::date::now;
use host::runtime::block_on;
use messages::accounts::AccessKeySecret;
use messages::metadata::WallTime;
use messages::sign_in::{DeviceLogin, LoginMethod};
use messages::trail::parse_time;
use s3_endpoint::{LoginStore, S3Refusal, element};
use std::time::Duration;
use zeroize::Zeroizing;

/// A gateway waits 10 s for a directory. Before that, a hung gateway may have to be left.
const TIMEOUT: Duration = Duration::from_secs(20);
/// With these codes, asking again does not help.
const FINAL_CODES: [&str; 4] = [
    "AccessDenied",
    "ExpiredTokenException",
    "InvalidIdentityToken",
    "ValidationError",
];

/// A directory that people can log in with.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Offer {
    pub(super) name: String,
    pub(super) method: LoginMethod,
}

/// What a login or a renewal gives.
pub(super) struct Answer {
    /// As `DIRECTORY:NAME`.
    pub(super) person: String,
    pub(super) role: String,
    pub(super) label: String,
    pub(super) session: Session,
    pub(super) ticket: Option<Ticket>,
}

pub(super) type Field<'a> = (&'a str, Option<&'a str>);

pub(super) fn offers(store: &LoginStore) -> Result<Vec<Offer>> {
    offers_in(&ask(store, "ListDirectories", &[])?)
}

pub(super) fn begin_login(store: &LoginStore, directory: &str) -> Result<DeviceLogin> {
    let document = ask(store, "BeginLogin", &[("Directory", Some(directory))])?;
    let seconds = |name: &str| -> Result<u32> {
        let number = required(&document, name)?.parse::<u32>();
        number.with_context(|| format!("the answer's {name} is no number"))
    };
    Ok(DeviceLogin {
        device_code: AccessKeySecret::new(required(&document, "DeviceCode")?),
        user_code: required(&document, "UserCode")?,
        address: required(&document, "VerificationUri")?,
        complete_address: element(&document, "VerificationUriComplete"),
        interval_seconds: seconds("Interval")?,
        expires_in_seconds: seconds("ExpiresIn")?,
    })
}

pub(super) fn login(store: &LoginStore, fields: &[Field<'_>]) -> Result<Answer> {
    answer_in(&ask(store, "Login", fields)?, now()?)
}

pub(super) fn renew(store: &LoginStore, ticket: &Ticket) -> Outcome {
    let asked = ask(
        &store.with_gateways_of_job(),
        "RenewLogin",
        &[("Ticket", Some(ticket.text.expose()))],
    );
    match asked.and_then(|document| answer_in(&document, now()?)) {
        Ok(answer) => Outcome::Renewed(answer.session, answer.ticket),
        Err(error) if is_final(code(&error)) => Outcome::Refused(format!("{error:#}")),
        Err(error) => Outcome::Failed(format!("{error:#}")),
    }
}

/// The code of the store's refusal. Empty if there is no such answer.
pub(super) fn code(error: &anyhow::Error) -> &str {
    let refusal = error.downcast_ref::<S3Refusal>();
    let refusal = refusal.filter(|refusal| !refusal.status.is_server_error());
    refusal.map_or("", |refusal| refusal.code.as_str())
}

pub(super) fn is_final(code: &str) -> bool {
    FINAL_CODES.contains(&code)
}

/// Each request finds its gateway anew, because a person may have taken minutes since the last.
fn ask(store: &LoginStore, action: &str, fields: &[Field<'_>]) -> Result<Zeroizing<String>> {
    block_on(store.ask(action, fields, TIMEOUT))
}

fn offers_in(document: &str) -> Result<Vec<Offer>> {
    let (_, list) = (document.split_once("<Directories")).context("the answer has no list")?;
    let offers = list.split("<member>").skip(1).filter_map(|member| {
        // A later build may have further methods.
        let method = match element(member, "Method")?.as_str() {
            "password" => LoginMethod::Password,
            "device" => LoginMethod::Device,
            _ => return None,
        };
        let name = element(member, "Name")?;
        Some(Offer { name, method })
    });
    Ok(offers.collect())
}

fn answer_in(document: &str, received: WallTime) -> Result<Answer> {
    let text = |name: &str| required(document, name);
    let time = |name: &str| -> Result<WallTime> {
        parse_time(&text(name)?).with_context(|| format!("the answer's {name} is no time"))
    };
    let ticket = match element(document, "Ticket") {
        None => None,
        Some(ticket) => Some(Ticket {
            text: AccessKeySecret::new(ticket),
            expires: time("TicketExpiration")?,
        }),
    };
    // arn:aws:sts::ACCOUNT:assumed-role/ROLE/SESSION
    let arn = text("Arn")?;
    Ok(Answer {
        person: text("Person")?,
        role: arn.rsplit('/').nth(1).unwrap_or_default().to_owned(),
        label: text("Label")?,
        session: Session {
            key: text("AccessKeyId")?,
            secret: AccessKeySecret::new(text("SecretAccessKey")?),
            token: AccessKeySecret::new(text("SessionToken")?),
            received,
            expires: time("Expiration")?,
        },
        ticket,
    })
}

fn required(document: &str, name: &str) -> Result<String> {
    element(document, name).with_context(|| format!("the answer has no {name}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::login::state::tests::login as stored_login;
    use std::io::{BufRead, BufReader, Read, Write};
    use std::net::TcpListener;

    const RENEWED: &str = "<RenewLoginResponse><RenewLoginResult><TicketExpiration>1970-01-02T00:00:00Z</TicketExpiration>\
        <Credentials><AccessKeyId>A</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>\
        <Expiration>1970-01-01T01:00:00Z</Expiration></Credentials><AssumedRoleUser>\
        <Arn>arn:aws:sts::0:assumed-role/analyst/ann</Arn></AssumedRoleUser><Person>corp:a&amp;n</Person>\
        <Label>SECRET</Label><Ticket>next</Ticket></RenewLoginResult></RenewLoginResponse>";

    #[test]
    fn answers_are_read() {
        let answer = answer_in(RENEWED, WallTime(0)).unwrap();
        let who = [answer.person, answer.role, answer.label];
        assert_eq!(who, ["corp:a&n", "analyst", "SECRET"]);
        assert_eq!(answer.session.expires, WallTime(3_600_000));
        assert_eq!(answer.ticket.unwrap().expires, WallTime(86_400_000));

        let member =
            |method: &str| format!("<member><Name>a</Name><Method>{method}</Method></member>");
        let list = format!("<Directories>{}{}", member("later"), member("device"));
        let (name, method) = ("a".to_owned(), LoginMethod::Device);
        assert_eq!(offers_in(&list).unwrap(), [Offer { name, method }]);
        assert!(offers_in("<Directories/>").unwrap().is_empty());
        assert!(offers_in("<html>").is_err());
    }

    /// Only the store's own refusal ends a login: no outage, and no proxy's page.
    /// Method: a server that gives one answer of a table.
    #[test]
    fn only_a_refusal_ends_a_login() {
        let error = |code: &str| format!("<Error><Code>{code}</Code></Error>");
        for (status, body, expected) in [
            (200, RENEWED.to_owned(), "renewed"),
            (400, error("ExpiredTokenException"), "refused"),
            (403, error("AccessDenied"), "refused"),
            (400, error("IDPCommunicationError"), "failed"),
            (503, error("AccessDenied"), "failed"),
            (403, "<html>".to_owned(), "failed"),
            (200, "<html>".to_owned(), "failed"),
        ] {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let mut login = stored_login("a+b", 0, 0);
            login.store.sts = format!("http://{}", listener.local_addr().unwrap());
            let server = std::thread::spawn(move || {
                const FORM: &str = "Action=RenewLogin&Version=2011%2D06%2D15&Ticket=a%2Bb";
                let (mut stream, _) = listener.accept().unwrap();
                let (mut reader, mut form) = (BufReader::new(&stream), [0; FORM.len()]);
                let mut head = reader.by_ref().lines();
                head.find(|line| line.as_ref().unwrap().is_empty());
                reader.read_exact(&mut form).unwrap();
                assert_eq!(String::from_utf8_lossy(&form), FORM);
                let head = format!("HTTP/1.1 {status} X\r\ncontent-length: {}", body.len());
                write!(stream, "{head}\r\n\r\n{body}").unwrap();
            });
            let found = match renew(&login.store, login.ticket.as_ref().unwrap()) {
                Outcome::Renewed(..) => "renewed",
                Outcome::Failed(_) => "failed",
                Outcome::Refused(_) => "refused",
            };
            server.join().unwrap();
            assert_eq!(found, expected, "{status}");
        }
    }
}
