//! `DEADHEAT_OPTIONS`: defaults in the form and by the names of `TSAN_OPTIONS`, so that one can be given as the other.
//! Names that mean nothing here are passed over.

/// The value of `name=value`; of several, the last. Blanks, colons and commas part them, unless they stand in quotes.
pub fn value(name: &str) -> Option<String> {
    find(&std::env::var("DEADHEAT_OPTIONS").ok()?, name).map(str::to_owned)
}

fn find<'a>(options: &'a str, name: &str) -> Option<&'a str> {
    const QUOTES: [char; 2] = ['"', '\''];
    let mut quoted = false;
    let words = options.split(|c: char| {
        quoted ^= QUOTES.contains(&c);
        !quoted && (c.is_whitespace() || matches!(c, ':' | ','))
    });
    let values: Vec<&str> = words
        .filter_map(|word| word.strip_prefix(name)?.strip_prefix('='))
        .collect();
    Some(values.last()?.trim_matches(QUOTES))
}

#[cfg(test)]
mod tests {
    #[test]
    fn options_are_read_as_thread_sanitizer_reads_them() {
        let of = |name| super::find("exitcode=1:suppressions='a b:c' history_size=7,exitcode=66", name);
        assert_eq!(
            [of("exitcode"), of("suppressions"), of("exit")],
            [Some("66"), Some("a b:c"), None]
        );
    }
}
