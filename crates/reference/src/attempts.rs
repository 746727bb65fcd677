//! The log of all attempts. The score counts the first one of each drill with a commit, because users have no second.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::Path;
use std::process::Command;

use firedrill_testkit::repository;
use serde::{Deserialize, Serialize};

use crate::score::Grade;

/// The end of the name of a commit whose files have changed since.
pub const CHANGED: &str = "-dirty";

/// One run of one drill that has ended.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Attempt {
    pub commit: String,
    pub is_busy: bool,
    pub drill: String,
    pub grade: Grade,
    pub reason: String,
}

/// The commit of the repository.
pub fn commit() -> String {
    let mut git = Command::new("git");
    git.args(["describe", "--always", "--dirty", "--abbrev=10", "--exclude=*"]);
    let output = git.current_dir(repository()).output().ok().filter(|all| all.status.success());
    output.map_or(format!("unknown{CHANGED}"), |all| {
        String::from_utf8_lossy(&all.stdout).trim().into()
    })
}

/// The attempts in a file, in order, without a line that an interruption has cut off.
pub fn read(file: &Path) -> Vec<Attempt> {
    let text = fs::read_to_string(file).unwrap_or_default();
    text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}

impl Attempt {
    /// Adds it to a file.
    pub fn save(&self, file: &Path) {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        let mut log = OpenOptions::new().create(true).append(true).open(file).unwrap();
        log.write_all(format!("\n{}", serde_json::to_string(self).unwrap()).as_bytes()).unwrap();
    }
}

/// The first attempt of a drill with a commit, and all later ones with any. One that could not run does not count.
pub fn since<'a>(all: &'a [Attempt], commit: &str, is_busy: bool, drill: &str) -> Vec<&'a Attempt> {
    let own = all.iter().filter(|one| one.drill == drill && one.is_busy == is_busy);
    own.filter(|one| one.grade != Grade::NotRun).skip_while(|one| one.commit != commit).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_success_does_not_replace_the_first_attempt() {
        let home = firedrill_testkit::Home::new();
        let file = home.write("attempts.jsonl", "{\"commit\": \"cut off");
        for (commit, is_busy, grade) in [
            ("a", false, Grade::Right),
            ("b", false, Grade::NotRun),
            ("b", true, Grade::Right),
            ("b", false, Grade::WrongPass),
            ("c", false, Grade::Right),
        ] {
            let commit = commit.into();
            let drill = "d".into();
            let reason = String::new();
            Attempt { commit, is_busy, drill, grade, reason }.save(&file);
        }
        let all = read(&file);
        let grades: Vec<_> = since(&all, "b", false, "d").iter().map(|one| one.grade).collect();
        assert_eq!(grades, [Grade::WrongPass, Grade::Right]);
        assert!(since(&all, "e", false, "d").is_empty());
    }
}
