//! Finds files of a package that import each other in a circle. A file may use its own parent modules (`super::`), so
//! only circles among other files count. Names that a module re-exports belong to the file that defines them. A
//! module also imports what its children import from its siblings, so a circle between folders counts, too.

use std::collections::{BTreeMap, BTreeSet};

use super::{Source, is_within, only_for_tests, repository};

/// The modules of `consistency` that import each other in a circle: their parent folder, and their names.
const ALLOWED: &[(&str, &[&str])] = &[
    (
        "crates/consistency/src",
        &[
            "describe",
            "explanation",
            "fifo",
            "finding",
            "linearizable",
            "linearized",
            "log",
            "objects",
        ],
    ),
    ("crates/consistency/src/objects", &["models", "monitor"]),
];

/// A module of a package, read from one file.
#[derive(Debug, Default)]
struct Module {
    file: String,
    /// The names of the items that the file defines.
    defined: BTreeSet<String>,
    /// The names that the file imports, each with its absolute path. `*` imports all names of a module.
    imported: Vec<(String, Path)>,
    /// The names that the file re-exports.
    exported: Vec<(String, Path)>,
    /// All names in the code.
    identifiers: BTreeSet<String>,
    /// All other absolute paths in the file.
    mentioned: Vec<Path>,
}

/// The path of a module or an item, from the root of the package.
type Path = Vec<String>;

/// The modules of one package.
#[derive(Debug, Default)]
struct Package(BTreeMap<Path, Module>);

impl Package {
    /// Adds a file with its path relative to `src` and its code without comments and tests.
    fn add(&mut self, file: &str, in_src: &str, code: &str) {
        let names = in_src.trim_end_matches(".rs").split('/').map(String::from);
        let mut path: Path = names.collect();
        path.pop_if(|last| *last == "mod" || *last == "lib");
        let mut module = Module { file: file.into(), ..Module::default() };
        let mut rest = String::new();
        let mut exported = vec![];
        let mut lines = code.lines();
        while let Some(line) = lines.next() {
            let identifiers = line.trim_start();
            let identifiers = ["pub(crate) ", "pub(super) ", "pub "]
                .iter()
                .find_map(|visibility| identifiers.strip_prefix(visibility))
                .unwrap_or(identifiers);
            let Some(tree) = identifiers.strip_prefix("use ") else {
                if identifiers.starts_with("mod ") {
                    continue;
                }
                module.defined.extend(defined(line, identifiers));
                rest += line;
                rest.push('\n');
                continue;
            };
            let mut tree = tree.to_string();
            while !tree.contains(';')
                && let Some(more) = lines.next()
            {
                tree += more.trim();
            }
            let is_public = line.trim_start().starts_with("pub");
            let names = if is_public { &mut exported } else { &mut module.imported };
            expand(&[], tree.trim_end().trim_end_matches(';'), names);
        }
        // A re-export is also an import if the file itself uses the name.
        let identifiers: BTreeSet<&str> =
            rest.split(|c: char| !(c.is_alphanumeric() || c == '_')).collect();
        let used = exported.iter().filter(|(name, _)| identifiers.contains(name.as_str()));
        module.imported.extend(used.cloned());
        module.identifiers = identifiers.into_iter().map(String::from).collect();
        module.exported = exported;
        module.mentioned = mentioned(&rest);
        self.0.insert(path, module);
    }

    /// The groups of files that import each other in a circle, each sorted.
    fn cycles(&self) -> Vec<Vec<String>> {
        let mut edges: BTreeMap<&Path, BTreeSet<&Path>> =
            self.0.keys().map(|from| (from, self.imports(from))).collect();
        for from in self.0.keys() {
            for to in self.imports(from) {
                let common = from.iter().zip(to).take_while(|(a, b)| a == b).count();
                let sibling = |path: &Path| Some(self.0.get_key_value(path.get(..=common)?)?.0);
                if let Some((a, b)) = sibling(from).zip(sibling(to)) {
                    edges.entry(a).or_default().insert(b);
                }
            }
        }
        let reached: BTreeMap<&Path, BTreeSet<&Path>> =
            edges.keys().map(|from| (*from, reach(&edges, from))).collect();
        let mut cycles = BTreeSet::new();
        for (from, all) in reached.iter().filter(|(from, all)| all.contains(*from)) {
            let both = all.iter().filter(|to| reached[*to].contains(*from));
            let mut files: Vec<String> = both.map(|path| self.0[*path].file.clone()).collect();
            files.sort_unstable();
            cycles.insert(files);
        }
        cycles.into_iter().collect()
    }

