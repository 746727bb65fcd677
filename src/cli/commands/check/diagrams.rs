//! Writes diagrams of failed checks to files: an HTML page for each check, and each diagram as SVG.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::cli::{CliError, terminal};
use firedrill_core::secret::scrub;
use firedrill_report::{RunReport, Status};
use firedrill_runner::judge::{render_page, slug};

/// Writes the pages for `--explain`, with each diagram as a separate SVG file.
pub fn write_all(reports: &mut [RunReport], folder: &Path) -> Result<(), CliError> {
    // Histories from different folders may have the same name.
    let mut prefixes = BTreeSet::new();
    for report in reports {
        let prefix = unused_name(&slug(&report.scenario), &prefixes);
        prefixes.insert(prefix.clone());
        for case in report.cases.iter_mut() {
            if case.explanations.is_empty() {
                if case.status == Status::Fail {
                    terminal::say(&format!(
                        "{}: no diagram is available for the result of {}",
                        report.scenario, case.name
                    ));
                }
                continue;
            }
            let name = format!("{prefix}.{}", slug(&case.name));
            write(&folder.join(format!("{name}.html")), &render_page(&report.scenario, case))?;
            for (n, explanation) in (1..).zip(&case.explanations) {
                write(&folder.join(format!("{name}.{n}.svg")), &explanation.svg())?;
            }
        }
    }
    Ok(())
}

/// The name itself, or else the name with the first free number from 2.
fn unused_name(name: &str, used: &BTreeSet<String>) -> String {
    let mut candidate = name.to_string();
    let mut number = 1;
    while used.contains(&candidate) {
        number += 1;
        candidate = format!("{name}-{number}");
    }
    candidate
}

fn write(path: &Path, text: &str) -> Result<(), CliError> {
    let folder = path.parent().map_or_else(PathBuf::new, Path::to_path_buf);
    let written = fs::create_dir_all(folder).and_then(|()| fs::write(path, scrub(text).as_bytes()));
    written.map_err(|source| CliError::write(path, source))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbered_name_does_not_overwrite_another_history() {
        let used = BTreeSet::from(["a".to_string(), "a-2".to_string()]);
        assert_eq!(unused_name("b", &used), "b");
        assert_eq!(unused_name("a", &used), "a-3");
        assert_eq!(unused_name("a-2", &used), "a-2-2");
    }
}
