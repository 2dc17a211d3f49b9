//! Converts a build's command line, which may be written for gcc, to one that clang accepts.

use std::path::Path;

/// Wrapper programs that may precede the compiler on a command line.
const COMPILER_LAUNCHERS: [&str; 7] = ["ccache", "sccache", "distcc", "icecc", "buildcache", "gomacc", "env"];
/// The maximum nesting depth of response files (`@file` arguments).
const MAX_RESPONSE_FILE_DEPTH: usize = 16;

/// The compiler and its arguments, without launchers and variable assignments. `distcc -c x.c` names no compiler.
pub(crate) fn without_launchers(mut words: &[String]) -> (&str, &[String]) {
    while let Some((first, rest)) = words.split_first().filter(|(first, _)| !first.starts_with('-')) {
        let name = first.rsplit('/').next().unwrap_or(first);
        let is_assignment = first
            .split_once('=')
            .is_some_and(|(variable, _)| !variable.contains('/'));
        if !COMPILER_LAUNCHERS.contains(&name) && !is_assignment {
            return (first, rest);
        }
        words = rest;
    }
    ("cc", words)
}

/// Replaces each `@file` by its words, so that they are part of the cache's key. An unreadable one is left to clang.
pub(crate) fn expand_response_files(arguments: &[String], directory: &Path) -> Vec<String> {
    fn append_expanded_arguments(arguments: &[String], directory: &Path, depth: usize, words: &mut Vec<String>) {
        for argument in arguments {
            let file = argument.strip_prefix('@').map(|name| directory.join(name));
            let file = file.filter(|file| depth < MAX_RESPONSE_FILE_DEPTH && file.is_file());
            match file.and_then(|file| std::fs::read_to_string(file).ok()) {
                Some(text) => {
                    let inner = crate::compile_database::words(&text.replace('\r', " "));
                    // A file that names itself would double at each level.
                    let depth = if inner.contains(argument) {
                        MAX_RESPONSE_FILE_DEPTH
                    } else {
                        depth + 1
                    };
                    append_expanded_arguments(&inner, directory, depth, words);
                }
                None => words.push(argument.clone()),
            }
        }
    }
    let mut words = Vec::new();
    append_expanded_arguments(arguments, directory, 0, &mut words);
    words
}

/// Removes the options that clang's errors name as unknown or unsupported. Returns whether there were any.
pub(crate) fn drop_refused(arguments: &mut Vec<String>, errors: &str) -> bool {
    let is_about_option = |line: &&str| {
        let kinds = [
            "error: unknown ",
            "error: unsupported ",
            "error: invalid ",
            "error: option ",
        ];
        let has_line_number = line.split(':').nth(1).is_some_and(|part| part.parse::<u32>().is_ok());
        kinds.iter().any(|kind| line.contains(kind)) && !has_line_number
    };
    let complaints = errors.lines().filter(is_about_option);
    let complaints = complaints.map(|line| line.split("; did you mean").next().unwrap_or(line));
    let named: Vec<&str> = complaints
        .flat_map(|line| line.split('\'').skip(1).step_by(2))
        .collect();
    let is_refused = |argument: &String| {
        let (option, value) = argument.split_at(argument.find('=').map_or(argument.len(), |at| at + 1));
        let is_cpu = matches!(option, "-march=" | "-mtune=" | "-mcpu=") && named.contains(&value);
        argument.starts_with('-') && (named.contains(&argument.as_str()) || named.contains(&option) || is_cpu)
    };
    let before = arguments.len();
    arguments.retain(|argument| !is_refused(argument));
    arguments.len() < before
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split(' ').map(String::from).collect()
    }

    #[test]
    fn the_compiler_is_found_behind_launchers() {
        for (line, compiler) in [
            ("g++ -c a.c", "g++"),
            ("/usr/bin/ccache g++ -c a.c", "g++"),
            ("env CCACHE_DIR=/c ccache distcc g++ -c a.c", "g++"),
            ("/opt/a=b/gcc -c a.c", "/opt/a=b/gcc"),
            ("distcc -c a.c", "cc"),
        ] {
            assert_eq!(without_launchers(&words(line)), (compiler, &words("-c a.c")[..]));
        }
    }

    #[test]
    fn only_refused_options_are_dropped() {
        let errors = "clang: error: unknown argument '-fno-pic2'; did you mean '-fno-pic'?\n\
            clang: error: unsupported argument 'bounds-strict' to option '-fsanitize='\n\
            a.c:1:1: error: unknown type name '-O2'";
        let mut arguments = words("-fno-pic2 -fno-pic -fsanitize=bounds-strict -O2 a.c");
        assert!(drop_refused(&mut arguments, errors));
        assert_eq!(arguments, words("-fno-pic -O2 a.c"));
        assert!(!drop_refused(&mut arguments, errors));
    }
}
