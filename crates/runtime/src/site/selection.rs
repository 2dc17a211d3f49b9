//! Decides which kinds of site (patchable instrumentation point) every run enables.

use deadheat_model::SiteKind;

/// Whether this run enables the instrumentation of this kind of statement, because happens-before tracking or the scheduler's liveness
/// needs it.
pub fn synchronises(kind: SiteKind) -> bool {
    is_needed_for_synchronisation(
        kind,
        crate::detect::unseen::is_followed,
        crate::detect::clocks::plans_stale_reads,
    )
}

/// Whether a run enables the instrumentation of this kind of statement for synchronisation, like `synchronises`. Here the caller says
/// whether the run tracks uninstrumented code and whether it has stale reads.
pub fn is_needed_for_synchronisation(
    kind: SiteKind,
    follows_unseen: impl Fn() -> bool,
    is_weak: impl Fn() -> bool,
) -> bool {
    kind.is_atomic()
        || matches!(
            kind,
            SiteKind::Fence | SiteKind::BackEdge | SiteKind::CompareExchangeResult
        )
        || kind == SiteKind::UnseenCode && follows_unseen()
        || matches!(
            kind,
            SiteKind::LoadResult | SiteKind::WeakExchange | SiteKind::ExpectedValue
        ) && is_weak()
}
