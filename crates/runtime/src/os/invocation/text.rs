//! Paths that are built without allocating, since any thread or signal handler of a native run may need one.

/// An inline string of at most `N - 1` bytes and a NUL. After an overflow it stays empty, and so names no file.
#[derive(Clone)]
pub struct InlineCString<const N: usize> {
    bytes: [u8; N],
    len: usize,
}

impl<const N: usize> InlineCString<N> {
    pub const EMPTY: InlineCString<N> = InlineCString { bytes: [0; N], len: 0 };

    /// Appends bytes to the string. If they do not fit, the string becomes empty and stays so.
    pub fn push(&mut self, more: impl AsRef<[u8]>) -> &mut Self {
        let end = self.len + more.as_ref().len();
        if end < N {
            self.bytes[self.len..end].copy_from_slice(more.as_ref());
            (self.bytes[end], self.len) = (0, end);
        } else {
            (self.bytes[0], self.len) = (0, N);
        }
        self
    }

    /// Appends a number as 16 hexadecimal digits.
    pub fn push_hex(&mut self, number: u64) -> &mut Self {
        self.push(core::array::from_fn::<u8, 16, _>(|at| {
            b"0123456789abcdef"[(number >> (60 - 4 * at)) as usize & 15]
        }))
    }

    /// Appends a number in decimal digits.
    pub fn push_decimal(&mut self, number: u32) -> &mut Self {
        if number >= 10 {
            self.push_decimal(number / 10);
        }
        self.push([b'0' + (number % 10) as u8])
    }

    /// Replaces the text by what `call`, a system call, writes into the buffer. `call` returns the length, or a negative error.
    pub fn fill_from_syscall(&mut self, call: impl FnOnce(*mut u8, usize) -> isize) -> Option<()> {
        self.len = usize::try_from(call(self.bytes.as_mut_ptr(), N - 1)).ok()?;
        self.bytes[self.len] = 0;
        Some(())
    }

    /// Shortens the text to at most `len` bytes.
    pub fn truncate(&mut self, len: usize) {
        if len < self.as_bytes().len() {
            (self.bytes[len], self.len) = (0, len);
        }
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes[..self.len % N]
    }

    pub fn as_ptr(&self) -> *const u8 {
        self.bytes.as_ptr()
    }
}
