//! Issues in Jira Cloud and Data Center: one open issue for each failing scenario and target.
//!
//! A marker identifies the issue. It is both a label and a word of the description, because a project may not allow
//! labels. Version 2 of the API is used, because both products have it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::session::Session;
use super::{Method, Publication, Request};
use crate::error::DeliveryError;
use crate::plain::one_line;
use crate::text::{self, Colour, Detail};
use crate::{RunReport, Status, html};

const ISSUE: &str = "/rest/api/2/issue";
/// Jira allows 255 and 32,767 UTF-16 code units.
const SUMMARY_MAX: usize = 240;
const TEXT_MAX: usize = 24_000;
/// How many pages of search results are read.
const PAGES_MAX: usize = 10;
/// The beginnings of firedrill's comments.
const FAILED: &str = "firedrill: the drill failed again.";
const PASSED: &str = "firedrill: the drill has passed.";

/// A project in Jira.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Jira {
    /// The key of the project.
    pub project: String,
    /// The name of the type of new issues.
    pub issue_type: String,
    /// Further fields of new issues.
    pub fields: BTreeMap<String, Value>,
    /// The user's name for the system.
    pub environment: Option<String>,
}

impl Jira {
    /// Opens an issue for a failure, or comments on the open one. A test counts as a failure.
    pub(super) async fn publish(
        &self,
        session: &Session,
        result: &Publication,
        is_test: bool,
    ) -> Result<(), DeliveryError> {
        let report = &result.report;
        let has_failed =
            is_test || report.effective_verdict() == Status::Fail || !report.left_behind.is_empty();
        if !has_failed && (report.verdict != Status::Pass || report.is_unplanned()) {
            return Ok(());
        }
        let marker = self.marker(result);
        let server = session.get("read the server's type", "/rest/api/2/serverInfo".into()).await?;
        let browse = format!("{}/browse/", session.site(&server["baseUrl"]));
        let open = match self.search(session, &server, &marker).await? {
            Some(key) => Some(key),
            None => recent_issue(session, &server, result, &marker).await,
        };
        let commented = match open {
            Some(key) if !has_failed && has_passed(session, &key).await => return Ok(()),
            Some(key) => {
                let body =
                    format!("{}\n{}", if has_failed { FAILED } else { PASSED }, details(report));
                let path = format!("{ISSUE}/{key}/comment");
                let body = json!({ "body": body });
                let request = Request::json(path, body.to_string());
                match session.call(&format!("comment on {key}"), request, false).await {
                    Err(error) if error.status() == Some(404) => None, // it was deleted
                    answer => answer.map(|_| Some(key))?,
                }
            }
            None => None,
        };
        let key = match commented {
            Some(key) => key,
            None if has_failed => self.create(session, result, &marker).await?,
            None => return Ok(()),
        };
        session.link(browse + &key, marker);
        let Some(page) = &result.page else { return Ok(()) };
        let path = format!("{ISSUE}/{key}/attachments");
        session.attach((Method::Post, path), &html::file_name(report), page).await
    }

    /// One word, so that the text search finds it.
    fn marker(&self, Publication { report, location, .. }: &Publication) -> String {
        let environment = self.environment.as_ref().or(report.environment.as_ref());
        let parts = json!([self.project, report.scenario, report.target, location, environment]);
        let digest = Sha256::digest(parts.to_string());
        digest.iter().take(8).fold("firedrill".into(), |word, byte| format!("{word}{byte:02x}"))
    }

    /// The key of the latest open issue with this marker.
    async fn search(
        &self,
        session: &Session,
        server: &Value,
        marker: &str,
    ) -> Result<Option<String>, DeliveryError> {
        let is_cloud = server["deploymentType"] == "Cloud";
        let path = if is_cloud { "/rest/api/2/search/jql" } else { "/rest/api/2/search" };
        // `resolution != Done` would omit the issues that have no resolution yet.
        let jql = format!(
            "project = {} AND statusCategory != Done AND (labels = \"{marker}\" OR description ~ \
             \"{marker}\") ORDER BY created DESC",
            json!(self.project)
        );
        let mut query = json!({"jql": jql, "fields": ["labels", "description"], "maxResults": 50});
        let mut seen = 0;
        for _ in 0..PAGES_MAX {
            let request = Request::json(path.into(), query.to_string());
            let page = session.call("search for an open issue", request, true).await?;
            let issues = page["issues"].as_array().ok_or(DeliveryError::UnexpectedAnswer)?;
            // The text search also finds similar words.
            let mut exact = issues.iter().filter(|i| i["fields"].to_string().contains(marker));
            if let Some(key) = exact.find_map(key_of) {
                return Ok(Some(key));
            }
            seen += issues.len() as u64;
            match (page["nextPageToken"].as_str(), page["total"].as_u64()) {
                (Some(token), _) if page["isLast"] != true => query["nextPageToken"] = json!(token),
                (None, Some(total)) if seen < total => query["startAt"] = json!(seen),
                _ => break,
            }
        }
        Ok(None)
    }

