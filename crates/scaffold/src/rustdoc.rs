//! Runs rustdoc on one library, and lists its items from the JSON output.
//!
//! The output is unstable, so it needs `RUSTC_BOOTSTRAP`. Rustdoc runs without cargo, on the results of `cargo check`: under cargo, that
//! variable would rerun build scripts and change what they detect. The JSON is read without a schema, and a key that was renamed since
//! Rust 1.79 is looked up under both names.

use crate::Error;
use crate::cargo::{Build, Package, Project, output_of};
use crate::signature::{Bound, Function, Implementation, Key, Parameter, Type};
use serde_json::Value;
use std::collections::BTreeSet;
use std::process::Command;

/// Rustdoc's JSON output for one crate.
pub struct Documentation(Value);

pub fn run(project: &Project, build: &Build, package: &Package) -> Result<Documentation, Error> {
    let (Some(target), Some(compiled)) = (package.library(), build.libraries.get(&package.id)) else {
        let unused = format!("it did not compile `{}`", package.name);
        return Err(Error::command("cargo check", build.failure.as_ref().unwrap_or(&unused)));
    };
    let directory = tempfile::tempdir().map_err(Error::file(std::env::temp_dir()))?;
    let mut command = Command::new(std::env::var_os("RUSTDOC").unwrap_or("rustdoc".into()));
    command
        .arg(&target.src_path)
        .args(["--crate-type=lib", "--crate-name", &target.crate_name()])
        .args(["--edition", &target.edition])
        .args(["-Zunstable-options", "--output-format=json", "--cap-lints=allow", "-o"])
        .arg(directory.path())
        .args(compiled.cfgs.iter().flat_map(|cfg| ["--cfg", cfg]))
        .env("RUSTC_BOOTSTRAP", "1")
        .env("CARGO_MANIFEST_DIR", package.directory())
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
    for (name, dependency) in project.dependencies_of(package, false) {
        if let Some(file) = build
            .libraries
            .get(&dependency.id)
            .and_then(|library| library.file.as_ref())
        {
            command.arg(format!("--extern={name}={}", file.display()));
        }
    }
    output_of("rustdoc", &mut command)?;
    let file = directory.path().join(format!("{}.json", target.crate_name()));
    let text = std::fs::read(&file).map_err(Error::file(file))?;
    let json = serde_json::from_slice(&text).map_err(|error| Error::command("rustdoc", error))?;
    Ok(Documentation(json))
}

/// A struct, an enum or a type alias.
pub struct Definition {
    pub parameters: Vec<Parameter>,
    pub has_lifetime: bool,
    pub is_enum: bool,
    /// The types of the fields of an enum's variants.
    pub variant_fields: Vec<Type>,
    pub alias_of: Option<Type>,
    pub implementations: Vec<Implementation>,
}

/// One public entry of a module: a named item, or a glob re-export.
pub enum Entry {
    /// An item or a module under this name.
    Named(String, Key),
    /// A glob re-export of all entries of the module with this key.
    Glob(Key),
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().into()
}

fn renamed<'a>(value: &'a Value, now: &str, before: &str) -> &'a Value {
    value.get(now).unwrap_or(&value[before])
}

/// The name and the content of an enum's variant.
fn variant(value: &Value) -> Option<(&str, &Value)> {
    value
        .as_object()?
        .iter()
        .next()
        .map(|(name, content)| (&**name, content))
}

impl Documentation {
    fn lookup(&self, table: &str, id: &Value) -> &Value {
        &self.0[table][id.as_str().map_or_else(|| id.to_string(), String::from)]
    }

    /// The path at which the item with this id is defined. Private modules have no path, so the crate's name and the id are used instead.
    fn key(&self, id: &Value) -> Key {
        let path = &self.lookup("paths", id)["path"];
        match path.is_null() {
            false => list(path).map(text).collect(),
            true => vec![text(&self.lookup("index", &self.0["root"])["name"]), id.to_string()],
        }
    }

