//! Notices about tests with a list of inputs, and about explorations (searches for new inputs by symbolic execution and mutation).

use super::Notice;
use crate::words::count;
use std::fmt;

/// The maximum number of stored inputs that a notice names.
const MAX_LISTED_INPUT_IDS: usize = 12;

/// A notice about a list of inputs, or about an exploration (a search for new inputs by symbolic execution and mutation).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InputsNotice {
    /// The result of input selection, which chooses the inputs and functions that race detection needs to cover all concurrent functions.
    Selected {
        /// The number of pairs of functions that run concurrently.
        pairs: usize,
        /// The number of inputs that were chosen.
        chosen: usize,
        /// The number of inputs in the list.
        listed: usize,
        /// The number of functions that race detection covers, summed over the inputs.
        functions_chosen: u64,
        /// The number of functions that ran, summed over the inputs.
        functions: u64,
    },
    /// Input selection skipped some inputs, because they run the same code as the chosen ones.
    OthersSkipped,
    /// The inputs that the selection left out were tested after all.
    OthersAdded,
    /// The hunts with some inputs could not start.
    Failed {
        /// The names of the failed inputs in the store.
        inputs: Vec<String>,
        /// The error's message.
        error: String,
    },
    /// The summary of an exploration.
    Explored {
        /// The number of inputs that ran.
        inputs: u64,
        /// The number of distinct execution paths.
        paths: u64,
        /// The number of branch edges that were taken.
        taken: usize,
        /// The number of branch edges in the program.
        edges: usize,
        /// The number of taken branch edges whose condition depends on input.
        by_input: usize,
        /// The number of branch flips that no input can achieve.
        infeasible: u64,
        /// The number of queries that the solver gave up on.
        undecided: u64,
        /// The number of branch flips that have not been tried yet.
        pending: usize,
        /// Whether the pending branch flips only repeat flips that found nothing new.
        only_repeats: bool,
    },
    /// The limit on how much an input may grow was raised.
    Grew {
        /// The number of bytes by which an input could grow at first.
        from: u32,
        /// The number of bytes by which an input may grow now.
        to: u32,
    },
    /// Raising the limit on the growth of inputs failed with this error.
    GrowthFailed(String),
    /// Inputs were made by mutation.
    Mutated {
        /// The number of inputs that were made by mutation.
        made: u64,
        /// The number of mutated inputs that showed something new.
        kept: u64,
    },
    /// Paths were pruned.
    Pruned {
        /// The number of branch flips that were skipped.
        flips: u64,
        /// The number of paths whose branch flips were skipped.
        paths: u64,
        /// The number of solver queries that pruning took.
        queries: u64,
        /// Whether races behind the skipped branch flips may be missed.
        lossy: bool,
        /// The number of pruned paths that were resumed.
        resumed: u64,
        /// The number of runs that made too many accesses to take part in pruning.
        too_large: u64,
    },
    /// The numbers of paths that were not pruned, by reason.
    NotPruned {
        /// The number of paths kept because no other path reaches one of their branches in the same way.
        no_match: u64,
        /// The number of paths kept because pruning is unsafe: input became concrete, uninstrumented code ran, or a race candidate follows.
        untracked: u64,
        /// The number of paths kept because their memory differs from that of the similar path.
        state: u64,
        /// The number of paths kept because an unsatisfiable core of the similar path does not apply to them.
        core: u64,
    },
    /// The exploration lost precision or coverage this many times.
    Lost(Loss, u64),
    /// Functions without bitcode got input: their symbols and numbers of calls, the most frequent first. Calls through pointers
    /// have an empty symbol.
    Blocked(Vec<(String, u64)>),
    /// An earlier exploration was continued.
    Resumed {
        /// The number of inputs of the earlier exploration.
        inputs: u64,
        /// The number of earlier inputs that had to run again.
        rerun: usize,
    },
    /// The exploration is too large for the store.
    TooLargeToStore,
    /// Storing the exploration failed with this error.
    NotStored(String),
    /// Storing a finding failed with this error.
    FindingNotStored(String),
    /// These inputs took new branch edges and are stored.
    Stored(Vec<String>),
    /// More inputs had new race candidates than one session tests.
    TooManyToHunt {
        /// The number of inputs that had new race candidates or ran new code with threads.
        inputs: usize,
        /// The maximum number of such inputs that one session tests.
        limit: usize,
    },
    /// `explore` found candidates, which it does not prove.
    NotProven,
    /// The search was aimed at static warnings.
    Aimed(AimedWarnings),
}

