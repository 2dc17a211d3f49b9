//! The examples and notes at the end of each command's help.

pub const TOP_LEVEL_HELP_EXAMPLES: &str = "\
Test a cargo, CMake, Meson or Make project, and check a fix:

  deadheat test
  deadheat replay F1
  deadheat verify F1

Hunt in one program:

  deadheat cc -g -O1 -pthread bank.c -o bank
  deadheat hunt -- ./bank 100

Exit status: 0 no bug proven, 1 at least one bug proven, 2 wrong usage, 3 deadheat
could not finish (the findings so far are still reported).";

/// The last lines of deadheat's top-level help, in both its short and its long form.
pub const TOP_LEVEL_HELP_FOOTER: &str = "\
`deadheat COMMAND -h` lists the common options, and `--help` all of them.
`deadheat --version` prints the version.";

pub const HUNT_AFTER_HELP: &str = "\
Examples:

  deadheat hunt -- ./bank 100                 the usual hunt, at most a minute
  deadheat hunt --budget 5m -- ./server-test  more time
  deadheat hunt --fail-fast -- ./bank 100     stop at the first proven bug
  deadheat hunt --require-complete -- ./bank  in CI: status 3 if the hunt is incomplete
  deadheat hunt --runs 50 -j 8 -- ./bank      the same result every time, at any -j
  deadheat hunt --setup 'rm -f out.db' -- ./app
  deadheat hunt --with 'redis-benchmark -p 7000' --ready 7000 -- ./redis-server --port 7000
  deadheat hunt --format sarif --output races.sarif -- ./app < input.txt
  deadheat hunt --suppressions tsan.supp --exit-code 66 -- ./app   as for TSan

A hunt runs the program under many schedules, and reproduces each bug that it sees.
Results are kept in the store, .deadheat/ beside the program.

The last line gives the result, the number of schedules, and what to do next.

Verdicts for --fail-on: suspected (unproven), timing (a timing assumption), real (a bug),
harmful (a bug with which the program fails).";

pub const DETECT_AFTER_HELP: &str = "\
Examples:

  deadheat detect -- ./bank 100               list the candidates of one run
  deadheat detect --stdin input.txt -- ./app

`deadheat confirm` then tries to prove the candidates. `deadheat hunt` does both.";

pub const EXPLORE_AFTER_HELP: &str = "\
Examples:

  deadheat explore -- ./server-test 8         generate inputs, starting from this one
  deadheat explore --budget 5m -- ./parser < sample.txt
  deadheat hunt --explore -- ./bank 100       also prove the bugs that they reach
  deadheat hunt --explore --scan -- ./bank    aim at the static warnings first
  deadheat explore --fixed arguments,environment --with ./client -- ./server
  deadheat hunt --input i1a2b3c4d -- ./bank   hunt with a generated input

The input is the program's arguments, standard input, environment, random numbers and
time. deadheat makes a symbolic build from the bitcode in the program and runs it under
one deterministic schedule. A solver then finds inputs that flip its branches. Crashes,
failed assertions and hangs that an input causes are findings too.

The symbolic build is made once, and its time does not count against the budget.";

pub const SELECT_AFTER_HELP: &str = "\
Examples:

  deadheat select --inputs tests.txt -- ./server-test    choose inputs and functions
  deadheat select --inputs corpus/ -- ./parser @@        each file is an input
  deadheat hunt --inputs tests.txt -- ./server-test      hunt with the chosen ones

Each line of the list is one input: any of stdin=FILE env=NAME=VALUE cwd=DIR files=DIR,
then arguments to append. # begins a comment.

Each input runs once, recording only function entries, exits and synchronisation. Two
functions are concurrent if no lock and no wait keeps them apart. The measurements are
kept in the store.

Exit status: 0 done, 2 wrong usage, 3 an input could not be measured.";

pub const CONFIRM_AFTER_HELP: &str = "\
Examples:

  deadheat confirm -- ./bank 100              try all stored candidates
  deadheat confirm F3 F5 --budget 5m -- ./bank 100

Give the same program and arguments as to `deadheat detect`.";

pub const REPORT_AFTER_HELP: &str = "\
Examples:

  deadheat report F1                          one finding in full
  deadheat report F1 --format brief           the same as short JSON
  deadheat report --store build/.deadheat --format json
  deadheat report --program ./bank --format sarif --output bank.sarif
  deadheat report --store build/.deadheat --all --format junit

