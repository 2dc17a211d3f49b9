//! The symbolisers of a program, kept between uses: making one reads and inflates debug information.

use deadheat_report::Symboliser;
use std::collections::HashMap;
use std::sync::{Arc, Mutex};

/// Symbolisers by the paths and load addresses of their files.
pub type SymbolisersByModules = HashMap<Vec<(String, u64)>, Symboliser>;

/// A pool of the symbolisers that are not in use. Clones share the pool.
#[derive(Clone, Default)]
pub struct SymboliserPool(Arc<Mutex<SymbolisersByModules>>);

impl SymboliserPool {
    /// Takes all symbolisers out of the pool. Until they are put back, another user has to create its own.
    pub fn take(&self) -> SymbolisersByModules {
        self.0
            .lock()
            .map(|mut idle| std::mem::take(&mut *idle))
            .unwrap_or_default()
    }

    /// Returns symbolisers to the pool.
    pub fn put_back(&self, used: SymbolisersByModules) {
        if let Ok(mut idle) = self.0.lock() {
            idle.extend(used);
        }
    }
}

impl std::fmt::Debug for SymboliserPool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SymboliserPool")
    }
}
