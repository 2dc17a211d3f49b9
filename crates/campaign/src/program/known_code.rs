//! Whether all code that a program runs was compiled here and was looked into, so that its threads may be exchanged in user
//! space (the runtime's `switching`): a system call that is hidden in other code would be made for another thread.

use crate::program::site_index::SiteIndex;
use deadheat_confirm::PerFile;
use deadheat_confirm::Records;
use deadheat_confirm::Stage;

/// Has further runs exchange threads in user space if, by its files and the records of an ordinary run, that is safe.
pub fn exchange_threads(stage: &mut Stage, ordinary: &Records) {
    let Some(started) = &ordinary.started else { return };
    let paths: Vec<String> = ordinary.modules.iter().map(|module| module.path.clone()).collect();
    let Some(program) = paths.first().cloned() else { return };
    let calls = ordinary.modules.iter().any(|module| module.calls);
    if !calls && started.opaque_libraries.is_empty() && !paths.iter().any(|path| has_opaque_code(path)) {
        stage.exchange_threads(program);
    }
}

/// The same for a stage that has made no run yet. Its runs are repeated if they load code that is not known.
pub fn try_exchanging_threads(stage: &mut Stage) {
    stage.try_exchanging_threads(|path| !has_opaque_code(path));
}

fn has_opaque_code(path: &str) -> bool {
    static OPAQUE: PerFile<bool> = PerFile::new();
    OPAQUE.get(path.as_ref(), || SiteIndex::of_paths(&[path.into()]).opaque_code())
}
