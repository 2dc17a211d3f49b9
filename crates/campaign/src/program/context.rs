//! The modules and threads of one process of a run, which are needed to symbolise its addresses.

use deadheat_confirm::Records;
use deadheat_model::{ObjectId, ThreadId};
use deadheat_wire::plan::Scheduling;
use deadheat_wire::record::{Memory, Module, ThreadCreated};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;

/// The data about one process of a run that is needed to name its addresses and threads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Context {
    /// A description of the process in words, or `None` for the program's main process; see [`Records::told`].
    pub process: Option<String>,
    /// The executable and shared libraries that the run loaded, indexed by module number.
    pub modules: Vec<Module>,
    /// The modules loaded in this process, each as its index in `modules` and its load bias.
    pub loaded: Vec<(u16, u64)>,
    /// The creation records of the threads of the process and of its ancestors.
    pub threads: Vec<ThreadCreated>,
    /// The schedule of the run, if it was a run of phase 1 (race prediction).
    pub schedule: Option<Scheduling>,
    /// The paths and load addresses of the loaded libraries; not stored.
    #[serde(skip)]
    pub libraries: Vec<(String, u64)>,
    /// The memory region that contains each synchronisation object; not stored.
    #[serde(skip)]
    pub objects: HashMap<ObjectId, Memory>,
    /// The meaning of each label in the stacks, such as a Python frame; not stored.
    #[serde(skip)]
    pub labels: HashMap<u64, deadheat_wire::python::Label>,
    /// The names that the program gave its threads; not stored.
    #[serde(skip)]
    pub thread_names: HashMap<ThreadId, String>,
}

impl Context {
    /// Collects from a run's records the modules, threads and objects of one process, which are needed to symbolise its addresses.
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

    /// The modules loaded in the process, each as its number, path and load bias.
    pub fn loaded(&self) -> impl Iterator<Item = (usize, &str, u64)> {
        self.loaded.iter().filter_map(|(number, bias)| {
            let number = usize::from(*number);
            Some((number, self.modules.get(number)?.path.as_str(), *bias))
        })
    }
}
