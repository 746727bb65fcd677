//! Writes diagrams of failed checks to files: an HTML page for each check, and each diagram as SVG.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use super::{CliError, terminal};
use firedrill_check::check::explanation::html::html;
use firedrill_core::secret::{files, scrub};
use firedrill_report::{CaseReport, RunReport, Status};

/// Writes an HTML page to `folder` for each check with diagrams, and adds the page's path to the check's evidence.
pub(super) fn pages(report: &mut RunReport, folder: &Path) -> Result<(), CliError> {
    for case in report.cases.iter_mut().filter(|case| !case.explanations.is_empty()) {
        let page = folder.join(format!("{}.html", slug(&case.name)));
        let text = rendered(&report.scenario, case);
        files::write(&page, scrub(&text).as_bytes())
            .map_err(|source| CliError::write(&page, source))?;
        case.evidence.push(format!("diagram: {}", super::places::shown(&page)));
    }
    Ok(())
}

/// Writes the pages for `--explain`, with each diagram as a separate SVG file.
pub(super) fn all(reports: &mut [RunReport], folder: &Path) -> Result<(), CliError> {
    // Histories from different folders may have the same name.
    let mut known: BTreeMap<String, u32> = BTreeMap::new();
    for report in reports {
        let mut own = slug(&report.scenario);
        let times = known.entry(own.clone()).and_modify(|times| *times += 1).or_insert(1);
        if *times > 1 {
            own += &format!("-{times}");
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
            let name = format!("{own}.{}", slug(&case.name));
            write(&folder.join(format!("{name}.html")), &rendered(&report.scenario, case))?;
            for (n, explanation) in (1..).zip(&case.explanations) {
                write(&folder.join(format!("{name}.{n}.svg")), &explanation.svg())?;
            }
        }
    }
    Ok(())
}

fn rendered(title: &str, case: &CaseReport) -> String {
    html(&format!("{title}: {}", case.name), &case.summary, &case.explanations)
}

fn write(path: &Path, text: &str) -> Result<(), CliError> {
    let folder = path.parent().map_or_else(PathBuf::new, Path::to_path_buf);
    let written = fs::create_dir_all(folder).and_then(|()| fs::write(path, scrub(text).as_bytes()));
    written.map_err(|source| CliError::write(path, source))
}

/// A file name made of letters, digits, `-`, `_` and `.`.
fn slug(name: &str) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() || "-_.".contains(c) { c } else { '-' };
    let slug: String = name.chars().map(plain).collect();
    slug.trim_start_matches('.').to_string()
}

#[cfg(test)]
mod tests {
    use super::slug;

    #[test]
    fn file_names_are_sanitised() {
        assert_eq!(slug("linearizable 2"), "linearizable-2");
        assert_eq!(slug("../a/b.edn"), "-a-b.edn");
    }
}
