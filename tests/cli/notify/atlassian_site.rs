//! A site with Jira and Confluence, as Cloud or as Data Center. It refuses what they are documented to refuse.

use std::collections::BTreeMap;
use std::sync::Arc;

use firedrill_testkit::mock::{MockServer, Request, Response};
use parking_lot::Mutex;
use serde_json::{Value, json};

#[derive(Default)]
pub struct Issue {
    pub fields: Value,
    pub comments: Vec<String>,
    pub is_done: bool,
    /// Cloud's search finds an issue only after a while.
    pub is_indexed: bool,
}

#[derive(Default)]
pub struct Page {
    pub title: String,
    pub parent: Value,
    pub version: u64,
    pub body: String,
}

/// Issue `OPS-N` and page `N` have the index N - 1.
#[derive(Default)]
pub struct Site {
    pub is_cloud: bool,
    pub issues: Vec<Issue>,
    pub pages: Vec<Page>,
    /// The bodies of the uploads, by the path of their issue or page, and their name.
    pub attachments: BTreeMap<(String, String), String>,
    pub refuses_labels: bool,
    /// The next write gets this status. With 409, another writer has changed the page.
    pub next_refusal: Option<u16>,
}

pub fn start(is_cloud: bool) -> (MockServer, Arc<Mutex<Site>>) {
    let parent = Page {
        title: "Drills & more".into(),
        version: 1,
        body: "<p>Ours</p>".into(),
        ..Page::default()
    };
    let site = Arc::new(Mutex::new(Site { is_cloud, pages: vec![parent], ..Site::default() }));
    let shared = site.clone();
    (MockServer::start(move |request| shared.lock().respond(request)), site)
}

fn refuse(field: &str, why: &str) -> Response {
    Response::status(400).body(json!({"errorMessages": [], "errors": {field: why}}).to_string())
}

fn is_too_long(text: &Value, limit: usize) -> bool {
    text.as_str().unwrap().encode_utf16().count() > limit
}

impl Site {
    fn respond(&mut self, request: &Request) -> Response {
        // "drills@example.com:t0ken-of-site"
        let basic = "Basic ZHJpbGxzQGV4YW1wbGUuY29tOnQwa2VuLW9mLXNpdGU=";
        let login = request.header("authorization").unwrap_or_default();
        if login != if self.is_cloud { basic } else { "Bearer t0ken-of-site" } {
            return Response::status(401).body(format!("refused {login}"));
        } else if request.body.len() > 5 << 20 {
            return Response::status(413);
        }
        let is_write = request.method != "GET" && !request.path.contains("search");
        if let Some(status) = self.next_refusal.take_if(|_| is_write) {
            self.pages.last_mut().unwrap().version += u64::from(status == 409);
            return Response::status(status).header("retry-after", "1");
        }
        let (path, query) = request.path.split_once('?').unwrap_or((&request.path, ""));
        let query = query.split('&').filter_map(|pair| pair.split_once('='));
        let decode =
            |text| percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned();
        let query: BTreeMap<&str, String> =
            query.map(|(name, value)| (name, decode(value))).collect();
        match path.split('/').skip(1).collect::<Vec<_>>()[..] {
            ["rest", "api", "2", ref rest @ ..] => self.jira(request, rest),
            ["wiki", ref rest @ ..] => self.confluence(request, rest, &query),
            _ => Response::status(404),
        }
    }

