//! Follows a page of the manual as its reader does: runs its commands, and compares their results with those on it.

use std::process::Command;

use crate::{Home, RunOutput, binary, repository};

/// The beginnings of the lines with a result, each with the exit code that it implies.
const RESULTS: [(&str, i32); 5] =
    [("ok  ", 0), ("PASS  ", 0), ("READY  ", 0), ("FAIL  ", 1), ("NOT READY  ", 3)];

/// A block of a page.
#[derive(Debug)]
pub enum Block {
    /// An indented line, and the output that the page shows for it.
    Command {
        line: String,
        output: String,
    },
    Yaml(String),
}

/// The blocks of the section with this heading of the second level.
pub fn blocks(page: &str, heading: &str) -> Vec<Block> {
    let page = std::fs::read_to_string(repository().join(page)).unwrap();
    let section = page.split("\n## ").find(|text| text.starts_with(heading)).unwrap();
    let mut all = vec![];
    for (index, text) in section.split("```").enumerate() {
        if index % 2 == 0 {
            let lines = text.lines().filter_map(|line| line.strip_prefix("    "));
            all.extend(
                lines.map(|line| Block::Command { line: line.into(), output: String::new() }),
            );
        } else if let Some(("yaml" | "yaml other", yaml)) = text.split_once('\n') {
            all.push(Block::Yaml(yaml.into()));
        } else if let Some(Block::Command { output, .. }) = all.last_mut() {
            *output = text.into();
        }
    }
    all
}

/// Runs a line in a shell, with the folder and the variables of `like`. It must print the results that `shown` has, up
/// to their figures, and exit with their code.
pub fn run(home: &Home, like: &Command, line: &str, shown: &str) -> RunOutput {
    let mut shell = Command::new("sh");
    let script = format!("PATH='{}':$PATH; {line}", binary().parent().unwrap().display());
    shell.args(["-c", &script]).current_dir(home.path("")).stdin(std::process::Stdio::null());
    for (name, value) in like.get_envs() {
        match value {
            Some(value) => shell.env(name, value),
            None => shell.env_remove(name),
        };
    }
    let results = shown.lines().filter_map(|line| {
        let (_, code) = RESULTS.iter().find(|(start, _)| line.starts_with(start))?;
        Some((line.split(':').next()?, *code))
    });
    let (starts, codes): (Vec<_>, Vec<_>) = results.unzip();
    let code = codes.into_iter().max().unwrap_or(0);
    let output = home.run_command(shell).expect(code, &starts);
    println!("$ {line}\n{}", output.out);
    assert_eq!(output.code, Some(code));
    output
}

/// Puts the top-level fields of `yaml` into the file that its first line names, in place of those with the same names.
pub fn edit(home: &Home, yaml: &str) {
    let (comment, yaml) = yaml.split_once('\n').unwrap();
    let file = comment.strip_prefix("# ").unwrap();
    let mut kept = String::new();
    let mut is_replaced = false;
    for line in std::fs::read_to_string(home.path(file)).unwrap_or_default().lines() {
        if line.starts_with(char::is_alphabetic)
            && let Some((name, _)) = line.split_once(':')
        {
            is_replaced = yaml.lines().any(|new| new.starts_with(&format!("{name}:")));
        }
        if !is_replaced {
            kept.extend([line, "\n"]);
        }
    }
    home.write(file, &(kept + yaml));
}
