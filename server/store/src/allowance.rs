//! The memory that one read may use.

/// Asked before a read keeps more rows in memory.
pub trait Allowance {
    /// Returns whether this many more bytes may be used. Must not block.
    fn try_take(&mut self, bytes: usize) -> bool;
}

/// For reads whose size the caller has bounded itself.
#[derive(Debug, Clone, Copy, Default)]
pub struct Unlimited;

impl Allowance for Unlimited {
    fn try_take(&mut self, _: usize) -> bool {
        true
    }
}

/// The remaining bytes.
impl Allowance for usize {
    fn try_take(&mut self, bytes: usize) -> bool {
        self.checked_sub(bytes).map(|remaining| *self = remaining).is_some()
    }
}
