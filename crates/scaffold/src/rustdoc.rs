//! Runs rustdoc on one library, and lists its items from the JSON output.
//!
//! The output is unstable, so it needs `RUSTC_BOOTSTRAP`. Rustdoc runs without cargo, on the results of `cargo check`: under cargo, that
//! variable would rerun build scripts and change what they detect. The JSON is read without a schema, and a key that was renamed since
//! Rust 1.79 is looked up under both names.

use crate::NewTestError;
use crate::cargo::{CargoCheckResult, CargoMetadataPackage, UserCargoProject, run_and_capture_stdout};
use crate::signature::{DefinitionPath, FunctionSignature, GenericParameter, ImplBlock, RustType, TraitBound};
use serde_json::Value;
use std::collections::BTreeSet;
use std::process::Command;

/// Rustdoc's JSON output for one crate.
pub struct RustdocJson(Value);

pub fn generate_rustdoc_json(
    project: &UserCargoProject,
    build: &CargoCheckResult,
    package: &CargoMetadataPackage,
) -> Result<RustdocJson, NewTestError> {
    let (Some(target), Some(compiled)) = (package.library_target(), build.libraries.get(&package.id)) else {
        let unused = format!("it did not compile `{}`", package.name);
        return Err(NewTestError::command_failed(
            "cargo check",
            build.failure.as_ref().unwrap_or(&unused),
        ));
    };
    let directory = tempfile::tempdir().map_err(NewTestError::file_error_mapper(std::env::temp_dir()))?;
    let mut command = Command::new(std::env::var_os("RUSTDOC").unwrap_or("rustdoc".into()));
    command
        .arg(&target.src_path)
        .args(["--crate-type=lib", "--crate-name", &target.crate_name()])
        .args(["--edition", &target.edition])
        .args(["-Zunstable-options", "--output-format=json", "--cap-lints=allow", "-o"])
        .arg(directory.path())
        .args(compiled.cfgs.iter().flat_map(|cfg| ["--cfg", cfg]))
        .env("RUSTC_BOOTSTRAP", "1")
        .env("CARGO_MANIFEST_DIR", package.manifest_directory())
        .env("CARGO_CRATE_NAME", target.crate_name())
        .env("CARGO_PKG_NAME", &package.name)
        .env("CARGO_PKG_VERSION", &package.version)
        .envs(compiled.environment.iter().cloned());
    for (name, part) in ["MAJOR", "MINOR", "PATCH"]
        .iter()
        .zip(package.version.split(['.', '-', '+']))
    {
        command.env(format!("CARGO_PKG_VERSION_{name}"), part);
    }
    for name in [
        "VERSION_PRE",
        "AUTHORS",
        "DESCRIPTION",
        "HOMEPAGE",
        "REPOSITORY",
        "LICENSE",
    ] {
        command.env(format!("CARGO_PKG_{name}"), "");
    }
    let files = build.libraries.values().filter_map(|library| library.file.as_ref());
    for directory in files.filter_map(|file| file.parent()).collect::<BTreeSet<_>>() {
        command.arg(format!("-Ldependency={}", directory.display()));
    }
    for (name, dependency) in project.direct_dependencies_of(package, false) {
        if let Some(file) = build
            .libraries
            .get(&dependency.id)
            .and_then(|library| library.file.as_ref())
        {
            command.arg(format!("--extern={name}={}", file.display()));
        }
    }
    run_and_capture_stdout("rustdoc", &mut command)?;
    let file = directory.path().join(format!("{}.json", target.crate_name()));
    let text = std::fs::read(&file).map_err(NewTestError::file_error_mapper(file))?;
    let json = serde_json::from_slice(&text).map_err(|error| NewTestError::command_failed("rustdoc", error))?;
    Ok(RustdocJson(json))
}

/// A struct, an enum or a type alias.
pub struct TypeDefinition {
    pub parameters: Vec<GenericParameter>,
    pub has_lifetime: bool,
    pub is_enum: bool,
    /// The types of the fields of an enum's variants.
    pub variant_fields: Vec<RustType>,
    pub alias_of: Option<RustType>,
    pub implementations: Vec<ImplBlock>,
}

/// One public entry of a module: a named item, or a glob re-export.
pub enum ModuleMember {
    /// An item or a module under this name.
    Named(String, DefinitionPath),
    /// A glob re-export of all entries of the module with this key.
    Glob(DefinitionPath),
}

fn json_array_elements(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn json_string_or_empty(value: &Value) -> String {
    value.as_str().unwrap_or_default().into()
}

fn field_by_new_or_old_name<'a>(value: &'a Value, now: &str, before: &str) -> &'a Value {
    value.get(now).unwrap_or(&value[before])
}

/// The variant name and the content of an enum value in rustdoc's JSON, which is written as `{"name": content}`.
fn json_enum_tag_and_content(value: &Value) -> Option<(&str, &Value)> {
    value
        .as_object()?
        .iter()
        .next()
        .map(|(name, content)| (&**name, content))
}

impl RustdocJson {
    fn table_entry_by_id(&self, table: &str, id: &Value) -> &Value {
        &self.0[table][id.as_str().map_or_else(|| id.to_string(), String::from)]
    }

