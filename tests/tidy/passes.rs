//! Finds checks that name a pass themselves, instead of leaving that to `judge::claim`.

use super::{Source, is_within, only_for_tests, repository};

/// The rule itself, the verdicts of programs, and the cases about the drill, which have no requirement.
const EXEMPT: [&str; 6] =
    ["claim.rs", "exec.rs", "validity.rs", "injection.rs", "guards.rs", "protection/restores.rs"];

fn names_a_pass(line: &str) -> bool {
    let comparisons = ["== Code::Ok", "!= Code::Ok", "(Code::Ok, _) |"];
    let line = comparisons.iter().fold(line.to_string(), |line, text| line.replace(text, ""));
    line.contains("Code::Ok") || line.contains("Finding::pass")
}

#[test]
fn only_claims_pass() {
    let rust: Vec<_> = repository().into_iter().filter(|(path, _)| path.ends_with(".rs")).collect();
    let (only_tests, mut found) = (only_for_tests(&rust), vec![]);
    for (path, text) in &rust {
        let file = path.strip_prefix("crates/judge/src/");
        if file.is_none_or(|file| EXEMPT.contains(&file)) || is_within(path, &only_tests) {
            continue;
        }
        let source = Source { path, text, only_tests: false };
        let code = source.code();
        let passes = code.iter().filter(|line| !line.in_test && names_a_pass(line.text));
        found.extend(passes.map(|line| format!("{path}:{}", line.number)));
    }
    assert!(found.is_empty(), "build a `Claim`, and let it decide: {found:#?}");
}

#[test]
fn comparison_is_no_pass() {
    assert!(names_a_pass("true => Code::Ok,") && names_a_pass("Finding::pass(summary)"));
    assert!(!names_a_pass("if code == Code::Ok {"));
}
