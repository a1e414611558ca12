//! Closes things in each way after a backup, and asks through S3 after its restore. `restored.rs` runs the cluster.

use super::{SOON, content};
use crate::support::{self, Refusal, make_bucket, refusal};
use aws_sdk_s3::Client;
use aws_sdk_s3::types::{
    BucketCannedAcl, CorsConfiguration, CorsRule, ObjectCannedAcl, ObjectLockLegalHold,
    ObjectLockLegalHoldStatus, ObjectOwnership, ServerSideEncryption, Tag, Tagging,
};
use aws_smithy_http_client::Builder;
use serde_json::{Value, json};
use std::fs;
use strongroom_tests::{Credentials, Joined, place, wait_until};

/// Buckets that a policy shares with the reader.
const SHARED: [&str; 8] = [
    "untouched",
    "raised",
    "unshared",
    "denied",
    "tagged",
    "deleted",
    "versions",
    "encrypted",
];
/// Buckets that access control lists share with the reader.
const LISTED: [&str; 2] = ["bucket-acl", "object-acl"];
const LOCKED: &str = "locked";
/// Buckets that the restore leaves open to their owner alone.
const CLOSED: [&str; 4] = ["deleted", "object-acl", "tagged", "versions"];
/// The length of the last setting, which shows in the files of storage servers.
const LAST_CHANGE: u64 = 20_000;

/// Who had access at the time of the backup.
pub(super) struct Closings {
    owner: Credentials,
    cleared_owner: Credentials,
    reader: Credentials,
    disabled: Credentials,
    /// The profile of a second operator.
    operator: String,
    locked_version: String,
}

fn client(cluster: &Joined, keys: &Credentials) -> Client {
    let url = format!("http://{}", cluster.gateway.address("s3").unwrap());
    let connector = Builder::new().build_http();
    support::client_at(url, connector, &keys.access_key, &keys.secret_key)
}

fn text(cluster: &Joined, arguments: &[&str]) -> String {
    String::from_utf8(cluster.command(arguments).unwrap().stdout).unwrap()
}

/// Lets the reader read all objects, except for a denied one.
async fn share(owner: &Client, bucket: &str, denied: Option<&str>) {
    let statement = |effect: &str, key: &str| {
        json!({
            "Effect": effect,
            "Principal": {"AWS": "arn:aws:iam::000000000000:user/reader"},
            "Action": "s3:GetObject",
            "Resource": format!("arn:aws:s3:::{bucket}/{key}"),
        })
    };
    let mut statements = vec![statement("Allow", "*")];
    statements.extend(denied.map(|key| statement("Deny", key)));
    let policy = json!({"Version": "2012-10-17", "Statement": statements});
    let put = owner.put_bucket_policy().bucket(bucket);
    put.policy(policy.to_string()).send().await.unwrap();
}

/// Sends one of our own requests about a bucket, which the SDK does not know.
async fn own_request(
    client: &Client,
    method: &'static str,
    bucket: &str,
    query: &'static str,
) -> Result<(), Refusal> {
    let request = client.delete_bucket().bucket(bucket).customize();
    let request = request.mutate_request(move |request| {
        let path = request.uri().split('?').next().unwrap();
        let uri = format!("{path}?{query}");
        let mut own = http::Request::builder().method(method).uri(uri);
        for (name, value) in request.headers() {
            own = own.header(name, value);
        }
        *request = own.body(request.take_body()).unwrap().try_into().unwrap();
    });
    request.send().await.map(drop).map_err(refusal)
}

/// The status of a GET.
async fn status(client: &Client, bucket: &str, key: &str) -> u16 {
    match support::get(client, bucket, key).await {
        Ok(_) => 200,
        Err(refused) => refused.status.unwrap(),
    }
}

fn is_operator(profile: &str) -> bool {
    let ask = ["server", "ls", "--cluster", profile];
    let output = place::output(&place::program().unwrap(), &ask).unwrap();
    output.status.success()
}

/// The length of the longest list that a storage server keeps.
fn noted_bytes(cluster: &Joined) -> u64 {
    let files = (0..cluster.storage.len())
        .map(|at| cluster.folder(&format!("storage-{at}/groups-0.table")));
    let lengths = files.map(|file| fs::metadata(file).map_or(0, |file| file.len()));
    lengths.max().unwrap()
}

