//! Batches: lists of items, and tar shards whose members they name.

use crate::service::{BUCKET, KEY, SECRET};
use crate::world::World;
use strongroom_wire::{Ask, Reply, now};

/// Longest shard. Such objects are stored in the metadata.
const MOST: usize = 4096;
const BLOCK: usize = 512;

/// The first byte says how the rest is used: as a list, or as a shard.
pub(crate) async fn try_one(world: &World, data: &[u8]) {
    match data.split_first() {
        Some((0, lines)) => {
            let reply = send(world, lines).await;
            assert!(matches!(reply.status, 200 | 400), "{}", reply.status);
        }
        Some((_, shard)) => read_members(world, &shard[..shard.len().min(MOST)]).await,
        None => {}
    }
}

/// Asks for a member with each text that stands where a header has its name.
async fn read_members(world: &World, shard: &[u8]) {
    let put = Ask::new("PUT", format!("/{BUCKET}/key"), KEY, SECRET).body(shard);
    let (head, _) = put.head(world.address(), &now());
    world.forget();
    let stored = world.send_whole(head.as_bytes(), shard).await;
    assert_eq!(stored.expect("an answer").status, 200);
    world.serve(true);
    for block in shard.chunks(BLOCK) {
        let name = block.split(|byte| *byte == 0).next().unwrap_or_default();
        let name = std::str::from_utf8(name).ok();
        let is_plain = |name: &&str| !name.is_empty() && !name.contains(['"', '\\']);
        let Some(name) = name.filter(is_plain) else {
            continue;
        };
        if name.chars().any(char::is_control) {
            continue;
        }
        let lines = format!("{{\"key\":\"key\",\"member\":\"{name}\",\"name\":\"n\"}}");
        let reply = send(world, lines.as_bytes()).await;
        assert_eq!(reply.status, 200);
        let (answer, is_complete) = reply.unchunked();
        assert!(is_complete);
        // A mark has a header of its own before the entry.
        if answer.starts_with(b"n\0") {
            let size = std::str::from_utf8(&answer[124..135]).expect("digits");
            let size = usize::from_str_radix(size, 8).expect("a size");
            let data = &answer[BLOCK..BLOCK + size];
            let is_inside = size == 0 || shard.windows(size).any(|part| part == data);
            assert!(is_inside, "a member has bytes of the shard");
        }
    }
    world.serve(false);
    world.forget();
}

async fn send(world: &World, lines: &[u8]) -> Reply {
    let ask = Ask::new("POST", format!("/{BUCKET}"), KEY, SECRET)
        .query("batch", "")
        .header("x-strongroom-missing", "mark")
        .body(lines);
    let (head, _) = ask.head(world.address(), &now());
    let reply = world.send_whole(head.as_bytes(), lines).await;
    reply.expect("an answer")
}
