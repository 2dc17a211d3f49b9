//! A catalog of the modules, types, traits and functions of the crates that the type under test uses. rustdoc runs on each crate when its
//! items are first needed.

use crate::NewTestError;
use crate::cargo::{CargoCheckResult, CargoMetadataPackage, UserCargoProject};
use crate::rustdoc::{self, CrateItem, ModuleMember};
use crate::signature::{DefinitionPath, is_standard_library_path};
use std::cell::RefCell;
use std::collections::{HashMap, HashSet, VecDeque};
use std::rc::Rc;

/// Modules can re-export each other in a cycle, so paths are limited to this many segments.
const MAX_PATH_SEGMENTS: usize = 6;

/// An item and a path by which a test can name it.
#[derive(Clone)]
pub struct ExportedItem {
    pub path: Vec<String>,
    pub key: DefinitionPath,
}

pub struct CrateItemCatalog<'a> {
    project: &'a UserCargoProject,
    build: CargoCheckResult,
    /// The ids of the packages for which rustdoc has run, the latest last.
    documented: RefCell<Vec<String>>,
    /// The modules, by definition path. They are kept apart from the other items, because a module and a function can have the same path.
    modules: RefCell<HashMap<DefinitionPath, Rc<CrateItem>>>,
    items: RefCell<HashMap<DefinitionPath, Rc<CrateItem>>>,
}

impl<'a> CrateItemCatalog<'a> {
    pub fn new(project: &'a UserCargoProject, build: CargoCheckResult) -> Self {
        CrateItemCatalog {
            project,
            build,
            documented: RefCell::default(),
            modules: RefCell::default(),
            items: RefCell::default(),
        }
    }

    fn load_items_with_rustdoc(&self, package: &CargoMetadataPackage) -> Result<(), NewTestError> {
        if self.documented.borrow().contains(&package.id) {
            return Ok(());
        }
        self.documented.borrow_mut().push(package.id.clone());
        for (key, item) in rustdoc::generate_rustdoc_json(self.project, &self.build, package)?.crate_items() {
            let table = if matches!(item, CrateItem::Module(_)) {
                &self.modules
            } else {
                &self.items
            };
            table.borrow_mut().insert(key, item.into());
        }
        Ok(())
    }

    /// Runs rustdoc on the crate that defines the item at path `key`. If the crate is present in several versions, takes the one that is
    /// the nearest dependency of the crates already documented.
    fn load_crate_defining(&self, key: &DefinitionPath) {
        let mut queue: VecDeque<_> = self
            .documented
            .borrow()
            .iter()
            .rev()
            .filter_map(|id| self.project.package_by_id(id))
            .collect();
        let mut seen = HashSet::new();
        while let Some(package) = queue.pop_front().filter(|_| !is_standard_library_path(key)) {
            if package.library_target().map(|library| library.crate_name()).as_ref() == key.first() {
                // The types of a crate that cannot be documented are treated as opaque.
                _ = self.load_items_with_rustdoc(package);
                return;
            }
            let dependencies = self
                .project
                .direct_dependencies_of(package, false)
                .map(|(_, package)| package);
            queue.extend(dependencies.filter(|package| seen.insert(&package.id)));
        }
    }

    /// Looks up a type, a trait or a free function, and first runs rustdoc on its crate if necessary.
    pub fn look_up_item(&self, key: &DefinitionPath) -> Option<Rc<CrateItem>> {
        if !self.items.borrow().contains_key(key) {
            self.load_crate_defining(key);
        }
        self.items.borrow().get(key).cloned()
    }

    /// The public items of the package's library, with paths that begin with the crate name `name`, the shortest paths first.
    pub fn exported_items(
        &self,
        name: &str,
        package: &CargoMetadataPackage,
    ) -> Result<Vec<ExportedItem>, NewTestError> {
        self.load_items_with_rustdoc(package)?;
        let root = package
            .library_target()
            .map(|library| library.crate_name())
            .into_iter()
            .collect();
        let mut queue = VecDeque::from([(vec![name.to_owned()], root)]);
        let (mut exports, mut seen) = (Vec::new(), HashSet::new());
        while let Some((path, key)) = queue.pop_front() {
            if path.len() >= MAX_PATH_SEGMENTS || !seen.insert((path.clone(), DefinitionPath::clone(&key))) {
                continue;
            }
            self.load_crate_defining(&key);
            let module = self.modules.borrow().get(&key).cloned();
            let Some(CrateItem::Module(entries)) = module.as_deref() else {
                continue;
            };
            for entry in entries {
                match entry {
                    ModuleMember::Glob(module) => queue.push_front((path.clone(), module.clone())),
                    ModuleMember::Named(name, key) => {
                        let (path, key) = ([&path[..], std::slice::from_ref(name)].concat(), key.clone());
                        if name.starts_with(char::is_lowercase) {
                            queue.push_back((path.clone(), key.clone()));
                        }
                        exports.push(ExportedItem { path, key });
                    }
                }
            }
        }
        Ok(exports)
    }
}
