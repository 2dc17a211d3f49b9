//! Maps an ELF file as the kernel does for `execve`. The kernel has accepted the same file, so it is well formed.

use super::PAGE_BYTES;
use crate::base::sys::sys;
use core::mem::{size_of, zeroed};
use libc::{Elf64_Ehdr, Elf64_Phdr, c_char};

const MAX_PROGRAM_HEADERS: usize = 48;

/// An open executable or dynamic loader.
pub struct OpenElfFile {
    descriptor: i32,
    header: Elf64_Ehdr,
    segments: [Elf64_Phdr; MAX_PROGRAM_HEADERS],
}

impl OpenElfFile {
    pub fn open(path: *const c_char) -> Option<OpenElfFile> {
        // SAFETY: the headers are plain integers, and reads stay within them.
        unsafe {
            let descriptor = sys!(libc::SYS_open, path, libc::O_RDONLY | libc::O_CLOEXEC) as i32;
            let mut file = OpenElfFile {
                descriptor: (descriptor >= 0).then_some(descriptor)?,
                header: zeroed(),
                segments: zeroed(),
            };
            let read =
                |to: *mut u8, len: usize, at: u64| sys!(libc::SYS_pread64, descriptor, to, len, at) == len as isize;
            let count =
                read((&raw mut file.header).cast(), size_of::<Elf64_Ehdr>(), 0).then_some(file.header.e_phnum)?;
            let bytes = usize::from(count) * size_of::<Elf64_Phdr>();
            let fits = usize::from(count) <= MAX_PROGRAM_HEADERS;
            (fits && read(file.segments.as_mut_ptr().cast(), bytes, file.header.e_phoff)).then_some(file)
        }
    }

    pub fn entry_point(&self) -> u64 {
        self.header.e_entry
    }

    pub fn is_position_independent(&self) -> bool {
        self.header.e_type == libc::ET_DYN
    }

    pub fn wants_executable_stack(&self) -> bool {
        self.segments_of_type(libc::PT_GNU_STACK)
            .any(|s| s.p_flags & libc::PF_X != 0)
    }

    /// The end of the last page of the file's loadable segments, relative to the load bias.
    pub fn loaded_end_offset(&self) -> u64 {
        let ends = self.segments_of_type(libc::PT_LOAD).map(|s| s.p_vaddr + s.p_memsz);
        ends.max().unwrap_or(0).next_multiple_of(PAGE_BYTES)
    }

    /// The address of the program headers, relative to the load bias.
    pub fn program_headers_offset(&self) -> Option<u64> {
        Some(self.segments_of_type(libc::PT_PHDR).next()?.p_vaddr)
    }

    /// The path of the dynamic loader, in the copy of this file whose program headers are at `headers`.
    pub fn interpreter_path(&self, headers: u64) -> Option<*const c_char> {
        let bias = headers - self.program_headers_offset()?;
        Some((bias + self.segments_of_type(libc::PT_INTERP).next()?.p_vaddr) as *const c_char)
    }

    fn segments_of_type(&self, kind: u32) -> impl Iterator<Item = &Elf64_Phdr> {
        self.segments.iter().filter(move |segment| segment.p_type == kind)
    }

    /// Maps the file's loadable segments with this load bias.
    ///
    /// # Safety
    /// Whatever is mapped at their addresses is replaced.
    pub unsafe fn map_segments(&self, bias: u64) -> Option<()> {
        for segment in self.segments_of_type(libc::PT_LOAD) {
            let allows = |flag: u32, protection: i32| if segment.p_flags & flag != 0 { protection } else { 0 };
            let protection = allows(libc::PF_R, libc::PROT_READ)
                | allows(libc::PF_W, libc::PROT_WRITE)
                | allows(libc::PF_X, libc::PROT_EXEC);
            let map = |start: u64, end: u64, descriptor: i32, offset: u64| {
                let kind = if descriptor < 0 { libc::MAP_ANONYMOUS } else { 0 };
                let flags = libc::MAP_PRIVATE | libc::MAP_FIXED | kind;
                // SAFETY: the caller's promise.
                let got = || unsafe {
                    sys!(
                        libc::SYS_mmap,
                        start,
                        end - start,
                        protection,
                        flags,
                        descriptor,
                        offset
                    )
                };
                (start >= end || got() as u64 == start).then_some(())
            };
            let address = bias + segment.p_vaddr;
            let (start, file_end) = (address & !(PAGE_BYTES - 1), address + segment.p_filesz);
            let zeroes = match segment.p_filesz {
                0 => start,
                _ => file_end.next_multiple_of(PAGE_BYTES),
            };
            map(start, zeroes, self.descriptor, segment.p_offset & !(PAGE_BYTES - 1))?;
            map(zeroes, (address + segment.p_memsz).next_multiple_of(PAGE_BYTES), -1, 0)?;
            if segment.p_memsz > segment.p_filesz && zeroes > file_end && protection & libc::PROT_WRITE != 0 {
                // SAFETY: the rest of a writable page that was just mapped.
                unsafe { core::ptr::write_bytes(file_end as *mut u8, 0, (zeroes - file_end) as usize) };
            }
        }
        Some(())
    }
}

impl Drop for OpenElfFile {
    fn drop(&mut self) {
        // SAFETY: a descriptor of ours.
        unsafe { sys!(libc::SYS_close, self.descriptor) };
    }
}
