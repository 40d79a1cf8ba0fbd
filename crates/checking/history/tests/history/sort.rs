//! The indirect sorts agree with the standard library's stable one.

use history::sort::SortIndirectly as _;
use proptest::collection::vec;
use proptest::prelude::*;

proptest! {
    #[test]
    fn equal_elements_keep_their_order(pairs in vec((0..8u64, any::<u8>()), 0..99)) {
        let [mut expected, mut by_number, mut by_key] = [pairs.clone(), pairs.clone(), pairs];
        expected.sort_by_key(|pair| pair.0);
        by_number.sort_by_number(|pair| pair.0);
        by_key.sort_dyn_by_key(|pair| pair.0);
        prop_assert_eq!(&by_number, &expected);
        prop_assert_eq!(&by_key, &expected);
    }
}
