//! The checksums of S3, for whole objects.

use crate::cluster::World;
use crate::wire::ask;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// An object is stored with the checksum that its client sends, and returned with it. A wrong checksum is refused.
/// Method: the published value of each algorithm over "123456789", and the same with one changed bit.
#[tokio::test]
async fn each_algorithm_is_kept() {
    let world = World::new().await;
    let at = world.address;
    ask("PUT", "/bucket").send(at).await;
    for (name, value) in [
        ("crc32", "cbf43926"),
        ("crc32c", "e3069283"),
        ("crc64nvme", "ae8b14860a799888"),
        ("sha1", "f7c3bc1d808e04732adf679965ccc34ca7ae3441"),
        (
            "sha512",
            "d9e6762dd1c8eaf6d61b3c6192fc408d4d6d5f1176d0c29169bc24e71c3f274ad27fcd5811b313d681f7e55ec02d73d499c95455b6b5bb503acf574fba8ffe85",
        ),
        ("md5", "25f9e794323b453885f5181f1b624d0b"),
        ("xxhash64", "8cb841db40e6ae83"),
        ("xxhash3", "72dcb18b67a17dff"),
        ("xxhash128", "33119477ede5dcd5e9716427681d5860"),
    ] {
        let header = format!("x-amz-checksum-{name}");
        let path = format!("/bucket/{name}");
        let mut sum = hex::decode(value).expect("hex");
        let good = STANDARD.encode(&sum);
        sum[0] ^= 1;
        let put = |sum: &str| {
            ask("PUT", path.as_str())
                .header(&header, sum)
                .body("123456789")
        };
        let wrong = put(&STANDARD.encode(&sum)).send(at).await;
        assert_eq!((wrong.status, wrong.code()), (400, "BadDigest".into()));
        let right = put(&good).send(at).await;
        assert_eq!(right.status, 200, "{name}: {}", right.text());
        let head = ask("HEAD", path.as_str()).header("x-amz-checksum-mode", "ENABLED");
        let shown = head.send(at).await;
        assert_eq!(shown.header(&header), Some(good.as_str()), "{name}");
    }
}