    /// The path at which the item with this id is defined. Private modules have no path, so the crate's name and the id are used instead.
    fn definition_path(&self, id: &Value) -> DefinitionPath {
        let path = &self.table_entry_by_id("paths", id)["path"];
        match path.is_null() {
            false => json_array_elements(path).map(json_string_or_empty).collect(),
            true => vec![
                json_string_or_empty(&self.table_entry_by_id("index", &self.0["root"])["name"]),
                id.to_string(),
            ],
        }
    }

    /// The crate's modules, types, traits and free functions, each with the path of its definition.
    pub fn crate_items(&self) -> impl Iterator<Item = (DefinitionPath, CrateItem)> {
        let items = self.0["index"].as_object().into_iter().flat_map(|index| index.values());
        items.filter(|item| item["crate_id"] == 0).filter_map(|item| {
            let content = match json_enum_tag_and_content(&item["inner"])? {
                ("module", module) => CrateItem::Module(
                    json_array_elements(&module["items"])
                        .filter_map(|id| self.parse_module_member(id))
                        .collect(),
                ),
                (kind @ ("struct" | "enum" | "type_alias"), inner) => {
                    CrateItem::Type(self.parse_type_definition(kind, inner))
                }
                ("function", _) if !self.table_entry_by_id("paths", &item["id"]).is_null() => {
                    CrateItem::Function(self.parse_function(item)?)
                }
                ("trait", inner) => CrateItem::Trait(self.parse_associated_functions(inner)),
                _ => return None,
            };
            Some((self.definition_path(&item["id"]), content))
        })
    }

    fn parse_module_member(&self, id: &Value) -> Option<ModuleMember> {
        let item = self.table_entry_by_id("index", id);
        Some(match json_enum_tag_and_content(&item["inner"])? {
            ("use" | "import", import) if field_by_new_or_old_name(import, "is_glob", "glob") == true => {
                ModuleMember::Glob(self.definition_path(&import["id"]))
            }
            ("use" | "import", import) => ModuleMember::Named(
                json_string_or_empty(&import["name"]),
                self.definition_path(&import["id"]),
            ),
            ("module", module) if module["is_stripped"] == true => return None,
            _ => ModuleMember::Named(json_string_or_empty(&item["name"]), self.definition_path(id)),
        })
    }

    fn parse_type_definition(&self, kind: &str, inner: &Value) -> TypeDefinition {
        let implementations =
            json_array_elements(&inner["impls"]).map(|id| &self.table_entry_by_id("index", id)["inner"]["impl"]);
        let implementations = implementations.filter(|block| block["blanket_impl"].is_null());
        TypeDefinition {
            parameters: self.parse_generic_parameters(&inner["generics"]),
            has_lifetime: json_array_elements(&inner["generics"]["params"])
                .any(|each| each["kind"].get("lifetime").is_some()),
            is_enum: kind == "enum",
            variant_fields: json_array_elements(&inner["variants"])
                .flat_map(|id| self.parse_variant_field_types(id))
                .collect(),
            alias_of: inner.get("type").map(|target| self.parse_type(target)),
            implementations: implementations.map(|block| self.parse_impl_block(block)).collect(),
        }
    }

    fn parse_variant_field_types(&self, id: &Value) -> impl Iterator<Item = RustType> {
        let kind = &self.table_entry_by_id("index", id)["inner"]["variant"]["kind"];
        let fields = json_array_elements(&kind["tuple"]).chain(json_array_elements(&kind["struct"]["fields"]));
        fields.map(|id| self.parse_type(&self.table_entry_by_id("index", id)["inner"]["struct_field"]))
    }

    fn parse_impl_block(&self, block: &Value) -> ImplBlock {
        let associated = json_array_elements(&block["items"])
            .map(|id| self.table_entry_by_id("index", id))
            .filter_map(|item| {
                let value = field_by_new_or_old_name(item["inner"].get("assoc_type")?, "type", "default");
                Some((json_string_or_empty(&item["name"]), self.parse_type(value)))
            });
        ImplBlock {
            parameters: self.parse_generic_parameters(&block["generics"]),
            of_trait: (!block["trait"].is_null()).then(|| self.definition_path(&block["trait"]["id"])),
            is_negative: field_by_new_or_old_name(block, "is_negative", "negative") == true,
            for_type: self.parse_type(&block["for"]),
            associated: associated.collect(),
            functions: self.parse_associated_functions(block),
        }
    }

    fn parse_associated_functions(&self, block: &Value) -> Vec<FunctionSignature> {
        json_array_elements(&block["items"])
            .filter_map(|id| self.parse_function(self.table_entry_by_id("index", id)))
            .collect()
    }

