//! Checks the source code of all packages against the project's rules, and reports each violation with its file, line
//! and rule. Further tests cover the rules themselves.
//!
//! The checks read lines, not syntax. Cargo enforces the layers, and clippy the rules that need a parser.
#![allow(clippy::unwrap_used)]

mod builds;
mod essential_tests;
mod import_cycles;
mod sentences;

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};

/// File names that do not describe the contents.
const VAGUE_NAMES: &[&str] = &["utils", "util", "common", "helpers", "helper", "manager", "misc"];

const LINES_MAX: usize = 800;
/// rustfmt enforces this limit, except for long strings and macros.
const CODE_COLUMNS_MAX: usize = 100;
/// Tests may contain long input and output strings. rustfmt limits their other lines.
const TEST_COLUMNS_MAX: usize = 240;
/// rustfmt does not wrap comments.
const COMMENT_COLUMNS_MAX: usize = 120;

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Violation {
    file: String,
    line: usize,
    rule: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{}:{}: {}", self.file, self.line, self.rule)
    }
}

/// A source file: its path relative to the repository, with `/`, and its text.
struct Source<'a> {
    path: &'a str,
    text: &'a str,
    /// Whether the whole file is compiled only for tests.
    only_tests: bool,
}

/// A line of source code without a trailing comment.
struct Code<'a> {
    number: usize,
    text: &'a str,
    in_test: bool,
}

impl<'a> Source<'a> {
    fn violation(&self, line: usize, rule: impl Into<String>) -> Violation {
        Violation { file: self.path.into(), line, rule: rule.into() }
    }

    /// Whether the file is part of a package's `src` folder, and not a helper for tests.
    fn is_product(&self) -> bool {
        let member = self.path.strip_prefix("crates/").and_then(|rest| rest.split_once('/'));
        let (package, path) = member.unwrap_or(("firedrill", self.path));
        package != "testkit" && path.starts_with("src/")
    }

    /// All lines of the file, without comments, with a flag for test code.
    fn code(&self) -> Vec<Code<'a>> {
        let mut lines = vec![];
        let mut test_until: Option<usize> = None; // the indentation of the current test-only item
        let mut is_open = false;
        for (i, line) in self.text.lines().enumerate() {
            let code = line.split_once("// ").map_or(line, |(code, _)| code);
            let code = if line.trim_start().starts_with("//") { "" } else { code };
            let indent = line.len() - line.trim_start().len();
            if test_until.is_none() && code.trim_start().starts_with("#[cfg(test)]") {
                test_until = Some(indent);
                is_open = false;
            }
            let in_test = self.only_tests || test_until.is_some();
            lines.push(Code { number: i + 1, text: code, in_test });
            let Some(item_indent) = test_until else { continue };
            let ends = code.trim_end();
            is_open |= ends.ends_with('{');
            let closes = is_open && indent == item_indent && ends.trim_start().starts_with('}');
            let declares = !is_open && ends.ends_with(';');
            if closes || declares {
                test_until = None;
            }
        }
        lines
    }
}

/// Checks the file's name and length, its first line, the width of its lines, and how it deletes folders.
fn violations(source: &Source) -> Vec<Violation> {
    let mut found = vec![];
    if !source.text.starts_with("//! ") {
        found.push(source.violation(1, "the file does not begin with `//!`: its purpose"));
    }
    let lines = source.text.lines().count();
    if lines > LINES_MAX {
        found
            .push(source.violation(lines, format!("{lines} lines, at most {LINES_MAX}: split it")));
    }
    for part in source.path.split('/') {
        let name = part.strip_suffix(".rs").unwrap_or(part);
        if VAGUE_NAMES.contains(&name) {
            found.push(source.violation(1, format!("`{name}` says nothing about the contents")));
        }
    }
    if source.path.contains("/target/") {
        found.push(source.violation(1, "tools take a folder named `target` for build output"));
    }
    let in_tests: Vec<bool> = source.code().iter().map(|line| line.in_test).collect();
    for (i, line) in source.text.lines().enumerate() {
        let comment = line.trim_start().starts_with("//");
        let limit = match (comment, in_tests[i] || !source.is_product()) {
            (true, _) => COMMENT_COLUMNS_MAX,
            (false, true) => TEST_COLUMNS_MAX,
            (false, false) => CODE_COLUMNS_MAX,
        };
        if limit == CODE_COLUMNS_MAX && line.contains("remove_dir_all") {
            found.push(source.violation(i + 1, "this enters mounts: use `tree::remove`"));
        }
        let columns = line.chars().count();
        if columns > limit {
            found.push(source.violation(i + 1, format!("{columns} columns, at most {limit}")));
        }
    }
    found
}

/// Finds paths that exist only on the author's machine.
fn foreign_paths(file: &str, text: &str) -> Vec<Violation> {
    // Split in two, so that this file does not violate its own rule.
    let roots = [("/wo", "rk/"), ("/ro", "ot/"), ("/ho", "me/")].map(|(a, b)| [a, b].concat());
    let mut found = vec![];
    for (i, line) in text.lines().enumerate() {
        for root in roots.iter().filter(|root| line.contains(root.as_str())) {
            let rule = format!("`{root}...` is a path of one machine");
            found.push(Violation { file: file.into(), line: i + 1, rule });
        }
    }
    found
}

