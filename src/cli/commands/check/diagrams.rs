//! Writes diagrams of failed checks to files: an HTML page for each check, and each diagram as SVG.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use crate::cli::{CliError, terminal};
use firedrill_core::secret::scrub;
use firedrill_report::{RunReport, Status};
use firedrill_runner::judge::{render_page, slug};

/// Writes the pages for `--explain`, with each diagram as a separate SVG file.
pub fn write_all(reports: &mut [RunReport], folder: &Path) -> Result<(), CliError> {
    // Histories from different folders may have the same name.
    let mut known: BTreeMap<String, u32> = BTreeMap::new();
    for report in reports {
        let mut prefix = slug(&report.scenario);
        let times = known.entry(prefix.clone()).and_modify(|times| *times += 1).or_insert(1);
        if *times > 1 {
            prefix += &format!("-{times}");
        }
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

fn write(path: &Path, text: &str) -> Result<(), CliError> {
    let folder = path.parent().map_or_else(PathBuf::new, Path::to_path_buf);
    let written = fs::create_dir_all(folder).and_then(|()| fs::write(path, scrub(text).as_bytes()));
    written.map_err(|source| CliError::write(path, source))
}
