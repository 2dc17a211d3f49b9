//! The statements that are scheduling points in runs without detection.

use deadheat_model::SiteId;
use deadheat_wire::plan::Targets;

/// The maximum number of statements of race candidates that are made scheduling points.
const MAX_STATEMENTS: usize = 256;

/// Selects the statements of the first candidates, up to `MAX_STATEMENTS`, and all atomic operations as scheduling points.
pub fn watched<'a>(candidates: impl IntoIterator<Item = &'a Targets>) -> Targets {
    let mut sites: Vec<SiteId> = Vec::new();
    for targets in candidates {
        if sites.len() + targets.first.len() + targets.second.len() > MAX_STATEMENTS {
            break;
        }
        sites.extend(targets.first.iter().chain(&targets.second));
    }
    all_of(sites)
}

/// Selects these statements and all atomic operations as scheduling points.
pub fn all_of(mut sites: Vec<SiteId>) -> Targets {
    sites.sort_unstable();
    sites.dedup();
    Targets {
        first: sites.clone(),
        second: sites,
        atomics: true,
        ..Targets::default()
    }
}
