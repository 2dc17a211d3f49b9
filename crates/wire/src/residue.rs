//! State that earlier runs may have left in a fork server, and that only a few programs can notice.
//!
//! Removing this state means starting the program again. So a server keeps it, and a run reports each call that could notice it. Such a run
//! is repeated by a new server.

use serde::{Deserialize, Serialize};

/// A kind of state that earlier runs may have left in a fork server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Residue {
    /// Connections in `TIME_WAIT`. They keep a program from binding their ports, unless it asks to reuse those.
    Ports,
    /// Libraries that are mapped from an overlay which was replaced. The loader knows a library by its device, so `dlopen` could load one twice.
    Libraries,
}
