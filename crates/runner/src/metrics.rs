//! The file with the metrics of the latest drills.

use std::fs;
use std::path::Path;

use crate::error::Error;
use crate::folder::replace_file;
use firedrill_report::{RunReport, metrics};

/// Adds these results to the file, if there is one. The results of other scenarios stay.
pub fn update(file: Option<&Path>, reports: &[RunReport]) -> Result<(), Error> {
    let Some(file) = file else { return Ok(()) };
    let reports: Vec<RunReport> = reports.iter().cloned().map(RunReport::scrubbed).collect();
    // Reading a pipe would block.
    let before =
        file.is_file().then(|| fs::read_to_string(file).ok()).flatten().unwrap_or_default();
    replace_file(file, &metrics::render(&reports, &before))
}
