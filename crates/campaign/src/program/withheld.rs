//! Decides which values of environment variables may be stored, and what replaces the others.
//!
//! A value is kept if it is read by name, or if it was set for the test. Any other is *withheld*: only its name and its length are stored,
//! because they decide the addresses on the stack, and the work and allocations of code that walks or copies `environ`. Finding out by
//! trial which values a replay needs would store whatever a program hashes or prints while it walks `environ`. A stored input holds NUL
//! bytes in place of a withheld value, which no real value can contain.
//!
//! A later command takes a withheld value from its own environment. A placeholder stands for the value only in a replay, because a new
//! search must not judge a program by an input that the user never gave.

use deadheat_confirm::run::variables::VariableNames;
use std::collections::HashMap;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};

/// A stored environment: the name and value of each variable, as bytes.
pub type StoredEnvironment = [(Vec<u8>, Vec<u8>)];

/// The variables that the loader, the C library or deadheat read by name without a call of `getenv` that a run could record.
/// The names are whole, since a prefix such as `LD_` or `LANG` also begins the names of the keys of web services.
const IMPLICITLY_READ_VARIABLES: &str = "\
    HOME PATH PWD TMPDIR TSAN_OPTIONS \
    GLIBC_TUNABLES LD_AUDIT LD_BIND_NOT LD_BIND_NOW LD_DYNAMIC_WEAK LD_HWCAP_MASK LD_LIBRARY_PATH LD_ORIGIN_PATH \
    LD_PREFER_MAP_32BIT_EXEC LD_PRELOAD \
    MALLOC_ARENA_MAX MALLOC_ARENA_TEST MALLOC_CHECK_ MALLOC_CONF MALLOC_MMAP_MAX_ MALLOC_MMAP_THRESHOLD_ MALLOC_PERTURB_ \
    MALLOC_TOP_PAD_ MALLOC_TRIM_THRESHOLD_ \
    LANG LANGUAGE LC_ADDRESS LC_ALL LC_COLLATE LC_CTYPE LC_IDENTIFICATION LC_MEASUREMENT LC_MESSAGES LC_MONETARY LC_NAME \
    LC_NUMERIC LC_PAPER LC_TELEPHONE LC_TIME \
    DATEMSK GCONV_PATH HOSTALIASES LOCALDOMAIN LOCPATH NLSPATH POSIXLY_CORRECT RES_OPTIONS TZ TZDIR";
/// The minimum length of a value that is kept out of the store as a possible secret and is also searched for inside other values. A shorter
/// one may occur there by coincidence.
const MIN_SECRET_BYTES: usize = 8;
/// The byte that fills the placeholder for an environment variable's value that was not stored and is not known.
const PLACEHOLDER_BYTE: u8 = b'x';

/// Whether a stored value of an environment variable is the NUL bytes that stand for a value which was kept out of the store.
pub fn is_withheld(value: &[u8]) -> bool {
    value.first() == Some(&0)
}

/// Overwrites with NUL bytes, so that they are not stored, the values of the environment variables that no run has read by name, unless
/// they were set for the test.
///
/// A variable counts as set for the test if deadheat's own environment, `inherited`, lacks it or has another value. Such a value is still
/// withheld if it contains a withheld one, unless that is a part of `public`, the paths that are stored anyway.
pub fn redact_unread_values(
    environment: &mut StoredEnvironment,
    asked: &VariableNames,
    inherited: &HashMap<OsString, OsString>,
    public: &[&[u8]],
) {
    let is_read = |name: &[u8]| {
        asked.contains(name)
            || IMPLICITLY_READ_VARIABLES
                .split(' ')
                .any(|known| known.as_bytes() == name)
    };
    let may_be_secret = |(name, value): &(&[u8], &[u8])| {
        value.len() >= MIN_SECRET_BYTES
            && !value.starts_with(b"/")
            && !is_read(name)
            && !public.iter().any(|path| contains_subslice(path, value))
    };
    let all = inherited
        .iter()
        .map(|(name, value)| (name.as_bytes(), value.as_bytes()));
    let secrets = Vec::from_iter(all.filter(may_be_secret).map(|(_, value)| value));
    // Deadheat's own variables hold the rules of the test's harness, which are a part of the input's hash.
    let unread = environment
        .iter_mut()
        .filter(|(name, _)| !is_read(name) && !name.starts_with(b"DEADHEAT_"));
    for (name, value) in unread {
        let is_inherited = inherited
            .get(OsStr::from_bytes(name))
            .is_some_and(|own| own.as_bytes() == value);
        if is_inherited || secrets.iter().any(|secret| contains_subslice(value, secret)) {
            value.fill(0);
        }
    }
}

fn contains_subslice(text: &[u8], part: &[u8]) -> bool {
    text.windows(part.len()).any(|window| window == part)
}

/// The value of an environment variable in deadheat's own process.
pub fn current(name: &[u8]) -> Option<OsString> {
    std::env::var_os(OsStr::from_bytes(name))
}

/// A placeholder of this length for an environment variable's value that was not stored and is not known.
pub fn filler(length: usize) -> OsString {
    OsString::from_vec(vec![PLACEHOLDER_BYTE; length])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The names of the variables whose values are kept.
    fn kept(own: &[(&str, &str)], inherited: &[(&str, &str)], asked: &[&str]) -> Vec<String> {
        let all = inherited.iter().chain(own);
        let mut environment = Vec::from_iter(all.map(|(name, value)| (Vec::from(*name), Vec::from(*value))));
        let inherited = inherited.iter().map(|(name, value)| (name.into(), value.into()));
        let asked = asked.iter().map(|name| Vec::from(*name)).collect();
        redact_unread_values(&mut environment, &asked, &inherited.collect(), &[b"/src/my-project"]);
        environment.retain(|(_, value)| !is_withheld(value));
        Vec::from_iter(
            environment
                .into_iter()
                .map(|(name, _)| String::from_utf8(name).unwrap()),
        )
    }

    #[test]
    fn an_inherited_value_is_kept_only_if_it_is_read_by_name() {
        let inherited = ["MODE", "TOKEN", "LANG", "LANGCHAIN_API_KEY", "LD_SDK_KEY"].map(|name| (name, "1"));
        assert_eq!(kept(&[], &inherited, &["MODE"]), ["MODE", "LANG"]);
    }

    #[test]
    fn a_setting_of_the_test_is_kept_unless_it_copies_a_withheld_value() {
        let inherited = [("PASSWORD", "made-up-4711"), ("PROJECT", "my-project")];
        let own = [("URL", "db://me:made-up-4711@host"), ("DATA", "/src/my-project/data")];
        assert_eq!(kept(&own, &inherited, &[]), ["DATA"]);
    }
}
