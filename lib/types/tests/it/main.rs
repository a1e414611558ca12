//! Decoding, compared with `rmp_serde`, which reads any value into any type.

use bytes::Bytes;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::collections::BTreeMap;
use std::fmt::Debug;
use strongroom_types::codec::{DecodeError, Malformed, VERSION, decode, encode};

/// All that serde can describe, as far as stored and sent types use it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Shapes {
    unsigned: (u8, u16, u32, u64),
    signed: (i8, i16, i32, i64),
    flag: bool,
    share: (f32, f64),
    letter: char,
    text: String,
    #[serde(with = "serde_bytes")]
    bytes: Vec<u8>,
    shared: Bytes,
    few: [u16; 3],
    list: Vec<Option<u32>>,
    map: BTreeMap<u64, String>,
    nothing: (),
    marker: Marker,
    wrapped: Wrapped,
    pair: Pair,
    variants: Vec<Variant>,
    outcome: Option<Result<u8, String>>,
    #[serde(default)]
    later: u8,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Marker;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Wrapped(u32);

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Pair(u8, String);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Variant {
    Unit,
    Empty(()),
    Newtype(u64),
    Tuple(u8, i8),
    Struct { field: u32 },
}

fn samples() -> Vec<Shapes> {
    let long = |length: usize| Shapes {
        text: "ä".repeat(length),
        bytes: vec![7; length],
        list: vec![Some(1); length],
        map: (0..length as u64).map(|key| (key, String::new())).collect(),
        ..Shapes::default()
    };
    vec![
        Shapes::default(),
        Shapes {
            unsigned: (u8::MAX, u16::MAX, u32::MAX, u64::MAX),
            signed: (i8::MIN, i16::MIN, i32::MIN, i64::MIN),
            flag: true,
            share: (0.5, -1e300),
            letter: '€',
            text: "text".to_owned(),
            bytes: vec![1, 2, 255],
            shared: Bytes::from_static(b"shared"),
            few: [1, 200, 60_000],
            list: vec![None, Some(0), Some(1 << 20)],
            map: [(1, "one".to_owned())].into(),
            nothing: (),
            marker: Marker,
            wrapped: Wrapped(5),
            pair: Pair(6, "six".to_owned()),
            variants: vec![
                Variant::Unit,
                Variant::Empty(()),
                Variant::Newtype(7),
                Variant::Tuple(8, -9),
                Variant::Struct { field: 10 },
            ],
            outcome: Some(Err("no".to_owned())),
            later: 1,
        },
        Shapes {
            signed: (i8::MAX, i16::MAX, i32::MAX, i64::MAX),
            outcome: Some(Ok(3)),
            ..Shapes::default()
        },
        long(15),
        long(16),
        long(300),
        long(70_000),
    ]
}

/// Whatever is written is read as the same value. Lengths of all sizes are among the samples.
#[test]
fn values_are_read_as_written() {
    for sample in samples() {
        let bytes = encode(&sample);
        assert_eq!(decode::<Shapes>(&bytes).unwrap(), sample);
        assert_eq!(
            rmp_serde::from_slice::<Shapes>(&bytes[1..]).unwrap(),
            sample
        );
    }
}

/// Damaged bytes are refused, or read as `rmp_serde` reads them.
/// Method: cut a value at each place, and replace each byte by every other.
#[test]
fn damaged_values_are_read_alike_or_refused() {
    let bytes = encode(&samples()[1]);
    for length in 0..bytes.len() {
        assert!(
            decode::<Shapes>(&bytes[..length]).is_err(),
            "cut at {length}"
        );
    }
    for at in 1..bytes.len() {
        let mut damaged = bytes.clone();
        for byte in 0..=u8::MAX {
            damaged[at] = byte;
            if let Ok(read) = decode::<Shapes>(&damaged) {
                let expected: Shapes = rmp_serde::from_slice(&damaged[1..]).unwrap();
                // A float may have become NaN, which equals nothing.
                assert_eq!(encode(&read), encode(&expected), "byte {at} is {byte}");
            }
        }
    }
}

/// Fields that a type does not know are skipped, whatever is in them. Fields that it needs are named if they are missing.
#[test]
fn fields_come_and_go() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Later {
        text: String,
        #[serde(default)]
        added: u8,
    }
    let sample = &samples()[1];
    let expected = Later {
        text: sample.text.clone(),
        added: 0,
    };
    assert_eq!(decode::<Later>(&encode(sample)).unwrap(), expected);
    let missing = refused::<Shapes>(&encode(&expected));
    assert_eq!(missing, Malformed::MissingField("unsigned"));
}

fn refused<T: DeserializeOwned + Debug>(bytes: &[u8]) -> Malformed {
    match decode::<T>(bytes) {
        Err(DecodeError::Malformed(malformed)) => malformed,
        other => panic!("{other:?}"),
    }
}

/// Hostile bytes neither exhaust the stack nor get into an error message.
#[test]
fn hostile_values_are_refused() {
    #[derive(Debug, Deserialize)]
    struct Nested(#[expect(dead_code, reason = "it is only decoded")] Vec<Nested>);

    let nested = [vec![VERSION], vec![0x91; 100_000]].concat();
    let refused_as = refused::<Nested>(&nested).to_string();
    assert_eq!(refused_as, "values are nested too deep");
    let secret = encode(&"secret");
    for error in [
        refused::<u8>(&secret),
        refused::<Variant>(&secret),
        refused::<char>(&secret),
    ] {
        assert!(!error.to_string().contains("secret"), "{error}");
    }
}
