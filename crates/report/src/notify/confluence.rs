//! Pages in Confluence Cloud and Data Center: one for each scenario, with the latest result and a table of runs.
//!
//! The table's earlier rows come from the page itself, so runs from all machines stay in it.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::session::Session;
use super::{Method, Publication, Request};
use crate::error::DeliveryError;
use crate::html;
use crate::plain::one_line;

/// Marks a page as firedrill's. It precedes the table of runs.
const SIGNATURE: &str = "firedrill rewrites this page after each run";
/// How many runs the table keeps.
const ROWS_MAX: usize = 100;
/// How often to write the page if other runs write it at the same time.
const ATTEMPTS: usize = 4;

/// A space in Confluence.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Confluence {
    /// The key of the space.
    pub space: String,
    /// The title of the parent of new pages.
    pub parent: Option<String>,
    /// The user's name for the system.
    pub environment: Option<String>,
}

/// A space on a site whose product is known.
struct Space<'a> {
    session: &'a Session,
    key: &'a str,
    /// Its ID in Cloud. `None`: the site is Data Center.
    cloud_id: Option<String>,
    /// The address for links.
    site: String,
}

impl Confluence {
    pub(super) async fn publish(
        &self,
        session: &Session,
        result: &Publication,
    ) -> Result<(), DeliveryError> {
        let space = Space::open(session, &self.space).await?;
        let environment = self.environment.as_ref().or(result.report.environment.as_ref());
        let environment = environment.map(|name| format!(" ({name})"));
        let title = format!("Drill {}{}", result.report.scenario, environment.unwrap_or_default());
        let title: String = one_line(&title).chars().take(250).collect();
        let mut written = self.write(&space, &title, result).await;
        for _ in 1..ATTEMPTS {
            // 409: the version has changed. 400: the title has just been taken.
            if written.as_ref().is_err_and(|error| matches!(error.status(), Some(400 | 409))) {
                written = self.write(&space, &title, result).await;
            }
        }
        let id = written?;
        session.link(format!("{}/pages/viewpage.action?pageId={id}", space.site), title);
        let Some(page) = &result.page else { return Ok(()) };
        let method = if space.cloud_id.is_some() { Method::Put } else { Method::Post };
        let path = format!("/rest/api/content/{id}/child/attachment");
        session.attach((method, path), &html::file_name(&result.report), page).await
    }

    /// Creates or replaces the page, and returns its ID.
    async fn write(
        &self,
        space: &Space<'_>,
        title: &str,
        result: &Publication,
    ) -> Result<String, DeliveryError> {
        let page = space.find(title).await?;
        let old = page.as_ref().and_then(|page| page["body"]["storage"]["value"].as_str());
        let rows = earlier_rows(old.unwrap_or_default());
        let rows = rows.ok_or_else(|| DeliveryError::ForeignPage(title.into()))?;
        let value = html::wiki_page(&result.report, result.page.is_some(), SIGNATURE, &rows);
        let value = value.map_err(|e| DeliveryError::Connection(e.to_string()))?;
        let storage = json!({"representation": "storage", "value": value});
        let (path, mut body) = match &space.cloud_id {
            Some(id) => {
                ("/api/v2/pages", json!({"spaceId": id, "status": "current", "body": storage}))
            }
            None => (
                "/rest/api/content",
                json!({"type": "page", "space": {"key": space.key}, "body": {"storage": storage}}),
            ),
        };
        body["title"] = json!(title);
        if let Some(page) = page {
            let id = id_of(&page)?;
            let version = page["version"]["number"].as_u64().unwrap_or(0);
            body["id"] = json!(id);
            body["version"] = json!({"number": version + 1});
            let request = Request::json(format!("{path}/{id}"), body.to_string());
            let request = Request { method: Method::Put, ..request };
            return space.session.call("update the page", request, false).await.map(|_| id);
        }
        if let Some(parent) = &self.parent {
            let found = space.find(parent).await?;
            let id = id_of(&found.ok_or_else(|| DeliveryError::NoParent(parent.clone()))?)?;
            match space.cloud_id {
                Some(_) => body["parentId"] = json!(id),
                None => body["ancestors"] = json!([{ "id": id }]),
            }
        }
        let request = Request::json(path.into(), body.to_string());
        id_of(&space.session.call("create the page", request, false).await?)
    }
}

impl<'a> Space<'a> {
    /// Only Cloud has version 2 of the API.
    async fn open(session: &'a Session, key: &'a str) -> Result<Space<'a>, DeliveryError> {
        let path = format!("/api/v2/spaces?keys={}", utf8_percent_encode(key, NON_ALPHANUMERIC));
        let (cloud_id, base) = match session.get("find the space", path).await {
            Ok(spaces) => {
                let space = spaces["results"].get(0);
                let id = id_of(space.ok_or_else(|| DeliveryError::NoSpace(key.into()))?)?;
                (Some(id), spaces["_links"]["base"].clone())
            }
            Err(error) if matches!(error.status(), Some(300..400 | 404)) => (None, Value::Null),
            Err(error) => return Err(error),
        };
        Ok(Space { session, key, cloud_id, site: session.site(&base) })
    }

    /// The page with this title, with its version and its body.
    async fn find(&self, title: &str) -> Result<Option<Value>, DeliveryError> {
        let [key, encoded] = [self.key, title].map(|t| utf8_percent_encode(t, NON_ALPHANUMERIC));
        let path = match &self.cloud_id {
            Some(id) => {
                format!(
                    "/api/v2/pages?space-id={id}&title={encoded}&status=current&body-format=storage"
                )
            }
            None => format!(
                "/rest/api/content?spaceKey={key}&title={encoded}&expand=version,body.storage"
            ),
        };
        let pages = self.session.get(&format!("find the page `{title}`"), path).await?;
        Ok(pages["results"].as_array().ok_or(DeliveryError::UnexpectedAnswer)?.first().cloned())
    }
}

fn id_of(object: &Value) -> Result<String, DeliveryError> {
    let id = object["id"].as_u64().or_else(|| object["id"].as_str()?.parse().ok());
    id.map(|id| id.to_string()).ok_or(DeliveryError::UnexpectedAnswer)
}

/// The rows of the table of runs, as the server returns them. `None`: the page has contents of someone else.
fn earlier_rows(body: &str) -> Option<String> {
    let Some((_, rest)) = body.rsplit_once(SIGNATURE) else {
        return body.trim().is_empty().then(String::new);
    };
    let table = rest.split("</table>").next().unwrap_or_default();
    let rows = table.split_inclusive("</tr>").filter(|row| row.ends_with("</tr>"));
    let rows = rows.filter_map(|row| Some(&row[row.find("<tr")?..]));
    Some(rows.filter(|row| row.contains("<td")).take(ROWS_MAX - 1).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_survive_the_editor_and_other_pages_are_refused() {
        let rows = "<tr ac:local-id=\"1\"><td><p>a</p></td></tr><tr><td>b</td></tr>";
        let body = format!(
            "<table><tr><td>Outage</td></tr></table><p>{SIGNATURE}.</p><table data-layout=\"wide\">\
             <tbody><tr><th>Run</th></tr>\n{rows}</tbody></table><table><tr><td>c</td></tr></table>"
        );
        assert_eq!(earlier_rows(&body).as_deref(), Some(rows));
        assert_eq!(earlier_rows("").as_deref(), Some(""));
        assert_eq!(earlier_rows("<p>Our runbook</p>"), None);
    }
}
