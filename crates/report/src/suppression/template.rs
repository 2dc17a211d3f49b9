//! Matches the patterns ("templates") of sanitizer suppressions, with an index that finds the few that can match a name.
//!
//! A template is found anywhere in a name unless `^` ties it to the start or `$` to the end; `*` stands for any characters
//! (`TemplateMatch` in `sanitizer_common.cpp`).

use std::collections::{BTreeSet, HashMap};

/// A template is indexed by at most this many bytes of its longest literal part.
const MAX_INDEX_KEY_BYTES: usize = 32;

/// Indexes each template by a substring that any match must contain. A lookup is linear in the name, however many templates exist.
#[derive(Debug, Default)]
pub(super) struct Index {
    by_text: HashMap<Box<[u8]>, Vec<usize>>,
    lengths: BTreeSet<usize>,
}

impl Index {
    pub fn insert(&mut self, template: &str, number: usize) {
        let body = template.strip_prefix('^').unwrap_or(template);
        let parts = body.split('$').next().unwrap_or_default().split('*');
        let longest = parts.max_by_key(|part| part.len()).unwrap_or_default().as_bytes();
        // Generated names share their namespaces and differ at the end.
        let text = &longest[longest.len().saturating_sub(MAX_INDEX_KEY_BYTES)..];
        self.lengths.insert(text.len());
        self.by_text.entry(text.into()).or_default().push(number);
    }

    /// The numbers of all templates that match the name, and of some that do not.
    pub fn candidates(&self, name: &str) -> BTreeSet<usize> {
        let lengths = self.lengths.iter().filter(|length| **length > 0);
        let pieces = lengths
            .flat_map(|length| name.as_bytes().windows(*length))
            .chain([&[][..]]);
        pieces
            .filter_map(|piece| self.by_text.get(piece))
            .flatten()
            .copied()
            .collect()
    }
}

/// Whether a template matches every finding although it does not say so with a plain `*`.
pub(super) fn matches_all_by_accident(template: &str) -> bool {
    let body = template.strip_prefix('^').unwrap_or(template);
    // Nothing after a `$` is compared, as in `*$_0`, which is meant for a lambda.
    let (compared, ignored) = body.split_once('$').unwrap_or((body, ""));
    match compared.trim_matches('*') {
        "" => body.is_empty() || !compared.is_empty() && !ignored.is_empty(),
        // Every module's path starts with it. It is what remains of `${DIRECTORY}/*` if the variable is not set.
        "/" => !body.ends_with("/$"),
        _ => false,
    }
}

/// Whether a template matches a name.
pub(super) fn matches(template: &str, name: &str) -> bool {
    if name.is_empty() {
        return false;
    }
    let (mut tied, template) = match template.strip_prefix('^') {
        Some(rest) => (true, rest),
        None => (false, template),
    };
    let (mut rest, mut left) = (template, name);
    let mut any = false;
    while let Some(first) = rest.chars().next() {
        match first {
            '*' => {
                (tied, any) = (false, true);
                rest = &rest[1..];
                continue;
            }
            '$' => return left.is_empty() || any,
            _ if left.is_empty() => return false,
            _ => {}
        }
        let end = rest.find(['*', '$']).unwrap_or(rest.len());
        let (part, behind) = rest.split_at(end);
        // What is tied to the end is looked for from there, or `b$` would not match `b.b`.
        let at = match behind.starts_with('$') && !tied {
            true => left.rfind(part),
            false => left.find(part),
        };
        match at {
            Some(at) if at == 0 || !tied => left = &left[at + part.len()..],
            _ => return false,
        }
        (tied, any) = (false, false);
        rest = behind;
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn templates_match_as_the_sanitizers_do() {
        for (template, name, expected) in [
            ("work", "do_work(int)", true),
            ("^work", "do_work", false),
            ("^do_*k$", "do_work", true),
            ("do_*x$", "do_work", false),
            ("work$", "do_work", true),
            ("work$", "worker", false),
            ("do_*", "do_work", true),
            ("*", "anything", true),
            ("", "anything", true),
            ("work", "", false),
            ("lib*.so", "/usr/lib/libfoo.so.1", true),
            ("^lib", "/usr/lib/libfoo.so", false),
            ("b$", "b.b", true),
            ("^$", "x", false),
            ("a*b*c", "a1b2c3", true),
            ("a*c*b", "a1b2c3", false),
            ("größe", "die_größe_x", true),
        ] {
            assert_eq!(matches(template, name), expected, "{template} on {name}");
            let mut index = Index::default();
            index.insert(template, 7);
            assert!(
                !expected || index.candidates(name).contains(&7),
                "{template} is not looked up"
            );
        }
    }

    #[test]
    fn a_lookup_returns_few_of_many_templates() {
        let mut index = Index::default();
        (0..10_000).for_each(|number| index.insert(&format!("^legacy::function_{number}(*)$"), number));
        assert_eq!(index.candidates("legacy::function_4711(int)"), [4711].into());
    }
}