/// A way in which an exploration (the symbolic search for new inputs) lost precision or coverage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// A run left the path that its input was made for.
    Diverged,
    /// A branch flip was skipped at the limit on flips for its branch edge or path.
    FlipLimit,
    /// A symbolic address or length was fixed to its concrete value.
    Pinned,
    /// A value became concrete in an operation that is not modelled.
    Concretised,
    /// Input went to code without bitcode.
    ForeignCall,
    /// Uninstrumented code changed a symbolic value.
    Stale,
    /// An expression or constraint did not fit into the trace.
    TraceFull,
    /// A run read a file that the exploration cannot vary.
    FixedFile,
    /// An expression disagreed with the concrete value.
    WrongExpression,
    /// A model of the solver did not satisfy its query.
    WrongModel,
    /// A mutated input ran too long.
    SlowMutant,
    /// An input ran much longer than the given one, and no time was left for it.
    Postponed,
    /// An input could not be run.
    NotRun,
    /// An input of the earlier exploration had pending flips that were dropped.
    NotResumed,
    /// The session ended before a failure was repeated.
    NotExamined,
}

/// How many warnings of the static analysis were reached by the search for inputs that was aimed at them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AimedWarnings {
    /// The number of warnings that the user's own input reached.
    pub by_given: usize,
    /// The number of warnings that only other inputs reached.
    pub by_others: usize,
    /// The file and line of each warning that no input reached.
    pub unreached: Vec<(String, u32)>,
    /// The number of warnings beyond the limit on search targets. These are tried only with the user's own input.
    pub beyond_limit: usize,
}

impl From<InputsNotice> for Notice {
    fn from(notice: InputsNotice) -> Notice {
        Notice::Inputs(notice)
    }
}

impl InputsNotice {
    /// Whether the notice only counts what an internal limit left out, so that the user can do nothing about it.
    pub(super) fn is_internal_limit_counter(&self) -> bool {
        use Loss::*;
        matches!(
            self,
            Self::Lost(
                Diverged | Pinned | Stale | TraceFull | WrongExpression | WrongModel | SlowMutant,
                _
            )
        )
    }
}

impl fmt::Display for InputsNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Selected {
                pairs,
                chosen,
                listed,
                functions_chosen,
                functions,
            } => write!(
                f,
                "{pairs} concurrent function pairs: detection under {chosen} of {listed} inputs, in {functions_chosen} of \
                 {functions} functions of all inputs together"
            ),
            Self::OthersAdded => f.write_str(
                "the other inputs were added, because a chosen one showed a bug that is not a data race and the selection covers only races",
            ),
            Self::OthersSkipped => {
                f.write_str("the other inputs run the same code on other data; --no-select uses them too")
            }
            Self::Failed { inputs, error } => match &inputs[..] {
                [input] => write!(f, "input {input}: {error}"),
                _ => write!(f, "{} inputs ({}): {error}", inputs.len(), abbreviated_id_list(inputs)),
            },
            Self::Explored {
                inputs,
                paths,
                taken,
                edges,
                by_input,
                infeasible,
                undecided,
                pending,
                only_repeats,
            } => {
                let (inputs, paths) = (crate::words::count(*inputs, "input"), crate::words::count(*paths, "path"));
                write!(
                    f,
                    "explored {inputs} on {paths}: {taken} of {edges} branch edges taken, {by_input} of them \
                     decided by input; {infeasible} branch flips infeasible, {undecided} undecided, {pending} pending"
                )?;
                if *only_repeats {
                    f.write_str(", which repeat what is known")?;
                }
                Ok(())
            }
            Self::Grew { from, to } => write!(
                f,
                "inputs may now grow by {to} bytes ({from} at first), because longer inputs reached new code"
            ),
            Self::GrowthFailed(error) => write!(f, "inputs could not be made longer: {error}"),
            Self::Mutated { made, kept } => {
                write!(
                    f,
                    "{made} inputs were made by mutation; {kept} of them showed something new"
                )
            }
            Self::NotPruned {
                no_match,
                untracked,
                state,
                core,
            } => write!(
                f,
                "paths not pruned: {no_match} with no similar path, {untracked} with lost input, uninstrumented code \
                 or a candidate, {state} with different memory, {core} with more feasible branches"
            ),
            Self::Pruned {
                flips,
                paths,
                queries,
                lossy,
                resumed,
                too_large,
            } => {
                write!(
                    f,
                    "pruned: {flips} branch flips of {paths} paths were skipped because other paths cover them; that took \
                     {queries} solver queries"
                )?;
                if *lossy {
                    f.write_str("; races behind them may be missed (--prune race-safe)")?;
                }
                if *resumed > 0 {
                    write!(f, "; {resumed} pruned paths were resumed")?;
                }
                if *too_large > 0 {
                    write!(f, "; {too_large} runs made too many accesses to take part")?;
                }
                Ok(())
            }
            Self::Lost(loss, times) if self.is_internal_limit_counter() => write!(f, "{}{times} {}", super::INTERNAL_LIMIT_PREFIX, loss.exploration_loss_text()),
            Self::Lost(loss, times) => write!(f, "{times} {}", loss.exploration_loss_text()),
            Self::Blocked(functions) => {
                f.write_str("input went to code without bitcode, so the solver cannot see what is decided there")?;
                for (n, (symbol, calls)) in functions.iter().take(super::MAX_NAMES_PER_NOTICE).enumerate() {
                    let name = match symbol.as_str() {
                        "" => "through a function pointer".into(),
                        symbol => crate::symbol::demangle(symbol),
                    };
                    write!(f, "{} {name} ({})", if n == 0 { ":" } else { "," }, count(*calls, "call"))?;
                }
                match functions.len().saturating_sub(super::MAX_NAMES_PER_NOTICE) {
                    0 => Ok(()),
                    more => write!(f, " and {more} more"),
                }
            }
            Self::Resumed { inputs, rerun } => write!(
                f,
                "continued an earlier exploration of {inputs} inputs, {rerun} of which had to run again first (--restart \
                 starts from scratch)"
            ),
            Self::TooLargeToStore => {
                f.write_str("the exploration is too large to be stored, so the next one starts from scratch")
            }
            Self::NotStored(error) => write!(f, "the exploration could not be stored: {error}"),
            Self::FindingNotStored(error) => write!(f, "a finding could not be stored: {error}"),
            Self::Stored(ids) if ids.len() == 1 => write!(f, "1 input that took new branch edges is stored: {}", ids[0]),
            Self::Stored(ids) => write!(
                f,
                "{} inputs that took new branch edges are stored: {}",
                ids.len(),
                abbreviated_id_list(ids)
            ),
            Self::TooManyToHunt { inputs, limit } => {
                write!(
                    f,
                    "{inputs} inputs had new candidates or ran new code with threads; at most {limit} of them are used"
                )
            }
            Self::NotProven => f.write_str(
                "`deadheat hunt --explore` proves candidates; `deadheat hunt --input ID` proves those of one input",
            ),
            Self::Aimed(warnings) => warnings.fmt(f),
        }
    }
}

