//! The only source of randomness. Each draw depends on an address, not on earlier draws elsewhere.

/// Mixes two words into one that depends on every bit of both (the finaliser of SplitMix64,
/// Steele, Lea and Flood 2014, over a keyed sum).
#[inline]
pub const fn mix(key: u64, address: u64) -> u64 {
    let mut x = key ^ address.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(31);
    x = x.wrapping_add(0x9e37_79b9_7f4a_7c15);
    x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ (x >> 31)
}

/// The RNG of one handler call. Its output depends on the run, the node and the call's cause, so
/// draws made for other causes never change it.
#[derive(Clone, Debug)]
pub struct Rng {
    key: u64,
    /// The address that the first draw mixes into the key.
    address: Option<[u64; 2]>,
    drawn: u64,
}

impl Rng {
    /// Creates an RNG with the given key.
    pub const fn new(key: u64) -> Self {
        Self { key, address: None, drawn: 0 }
    }

    /// Creates an RNG whose key is `key` mixed with both words of `address`. Most handlers draw
    /// nothing, so the mixing is deferred until the first draw.
    #[inline]
    pub const fn at(key: u64, address: [u64; 2]) -> Self {
        Self { key, address: Some(address), drawn: 0 }
    }

    /// Returns the next 64 random bits.
    #[inline]
    pub fn bits(&mut self) -> u64 {
        if let Some([first, second]) = self.address.take() {
            self.key = mix(mix(self.key, first), second);
        }
        self.drawn += 1;
        mix(self.key, self.drawn)
    }

    /// Returns a random number in `0..bound`, or 0 if `bound` is 0. The bias is below 2⁻³² for
    /// bounds below 2³².
    #[inline]
    pub fn below(&mut self, bound: u64) -> u64 {
        let wide = u128::from(self.bits()) * u128::from(bound);
        (wide >> 64) as u64
    }

    /// Returns true with a probability of `chance` in 1,000.
    pub fn per_mille(&mut self, chance: u16) -> bool {
        self.below(1000) < u64::from(chance)
    }
}
