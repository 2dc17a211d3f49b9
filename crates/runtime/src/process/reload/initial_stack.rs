//! The stack that a process starts with: the argument count, arguments, environment and auxiliary vector (System V ABI).

use crate::base::bytes::c_string;
use libc::c_char;

/// The number of random bytes that the auxiliary vector's `AT_RANDOM` points to.
const AT_RANDOM_BYTES: usize = 16;

/// The argument list, environment and auxiliary vector on the stack that a process starts with.
pub struct InitialStack {
    /// The pointers to the arguments and to the environment variables. Each of the two lists ends with 0.
    strings: &'static [u64],
    count: u64,
    /// The keys and values of the auxiliary vector, up to and including `AT_NULL`.
    auxiliary: &'static [[u64; 2]],
}

impl InitialStack {
    /// # Safety
    /// `arguments` points into an initial stack.
    pub unsafe fn from_argv(arguments: *const *const c_char) -> InitialStack {
        let words: *const u64 = arguments.cast();
        // SAFETY: each of the three lists has its terminator.
        unsafe {
            let after_null = |from: usize| (from..).find(|at| *words.add(*at) == 0).unwrap_or(from) + 1;
            let count = after_null(0) - 1;
            let strings = after_null(count + 1);
            let pairs: *const [u64; 2] = words.add(strings).cast();
            let last = (0..).find(|at| (*pairs.add(*at))[0] == libc::AT_NULL).unwrap_or(0);
            InitialStack {
                strings: core::slice::from_raw_parts(words, strings),
                count: count as u64,
                auxiliary: core::slice::from_raw_parts(pairs, last + 1),
            }
        }
    }

    /// The address of the argument list.
    pub fn argv_address(&self) -> u64 {
        self.strings.as_ptr() as u64
    }

    pub fn auxv_value(&self, key: u64) -> Option<u64> {
        self.auxiliary.iter().find(|pair| pair[0] == key).map(|pair| pair[1])
    }

    /// Writes a copy of the initial stack that ends at `end`, with these values of the auxiliary vector changed. Returns the copy's stack
    /// pointer. The copy has no vDSO, whose address is random.
    ///
    /// # Safety
    /// Enough memory below `end` is writable and unused.
    pub unsafe fn copy_below(&self, end: u64, changed: &[(u64, u64)]) -> u64 {
        // SAFETY: the lists point to C strings, and the caller promises the room.
        unsafe {
            let size = |string: u64| {
                if string == 0 {
                    0
                } else {
                    c_string(string as *const c_char).len() + 1
                }
            };
            let pointed_to = |[key, value]: [u64; 2]| match key {
                libc::AT_RANDOM => AT_RANDOM_BYTES,
                libc::AT_EXECFN | libc::AT_PLATFORM => size(value),
                _ => 0,
            };
            let bytes = self.strings.iter().map(|string| size(*string)).sum::<usize>()
                + self.auxiliary.iter().map(|pair| pointed_to(*pair)).sum::<usize>();
            let words = 1 + self.strings.len() + 2 * self.auxiliary.len();
            let mut next_byte = end - 8 - bytes as u64;
            let stack_pointer = (next_byte - 8 * words as u64) & !15;
            let mut next_word = stack_pointer as *mut u64;
            let mut push = |word: u64, bytes: usize| {
                next_word.write(if bytes == 0 { word } else { next_byte });
                next_word = next_word.add(1);
                if bytes > 0 {
                    core::ptr::copy_nonoverlapping(word as *const u8, next_byte as *mut u8, bytes);
                    next_byte += bytes as u64;
                }
            };
            push(self.count, 0);
            for string in self.strings {
                push(*string, size(*string));
            }
            for &[key, value] in self.auxiliary.iter().filter(|pair| pair[0] != libc::AT_SYSINFO_EHDR) {
                let new = changed.iter().find(|(changed, _)| *changed == key);
                push(key, 0);
                push(new.map_or(value, |(_, new)| *new), pointed_to([key, value]));
            }
            stack_pointer
        }
    }
}
