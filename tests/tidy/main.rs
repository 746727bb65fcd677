//! Checks the source code of all packages against the rules in `ARCHITECTURE.md`, and reports each violation with its
//! file, line and rule. Further tests cover the rules themselves.
//!
//! The checks read lines, not syntax. A rule that needs a parser belongs into clippy.

mod import_cycles;
mod sentences;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

/// The top-level modules ("rooms") and their layers ("floors"). A file may import only from its own module and from
/// lower layers.
const ROOMS: &[(&str, u8)] = &[
    ("runtime", 0),
    ("quantity", 1),
    ("condition", 1),
    ("inventory", 1),
    ("history", 1),
    ("catalogue", 1),
    ("parallel", 1),
    ("secret", 1),
    ("store", 1),
    ("image", 1),
    ("proxy", 1),
    ("fault", 2),
    ("check", 2),
    ("workload", 2),
    ("registry", 2),
    ("scenario", 3),
    ("agent", 3),
    ("report", 3),
    ("plan", 4),
    ("control", 4),
    ("command", 4),
    ("target", 5),
    ("probe", 5),
    ("notify", 2),
    ("drill", 6),
    ("cli", 7),
];

/// Modules that others in the same layer may import.
const NOUNS: &[&str] =
    &["quantity", "condition", "inventory", "history", "catalogue", "parallel", "secret"];

/// File names that do not describe the contents.
const EMPTY_NAMES: &[&str] = &["utils", "util", "common", "helpers", "helper", "manager", "misc"];

/// Allowed only in tests.
const NOT_OUTSIDE_TESTS: &[&str] =
    &[".unwrap()", ".unwrap_err()", ".expect(", "panic!(", "unreachable!("];

/// Not allowed anywhere.
const NOWHERE: &[&str] = &["todo!(", "unimplemented!(", "dbg!("];

/// Allowed only in `cli/`.
const PRINTS: &[&str] = &["println!(", "eprintln!(", "print!(", "eprint!("];

const LINES_MAX: usize = 500;
/// rustfmt enforces this limit, except for long strings and macros.
const CODE_COLUMNS_MAX: usize = 100;
/// Tests may contain long input and output strings. rustfmt limits their other lines.
const TEST_COLUMNS_MAX: usize = 240;
/// rustfmt does not wrap comments.
const COMMENT_COLUMNS_MAX: usize = 120;

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Breach {
    file: String,
    line: usize,
    rule: String,
}

impl fmt::Display for Breach {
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
    targets: &'a BTreeSet<String>,
}

/// A line of source code without a trailing comment.
struct Code<'a> {
    number: usize,
    text: &'a str,
    in_test: bool,
}

impl<'a> Source<'a> {
    fn breach(&self, line: usize, rule: impl Into<String>) -> Breach {
        Breach { file: self.path.into(), line, rule: rule.into() }
    }

    /// The path relative to the file's package, such as `src/...` for a file in `crates/check`.
    fn in_package(&self) -> &'a str {
        let member = self.path.strip_prefix("crates/").and_then(|rest| rest.split_once('/'));
        member.map_or(self.path, |(_, path)| path)
    }

    /// The top-level module of the file, with its layer. `None` for `lib.rs` and for files outside `src`.
    fn room(&self) -> Option<(&'static str, u8)> {
        let first = self.in_package().strip_prefix("src/")?.split('/').next()?;
        let first = first.strip_suffix(".rs").unwrap_or(first);
        // This whole package counts as one module.
        let first = if self.path.starts_with("crates/store/") { "store" } else { first };
        let first = if first == "main" { "cli" } else { first };
        ROOMS.iter().copied().find(|(room, _)| *room == first)
    }

    /// All lines of the file, without comments, with a flag for test code.
    fn code(&self) -> Vec<Code<'a>> {
        let mut lines = vec![];
        let mut test_until: Option<usize> = None; // the indentation of the current test-only item
        let mut begun = false;
        for (i, line) in self.text.lines().enumerate() {
            let code = line.split_once("// ").map_or(line, |(code, _)| code);
            let code = if line.trim_start().starts_with("//") { "" } else { code };
            let indent = line.len() - line.trim_start().len();
            if test_until.is_none() && code.trim_start().starts_with("#[cfg(test)]") {
                (test_until, begun) = (Some(indent), false);
            }
            let in_test = self.only_tests || test_until.is_some();
            lines.push(Code { number: i + 1, text: code, in_test });
            let Some(of) = test_until else { continue };
            let ends = code.trim_end();
            begun |= ends.ends_with('{');
            let closes = begun && indent == of && ends.trim_start().starts_with('}');
            let declares = !begun && ends.ends_with(';');
            if closes || declares {
                test_until = None;
            }
        }
        lines
    }
}