    fn parse_function(&self, item: &Value) -> Option<FunctionSignature> {
        let function = item["inner"].get("function")?;
        let (signature, header) = (field_by_new_or_old_name(function, "sig", "decl"), &function["header"]);
        let inputs = json_array_elements(&signature["inputs"])
            .map(|input| (json_string_or_empty(&input[0]), self.parse_type(&input[1])));
        Some(FunctionSignature {
            name: json_string_or_empty(&item["name"]),
            parameters: self.parse_generic_parameters(&function["generics"]),
            inputs: inputs.collect(),
            output: self.parse_type(&signature["output"]),
            is_async: field_by_new_or_old_name(header, "is_async", "async") == true,
            is_unsafe: field_by_new_or_old_name(header, "is_unsafe", "unsafe") == true,
            is_deprecated: !item["deprecation"].is_null(),
        })
    }

    /// Parses the type and const parameters from rustdoc's `generics` object, and adds the bounds of the `where` clause to them.
    fn parse_generic_parameters(&self, generics: &Value) -> Vec<GenericParameter> {
        let declared = json_array_elements(&generics["params"]).filter_map(|parameter| {
            let (kind, inner) = json_enum_tag_and_content(&parameter["kind"])?;
            (kind != "lifetime" && field_by_new_or_old_name(inner, "is_synthetic", "synthetic") != true).then(|| {
                GenericParameter {
                    name: json_string_or_empty(&parameter["name"]),
                    is_const: kind == "const",
                    bounds: self.parse_trait_bounds(&inner["bounds"]),
                    default: (!inner["default"].is_null()).then(|| match kind {
                        "const" => RustType::Primitive(json_string_or_empty(&inner["default"])),
                        _ => self.parse_type(&inner["default"]),
                    }),
                }
            })
        });
        let mut parameters: Vec<_> = declared.collect();
        for predicate in
            json_array_elements(&generics["where_predicates"]).map(|predicate| &predicate["bound_predicate"])
        {
            if let Some(parameter) = parameters
                .iter_mut()
                .find(|each| predicate["type"]["generic"] == each.name)
            {
                parameter.bounds.extend(self.parse_trait_bounds(&predicate["bounds"]));
            }
        }
        parameters
    }

    fn parse_trait_bounds(&self, bounds: &Value) -> Vec<TraitBound> {
        json_array_elements(bounds)
            .filter_map(|bound| self.parse_trait_bound(&bound["trait_bound"]["trait"]))
            .collect()
    }

    fn parse_trait_bound(&self, path: &Value) -> Option<TraitBound> {
        let name = field_by_new_or_old_name(path, "path", "name")
            .as_str()?
            .rsplit("::")
            .next()?
            .into();
        if let Some(call) = path["args"].get("parenthesized") {
            return Some(TraitBound {
                name,
                arguments: json_array_elements(&call["inputs"])
                    .map(|input| self.parse_type(input))
                    .collect(),
                output: Some(self.parse_type(&call["output"])),
            });
        }
        let constraint = &field_by_new_or_old_name(&path["args"]["angle_bracketed"], "constraints", "bindings")[0];
        Some(TraitBound {
            name,
            arguments: self.parse_generic_arguments(path),
            output: constraint["binding"]["equality"]
                .get("type")
                .map(|output| self.parse_type(output)),
        })
    }

    fn parse_generic_arguments(&self, path: &Value) -> Vec<RustType> {
        let arguments = json_array_elements(&path["args"]["angle_bracketed"]["args"]).filter_map(|argument| {
            match json_enum_tag_and_content(argument)? {
                ("type", inner) => Some(self.parse_type(inner)),
                ("const", inner) => Some(RustType::Generic(json_string_or_empty(&inner["expr"]))),
                _ => None,
            }
        });
        arguments.collect()
    }

    fn parse_type(&self, value: &Value) -> RustType {
        let Some((kind, inner)) = json_enum_tag_and_content(value) else {
            return if value.is_null() {
                RustType::UNIT
            } else {
                RustType::Other
            };
        };
        match kind {
            "resolved_path" if field_by_new_or_old_name(inner, "path", "name") == "Self" => {
                RustType::Generic("Self".into())
            }
            "resolved_path" => RustType::Named(self.definition_path(&inner["id"]), self.parse_generic_arguments(inner)),
            "generic" => RustType::Generic(json_string_or_empty(inner)),
            "primitive" => RustType::Primitive(json_string_or_empty(inner)),
            "tuple" => RustType::Tuple(json_array_elements(inner).map(|part| self.parse_type(part)).collect()),
            "slice" => RustType::Slice(self.parse_type(inner).into()),
            "impl_trait" => RustType::Bounded(self.parse_trait_bounds(inner)),
            "dyn_trait" => RustType::Bounded(
                json_array_elements(&inner["traits"])
                    .filter_map(|each| self.parse_trait_bound(&each["trait"]))
                    .collect(),
            ),
            "raw_pointer" => RustType::Pointer,
            "borrowed_ref" => RustType::Reference {
                is_mutable: field_by_new_or_old_name(inner, "is_mutable", "mutable") == true,
                target: self.parse_type(&inner["type"]).into(),
            },
            "qualified_path" if inner["self_type"]["generic"] == "Self" => {
                RustType::Generic(json_string_or_empty(&inner["name"]))
            }
            _ => RustType::Other,
        }
    }
}

pub enum CrateItem {
    Module(Vec<ModuleMember>),
    Type(TypeDefinition),
    Function(FunctionSignature),
    Trait(Vec<FunctionSignature>),
}
