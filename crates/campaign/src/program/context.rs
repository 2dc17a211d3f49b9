//! The modules and threads of a process of a run, which give its addresses their names.

use deadheat_confirm::Records;
use deadheat_model::{ObjectId, ThreadId};
use deadheat_wire::plan::Scheduling;
use deadheat_wire::record::{Memory, Module, ThreadCreated};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;

/// What is needed of a process of a run to name its addresses and threads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Context {
    /// Which process that is, if not the program's own, see [`Records::told`].
    pub process: Option<String>,
    /// The run's modules, by number.
    pub modules: Vec<Module>,
    /// The process's of them: numbers, and where they were put.
    pub loaded: Vec<(u16, u64)>,
    /// Threads.
    pub threads: Vec<ThreadCreated>,
    /// What decided a run of phase 1.
    pub schedule: Option<Scheduling>,
    /// Loaded libraries; not stored.
    #[serde(skip)]
    pub libraries: Vec<(String, u64)>,
    /// What objects lie in; not stored.
    #[serde(skip)]
    pub objects: HashMap<ObjectId, Memory>,
    /// What the labels in stacks stand for; not stored.
    #[serde(skip)]
    pub labels: HashMap<u64, deadheat_wire::python::Label>,
    /// The names that the program gave its threads; not stored.
    #[serde(skip)]
    pub thread_names: HashMap<ThreadId, String>,
}

impl Context {
    /// The context of a process of a run.
    pub fn of(records: &Records, process: usize) -> Context {
        let lineage = || records.lineage(process);
        let objects = lineage().flat_map(|p| p.objects.clone());
        Context {
            process: records.told(process),
            modules: records.modules.clone(),
            loaded: lineage().flat_map(|p| p.modules.clone()).collect(),
            threads: lineage().flat_map(|p| p.threads.clone()).collect(),
            schedule: None,
            labels: records.labels.clone(),
            thread_names: lineage().take(1).flat_map(|p| p.thread_names.clone()).collect(),
            libraries: records.libraries(process).cloned().collect(),
            // What a process says itself comes first.
            objects: objects.fold(HashMap::new(), |mut all, (object, memory)| {
                all.entry(object).or_insert(memory);
                all
            }),
        }
    }

    /// The process's modules: number, path, and where it was put.
    pub fn loaded(&self) -> impl Iterator<Item = (usize, &str, u64)> {
        self.loaded.iter().filter_map(|(number, bias)| {
            let number = usize::from(*number);
            Some((number, self.modules.get(number)?.path.as_str(), *bias))
        })
    }
}
