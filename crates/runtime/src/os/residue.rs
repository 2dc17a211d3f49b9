//! Reports the calls that could notice state that earlier runs have left behind (a [`Residue`]).

use crate::base::held::Shared;
use crate::base::report;
use crate::os::descriptors::socket_option;
use core::cell::Cell;
use deadheat_wire::record::Record;
use deadheat_wire::residue::Residue;

/// One bit for each kind of `Residue` (state left over from earlier runs) that this run has already reported it may notice.
static REPORTED_LEFTOVER_STATE_KINDS: Shared<Cell<u8>> = Shared::cell(0);

/// Records, once for each kind, that the running thread makes a call that could notice this state left over from earlier runs.
pub fn may_notice(residue: Residue) {
    let bit = 1 << residue as u8;
    if REPORTED_LEFTOVER_STATE_KINDS.replace(REPORTED_LEFTOVER_STATE_KINDS.get() | bit) & bit == 0 {
        report::write(&Record::MayNotice(residue));
    }
}

/// Whether the socket asks to reuse addresses or ports.
pub fn reuses_ports(fd: i32) -> bool {
    [libc::SO_REUSEADDR, libc::SO_REUSEPORT]
        .into_iter()
        .any(|name| socket_option(fd, name) != 0)
}

/// Whether this is a stream socket, whose connections leave state behind in the kernel.
pub fn is_stream(fd: i32) -> bool {
    socket_option(fd, libc::SO_TYPE) == libc::SOCK_STREAM
}