    async fn create(
        &self,
        session: &Session,
        Publication { report, location, .. }: &Publication,
        marker: &str,
    ) -> Result<String, DeliveryError> {
        let environment = self.environment.as_ref().or(report.environment.as_ref());
        let place = [environment.map(String::as_str), report.target.as_deref(), Some(location)];
        let place: Vec<&str> = place.into_iter().flatten().filter(|p| !p.is_empty()).collect();
        let place =
            if place.is_empty() { String::new() } else { format!(" ({})", place.join(", ")) };
        let summary = format!("Drill {}{place}: {}", report.scenario, html::sentence(report));
        let mut fields = json!(self.fields);
        fields["project"] = json!({ "key": self.project });
        fields["issuetype"] = json!({ "name": self.issue_type });
        fields["summary"] = json!(shorten(&one_line(&summary), SUMMARY_MAX));
        fields["description"] = json!(format!(
            "{}\nWhile this issue is open, firedrill adds later results as comments. It finds the \
             issue by this word: {marker}",
            details(report)
        ));
        let mut labelled = fields.clone();
        let labels = fields["labels"].as_array().into_iter().flatten().cloned();
        labelled["labels"] = labels.chain([json!("firedrill"), json!(marker)]).collect();
        let create = |fields: Value| {
            let request = Request::json(ISSUE.into(), json!({ "fields": fields }).to_string());
            session.call("create an issue", request, false)
        };
        // The message is shortened, so it may not name the labels although they are the cause.
        let created = match create(labelled).await {
            Err(error) if error.status() == Some(400) => create(fields).await,
            created => created,
        };
        let created = created.map_err(|error| match error {
            DeliveryError::Step { step, cause, .. } if cause.status() == Some(400) => {
                let remedy =
                    Some("check `project` and `type`, and put mandatory fields in `fields`");
                DeliveryError::Step { step, cause, remedy }
            }
            other => other,
        })?;
        key_of(&created).ok_or(DeliveryError::UnexpectedAnswer)
    }
}

/// The key of an issue, if it is safe in a path.
fn key_of(issue: &Value) -> Option<String> {
    issue["key"].as_str().filter(|key| is_key(key)).map(String::from)
}

fn is_key(key: &str) -> bool {
    !key.is_empty() && key.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
}

/// The issue of a recent run, unless it is done. Cloud's search finds a new issue only after a while.
async fn recent_issue(
    session: &Session,
    server: &Value,
    result: &Publication,
    marker: &str,
) -> Option<String> {
    let sites = [&server["baseUrl"], &Value::Null].map(|base| session.site(base));
    let mut links = result.recent.iter().filter(|link| link.subject == marker);
    let key = links
        .find_map(|link| link.url.rsplit_once("/browse/"))
        .filter(|(site, key)| sites.contains(&site.to_string()) && is_key(key))?
        .1;
    let issue = session.get("read the issue", format!("{ISSUE}/{key}?fields=status")).await;
    let is_done = issue.is_ok_and(|i| i["fields"]["status"]["statusCategory"]["key"] == "done");
    (!is_done).then(|| key.to_string())
}

/// Whether firedrill's latest comment is about a pass. In doubt it is not.
async fn has_passed(session: &Session, key: &str) -> bool {
    let path = format!("{ISSUE}/{key}/comment?orderBy=-created&maxResults=100");
    let Ok(page) = session.get("read the comments", path).await else { return false };
    let own = page["comments"].as_array().into_iter().flatten().filter_map(|comment| {
        let body =
            comment["body"].as_str().filter(|b| b.starts_with(FAILED) || b.starts_with(PASSED))?;
        Some((comment["id"].as_str()?.parse::<u64>().ok()?, body.starts_with(PASSED)))
    });
    own.max().is_some_and(|(_, is_pass)| is_pass)
}

/// The result in wiki markup. All texts of users and servers are in blocks without markup.
fn details(report: &RunReport) -> String {
    let mut without_paths = RunReport { folder: None, page: None, seed: None, ..report.clone() };
    // A long description must not take the place of the evidence.
    let description = shorten(&std::mem::take(&mut without_paths.description), TEXT_MAX / 10);
    let result = text::render(&[without_paths], Detail::Summary, Colour::No);
    let about = [&description, &html::sentence(report)].map(|text| one_line(text));
    let mut markup = block(&format!("{}\n\n{result}", about.join("\n")), TEXT_MAX);
    let repeat = crate::commands::repeat(report);
    if !repeat.is_empty() {
        markup += &format!("To repeat the drill:\n{}", block(&repeat.join("\n"), TEXT_MAX / 6));
    }
    markup + &format!("The attachment {} is the whole report.", html::file_name(report))
}

fn block(text: &str, limit: usize) -> String {
    // Only `{noformat}` ends the block, in any letter case.
    let parts = text.trim().split('{').enumerate().map(|(at, part)| match at {
        0 => part.to_string(),
        _ if part.to_ascii_lowercase().starts_with("noformat") => format!("{{ {part}"),
        _ => format!("{{{part}"),
    });
    format!("{{noformat}}\n{}\n{{noformat}}\n", shorten(&parts.collect::<String>(), limit))
}

fn shorten(text: &str, limit: usize) -> String {
    let mut units = 0;
    let fits = |c: &char| {
        units += c.len_utf16();
        units <= limit
    };
    let short: String = text.chars().take_while(fits).collect();
    if short.len() < text.len() { short + "..." } else { short }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_cannot_leave_its_block() {
        let expected = "{noformat}\na { NoFormat}[~admin] {b}\n{noformat}\n";
        assert_eq!(block("a {NoFormat}[~admin] {b}", 99), expected);
    }

    #[test]
    fn limits_count_as_jira_does() {
        assert_eq!(shorten("a\u{1f525}\u{1f525}", 4), "a\u{1f525}...");
    }
}
