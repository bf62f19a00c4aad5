//! Reads DER (ITU-T X.690) without recursion. Functions return None for an invalid encoding.

use jiff::SignedDuration;
use jiff::civil::DateTime;

const BOOLEAN: u8 = 0x01;
pub const INTEGER: u8 = 0x02;
const BIT_STRING: u8 = 0x03;
pub const OCTET_STRING: u8 = 0x04;
const OID: u8 = 0x06;
const UTF8_STRING: u8 = 0x0c;
const NUMERIC_STRING: u8 = 0x12;
const PRINTABLE_STRING: u8 = 0x13;
const T61_STRING: u8 = 0x14;
const IA5_STRING: u8 = 0x16;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;
const BMP_STRING: u8 = 0x1e;
pub const SEQUENCE: u8 = 0x30;
pub const SET: u8 = 0x31;

/// Returns the tag `[number]` of a primitive value.
pub const fn primitive(number: u8) -> u8 {
    0x80 | number
}

/// Returns the tag `[number]` of a constructed value.
pub const fn constructed(number: u8) -> u8 {
    0xa0 | number
}

pub fn require(condition: bool) -> Option<()> {
    condition.then_some(())
}

/// The bytes that have not been read yet.
#[derive(Clone, Copy, Default)]
pub struct Der<'a>(pub &'a [u8]);

impl<'a> Der<'a> {
    /// Reads the tag and the content of the next value.
    pub fn any(&mut self) -> Option<(u8, &'a [u8])> {
        let (&[tag, first], rest) = self.0.split_first_chunk()?;
        require(tag & 0x1f != 0x1f)?;
        let (length, rest) = match first {
            0..=0x7f => (usize::from(first), rest),
            0x81..=0x84 => {
                let (digits, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
                let length = digits.iter().fold(0, |sum, digit| sum << 8 | usize::from(*digit));
                require(length >= 0x80 && !digits.starts_with(&[0]))?;
                (length, rest)
            }
            _ => return None,
        };
        let (content, rest) = rest.split_at_checked(length)?;
        self.0 = rest;
        Some((tag, content))
    }

    pub fn next_is(&self, tag: u8) -> bool {
        self.0.starts_with(&[tag])
    }

    pub fn read(&mut self, tag: u8) -> Option<Self> {
        require(self.next_is(tag))?;
        Some(Der(self.any()?.1))
    }

    /// Treats an absent value as an empty one.
    pub fn optional(&mut self, tag: u8) -> Option<Self> {
        if self.next_is(tag) {
            self.read(tag)
        } else {
            Some(Der::default())
        }
    }

    pub fn sequence(&mut self) -> Option<Self> {
        self.read(SEQUENCE)
    }

    /// Reads a sequence together with its tag and length.
    pub fn raw_sequence(&mut self) -> Option<&'a [u8]> {
        let before = self.0;
        self.sequence()?;
        before.get(..before.len() - self.0.len())
    }

    /// Reads all remaining values. Each call of `item` must consume at least one.
    pub fn list<T>(mut self, mut item: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        std::iter::from_fn(|| (!self.0.is_empty()).then(|| item(&mut self))).collect()
    }

    /// Reads a `BOOLEAN DEFAULT FALSE`.
    pub fn flag(&mut self) -> Option<bool> {
        if !self.next_is(BOOLEAN) {
            return Some(false);
        }
        match self.any()?.1 {
            [0] => Some(false),
            [0xff] => Some(true),
            _ => None,
        }
    }

