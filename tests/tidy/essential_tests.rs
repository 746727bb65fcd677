//! Finds the lines of `.config/essential-tests` that select nothing, so that a renamed test does not drop out of CI.

use std::fs::read_to_string;
use std::path::Path;

use firedrill_testkit::repository;

/// The source of a module or of a test program.
fn source(module: &Path) -> Option<String> {
    let files = [module.with_extension("rs"), module.join("mod.rs"), module.join("main.rs")];
    files.iter().find_map(|file| read_to_string(file).ok())
}

fn exists(line: &str) -> bool {
    let path = repository().join("tests").join(line.replace("::", "/").replace(' ', "/"));
    let function = format!("\nfn {}(", path.file_name().unwrap().display());
    source(&path).is_some()
        || source(path.parent().unwrap()).is_some_and(|text| text.contains(&function))
}

#[test]
fn each_essential_test_exists() {
    let list = read_to_string(repository().join(".config/essential-tests")).unwrap();
    for line in list.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        assert!(exists(line), "`{line}` is neither a module nor a test");
    }
    assert!(!exists("docker killed::renamed") && !exists("docker renamed"));
}
