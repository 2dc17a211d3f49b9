//! Finds the part of a set that a run depends on, by running it without the rest.
//!
//! This is the complement step of delta debugging (Zeller and Hildebrandt, TSE 2002): drop ever smaller chunks while the
//! test passes. It takes about 2k log n tests if k of n items are needed.

/// Returns a subset of `items` that `passes` accepts, given that it accepts the whole set. No single item can be dropped from the subset,
/// unless the limit of `tests_left` tests was reached first.
pub fn minimal_passing_subset<T: Clone>(
    mut items: Vec<T>,
    mut tests_left: usize,
    mut passes: impl FnMut(&[T]) -> bool,
) -> Vec<T> {
    let mut size = items.len();
    while size > 0 {
        let mut start = 0;
        while start < items.len() && tests_left > 0 {
            tests_left -= 1;
            let end = items.len().min(start + size);
            let rest = [&items[..start], &items[end..]].concat();
            match passes(&rest) {
                true => items = rest,
                false => start = end,
            }
        }
        size = if size == 1 { 0 } else { size.div_ceil(2) };
    }
    items
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_the_needed_items_remain() {
        for wanted in [&[][..], &[0], &[99], &[3, 4, 50]] {
            let passes = |items: &[u32]| wanted.iter().all(|item| items.contains(item));
            assert_eq!(minimal_passing_subset((0..100).collect(), 50, passes), wanted);
        }
    }
}
