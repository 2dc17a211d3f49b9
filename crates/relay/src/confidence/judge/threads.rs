//! Facts that the confidence rules need about threads and objects: which threads run concurrently, and which objects exist only once.

use super::{ConfidenceJudge, GroupedAccess, call_chain_policy};
use crate::contexts::guarded_access::ClassKey;
use crate::domain::access_path::{Root, Site};
use crate::domain::state::Status;
use crate::program::models::RootKind;
use crate::threads::thread_root::Start;
use crate::warnings::lock_order::LockCycle;
use deadheat_ir::FunctionId;

impl ConfidenceJudge<'_> {
    /// Whether the access path (a variable with its field offsets and dereferences) of these accesses names the same memory in every thread
    /// that uses it.
    pub(super) fn is_same_memory_in_all_threads(&self, class: &ClassKey) -> bool {
        let Some(path) = class.path.as_deref().filter(|path| !path.is_indexed()) else {
            return false;
        };
        match path.root {
            Root::Global(number) => {
                path.steps.len() <= 2
                    && !self.compared.subject.is_thread_local(number)
                    && (!path.loads() || self.compared.subject.has_start)
            }
            Root::Local(site) | Root::Fresh(site) => {
                !path.loads() && self.found.single.get(site.function as usize) == Some(&true) && !self.is_in_loop(site)
            }
            _ => false,
        }
    }

    pub(super) fn is_in_loop(&self, site: Site) -> bool {
        let innermost = &self.compared.subject.shapes[site.function as usize].innermost;
        innermost
            .get(self.instruction_facts().calls.block_index_of(site))
            .is_none_or(Option::is_some)
    }

    /// The kind of a thread root (an entry point of concurrent code, such as a thread's start function or a signal handler). A function
    /// whose address is only passed to other code counts as a thread if a run has started a thread with it.
    pub(super) fn effective_root_kind(&self, root: usize) -> RootKind {
        let root = &self.found.roots[root];
        match self.options.observed.threads.contains_key(&root.key.function) {
            true if root.kind == RootKind::Handed => RootKind::Thread,
            _ => root.kind,
        }
    }

    /// Whether several threads of the thread root (kind of thread) with this number run at once: a loop creates them, or a run has shown
    /// two.
    pub(super) fn is_thread_pool(&self, number: usize) -> bool {
        let root = &self.found.roots[number];
        let is_observed = self
            .options
            .observed
            .threads
            .get(&root.key.function)
            .is_some_and(|count| *count > 1);
        let Start::Creation(creation) = root.key.start else {
            return root.many;
        };
        let is_in_loop = |creator: &usize| {
            let mut callers = self.routes.edges[*creator]
                .callers_of(FunctionId::new(creation.function))
                .peekable();
            let edges = callers
                .by_ref()
                .flat_map(|caller| self.routes.edges[*creator].calls_from(caller));
            let sites: Vec<Site> = edges
                .filter(|edge| edge.callee.number() == creation.function)
                .map(|edge| edge.site)
                .collect();
            self.is_in_loop(creation)
                || sites
                    .iter()
                    .any(|site| self.is_in_loop(*site) && !self.instruction_facts().is_in_blocking_loop(*site))
        };
        is_observed || root.many && root.kind == RootKind::Thread && root.creators.iter().any(is_in_loop)
    }

    /// Whether only the access's own thread can reach it, and that thread exists once. Then it does not matter which of the functions
    /// stored in a field an indirect call goes to: if the access is made at all, this thread makes it.
    pub(super) fn is_reached_by_one_thread(&self, access: &GroupedAccess<'_>) -> bool {
        let own = access.class.root;
        let is_thread = |root: &usize| self.effective_root_kind(*root) != RootKind::Handler;
        let mut others = (0..self.found.roots.len())
            .filter(|root| *root != own)
            .filter(is_thread);
        self.compared.subject.has_start
            && !self.found.roots[own].many
            && others.all(|root| {
                self.routes
                    .best_chain_to(access.instruction_site(), call_chain_policy(root, None, true, true))
                    .is_none()
            })
    }

    /// Whether the threads of two accesses exist at the same time in some run, and are not alternatives.
    pub(super) fn can_threads_coexist(&self, a: &ClassKey, b: &ClassKey) -> bool {
        if a.root == b.root {
            return self.is_parallel[a.root];
        }
        let knows = |a: &ClassKey, b: &ClassKey| match self.found.roots[b.root].key.start {
            Start::Creation(site) => matches!(a.threads.get(&site), Some(Status::Live | Status::Many)),
            Start::Program | Start::AnyTime => true,
        };
        let is_nested = |root: usize| self.found.roots[root].creators.iter().any(|creator| *creator > 0);
        self.options.always_parallel || knows(a, b) || knows(b, a) || is_nested(a.root) || is_nested(b.root)
    }

    /// The thread creation call in `ancestor`'s thread from which `root`'s threads descend.
    pub(super) fn creation_site_in_ancestor(&self, ancestor: usize, mut root: usize) -> Option<Site> {
        let roots = &self.found.roots;
        if self.options.always_parallel || ancestor == root || !self.compared.subject.has_start {
            return None;
        }
        for _ in 0..roots.len() {
            let Start::Creation(site) = roots[root].key.start else {
                break;
            };
            if roots[root].creators.contains(&ancestor) {
                return Some(site);
            }
            root = *roots[root].creators.first()?;
        }
        None
    }

    /// Whether a lock-order cycle is probably a real deadlock: it has two locks, is reached through calls with known targets, and no
    /// unidentified lock could prevent the deadlock.
    pub(in crate::confidence) fn is_likely_real_deadlock(&self, cycle: &LockCycle) -> bool {
        let [a, b] = &cycle.edges[..] else { return false };
        let is_clear = [(a, b), (b, a)].into_iter().all(|(edge, other)| {
            let beside = self.creation_site_in_ancestor(edge.root, other.root);
            let chain = self
                .routes
                .best_chain_to(edge.at.site, call_chain_policy(edge.root, beside, false, true));
            self.effective_root_kind(edge.root) == RootKind::Thread
                && chain.is_some_and(|chain| usize::from(chain.locks) <= edge.all.len())
        });
        is_clear && (a.root != b.root || self.is_parallel[a.root])
    }
}
