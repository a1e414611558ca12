//! The checksums of one part of an object, for a read of exactly that part.

use crate::s3::gate::{Object, Permit};
use crate::s3::protocol::error::ToS3;
use client::{GetError, ObjectHead};
use messages::metadata::LookupRange;
use s3s::S3Result;
use types::attributes::Checksum;
use types::size::{ByteCount, ByteOffset, MIB};

/// Every part but the last has at least this length.
const MIN_PART_LENGTH: u64 = 5 * MIB;
/// Lookups for one range. Parts of one length need one or two, and halving finds one of 10 000 with 14.
const MAX_LOOKUPS: u32 = 16;

/// The checksums of the part with this number.
pub(super) async fn of_part(
    permit: &Permit<Object>,
    head: &ObjectHead,
    number: u32,
) -> S3Result<Vec<Checksum>> {
    match permit.parts(head, number - 1, 1).await {
        Ok(page) => {
            let part = page.parts.into_iter().find(|part| part.number == number);
            Ok(part.map(|part| part.checksums).unwrap_or_default())
        }
        // The version is not the current one. The response describes it without these checksums.
        Err(GetError::NoSuchUpload | GetError::NoSuchObject) => Ok(Vec::new()),
        Err(error) => Err(error.to_s3()),
    }
}

/// The number of the part that has exactly these bytes. A short range costs no lookup.
pub(super) async fn part_at(
    permit: &Permit<Object>,
    head: &ObjectHead,
    first: ByteOffset,
    length: ByteCount,
) -> Option<u32> {
    let (first, parts) = (first.get(), u64::from(head.parts));
    let mut guess = match first + length.get() == head.length.get() {
        true => parts,
        false if length.get() >= MIN_PART_LENGTH => first / length.get() + 1,
        false => return None,
    };
    let (mut low, mut high) = (1, parts);
    for lookup in 0..MAX_LOOKUPS {
        if low > high {
            break;
        }
        let number = if lookup < 2 {
            guess.clamp(low, high)
        } else {
            low.midpoint(high)
        };
        let number = u32::try_from(number).ok()?;
        let part = permit.head(LookupRange::Part(number)).await.ok()?;
        let (begin, size) = (part.first.get(), part.wanted.get());
        if part.version != head.version || (begin..begin + size).contains(&first) {
            return (part.version == head.version && begin == first && part.wanted == length)
                .then_some(number);
        }
        match first < begin {
            true => high = u64::from(number) - 1,
            false => low = u64::from(number) + 1,
        }
        // The parts before this one have this length on average.
        let usual = begin.checked_div(u64::from(number) - 1).unwrap_or(size);
        guess = first / usual.max(1) + 1;
    }
    None
}
