//! Sends the results of real drills to Jira and Confluence, and tests receivers with `notify --test`.

use super::TEXT;
use super::atlassian_site::{Page, start};
use firedrill_testkit::mock::{MockServer, Response};
use firedrill_testkit::{Home, RunOutput};
use serde_json::{Value, json};

fn receivers(server: &MockServer, is_cloud: bool) -> Value {
    let url = server.url();
    let token = json!({"env": "JIRA_TOKEN"});
    let user = is_cloud.then_some("drills@example.com");
    let fields = json!({"customfield_1": {"value": "High"}});
    json!([
        {"jira": {"url": url, "user": user, "token": token, "project": "OPS", "type": "Bug", "fields": fields}},
        {"confluence": {"url": format!("{url}/wiki"), "user": user, "token": token, "space": "SRE", "parent": "Drills & more"}},
    ])
}

fn command(home: &Home, arguments: &str) -> std::process::Command {
    let mut command = home.command(arguments);
    command.env("JIRA_TOKEN", "t0ken-of-site");
    command
}

/// Runs a short drill that fails or passes. Its runs go to `out`.
fn drill(home: &Home, should_pass: bool, out: &str) -> RunOutput {
    let description =
        json!(format!("{TEXT} {{noformat}}[~admin] t0ken-of-site {}", "long ".repeat(8_000)));
    let scenario = format!(
        "name: chat\ndescription: {description}\ntarget: {{local: {{zones: {{dc1: 1}}}}}}\nduration: 1s\n\
         probes: [{{name: lag, every: 100ms, command: {{run: [echo, '3']}}}}]\n\
         checks: [{{probe: {{name: lag, at_most: {}}}}}]\n",
        if should_pass { 5 } else { 1 }
    );
    home.write("s.yaml", &scenario);
    let output = home.run_command(command(home, &format!("run s.yaml --out {out}")));
    assert!(!output.out.contains("not notified"), "{}", output.out);
    output.expect(i32::from(!should_pass), &[])
}

fn results_are_published(is_cloud: bool) {
    let home = Home::new();
    let (server, site) = start(is_cloud);
    home.write("firedrill.yaml", &json!({"notify": receivers(&server, is_cloud)}).to_string());
    let comments =
        || site.lock().issues.iter().map(|issue| issue.comments.len()).collect::<Vec<_>>();
    drill(&home, true, "a");
    assert_eq!(comments(), [0; 0]);
    site.lock().refuses_labels = !is_cloud;
    site.lock().next_refusal = Some(429);
    let link = if is_cloud { "https://site.example.com/browse/OPS-1" } else { "/browse/OPS-1" };
    drill(&home, false, "a").expect(1, &[link, "pageId=2"]);
    drill(&home, false, "a");
    assert_eq!(comments(), [1]);
    // Other machines have no earlier runs.
    site.lock().issues[0].is_indexed = true;
    drill(&home, true, "b");
    site.lock().next_refusal = Some(409);
    drill(&home, true, "c");
    assert_eq!(comments(), [2]);
    site.lock().issues[0].is_done = true;
    drill(&home, false, "a");
    assert_eq!(comments(), [2, 0]);

    let site = site.lock();
    let fields = &site.issues[0].fields;
    let comments = &site.issues[0].comments;
    assert!(
        fields["summary"]
            .as_str()
            .unwrap()
            .starts_with("Drill chat (local): A probe missed its limit: lag"),
        "{fields}"
    );
    assert_eq!(fields["labels"].is_array(), is_cloud);
    let description = fields["description"].as_str().unwrap();
    for text in [
        "FAIL  probe: lag: 3",
        "firedrill run s.yaml --config firedrill.yaml --seed",
        "{ noformat}[~admin]",
    ] {
        assert!(description.contains(text), "{text}: {description}");
    }
    assert!(
        comments[0].contains("failed again") && comments[1].contains("has passed"),
        "{comments:?}"
    );
    let [_, page] = &site.pages[..] else { panic!("{} pages", site.pages.len()) };
    assert_eq!((page.title.as_str(), &page.parent), ("Drill chat", &json!("1")));
    assert!(
        page.body.contains("Latest result: fail") && page.body.contains("&lt;b&gt;1 &amp; 2"),
        "{}",
        page.body
    );
    assert_eq!(page.body.matches("<td>local</td>").count(), 6);
    let attached =
        |owner: &str| site.attachments.keys().filter(|(other, _)| other == owner).count();
    assert_eq!(["OPS-1", "OPS-2", "2"].map(attached), [3, 1, 6]);
    assert!(site.attachments.values().all(|file| file.starts_with("<!DOCTYPE html>")));
    assert!(server.requests().iter().all(|request| !request.body.contains("t0ken")));
}

#[test]
fn cloud_gets_one_issue_and_one_page() {
    results_are_published(true);
}

#[test]
fn test_names_what_is_wrong() {
    let home = Home::new();
    let (server, site) = start(true);
    let test = |notify: &Value| {
        home.write("firedrill.yaml", &format!("notify: {notify}"));
        home.run_command(command(&home, "notify --test"))
    };
    home.run("notify --test").expect(2, &["no receiver"]);
    let mut mistyped = receivers(&server, true);
    mistyped[1]["confluence"]["parent"] = json!("Drills");
    crate::manual::assert_shown("atlassian.md", &test(&mistyped).out);
    for (path, value, message) in [
        (
            "/0/jira/fields",
            json!({}),
            "Impact is required.\"}}; check `project` and `type`, and put mandatory fields in `fields`",
        ),
        (
            "/0/jira/user",
            json!("other"),
            "status 401: refused Basic <redacted>; check `user` and `token`",
        ),
        ("/0/jira/token", json!({"env": "NO_SUCH_TOKEN"}), "NO_SUCH_TOKEN"),
        ("/1/confluence/space", json!("DEV"), "no space `DEV`"),
        ("/1/confluence/url", json!(server.url()), "status 404: ; check `url`"),
        ("/1/confluence/parent", json!("Drils"), "no page `Drils`"),
    ] {
        site.lock().pages.truncate(1);
        let mut notify = receivers(&server, true);
        *notify.pointer_mut(path).unwrap() = value;
        test(&notify).expect(1, &["FAIL", message, "ok"]);
    }
    let foreign =
        Page { title: "Drill notify-test".into(), body: "<p>Ours</p>".into(), ..Page::default() };
    site.lock().pages.push(foreign);
    test(&receivers(&server, true)).expect(1, &["is not firedrill's"]);
    assert_eq!(site.lock().pages[1].body, "<p>Ours</p>");

    let other = MockServer::always(Response::status(200));
    let kinds = ["webhook", "slack", "grafana", "elasticsearch", "pushgateway"];
    let mut all =
        json!(kinds.map(|kind| json!({kind: {"url": format!("{}/{kind}", other.url())}})));
    all[0]["webhook"]["on"] = json!(["failed"]);
    test(&all).expect(0, &["ok webhook (firedrill.yaml:1"]);
    assert_eq!(kinds.map(|kind| other.requests_to(&format!("/{kind}")).len()), [1; 5]);
    assert_eq!(other.requests_to("/webhook")[0].json()["test"], true);
}

mod long {
    use super::*;

    #[test]
    fn data_center_gets_one_issue_and_one_page() {
        results_are_published(false);
    }
}
