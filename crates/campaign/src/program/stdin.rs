//! Reading a program's standard input, within its size limit.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek};

/// The maximum size in bytes of a program's standard input. It also limits the sum of all standard inputs in one list of inputs.
pub const LIMIT: u64 = 1 << 30;
/// A stream that is longer than this goes to a temporary file until its length is known.
const MAX_BYTES_BEFORE_SPOOLING: u64 = 32 << 20;
const COPY_BUFFER_BYTES: usize = 256 << 10;

/// The error for a standard input of more than [`LIMIT`] bytes.
pub fn too_large() -> io::Error {
    io::Error::other("more than 1 GiB of standard input; give the program the file as an argument instead")
}

/// Reads the rest of a file, pipe or device. More than `limit` bytes are an error, and never all in memory.
pub fn read(mut file: File, limit: u64) -> io::Result<Vec<u8>> {
    let position = file.stream_position().unwrap_or(0);
    if file.metadata()?.len().saturating_sub(position) > limit {
        return Err(too_large());
    }
    let mut limited = file.take(limit + 1);
    let mut bytes = Vec::new();
    limited
        .by_ref()
        .take(MAX_BYTES_BEFORE_SPOOLING)
        .read_to_end(&mut bytes)?;
    let mut spool = None;
    if bytes.len() as u64 == MAX_BYTES_BEFORE_SPOOLING {
        // As a trait object it is copied through this large buffer, and not by the kernel a page at a time.
        let mut chunks = BufReader::with_capacity(COPY_BUFFER_BYTES, &mut limited as &mut dyn Read);
        io::copy(&mut chunks, spool.insert(tempfile::tempfile()?))?;
    }
    if limited.limit() == 0 {
        return Err(too_large());
    }
    if let Some(mut spool) = spool {
        spool.rewind()?;
        spool.read_to_end(&mut bytes)?;
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::FileExt;

    #[test]
    fn the_limit_holds_for_files_and_streams() {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(b"end", MAX_BYTES_BEFORE_SPOOLING).unwrap();
        assert!(read(file.try_clone().unwrap(), MAX_BYTES_BEFORE_SPOOLING + 2).is_err());
        let bytes = read(file, MAX_BYTES_BEFORE_SPOOLING + 3).unwrap();
        assert_eq!(&bytes[MAX_BYTES_BEFORE_SPOOLING as usize..], b"end");
        for limit in [0, MAX_BYTES_BEFORE_SPOOLING + 1] {
            assert!(read(File::open("/dev/zero").unwrap(), limit).is_err());
        }
    }
}
