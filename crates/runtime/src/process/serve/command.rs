//! Replaces the fork server's arguments and environment by those of the next run.
//!
//! The kernel lays these strings end to end at the top of the stack, and everything else below them. Other strings with the
//! same counts and the same total length therefore give the very stack that a fresh process would have.

use crate::base::bytes::c_string;
use crate::base::sys::sys;
use libc::c_char;

/// `struct prctl_mm_map`, by which the kernel knows what `/proc/self/cmdline` and `/proc/self/environ` hold.
#[repr(C)]
struct PrctlMmMap {
    /// The bounds of the code and of the data, and the start of the heap.
    segments: [u64; 5],
    heap_end: u64,
    stack: u64,
    arguments: [u64; 2],
    environment: [u64; 2],
    auxiliary: u64,
    auxiliary_size: u32,
    executable: i32,
}

/// The argument list and the environment list on the process's initial stack, which can be rewritten for each run.
pub struct Command {
    /// The start of the argument list, which the environment list follows. Each ends in a null pointer.
    lists: *mut *const c_char,
    /// The address of the first argument string. All other strings follow it directly.
    start: *mut u8,
    /// The number of arguments. The next field is their total length in bytes.
    arguments: usize,
    arguments_len: usize,
    map: Option<PrctlMmMap>,
}

impl Command {
    /// # Safety
    /// `arguments` is the dynamic loader's list, and no code of the program has run.
    pub unsafe fn at(arguments: *const *const c_char) -> Command {
        // SAFETY: a list of strings that ends in a null pointer.
        unsafe {
            let strings = (0..).map(|n| *arguments.add(n)).take_while(|string| !string.is_null());
            Command {
                lists: arguments.cast_mut(),
                start: (*arguments).cast_mut().cast(),
                arguments: strings.clone().count(),
                arguments_len: strings.map(|string| c_string(string).len() + 1).sum(),
                map: read_mm_map_from_proc(),
            }
        }
    }

    /// Has `fill` write `len` bytes of new strings, and makes the lists point to them. Returns whether that worked.
    ///
    /// # Safety
    /// The new strings have the counts and the total length of the old ones.
    pub unsafe fn replace(&mut self, len: usize, fill: impl FnOnce(&mut [u8]) -> bool) -> bool {
        // SAFETY: the caller's promise. Nothing else refers to the strings yet.
        unsafe {
            let strings = core::slice::from_raw_parts_mut(self.start, len);
            fill(strings) && {
                self.update_argv_and_envp_pointers(strings);
                self.update_proc_cmdline(strings)
            }
        }
    }

    /// Like `replace`, but copies the new arguments and environment from `strings`. Does not update the files under `/proc`, since
    /// `update_proc_cmdline` has already done that.
    ///
    /// # Safety
    /// As for [`Command::replace`].
    pub unsafe fn copy_strings_to_stack(&mut self, strings: &[u8]) {
        // SAFETY: the caller's promise.
        unsafe {
            let own = core::slice::from_raw_parts_mut(self.start, strings.len());
            own.copy_from_slice(strings);
            self.update_argv_and_envp_pointers(own);
        }
    }

    /// Makes the argument and environment lists point to these strings, which are already in place on the stack.
    unsafe fn update_argv_and_envp_pointers(&mut self, strings: &[u8]) {
        let mut entry = self.lists;
        for string in strings.split_inclusive(|byte| *byte == 0) {
            // SAFETY: the lists have an entry for each string, and a null pointer between them.
            unsafe {
                entry = entry.add((*entry).is_null().into());
                // The dynamic loader keeps its own copy of `GLIBC_TUNABLES`.
                if strings.as_ptr_range().contains(&(*entry).cast()) {
                    *entry = string.as_ptr().cast();
                }
                entry = entry.add(1);
            }
        }
    }

    /// Makes `/proc/self/cmdline` and `/proc/self/environ` agree with these argument and environment strings. Returns whether that worked.
    ///
    /// # Safety
    /// As for [`Command::replace`].
    pub unsafe fn update_proc_cmdline(&mut self, strings: &[u8]) -> bool {
        let arguments = strings.split_inclusive(|byte| *byte == 0).take(self.arguments);
        let arguments_len = arguments.map(<[u8]>::len).sum();
        let has_moved = core::mem::replace(&mut self.arguments_len, arguments_len) != arguments_len;
        let Some(map) = &mut self.map else {
            return !has_moved;
        };
        // A program that has loaded itself again has left the kernel's strings on its first stack.
        if map.arguments[0] != self.start as u64 && map.environment[1] - map.arguments[0] == strings.len() as u64 {
            // SAFETY: those strings, which have this length.
            unsafe { core::ptr::copy_nonoverlapping(strings.as_ptr(), map.arguments[0] as *mut u8, strings.len()) };
        }
        !has_moved || map.set_arguments_end(arguments_len as u64)
    }
}

impl PrctlMmMap {
    /// Tells the kernel where the arguments end. This needs no privilege.
    fn set_arguments_end(&mut self, arguments_len: u64) -> bool {
        self.arguments[1] = self.arguments[0] + arguments_len;
        self.environment[0] = self.arguments[1];
        // SAFETY: asks for the end of the heap, and passes a structure with its size.
        unsafe {
            self.heap_end = sys!(libc::SYS_brk, 0usize) as u64;
            let (map, size) = (&raw const *self, size_of::<PrctlMmMap>());
            sys!(libc::SYS_prctl, libc::PR_SET_MM, libc::PR_SET_MM_MAP, map, size, 0usize) == 0
        }
    }
}

/// Reads the bounds of this process's code, data, stack, arguments and environment from `/proc/self/stat`.
fn read_mm_map_from_proc() -> Option<PrctlMmMap> {
    let mut text = [0u8; 2048];
    // SAFETY: a terminated path, and a buffer and a descriptor of ours.
    let len = unsafe {
        let fd = sys!(
            libc::SYS_open,
            c"/proc/self/stat".as_ptr(),
            libc::O_RDONLY | libc::O_CLOEXEC
        );
        let len = sys!(libc::SYS_read, fd, text.as_mut_ptr(), text.len());
        sys!(libc::SYS_close, fd);
        usize::try_from(len).ok()?
    };
    let after_name = text[..len].rsplit(|byte| *byte == b')').next()?;
    let fields = core::str::from_utf8(after_name).ok()?.split_ascii_whitespace();
    // The fields have the numbers of proc_pid_stat(5), where the name is the second.
    let field = |number: usize| {
        fields
            .clone()
            .nth(number - 3)?
            .parse::<u64>()
            .ok()
            .filter(|at| *at != 0)
    };
    Some(PrctlMmMap {
        segments: [field(26)?, field(27)?, field(45)?, field(46)?, field(47)?],
        heap_end: 0,
        stack: field(28)?,
        arguments: [field(48)?, field(49)?],
        environment: [field(50)?, field(51)?],
        auxiliary: 0,
        auxiliary_size: 0,
        executable: -1,
    })
}