    /// Reads an integer of any size that is not negative.
    pub fn unsigned(&mut self, tag: u8) -> Option<&'a [u8]> {
        let digits = self.read(tag)?.0;
        (!matches!(digits, [] | [0x80..=0xff, ..] | [0, 0..=0x7f, ..])).then_some(digits)
    }

    pub fn number(&mut self, tag: u8) -> Option<u64> {
        let digits = self.unsigned(tag)?;
        (digits.len() <= 8).then(|| digits.iter().fold(0, |sum, digit| sum << 8 | u64::from(*digit)))
    }

    pub fn optional_number(&mut self, tag: u8) -> Option<Option<u64>> {
        if self.next_is(tag) {
            self.number(tag).map(Some)
        } else {
            Some(None)
        }
    }

    /// Reads an object identifier with components of any size, which Go allows only for policies.
    pub fn policy_oid(&mut self) -> Option<&'a [u8]> {
        let oid = self.read(OID)?.0;
        (*oid.last()? < 0x80 && components(oid).all(|digits| digits[0] != 0x80)).then_some(oid)
    }

    /// Reads an object identifier whose components have at most 31 bits.
    pub fn oid(&mut self) -> Option<&'a [u8]> {
        let fits = |digits: &[u8]| digits.len() < 5 || (digits.len() == 5 && digits[0] < 0x88);
        self.policy_oid().filter(|oid| components(oid).all(fits))
    }

    /// Reads a bit string, padded with zeros to whole bytes.
    pub fn bits(&mut self) -> Option<&'a [u8]> {
        let (&unused, bytes) = self.read(BIT_STRING)?.0.split_first()?;
        (unused == 0 || (unused < 8 && bytes.last()?.trailing_zeros() >= u32::from(unused))).then_some(bytes)
    }

    /// Reads a bit string without padding: a key or a signature.
    pub fn aligned_bits(&mut self) -> Option<&'a [u8]> {
        self.read(BIT_STRING)?.0.strip_prefix(&[0])
    }

    /// Reads one of the string types that Go accepts in a distinguished name.
    pub fn string(&mut self) -> Option<String> {
        let (tag, bytes) = self.any()?;
        let latin1 = |allowed: fn(&u8) -> bool| {
            bytes
                .iter()
                .map(|byte| allowed(byte).then_some(char::from(*byte)))
                .collect()
        };
        match tag {
            UTF8_STRING => String::from_utf8(bytes.to_vec()).ok(),
            NUMERIC_STRING => latin1(|byte| byte.is_ascii_digit() || *byte == b' '),
            PRINTABLE_STRING => latin1(|byte| byte.is_ascii_alphanumeric() || b" &'()*+,-./:=?".contains(byte)),
            T61_STRING => latin1(|_| true),
            IA5_STRING => latin1(u8::is_ascii),
            BMP_STRING => {
                let character = |pair: &[u8]| match u16::from_be_bytes(pair.try_into().ok()?) {
                    0xfdd0..=0xfdef | 0xfffe.. => None,
                    point => char::from_u32(point.into()),
                };
                bytes
                    .strip_suffix(&[0, 0])
                    .unwrap_or(bytes)
                    .chunks(2)
                    .map(character)
                    .collect()
            }
            _ => None,
        }
    }

    /// Reads a time and converts it to UTC. A `Timestamp` could not hold 9999-12-31, which means "does not expire".
    pub fn time(&mut self) -> Option<DateTime> {
        let (tag, text) = self.any()?;
        let (digits, zone) = text.split_at(text.iter().position(|byte| !byte.is_ascii_digit())?);
        let mut fields = digit_pairs(digits)?;
        if tag == UTC_TIME {
            fields.insert(0, if *fields.first()? < 50 { 20 } else { 19 });
            // The seconds are optional.
            if fields.len() == 6 {
                fields.push(0);
            }
        } else {
            require(tag == GENERALIZED_TIME)?;
        }
        let [century, year, month, day, hour, minute, second] = fields.try_into().ok()?;
        let offset_minutes = match (zone[0], &digit_pairs(&zone[1..])?[..]) {
            (b'Z', []) => 0,
            (sign @ (b'+' | b'-'), &[hours @ 0..24, minutes @ 0..60]) if hours + minutes > 0 => {
                (i64::from(hours) * 60 + i64::from(minutes)) * if sign == b'+' { 1 } else { -1 }
            }
            _ => return None,
        };
        let local = DateTime::new(
            i16::from(century) * 100 + i16::from(year),
            month,
            day,
            hour,
            minute,
            second,
            0,
        );
        Some(local.ok()?.saturating_sub(SignedDuration::from_mins(offset_minutes)))
    }
}

fn digit_pairs(text: &[u8]) -> Option<Vec<i8>> {
    let number = |pair: &[u8]| match pair {
        [tens @ b'0'..=b'9', ones @ b'0'..=b'9'] => i8::try_from((tens - b'0') * 10 + (ones - b'0')).ok(),
        _ => None,
    };
    text.chunks(2).map(number).collect()
}

fn components(oid: &[u8]) -> impl Iterator<Item = &[u8]> {
    oid.split_inclusive(|byte| *byte < 0x80)
}

/// Formats an object identifier for a message, with at most 32 components.
pub fn dotted(oid: &[u8]) -> String {
    let mut numbers =
        components(oid).map(|digits| digits.iter().fold(0, |sum, digit| sum << 7 | u64::from(digit & 0x7f)));
    let first_two = numbers.next().unwrap_or_default();
    let first = (first_two / 40).min(2);
    let numbers = [first, first_two - 40 * first].into_iter().chain(numbers).take(32);
    numbers.map(|number| number.to_string()).collect::<Vec<_>>().join(".")
}
