//! Before-images: the values that rows had before recent entries. Their memory grows with the number of changed rows,
//! and not with the number of changes.

use std::collections::{BTreeMap, VecDeque};
use std::ops::{Bound, Range};
use std::sync::Arc;

use bytes::Bytes;

#[derive(Default)]
pub(super) struct Images {
    rows: BTreeMap<Arc<[u8]>, RowImages>,
    /// Each row once, with a version before which it cannot be pruned. Nearly in the order of these versions.
    queue: VecDeque<(u64, Arc<[u8]>)>,
    bytes: usize,
}

/// The images of one row, oldest first; at least one.
pub(super) struct RowImages(Vec<Image>);

struct Image {
    /// The entry that has replaced the value.
    number: u64,
    value: Option<Bytes>,
}

impl Image {
    fn bytes(&self) -> usize {
        size_of::<Image>() + self.value.as_ref().map_or(0, Bytes::len)
    }
}

impl RowImages {
    /// The row at a version, if it has changed since. The inner `None` means that it did not exist.
    pub(super) fn at(&self, version: u64) -> Option<Option<&Bytes>> {
        self.0.iter().find(|image| image.number > version).map(|image| image.value.as_ref())
    }

    fn last_number(&self) -> u64 {
        self.0.last().map_or(0, |image| image.number)
    }
}

impl Images {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds an image, and drops the row's images whose versions have no reader, and cannot get one.
    pub(super) fn add(&mut self, row: &[u8], number: u64, old: Option<&Bytes>, is_needed: impl Fn(Range<u64>) -> bool) {
        // The old value may be a slice of a large block.
        let image = Image { number, value: old.map(|value| Bytes::copy_from_slice(value)) };
        match self.rows.get_mut(row) {
            Some(images) if images.last_number() == number => {}
            Some(RowImages(images)) => {
                let mut from = 0;
                let unneeded =
                    images.extract_if(.., |it| !is_needed(std::mem::replace(&mut from, it.number)..it.number));
                self.bytes = self.bytes + image.bytes() - unneeded.map(|image| image.bytes()).sum::<usize>();
                images.push(image);
            }
            None => {
                let row: Arc<[u8]> = row.into();
                self.bytes += ROW_OVERHEAD_BYTES + row.len() + image.bytes();
                self.queue.push_back((number, row.clone()));
                self.rows.insert(row, RowImages(vec![image]));
            }
        }
    }

    /// A copy of what the versions from this one on need.
    pub(super) fn after(&self, version: u64) -> Images {
        let mut copy = Images::default();
        for (row, RowImages(images)) in self.rows.iter().filter(|(_, images)| images.last_number() > version) {
            for image in images.iter().filter(|image| image.number > version) {
                copy.add(row, image.number, image.value.as_ref(), |_| true);
            }
        }
        copy
    }

    pub(super) fn get(&self, row: &[u8]) -> Option<&RowImages> {
        self.rows.get(row)
    }

    pub(super) fn range(&self, rows: Range<&[u8]>) -> impl DoubleEndedIterator<Item = (&[u8], &RowImages)> + use<'_> {
        let bounds = (Bound::Included(rows.start), Bound::Excluded(rows.end));
        self.rows.range::<[u8], _>(bounds).map(|(row, images)| (&**row, images))
    }

    pub(super) fn can_prune(&self, oldest: u64) -> bool {
        self.queue.front().is_some_and(|&(number, _)| number <= oldest)
    }

    /// Forgets some of the rows that have not changed since the oldest version in use.
    pub(super) fn prune(&mut self, oldest: u64) {
        let due = self.queue.iter().take(PRUNED_AT_ONCE).take_while(|&&(number, _)| number <= oldest).count();
        for _ in 0..due {
            let Some((_, row)) = self.queue.pop_front() else { break };
            let last = self.rows[&row].last_number();
            if last > oldest {
                self.queue.push_back((last, row));
            } else if let Some(RowImages(images)) = self.rows.remove(&row) {
                self.bytes -= ROW_OVERHEAD_BYTES + row.len() + images.iter().map(Image::bytes).sum::<usize>();
            }
        }
        if self.queue.is_empty() {
            self.queue.shrink_to(PRUNED_AT_ONCE);
        }
    }
}

/// A row's places in the map and in the queue.
const ROW_OVERHEAD_BYTES: usize = 112;
/// About 2 ms under the node's lock.
const PRUNED_AT_ONCE: usize = 8192;

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::Images;

    #[test]
    fn a_row_keeps_one_image_for_each_reader_however_often_it_changes() {
        let (mut images, readers) = (Images::default(), [0, 500]);
        let value = |version: u64| Bytes::from(version.to_string());
        for number in 1..=1000 {
            images.add(b"row", number, Some(&value(number - 1)), |versions| {
                readers.iter().any(|it| versions.contains(it))
            });
        }
        let row = images.get(b"row").unwrap();
        assert_eq!(row.0.len(), 3);
        for version in [0, 500, 999] {
            assert_eq!(row.at(version), Some(Some(&value(version))));
        }
        assert_eq!(row.at(1000), None);
        images.prune(999);
        assert!(images.get(b"row").is_some());
        images.prune(1000);
        assert_eq!(images.bytes(), 0);
    }
}
