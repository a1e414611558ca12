//! The regions for which requests are signed.

use crate::cluster::World;
use crate::wire::{
    Ask, Reply, ask, exchange, head_without_host, now, presigned_without_host, signed_chunks,
    signed_trailer,
};

fn signed_for(region: &str, mut ask: Ask) -> Ask {
    ask.region = region.into();
    ask
}

async fn presigned(world: &World, ask: &Ask) -> Reply {
    let head = ask.presigned(world.address);
    exchange(world.address, head.as_bytes(), &ask.body).await
}

/// A gateway without a configured region serves requests for any region, and reports that region.
/// Method: every way to sign, for regions of AWS, and for those of s3cmd and OpenStack; the same with another secret,
/// another path and another body.
#[tokio::test]
async fn any_region_is_served() {
    let world = World::new().await;
    let at = world.address;
    ask("PUT", "/bucket").send(at).await;
    for region in [
        "us-east-1",
        "eu-central-1",
        "US",
        "NL",
        "RegionOne",
        "my_region",
    ] {
        let by = |ask| signed_for(region, ask);
        let put = by(ask("PUT", "/bucket/a%20b+c%2Fd")
            .query("x-note", "a b+c&d")
            .body("hello"));
        let put = put.header("x-amz-meta-a", " b  c ");
        assert_eq!(put.send(at).await.status, 200, "{region}");
        let get = by(ask("GET", "/bucket/a%20b+c%2Fd").query("response-content-type", "a/b"));
        for reply in [get.send(at).await, presigned(&world, &get).await] {
            assert_eq!(
                (reply.status, &*reply.body),
                (200, &b"hello"[..]),
                "{region}"
            );
            assert_eq!(reply.header("content-type"), Some("a/b"));
        }

        let mut forged = get.clone();
        forged.secret = "another".into();
        for reply in [forged.send(at).await, presigned(&world, &forged).await] {
            assert_eq!(reply.code(), "SignatureDoesNotMatch", "{region}");
        }
        let mut unknown = get.clone();
        unknown.access_key = "AKUNKNOWN".into();
        assert_eq!(unknown.send(at).await.code(), "InvalidAccessKeyId");
        for head in [get.head(at, &now()).0, get.presigned(at)] {
            let moved = head.replacen("/bucket/a", "/bucket/b", 1);
            let reply = exchange(at, moved.as_bytes(), b"").await;
            assert_eq!(reply.code(), "SignatureDoesNotMatch", "{region}");
            let header = head.replace("host: ", "x-amz-meta-a: b\r\nhost: ");
            let reply = exchange(at, header.as_bytes(), b"").await;
            assert_eq!(reply.code(), "AccessDenied", "{region}");
        }
        let other = put.payload(&"0".repeat(64)).send(at).await;
        assert_eq!(other.code(), "XAmzContentSHA256Mismatch", "{region}");

        let located = by(ask("GET", "/bucket").query("location", ""));
        let located = located.send(at).await;
        let expected = Some(region).filter(|region| *region != "us-east-1");
        let outcome = located.text().split_once("</LocationConstraint>");
        let outcome = outcome.and_then(|(head, _)| head.rsplit('>').next());
        let outcome = outcome.filter(|outcome| !outcome.is_empty());
        assert_eq!(outcome, expected, "{}", located.text());
        let head = by(ask("HEAD", "/bucket")).send(at).await;
        assert_eq!(head.header("x-amz-bucket-region"), Some(region));
    }
}

/// Signed chunks are accepted for any region, but only if every signature is right.
/// Method: three chunks, without and with a trailer; then the same with one changed bit.
#[tokio::test]
async fn chunks_are_signed_for_any_region() {
    let world = World::new().await;
    let at = world.address;
    ask("PUT", "/bucket").send(at).await;
    let piece = vec![7; 50_000];
    let pieces = [&piece[..], &piece, &piece[..5]];
    let crc = {
        ask("PUT", "/bucket/whole")
            .body(pieces.concat())
            .send(at)
            .await;
        let head = ask("HEAD", "/bucket/whole").header("x-amz-checksum-mode", "ENABLED");
        let head = head.send(at).await;
        head.header("x-amz-checksum-crc64nvme").map(str::to_owned)
    };
    let crc = crc.expect("what nobody names is CRC-64");
    for region in ["us-east-1", "RegionOne"] {
        for trailer in [false, true] {
            for flip in [
                None,
                Some(10),
                Some(75_000),
                Some(100_200),
                Some(usize::MAX),
            ] {
                let case = format!("{region} {trailer} {flip:?}");
                let mut put =
                    ask("PUT", "/bucket/key").header("x-amz-decoded-content-length", "100005");
                put = match trailer {
                    false => put.payload("STREAMING-AWS4-HMAC-SHA256-PAYLOAD"),
                    true => put
                        .payload("STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER")
                        .header("x-amz-trailer", "x-amz-checksum-crc64nvme"),
                };
                let put = signed_for(region, put);
                let date = now();
                let (_, seed) = put.head(at, &date);
                let signer = put.signer(&date);
                let signed = match trailer {
                    false => signed_chunks(&signer, &seed, &pieces),
                    true => {
                        let trailer = ("x-amz-checksum-crc64nvme", crc.as_str());
                        signed_trailer(&signer, &seed, &pieces, trailer)
                    }
                };
                let mut body = signed.body;
                // The last digit of the last signature.
                let last = body.len() - "0\r\n\r\n".len();
                if let Some(flip) = flip {
                    let byte = &mut body[flip.min(last)];
                    *byte = if *byte == b'0' { b'1' } else { b'0' };
                }
                let put = put.header("content-length", &body.len().to_string());
                let (head, _) = put.head(at, &date);
                let reply = exchange(at, head.as_bytes(), &body).await;
                let stored = ask("GET", "/bucket/key").send(at).await;
                if flip.is_some() {
                    assert!(matches!(reply.status, 400 | 403), "{case}");
                    assert_eq!(stored.status, 404, "{case}");
                } else {
                    assert_eq!(reply.status, 200, "{case}: {}", reply.text());
                    assert!(stored.body == pieces.concat(), "{case}");
                    ask("DELETE", "/bucket/key").send(at).await;
                }
            }
        }
    }
}

