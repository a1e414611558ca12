//! Keys that are bound to another key.

use seal::binding::{BindingKey, digest_customer_key, is_customer_key, part_tag};
use types::encryption::CustomerKeyDigest;
use types::secret::{DataKey, OutsideKey};

/// The derivation never changes: objects that earlier builds wrote open.
/// Method: known keys, and results that were computed by an independent implementation of HKDF.
#[test]
fn derived_keys_stay_the_same() {
    let golden = include_str!("../golden/binding.txt");
    let counting = |first| std::array::from_fn(|at| first + u8::try_from(at).unwrap());
    let (outside, data) = (OutsideKey::new(counting(0)), DataKey::new(counting(0x80)));
    let customer = BindingKey::of_customer(&outside);
    let digest = CustomerKeyDigest {
        salt: [7; 16],
        digest: golden_value(golden, "digest"),
    };
    assert!(is_customer_key(&outside, &digest));
    for (name, bound) in [
        ("customer", customer.bind(&data)),
        ("named", BindingKey::of_named(&outside, "").bind(&data)),
        (
            "named with context",
            BindingKey::of_named(&outside, "eyJhIjoiYiJ9").bind(&data),
        ),
    ] {
        assert_eq!(*bound.expose(), golden_value(golden, name), "{name}");
    }
    for (name, binding) in [("tag", None), ("bound tag", Some(&customer))] {
        let tag = part_tag(binding, b"facts");
        assert_eq!(tag, golden_value(golden, name), "{name}");
    }
}

fn golden_value<const N: usize>(golden: &str, name: &str) -> [u8; N] {
    let mut lines = golden.lines().filter_map(|line| line.split_once(": "));
    let (_, value) = lines.find(|(known, _)| *known == name).expect(name);
    let bytes = hex::decode(value).expect("hex");
    bytes.try_into().expect("as long as the result")
}

/// Each of the two keys, and the context, decides about the result.
/// Method: change one at a time.
#[test]
fn both_keys_are_needed() {
    let key = |byte| OutsideKey::new([byte; 32]);
    let data = |byte| DataKey::new([byte; 32]);
    let all = [
        data(1),
        BindingKey::of_customer(&key(1)).bind(&data(1)),
        BindingKey::of_customer(&key(2)).bind(&data(1)),
        BindingKey::of_customer(&key(1)).bind(&data(2)),
        BindingKey::of_named(&key(1), "").bind(&data(1)),
        BindingKey::of_named(&key(1), "e30=").bind(&data(1)),
    ];
    for (at, one) in all.iter().enumerate() {
        assert!(all[..at].iter().all(|other| other != one), "{at}");
    }
}

/// A customer's key is recognised, and equal keys have different digests.
#[test]
fn customer_keys_are_recognised() {
    let (right, wrong) = (OutsideKey::new([1; 32]), OutsideKey::new([2; 32]));
    let (one, other) = (digest_customer_key(&right), digest_customer_key(&right));
    assert!(is_customer_key(&right, &one) && is_customer_key(&right, &other));
    assert!(!is_customer_key(&wrong, &one));
    assert!(one != other);
}
