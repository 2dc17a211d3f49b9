//! What the compiler driver records about the parts of a linked file that the pass has not described.
//!
//! The driver links a block of zeros into each file (section [`SECTION`], not loaded) and fills it after the link.

pub use deadheat_wire::usage::GLOBALS;

/// Name of the section.
pub const SECTION: &str = ".dh.inputs";
/// Bytes of a block: the reach, then the hash.
pub const SIZE: usize = 33;

/// The variables through which code can read the whole environment.
const ENVIRONMENT: [&str; 3] = ["environ", "__environ", "_environ"];
/// Functions of the C library that use paths which the runtime does not record. It cannot intercept the first of them,
/// because programs have variables and functions of their own with such names.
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

/// What some code may use without the runtime recording it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reach {
    /// Nothing.
    #[default]
    Recorded = 1,
    /// Any environment variable.
    Environment,
    /// Any file.
    Unknown,
}

impl Reach {
    /// The symbols that extend the reach of code that refers to them.
    pub(super) fn imports() -> impl Iterator<Item = (&'static str, Reach)> {
        let environment = ENVIRONMENT.into_iter().map(|name| (name, Reach::Environment));
        environment.chain(UNRECORDED.into_iter().map(|name| (name, Reach::Unknown)))
    }

    /// The reach of code that refers to this symbol.
    pub fn of_import(symbol: &[u8]) -> Reach {
        let found = Reach::imports().find(|(name, _)| name.as_bytes() == symbol);
        found.map_or(Reach::Recorded, |(_, reach)| reach)
    }
}

/// The options of a link, and its inputs that the pass has not described.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkDigest {
    /// Their hash.
    pub hash: [u8; 32],
    /// The reach of their code.
    pub reach: Reach,
}

impl LinkDigest {
    /// A filled block.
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
