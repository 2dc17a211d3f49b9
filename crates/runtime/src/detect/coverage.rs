//! Refuses detection where the program's globals, heap or stacks have no shadow memory.
//!
//! Other mappings without shadow memory only make the search incomplete ([`crate::detect::outside`]).

use crate::detect::shadow;

/// Ends the run with an error unless `address` has shadow memory. `what` names the memory in the message.
#[inline]
pub fn require(address: u64, what: &str) {
    if shadow::covered(address, 1).is_empty() {
        exit_for_missing_shadow_memory(address, what);
    }
}

#[cold]
fn exit_for_missing_shadow_memory(address: u64, what: &str) -> ! {
    crate::os::ending::refuse(&alloc::format!(
        "{what} is at {address:#x}, where deadheat has no shadow memory, so races in it cannot be detected; link the \
         program as position-independent, use the default address space layout (not `setarch -L` or \
         vm.legacy_va_layout), and do not ask for memory at fixed addresses"
    ))
}
