//! The wildcard patterns of GoogleTest and doctest: `?` is any byte, `*` any bytes, and neither can be escaped.

/// Builds a wildcard pattern that matches `name`, by replacing the `special` characters, which have a meaning in a filter, with wildcards.
/// The pattern may match other names too.
pub(super) fn pattern_matching_name(name: &str, special: &str) -> String {
    let replaced = |character| match character {
        // It stands for bytes that are not UTF-8.
        char::REPLACEMENT_CHARACTER => '*',
        _ if character == '*' || special.contains(character) => '?',
        _ => character,
    };
    name.chars().map(replaced).collect()
}

pub(super) fn has_no_wildcards(pattern: &str) -> bool {
    !pattern.contains(['*', '?'])
}

pub(super) fn matches(pattern: &str, name: &str) -> bool {
    let (pattern, name) = (pattern.as_bytes(), name.as_bytes());
    let (mut in_pattern, mut in_name) = (0, 0);
    // Where to go on if the latest star has to take one more byte.
    let mut retry = None;
    while in_name < name.len() {
        (in_pattern, in_name) = match (pattern.get(in_pattern), retry) {
            (Some(b'*'), _) => *retry.insert((in_pattern + 1, in_name)),
            (Some(&byte), _) if byte == b'?' || byte == name[in_name] => (in_pattern + 1, in_name + 1),
            (_, Some((after_star, taken))) => *retry.insert((after_star, taken + 1)),
            (_, None) => return false,
        };
    }
    pattern[in_pattern..].iter().all(|byte| *byte == b'*')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_its_name_and_similar_ones() {
        assert_eq!(pattern_matching_name("a:b*\u{fffd}c", ":"), "a?b?*c");
        assert!(matches("a?b", "a:b") && matches("a*b*", "aab") && matches("*", ""));
        assert!(!matches("a?b", "aéb") && !matches("a*b", "abc") && !matches("a?", "a"));
    }
}