    /// The modules that a module uses, except its parents.
    fn imports(&self, from: &Path) -> BTreeSet<&Path> {
        let module = &self.0[from];
        let (all, named): (Vec<_>, Vec<_>) =
            module.imported.iter().partition(|(name, _)| name == "*");
        let mut used: Vec<Path> = named.into_iter().map(|(_, path)| path.clone()).collect();
        for (_, path) in all {
            let names = module.identifiers.iter().filter(|name| !module.defined.contains(*name));
            used.extend(names.map(|name| [path.as_slice(), std::slice::from_ref(name)].concat()));
        }
        used.extend(module.mentioned.iter().cloned());
        let found = used.iter().filter_map(|path| self.find(&self.absolute(from, path)?, 0));
        found.filter(|to| !from.starts_with(to)).collect()
    }

    /// The path from the root of the package; `None` for other packages.
    fn absolute(&self, from: &Path, path: &Path) -> Option<Path> {
        let mut base = from.clone();
        let mut rest = path.as_slice();
        match rest.first()?.as_str() {
            "crate" => (base, rest) = (vec![], &rest[1..]),
            "self" => rest = &rest[1..],
            "super" => {
                while rest.first().is_some_and(|name| name == "super") {
                    base.pop()?;
                    rest = &rest[1..];
                }
            }
            child => {
                base.push(child.into());
                self.0.get(&base)?;
                base.pop();
            }
        }
        base.extend(rest.iter().cloned());
        Some(base)
    }

    /// The module that defines an item, which other modules may re-export.
    fn find(&self, path: &Path, depth: u32) -> Option<&Path> {
        let (known, _) = self
            .0
            .get_key_value(path)
            .or_else(|| (0..path.len()).rev().find_map(|n| self.0.get_key_value(&path[..n])))?;
        let module = &self.0[known];
        let Some(name) = path.get(known.len()).filter(|name| !module.defined.contains(*name))
        else {
            return Some(known);
        };
        // Modules can re-export each other's names in a circle.
        if depth > 8 {
            return None;
        }
        let names = module.exported.iter().chain(&module.imported);
        let by_name =
            names.filter(|(imported_name, _)| imported_name == name || imported_name == "*");
        let elsewhere = by_name.filter_map(|(imported_name, from)| {
            let mut path = self.absolute(known, from)?;
            if imported_name == "*" {
                path.push(name.clone());
            }
            let found = self.find(&path, depth + 1)?;
            (imported_name != "*" || self.0[found].defined.contains(name)).then_some(found)
        });
        elsewhere.into_iter().next().or(Some(known))
    }
}

fn reach<'a>(edges: &BTreeMap<&'a Path, BTreeSet<&'a Path>>, from: &Path) -> BTreeSet<&'a Path> {
    let mut reached = BTreeSet::new();
    let mut next = vec![from];
    while let Some(at) = next.pop() {
        for to in &edges[at] {
            if reached.insert(*to) {
                next.push(to);
            }
        }
    }
    reached
}

/// The name of the item that begins in this line at the top level.
fn defined(line: &str, identifiers: &str) -> Option<String> {
    const ITEMS: &[&str] =
        &["struct", "enum", "trait", "type", "fn", "const", "static", "macro_rules!"];
    let (kind, rest) = identifiers.trim_start_matches("async ").split_once(' ')?;
    let rest = if kind == "const" { rest.trim_start_matches("fn ") } else { rest };
    let is_item = !line.starts_with(' ') && ITEMS.contains(&kind);
    let name: String = rest.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect();
    is_item.then_some(name)
}

/// Adds each name that a tree of imports makes available, with its path.
fn expand(before: &[String], tree: &str, into: &mut Vec<(String, Path)>) {
    let tree = tree.trim();
    let path = |names: &str| -> Path {
        let names = names.split("::").map(|name| name.trim().to_string());
        before.iter().cloned().chain(names.filter(|name| !name.is_empty())).collect()
    };
    if let Some((first, group)) = tree.split_once('{') {
        let before = path(first);
        let mut depth = 0;
        let mut from = 0;
        let group = group.strip_suffix('}').unwrap_or(group);
        for (at, c) in group.char_indices().chain([(group.len(), ',')]) {
            match c {
                '{' => depth += 1,
                '}' => depth -= 1,
                ',' if depth == 0 => {
                    expand(&before, &group[from..at], into);
                    from = at + 1;
                }
                _ => {}
            }
        }
        return;
    }
    let (names, imported_name) = tree
        .split_once(" as ")
        .map_or((tree, None), |(names, imported_name)| (names, Some(imported_name)));
    let mut path = path(names);
    path.pop_if(|last| last == "self");
    if tree.is_empty() {
        return;
    }
    let Some(last) = path.last().cloned() else { return };
    path.pop_if(|last| last == "*");
    into.push((imported_name.map_or(last, |imported_name| imported_name.trim().into()), path));
}

