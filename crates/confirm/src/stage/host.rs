//! What the stages of a suite share.

use crate::run::scratch::Scratch;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};

/// Owns what stages can share. A suite makes one and passes it to each of its stages.
#[derive(Debug, Default)]
pub struct Host {
    scratch: Mutex<Option<Arc<Scratch>>>,
}

impl Host {
    /// The scratch directory, which is made on first use.
    pub(super) fn scratch(&self) -> io::Result<Arc<Scratch>> {
        let mut scratch = self.scratch.lock().unwrap_or_else(PoisonError::into_inner);
        match &*scratch {
            Some(made) => Ok(made.clone()),
            None => Ok(scratch.insert(Arc::new(Scratch::new()?)).clone()),
        }
    }
}
