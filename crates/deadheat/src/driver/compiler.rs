//! Chooses the compiler and the pass, and falls back to the ThreadSanitizer interface where there is no pass.

use std::path::PathBuf;

use deadheat_campaign::report::notice::SANITIZER_LOSSES;

use super::clang::Clang;
use super::error::DriverError;
use super::frontend::Frontend;
use super::language::Language;
use super::llvm_parts;

/// The chosen compiler, and the way in which it instruments code.
#[derive(Debug)]
pub struct Compiler {
    /// The compiler executable to run.
    pub program: PathBuf,
    /// How the compiler instruments code: with deadheat's LLVM pass, or with clang's or gcc's ThreadSanitizer instrumentation.
    pub frontend: Frontend,
    /// The path of the LLVM pass plugin, if the front end is [`Frontend::Pass`].
    pub pass: Option<PathBuf>,
    /// Why the pass is not used although it was wanted.
    no_pass_reason: Option<String>,
}

impl Compiler {
    /// Chooses the compiler for the instrumentation method that the user wants. If deadheat's LLVM pass is wanted but unavailable, falls
    /// back to clang's or gcc's ThreadSanitizer instrumentation.
    pub fn choose(wanted: Frontend, language: Language) -> Result<Compiler, DriverError> {
        let without_pass = |frontend: Frontend, no_pass| {
            Ok(Compiler {
                program: frontend.compiler(language)?,
                frontend,
                pass: None,
                no_pass_reason: no_pass,
            })
        };
        if wanted != Frontend::Pass {
            return without_pass(wanted, None);
        }
        let clang = match Clang::find() {
            Ok(clang) => clang,
            Err(error) if std::env::var_os("DEADHEAT_CLANG").is_some_and(|name| !name.is_empty()) => return Err(error),
            Err(error) => return without_pass(Frontend::Gcc, Some("clang is not installed".into())).or(Err(error)),
        };
        match llvm_parts::pass(clang.major) {
            Ok(pass) => Ok(Compiler {
                program: clang.path,
                frontend: wanted,
                pass: Some(pass),
                no_pass_reason: None,
            }),
            Err(why) => without_pass(Frontend::Clang, Some(why.to_string())),
        }
    }

    /// The compiler that answers queries such as `--version`. These need no pass.
    pub fn for_questions(wanted: Frontend, language: Language) -> Result<Compiler, DriverError> {
        let Ok(program) = wanted.compiler(language) else {
            return Compiler::choose(wanted, language);
        };
        Ok(Compiler {
            program,
            frontend: wanted,
            pass: None,
            no_pass_reason: None,
        })
    }

    /// A text that changes if C and C++ code would now be compiled in another way, so that old objects must not be reused.
    pub fn identity() -> String {
        let chosen = Frontend::take(&mut Vec::new()).and_then(|wanted| Compiler::choose(wanted, Language::C));
        chosen
            .map(|chosen| format!("{:?} {}", chosen.frontend, chosen.program.display()))
            .unwrap_or_default()
    }

    /// If the pass is not available, a message that says why, what the user loses, and how to get the pass.
    pub fn fallback(&self) -> Option<String> {
        Some(format!(
            "{}, so {} instruments the code for ThreadSanitizer's interface. {SANITIZER_LOSSES}. To get the full tool: {}",
            self.no_pass_reason.as_ref()?,
            self.program.display(),
            super::fallback::command_to_enable_c_pass()?
        ))
    }
}
