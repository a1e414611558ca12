//! The operations in flight.
//!
//! ```text
//! free --put--> occupied (tag) --take(tag)--> free, under the next generation
//! ```
//!
//! A tag is the index and generation of an entry. A completion that comes for an earlier operation of the same entry
//! finds nothing, instead of the present operation. No kernel is needed here: `tests/it/schedules` runs this file under
//! many schedules.

/// A table with a fixed number of entries.
pub(super) struct InFlightTable<T> {
    entries: Vec<Entry<T>>,
    free: Vec<u32>,
}

struct Entry<T> {
    generation: u32,
    operation: Option<T>,
}

/// Names one operation in the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Tag {
    index: u32,
    generation: u32,
}

impl Tag {
    /// The tag as the kernel carries it (`user_data`).
    pub(super) fn to_bits(self) -> u64 {
        u64::from(self.generation) << 32 | u64::from(self.index)
    }

    /// The tag as the kernel returned it.
    pub(super) fn from_bits(bits: u64) -> Self {
        let half = |bits: u64| u32::try_from(bits & u64::from(u32::MAX)).expect("32 bits");
        Self {
            index: half(bits),
            generation: half(bits >> 32),
        }
    }
}

impl<T> InFlightTable<T> {
    pub(super) fn new(count: u32) -> Self {
        let entry = |_| Entry {
            generation: 0,
            operation: None,
        };
        Self {
            entries: (0..count).map(entry).collect(),
            free: (0..count).collect(),
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.free.is_empty()
    }

    /// How many operations are in flight.
    pub(super) fn len(&self) -> usize {
        self.entries.len() - self.free.len()
    }

    /// Adds an operation.
    ///
    /// # Panics
    /// When the table is full.
    pub(super) fn put(&mut self, operation: T) -> Tag {
        let index = self.free.pop().expect("put only while an entry is free");
        let entry = &mut self.entries[index as usize];
        entry.operation = Some(operation);
        Tag {
            index,
            generation: entry.generation,
        }
    }

    /// The operation of that tag, if it is still in flight.
    pub(super) fn get(&mut self, tag: Tag) -> Option<&mut T> {
        let entry = self.entries.get_mut(tag.index as usize)?;
        entry
            .operation
            .as_mut()
            .filter(|_| entry.generation == tag.generation)
    }

    /// Removes the operation of that tag, if it is still in flight.
    pub(super) fn take(&mut self, tag: Tag) -> Option<T> {
        self.get(tag)?;
        let entry = &mut self.entries[tag.index as usize];
        entry.generation = entry.generation.wrapping_add(1);
        self.free.push(tag.index);
        entry.operation.take()
    }

    /// Removes all operations.
    pub(super) fn clear(&mut self) -> Vec<T> {
        let tags = self.entries.iter().enumerate().map(|(index, entry)| Tag {
            index: u32::try_from(index).expect("counted in 32 bits"),
            generation: entry.generation,
        });
        let tags: Vec<Tag> = tags.collect();
        tags.into_iter().filter_map(|tag| self.take(tag)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_keep_index_and_generation_apart() {
        for (index, generation) in [(0, 0), (119, 7), (3, u32::MAX)] {
            let tag = Tag { index, generation };
            assert_eq!(Tag::from_bits(tag.to_bits()), tag);
            assert_ne!(tag.to_bits(), u64::MAX, "the doorbell's");
        }
    }

    /// An old tag finds no later operation, however often its entry is used again.
    #[test]
    fn an_old_tag_finds_no_later_operation() {
        let mut table = InFlightTable::new(1);
        let first = table.put('a');
        assert!(table.is_full());
        assert_eq!(table.take(first), Some('a'));
        let second = table.put('b');
        assert_eq!(table.get(first), None);
        assert_eq!(table.take(first), None);
        assert_eq!(table.get(second), Some(&mut 'b'));
        assert_eq!(table.len(), 1);
        assert_eq!(table.clear(), ['b']);
        assert_eq!(table.get(second), None);
        assert_eq!(table.len(), 0);
    }
}
