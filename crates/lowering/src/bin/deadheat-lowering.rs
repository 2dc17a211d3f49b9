//! The worker for LLVM 22. For other versions, `cpp/main.cc` takes the place of this file.

fn main() -> std::process::ExitCode {
    deadheat_lowering::dh_lowering_main().into()
}
