//! Objects that need a customer's key besides their data keys.

use crate::fake::{Fault, World, collect, key, noise, range, write};
use client::{GetError, KeyRefusal};
use messages::metadata::{LookupRange, Tags, WriteCondition};
use seal::binding::digest_customer_key;
use types::Attributes;
use types::encryption::ObjectEncryption;
use types::secret::OutsideKey;

/// The bytes are rebuilt from other shards like all others, and open only with the key.
/// Method: an object in a metadata row and one on disks, read while two of six disks are lost.
#[tokio::test]
async fn bound_objects_survive_lost_disks() {
    let world = World::new("4+2");
    let customer = OutsideKey::new([1; 32]);
    let known = digest_customer_key(&customer);
    let encryption = Some(ObjectEncryption::Customer(known));
    let (bucket, client) = (&world.bucket, &world.client);
    let binding = client.binding_key(bucket, encryption.as_ref(), Some(&customer));
    let binding = binding.await.unwrap();
    for length in [100, 3 << 20] {
        let bytes = noise(length, 1);
        let upload = client.put(bucket, key("object"), None).await.unwrap();
        let mut upload = upload.bound_to(binding.as_ref());
        write(&mut upload, &bytes, 1 << 20).await.unwrap();
        let attributes = Attributes {
            encryption: encryption.clone(),
            ..Attributes::default()
        };
        let stored = upload.finish(attributes, Tags::default(), WriteCondition::default());
        stored.await.unwrap();
        for disk in [1, 4] {
            world.disks.fault(disk, Fault::Absent);
        }
        let get = async |wanted, customer| {
            let object = key("object");
            let found = client.get_with_key(bucket, &object, None, wanted, customer);
            collect(found.await?).await
        };
        assert!(get(LookupRange::All, Some(&customer)).await.unwrap() == bytes);
        let part = get(range(50, 40), Some(&customer)).await.unwrap();
        assert!(part == bytes[50..90]);
        let refused = |refusal| Err(GetError::Key(refusal));
        let missing = get(LookupRange::All, None).await;
        assert_eq!(missing, refused(KeyRefusal::CustomerKeyMissing));
        let wrong = get(LookupRange::All, Some(&OutsideKey::new([2; 32]))).await;
        assert_eq!(wrong, refused(KeyRefusal::CustomerKeyWrong));
        world.disks.heal();
    }
}
