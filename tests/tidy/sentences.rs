//! Finds checks that describe their findings outside of a module named `text`.

use super::{Code, Source, Violation, is_within, only_for_tests, repository};

/// What gives a finding its summary: the text that begins it, and the one that ends it.
const SUMMARIES: &[(&str, &str)] = &[
    ("Finding::new(", ")"),
    ("Finding::pass(", ")"),
    ("Finding::fail(", ")"),
    ("Finding::inconclusive(", ")"),
    (".summary +=", ";"),
];

fn violations(source: &Source) -> Vec<Violation> {
    let is_check = ["crates/consistency/src/", "crates/judge/src/"]
        .iter()
        .any(|folder| source.path.starts_with(folder));
    let is_text = source.path.ends_with("/text.rs");
    if !is_check || source.only_tests || is_text {
        return vec![];
    }
    let code = source.code();
    let mut found = vec![];
    for (at, line) in code.iter().enumerate().filter(|(_, line)| !line.in_test) {
        let starts = SUMMARIES.iter().filter_map(|(start, end)| {
            let (_, rest) = line.text.split_once(start)?;
            Some((rest, *end))
        });
        for (rest, end) in starts {
            if has_literal(rest, &code[at + 1..], end) {
                let rule = "a sentence about a finding belongs in a module named `text`";
                found.push(source.violation(line.number, rule));
            }
        }
    }
    found
}

/// Whether there is a string literal before the end of an expression that can span several lines.
fn has_literal(first: &str, others: &[Code], end: &str) -> bool {
    let mut open = 0;
    let lines = std::iter::once(first).chain(others.iter().map(|line| line.text));
    for c in lines.flat_map(str::chars) {
        match c {
            '"' => return true,
            _ if open == 0 && end.contains(c) => return false,
            '(' => open += 1,
            ')' => open -= 1,
            _ => {}
        }
    }
    false
}

#[test]
fn checks_describe_findings_in_text_modules() {
    let files = repository();
    let rust: Vec<_> = files.into_iter().filter(|(path, _)| path.ends_with(".rs")).collect();
    let only_tests = only_for_tests(&rust);
    let found = rust.iter().flat_map(|(path, text)| {
        let only_tests = is_within(path, &only_tests);
        violations(&Source { path, text, only_tests })
    });
    let list: Vec<String> = found.map(|violation| violation.to_string()).collect();
    assert!(list.is_empty(), "{} sentences outside `text`:\n{}", list.len(), list.join("\n"));
}

#[test]
fn sentence_outside_of_a_text_module_is_reported() {
    let lines = |path: &str, text: &str| {
        let found = violations(&Source { path, text, only_tests: false });
        found.iter().map(|violation| violation.line).collect::<Vec<_>>()
    };
    let check = "crates/judge/src/a.rs";
    let long = "fn f() {\n    Finding::new(\n        Code::Ok,\n        format!(\"x\"),\n    )\n}";
    assert_eq!(lines(check, long), [2]);
    assert_eq!(lines(check, "finding.summary += &format!(\"; {n} more\");"), [1]);
    assert_eq!(lines(check, "Finding::new(code(a), text::all(n)).about(\"k0\")"), [0; 0]);
    assert_eq!(lines("crates/judge/src/a/text.rs", long), [0; 0]);
    assert_eq!(lines("src/cli/a.rs", long), [0; 0]);
}
