//! Which sites every run enables.

use deadheat_model::SiteKind;

/// Kinds that happens-before or the scheduler's liveness needs.
pub fn synchronises(kind: SiteKind) -> bool {
    synchronises_with(
        kind,
        crate::detect::unseen::is_followed,
        crate::detect::clocks::plans_stale_reads,
    )
}

/// The same in a run that follows unseen code or not, and that has stale reads or not.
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