    fn jira(&mut self, request: &Request, path: &[&str]) -> Response {
        let index = path.get(1).and_then(|key| key.strip_prefix("OPS-")?.parse::<usize>().ok());
        let issue = index.and_then(|number| self.issues.get_mut(number - 1));
        match (request.method.as_str(), path, issue) {
            ("GET", ["serverInfo"], _) => Response::json(
                json!({"deploymentType": if self.is_cloud { "Cloud" } else { "Server" }, "baseUrl": self.is_cloud.then_some("https://site.example.com")}),
            ),
            ("POST", ["search"], _) if self.is_cloud => Response::status(410),
            ("POST", ["search"], _) => self.search(&request.json()),
            ("POST", ["search", "jql"], _) if self.is_cloud => self.search(&request.json()),
            ("POST", ["issue"], _) => self.create_issue(request.json()["fields"].take()),
            ("GET", ["issue", _], Some(issue)) => {
                let key = if issue.is_done { "done" } else { "new" };
                Response::json(json!({"fields": {"status": {"statusCategory": {"key": key}}}}))
            }
            ("GET", ["issue", _, "comment"], Some(issue)) => {
                let all = issue
                    .comments
                    .iter()
                    .zip(9..)
                    .map(|(body, id)| json!({"id": id.to_string(), "body": body}));
                Response::json(json!({"comments": all.collect::<Value>()}))
            }
            ("POST", ["issue", _, "comment"], _)
                if is_too_long(&request.json()["body"], 32_767) =>
            {
                refuse("comment", "too long")
            }
            ("POST", ["issue", _, "comment"], Some(issue)) => {
                issue.comments.push(request.json()["body"].as_str().unwrap().into());
                Response::json("{}")
            }
            ("POST", ["issue", key, "attachments"], Some(_)) => self.attach(key, request, true),
            _ => Response::status(404),
        }
    }

    fn create_issue(&mut self, fields: Value) -> Response {
        let summary = &fields["summary"];
        match () {
            () if fields["project"]["key"] != "OPS" => {
                refuse("project", "valid project is required")
            }
            () if fields["issuetype"]["name"] != "Bug" => {
                refuse("issuetype", "valid issue type is required")
            }
            () if self.refuses_labels && !fields["labels"].is_null() => {
                refuse("labels", "not on the screen")
            }
            () if fields["customfield_1"]["value"] != "High" => {
                refuse("customfield_1", "Impact is required.")
            }
            () if is_too_long(summary, 255) || summary.as_str().unwrap().contains('\n') => {
                refuse("summary", "invalid")
            }
            () if is_too_long(&fields["description"], 32_767) => refuse("description", "too long"),
            () => {
                self.issues.push(Issue { fields, is_indexed: !self.is_cloud, ..Issue::default() });
                Response::json(json!({"id": "1", "key": format!("OPS-{}", self.issues.len())}))
            }
        }
    }

    /// The first page has only an issue that the text search found by mistake.
    fn search(&self, query: &Value) -> Response {
        let jql = query["jql"].as_str().unwrap();
        assert!(
            jql.starts_with("project = \"OPS\" AND statusCategory != Done")
                && !jql.contains("resolution")
        );
        let word = jql.split("description ~ \"").nth(1).unwrap().split('"').next().unwrap();
        let is_match = |issue: &Issue| {
            issue.is_indexed && !issue.is_done && issue.fields.to_string().contains(word)
        };
        let found = self.issues.iter().zip(1..).filter(|(issue, _)| is_match(issue));
        let found = found.map(|(issue, number)| {
            if query["fields"].is_array() || !self.is_cloud {
                json!({"key": format!("OPS-{number}"), "fields": issue.fields})
            } else {
                json!({"id": "1"})
            }
        });
        let found = found.collect::<Vec<_>>();
        let other = [json!({"key": "OPS-99", "fields": {"description": "firedrill"}})];
        Response::json(
            match (self.is_cloud, query["nextPageToken"] == "next", query["startAt"] == 1) {
                (true, false, _) => {
                    json!({"issues": other, "nextPageToken": "next", "isLast": false})
                }
                (true, true, _) => json!({"issues": found, "isLast": true}),
                (false, _, false) => {
                    json!({"issues": other, "startAt": 0, "total": found.len() + 1})
                }
                (false, _, true) => {
                    json!({"issues": found, "startAt": 1, "total": found.len() + 1})
                }
            },
        )
    }