/// A gateway with a configured region serves requests for this region only. The error for other regions names it.
/// Method: two regions; requests for each, signed in headers and in URLs; buckets that are created for another region.
#[tokio::test]
async fn errors_name_the_right_region() {
    for (here, elsewhere) in [("eu-central-1", "us-east-1"), ("RegionOne", "eu-1")] {
        let world = World::with(|config| config.region = Some(here.into())).await;
        let at = world.address;
        let create = |location: &str| {
            let document = format!(
                "<CreateBucketConfiguration><LocationConstraint>{location}</LocationConstraint></CreateBucketConfiguration>"
            );
            signed_for(here, ask("PUT", "/bucket").body(document))
        };
        let reply = create(elsewhere).send(at).await;
        assert_eq!(reply.code(), "IllegalLocationConstraintException");
        assert!(reply.text().contains(here), "{}", reply.text());
        assert_eq!(create(here).send(at).await.status, 200);

        let list = |region| signed_for(region, ask("GET", "/bucket"));
        for reply in [
            list(here).send(at).await,
            presigned(&world, &list(here)).await,
        ] {
            assert_eq!(reply.status, 200, "{}", reply.text());
        }
        let wrong = list(elsewhere);
        for (reply, code) in [
            (wrong.send(at).await, "AuthorizationHeaderMalformed"),
            (
                presigned(&world, &wrong).await,
                "AuthorizationQueryParametersError",
            ),
        ] {
            assert_eq!((reply.status, reply.code().as_str()), (400, code));
            assert_eq!(reply.all("Region"), [here]);
            assert_eq!(reply.header("x-amz-bucket-region"), Some(here));
            let says = format!("the region '{elsewhere}' is wrong; expecting '{here}'");
            let text = reply.text().replace("&apos;", "'");
            assert!(text.contains(&says), "{text}");
        }
    }
}

/// A request that is refused in a region of AWS is refused in any other, with the same code.
/// Method: signatures that do not cover the host; signed chunks whose trailer is not announced; a repeated header.
#[tokio::test]
async fn regions_refuse_alike() {
    let world = World::new().await;
    let at = world.address;
    ask("PUT", "/bucket").send(at).await;
    for region in ["us-east-1", "RegionOne"] {
        let get = signed_for(region, ask("GET", "/bucket"));
        for head in [
            head_without_host(&get, at),
            presigned_without_host(&get, at),
        ] {
            let reply = exchange(at, head.as_bytes(), b"").await;
            assert_eq!(reply.code(), "AccessDenied", "{region}: {head}");
        }

        let put = ask("PUT", "/bucket/key")
            .payload("STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER")
            .header("x-amz-decoded-content-length", "5");
        let mut put = signed_for(region, put);
        let date = now();
        let (_, seed) = put.head(at, &date);
        put.body = signed_chunks(&put.signer(&date), &seed, &[b"hello"]).body;
        let (head, _) = put.head(at, &date);
        let reply = exchange(at, head.as_bytes(), &put.body).await;
        assert_eq!(reply.code(), "InvalidRequest", "{region}: no x-amz-trailer");

        let line = "x-amz-content-sha256: STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER\r\n";
        let twice = head.replacen(line, &line.repeat(2), 1);
        let reply = exchange(at, twice.as_bytes(), &put.body).await;
        assert_eq!(reply.code(), "InvalidRequest", "{region}: a repeated hash");
    }
    assert_eq!(ask("HEAD", "/bucket/key").send(at).await.status, 404);
}

/// Text that cannot be a region is refused, however it is signed.
#[tokio::test]
async fn regions_have_names() {
    let world = World::new().await;
    ask("PUT", "/bucket").send(world.address).await;
    for region in ["a b", "a:b", &"R".repeat(65)] {
        let get = signed_for(region, ask("GET", "/bucket"));
        for reply in [get.send(world.address).await, presigned(&world, &get).await] {
            let outcome = (reply.status, reply.code());
            assert_eq!(outcome, (400, "InvalidRequest".to_owned()), "{region}");
        }
    }
}
