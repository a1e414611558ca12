//! How the clients of a history reach the metadata servers: over S3 through a gateway, or with a gateway's own library,
//! which costs a fiftieth of the time.

use super::history::BUCKET;
use crate::support;
use aws_sdk_s3::Client;
use aws_sdk_s3::primitives::ByteStream;
use ca::{Credentials, Identity};
use client::{ClientConfig, DeleteError, GetError, MetadataRouter, PutError, StorageNodes};
use messages::calls::RemoteServices;
use messages::metadata::{
    Bucket, EtagMatch, ListEntry, ListObjects, LookupRange, Tags, WriteCondition,
};
use rpc::bulk::PoolLimits;
use rpc::{AddressBook, AddressResolver, FallbackAddresses};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::path::Path;
use std::sync::Arc;
use strongroom_tests::Joined;
use types::attributes::Attributes;
use types::{HostAddress, NodeId, ObjectKey};

/// An address where nobody listens.
const NOWHERE: &str = "127.0.0.1:9";

/// A way to the metadata servers.
#[derive(Clone)]
pub(super) enum Face {
    /// Through a gateway.
    S3(Client),
    /// With the library, in this process.
    Library(Arc<Library>),
}

/// The condition of a write.
pub(super) enum Expected {
    Anything,
    Nothing,
    /// The object has this ETag.
    Tagged(String),
}

/// The result of a write.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Written {
    Done,
    /// The condition was not met, and nothing was written.
    Refused,
    /// It is unknown whether the object was written.
    Unknown,
}

impl Face {
    /// Writes a small object.
    pub(super) async fn put(
        &self,
        key: &str,
        bytes: Vec<u8>,
        tag: &str,
        expected: Expected,
    ) -> Written {
        match self {
            Self::S3(client) => {
                let put = client.put_object().bucket(BUCKET).key(key);
                let (put, conditional) = match expected {
                    Expected::Anything => (put, false),
                    Expected::Nothing => (put.if_none_match("*"), true),
                    Expected::Tagged(tag) => (put.if_match(format!("\"{tag}\"")), true),
                };
                let sent = put.body(ByteStream::from(bytes)).send().await;
                match sent.map_err(support::refusal) {
                    Ok(_) => Written::Done,
                    Err(refusal) if conditional && matches!(refusal.status, Some(404 | 412)) => {
                        Written::Refused
                    }
                    Err(_) => Written::Unknown,
                }
            }
            Self::Library(library) => library.put(key, bytes, tag, expected).await,
        }
    }

    /// Deletes an object. Whether this was acknowledged.
    pub(super) async fn delete(&self, key: &str) -> bool {
        match self {
            Self::S3(client) => {
                let delete = client.delete_object().bucket(BUCKET).key(key);
                delete.send().await.is_ok()
            }
            Self::Library(library) => {
                let Library { client, bucket } = &**library;
                let deleted = client
                    .delete(bucket, &named(key), WriteCondition::default())
                    .await;
                matches!(deleted, Ok(()) | Err(DeleteError::NoSuchObject))
            }
        }
    }

    /// The ETag of an object, if it exists. `None` without an answer.
    pub(super) async fn get(&self, key: &str) -> Option<Option<String>> {
        match self {
            Self::S3(client) => match support::get(client, BUCKET, key).await {
                Ok(answer) => {
                    let tag = answer
                        .e_tag()
                        .expect("an ETag")
                        .trim_matches('"')
                        .to_owned();
                    let body = answer.body.collect().await.ok()?;
                    assert_eq!(md5(&body.to_vec()), tag, "another object's bytes");
                    Some(Some(tag))
                }
                Err(refusal) => (refusal.status == Some(404)).then_some(None),
            },
            Self::Library(library) => {
                let Library { client, bucket } = &**library;
                match client.head(bucket, &named(key), LookupRange::Nothing).await {
                    Ok(head) => Some(Some(head.attributes.etag)),
                    Err(GetError::NoSuchObject) => Some(None),
                    Err(_) => None,
                }
            }
        }
    }

    /// The keys with a prefix, and their ETags. `None` without an answer.
    pub(super) async fn list(&self, prefix: &str) -> Option<Vec<(String, String)>> {
        match self {
            Self::S3(client) => {
                let list = client.list_objects_v2().bucket(BUCKET).prefix(prefix);
                let page = list.send().await.ok()?;
                let listed = page.contents().iter().map(|object| {
                    let tag = object.e_tag().expect("an ETag").trim_matches('"');
                    (object.key().expect("a key").to_owned(), tag.to_owned())
                });
                Some(listed.collect())
            }
            Self::Library(library) => library.list(prefix).await,
        }
    }
}

