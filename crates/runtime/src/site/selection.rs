//! Which sites every run enables.

use deadheat_model::SiteKind;

/// Whether this run enables sites of this kind because happens-before tracking or the scheduler's liveness needs them.
pub fn synchronises(kind: SiteKind) -> bool {
    synchronises_with(
        kind,
        crate::detect::unseen::is_followed,
        crate::detect::clocks::plans_stale_reads,
    )
}

/// Like `synchronises`, but the caller says whether the run tracks uninstrumented code and whether it has stale reads.
pub fn synchronises_with(kind: SiteKind, follows_unseen: impl Fn() -> bool, is_weak: impl Fn() -> bool) -> bool {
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
