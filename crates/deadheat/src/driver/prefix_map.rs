//! `-ffile-prefix-map`: keeping the checkout's path out of what deadheat adds to a build.
//!
//! clang maps the paths in debug information and macros itself. That leaves the module's source name, which the pass
//! stores, and the link record. The pass gets the mapped names from the driver and marks the object, so that a link
//! without the option knows of it too. The record of such a link holds relative paths.

use std::ffi::OsString;
use std::fs::File;
use std::path::{Component, Path, PathBuf};

use deadheat_campaign::linked_files::{MAPPED_NAMES_VARIABLE, MAPPED_SECTION};
use object::{Object, ReadCache};

use super::command_line::{CommandLine, Content};
use super::link_record::{InputKind, LinkRecord};

const PREFIX_MAP_OPTIONS: [&str; 2] = ["-ffile-prefix-map=", "-fdebug-prefix-map="];
/// The limit, in bytes, on the variable that gives the pass the mapped names. The kernel refuses an environment variable of 128 KiB or
/// more.
const MAX_ENV_VARIABLE_BYTES: usize = 100_000;

/// The `OLD=NEW` value for `-ffile-prefix-map` that makes reports name the original sources when the compiler runs in a private build
/// (deadheat's copy of the project). `None` outside such a build.
pub fn of_private_build() -> Option<String> {
    let root = std::env::var(super::private_build::step::COPY_ROOT_ENV_VAR).ok()?;
    // The option has no way to escape its separator.
    (!root.contains('=')).then(|| format!("{root}/=/"))
}

/// Splits a `-ffile-prefix-map=OLD=NEW` or `-fdebug-prefix-map=OLD=NEW` option into its old and new prefix.
fn parse_prefix_map_option(option: &str) -> Option<(&str, &str)> {
    PREFIX_MAP_OPTIONS
        .iter()
        .find_map(|name| option.strip_prefix(name)?.split_once('='))
}

/// The environment variable that gives the pass each source's mapped name; none if the command maps nothing.
pub fn for_pass(line: &CommandLine) -> Option<(&'static str, OsString)> {
    let mappings: Vec<_> = line.options().filter_map(parse_prefix_map_option).collect();
    let mut names = String::new();
    let sources = line.inputs.iter().filter(|input| input.content == Content::Source);
    for name in sources.filter_map(|input| input.path.to_str()) {
        let mapped = |(old, new): &(&str, &str)| Some(format!("{new}{}", name.strip_prefix(old)?));
        if let Some(mapped) = mappings.iter().rev().find_map(mapped)
            && names.len() < MAX_ENV_VARIABLE_BYTES
        {
            names += &format!("{name}\t{mapped}\n");
        }
    }
    (!mappings.is_empty()).then(|| (MAPPED_NAMES_VARIABLE, names.into()))
}

/// Removes the checkout's path from a link record (the stored arguments and inputs of a link), if the link or its first instrumented object
/// uses a prefix map.
pub fn make_relative(record: &mut LinkRecord) {
    let (options, arguments): (Vec<_>, Vec<_>) = record
        .arguments
        .iter()
        .cloned()
        .partition(|a| parse_prefix_map_option(a).is_some());
    let mut objects = record
        .inputs
        .iter()
        .filter(|i| i.kind == InputKind::Object && i.watched > 0);
    if options.is_empty()
        && !objects
            .next()
            .is_some_and(|object| was_compiled_with_prefix_map(&object.path))
    {
        return;
    }
    let directory = PathBuf::from(&record.directory);
    let mut roots = vec![(record.directory.clone(), ".".to_owned())];
    for (old, new) in options
        .iter()
        .rev()
        .filter_map(|option| parse_prefix_map_option(option))
    {
        let old = old.trim_end_matches('/');
        // A path that leads up from the working directory still works when the symbolic build is linked.
        let new = match directory.starts_with(old) {
            true => relative_path_between(&directory, Path::new(old)),
            false => new.to_owned(),
        };
        roots.push((old.to_owned(), new));
    }
    roots.retain(|(old, _)| old.len() > 1 && old.starts_with('/'));
    let replace = |word: &str| {
        let replaced = roots.iter().find_map(|(old, new)| replace_path_prefix(word, old, new));
        replaced.unwrap_or_else(|| word.to_owned())
    };

    // An absolute run path is in the program anyway, and the symbolic build needs it unchanged.
    let is_run_path = |word: &String| word.contains("rpath") && !word.contains("ORIGIN");
    let argument = |n: usize| match arguments[n.saturating_sub(2)..=n].iter().any(is_run_path) {
        true => arguments[n].clone(),
        false => replace(&arguments[n]),
    };
    record.arguments = (0..arguments.len()).map(argument).collect();
    for input in &mut record.inputs {
        let names = input.unwatched_names.iter_mut().chain([&mut input.path]);
        names.for_each(|name| *name = replace(name));
    }
    let output = directory.join(&record.output);
    let beside = output.parent().and_then(|parent| parent.canonicalize().ok());
    record.directory = relative_path_between(beside.as_ref().unwrap_or(&directory), &directory);
    record.output = replace(&record.output);
}

/// Strips the directory from the absolute name of a file that the linker read, if the link record (the stored description of the link)
/// holds only relative paths.
pub fn as_recorded(name: String, record: &LinkRecord) -> String {
    match name.rsplit_once('/') {
        Some((_, file)) if name.starts_with('/') && Path::new(&record.directory).is_relative() => file.to_owned(),
        _ => name,
    }
}

/// Replaces the directory `old` by `new` in a command-line argument. Returns `None` unless `old` is a whole path in that argument or the
/// start of one.
fn replace_path_prefix(word: &str, old: &str, new: &str) -> Option<String> {
    let (before, after) = word.split_once(old)?;
    let is_whole = !before.contains('/') && (after.is_empty() || after.starts_with(['/', '=', ',', '"']));
    is_whole.then(|| format!("{before}{new}{after}"))
}

fn was_compiled_with_prefix_map(object: &str) -> bool {
    File::open(object).is_ok_and(|file| {
        let data = ReadCache::new(file);
        object::File::parse(&data).is_ok_and(|object| object.section_by_name(MAPPED_SECTION).is_some())
    })
}

/// The relative path from one absolute directory to another.
fn relative_path_between(from: &Path, to: &Path) -> String {
    let shared = from
        .components()
        .zip(to.components())
        .take_while(|(a, b)| a == b)
        .count();
    let up = from.components().skip(shared).map(|_| Component::ParentDir);
    match up.chain(to.components().skip(shared)).collect::<PathBuf>() {
        path if path.as_os_str().is_empty() => ".".to_owned(),
        path => path.to_string_lossy().into_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_directories_are_replaced() {
        assert_eq!(replace_path_prefix("-L/a/b/lib", "/a/b", "..").unwrap(), "-L../lib");
        assert_eq!(replace_path_prefix("/a/bc/x.o", "/a/b", ".."), None);
        assert_eq!(replace_path_prefix("/opt/a/b/x.o", "/a/b", ".."), None);
        assert_eq!(
            relative_path_between(Path::new("/a/b/bin"), Path::new("/a/c")),
            "../../c"
        );
    }
}
