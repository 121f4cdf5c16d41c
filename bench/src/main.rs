//! The `corelog-bench` binary.

fn main() -> std::process::ExitCode {
    corelog_bench::run()
}
