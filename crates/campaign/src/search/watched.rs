//! The statements that are scheduling points in runs without detection.

use deadheat_model::SiteId;
use deadheat_wire::plan::Targets;

/// The most statements of candidates that are watched.
const MAX_STATEMENTS: usize = 256;

/// The statements of the first candidates, up to the limit.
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

/// These statements and all atomic operations.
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
