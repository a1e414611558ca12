//! Uploads by form. A form stores its file only if its policy allows it, and then exactly that file.

use crate::service::{BUCKET, KEY, SECRET};
use crate::world::World;
use strongroom_wire::{Form, exchange};

const FILE: &[u8] = b"0123456789";

/// The first byte says how the rest is used: as the body of a form, as the conditions of a policy, or as changes of a
/// signed form. Each change has three bytes: two for the position, one for the new value.
pub(crate) async fn try_one(world: &World, data: &[u8]) {
    let Some((how, rest)) = data.split_first() else {
        return;
    };
    let form = Form::new(BUCKET, KEY, SECRET, FILE);
    match how % 3 {
        0 => {
            let stored = send(world, &form, rest).await;
            assert!(stored.is_none(), "stored without a signature");
        }
        1 => {
            let text = String::from_utf8_lossy(rest);
            let form = form.field("key", "key").condition(&text).signed();
            send(world, &form, &form.body()).await;
        }
        _ => {
            let form = form.with("key", "key").with("x-amz-meta-a", "b").signed();
            let mut body = form.body();
            for edit in rest.as_chunks::<3>().0.iter().take(8) {
                let at = usize::from(u16::from_le_bytes([edit[0], edit[1]])) % body.len();
                body[at] = edit[2];
            }
            if let Some((key, file)) = send(world, &form, &body).await {
                assert_eq!(key, "key", "the policy allows no other key");
                let mut windows = body.windows(file.len().max(1));
                assert!(
                    file.is_empty() || windows.any(|window| window == file),
                    "stored is not what was sent"
                );
            }
        }
    }
}

/// Sends a body with the head of this form. Returns key and content of the stored object.
async fn send(world: &World, form: &Form, body: &[u8]) -> Option<(String, Vec<u8>)> {
    world.forget();
    let head = form.head(world.address(), body.len());
    let reply = exchange(world.address(), head.as_bytes(), body).await;
    let stored = world.stored_key().zip(world.stored());
    assert_eq!(reply.status < 400, stored.is_some(), "{reply:?}");
    assert!(
        matches!(reply.status, 200..=499 | 501),
        "{}: {}",
        reply.status,
        reply.text()
    );
    stored
}