fn abbreviated_id_list(ids: &[String]) -> String {
    let more = if ids.len() > MAX_LISTED_INPUT_IDS { " …" } else { "" };
    ids[..ids.len().min(MAX_LISTED_INPUT_IDS)].join(" ") + more
}

impl Loss {
    fn exploration_loss_text(self) -> &'static str {
        match self {
            Loss::Diverged => "runs left the path that they were made for",
            Loss::FlipLimit => {
                "branch flips were skipped at the limit for their branch edge or path; --max-flips raises it"
            }
            Loss::Pinned => "symbolic addresses or lengths were fixed to their value",
            Loss::Concretised => {
                "values became concrete in operations that are not modelled (floating point, assembly, …)"
            }
            Loss::ForeignCall => {
                "calls passed input to code without bitcode, so their results are concrete; build that code with deadheat"
            }
            Loss::Stale => "expressions were dropped because uninstrumented code had changed the value",
            Loss::TraceFull => "expressions and constraints did not fit the trace",
            Loss::FixedFile => {
                "reads were of files that cannot be varied: they are outside the working directory or too large, or runs are not isolated"
            }
            Loss::WrongExpression => "expressions disagreed with the concrete value",
            Loss::WrongModel => "solutions of the solver did not satisfy their query",
            Loss::SlowMutant => "mutated inputs took too long",
            Loss::Postponed => "inputs ran much longer than the given one and got no full run",
            Loss::NotRun => "inputs could not be run",
            Loss::NotResumed => "inputs of the earlier exploration had pending branch flips that were dropped",
            Loss::NotExamined => "failures were not examined before the end; the next exploration does that",
        }
    }
}

impl fmt::Display for AimedWarnings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (by_given, by_others, unreached) = (self.by_given, self.by_others, self.unreached.len());
        write!(
            f,
            "the search was aimed at {}: {by_given} reached by the given input, {by_others} by others, {unreached} by none",
            count((by_given + by_others + unreached) as u64, "static warning")
        )?;
        for (file, line) in self.unreached.iter().take(super::MAX_NAMES_PER_NOTICE) {
            write!(f, "; {file}:{line}")?;
        }
        if self.beyond_limit > 0 {
            write!(f, "; {} more are tried with the given input", self.beyond_limit)?;
        }
        Ok(())
    }
}
