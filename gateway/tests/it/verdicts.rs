//! Tools for tests of policies: statements, and a list of wrong verdicts that is shown all at once.

use crate::cluster::{ACCESS_KEY, OTHER_KEY, SECRET, World};
use crate::wire::{Ask, Reply, ask};
use messages::accounts::AccountService;
use messages::policies::{PolicyChange, PolicyHolder};
use serde_json::{Value, json};
use std::time::Duration;
use strongroom_wire::Form;

pub(crate) const ALLOWED: bool = true;
pub(crate) const DENIED: bool = false;

/// Fails at its end with all verdicts that were wrong.
#[derive(Default)]
pub(crate) struct Verdicts(Vec<String>);

impl Verdicts {
    /// Notes a response that is not the expected success or `AccessDenied`.
    pub(crate) fn expect(&mut self, allowed: bool, what: &str, reply: &Reply) {
        let is_right = match allowed {
            ALLOWED => reply.status < 300,
            DENIED => {
                reply.status == 403 && (reply.body.is_empty() || reply.code() == "AccessDenied")
            }
        };
        if !is_right {
            let code = (reply.status >= 300).then(|| reply.code());
            let code = code.unwrap_or_default();
            self.0.push(format!("{what}: {} {code}", reply.status));
        }
    }
}

impl Drop for Verdicts {
    fn drop(&mut self) {
        let is_fine = self.0.is_empty() || std::thread::panicking();
        assert!(is_fine, "wrong verdicts:\n{}", self.0.join("\n"));
    }
}

/// A gateway with `/bucket`, which has an object lock and access control lists, and the object `/bucket/old`.
pub(crate) async fn world() -> World {
    furnished(World::new().await).await
}

pub(crate) async fn furnished(world: World) -> World {
    let create = ask("PUT", "/bucket")
        .header("x-amz-bucket-object-lock-enabled", "true")
        .header("x-amz-object-ownership", "ObjectWriter");
    done(&world, create).await;
    done(&world, ask("PUT", "/bucket/old").body("old")).await;
    world
}

/// Sends a request that must succeed. A new bucket has no data set versions until its usage is counted.
pub(crate) async fn done(world: &World, request: Ask) -> Reply {
    let what = format!("{} {} {:?}", request.method, request.path, request.query);
    for _ in 0..100 {
        let reply = request.send(world.address).await;
        if reply.status != 503 {
            assert!(reply.status < 300, "{what}: {}", reply.text());
            return reply;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    panic!("{what} is never served")
}

pub(crate) fn by_neighbour(mut request: Ask) -> Ask {
    request.access_key = OTHER_KEY.into();
    request
}

/// A statement without a principal. `resources` are names such as `bucket/*`.
pub(crate) fn statement(effect: &str, actions: &[&str], resources: &[&str]) -> Value {
    let arn = |name: &&str| format!("arn:aws:s3:::{name}");
    let resources: Vec<String> = resources.iter().map(arn).collect();
    json!({ "Effect": effect, "Action": actions, "Resource": resources })
}

/// Gives `/bucket` a policy whose statements are about one user.
pub(crate) async fn set_bucket_policy(world: &World, user: &str, statements: &[Value]) {
    let mut statements = statements.to_vec();
    for statement in &mut statements {
        statement["Principal"] = json!({ "AWS": format!("arn:aws:iam::000000000001:user/{user}") });
    }
    let put = ask("PUT", "/bucket").query("policy", "");
    done(world, put.body(policy(&statements))).await;
}

/// Gives a user a policy. Gateways see it at once if the user has sent no request yet.
pub(crate) async fn set_user_policy(world: &World, user: &str, statements: &[Value]) {
    let set = PolicyChange::SetPolicy {
        holder: PolicyHolder::User(user.to_owned()),
        name: "own".to_owned(),
        document: Some(policy(statements)),
    };
    world.service.change_policies(set).await.expect("set");
}

/// Denies the owner of `/bucket` an action on its objects under a condition.
pub(crate) async fn deny_if(world: &World, action: &str, condition: Value) {
    let mut denial = statement("Deny", &[action], &["bucket/*"]);
    denial["Condition"] = condition;
    set_bucket_policy(world, "tester", &[denial]).await;
}

fn policy(statements: &[Value]) -> String {
    json!({ "Version": "2012-10-17", "Statement": statements }).to_string()
}

/// The three requests that make the object `/bucket/new` with the headers that they have.
pub(crate) fn uploads() -> [(&'static str, Ask); 3] {
    let copy = ask("PUT", "/bucket/new").header("x-amz-copy-source", "/bucket/old");
    // The MD5 of `x`, which an upload with a lock needs.
    let put = ask("PUT", "/bucket/new").header("content-md5", "ndTkYSaMgDT1yFZOFVxnpg==");
    [
        ("PUT", put.body("x")),
        ("copy", copy),
        ("upload", ask("POST", "/bucket/new").query("uploads", "")),
    ]
}

/// A form of the owner for a key in `/bucket`, without its signature.
pub(crate) fn form(key: &str) -> Form {
    Form::new("bucket", ACCESS_KEY, SECRET, "x").with("key", key)
}

/// A multipart upload in `/bucket`.
pub(crate) struct Upload {
    path: String,
    id: String,
}

impl Upload {
    /// `begun` is the response to the request that has begun it.
    pub(crate) fn of(begun: &Reply) -> Self {
        Self {
            path: format!("/bucket/{}", begun.all("Key").concat()),
            id: begun.all("UploadId").concat(),
        }
    }

    pub(crate) fn part(&self, number: u16) -> Ask {
        let part = ask("PUT", &self.path).query("uploadId", &self.id);
        part.query("partNumber", &number.to_string())
    }

    /// Completes it with these parts, which are the responses to parts from 1 on.
    pub(crate) fn completion(&self, parts: &[&Reply]) -> Ask {
        let mut document = String::new();
        for (number, part) in (1..).zip(parts) {
            let etag = part.header("etag").unwrap_or("none");
            let sum = part.header("x-amz-checksum-crc32");
            let sum = sum.map(|sum| format!("<ChecksumCRC32>{sum}</ChecksumCRC32>"));
            let sum = sum.unwrap_or_default();
            document +=
                &format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag>{sum}</Part>");
        }
        let document = format!("<CompleteMultipartUpload>{document}</CompleteMultipartUpload>");
        ask("POST", &self.path)
            .query("uploadId", &self.id)
            .body(document)
    }
}