/// The modules that are compiled only for tests (`#[cfg(test)] mod name;`), including their submodules.
fn only_for_tests(files: &[(String, String)]) -> BTreeSet<String> {
    let mut only = BTreeSet::new();
    for (path, text) in files {
        let folder = match path.rsplit_once('/') {
            Some((folder, "mod.rs" | "lib.rs" | "main.rs")) => folder.to_string(),
            _ => path.trim_end_matches(".rs").to_string(),
        };
        let mut lines = text.lines().map(str::trim).peekable();
        while let Some(line) = lines.next() {
            let declared = lines.peek().and_then(|next| next.split("mod ").nth(1));
            if let Some(name) = declared.and_then(|d| d.strip_suffix(';'))
                && line == "#[cfg(test)]"
            {
                only.insert(format!("{folder}/{name}"));
            }
        }
    }
    only
}

fn is_within(path: &str, modules: &BTreeSet<String>) -> bool {
    let module = path.trim_end_matches(".rs").trim_end_matches("/mod");
    modules.iter().any(|m| module == m || module.starts_with(&format!("{m}/")))
}

fn walk(folder: &Path, found: &mut Vec<PathBuf>) {
    let Ok(entries) = std::fs::read_dir(folder) else { return };
    for entry in entries.map(Result::unwrap) {
        let path = entry.path();
        let name = entry.file_name();
        let is_output = name == "target" && folder == firedrill_testkit::repository();
        let skipped = is_output || [".git", "reports", "Cargo.lock"].iter().any(|s| name == *s);
        if skipped {
            continue;
        }
        if path.is_dir() {
            walk(&path, found);
        } else {
            found.push(path);
        }
    }
}

/// Every text file of the repository: its relative path with `/`, and its text.
fn repository() -> Vec<(String, String)> {
    let root = firedrill_testkit::repository();
    let mut paths = vec![];
    walk(root, &mut paths);
    paths.sort();
    let read = |path: PathBuf| {
        let text = std::fs::read_to_string(&path).ok()?; // skips binary files
        let path = path.strip_prefix(root).unwrap().to_str()?.replace('\\', "/");
        Some((path, text))
    };
    paths.into_iter().filter_map(read).collect()
}

#[test]
fn source_code_follows_the_rules() {
    let files = repository();
    let rust: Vec<_> = files.iter().filter(|(path, _)| path.ends_with(".rs")).cloned().collect();
    assert!(rust.len() > 30, "only {} Rust files found: the walk is broken", rust.len());
    let only_tests = only_for_tests(&rust);
    let mut found = vec![];
    for (path, text) in &rust {
        let only_tests = is_within(path, &only_tests);
        found.extend(violations(&Source { path, text, only_tests }));
    }
    for (path, text) in &files {
        found.extend(foreign_paths(path, text));
    }
    found.sort();
    let list: Vec<String> = found.iter().map(Violation::to_string).collect();
    assert!(found.is_empty(), "{} violations of the rules:\n{}", found.len(), list.join("\n"));
}

/// The violations in a file with this text, each with its line.
fn check(path: &str, text: &str) -> Vec<(usize, String)> {
    let text = format!("//! A file.\n{text}");
    let source = Source { path, text: &text, only_tests: false };
    violations(&source).into_iter().map(|b| (b.line, b.rule)).collect()
}

#[track_caller]
fn assert_reported(path: &str, text: &str, line: usize, part: &str) {
    let found = check(path, text);
    assert!(
        found.len() == 1 && found[0].0 == line && found[0].1.contains(part),
        "expected `{part}` in line {line} of {path}, found {found:?}"
    );
}

#[track_caller]
fn assert_passes(path: &str, text: &str) {
    assert_eq!(check(path, text), [], "{path}");
}

#[test]
fn test_only_files_are_recognized() {
    let declares = ("src/report/mod.rs".to_string(), "#[cfg(test)]\nmod specimen;\n".to_string());
    let only = only_for_tests(&[declares]);
    assert!(is_within("src/report/specimen.rs", &only));
    assert!(is_within("src/report/specimen/mod.rs", &only));
    assert!(!is_within("src/report/specimens.rs", &only));
}

#[test]
fn length_width_first_line_and_name_are_checked() {
    let bare = Source { path: "src/a.rs", text: "use x;\n", only_tests: false };
    assert!(violations(&bare)[0].rule.contains("does not begin with `//!`"));
    assert_reported("src/target/a.rs", "//! A.\n", 1, "build output");
    assert_reported("src/plan/a.rs", &"fn f() {}\n".repeat(LINES_MAX), 801, "801 lines");
    assert_reported(
        "src/plan/a.rs",
        &format!("const A: {} = 1;", "x".repeat(90)),
        2,
        "104 columns",
    );
    assert_passes("tests/a.rs", &format!("const A: {} = 1;", "x".repeat(90)));
    assert_reported("tests/a.rs", &format!("const A: {} = 1;", "x".repeat(240)), 2, "254 columns");
    assert_reported("src/plan/a.rs", &format!("// {}", "x".repeat(120)), 2, "123 columns");
    assert_reported("src/plan/helpers.rs", "", 1, "`helpers` says nothing");
    assert_reported("tests/common/mod.rs", "", 1, "`common` says nothing");
}

#[test]
fn only_tests_may_delete_folders_with_the_standard_library() {
    assert_reported("src/a.rs", "fs::remove_dir_all(path)", 2, "enters mounts");
    assert_passes("tests/a.rs", "fs::remove_dir_all(path)");
}

#[test]
fn paths_of_one_machine_are_reported() {
    let text = format!("fine\nsee /ro{}/x", "ot");
    assert_eq!(foreign_paths("docs/a.md", &text)[0].line, 2);
    assert_eq!(foreign_paths("docs/a.md", "/etc/hosts, /tmp/x, ./work"), []);
}