/// All rule violations in a Rust file.
fn breaches(source: &Source) -> Vec<Breach> {
    let mut found = vec![];
    found.extend(shape(source));
    let in_src = source.in_package().starts_with("src/");
    let code = source.code();
    for line in code.iter().filter(|_| in_src) {
        found.extend(words(source, line));
        if !line.in_test {
            found.extend(floors(source, line));
        }
    }
    found
}

/// Checks the file's name and length, its first line, and the width of its lines.
fn shape(source: &Source) -> Vec<Breach> {
    let mut found = vec![];
    if !source.text.starts_with("//! ") {
        found.push(source.breach(1, "the file does not begin with `//!`: its purpose"));
    }
    let lines = source.text.lines().count();
    if lines > LINES_MAX {
        found.push(source.breach(lines, format!("{lines} lines, at most {LINES_MAX}: split it")));
    }
    for part in source.path.split('/') {
        let name = part.strip_suffix(".rs").unwrap_or(part);
        if EMPTY_NAMES.contains(&name) {
            found.push(source.breach(1, format!("`{name}` says nothing of what is inside")));
        }
    }
    let in_tests: Vec<bool> = source.code().iter().map(|line| line.in_test).collect();
    for (i, line) in source.text.lines().enumerate() {
        let comment = line.trim_start().starts_with("//");
        let limit = match (comment, in_tests[i] || !source.in_package().starts_with("src/")) {
            (true, _) => COMMENT_COLUMNS_MAX,
            (false, true) => TEST_COLUMNS_MAX,
            (false, false) => CODE_COLUMNS_MAX,
        };
        let columns = line.chars().count();
        if columns > limit {
            found.push(source.breach(i + 1, format!("{columns} columns, at most {limit}")));
        }
    }
    found
}

/// Checks for macros and methods that are not allowed here.
fn words(source: &Source, line: &Code) -> Vec<Breach> {
    let says = |what: &&&str| {
        let mut places = line.text.match_indices(**what);
        places.any(|(at, _)| {
            let before = line.text[..at].chars().next_back();
            what.starts_with('.') || !before.is_some_and(|c| c.is_alphanumeric() || c == '_')
        })
    };
    let mut found = vec![];
    for what in NOWHERE.iter().filter(says) {
        found.push(source.breach(line.number, format!("`{what}` is for unfinished work")));
    }
    if line.in_test {
        return found;
    }
    for what in NOT_OUTSIDE_TESTS.iter().filter(says) {
        let rule = format!("`{what}` outside tests: return an error");
        found.push(source.breach(line.number, rule));
    }
    if source.room().is_none_or(|(room, _)| room != "cli") {
        for what in PRINTS.iter().filter(says) {
            let rule = format!("`{what}` outside cli/: only cli prints");
            found.push(source.breach(line.number, rule));
        }
    }
    found
}

/// Checks for imports from the same or a higher layer, and from one target to another.
fn floors(source: &Source, line: &Code) -> Vec<Breach> {
    let Some((room, floor)) = source.room() else { return vec![] };
    let mut found = vec![];
    if line.text.trim_end().ends_with("crate::{") {
        found.push(
            source.breach(line.number, "a group at `crate::` over several lines: one `use` a room"),
        );
    }
    for path in imports(line.text) {
        let mut parts = path.split("::");
        let (first, second) = (parts.next().unwrap_or(""), parts.next().unwrap_or(""));
        let Some((_, other)) = ROOMS.iter().find(|(name, _)| *name == first) else { continue };
        let below = *other < floor || (*other == floor && NOUNS.contains(&first));
        if first != room && !below {
            let rule = format!("`{room}` (floor {floor}) imports `{first}` (floor {other})");
            found.push(source.breach(line.number, rule));
        }
        let own = source.path.strip_prefix("src/target/").and_then(|rest| rest.split('/').next());
        if first == "target"
            && source.targets.contains(second)
            && let Some(own) = own.filter(|own| *own != second && *own != "mod.rs")
        {
            let rule = format!("target `{own}` knows target `{second}`");
            found.push(source.breach(line.number, rule));
        }
    }
    found
}

