//! The HTML page of a run: one file without external resources, and complete without JavaScript.
//!
//! | module | content |
//! |---|---|
//! | `summary`, `tiles` | the verdict, the figures, and the checks with their evidence |
//! | `diagnosis` | the stories of operations, the clients' errors, and the logs |
//! | `audit` | who changed what, and the proofs |
//! | `axis`, `chart`, `rates`, `lane` | the geometry of the timeline |
//! | `timeline`, `load`, `nodes`, `probes`, `people` | its rows |
//! | `map` | the traffic between the nodes |
//!
//! Invariant: every text passes through [`render`], which redacts and escapes it. No template marks a text of a user
//! or a server as safe, except for the rows that Confluence returns for its own page.
//!
//! Charts are SVG without text, stretched to the page's width, and their labels are HTML. So the same markup fits each
//! screen, and the script zooms by changing two CSS variables. Rejected: a chart library, which draws nothing without
//! JavaScript.

mod audit;
mod axis;
mod calls;
mod chart;
mod deploys;
mod diagnosis;
mod lane;
mod load;
mod map;
mod nodes;
mod people;
mod probes;
mod rates;
mod restores;
mod row;
mod runbooks;
mod sizes;
mod summary;
#[cfg(test)]
mod tests;
mod tiles;
mod timeline;

pub(crate) use probes::is_alert;

use minijinja::syntax::SyntaxConfig;
use minijinja::value::{Serde, Value};
use minijinja::{Environment, escape_formatter};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;
use serde_json::json;

use crate::diagnosis::Diagnosis;
use crate::layout::date;
use crate::outcome::Outcome;
use crate::{ReportError, RunReport, plain};
use firedrill_core::secret::scrub;
use firedrill_record::history::Record;
pub use probes::Threshold;
pub(crate) use summary::sentence;

/// The maximum size of a page, in bytes.
pub const SIZE_MAX: usize = 5_000_000;
/// The lengths to which lists are cut, one after another, until the page fits.
const LIST_LIMITS: [usize; 5] = [500, 120, 30, 8, 2];
/// Longer texts are cut, in bytes.
const TEXT_MAX: usize = 4_000;
/// The same for the text below the verdict.
const DETAIL_MAX: usize = 400;
/// The characters that a link escapes.
const PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'-').remove(b'_');

const TEMPLATES: [(&str, &str); 16] = [
    ("base.html", include_str!("templates/base.html")),
    ("prose.html", include_str!("templates/prose.html")),
    ("run.html", include_str!("templates/run.html")),
    ("timeline.html", include_str!("templates/timeline.html")),
    ("diagnosis.html", include_str!("templates/diagnosis.html")),
    ("map.html", include_str!("templates/map.html")),
    ("history.html", include_str!("templates/history.html")),
    ("suite.html", include_str!("templates/suite.html")),
    ("exploration.html", include_str!("templates/exploration.html")),
    ("live.html", include_str!("templates/live.html")),
    ("live_state.html", include_str!("templates/live_state.html")),
    ("live.css", include_str!("templates/live.css")),
    ("live.js", include_str!("templates/live.js")),
    ("wiki.xml", include_str!("templates/wiki.xml")),
    ("page.css", include_str!("templates/page.css")),
    ("timeline.js", include_str!("templates/timeline.js")),
];

/// All that a page shows.
#[derive(Debug, Clone, Copy)]
pub struct Page<'a> {
    /// The result.
    pub report: &'a RunReport,
    /// The record. `None`: there is none, so the page has no timeline.
    pub run: Option<&'a Record>,
    /// The limits to draw into the charts.
    pub thresholds: &'a [Threshold],
    /// What the system has answered and logged. `None`: the page has none of that, and no output of commands.
    pub diagnosis: Option<&'a Diagnosis>,
    /// What is missing from the run's files.
    pub warnings: &'a [String],
}

impl Page<'_> {
    /// An error of the record, with the output that it quotes only if the page may have that.
    fn quoting<'a>(&self, error: &'a str) -> &'a str {
        if self.diagnosis.is_some() { error } else { crate::redaction::without_output(error) }
    }
}

