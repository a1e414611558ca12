//! Encoded calls: arguments and answers arrive, and answers are encoded as before.

use super::golden;
use futures::FutureExt;
use futures::executor::block_on;
use futures::future::BoxFuture;
use messages::accounts::Selection;
use messages::accounts::*;
use messages::calls::*;
use messages::commit_batches::{CommitAnswer, CommitAnswers, CommitBatch};
use messages::find_call;
use messages::metadata::*;
use std::sync::Mutex;
use types::*;

/// A transport that records each call, and answers it with a service in memory.
struct Line {
    asked: Mutex<Vec<Call>>,
    service: Box<dyn AccountService>,
}

impl Transport for &'static Line {
    fn send(&self, call: Call) -> BoxFuture<'_, Result<Vec<u8>, MetadataError>> {
        async move {
            self.asked.lock().unwrap().push(call.clone());
            let name = call
                .path
                .strip_prefix(account_calls::PREFIX)
                .expect("of the accounts");
            let answered = account_calls::answer(&*self.service, name, &call.body);
            Ok(answered.expect("there is such a call").unwrap().await)
        }
        .boxed()
    }
}

/// A service whose answers contain the arguments.
struct Echo;

fn user(name: String, tenant: TenantId) -> User {
    User {
        name,
        id: "ab".repeat(32),
        tenant,
        created: WallTime(7),
    }
}

fn credential(id: String, secret: AccessKeySecret, user_name: String) -> Credential {
    let key = AccessKeyInfo {
        id,
        user: user_name.clone(),
        label: Label::default(),
        state: AccessKeyState::Active,
        created: WallTime(8),
    };
    Credential {
        key,
        user: user(user_name, TenantId::new(0)),
        secret,
        policies: Vec::new(),
    }
}

fn now<'a, T: Send + 'a>(answer: Result<T, MetadataError>) -> MetadataFuture<'a, T> {
    std::future::ready(answer).boxed()
}

impl account_calls::Fake for Echo {
    fn add_user(&self, name: String, tenant: TenantId) -> MetadataFuture<'_, User> {
        now(Ok(user(name, tenant)))
    }
    fn users(&self, _: Option<Selection>) -> MetadataFuture<'_, Vec<User>> {
        now(Ok(vec![user("ada".into(), TenantId::new(1))]))
    }
    fn remove_user(&self, _: String) -> MetadataFuture<'_, ()> {
        now(Err(MetadataError::UserInUse))
    }
    fn add_key(&self, new: NewAccessKey) -> MetadataFuture<'_, Credential> {
        let (id, secret) = new.given.expect("given");
        now(Ok(credential(id, secret, new.user)))
    }
    fn keys(
        &self,
        _: Option<String>,
        _: Option<Selection>,
    ) -> MetadataFuture<'_, Vec<AccessKeyInfo>> {
        now(Ok(Vec::new()))
    }
    fn set_key_state(&self, _: String, _: AccessKeyState) -> MetadataFuture<'_, ()> {
        now(Ok(()))
    }
    fn remove_key(&self, _: String) -> MetadataFuture<'_, ()> {
        now(Err(MetadataError::Unavailable("no leader".into())))
    }
    fn credential(&self, id: String) -> MetadataFuture<'_, Option<Credential>> {
        let secret = AccessKeySecret::new("whispered".into());
        now(Ok(Some(credential(id, secret, "ada".into()))))
    }
}

/// Arguments, answers and errors arrive, and answers are encoded as before.
/// Method: call an echoing account service through a transport, and compare the answers with golden files.
#[test]
fn calls_arrive() {
    let line: &'static Line = Box::leak(Box::new(Line {
        asked: Mutex::default(),
        service: Box::new(Echo),
    }));
    let remote = RemoteServices(line);
    let tenant = TenantId::new(5);
    let added = block_on(remote.add_user("ada".into(), tenant)).unwrap();
    assert_eq!(added, user("ada".into(), tenant));
    assert_eq!(block_on(remote.users(None)).unwrap().len(), 1);
    let refused = block_on(remote.remove_user("ada".into()));
    assert_eq!(refused, Err(MetadataError::UserInUse));
    let new = NewAccessKey {
        user: "ada".into(),
        label: Label::default(),
        given: Some(("AK".into(), AccessKeySecret::new("secret".into()))),
    };
    let made = block_on(remote.add_key(new)).unwrap();
    assert_eq!(
        (made.key.id.as_str(), made.secret.expose()),
        ("AK", "secret")
    );
    assert_eq!(
        block_on(remote.keys(Some("ada".into()), None)),
        Ok(Vec::new())
    );
    assert_eq!(block_on(remote.keys(None, None)), Ok(Vec::new()));
    let disable = remote.set_key_state("AK".into(), AccessKeyState::Disabled);
    assert_eq!(block_on(disable), Ok(()));
    let removed = block_on(remote.remove_key("AK".into()));
    assert_eq!(removed, Err(MetadataError::Unavailable("no leader".into())));
    let found = block_on(remote.credential("AK".into())).unwrap().unwrap();
    assert_eq!(found.secret.expose(), "whispered");

    let asked = line.asked.lock().unwrap();
    let paths: Vec<&str> = asked.iter().map(|call| call.path).collect();
    assert_eq!(paths.len(), 9);
    for (at, call) in asked.iter().enumerate() {
        let repeat = match at {
            1 | 4 | 5 | 8 => RetrySafety::ReadOnly,
            6 => RetrySafety::Idempotent,
            _ => RetrySafety::NotRepeatable,
        };
        assert_eq!(call.repeat, repeat, "{}", call.path);
        assert_eq!(find_call(call.path).unwrap().retry, repeat);
    }
    let told: Result<Vec<User>, MetadataError> = Ok(vec![added]);
    golden("answer-users", &told);
    let refused: Result<(), MetadataError> = Err(MetadataError::Unavailable("why".into()));
    golden("answer-refused", &refused);
    let leadership = Leadership {
        term: 3,
        leader: Some(NodeId::new(2)),
    };
    golden("leadership", &leadership);
}

/// Unknown calls and wrong arguments are refused.
#[test]
fn rubbish_is_no_call() {
    assert!(account_calls::answer(&Echo, "open_session", &[]).is_none());
    assert!(account_calls::answer(&Echo, "", &[]).is_none());
    for body in [&b""[..], b"\x01", b"\x02\x80", b"\x01\x80", b"\x01\x81"] {
        let answered = account_calls::answer(&Echo, "add_user", body);
        assert!(answered.expect("there is such a call").is_err(), "{body:?}");
    }
}

#[test]
fn batches_of_commits_stay_the_same() {
    let commits = vec!["one".into(), "another".into()];
    golden("commit-batch", &CommitBatch { commits });
    let answers: CommitAnswers = Ok(vec![CommitAnswer {
        status: 421,
        body: "who leads".into(),
    }]);
    golden("commit-batch-answers", &answers);
}
