//! The segment registers: GS holds the offset of the shadow, so a program that sets it cannot be watched.

use super::interpose;
use crate::base::real::real;
use libc::c_int;

/// `arch_prctl`'s code for setting GS (`asm/prctl.h`).
const ARCH_SET_GS: c_int = 0x1001;

/// Gives up before the program sets GS.
pub fn refuse_gs(code: c_int) {
    if code == ARCH_SET_GS {
        refuse("arch_prctl");
    }
}

fn refuse(by: &str) -> ! {
    crate::os::ending::refuse(&alloc::format!(
        "the program sets the register GS ({by}), which deadheat needs itself: it can run natively, but not in a hunt"
    ))
}

/// Instrumented code is about to set GS by an instruction.
#[unsafe(no_mangle)]
extern "C" fn dh_sets_gs() {
    if crate::thread::table::active() {
        refuse("wrgsbase");
    }
}

interpose! {
    fn arch_prctl(_t; code: c_int, address: usize) -> c_int {
        refuse_gs(code);
        real!(arch_prctl: fn(c_int, usize) -> c_int)(code, address)
    }
}
