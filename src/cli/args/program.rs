//! `firedrill run FILE -- PROGRAM...`, which is short for `--set tests=...`.

use std::ffi::OsString;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use clap::Parser;
use serde_json::json;

use super::{Cli, Command};
use firedrill_scenario::flow_yaml;

/// Replaces `--` and a program with the override. Returns any other command line as it is.
pub fn to_override(arguments: Vec<OsString>) -> Vec<OsString> {
    rewrite(&arguments).unwrap_or(arguments)
}

fn rewrite(arguments: &[OsString]) -> Option<Vec<OsString>> {
    let separator = arguments.iter().position(|argument| argument == "--")?;
    let own = &arguments[..separator];
    let program = &arguments[separator + 1..];
    // These commands fail to parse without a scenario.
    let command = Cli::try_parse_from(own).ok()?.command;
    let has_scenario = match command {
        Command::Explore(args) => args.scenario.is_some(),
        other => matches!(other, Command::Run(_) | Command::Try(_) | Command::Plan(_)),
    };
    if !has_scenario || is_scenario(Path::new(program.first()?)) {
        return None;
    }
    let words: Vec<&str> = program.iter().map(|word| word.to_str()).collect::<Option<_>>()?;
    let set = format!("--set=tests={}", flow_yaml(&json!([{"run": words}])));
    // It comes before the user's own overrides, which may change the test.
    let is_override = |word: &OsString| word.as_encoded_bytes().starts_with(b"--set");
    let mut rewritten = own.to_vec();
    rewritten.insert(own.iter().position(is_override).unwrap_or(own.len()), set.into());
    Some(rewritten)
}

/// Whether a folder has a YAML file with a field that only scenarios have at their top level.
fn has_scenario(folder: &Path) -> bool {
    let files = firedrill_runner::scenario_files(&[folder.into()]).unwrap_or_default();
    let is_field = |line: &str| {
        let line = line.trim_start_matches('\u{feff}');
        ["target:", "faults:", "extends:"].iter().any(|field| line.starts_with(field))
    };
    let mut texts = files.iter().filter_map(|file| std::fs::read_to_string(file).ok());
    texts.any(|text| text.lines().any(is_field))
}

/// Whether a word names a folder of scenarios or a YAML file. A scenario may have any name, but is not executable then.
fn is_scenario(path: &Path) -> bool {
    let extension = path.extension().unwrap_or_default().to_ascii_lowercase();
    if path.is_dir() {
        // A project may keep its tests in a folder with the name of their runner.
        return path.components().count() > 1 || has_scenario(path) || !which::which(path).is_ok();
    }
    if extension == "yaml" || extension == "yml" {
        return true;
    }
    match path.metadata() {
        Ok(file) if file.permissions().mode() & 0o111 == 0 => {
            // A pipe can be read only once.
            !file.is_file() || !std::fs::read(path).is_ok_and(|text| text.starts_with(b"#!"))
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rewritten(line: &str) -> String {
        let words = to_override(line.split(' ').map(OsString::from).collect());
        words.iter().map(|word| word.to_str().unwrap()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn only_a_program_after_a_scenario_becomes_a_test() {
        assert_eq!(
            rewritten("firedrill run a.yaml --set tests.0.repeat=true -- pytest b"),
            "firedrill run a.yaml --set=tests=[{run: [pytest, b]}] --set tests.0.repeat=true"
        );
        for rest in
            ["run a.yaml -- b.YML", "run a.yaml -- /", "run -- a", "run a.yaml --", "guard -- sh"]
        {
            let line = format!("firedrill {rest}");
            assert_eq!(rewritten(&line), line);
        }
    }
}
