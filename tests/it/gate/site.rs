//! The cluster of the table test, and the people who use it.

use super::SOON;
use super::directory::{CLEARED, Directory, STAFF, VISITORS, allowing};
use crate::accounts::Key;
use serde_json::Value;
use std::net::SocketAddr;
use strongroom_tests::{Joined, Machines, wait_until};
use strongroom_wire::{Ask, Reply};
use tokio::task::block_in_place;

/// A cluster of processes with the audit on, a webhook `indexer` without a label, a directory, and another site `far`.
pub(super) struct Site {
    cluster: Joined,
    pub(super) address: SocketAddr,
    /// Owns the buckets that get closed.
    pub(super) owner: Person,
    /// Gets `s3:*` from their policies.
    pub(super) guest: Person,
    /// The owner with a key that covers every label in the test.
    pub(super) witness: Person,
    /// The id of the guest in ACLs, and the account of all.
    pub(super) guest_id: String,
    pub(super) account: String,
    pub(super) directory: Directory,
    /// The other site, which calls this one `home`. It runs until it is dropped.
    _far: Joined,
    pub(super) far_address: SocketAddr,
    pub(super) far_owner: Person,
}

/// A user with an access key or a session.
#[derive(Clone)]
pub(super) struct Person {
    pub(super) user: &'static str,
    /// `DIRECTORY:PERSON`, or empty.
    pub(super) via: String,
    pub(super) key: String,
    pub(super) secret: String,
    pub(super) token: Option<String>,
    /// The access key itself, or the one that has asked for the session. A person from the directory has none.
    pub(super) lasting_key: String,
}

impl Site {
    pub(super) async fn start(name: &str, webhook: SocketAddr) -> Self {
        let audited = Machines {
            keys: &["audit = true"],
            ..Machines::default()
        };
        let cluster = block_in_place(|| {
            let mut cluster = Joined::start_on(name, audited, 1, 1, 1).unwrap();
            let target = format!("webhooks.indexer.address = \"http://{webhook}/\"");
            cluster.configure("gateway", "gateway", &target).unwrap();
            cluster.gateway.stop().unwrap();
            cluster.gateway.start().unwrap();
            cluster.find_gateway().unwrap();
            cluster
        });
        let (far, second_operator) = block_in_place(|| {
            let far = Joined::start("gate-far", 1, 1, 1).unwrap();
            let second_operator = introduce(&far, "far", &cluster);
            introduce(&cluster, "home", &far);
            (far, second_operator)
        });
        let address = cluster.gateway.address("s3").unwrap();
        let added = json(&cluster, &["user", "add", "guest"]);
        let guest = Person::new(&cluster, "guest", "level 0");
        let identity = guest.ask_sts(address, "GetCallerIdentity").await;
        let account = identity.all("Account").concat();
        let directory = add_directory(&cluster, &second_operator, &account).await;
        Self {
            address,
            owner: Person::new(&cluster, "steward", "level 0"),
            witness: Person::new(&cluster, "steward", "level 1"),
            guest,
            guest_id: added["id"].as_str().expect("an id").to_owned(),
            account,
            directory,
            cluster,
            far_address: far.gateway.address("s3").unwrap(),
            far_owner: Person::new(&far, "steward", "level 0"),
            _far: far,
        }
    }

    /// Runs an operator's command, which must succeed.
    pub(super) fn command(&self, arguments: &[&str]) {
        block_in_place(|| self.cluster.command(arguments)).unwrap();
    }

    /// The same user with a new access key.
    pub(super) fn with_new_key(&self, person: &Person) -> Person {
        Person::new(&self.cluster, person.user, "level 0")
    }

    /// All records of the audit.
    pub(super) fn report(&self) -> Vec<Value> {
        serde_json::from_value(json(&self.cluster, &["audit", "report"])).unwrap()
    }
}

impl Person {
    fn new(cluster: &Joined, user: &'static str, label: &str) -> Self {
        let key = Key::of(&json(cluster, &["key", "add", user, "--label", label]));
        Self {
            user,
            via: String::new(),
            lasting_key: key.id.clone(),
            key: key.id,
            secret: key.secret,
            token: None,
        }
    }

    /// The same user with a session that this key asks for.
    pub(super) async fn in_session(self, at: SocketAddr) -> Self {
        let reply = self.ask_sts(at, "GetSessionToken").await;
        Self {
            key: reply.all("AccessKeyId").concat(),
            secret: reply.all("SecretAccessKey").concat(),
            token: Some(reply.all("SessionToken").concat()),
            ..self
        }
    }

    async fn ask_sts(&self, at: SocketAddr, action: &str) -> Reply {
        let mut ask = Ask::new("POST", "/", &self.key, &self.secret);
        ask.service = "sts".to_owned();
        let reply = ask.body(format!("Action={action}")).send(at).await;
        assert_eq!(reply.status, 200, "{action}: {}", reply.text());
        reply
    }
}

/// Has two operators of the cluster `to` add a site. Returns the profile of the second.
fn introduce(site: &Joined, name: &str, to: &Joined) -> String {
    for cluster in [site, to] {
        let has_level = || cluster.command(&["site", "show"]).is_ok();
        wait_until("the cluster has a site key", SOON, has_level);
    }
    let file = to.folder("introduction.json");
    std::fs::write(&file, site.command(&["site", "show"]).unwrap().stdout).unwrap();
    let file = file.display().to_string();
    let add = ["site", "add", name, &file, "--label", "0=0"];
    let second = to.operator_made_in(&to.folder("metadata-0")).unwrap();
    to.command(&add).unwrap();
    let as_second = [&add[..], &["--cluster", &second]].concat();
    to.offline(&as_second).unwrap();
    second
}

/// Has two operators add the directory.
async fn add_directory(cluster: &Joined, second_operator: &str, account: &str) -> Directory {
    let policy = cluster.folder("iam.json").display().to_string();
    let all = serde_json::json!({ "Action": "iam:*", "Resource": "*" });
    std::fs::write(&policy, allowing(all)).unwrap();
    block_in_place(|| {
        cluster.command(&["user", "add", "keeper"]).unwrap();
        let set = ["user", "policy", "set", "keeper", "iam", policy.as_str()];
        cluster.command(&set).unwrap();
    });
    let keeper = Key::of(&json(cluster, &["key", "add", "keeper"]));
    let gateway = cluster.gateway.address("s3").unwrap();
    let directory = Directory::new(cluster.folder("directory"), gateway, account, &keeper).await;
    let file = directory.file_with(&[STAFF, CLEARED, VISITORS]);
    let add = ["directory", "add", file.as_str()];
    block_in_place(|| {
        cluster.command(&add).unwrap();
        let as_second = [&add[..], &["--cluster", second_operator]].concat();
        cluster.offline(&as_second).unwrap();
    });
    directory
}

fn json(cluster: &Joined, arguments: &[&str]) -> Value {
    let output = block_in_place(|| cluster.command(&[arguments, &["--json"]].concat()));
    serde_json::from_slice(&output.unwrap().stdout).unwrap()
}
