//! Values that identify the request that wrote them: a number, and padding that is derived from the number.

use bytes::Bytes;

use crate::random::Random;

/// Stands for bytes that no request wrote.
pub const CORRUPT: u64 = u64::MAX;
/// One value in this many is large, so that snapshots and logs reach a realistic size.
const LARGE_ONE_IN: u64 = 64;
/// One large value in this many is as large as the largest objects of Kubernetes usually are.
const HUGE_ONE_IN: u64 = 16;
const SMALL_BYTES_MAX: u64 = 64;
const LARGE_BYTES_MAX: u64 = 6_000;
const HUGE_BYTES_MAX: u64 = 300_000;

pub fn bytes(number: u64) -> Bytes {
    let mut random = Random::new(number);
    let longest = if random.below(LARGE_ONE_IN) != 0 {
        SMALL_BYTES_MAX
    } else if random.below(HUGE_ONE_IN) != 0 {
        LARGE_BYTES_MAX
    } else {
        HUGE_BYTES_MAX
    };
    let padding = random.below(longest) as usize;
    format!("{number}:{}", "x".repeat(padding)).into()
}

pub fn parse(wire: &[u8]) -> u64 {
    let digits = wire.split(|&byte| byte == b':').next().unwrap_or_default();
    let number = std::str::from_utf8(digits).ok().and_then(|text| text.parse().ok());
    number.filter(|&number| bytes(number) == wire).unwrap_or(CORRUPT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_back_and_damage_is_detected() {
        for number in [1, 2, 99, 1_000_000] {
            let mut wire = bytes(number).to_vec();
            assert_eq!(parse(&wire), number);
            wire.push(b'x');
            assert_eq!(parse(&wire), CORRUPT);
        }
    }
}
