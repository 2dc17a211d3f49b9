//! Random litmus tests, and their source in C.

use proptest::prelude::RngExt;
use proptest::test_runner::TestRng;

pub const LOCATIONS: usize = 3;

/// The access modes of RC11, numbered as `__ATOMIC_*`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Mode {
    Relaxed = 0,
    Acquire = 2,
    Release = 3,
    AcqRel = 4,
    SeqCst = 5,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    Load,
    Store,
    Add,
    Swap,
    /// A strong compare-exchange: the value that it expects, and its mode if it fails.
    Exchange(u32, Mode),
    Fence,
}

#[derive(Clone, Copy, Debug)]
pub struct Operation {
    pub thread: usize,
    pub kind: Kind,
    pub location: usize,
    pub mode: Mode,
    /// What it writes or adds. Each operation has a bit of its own.
    pub operand: u32,
}

/// The operations, by thread and then in program order.
pub type Program = Vec<Operation>;

/// The value that each operation has read, or 0, and then the final value of each location.
pub type Outcome = Vec<u32>;

/// A program of two to four threads and at most eight operations. Most threads go from one location to the next, as in a litmus test.
pub fn generate(rng: &mut TestRng) -> Program {
    use Mode::*;
    let (threads, locations) = (rng.random_range(2..=4), [2, 2, 2, LOCATIONS][rng.random_range(0..4)]);
    let mut owners = Vec::from_iter((0..rng.random_range(5..=8)).map(|at| match at < threads + 2 {
        true => at % threads,
        false => rng.random_range(0..threads),
    }));
    owners.sort_unstable();
    let sc_tenths = [1, 3, 8][rng.random_range(0..3)];
    let mut program = Program::new();
    for (at, &thread) in owners.iter().enumerate() {
        let previous = program.last().filter(|previous| previous.thread == thread);
        let is_inside = previous.is_some() && owners.get(at + 1) == Some(&thread);
        let mut mode = |weaker: &[Mode]| match rng.random_range(0..10) < sc_tenths {
            true => SeqCst,
            false => weaker[rng.random_range(0..weaker.len())],
        };
        let (read, write) = (mode(&[Relaxed, Acquire]), mode(&[Relaxed, Release]));
        let update = mode(&[Relaxed, Relaxed, Acquire, Release, AcqRel]);
        let fence = mode(&[Acquire, Release, AcqRel, SeqCst]);
        let expected = [0, 1 << rng.random_range(0..owners.len())][rng.random_range(0..2)];
        let (kind, mode) = match rng.random_range(0..if is_inside { 18 } else { 12 }) {
            0..4 => (Kind::Load, read),
            4..8 => (Kind::Store, write),
            8 => (Kind::Add, update),
            9 => (Kind::Swap, update),
            10..12 => (Kind::Exchange(expected, read), update),
            _ => (Kind::Fence, fence),
        };
        let location = match previous {
            Some(previous) if kind == Kind::Fence => previous.location,
            Some(previous) if rng.random_range(0..4) > 0 => (previous.location + 1) % locations,
            _ => rng.random_range(0..locations),
        };
        let operand = 1 << at;
        program.push(Operation {
            thread,
            kind,
            location,
            mode,
            operand,
        });
    }
    program
}

fn statement(at: usize, operation: &Operation) -> String {
    let (x, value, mode) = (
        format!("&memory[{}]", operation.location),
        operation.operand,
        operation.mode as u8,
    );
    let read = match operation.kind {
        Kind::Load => format!("__atomic_load_n({x}, {mode})"),
        Kind::Store => format!("(__atomic_store_n({x}, {value}, {mode}), 0)"),
        Kind::Add => format!("__atomic_fetch_add({x}, {value}, {mode})"),
        Kind::Swap => format!("__atomic_exchange_n({x}, {value}, {mode})"),
        Kind::Exchange(expected, failure) => {
            let failure = failure as u8;
            format!("{expected}; __atomic_compare_exchange_n({x}, &r{at}, {value}, 0, {mode}, {failure})")
        }
        Kind::Fence => format!("(__atomic_thread_fence({mode}), 0)"),
    };
    format!("  unsigned r{at} = {read};\n")
}

/// A C program. Its first argument chooses a test, and it appends the outcome to the file that its second names.
pub fn source(programs: &[Program]) -> String {
    let (mut functions, mut table) = (String::new(), String::new());
    for (number, program) in programs.iter().enumerate() {
        let operations = Vec::from_iter(program.iter().enumerate());
        table += &format!("  {{{}, {{", program.len());
        for thread in operations.chunk_by(|a, b| a.1.thread == b.1.thread) {
            let name = format!("test{number}_thread{}", thread[0].1.thread);
            let body = String::from_iter(thread.iter().map(|(at, operation)| statement(*at, operation)));
            let results = String::from_iter(thread.iter().map(|(at, _)| format!("  found[{at}] = r{at};\n")));
            functions += &format!("static void *{name}(void *unused) {{\n{body}{results}  return 0;\n}}\n");
            table += &format!("{name}, ");
        }
        table += "}},\n";
    }
    let template = include_str!("main.c").replace("LOCATIONS", &LOCATIONS.to_string());
    template.replace("FUNCTIONS", &functions).replace("TABLE", &table)
}