impl Closings {
    /// Makes the buckets, and checks that the reader can read all that is shared.
    pub(super) async fn open(cluster: &Joined) -> Self {
        text(cluster, &["user", "add", "reader"]);
        text(cluster, &["kms-key", "add", "payroll"]);
        let key = |user, label| cluster.credentials_of(user, label).unwrap();
        let (owner_key, reader_key) = (key("steward", "level 0"), key("reader", "level 0"));
        let (owner, reader) = (client(cluster, &owner_key), client(cluster, &reader_key));
        for bucket in SHARED {
            make_bucket(&owner, bucket).await;
            share(&owner, bucket, None).await;
            for key in ["a", "b"] {
                let mut put = owner.put_object().bucket(bucket).key(key);
                if bucket == "encrypted" {
                    put = put.server_side_encryption(ServerSideEncryption::AwsKms);
                    put = put.ssekms_key_id("payroll");
                }
                put.body(content(9).all().into()).send().await.unwrap();
            }
            assert_eq!(status(&reader, bucket, "a").await, 200, "{bucket}");
        }
        let named = own_request(&owner, "PUT", "versions", "dataset=v1").await;
        named.unwrap();
        assert_eq!(status(&reader, "versions--v1", "a").await, 200);

        let listed = reader.list_buckets().send().await.unwrap();
        let grantee = format!("id={}", listed.owner().unwrap().id().unwrap());
        for bucket in LISTED {
            let create = owner.create_bucket().bucket(bucket).grant_read(&grantee);
            let create = create.object_ownership(ObjectOwnership::ObjectWriter);
            create.send().await.unwrap();
            let put = owner.put_object().bucket(bucket).key("a");
            put.grant_read(&grantee).send().await.unwrap();
            assert_eq!(status(&reader, bucket, "a").await, 200, "{bucket}");
            support::list(&reader, bucket, "").await.unwrap();
        }
        let create = owner.create_bucket().bucket(LOCKED);
        let create = create.object_lock_enabled_for_bucket(true);
        create.send().await.unwrap();
        let put = owner.put_object().bucket(LOCKED).key("a").send().await;

        let operator = cluster
            .operator_made_in(&cluster.folder("metadata-0"))
            .unwrap();
        wait_until("the operator is admitted", SOON, || is_operator(&operator));
        Self {
            owner: owner_key,
            cleared_owner: key("steward", "level 2"),
            reader: reader_key,
            disabled: key("reader", "level 0"),
            operator,
            locked_version: put.unwrap().version_id.unwrap(),
        }
    }

    /// Closes everything, and waits until a storage server has noted it.
    pub(super) async fn close(&self, cluster: &mut Joined) {
        let owner = client(cluster, &self.owner);
        text(cluster, &["bucket", "relabel", "raised", "level 2"]);
        let unshare = owner.delete_bucket_policy().bucket("unshared");
        unshare.send().await.unwrap();
        share(&owner, "denied", Some("a")).await;
        let tag = Tag::builder().key("restricted").value("yes").build();
        let tags = Tagging::builder().tag_set(tag.unwrap()).build().unwrap();
        let put = owner.put_object_tagging().bucket("tagged").key("a");
        put.tagging(tags).send().await.unwrap();
        for key in ["a", "b"] {
            support::delete(&owner, "deleted", key).await.unwrap();
        }
        owner
            .delete_bucket()
            .bucket("deleted")
            .send()
            .await
            .unwrap();
        let dropped = own_request(&owner, "DELETE", "versions", "dataset=v1").await;
        dropped.unwrap();
        let put = owner.put_bucket_acl().bucket("bucket-acl");
        put.acl(BucketCannedAcl::Private).send().await.unwrap();
        let put = owner.put_object_acl().bucket("object-acl").key("a");
        put.acl(ObjectCannedAcl::Private).send().await.unwrap();
        let hold = ObjectLockLegalHold::builder().status(ObjectLockLegalHoldStatus::On);
        let put = owner.put_object_legal_hold().bucket(LOCKED).key("a");
        put.legal_hold(hold.build()).send().await.unwrap();
        text(cluster, &["kms-key", "disable", "payroll"]);
        text(cluster, &["key", "disable", &self.disabled.access_key]);
        text(cluster, &["operator", "rm", "9"]);

        for at in 0..cluster.metadata.len() {
            let (name, program) = (format!("metadata-{at}"), place::program().unwrap());
            cluster
                .configure(&name, "metadata", "audit = true")
                .unwrap();
            tokio::task::block_in_place(|| cluster.restart_as(at, &program).unwrap());
        }
        let before = noted_bytes(cluster);
        let mut rule = CorsRule::builder().allowed_methods("GET");
        for number in 0..LAST_CHANGE / 100 {
            rule = rule.allowed_origins(format!("https://{number:0>100}.test"));
        }
        let cors = CorsConfiguration::builder().cors_rules(rule.build().unwrap());
        let put = owner.put_bucket_cors().bucket("denied");
        let put = put.cors_configuration(cors.build().unwrap());
        put.send().await.unwrap();
        tokio::task::block_in_place(|| {
            wait_until("a storage server has noted it", SOON, || {
                noted_bytes(cluster) > before + LAST_CHANGE
            });
        });
    }

