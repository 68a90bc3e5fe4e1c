//! Sets as sorted lists without repeats.

use alloc::vec::Vec;

/// Makes any list a set. The sort merges the parts that are in order already.
pub(super) fn normalize<T: Ord>(items: &mut Vec<T>) {
    items.sort();
    items.dedup();
}

/// Keeps the items that another set has.
pub(super) fn intersect<T: Ord>(items: &mut Vec<T>, other: &[T]) {
    items.retain(|item| other.binary_search(item).is_ok());
}

/// Keeps the items that another set lacks.
pub(super) fn subtract<T: Ord>(items: &mut Vec<T>, other: &[T]) {
    if !other.is_empty() {
        items.retain(|item| other.binary_search(item).is_err());
    }
}