    /// The crate's modules, types, traits and free functions, each with the path of its definition.
    pub fn items(&self) -> impl Iterator<Item = (Key, Item)> {
        let items = self.0["index"].as_object().into_iter().flat_map(|index| index.values());
        items.filter(|item| item["crate_id"] == 0).filter_map(|item| {
            let content = match variant(&item["inner"])? {
                ("module", module) => Item::Module(list(&module["items"]).filter_map(|id| self.entry(id)).collect()),
                (kind @ ("struct" | "enum" | "type_alias"), inner) => Item::Type(self.definition(kind, inner)),
                ("function", _) if !self.lookup("paths", &item["id"]).is_null() => Item::Function(self.function(item)?),
                ("trait", inner) => Item::Trait(self.functions(inner)),
                _ => return None,
            };
            Some((self.key(&item["id"]), content))
        })
    }

    fn entry(&self, id: &Value) -> Option<Entry> {
        let item = self.lookup("index", id);
        Some(match variant(&item["inner"])? {
            ("use" | "import", import) if renamed(import, "is_glob", "glob") == true => {
                Entry::Glob(self.key(&import["id"]))
            }
            ("use" | "import", import) => Entry::Named(text(&import["name"]), self.key(&import["id"])),
            ("module", module) if module["is_stripped"] == true => return None,
            _ => Entry::Named(text(&item["name"]), self.key(id)),
        })
    }

    fn definition(&self, kind: &str, inner: &Value) -> Definition {
        let implementations = list(&inner["impls"]).map(|id| &self.lookup("index", id)["inner"]["impl"]);
        let implementations = implementations.filter(|block| block["blanket_impl"].is_null());
        Definition {
            parameters: self.parameters(&inner["generics"]),
            has_lifetime: list(&inner["generics"]["params"]).any(|each| each["kind"].get("lifetime").is_some()),
            is_enum: kind == "enum",
            variant_fields: list(&inner["variants"])
                .flat_map(|id| self.variant_fields(id))
                .collect(),
            alias_of: inner.get("type").map(|target| self.type_of(target)),
            implementations: implementations.map(|block| self.implementation(block)).collect(),
        }
    }

    fn variant_fields(&self, id: &Value) -> impl Iterator<Item = Type> {
        let kind = &self.lookup("index", id)["inner"]["variant"]["kind"];
        let fields = list(&kind["tuple"]).chain(list(&kind["struct"]["fields"]));
        fields.map(|id| self.type_of(&self.lookup("index", id)["inner"]["struct_field"]))
    }

    fn implementation(&self, block: &Value) -> Implementation {
        let associated = list(&block["items"])
            .map(|id| self.lookup("index", id))
            .filter_map(|item| {
                let value = renamed(item["inner"].get("assoc_type")?, "type", "default");
                Some((text(&item["name"]), self.type_of(value)))
            });
        Implementation {
            parameters: self.parameters(&block["generics"]),
            of_trait: (!block["trait"].is_null()).then(|| self.key(&block["trait"]["id"])),
            is_negative: renamed(block, "is_negative", "negative") == true,
            for_type: self.type_of(&block["for"]),
            associated: associated.collect(),
            functions: self.functions(block),
        }
    }

    fn functions(&self, block: &Value) -> Vec<Function> {
        list(&block["items"])
            .filter_map(|id| self.function(self.lookup("index", id)))
            .collect()
    }

    fn function(&self, item: &Value) -> Option<Function> {
        let function = item["inner"].get("function")?;
        let (signature, header) = (renamed(function, "sig", "decl"), &function["header"]);
        let inputs = list(&signature["inputs"]).map(|input| (text(&input[0]), self.type_of(&input[1])));
        Some(Function {
            name: text(&item["name"]),
            parameters: self.parameters(&function["generics"]),
            inputs: inputs.collect(),
            output: self.type_of(&signature["output"]),
            is_async: renamed(header, "is_async", "async") == true,
            is_unsafe: renamed(header, "is_unsafe", "unsafe") == true,
            is_deprecated: !item["deprecation"].is_null(),
        })
    }

