//! Lets a server keep a [`Residue`] of its runs, and tells which runs could have noticed that.

use super::Stage;
use crate::run::network::Remains;
use crate::run::records::Records;
use crate::run::server::Server;
use deadheat_wire::residue::Residue;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{MutexGuard, PoisonError};

/// Whether a run with these records could have noticed it. That is assumed if the runtime has not seen or recorded all.
fn may_notice(records: &Records, residue: Residue) -> bool {
    let is_unseen = records.lost > 0 || !records.helpers.is_empty() || !records.uncontrolled.is_empty();
    is_unseen || records.may_notice.contains(&residue)
}

impl Stage {
    /// The kinds that some run of this stage could have noticed. Its further runs get servers without those.
    fn avoided(&self) -> MutexGuard<'_, BTreeSet<Residue>> {
        self.serving.avoided.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the server can make a run of this stage.
    pub(super) fn accepts_residue_of(&self, server: &Server) -> bool {
        self.avoided().is_disjoint(&server.residue)
    }

    /// Whether the server's run with these records must be repeated by another server.
    pub(super) fn is_disturbed(&self, server: &Server, records: &Records) -> bool {
        let all = [Residue::Ports, Residue::Libraries].into_iter();
        let noticed = BTreeSet::from_iter(all.filter(|residue| may_notice(records, *residue)));
        self.avoided().extend(&noticed);
        !noticed.is_disjoint(&server.residue)
    }

    /// Notes what a run with these records has left in the server, as far as this stage accepts that.
    pub(super) fn keep_residue(&self, server: &mut Server, records: &Records) {
        let avoided = self.avoided().clone();
        // The runtime does not see the sockets of a program that makes its own system calls.
        let has_seen_sockets = records.rare_work.connections > 0;
        if has_seen_sockets && !avoided.contains(&Residue::Ports) && server.network() == Remains::Ports {
            server.residue.insert(Residue::Ports);
        }
        if !avoided.contains(&Residue::Libraries) && self.has_covered_library(server, records) && !server.unchanged() {
            server.residue.insert(Residue::Libraries);
        }
    }

    /// Whether a run with these records has a library that lies in one of the server's overlays.
    pub(super) fn has_covered_library(&self, server: &Server, records: &Records) -> bool {
        let mut libraries = records.libraries(0).map(|(path, _)| Path::new(path));
        libraries.any(|path| path != self.program.file && server.covers(path))
    }
}
