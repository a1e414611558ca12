//! Documents with text or an element in the wrong place.

use crate::cluster::World;
use crate::wire::ask;

const LIFECYCLE: &str = "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter><Prefix>tmp/</Prefix></Filter>\
    <Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>";

/// Method, path, parameter, and a document that is accepted there.
#[rustfmt::skip]
const DOCUMENTS: [(&str, &str, &str, &str); 11] = [
    ("PUT", "/bucket", "lifecycle", LIFECYCLE),
    ("PUT", "/bucket", "cors", "<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin>\
        <AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>"),
    ("PUT", "/bucket", "notification", "<NotificationConfiguration></NotificationConfiguration>"),
    ("PUT", "/bucket", "tagging", "<Tagging><TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet></Tagging>"),
    ("PUT", "/bucket", "versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"),
    ("PUT", "/bucket", "publicAccessBlock", "<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls>\
        </PublicAccessBlockConfiguration>"),
    ("PUT", "/bucket", "ownershipControls", "<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership>\
        </Rule></OwnershipControls>"),
    ("PUT", "/bucket", "encryption", "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
        <SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"),
    ("PUT", "/bucket", "object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>\
        <DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>"),
    ("PUT", "/bucket/key", "legal-hold", "<LegalHold><Status>OFF</Status></LegalHold>"),
    ("POST", "/bucket", "delete", "<Delete><Object><Key>none</Key></Object></Delete>"),
];

/// Every kind of document is refused if it has text among its elements, or an element that does not belong there.
/// Method: put each mistake between each two adjacent tags; then send the document as it is.
#[tokio::test]
async fn misplaced_content_is_refused_in_every_document() {
    let world = World::new().await;
    let at = world.address;
    ask("PUT", "/bucket").send(at).await;
    ask("PUT", "/bucket/key").send(at).await;
    for (method, path, parameter, document) in DOCUMENTS {
        let request = ask(method, path).query(parameter, "");
        for (place, _) in document.match_indices("><") {
            let (before, after) = document.split_at(place + 1);
            for mistake in ["tmp/", "<Suffix>a</Suffix>"] {
                let wrong = format!("{before}{mistake}{after}");
                let reply = request.clone().body(wrong.as_str()).send(at).await;
                assert_eq!(
                    (reply.status, &*reply.code()),
                    (400, "MalformedXML"),
                    "{wrong}"
                );
            }
        }
        let reply = request.body(document).send(at).await;
        assert_eq!(reply.status / 100, 2, "{document}: {}", reply.text());
    }
}

/// A prefix in a CDATA section is a prefix, and a prefix without its element is refused with its place.
#[tokio::test]
async fn a_filter_is_never_taken_for_empty() {
    let world = World::new().await;
    let at = world.address;
    ask("PUT", "/bucket").send(at).await;
    let put = ask("PUT", "/bucket").query("lifecycle", "");
    let bare = LIFECYCLE.replace("<Prefix>tmp/</Prefix>", "tmp/");
    let refused = put.clone().body(bare).send(at).await;
    assert!(refused.all("Message")[0].contains("Filter may contain only elements"));
    let section = LIFECYCLE.replace("tmp/", "<![CDATA[tmp/]]>");
    assert_eq!(put.body(section).send(at).await.status, 200);
    let stored = ask("GET", "/bucket").query("lifecycle", "").send(at).await;
    assert_eq!(stored.all("Prefix"), ["tmp/"]);
}