The human format lists every program and input in the store, the latest first. The other
formats hold one program, the latest or that of --program, and name the others in a note.
With --all, every format has one report of everything, as `deadheat test` writes it.";

pub const BUILD_AFTER_HELP: &str = "\
Examples:

  deadheat build -- make -j4
  deadheat build -- sh -c './configure && make'
  deadheat build -- cmake -S . -B out && deadheat build -- cmake --build out
  deadheat build -- sh -c 'make CC=\"$CC\" CXX=\"$CXX\"'    for a makefile that sets CC itself
  deadheat build --bitcode-only -- make       only keep bitcode, for `deadheat scan`

The command runs with CC and CXX set to deadheat's compilers, which also stand in for cc,
gcc, clang, c++, g++ and clang++ on PATH. Tools that run during the build (CC_FOR_BUILD)
get the native compiler. Outside a hunt, the built program behaves as usual.

A summary lists what was instrumented and what was not; races in uninstrumented code are
not detected. Clean before the first build, since files that are up to date are not
compiled again. DEADHEAT_NOTES=1 prints what is changed on each compiler command line.

Exit status: the command's; 2 wrong usage, 3 a part of deadheat is missing.";

pub const DOCTOR_AFTER_HELP: &str = "\
Prints one line for each requirement:

  ok       it is met
  limited  deadheat works without it; the line says what you lose
  MISSING  deadheat needs it; the line says how to get it

It checks the processor, the compiler (DEADHEAT_CLANG names another), deadheat's runtime and
pass (DEADHEAT_LIB names another directory), free space in /dev/shm, the isolation of runs
(overlays and namespaces), and gdb. It then builds a small program, proves its race and
replays it.

Exit status: 0 nothing is missing, 3 something is.";

pub const REPLAY_AFTER_HELP: &str = "\
Examples:

  deadheat replay F1              repeat the run of finding F1, with the same schedule
  deadheat replay --gdb F1        stop in gdb at the decisive step
  deadheat replay TOKEN -- ./bank 100
  deadheat replay F1.tar.gz       a file that `deadheat bundle` wrote

Exit status: 0 the run repeated exactly, 3 it did not.";

pub const TABLE_AFTER_HELP: &str = "\
Examples:

  deadheat table programs.txt                     at most a minute for each program
  deadheat table --budget 5m --plain 100 --format markdown programs.txt

Each line of the list is one program: any of stdin=FILE env=NAME=VALUE cwd=DIR, then its
name and arguments as shell words. # begins a comment. Names with a slash are relative
to the list's directory.

Columns: seconds of a native run, of phase 1 (detection) and of phase 2 (directed runs,
random schedules, minimisation); runs; candidates; real and harmful findings; native runs
that failed; the number of the hunt's first failing run; and the mean share of directed
runs that reproduce a finding. `deadheat report` prints the findings themselves.

Exit status: 0 no bug proven, 1 a bug proven in some program, 2 wrong usage, 3 a program
could not be tested or, with --require-complete, nothing was found and a hunt is incomplete.";

pub const SCAN_AFTER_HELP: &str = "\
Examples:

  deadheat scan ./server                          built with deadheat cc or deadheat build
  deadheat scan ./server libplugin.so             with a library that it loads
  deadheat scan --compile-commands build/compile_commands.json
  deadheat scan module.bc                         bitcode of clang 22 or rustc
  deadheat scan --format json -o known.json ./server
  deadheat scan --baseline known.json --fail-on confident ./server      only new warnings
  deadheat scan --with-hunts .deadheat ./server   use what hunts have seen

A scan lists one warning for each variable or field, and only those with evidence for them;
--all lists the rest. It proves nothing, so all its findings are suspected. `deadheat hunt
--scan` tries to prove them.

Exit status: 0 done, 1 something was found (with --fail-on confident or suspected),
2 wrong usage, 3 no bitcode could be read.";

pub const COMPLETIONS_AFTER_HELP: &str = "\
Examples:

  deadheat completions bash > ~/.local/share/bash-completion/completions/deadheat
  deadheat completions zsh > ~/.zfunc/_deadheat
  deadheat completions fish > ~/.config/fish/completions/deadheat.fish

`make install` and the packages install these three already.";