/// Renders the page of a run.
pub fn page(page: Page) -> Result<String, ReportError> {
    let mut text = String::new();
    let diagnosed = page.run.zip(page.diagnosis);
    for limit in LIST_LIMITS {
        let context = json!({
            "report": page.report,
            "warnings": page.warnings,
            "limit": limit,
            "summary": summary::summary(page, limit),
            "timeline": page.run.and_then(|run| timeline::timeline(page, run, limit, false)),
            "tiles": tiles::tiles(page.report),
            "map": page.run.and_then(|run| map::map(run, limit, false)),
            "logs": diagnosed.and_then(|(run, found)| diagnosis::logs(run, found, limit)),
            "errors": diagnosed.map(|(run, found)| diagnosis::errors(run, found)),
            "responses": page.run.map(people::responses),
            "deploys": page.run.map(deploys::deploys),
            "restores": page.run.map(restores::restores),
            "runbooks": page.run.map(|run| runbooks::tables(page, run)),
            "regions": page.report.regions.iter().map(|one| (one, one.cells())).collect::<Vec<_>>(),
            "sides": crate::regions::describe_sides(&page.report.sides).collect::<Vec<_>>(),
            "audit": audit::audit(page, limit),
        });
        text = render("run.html", &context)?;
        if text.len() <= SIZE_MAX {
            break;
        }
    }
    Ok(text)
}

/// Renders the page of a search. `exploration.html` describes the context.
pub fn exploration(context: &serde_json::Value) -> Result<String, ReportError> {
    render("exploration.html", context)
}

/// Renders the frame of the live page, which has no data.
pub fn live_frame() -> Result<String, ReportError> {
    render("live.html", &json!({}))
}

/// Renders the parts of the live page that show the current state. `live_state.html` describes the context.
pub fn live_state(context: &serde_json::Value) -> Result<String, ReportError> {
    render("live_state.html", context)
}

/// Renders only the timeline of a page, and the map of the latest fault. Empty, if nothing was observed.
pub fn live_timeline(page: Page) -> Result<String, ReportError> {
    let map = page.run.and_then(|run| map::map(run, LIST_LIMITS[2], true));
    let timeline = page.run.and_then(|run| timeline::timeline(page, run, LIST_LIMITS[2], true));
    let map = map.map(|map| render("map.html", &json!({"map": map})));
    let timeline = timeline.map(|all| render("timeline.html", &json!({"timeline": all})));
    timeline.into_iter().chain(map).collect()
}

/// The link to a relative path. No path can make it a link with another scheme.
pub(crate) fn relative_url(path: &str) -> String {
    format!("./{}", utf8_percent_encode(path, PATH))
}

/// The name of a run's page as an attachment.
pub(crate) fn file_name(report: &RunReport) -> String {
    let name = report.run.as_ref().or(report.began.as_ref()).map_or("report", String::as_str);
    name.replace(|c: char| !c.is_ascii_alphanumeric() && !"-_".contains(c), "-") + ".html"
}

/// The latest result and the table of runs, in Confluence's storage format. `rows`: the XHTML of earlier runs.
pub(crate) fn wiki_page(
    report: &RunReport,
    has_attachment: bool,
    signature: &str,
    rows: &str,
) -> Result<String, ReportError> {
    let context = json!({
        "report": report,
        "verdict": Outcome::of(report).name(),
        "known_failure": report.known_failure_note(),
        "sentence": sentence(report),
        "attachment": has_attachment.then(|| file_name(report)),
        "repeat": crate::commands::repeat(report),
        "signature": signature,
        "rows": rows,
    });
    render("wiki.xml", &context)
}

/// Fills a template.
pub(crate) fn render(name: &str, context: &impl Serialize) -> Result<String, ReportError> {
    let mut environment = Environment::new();
    environment.set_syntax(SyntaxConfig::builder().trim_blocks(true).lstrip_blocks(true).build()?);
    environment.add_filter("date", date);
    environment.add_filter("shorten", |text: &str| cut(clean(text), DETAIL_MAX));
    environment.add_filter("spans", spans);
    environment.set_formatter(|out, state, value| match value.as_str() {
        Some(text) if !value.is_safe() => escape_formatter(out, state, &Value::from(clean(text))),
        _ if value.is_none() => Ok(()),
        _ => escape_formatter(out, state, value),
    });
    TEMPLATES.iter().try_for_each(|(name, source)| environment.add_template(name, source))?;
    Ok(environment.get_template(name)?.render(Serde(context))?)
}

/// Splits a text at its backticks, if they are in pairs. Redacts first, because a secret may have one.
fn spans(text: &str) -> Vec<String> {
    let text = clean(text);
    let parts: Vec<_> = text.split('`').map(String::from).collect();
    if parts.len() % 2 == 1 { parts } else { vec![text] }
}

/// Redacts before it cuts, because a part of a secret would not be recognised.
fn clean(text: &str) -> String {
    cut(plain(&scrub(text)), TEXT_MAX)
}

fn cut(mut text: String, bytes: usize) -> String {
    if text.len() > bytes {
        text.truncate(text.floor_char_boundary(bytes));
        text += "...";
    }
    text
}
