//! Lets a fork server keep a [`Residue`] (state left over from its runs), and determines which runs could have noticed it.

use super::Stage;
use crate::run::network::Remains;
use crate::run::records::Records;
use crate::run::server::Server;
use deadheat_wire::residue::Residue;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{MutexGuard, PoisonError};

/// Whether a run with these records could have noticed this leftover state. That is assumed if the runtime has not seen or recorded
/// everything.
fn could_observe_leftover_state(records: &Records, residue: Residue) -> bool {
    let is_unseen = records.lost > 0 || !records.helpers.is_empty() || !records.uncontrolled.is_empty();
    is_unseen || records.may_notice.contains(&residue)
}

impl Stage {
    /// The kinds of leftover state that some run of this program could have noticed. Its further runs get fork servers without them.
    fn lock_forbidden_leftover_state_kinds(&self) -> MutexGuard<'_, BTreeSet<Residue>> {
        self.serving.avoided.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the fork server is free of all leftover state that this program's runs could notice.
    pub(super) fn accepts_residue_of(&self, server: &Server) -> bool {
        self.lock_forbidden_leftover_state_kinds().is_disjoint(&server.residue)
    }

    /// Whether the run with these records could have noticed state that earlier runs left in the server, and must be repeated on another
    /// one.
    pub(super) fn is_disturbed(&self, server: &Server, records: &Records) -> bool {
        let all = [Residue::Ports, Residue::Libraries].into_iter();
        let noticed = BTreeSet::from_iter(all.filter(|residue| could_observe_leftover_state(records, *residue)));
        self.lock_forbidden_leftover_state_kinds().extend(&noticed);
        !noticed.is_disjoint(&server.residue)
    }

    /// Notes the state that a run with these records has left in the fork server, for the kinds that this program's runs do not notice.
    pub(super) fn keep_residue(&self, server: &mut Server, records: &Records) {
        let avoided = self.lock_forbidden_leftover_state_kinds().clone();
        // The runtime does not see the sockets of a program that makes its own system calls.
        let has_seen_sockets = records.rare_work.connections > 0;
        if has_seen_sockets && !avoided.contains(&Residue::Ports) && server.network() == Remains::Ports {
            server.residue.insert(Residue::Ports);
        }
        if !avoided.contains(&Residue::Libraries) && self.has_covered_library(server, records) && !server.unchanged() {
            server.residue.insert(Residue::Libraries);
        }
    }

    /// Whether a run with these records has loaded a shared library from one of the fork server's overlay file systems.
    pub(super) fn has_covered_library(&self, server: &Server, records: &Records) -> bool {
        let mut libraries = records.libraries(0).map(|(path, _)| Path::new(path));
        libraries.any(|path| path != self.program.file && server.covers(path))
    }
}
