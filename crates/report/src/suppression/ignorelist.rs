//! Turns Clang's sanitizer special case list (`-fsanitize-ignorelist`) into rules that suppress races with an access in the listed code.
//!
//! Clang matches `fun:` patterns against mangled names, but reports have demangled ones, so mangled patterns are translated. Of the glob
//! syntax only `*` is supported; a pattern that uses other glob syntax matches nothing.

use super::{MAX_RULES, Rule, Type, names, template};
use crate::symbol::demangle;

pub(super) fn rules(text: &str) -> Vec<Rule> {
    let (mut rules, mut is_for_threads) = (Vec::new(), true);
    for line in text.lines().map(str::trim) {
        if let Some(section) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            let mut sanitizers = section.split(['|', ',', '{', '}', '(', ')']);
            is_for_threads = sanitizers.any(|name| template::matches(&format!("^{name}$"), "thread"));
            continue;
        }
        let (entry, category) = line.split_once('=').unwrap_or((line, ""));
        let (of, pattern) = match entry.split_once(':') {
            Some(("fun", pattern)) => (Type::IgnoredFunction, demangle_function_pattern(pattern)),
            Some(("src" | "mainfile", pattern)) => (Type::IgnoredSource, pattern.replace("\\.", ".")),
            _ => continue,
        };
        if is_for_threads && matches!(category, "" | "sanitize") && rules.len() < MAX_RULES {
            rules.push(Rule {
                of,
                template: format!("^{pattern}$"),
                text: line.into(),
                line: 0,
                is_exception: category == "sanitize",
            });
        }
    }
    rules
}

/// Translates a pattern for mangled names into one for demangled names: `_ZN5cache5Table*` becomes `*cache::Table::*`.
fn demangle_function_pattern(pattern: &str) -> String {
    if !pattern.contains('*') {
        return names::normalised(&demangle(pattern));
    }
    let body = pattern.trim_matches('*');
    let mut rest = body.trim_start_matches("_Z").trim_start_matches(['N', 'K', 'L']);
    let mut parts = Vec::new();
    while let Some((identifier, tail)) = split_length_prefixed_name(rest) {
        parts.push(identifier);
        rest = tail;
    }
    match (&parts[..], body.starts_with("_ZN") && rest.is_empty()) {
        ([], _) => pattern.into(),
        (_, true) => format!("*{}::*", parts.join("::")),
        (_, false) if body.starts_with("_Z") => format!("*{}", parts.join("::")),
        (_, false) => format!("*{}*", parts.join("::")),
    }
}

fn split_length_prefixed_name(text: &str) -> Option<(&str, &str)> {
    let (digits, rest) = text.split_at(text.find(|c: char| !c.is_ascii_digit())?);
    rest.split_at_checked(digits.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_entries_for_thread_sanitizer_count() {
        let list = "fun:a\nglobal:g\nsrc:b.c=init\n[address]\nfun:c\n[address|thread]\nsrc:lib/*\nfun:d=sanitize\n";
        let rules: Vec<_> = rules(list).into_iter().map(|r| (r.template, r.is_exception)).collect();
        assert_eq!(
            rules,
            [("^a$".into(), false), ("^lib/*$".into(), false), ("^d$".into(), true)]
        );
    }

    #[test]
    fn mangled_patterns_are_translated() {
        for (pattern, expected) in [
            ("*bump*", "*bump*"),
            ("_Z4bumpPi", "bump(int*)"),
            ("_Z4bump*", "*bump"),
            ("_ZN5cache5Table*", "*cache::Table::*"),
            ("*5Table3get*", "*Table::get*"),
        ] {
            assert_eq!(demangle_function_pattern(pattern), expected);
        }
    }
}
