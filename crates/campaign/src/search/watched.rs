//! Selects the statements at which threads may be switched in runs without race detection.

use deadheat_model::SiteId;
use deadheat_wire::plan::Targets;

/// The maximum number of statements of race candidates that are made scheduling points.
const MAX_SCHEDULING_POINT_STATEMENTS: usize = 256;

/// Selects the statements of the first candidates, up to `MAX_SCHEDULING_POINT_STATEMENTS`, and all atomic operations as scheduling points.
pub fn candidate_scheduling_points<'a>(candidates: impl IntoIterator<Item = &'a Targets>) -> Targets {
    let mut sites: Vec<SiteId> = Vec::new();
    for targets in candidates {
        if sites.len() + targets.first.len() + targets.second.len() > MAX_SCHEDULING_POINT_STATEMENTS {
            break;
        }
        sites.extend(targets.first.iter().chain(&targets.second));
    }
    scheduling_points_at_sites(sites)
}

/// Selects these statements and all atomic operations as scheduling points.
pub fn scheduling_points_at_sites(mut sites: Vec<SiteId>) -> Targets {
    sites.sort_unstable();
    sites.dedup();
    Targets {
        first: sites.clone(),
        second: sites,
        atomics: true,
        ..Targets::default()
    }
}
