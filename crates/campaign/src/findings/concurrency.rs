//! The concurrency coverage of one run.

use crate::findings::describe::Names;
use crate::program::context::Context;
use crate::program::site_index::SiteIndex;
use crate::program::user_lines;
use deadheat_confirm::Records;
use deadheat_model::SiteId;
use deadheat_report::call::{Call, Effect};
use deadheat_report::concurrency::{Concurrency, Files};
use deadheat_wire::plan::{Mode, Plan, Policy};

/// The plan of a run that measures it.
pub fn plan(usual: &Plan) -> Plan {
    let mut plan = Plan::new(Mode::Functions, Policy::Fifo);
    plan.hang_yields = usual.hang_yields;
    plan.extension.second.records_contention = true;
    plan
}

/// What a run of [`plan`] has covered.
pub fn of(records: &Records, sites: &SiteIndex) -> Concurrency {
    let mut reached = Files::new();
    let of_modules = records.reached.iter().flat_map(|of| {
        let site = |(_, index, _): &(u32, u32, u64)| SiteId {
            module: of.module,
            index: *index,
        };
        of.sites.iter().map(site)
    });
    for frame in of_modules.filter_map(|site| user_lines::statement(&sites.site(site)?)) {
        user_lines::entry(&mut reached, &frame).concurrent = 1;
    }
    let mut names = Names::new(sites);
    for calls in &records.contention {
        let context = Context::of(records, calls.process);
        let mut described = names.of(&context);
        for call in &calls.record {
            // The locks and atomics inside other calls, such as `thread::spawn`, are not the user's to test.
            let is_users = |call: &Call| call.callee.is_none() || call.effect == Some(Effect::Locks);
            if let Some(own) = Call::of(&described.stack(&call.stack, call.is_atomic), true).filter(is_users) {
                let line = user_lines::entry(&mut reached, &own.at);
                line.concurrent |= u32::from(call.is_concurrent);
                line.contended = line.contended.max(Some(call.is_contended.into()));
            }
        }
    }
    let is_finished = !records.contention.is_empty();
    Concurrency {
        measured: is_finished.into(),
        stopped: (!is_finished).into(),
        reached,
        programs: vec![sites.user_lines()],
    }
}
