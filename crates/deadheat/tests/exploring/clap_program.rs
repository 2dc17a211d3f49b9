//! clap parses a subcommand, a flag and a number, behind which lies a race.
use clap::{Arg, ArgAction, Command, value_parser};

static mut HITS: u32 = 0;

fn main() {
    let import = Command::new("import")
        .arg(Arg::new("unlocked").long("no-lock").action(ArgAction::SetTrue))
        .arg(Arg::new("batch").long("batch-size").value_parser(value_parser!(u32)));
    let matches = Command::new("store")
        .arg(Arg::new("verbose").short('v').action(ArgAction::SetTrue))
        .subcommands([Command::new("check"), import])
        .get_matches();
    let thread = std::thread::spawn(|| unsafe { HITS += 1 });
    if let Some(("import", options)) = matches.subcommand() {
        if options.get_flag("unlocked") && options.get_one::<u32>("batch") == Some(&2750) {
            unsafe { HITS += 1 };
        }
    }
    thread.join().unwrap();
    std::hint::black_box(unsafe { HITS });
}