/// The paths after each `crate::` or `firedrill_check::` in a line, including every member of a group.
fn imports(code: &str) -> Vec<String> {
    let mut paths = vec![];
    let own = code.match_indices("crate::");
    for (at, marker) in own.chain(code.match_indices("firedrill_check::")) {
        let rest = &code[at + marker.len()..];
        match rest.strip_prefix('{') {
            None => {
                let end = rest.find(|c: char| !(c.is_alphanumeric() || c == '_' || c == ':'));
                paths.push(rest[..end.unwrap_or(rest.len())].to_string());
            }
            Some(group) => {
                let mut depth = 0;
                let mut member = String::new();
                for c in group.chars() {
                    match c {
                        '{' => depth += 1,
                        '}' => depth -= 1,
                        ',' if depth == 0 => paths.push(std::mem::take(&mut member)),
                        c if depth == 0 => member.push(c),
                        _ => {}
                    }
                    if depth < 0 {
                        break;
                    }
                }
                paths.push(member);
            }
        }
    }
    paths.iter().map(|p| p.trim().to_string()).filter(|p| !p.is_empty()).collect()
}

/// Finds paths that exist only on the author's machine.
fn foreign_paths(file: &str, text: &str) -> Vec<Breach> {
    // Split in two, so that this file does not violate its own rule.
    let roots = [("/wo", "rk/"), ("/ro", "ot/"), ("/ho", "me/")].map(|(a, b)| [a, b].concat());
    let mut found = vec![];
    for (i, line) in text.lines().enumerate() {
        for root in roots.iter().filter(|root| line.contains(root.as_str())) {
            let rule = format!("`{root}...` is a path of one machine");
            found.push(Breach { file: file.into(), line: i + 1, rule });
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
        let (path, name) = (entry.path(), entry.file_name());
        let skipped = ["target", ".git", "reports", "Cargo.lock"].iter().any(|s| name == *s);
        // Only the `target` folder in the root belongs to cargo. `src/target` is a module.
        let is_room = path.parent().is_some_and(|p| p.ends_with("src"));
        match path.is_dir() {
            _ if skipped && !is_room => {}
            true => walk(&path, found),
            false => found.push(path),
        }
    }
}

/// Every text file of the repository: its relative path with `/`, and its text.
fn repository() -> Vec<(String, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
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
    let folders = rust.iter().filter_map(|(path, _)| {
        let (target, _) = path.strip_prefix("src/target/")?.split_once('/')?;
        Some(target.to_string())
    });
    let targets: BTreeSet<String> = folders.collect();
    let mut found = vec![];
    for (path, text) in &rust {
        let only_tests = is_within(path, &only_tests);
        found.extend(breaches(&Source { path, text, only_tests, targets: &targets }));
    }
    for (path, text) in &files {
        found.extend(foreign_paths(path, text));
    }
    found.sort();
    let list: Vec<String> = found.iter().map(Breach::to_string).collect();
    assert!(found.is_empty(), "{} breaches of the house rules:\n{}", found.len(), list.join("\n"));
}

#[test]
fn every_module_has_a_layer() {
    let libs =
        ["src/lib.rs", "crates/check/src/lib.rs"].map(|path| fs::read_to_string(path).unwrap());
    let lines = libs.iter().flat_map(|lib| lib.lines());
    let declared = lines.filter_map(|l| l.strip_prefix("pub mod ")?.strip_suffix(';'));
    let without: Vec<&str> =
        declared.filter(|room| !ROOMS.iter().any(|(name, _)| name == room)).collect();
    assert!(without.is_empty(), "no floor for {without:?}: add it to ROOMS");
}

/// The violations in a file with this text, each with its line.
fn caught(path: &str, text: &str) -> Vec<(usize, String)> {
    let targets = ["local", "docker"].map(String::from).into();
    let text = format!("//! A file.\n{text}");
    let source = Source { path, text: &text, only_tests: false, targets: &targets };
    breaches(&source).into_iter().map(|b| (b.line, b.rule)).collect()
}

#[track_caller]
fn assert_caught(path: &str, text: &str, line: usize, part: &str) {
    let found = caught(path, text);
    assert!(
        found.len() == 1 && found[0].0 == line && found[0].1.contains(part),
        "wanted `{part}` in line {line} of {path}, found {found:?}"
    );
}

#[track_caller]
fn assert_passes(path: &str, text: &str) {
    assert_eq!(caught(path, text), [], "{path}");
}

#[test]
fn import_from_the_same_or_a_higher_layer_is_reported() {
    let check = "crates/check/src/check/a.rs";
    assert_caught(check, "use crate::plan::Plan;", 2, "imports `plan` (floor 4)");
    assert_caught("crates/store/src/a.rs", "use firedrill_check::check::X;", 2, "imports `check`");
    assert_caught("src/report/mod.rs", "use crate::scenario::X;", 2, "imports `scenario`");
    assert_caught("src/condition.rs", "use crate::store::X;", 2, "imports `store`");
    assert_caught(check, "\nlet x = crate::drill::go();", 3, "imports `drill`");
    assert_caught("src/plan/a.rs", "use crate::{\n    history::A,\n};", 2, "one `use` a room");
    assert_caught("src/plan/a.rs", "use crate::{history::{A, B}, cli::C};", 2, "imports `cli`");
}

#[test]
fn import_from_a_lower_layer_is_allowed() {
    let check = "crates/check/src/check/a.rs";
    assert_passes(check, "use crate::history::Record;\nuse crate::check::Finding;");
    assert_passes("src/condition.rs", "use crate::inventory::NodeId;");
    assert_passes("crates/store/src/a.rs", "use crate::history::{Call, Reply};");
    assert_passes("src/main.rs", "fn main() { crate::cli::main() }");
    assert_passes(check, "/// Unlike `crate::plan::Plan`.\nstruct A; // crate::plan::B");
}

#[test]
fn import_from_another_target_is_reported() {
    let text = "use crate::target::local::Local;";
    assert_caught("src/target/docker/mod.rs", text, 2, "target `docker` knows target `local`");
    assert_passes("src/target/local/node.rs", text);
    assert_passes("src/target/docker/mod.rs", "use crate::target::Target;");
}

#[test]
fn unwrap_is_reported_only_outside_tests() {
    assert_caught("src/plan/a.rs", "fn f() { x.unwrap(); }", 2, "`.unwrap()` outside tests");
    assert_caught("crates/check/src/history/a.rs", "fn f() { x.unwrap(); }", 2, "`.unwrap()`");
    assert_caught("src/plan/a.rs", "fn f() { x.expect(\"y\"); }", 2, "`.expect(` outside tests");
    assert_caught("src/plan/a.rs", "fn f() { panic!(\"y\"); }", 2, "`panic!(` outside tests");
    assert_passes("src/plan/a.rs", "fn f() { x.unwrap_or_default(); }");
    let tests = "#[cfg(test)]\nmod tests {\n    fn f() { x.unwrap(); }\n}\n";
    assert_passes("src/plan/a.rs", tests);
    let behind = format!("{tests}fn g() {{ x.unwrap(); }}");
    assert_caught("src/plan/a.rs", &behind, 6, "`.unwrap()` outside tests");
    let declared = "#[cfg(test)]\nmod specimen;\nfn g() { x.unwrap(); }";
    assert_caught("src/plan/a.rs", declared, 4, "`.unwrap()` outside tests");
}

#[test]
fn test_only_file_may_unwrap() {
    let declares = ("src/report/mod.rs".to_string(), "#[cfg(test)]\nmod specimen;\n".to_string());
    let only = only_for_tests(&[declares]);
    assert!(is_within("src/report/specimen.rs", &only));
    assert!(is_within("src/report/specimen/mod.rs", &only));
    assert!(!is_within("src/report/specimens.rs", &only));
}

#[test]
fn printing_is_reported_outside_cli() {
    assert_caught("src/drill/a.rs", "fn f() { println!(\"x\"); }", 2, "only cli prints");
    assert_caught("src/drill/a.rs", "fn f() { eprint!(\"x\"); }", 2, "only cli prints");
    assert_passes("src/cli/a.rs", "fn f() { eprintln!(\"x\"); }");
}

#[test]
fn unfinished_code_is_reported_even_in_tests() {
    for word in NOWHERE {
        let text = format!("#[cfg(test)]\nmod tests {{\n    fn f() {{ {word}) }}\n}}");
        assert_caught("src/plan/a.rs", &text, 4, "unfinished");
    }
}

#[test]
fn length_width_first_line_and_name_are_checked() {
    let bare =
        Source { path: "src/a.rs", text: "use x;\n", only_tests: false, targets: &[].into() };
    assert!(breaches(&bare)[0].rule.contains("does not begin with `//!`"));
    assert_caught("src/plan/a.rs", &"fn f() {}\n".repeat(LINES_MAX), 501, "501 lines");
    assert_caught("src/plan/a.rs", &format!("const A: {} = 1;", "x".repeat(90)), 2, "104 columns");
    assert_passes("tests/a.rs", &format!("const A: {} = 1;", "x".repeat(90)));
    assert_caught("tests/a.rs", &format!("const A: {} = 1;", "x".repeat(240)), 2, "254 columns");
    assert_caught("src/plan/a.rs", &format!("// {}", "x".repeat(120)), 2, "123 columns");
    assert_caught("src/plan/helpers.rs", "", 1, "`helpers` says nothing");
    assert_caught("tests/common/mod.rs", "", 1, "`common` says nothing");
}

#[test]
fn paths_of_one_machine_are_reported() {
    let text = format!("fine\nsee /ro{}/x", "ot");
    assert_eq!(foreign_paths("docs/a.md", &text)[0].line, 2);
    assert_eq!(foreign_paths("docs/a.md", "/etc/hosts, /tmp/x, ./work"), []);
}
