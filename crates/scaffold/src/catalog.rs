//! A catalog of the items of the crates that a type involves. rustdoc runs on each crate when it is first needed.

use crate::Error;
use crate::cargo::{Build, Package, Project};
use crate::rustdoc::{self, Entry, Item};
use crate::signature::{Key, is_standard};
use std::cell::RefCell;
use std::collections::{HashMap, HashSet, VecDeque};
use std::rc::Rc;

/// Modules can re-export each other in a cycle, so paths are limited to this many segments.
const MAX_PATH: usize = 6;

/// An item and a path by which a test can name it.
#[derive(Clone)]
pub struct Export {
    pub path: Vec<String>,
    pub key: Key,
}

pub struct Catalog<'a> {
    project: &'a Project,
    build: Build,
    /// The ids of the packages for which rustdoc has run, the latest last.
    documented: RefCell<Vec<String>>,
    /// A module and a function can have the same path, so modules have a table of their own.
    modules: RefCell<HashMap<Key, Rc<Item>>>,
    items: RefCell<HashMap<Key, Rc<Item>>>,
}

impl<'a> Catalog<'a> {
    pub fn new(project: &'a Project, build: Build) -> Self {
        Catalog {
            project,
            build,
            documented: RefCell::default(),
            modules: RefCell::default(),
            items: RefCell::default(),
        }
    }

    fn document(&self, package: &Package) -> Result<(), Error> {
        if self.documented.borrow().contains(&package.id) {
            return Ok(());
        }
        self.documented.borrow_mut().push(package.id.clone());
        for (key, item) in rustdoc::run(self.project, &self.build, package)?.items() {
            let table = if matches!(item, Item::Module(_)) {
                &self.modules
            } else {
                &self.items
            };
            table.borrow_mut().insert(key, item.into());
        }
        Ok(())
    }

    /// Runs rustdoc on the crate that defines `key`. Of several versions, takes the nearest dependency of the crates that are already
    /// documented.
    fn document_crate_of(&self, key: &Key) {
        let mut queue: VecDeque<_> = self
            .documented
            .borrow()
            .iter()
            .rev()
            .filter_map(|id| self.project.package_of(id))
            .collect();
        let mut seen = HashSet::new();
        while let Some(package) = queue.pop_front().filter(|_| !is_standard(key)) {
            if package.library().map(|library| library.crate_name()).as_ref() == key.first() {
                // The types of a crate that cannot be documented are treated as opaque.
                _ = self.document(package);
                return;
            }
            let dependencies = self.project.dependencies_of(package, false).map(|(_, package)| package);
            queue.extend(dependencies.filter(|package| seen.insert(&package.id)));
        }
    }

    /// Looks up a type, a trait or a free function, and first runs rustdoc on its crate if necessary.
    pub fn item(&self, key: &Key) -> Option<Rc<Item>> {
        if !self.items.borrow().contains_key(key) {
            self.document_crate_of(key);
        }
        self.items.borrow().get(key).cloned()
    }

    /// What a library exports under the crate name `name`, the shortest paths first.
    pub fn exports(&self, name: &str, package: &Package) -> Result<Vec<Export>, Error> {
        self.document(package)?;
        let root = package
            .library()
            .map(|library| library.crate_name())
            .into_iter()
            .collect();
        let mut queue = VecDeque::from([(vec![name.to_owned()], root)]);
        let (mut exports, mut seen) = (Vec::new(), HashSet::new());
        while let Some((path, key)) = queue.pop_front() {
            if path.len() >= MAX_PATH || !seen.insert((path.clone(), Key::clone(&key))) {
                continue;
            }
            self.document_crate_of(&key);
            let module = self.modules.borrow().get(&key).cloned();
            let Some(Item::Module(entries)) = module.as_deref() else {
                continue;
            };
            for entry in entries {
                match entry {
                    Entry::Glob(module) => queue.push_front((path.clone(), module.clone())),
                    Entry::Named(name, key) => {
                        let (path, key) = ([&path[..], std::slice::from_ref(name)].concat(), key.clone());
                        if name.starts_with(char::is_lowercase) {
                            queue.push_back((path.clone(), key.clone()));
                        }
                        exports.push(Export { path, key });
                    }
                }
            }
        }
        Ok(exports)
    }
}