    fn attach(&mut self, owner: &str, request: &Request, may_replace: bool) -> Response {
        if request.header("x-atlassian-token") != Some("no-check") {
            return Response::status(403);
        }
        let boundary = request
            .header("content-type")
            .unwrap()
            .strip_prefix("multipart/form-data; boundary=")
            .unwrap();
        let (head, rest) = request
            .body
            .strip_prefix(&format!("--{boundary}\r\n"))
            .unwrap()
            .split_once("\r\n\r\n")
            .unwrap();
        let name =
            head.split("name=\"file\"; filename=\"").nth(1).unwrap().split('"').next().unwrap();
        let file = rest.strip_suffix(&format!("\r\n--{boundary}--\r\n")).unwrap();
        match self.attachments.insert((owner.into(), name.into()), file.into()) {
            Some(_) if !may_replace => refuse("file", "same file name as an existing attachment"),
            _ => Response::json("[]"),
        }
    }

    fn confluence(
        &mut self,
        request: &Request,
        path: &[&str],
        query: &BTreeMap<&str, String>,
    ) -> Response {
        let has = |name, value: &str| query.get(name).is_some_and(|found| found.contains(value));
        match (self.is_cloud, request.method.as_str(), path) {
            (true, "GET", ["api", "v2", "spaces"]) => Response::json(
                json!({"results": has("keys", "SRE").then(|| json!({"id": "77"})).into_iter().collect::<Vec<_>>()}),
            ),
            (true, "GET", ["api", "v2", "pages"]) if has("space-id", "77") => {
                self.find(&query["title"], has("body-format", "storage"))
            }
            (false, "GET", ["rest", "api", "content"])
                if has("spaceKey", "SRE") && has("expand", "version") =>
            {
                self.find(&query["title"], has("expand", "body.storage"))
            }
            (true, "POST", ["api", "v2", "pages"])
            | (false, "POST", ["rest", "api", "content"]) => self.write(None, &request.json()),
            (true, "PUT", ["api", "v2", "pages", id])
            | (false, "PUT", ["rest", "api", "content", id]) => {
                self.write(Some(id), &request.json())
            }
            (true, "PUT", ["rest", "api", "content", id, "child", "attachment"]) => {
                self.attach(id, request, true)
            }
            (false, "POST", ["rest", "api", "content", id, "child", "attachment"]) => {
                self.attach(id, request, false)
            }
            _ => Response::status(404),
        }
    }

    fn find(&self, title: &str, with_body: bool) -> Response {
        let found =
            self.pages.iter().zip(1..).filter(|(page, _)| page.title == title).map(|(page, id)| {
                let body = with_body.then(|| json!({"storage": {"value": page.body}}));
                json!({"id": id.to_string(), "version": {"number": page.version}, "body": body})
            });
        Response::json(json!({"results": found.collect::<Value>()}))
    }

    fn write(&mut self, id: Option<&str>, page: &Value) -> Response {
        let (storage, parent, is_complete) = if self.is_cloud {
            (
                &page["body"],
                &page["parentId"],
                page["spaceId"] == "77" && page["status"] == "current",
            )
        } else {
            (
                &page["body"]["storage"],
                &page["ancestors"][0]["id"],
                page["space"]["key"] == "SRE" && page["type"] == "page",
            )
        };
        let title = page["title"].as_str().unwrap().to_string();
        let body = storage["value"].as_str().unwrap().to_string();
        if !is_complete || storage["representation"] != "storage" || !is_xhtml(&body) {
            return refuse("body", "invalid");
        }
        let is_taken = self.pages.iter().any(|other| other.title == title);
        match id.map(|id| (id, &mut self.pages[id.parse::<usize>().unwrap() - 1])) {
            Some((id, old)) if page["id"] == id && page["version"]["number"] == old.version + 1 => {
                old.version += 1;
                old.body = body;
            }
            Some(_) => return Response::status(409),
            None if is_taken => {
                return refuse("title", "exists");
            }
            None => self.pages.push(Page { title, parent: parent.clone(), version: 1, body }),
        }
        Response::json(json!({"id": id.map_or(self.pages.len().to_string(), String::from)}))
    }
}

fn is_xhtml(body: &str) -> bool {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, format!("<page xmlns:ac=\"ac:\" xmlns:ri=\"ri:\">{body}</page>"))
        .unwrap();
    std::process::Command::new("xmllint")
        .arg("--noout")
        .arg(file.path())
        .status()
        .unwrap()
        .success()
}
