//! The targets of a build directory, from CMake's file API.

use crate::cli::project::targets::BuildTarget;
use serde_json::Value;
use std::collections::HashSet;
use std::fs;
use std::io;
use std::path::Path;

const FILE_API_DIRECTORY: &str = ".cmake/api/v1";
/// The names of targets that build a project's tests and often run them too.
const CHECK_TARGET_NAMES: [&str; 6] = ["check", "test", "tests", "build_tests", "build-tests", "buildtests"];

/// The targets of one configuration of a CMake build directory.
#[derive(Debug)]
pub(super) struct CodeModel {
    /// The name of the configuration, if the generator has several.
    pub configuration: Option<String>,
    pub targets: Vec<BuildTarget>,
    /// The names of the targets that a target such as `check` depends on.
    check_dependencies: HashSet<String>,
}

/// Asks CMake to describe its targets, through its file API, the next time that it configures this directory.
pub(super) fn request_code_model(directory: &Path) -> io::Result<()> {
    let query = directory.join(FILE_API_DIRECTORY).join("query");
    fs::create_dir_all(&query)?;
    fs::write(query.join("codemodel-v2"), "")
}

fn json_array_items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn json_string_or_empty(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

impl CodeModel {
    /// Reads the targets of the `preferred` configuration, or else of the first one, from the replies of CMake's file API.
    pub fn read_from_file_api(directory: &Path, preferred: &str) -> io::Result<CodeModel> {
        let replies = directory.join(FILE_API_DIRECTORY).join("reply");
        let read = |name: &Path| Ok::<Value, io::Error>(serde_json::from_slice(&fs::read(replies.join(name))?)?);
        let names = fs::read_dir(&replies)?.flatten().map(|entry| entry.file_name());
        let index = names
            .filter(|name| name.as_encoded_bytes().starts_with(b"index-"))
            .max();
        let index = read(index.ok_or(io::ErrorKind::NotFound)?.as_ref())?;
        let model = read(json_string_or_empty(&index["reply"]["codemodel-v2"]["jsonFile"]).as_ref())?;
        let configurations = &model["configurations"];
        let chosen = json_array_items(configurations)
            .find(|own| json_string_or_empty(&own["name"]).eq_ignore_ascii_case(preferred));
        let chosen = chosen.unwrap_or(&configurations[0]);
        let sources = Path::new(json_string_or_empty(&model["paths"]["source"]));
        let (mut targets, mut checked) = (Vec::new(), HashSet::new());
        for listed in json_array_items(&chosen["targets"]) {
            let target = read(json_string_or_empty(&listed["jsonFile"]).as_ref())?;
            let (name, kind) = (
                json_string_or_empty(&target["name"]),
                json_string_or_empty(&target["type"]),
            );
            // An id is the target's name, two colons, and a hash of its directory.
            let dependencies = json_array_items(&target["dependencies"])
                .filter_map(|other| Some(json_string_or_empty(&other["id"]).rsplit_once("::")?.0));
            match kind {
                "UTILITY" if CHECK_TARGET_NAMES.contains(&name) => checked.extend(dependencies.map(String::from)),
                "EXECUTABLE" | "MODULE_LIBRARY" => {
                    let libraries = json_array_items(&target["link"]["commandFragments"])
                        .map(|word| json_string_or_empty(&word["fragment"]));
                    let includes = json_array_items(&target["compileGroups"])
                        .flat_map(|group| json_array_items(&group["includes"]));
                    let includes = includes.map(|include| {
                        json_string_or_empty(&include["path"])
                            .trim_start_matches(json_string_or_empty(&model["paths"]["source"]))
                    });
                    targets.push(BuildTarget {
                        name: name.into(),
                        file: directory.join(json_string_or_empty(&target["artifacts"][0]["path"])),
                        is_plugin: kind != "EXECUTABLE",
                        sources: json_array_items(&target["sources"])
                            .map(|file| sources.join(json_string_or_empty(&file["path"])))
                            .collect(),
                        options: Vec::from_iter(libraries.chain(includes).chain(dependencies)).join(" "),
                    });
                }
                _ => {}
            }
        }
        let has_several = index["cmake"]["generator"]["multiConfig"] == true;
        Ok(CodeModel {
            configuration: has_several.then(|| json_string_or_empty(&chosen["name"]).into()),
            targets,
            check_dependencies: checked,
        })
    }

    /// The targets that a target such as `check` depends on. The project builds them for its tests, even if no test names them.
    pub fn dependencies_of_check_targets(&self) -> impl Iterator<Item = &BuildTarget> {
        self.targets
            .iter()
            .filter(|target| self.check_dependencies.contains(&target.name))
    }
}