    /// Type and const parameters, with the bounds of the `where` clause.
    fn parameters(&self, generics: &Value) -> Vec<Parameter> {
        let declared = list(&generics["params"]).filter_map(|parameter| {
            let (kind, inner) = variant(&parameter["kind"])?;
            (kind != "lifetime" && renamed(inner, "is_synthetic", "synthetic") != true).then(|| Parameter {
                name: text(&parameter["name"]),
                is_const: kind == "const",
                bounds: self.bounds(&inner["bounds"]),
                default: (!inner["default"].is_null()).then(|| match kind {
                    "const" => Type::Primitive(text(&inner["default"])),
                    _ => self.type_of(&inner["default"]),
                }),
            })
        });
        let mut parameters: Vec<_> = declared.collect();
        for predicate in list(&generics["where_predicates"]).map(|predicate| &predicate["bound_predicate"]) {
            if let Some(parameter) = parameters
                .iter_mut()
                .find(|each| predicate["type"]["generic"] == each.name)
            {
                parameter.bounds.extend(self.bounds(&predicate["bounds"]));
            }
        }
        parameters
    }

    fn bounds(&self, bounds: &Value) -> Vec<Bound> {
        list(bounds)
            .filter_map(|bound| self.bound(&bound["trait_bound"]["trait"]))
            .collect()
    }

    fn bound(&self, path: &Value) -> Option<Bound> {
        let name = renamed(path, "path", "name").as_str()?.rsplit("::").next()?.into();
        if let Some(call) = path["args"].get("parenthesized") {
            return Some(Bound {
                name,
                arguments: list(&call["inputs"]).map(|input| self.type_of(input)).collect(),
                output: Some(self.type_of(&call["output"])),
            });
        }
        let constraint = &renamed(&path["args"]["angle_bracketed"], "constraints", "bindings")[0];
        Some(Bound {
            name,
            arguments: self.arguments(path),
            output: constraint["binding"]["equality"]
                .get("type")
                .map(|output| self.type_of(output)),
        })
    }

    fn arguments(&self, path: &Value) -> Vec<Type> {
        let arguments =
            list(&path["args"]["angle_bracketed"]["args"]).filter_map(|argument| match variant(argument)? {
                ("type", inner) => Some(self.type_of(inner)),
                ("const", inner) => Some(Type::Generic(text(&inner["expr"]))),
                _ => None,
            });
        arguments.collect()
    }

    fn type_of(&self, value: &Value) -> Type {
        let Some((kind, inner)) = variant(value) else {
            return if value.is_null() { Type::UNIT } else { Type::Other };
        };
        match kind {
            "resolved_path" if renamed(inner, "path", "name") == "Self" => Type::Generic("Self".into()),
            "resolved_path" => Type::Named(self.key(&inner["id"]), self.arguments(inner)),
            "generic" => Type::Generic(text(inner)),
            "primitive" => Type::Primitive(text(inner)),
            "tuple" => Type::Tuple(list(inner).map(|part| self.type_of(part)).collect()),
            "slice" => Type::Slice(self.type_of(inner).into()),
            "impl_trait" => Type::Bounded(self.bounds(inner)),
            "dyn_trait" => Type::Bounded(
                list(&inner["traits"])
                    .filter_map(|each| self.bound(&each["trait"]))
                    .collect(),
            ),
            "raw_pointer" => Type::Pointer,
            "borrowed_ref" => Type::Reference {
                is_mutable: renamed(inner, "is_mutable", "mutable") == true,
                target: self.type_of(&inner["type"]).into(),
            },
            "qualified_path" if inner["self_type"]["generic"] == "Self" => Type::Generic(text(&inner["name"])),
            _ => Type::Other,
        }
    }
}

pub enum Item {
    Module(Vec<Entry>),
    Type(Definition),
    Function(Function),
    Trait(Vec<Function>),
}
