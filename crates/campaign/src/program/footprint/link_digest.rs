//! The hash that the compiler driver records for the parts of a linked file that deadheat's compiler pass has not hashed.
//!
//! The driver links a block of zeros into each file (section [`SECTION`], not loaded) and fills it after the link.

pub use deadheat_wire::usage::GLOBALS;

/// The name of the ELF section that holds the link digest.
pub const SECTION: &str = ".dh.inputs";
/// The size in bytes of an encoded link digest: one byte for its `Reach`, then the hash.
pub const SIZE: usize = 33;

/// The variables through which code can read the whole environment.
const ENVIRONMENT: [&str; 3] = ["environ", "__environ", "_environ"];
/// Functions of the C library that use paths which the runtime does not record. The runtime cannot intercept those at the start of the
/// list, because programs have variables and functions of their own with such names.
const UNRECORDED: [&str; 29] = [
    "glob",
    "glob64",
    "ftw",
    "ftw64",
    "nftw",
    "nftw64",
    "fts_open",
    "fts64_open",
    "wordexp",
    "scandirat",
    "scandirat64",
    "canonicalize_file_name",
    "eaccess",
    "euidaccess",
    "getxattr",
    "lgetxattr",
    "listxattr",
    "llistxattr",
    "openat2",
    "dlmopen",
    "chroot",
    "mount",
    "posix_spawn_file_actions_addopen",
    "__xstat",
    "__xstat64",
    "__lxstat",
    "__lxstat64",
    "__fxstatat",
    "__fxstatat64",
];

/// The inputs that some code may read without the runtime recording the use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reach {
    /// The runtime records everything that the code uses.
    #[default]
    Recorded = 1,
    /// The code may read any environment variable without a record.
    Environment,
    /// The code may use any file without a record.
    Unknown,
}

impl Reach {
    /// The symbols through which code can use variables or files without a record, each with the kind of use that it allows.
    pub(super) fn imports() -> impl Iterator<Item = (&'static str, Reach)> {
        let environment = ENVIRONMENT.into_iter().map(|name| (name, Reach::Environment));
        environment.chain(UNRECORDED.into_iter().map(|name| (name, Reach::Unknown)))
    }

    /// The unrecorded use of variables or files that code can make by referring to this symbol.
    pub fn of_import(symbol: &[u8]) -> Reach {
        let found = Reach::imports().find(|(name, _)| name.as_bytes() == symbol);
        found.map_or(Reach::Recorded, |(_, reach)| reach)
    }
}

/// A summary of a link's options and of those of its inputs that deadheat's compiler pass has not hashed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkDigest {
    /// The hash of the link options and of the inputs that the compiler pass has not hashed.
    pub hash: [u8; 32],
    /// The variables or files that the code in those link inputs may use without the runtime recording it.
    pub reach: Reach,
}

impl LinkDigest {
    /// Encodes the digest as one block of the link digest section.
    pub fn encode(&self) -> Vec<u8> {
        [&[self.reach as u8][..], &self.hash].concat()
    }

    /// The digest in a section, if all its blocks were filled by the last link.
    pub(super) fn decode(section: &[u8]) -> Option<LinkDigest> {
        let first = section.get(..SIZE)?;
        let all = [Reach::Recorded, Reach::Environment, Reach::Unknown];
        let reach = all.into_iter().find(|reach| *reach as u8 == first[0])?;
        let hash = first[1..].try_into().ok()?;
        let is_uniform = section.chunks(SIZE).all(|block| block == first);
        is_uniform.then_some(LinkDigest { hash, reach })
    }
}
