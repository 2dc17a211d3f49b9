//! The symbols that an expression depends on, as spans of neighbouring bytes: each step of a checksum over n bytes has
//! one span, not n symbols.

use crate::expression::Symbol;

/// Spans of a set. One that would have more gets a single span for each source, and so some symbols too many: a query
/// then holds more constraints than it needs.
const MOST: usize = 64;

/// Bytes of a source, one behind the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Span {
    /// See [`Symbol::source`].
    pub source: u32,
    /// Offset of the first.
    pub first: u32,
    /// Offset of the last.
    pub last: u32,
}

impl Span {
    /// Of one symbol.
    pub fn of(symbol: Symbol) -> Span {
        Span {
            source: symbol.source,
            first: symbol.offset,
            last: symbol.offset,
        }
    }

    /// Ascending.
    pub fn symbols(self) -> impl Iterator<Item = Symbol> {
        let source = self.source;
        (self.first..=self.last).map(move |offset| Symbol { source, offset })
    }
}

/// The same symbols in as few spans as can be, ascending.
pub fn joined(spans: impl IntoIterator<Item = Span>) -> Vec<Span> {
    over_gaps(spans.into_iter().collect(), 0)
}

/// The spans of an expression whose operands have these.
pub(crate) fn union(a: &[Span], b: &[Span]) -> Vec<Span> {
    let exact = over_gaps([a, b].concat(), 0);
    if exact.len() > MOST {
        over_gaps(exact, u32::MAX)
    } else {
        exact
    }
}

/// Joins spans between which at most `gap` bytes lie.
fn over_gaps(mut spans: Vec<Span>, gap: u32) -> Vec<Span> {
    spans.sort_unstable();
    spans.dedup_by(|next, kept| {
        let touches = next.source == kept.source && next.first.saturating_sub(1) <= kept.last.saturating_add(gap);
        if touches {
            kept.last = kept.last.max(next.last);
        }
        touches
    });
    spans
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_set_that_grows_byte_by_byte_stays_small_and_loses_nothing() {
        for step in [1, 2] {
            let symbols = (0..1_000).map(|n| Symbol {
                source: 1,
                offset: n * step,
            });
            let grown = |set: Vec<Span>, symbol| union(&set, &[Span::of(symbol)]);
            let set = symbols.clone().fold(Vec::new(), grown);
            assert!(set.len() <= if step == 1 { 1 } else { MOST });
            let all: Vec<Symbol> = set.iter().flat_map(|span| span.symbols()).collect();
            assert!(symbols.into_iter().all(|symbol| all.binary_search(&symbol).is_ok()));
        }
    }
}
