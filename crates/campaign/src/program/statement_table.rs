//! The source statements of a program, each with the instrumentation sites that are its compiled copies.
//!
//! Reading and demangling the names of all sites takes many seconds for a large program. So sites are grouped by line and
//! column, and a group's names are read when it is first needed.

use crate::program::statement::{FunctionNames, Statement};
use deadheat_model::SiteId;
use deadheat_wire::sites::Site;
use std::sync::OnceLock;

/// A line and a column; both 0 if the line is unknown.
pub(super) type Position = (u32, u32);

/// A source statement with the ids of all its compiled copies (sites), in ascending order.
pub(super) type Copies = (Statement, Vec<SiteId>);

#[derive(Clone, Debug)]
struct SitesAtSourcePosition {
    position: Position,
    sites: Vec<SiteId>,
    statements: OnceLock<Vec<Copies>>,
}

impl SitesAtSourcePosition {
    fn read_statements_once(&self, site: impl Fn(SiteId) -> Option<Site>) -> &[Copies] {
        self.statements.get_or_init(|| {
            let mut names = FunctionNames::default();
            let named = |id: &SiteId| Some((Statement::of(&site(*id)?, &mut names), *id));
            let mut all: Vec<(Statement, SiteId)> = self.sites.iter().filter_map(named).collect();
            all.sort_unstable();
            let copies = |same: &[(Statement, SiteId)]| (same[0].0.clone(), same.iter().map(|(_, id)| *id).collect());
            all.chunk_by(|a, b| a.0 == b.0).map(copies).collect()
        })
    }
}

/// An index of a program's statements and their instrumentation sites by line and column, which reads names on first use.
#[derive(Clone, Debug, Default)]
pub(super) struct StatementTable(Vec<SitesAtSourcePosition>);

impl StatementTable {
    /// Builds the table from the source position and site id of each memory access.
    pub fn of(accesses: impl Iterator<Item = (Position, SiteId)>) -> StatementTable {
        let mut all: Vec<(Position, SiteId)> = accesses.collect();
        all.sort_unstable();
        let group = |same: &[(Position, SiteId)]| SitesAtSourcePosition {
            position: same[0].0,
            sites: same.iter().map(|(_, id)| *id).collect(),
            statements: OnceLock::new(),
        };
        StatementTable(all.chunk_by(|a, b| a.0 == b.0).map(group).collect())
    }

    /// The statements at a line and column, in ascending order, each with the ids of its compiled copies. `site` reads the names of one
    /// such copy.
    pub fn at(&self, position: Position, site: impl Fn(SiteId) -> Option<Site>) -> &[Copies] {
        let found = self.0.binary_search_by_key(&position, |group| group.position);
        found.map_or(&[], |at| self.0[at].read_statements_once(site))
    }

    /// Iterates over all statements of the program, each with the ids of its compiled copies. `site` reads the names of one such copy.
    pub fn all(&self, site: impl Fn(SiteId) -> Option<Site> + Copy) -> impl Iterator<Item = &Copies> {
        self.0.iter().flat_map(move |group| group.read_statements_once(site))
    }
}