/// The paths in code that begin with `crate`, `super` or `self`.
fn mentioned(code: &str) -> Vec<Path> {
    let identifiers = code.split(|c: char| !(c.is_alphanumeric() || c == '_' || c == ':'));
    let names = identifiers.map(|word| word.split("::").map(String::from).collect::<Path>());
    let is_path =
        |path: &Path| path.len() > 1 && ["crate", "super", "self"].contains(&path[0].as_str());
    names.filter(is_path).collect()
}

/// The groups of files that import each other in a circle, in all packages.
fn cycles(files: &[(String, String)]) -> Vec<Vec<String>> {
    let only_tests = only_for_tests(files);
    let mut packages: BTreeMap<&str, Package> = BTreeMap::new();
    for (path, text) in files.iter().filter(|(path, _)| !is_within(path, &only_tests)) {
        let Some((package, in_src)) = path.split_once("src/") else { continue };
        if !package.is_empty() && !package.starts_with("crates/") {
            continue;
        }
        let source = Source { path, text, only_tests: false };
        let code = source.code().into_iter().filter(|line| !line.in_test);
        let code: Vec<&str> = code.map(|line| line.text).collect();
        packages.entry(package).or_default().add(path, in_src, &code.join("\n"));
    }
    packages.values().flat_map(Package::cycles).collect()
}

fn is_allowed(cycle: &[String]) -> bool {
    ALLOWED.iter().any(|(folder, names)| {
        let module = |path: &String| {
            let rest = path.strip_prefix(folder)?.strip_prefix('/')?;
            names.iter().find(|name| rest.split(['/', '.']).next() == Some(name))
        };
        let modules: Option<BTreeSet<_>> = cycle.iter().map(module).collect();
        modules.is_some_and(|modules| modules.len() > 1)
    })
}

#[test]
fn files_do_not_import_each_other_in_a_circle() {
    let files = repository();
    let rust: Vec<_> = files.into_iter().filter(|(path, _)| path.ends_with(".rs")).collect();
    let mut found = cycles(&rust);
    found.retain(|cycle| !is_allowed(cycle));
    let list: Vec<String> = found.iter().map(|cycle| cycle.join("\n    ")).collect();
    assert!(found.is_empty(), "{} circles of imports:\n{}", found.len(), list.join("\n"));
}

#[track_caller]
fn assert_cycles(files: &[(&str, &str)], expected: &[&[&str]]) {
    let files: Vec<_> =
        files.iter().map(|(path, text)| (path.to_string(), text.to_string())).collect();
    assert_eq!(cycles(&files), expected);
}

#[test]
fn circle_of_imports_is_reported() {
    let a = "src/x/a.rs";
    let b = "src/x/b.rs";
    let c = "src/x/c.rs";
    let direct = [(a, "use super::b::B;\npub struct A;"), (b, "fn f() { super::a::g() }")];
    assert_cycles(&direct, &[&[a, b]]);
    // Over three files, in a group over several lines, and by a name that the parent module re-exports.
    let root = ("src/x/mod.rs", "mod a;\nmod b;\nmod c;\npub use a::{\n    A,\n};");
    let long = [
        root,
        (a, "use crate::x::{\n    b::{self, B},\n};\npub struct A;"),
        (b, "use super::c;"),
        (c, "use super::A;"),
    ];
    assert_cycles(&long, &[&[a, b, c]]);
    assert_cycles(
        &[
            (a, "use super::b::*;\npub struct A;"),
            (b, "pub(crate) use super::a::A as B;\nfn f(b: B) {}"),
        ],
        &[&[a, b]],
    );
}

#[test]
fn circle_between_folders_is_reported() {
    let (x, y) = ("src/x/mod.rs", "src/y/mod.rs");
    let children = [("src/x/a.rs", "use crate::y::Y;"), ("src/y/b.rs", "use crate::x::X;")];
    assert_cycles(
        &[(x, "pub struct X;"), (y, "pub struct Y;"), children[0], children[1]],
        &[&[x, y]],
    );
}

#[test]
fn parent_modules_and_tests_may_be_imported() {
    let root = "crates/y/src/x/mod.rs";
    let a = "crates/y/src/x/a.rs";
    let b = "crates/y/src/x/b.rs";
    assert_cycles(&[(root, "use a::A;\npub struct X;"), (a, "use super::X;\npub struct A;")], &[]);
    let tests = "pub struct B;\n#[cfg(test)]\nmod tests {\n    use super::super::a::A;\n}";
    assert_cycles(&[(a, "use super::b::B;\npub struct A;"), (b, tests)], &[]);
    assert_cycles(&[(a, "use super::b::B;"), ("src/x/b.rs", "use super::a::A;")], &[]);
}
