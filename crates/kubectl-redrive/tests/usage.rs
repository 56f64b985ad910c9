//! What needs no cluster. This file also makes `cargo test --workspace` build the program, which the operator's tests run.

use std::process::Command;

#[test]
fn every_command_has_a_help() {
    let run = |words: &[&str]| {
        let output = Command::new(env!("CARGO_BIN_EXE_kubectl-redrive")).args(words).output().expect("it runs");
        assert!(output.status.success(), "{words:?}: {output:?}");
        String::from_utf8(output.stdout).expect("text")
    };
    let offered = run(&["__complete", ""]);
    assert!(offered.contains("replay\n"), "{offered}");
    for command in offered.lines().filter(|word| !["help", ":4"].contains(word)) {
        assert!(run(&[command, "--help"]).contains(&format!("Usage: kubectl redrive {command}")));
    }
}
