//! The hash that the compiler driver records for the parts of a linked file that deadheat's compiler pass has not hashed.
//!
//! The driver links a block of zeros into each file (section [`SECTION`], not loaded) and fills it after the link.

pub use deadheat_wire::usage::GLOBAL_HASHES_SECTION;

/// The name of the ELF section that holds the link digest: the hash of the link options and of the inputs that deadheat did not compile.
pub const SECTION: &str = ".dh.inputs";
/// The size in bytes of an encoded `LinkDigest`: one byte for its `UntrackedAccess` (what the code may read without a record), then the hash.
pub const SIZE: usize = 33;

/// The variables through which code can read the whole environment.
const ENVIRON_SYMBOLS: [&str; 3] = ["environ", "__environ", "_environ"];
/// Functions of the C library that use paths which the runtime does not record. The runtime cannot intercept those at the start of the
/// list, because programs have variables and functions of their own with such names.
const UNTRACKED_PATH_FUNCTIONS: [&str; 29] = [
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
pub enum UntrackedAccess {
    /// The runtime records everything that the code uses.
    #[default]
    Recorded = 1,
    /// The code may read any environment variable without a record.
    Environment,
    /// The code may use any file without a record.
    Unknown,
}

impl UntrackedAccess {
    /// The symbols through which code can use variables or files without a record, each with the kind of use that it allows.
    pub(super) fn symbols_with_untracked_access() -> impl Iterator<Item = (&'static str, UntrackedAccess)> {
        let environment = ENVIRON_SYMBOLS
            .into_iter()
            .map(|name| (name, UntrackedAccess::Environment));
        environment.chain(
            UNTRACKED_PATH_FUNCTIONS
                .into_iter()
                .map(|name| (name, UntrackedAccess::Unknown)),
        )
    }

    /// The unrecorded use of variables or files that code can make by referring to this symbol.
    pub fn from_imported_symbol(symbol: &[u8]) -> UntrackedAccess {
        let found = UntrackedAccess::symbols_with_untracked_access().find(|(name, _)| name.as_bytes() == symbol);
        found.map_or(UntrackedAccess::Recorded, |(_, reach)| reach)
    }
}

/// A summary of a link's options and of those of its inputs that deadheat's compiler pass has not hashed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkDigest {
    /// The hash of the link options and of the inputs that the compiler pass has not hashed.
    pub hash: [u8; 32],
    /// The variables or files that the code in those link inputs may use without the runtime recording it.
    pub reach: UntrackedAccess,
}

impl LinkDigest {
    /// Encodes the digest as one block of the link digest section.
    pub fn encode(&self) -> Vec<u8> {
        [&[self.reach as u8][..], &self.hash].concat()
    }

    /// Decodes the digest from the contents of its ELF section. Returns `None` unless the last link filled all blocks of the section with
    /// the same digest.
    pub(super) fn decode(section: &[u8]) -> Option<LinkDigest> {
        let first = section.get(..SIZE)?;
        let all = [
            UntrackedAccess::Recorded,
            UntrackedAccess::Environment,
            UntrackedAccess::Unknown,
        ];
        let reach = all.into_iter().find(|reach| *reach as u8 == first[0])?;
        let hash = first[1..].try_into().ok()?;
        let is_uniform = section.chunks(SIZE).all(|block| block == first);
        is_uniform.then_some(LinkDigest { hash, reach })
    }
}