/// A gateway's library in this process, with the credentials of a gateway.
pub(super) struct Library {
    client: Arc<client::Client>,
    bucket: Bucket,
}

impl Library {
    /// Joins the cluster as a gateway without clients. It can reach all metadata servers, or only one.
    pub(super) async fn join(cluster: &Joined, name: &str, only: Option<usize>) -> Arc<Self> {
        let home = cluster.folder(name);
        let token = cluster.token("gateway").unwrap();
        let id = cluster
            .join(&home, &token, &["--s3", "127.0.0.1:0"])
            .unwrap();
        let credentials = credentials(&home);
        let of = Identity::from_certificate(&credentials.certificate()).unwrap();
        let members = cluster.members().unwrap();
        let (addresses, mut ids) = (AddressBook::default(), Vec::new());
        let only = only.map(|at| cluster.metadata[at].0);
        for member in &members {
            let id = member["node"].as_u64().unwrap();
            let reached = only.is_none_or(|only| only == id);
            let address = reached.then(|| member["address"].as_str().unwrap());
            let node = NodeId::new(id);
            let address: HostAddress = address.unwrap_or(NOWHERE).parse().unwrap();
            addresses.set(node, address);
            ids.push(node);
        }
        let addresses: Arc<dyn AddressResolver> = Arc::new(addresses);
        let servers = MetadataRouter::start(&credentials, of.cluster, &ids, &addresses).unwrap();
        let metadata = Arc::new(RemoteServices(servers));
        let nodes = StorageNodes::new(
            credentials,
            of.cluster,
            Arc::new(FallbackAddresses::new(
                addresses,
                metadata.0.storage_addresses(),
            )),
            PoolLimits::default(),
            Arc::clone(&metadata) as _,
        );
        let config = ClientConfig::new(NodeId::new(id));
        let client = client::Client::start(config, metadata, Arc::new(nodes));
        let name = BUCKET.to_owned().try_into().unwrap();
        let bucket = client.buckets_named(&name).await.unwrap().remove(0);
        Arc::new(Self { client, bucket })
    }

    async fn put(&self, key: &str, bytes: Vec<u8>, tag: &str, expected: Expected) -> Written {
        let mut condition = WriteCondition::default();
        match expected {
            Expected::Anything => {}
            Expected::Nothing => condition.differs = Some(EtagMatch::Any),
            Expected::Tagged(tag) => condition.matches = Some(EtagMatch::OneOf(vec![tag])),
        }
        let attributes = Attributes {
            etag: tag.to_owned(),
            ..Attributes::default()
        };
        let put = async {
            let mut upload = self.client.put(&self.bucket, named(key), None).await?;
            upload.write(bytes.into()).await?;
            upload.finish(attributes, Tags::default(), condition).await
        };
        match put.await {
            Ok(_) => Written::Done,
            Err(PutError::ConditionFailed | PutError::NoSuchObject) => Written::Refused,
            Err(_) => Written::Unknown,
        }
    }

    async fn list(&self, prefix: &str) -> Option<Vec<(String, String)>> {
        let list = ListObjects {
            bucket: self.bucket.id,
            prefix: prefix.to_owned(),
            delimiter: None,
            after: None,
            limit: 1000,
        };
        let page = self.client.list(list).await.ok()?;
        let listed = page.entries.into_iter().map(|entry| match entry {
            ListEntry::Object { key, etag, .. } => (String::from(key), etag),
            ListEntry::CommonPrefix(prefix) => panic!("{prefix} was not asked for"),
        });
        Some(listed.collect())
    }
}

/// The credentials that `join` wrote into a server's folder.
fn credentials(home: &Path) -> Credentials {
    let authority = CertificateDer::from_pem_file(home.join("ca.pem")).unwrap();
    let own = home.join("server.pem");
    let chain = CertificateDer::pem_file_iter(&own).unwrap();
    let chain = chain.collect::<Result<_, _>>().unwrap();
    let key = PrivateKeyDer::from_pem_file(&own).unwrap();
    Credentials::new(&authority, chain, key).unwrap()
}

fn named(key: &str) -> ObjectKey {
    key.to_owned().try_into().expect("a key")
}

pub(super) fn md5(bytes: &[u8]) -> String {
    use md5::{Digest, Md5};
    let digest = Md5::digest(bytes);
    digest.iter().map(|byte| format!("{byte:02x}")).collect()
}
