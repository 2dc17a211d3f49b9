//! Builds a Python extension, and installs it into a private virtual environment. That environment borrows the packages of the user's
//! environment, which is not changed.

use super::Built;
use super::steps::Steps;
use crate::cli::refusal::Refusal;
use crate::driver::private_build::Change;
use regex_lite::Regex;
use std::fs;
use std::io;
use std::path::Path;

/// A Python script that prints the directories of an interpreter's packages, and its version.
const DESCRIBE: &str = "import site, sys; print(*[p for p in sys.path if p in site.getsitepackages() + [site.getusersitepackages()]], \
                        f'# {sys.executable} {sys.hexversion}', sep='\\n')";
/// A Python script that prints the directory into which an environment installs packages.
const OWN_PACKAGES: &str = "import sysconfig; print(sysconfig.get_path('purelib'), end='')";
/// The marker file in the private copy of the sources that says that the package is installed.
const INSTALLED: &str = ".deadheat-installed";

fn matches(directory: &Path, file: &str, pattern: &str) -> bool {
    let text = fs::read(directory.join(file)).unwrap_or_default();
    Regex::new(pattern).is_ok_and(|pattern| pattern.is_match(&String::from_utf8_lossy(&text)))
}

/// Whether a directory has a Python package with compiled code. A library that has tests of its own and only offers Python
/// bindings does not count.
pub(super) fn is_extension(source: &Path) -> bool {
    let has = |file: &str, pattern: &str| matches(source, file, pattern);
    let compiles = has(
        "setup.py",
        r"Extension\b|ext_modules|cythonize|cffi_modules|rust_extensions|skbuild",
    ) || has(
        "pyproject.toml",
        r#"(?m)^build-backend\s*=\s*["'](mesonpy|scikit_build_core|maturin)|ext-modules"#,
    );
    let has_native_tests = has("CMakeLists.txt", r"(?i)enable_testing|include\s*\(\s*CTest")
        || has("meson.build", r"(?m)^\s*test\s*\(")
        || super::make::FILES.iter().any(|file| has(file, r"\$[({](CC|CXX)[)}]"));
    compiles && !has_native_tests
}

pub(super) fn install(steps: &Steps<'_>, change: Change) -> Result<Built, Refusal> {
    let failed = |error: io::Error| Refusal::Failed(format!("the environment for the package cannot be made: {error}"));
    let users = crate::cli::python::interpreter(steps.project.interpreter.as_deref());
    let users =
        std::path::absolute(crate::driver::installation::which(users).unwrap_or(users.into())).map_err(failed)?;
    let environment = steps.private.beside("venv");
    let (interpreter, installed) = (environment.join("bin/python"), steps.directory.join(INSTALLED));
    // A version manager chooses the interpreter by the working directory.
    let packages = steps.output(
        steps
            .command(&users)?
            .args(["-E", "-c", DESCRIBE])
            .current_dir(steps.project.source()),
    )?;
    if change != Change::None || fs::read_to_string(&installed).ok().as_ref() != Some(&packages) {
        let python = || steps.command(&interpreter);
        if fs::read_to_string(environment.join(INSTALLED)).ok().as_ref() != Some(&packages) {
            let mut venv = steps.command(&users)?;
            steps.configure(venv.args(["-m", "venv", "--clear", "--without-pip"]).arg(&environment))?;
            let own = steps.output(python()?.args(["-c", OWN_PACKAGES]))?;
            fs::write(Path::new(&own).join("borrowed.pth"), &packages).map_err(failed)?;
            if steps.output(python()?.args(["-m", "pip", "--version"]))?.is_empty() {
                steps.configure(python()?.args(["-m", "ensurepip"]))?;
            }
            fs::write(environment.join(INSTALLED), &packages).map_err(failed)?;
        }
        let mut pip = python()?;
        pip.args([
            "-m",
            "pip",
            "install",
            "--disable-pip-version-check",
            "--no-warn-script-location",
        ]);
        pip.envs(crate::driver::rust::cargo::variables().unwrap_or_default());
        steps.configure(pip.args(&steps.project.arguments).args([".", "pytest"]))?;
        fs::write(installed, packages).map_err(failed)?;
    }
    Ok(Built::Package {
        interpreter,
        directory: steps.directory.clone(),
    })
}
