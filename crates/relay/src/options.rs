//! The options of a scan.

/// What is asked for.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Functions that any thread may call at any time; a name that ends in `*` stands for all that begin so.
    pub entries: Vec<String>,
    /// All threads run beside each other: creation, join and barriers are not looked at.
    pub always_parallel: bool,
    /// Drop what RELAY's filters drop.
    pub relay_filters: bool,
    /// Warnings about one object that are listed; none: two dozen, and one for any two functions.
    pub per_object: Option<usize>,
    /// Execute each function once and put what is seen in each context's terms, as in a large program.
    pub views: bool,
}
