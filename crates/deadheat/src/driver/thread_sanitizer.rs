//! Adapts a compiler command line that was written for ThreadSanitizer.
//!
//! The compiler's driver must not see `-fsanitize=thread`, or it would link that runtime. The compiler proper gets the
//! option, so that it defines its macros and evaluates exemptions; the pass then keeps its instrumentation from running.

use super::command_line::{Argument, CommandLine, Content, Stage};
use super::frontend::Frontend;
use super::{ignorelist, sanitizers};
use std::ffi::OsString;

/// Whether the command line asks for ThreadSanitizer, by its option or its library.
pub fn is_asked_for(line: &CommandLine) -> bool {
    sanitizers::has_thread(line) || line.arguments.iter().any(is_libtsan_argument)
}

fn is_libtsan_argument(argument: &Argument) -> bool {
    argument.option() == Some("-ltsan") || argument.option() == Some("-l") && argument.value() == Some("tsan".as_ref())
}

/// Takes ThreadSanitizer's options and library out of a command line, and returns them.
pub fn remove(line: &mut CommandLine) -> Vec<String> {
    // Where nothing is linked or instrumented, the driver may see the option and define the macros itself.
    let makes_code = line.stage >= Stage::Assembly;
    let mut removed = Vec::new();
    line.arguments.retain_mut(|argument| {
        let Some(option) = argument.option() else { return true };
        if let Some(list) = option.strip_prefix("-fsanitize=").filter(|_| makes_code) {
            let (ours, others): (Vec<&str>, Vec<&str>) = list.split(',').partition(|name| *name == "thread");
            if ours.is_empty() {
                return true;
            }
            removed.push("-fsanitize=thread".to_owned());
            let has_others = !others.is_empty();
            *argument = Argument::Option(format!("-fsanitize={}", others.join(",")).into());
            return has_others;
        }
        let is_ours = is_libtsan_argument(argument)
            || matches!(option, "-static-libtsan" | "-shared-libtsan")
            || option.starts_with("-fsanitize-thread-")
            || option.starts_with("-fno-sanitize-thread-");
        removed.extend(is_ours.then(|| option.to_owned()));
        !is_ours
    });
    removed
}

/// The clang options that handle `-fsanitize=thread` and exemptions from checking. `instruments` says that this command instruments code.
pub fn compiler_options(line: &CommandLine, instruments: bool) -> Vec<OsString> {
    let has_thread = sanitizers::has_thread(line);
    if line.frontend.is_gcc() {
        // The specs file gives the option to gcc's compiler proper.
        return Vec::new();
    }
    let mut proper = Vec::new();
    // Bitcode and foreign code would get ThreadSanitizer's own instrumentation, since the pass does not run on them.
    let is_only_header = line.inputs.iter().all(|input| input.content == Content::Header);
    if has_thread && (instruments || is_only_header || line.stage < Stage::Assembly) {
        // Before version 22, clang has only `__has_feature`.
        proper.extend(["-fsanitize=thread".into(), "-D__SANITIZE_THREAD__=1".into()]);
    }
    if instruments {
        let files = ignorelist::active_ignorelist_paths(line);
        proper.extend(files.iter().map(|file| format!("-fsanitize-ignorelist={file}")));
        if line.frontend == Frontend::Pass {
            // IR was not marked by this command's front end.
            if has_thread && !line.has_content(Content::Ir) {
                proper.extend(["-mllvm".into(), "-deadheat-sanitize-thread".into()]);
            } else {
                proper.push("-fexperimental-sanitize-metadata=atomics".into());
                let for_pass = |file| ["-mllvm".into(), format!("-deadheat-ignorelist={file}")];
                proper.extend(files.iter().flat_map(for_pass));
            }
        }
    }
    let words = proper.into_iter().flat_map(|word| ["-Xclang".into(), word]);
    words.map(OsString::from).collect()
}

/// The linker option that lets a shared library call ThreadSanitizer's interface, which the executable defines, although the command line
/// forbids undefined symbols. Such a link works with gcc, which adds `libtsan.so`.
pub fn library_option(line: &CommandLine) -> Option<OsString> {
    let forbids = line.last_value("-z") == Some("defs".as_ref())
        || line
            .linker_options()
            .any(|option| matches!(option, "--no-undefined" | "-no-undefined" | "defs" | "-zdefs"));
    (is_asked_for(line) && forbids && !line.has("-fuse-ld=gold")).then(|| "-Wl,-z,undefs".into())
}
