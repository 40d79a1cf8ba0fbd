//! Fuzzes the loader of executables, which reads any file that a simulated program runs.
//!
//! ```console
//! $ cargo fuzz run -s none --no-default-features --features systems elf
//! ```
//!
//! Nothing may panic. An accepted file must map only its own bytes, stay clear of the addresses
//! that the kernel assigns, and write only to memory that it has mapped as writable.

#![no_main]

use kernel::LoadStep;
use libfuzzer_sys::fuzz_target;
use std::ops::Range;

const PAGE: usize = 4096;
const PROT_WRITE: i32 = 2;
/// Where fixed and position-independent executables may be.
const AREAS: [Range<usize>; 2] = [0..1 << 38, 0x5555_0000_0000..0x5600_0000_0000];

/// A loader that refuses everything would pass without this.
fn check_seeds() {
    assert!(kernel::plan_executable(include_bytes!("../corpus/elf/fixed")).is_some());
    assert!(kernel::plan_executable(include_bytes!("../corpus/elf/relocatable")).is_some());
}

fuzz_target!(init: check_seeds(), |bytes: &[u8]| {
    let Some(steps) = kernel::plan_executable(bytes) else { return };
    let mut writable = 0..0;
    for step in &steps {
        match step {
            LoadStep::Map { range, protection, offset } => {
                assert!(!range.is_empty() && range.start % PAGE == 0, "{step:x?}");
                let is_inside = |outer: &Range<usize>| {
                    outer.start <= range.start && range.end <= outer.end
                };
                assert!(AREAS.iter().any(is_inside), "{step:x?}");
                if let Some(offset) = offset {
                    assert!(offset % PAGE == 0 && offset + range.len() <= bytes.len(), "{step:x?}");
                }
                let end = range.end.next_multiple_of(PAGE);
                writable = if protection & PROT_WRITE == 0 { 0..0 } else { range.start..end };
            }
            LoadStep::Clear(range) => {
                assert!(writable.contains(&range.start) && range.end <= writable.end, "{step:x?}");
            }
        }
    }
});
