//! The report of a panic.

use std::backtrace::Backtrace;
use std::io;
use std::io::Write;

/// From now on, a panic prints its backtrace also without `RUST_BACKTRACE`: a pod would have to be recreated to set that
/// variable, and the crash may not happen again.
pub fn print_backtraces() {
    std::panic::set_hook(Box::new(|panic| {
        let version = env!("CARGO_PKG_VERSION");
        let backtrace = Backtrace::force_capture();
        let _ = writeln!(
            io::stderr(),
            "kraftlet {version} {panic}\nThis is a bug. Report it with this backtrace:\n{backtrace}"
        );
    }));
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    const INNER_RUN: &str = "KRAFTLET_TEST_CRASH";

    /// The hook is global, so the test starts itself in another process.
    #[test]
    fn panic_prints_a_backtrace() {
        if std::env::var_os(INNER_RUN).is_some() {
            print_backtraces();
            panic!("on purpose");
        }
        let mut inner = Command::new(std::env::current_exe().unwrap());
        inner.args(["panic_prints_a_backtrace", "--nocapture"]).env(INNER_RUN, "1").env_remove("RUST_BACKTRACE");
        let printed = String::from_utf8(inner.output().unwrap().stderr).unwrap();
        let (message, backtrace) = printed.split_once("backtrace:\n").expect(&printed);
        assert!(message.contains("panicked at src/program/crash.rs:") && message.contains("on purpose"), "{message}");
        assert!(backtrace.contains("crash::tests::panic_prints_a_backtrace"), "{backtrace}");
    }
}
