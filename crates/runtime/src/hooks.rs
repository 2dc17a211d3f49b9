//! Everything that a layer uses of a higher one: mostly the scheduler telling the detectors what happened.
//!
//! These are plain re-exports, so the calls are inlined. A lower layer imports the module from here under its usual name.

pub mod annotations {
    pub(crate) use crate::detect::annotations::benign;
}
pub mod concolic {
    pub mod sources {
        pub(crate) use crate::concolic::sources::finish;
    }
}
pub mod dead_frame {
    pub(crate) use crate::detect::dead_frame::{check, check_wait};
}
pub mod event_trace {
    pub(crate) use crate::direct::event_trace::{comes, ends, resumes, waits};
}
pub mod hazards {
    pub(crate) use crate::detect::hazards::{process_ends, spoiled_errno};
}
pub mod intercept {
    pub(crate) use crate::intercept::{exports, leave, notices, passes_allocations};
    pub mod cancel {
        pub(crate) use crate::intercept::cancel::{arrives, test};
    }
    pub mod crash_handlers {
        pub(crate) use crate::intercept::crash_handlers::run;
    }
    pub mod mutex {
        pub(crate) use crate::intercept::mutex::{owner_died, process_ends};
    }
    pub mod once {
        pub(crate) use crate::intercept::once::settled;
    }
    pub mod rwlock {
        pub(crate) use crate::intercept::rwlock::{SHARED, readable, writable};
    }
    pub mod shared {
        pub(crate) use crate::intercept::shared::{signals, word_of};
    }
    pub mod threads {
        pub(crate) use crate::intercept::threads::vanished;
    }
    pub mod unmodelled {
        pub(crate) use crate::intercept::unmodelled::{may_run_out, may_wake};
    }
}
pub mod journal {
    pub(crate) use crate::detect::journal::{Passed, Points, is_open, settle, settle_own, signal_came};
}
pub mod lock_order {
    pub(crate) use crate::detect::lock_order::{gave, passed, passed_through, refreshed, spot, spot_of, took};
}
pub mod misuse {
    pub(crate) use crate::detect::misuse::process_ends;
}
pub mod observe {
    pub(crate) use crate::detect::observe::{
        acquire_edge, acquired, back_edges, clocks, finish, follows_edges, forget, gave, has_lock_edges, held,
        looks_for_unordered, mutex, object, passed_through, release_edge, released, switched, target_hits,
        thread_ended, thread_started, told, took, turn,
    };
}
pub mod outside {
    pub(crate) use crate::detect::outside::let_through;
}
pub mod quarantine {
    pub(crate) use crate::direct::quarantine::{dies, faulted, is_free, synchronised};
}
pub mod reads_from {
    pub(crate) use crate::detect::reads_from::enabled;
}
pub mod reload {
    pub(crate) use crate::process::reload::{is_abandoned, map_stubs};
}
pub mod repeated_loads {
    pub(crate) use crate::detect::repeated_loads::end;
}
pub mod serve {
    pub mod checkpoint {
        pub(crate) use crate::process::serve::checkpoint::system_call;
    }
}
pub mod site {
    pub mod hot {
        pub(crate) use crate::site::hot::{open_gates, synchronises};
    }
}
pub mod start {
    pub(crate) use crate::process::start::{
        is_controlled, libraries, recorded_of_child, self_check, started, synchronises,
    };
}
pub mod start_up {
    pub(crate) use crate::process::start_up::{before_thread, end};
}
pub mod successions {
    pub(crate) use crate::detect::successions::{comes, ends, finish, hash, start, took};
}
pub mod targets {
    pub(crate) use crate::direct::targets::{frame_of, has_stopped, met, recent_atomics};
}
pub mod thread {
    pub(crate) use crate::sched::thread::Thread;
}
pub mod token {
    pub(crate) use crate::sched::token::me_unsettled;
}
pub mod unseen {
    pub(crate) use crate::detect::unseen::kernel_mask;
}
pub mod weak {
    pub(crate) use crate::detect::weak::barrier;
}
