//! Removes ever smaller chunks of a list, for the shrinkers of protocols, services and stores.
//!
//! A failure usually needs few items of a long list. Large chunks remove most of the others in a
//! few runs, and small ones then remove those between the needed items.

use std::ops::Range;

/// Tries to remove each chunk of a list of `length` items, in one round for each size of chunk.
///
/// The first round uses `first_size`. After a round, `next_size` gets that round's size and the
/// list's length, and returns the next size. A size of 0 ends the work.
///
/// `try_remove` removes a chunk if the case still fails without it, and returns the list's length
/// either way. It may remove other items too. A round goes from the back to the front, so that a
/// removal does not shift the untried chunks. The chunk at the front may be shorter.
pub fn remove_chunks(
    mut length: usize,
    first_size: usize,
    next_size: impl Fn(usize, usize) -> usize,
    mut try_remove: impl FnMut(Range<usize>) -> usize,
) {
    let mut size = first_size;
    while size > 0 {
        let mut end = length;
        while end > 0 {
            let start = end.saturating_sub(size);
            length = try_remove(start..end);
            end = start.min(length);
        }

        size = next_size(size, length);
    }
}

#[cfg(test)]
mod tests {
    use super::remove_chunks;

    fn halve(size: usize, _length: usize) -> usize {
        size / 2
    }

    #[test]
    fn only_the_needed_item_remains() {
        let mut list = vec!['a', 'b', 'c', 'd', 'e'];
        let mut tried = Vec::new();
        remove_chunks(list.len(), 2, halve, |chunk| {
            tried.push(String::from_iter(&list[chunk.clone()]));
            if !list[chunk.clone()].contains(&'c') {
                list.drain(chunk);
            }
            list.len()
        });

        assert_eq!(tried, ["de", "bc", "a", "c", "b"]);
        assert_eq!(list, ['c']);
    }

    #[test]
    fn chunks_stay_within_a_list_that_loses_other_items_too() {
        let mut tried = Vec::new();
        remove_chunks(8, 1, halve, |chunk| {
            tried.push(chunk);
            2
        });

        assert_eq!(tried, [7..8, 1..2, 0..1]);
    }
}
