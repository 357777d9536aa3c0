//! The program. Its code is in the library, which cargo can compile while the other crates are still being optimised.

fn main() -> std::process::ExitCode {
    lightcone::main()
}
