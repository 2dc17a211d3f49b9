//! Builds a Python extension, and installs it into a private virtual environment. That environment borrows the packages of the user's
//! environment, which is not changed.

use super::BuiltProject;
use super::steps::BuildCommandRunner;
use crate::cli::refusal::Refusal;
use crate::driver::private_build::ProjectCopyChange;
use regex_lite::Regex;
use std::fs;
use std::io;
use std::path::Path;

/// A Python script that prints the directories of an interpreter's packages, and its version.
const PRINT_SITE_PACKAGES_SCRIPT: &str = "import site, sys; print(*[p for p in sys.path if p in site.getsitepackages() + [site.getusersitepackages()]], \
                        f'# {sys.executable} {sys.hexversion}', sep='\\n')";
/// A Python script that prints the directory into which an environment installs packages.
const PRINT_INSTALL_DIR_SCRIPT: &str = "import sysconfig; print(sysconfig.get_path('purelib'), end='')";
/// The marker file in the private copy of the sources that says that the package is installed.
const INSTALLED_MARKER_FILE: &str = ".deadheat-installed";

fn file_matches_regex(directory: &Path, file: &str, pattern: &str) -> bool {
    let text = fs::read(directory.join(file)).unwrap_or_default();
    Regex::new(pattern).is_ok_and(|pattern| pattern.is_match(&String::from_utf8_lossy(&text)))
}

/// Whether a directory has a Python package with compiled code. A library that has tests of its own and only offers Python
/// bindings does not count.
pub(super) fn is_extension_package(source: &Path) -> bool {
    let has = |file: &str, pattern: &str| file_matches_regex(source, file, pattern);
    let compiles = has(
        "setup.py",
        r"Extension\b|ext_modules|cythonize|cffi_modules|rust_extensions|skbuild",
    ) || has(
        "pyproject.toml",
        r#"(?m)^build-backend\s*=\s*["'](mesonpy|scikit_build_core|maturin)|ext-modules"#,
    );
    let has_native_tests = has("CMakeLists.txt", r"(?i)enable_testing|include\s*\(\s*CTest")
        || has("meson.build", r"(?m)^\s*test\s*\(")
        || super::make::MAKEFILE_NAMES
            .iter()
            .any(|file| has(file, r"\$[({](CC|CXX)[)}]"));
    compiles && !has_native_tests
}

pub(super) fn install_in_private_venv(
    steps: &BuildCommandRunner<'_>,
    change: ProjectCopyChange,
) -> Result<BuiltProject, Refusal> {
    let failed = |error: io::Error| Refusal::Failed(format!("the environment for the package cannot be made: {error}"));
    let users = crate::cli::python::choose_interpreter(steps.project.interpreter.as_deref());
    let users =
        std::path::absolute(crate::driver::installation::which(users).unwrap_or(users.into())).map_err(failed)?;
    let environment = steps.private.path_beside_copy("venv");
    let (interpreter, installed) = (
        environment.join("bin/python"),
        steps.directory.join(INSTALLED_MARKER_FILE),
    );
    // A version manager chooses the interpreter by the working directory.
    let packages = steps.capture_stdout(
        steps
            .new_build_command(&users)?
            .args(["-E", "-c", PRINT_SITE_PACKAGES_SCRIPT])
            .current_dir(steps.project.source_directory()),
    )?;
    if change != ProjectCopyChange::None || fs::read_to_string(&installed).ok().as_ref() != Some(&packages) {
        let python = || steps.new_build_command(&interpreter);
        if fs::read_to_string(environment.join(INSTALLED_MARKER_FILE))
            .ok()
            .as_ref()
            != Some(&packages)
        {
            let mut venv = steps.new_build_command(&users)?;
            steps.run_configure_command(venv.args(["-m", "venv", "--clear", "--without-pip"]).arg(&environment))?;
            let own = steps.capture_stdout(python()?.args(["-c", PRINT_INSTALL_DIR_SCRIPT]))?;
            fs::write(Path::new(&own).join("borrowed.pth"), &packages).map_err(failed)?;
            if steps
                .capture_stdout(python()?.args(["-m", "pip", "--version"]))?
                .is_empty()
            {
                steps.run_configure_command(python()?.args(["-m", "ensurepip"]))?;
            }
            fs::write(environment.join(INSTALLED_MARKER_FILE), &packages).map_err(failed)?;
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
        steps.run_configure_command(pip.args(&steps.project.arguments).args([".", "pytest"]))?;
        fs::write(installed, packages).map_err(failed)?;
    }
    Ok(BuiltProject::Package {
        interpreter,
        directory: steps.directory.clone(),
    })
}
