//! The targets of a build directory, from CMake's file API.

use crate::cli::project::targets::Target;
use serde_json::Value;
use std::collections::HashSet;
use std::fs;
use std::io;
use std::path::Path;

const API: &str = ".cmake/api/v1";
/// The names of targets that build a project's tests and often run them too.
const CHECK_TARGETS: [&str; 6] = ["check", "test", "tests", "build_tests", "build-tests", "buildtests"];

/// The targets of one configuration of a CMake build directory.
#[derive(Debug)]
pub(super) struct CodeModel {
    /// The name of the configuration, if the generator has several.
    pub configuration: Option<String>,
    pub targets: Vec<Target>,
    /// The names of the targets that a target such as `check` depends on.
    checked: HashSet<String>,
}

/// Asks CMake to describe its targets, through its file API, the next time that it configures this directory.
pub(super) fn request(directory: &Path) -> io::Result<()> {
    let query = directory.join(API).join("query");
    fs::create_dir_all(&query)?;
    fs::write(query.join("codemodel-v2"), "")
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

impl CodeModel {
    /// Reads the targets of the `preferred` configuration, or else of the first one, from the replies of CMake's file API.
    pub fn read(directory: &Path, preferred: &str) -> io::Result<CodeModel> {
        let replies = directory.join(API).join("reply");
        let read = |name: &Path| Ok::<Value, io::Error>(serde_json::from_slice(&fs::read(replies.join(name))?)?);
        let names = fs::read_dir(&replies)?.flatten().map(|entry| entry.file_name());
        let index = names
            .filter(|name| name.as_encoded_bytes().starts_with(b"index-"))
            .max();
        let index = read(index.ok_or(io::ErrorKind::NotFound)?.as_ref())?;
        let model = read(text(&index["reply"]["codemodel-v2"]["jsonFile"]).as_ref())?;
        let configurations = &model["configurations"];
        let chosen = list(configurations).find(|own| text(&own["name"]).eq_ignore_ascii_case(preferred));
        let chosen = chosen.unwrap_or(&configurations[0]);
        let sources = Path::new(text(&model["paths"]["source"]));
        let (mut targets, mut checked) = (Vec::new(), HashSet::new());
        for listed in list(&chosen["targets"]) {
            let target = read(text(&listed["jsonFile"]).as_ref())?;
            let (name, kind) = (text(&target["name"]), text(&target["type"]));
            // An id is the target's name, two colons, and a hash of its directory.
            let dependencies =
                list(&target["dependencies"]).filter_map(|other| Some(text(&other["id"]).rsplit_once("::")?.0));
            match kind {
                "UTILITY" if CHECK_TARGETS.contains(&name) => checked.extend(dependencies.map(String::from)),
                "EXECUTABLE" | "MODULE_LIBRARY" => {
                    let libraries = list(&target["link"]["commandFragments"]).map(|word| text(&word["fragment"]));
                    let includes = list(&target["compileGroups"]).flat_map(|group| list(&group["includes"]));
                    let includes = includes
                        .map(|include| text(&include["path"]).trim_start_matches(text(&model["paths"]["source"])));
                    targets.push(Target {
                        name: name.into(),
                        file: directory.join(text(&target["artifacts"][0]["path"])),
                        is_plugin: kind != "EXECUTABLE",
                        sources: list(&target["sources"])
                            .map(|file| sources.join(text(&file["path"])))
                            .collect(),
                        options: Vec::from_iter(libraries.chain(includes).chain(dependencies)).join(" "),
                    });
                }
                _ => {}
            }
        }
        let has_several = index["cmake"]["generator"]["multiConfig"] == true;
        Ok(CodeModel {
            configuration: has_several.then(|| text(&chosen["name"]).into()),
            targets,
            checked,
        })
    }

    /// The targets that a target such as `check` depends on. The project builds them for its tests, even if no test names them.
    pub fn of_check_target(&self) -> impl Iterator<Item = &Target> {
        self.targets.iter().filter(|target| self.checked.contains(&target.name))
    }
}
