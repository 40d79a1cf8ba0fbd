//! The values that workloads write. Each names its batch and key, and does not compress.

use super::case::key_name;
use super::protocol::{State, StepResult};
use crate::adapter::{KEYS, Stored};
use crate::options::MIN_VALUE;
use node::mix;

/// Returns the value of a key in a batch. `size` must be at least [`MIN_VALUE`].
pub(super) fn value(batch: u32, key: u8, size: u32) -> Vec<u8> {
    let mut bytes = [batch, key.into(), size].map(u32::to_le_bytes).concat();
    let mut word = mix(u64::from(batch) << 8 | u64::from(key), size.into()) | 1;
    while bytes.len() < size as usize {
        word ^= word << 13;
        word ^= word >> 7;
        word ^= word << 17;
        bytes.extend_from_slice(&word.to_le_bytes());
    }
    bytes.truncate(size as usize);
    bytes
}

/// Identifies what a store has returned.
pub(super) fn identify(all: &[Stored]) -> StepResult {
    let mut state = State::new();
    for (index, (key, bytes)) in all.iter().enumerate() {
        match origin(bytes).filter(|(written, _)| key.is_none_or(|key| key == *written)) {
            Some(origin) => state.push(origin),
            None => {
                let place =
                    key.map_or(format!("entry {index}"), |key| format!("key {}", key_name(key)));
                let len = bytes.len();
                return StepResult::Corrupt(format!(
                    "reads {len} bytes as {place}, which no batch wrote"
                ));
            }
        }
    }
    StepResult::Read(state)
}

/// Returns the key and batch of an intact value.
fn origin(bytes: &[u8]) -> Option<(u8, u32)> {
    let [batch, key, ..] = bytes.as_chunks().0 else { return None };
    let (batch, key, size) = (u32::from_le_bytes(*batch), key[0], bytes.len() as u32);
    (key < KEYS && size >= MIN_VALUE && bytes == value(batch, key, size)).then_some((key, batch))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_intact_value_under_its_own_key_is_identified() {
        let whole = value(7, 2, 100);
        assert_eq!(identify(&[(Some(2), whole.clone())]), StepResult::Read(vec![(2, 7)]));
        let mut flipped = whole.clone();
        flipped[99] ^= 1;
        for stored in [(Some(3), whole.clone()), (None, whole[..99].to_vec()), (None, flipped)] {
            assert!(matches!(identify(&[stored]), StepResult::Corrupt(_)));
        }
    }
}