    /// Checks that everything is still closed, that nothing else is, and that the owner and operators can release.
    pub(super) async fn check(&self, cluster: &Joined) {
        let (owner, reader) = (client(cluster, &self.owner), client(cluster, &self.reader));
        for (bucket, key, of_reader, of_owner) in [
            ("untouched", "a", 200, 200),
            ("raised", "a", 404, 404),
            ("unshared", "a", 403, 200),
            ("denied", "a", 403, 200),
            ("denied", "b", 200, 200),
            ("tagged", "b", 403, 200),
            ("deleted", "a", 403, 200),
            ("versions--v1", "a", 403, 200),
            ("object-acl", "a", 403, 200),
        ] {
            let found = (
                status(&reader, bucket, key).await,
                status(&owner, bucket, key).await,
            );
            assert_eq!(found, (of_reader, of_owner), "{bucket}/{key}");
        }
        let cleared = client(cluster, &self.cleared_owner);
        let read = support::check(&cleared, "raised", "a", content(9)).await;
        read.unwrap();
        let listed = support::list(&reader, "bucket-acl", "").await;
        assert!(listed.unwrap_err().is(403, "AccessDenied"));
        let refused = support::get(&owner, "encrypted", "a").await.unwrap_err();
        assert_eq!(refused.code.as_deref(), Some("KMS.DisabledException"));
        let disabled = client(cluster, &self.disabled);
        assert_eq!(status(&disabled, "untouched", "a").await, 403);
        let delete = owner.delete_object().bucket(LOCKED).key("a");
        let deleted = delete.version_id(&self.locked_version).send().await;
        assert!(refusal(deleted.unwrap_err()).is(403, "AccessDenied"));
        let cors = owner.get_bucket_cors().bucket("denied").send().await;
        assert_eq!(cors.unwrap().cors_rules().len(), 1);
        self.check_cluster(cluster);

        let refused = own_request(&reader, "POST", "tagged", "release").await;
        assert!(refused.unwrap_err().is(403, "AccessDenied"));
        let released = own_request(&owner, "POST", "tagged", "release").await;
        released.unwrap();
        text(cluster, &["bucket", "release", "versions"]);
        for (bucket, expected) in [("tagged", 200), ("versions--v1", 200), ("deleted", 403)] {
            assert_eq!(status(&reader, bucket, "b").await, expected, "{bucket}");
        }
        let released = text(cluster, &["bucket", "release", "--all", "--json"]);
        let released: Value = serde_json::from_str(&released).unwrap();
        assert_eq!(released["released"].as_array().unwrap().len(), 2);
        assert_eq!(status(&reader, "deleted", "b").await, 200);
        assert!(!text(cluster, &["bucket", "ls"]).contains("owner alone"));
    }

    /// What operators see.
    fn check_cluster(&self, cluster: &Joined) {
        let restored = cluster.folder("metadata-restored");
        let profile = fs::read_to_string(restored.join("profile.toml")).unwrap();
        let theirs = cluster.folder("metadata-0").join("operator-9.pem");
        let lines = profile.lines().map(|line| match line {
            own if own.starts_with("operator") => format!("operator = {theirs:?}"),
            other => other.to_owned(),
        });
        fs::write(&self.operator, lines.collect::<Vec<_>>().join("\n")).unwrap();
        assert!(!is_operator(&self.operator));
        assert!(is_operator(restored.join("profile.toml").to_str().unwrap()));

        let report = ["audit", "report", "--user", "reader"];
        assert!(text(cluster, &report).contains("untouched/a"));
        let printed = fs::read_to_string(cluster.folder("restore.out")).unwrap();
        assert!(printed.contains("\naudit    on\n"), "{printed}");
        assert!(!printed.contains("\nrepeat "), "{printed}");
        let named = |text: &str, word: &str, at: usize| {
            let lines = text.lines().filter(|line| line.contains(word));
            let names = lines.map(|line| line.split_whitespace().nth(at).unwrap().to_owned());
            let mut names: Vec<_> = names.collect();
            names.sort();
            names
        };
        assert_eq!(named(&printed, "ITS OWNER ALONE", 1), CLOSED);
        let listed = text(cluster, &["bucket", "ls"]);
        assert_eq!(named(&listed, "its owner alone", 0), CLOSED);
        let status = String::from_utf8(cluster.attempt(&["status"]).unwrap().stdout).unwrap();
        assert!(status.contains("alone since the restore: 4"), "{status}");
    }
}
