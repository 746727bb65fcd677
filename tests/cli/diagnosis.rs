//! What a failed drill says about its cause, and where the system's answers and logs may appear.

use std::process::Command;

use firedrill_testkit::{Home, repository};

/// A drill of an API that drops writes while its store is down.
pub fn lossy_api(home: &Home) -> String {
    let root = repository().display().to_string();
    assert!(Command::new(format!("{root}/.ci/python")).arg("install").status().unwrap().success());
    let server = format!("'{root}/target/python/bin/python', '{root}/tests/fixtures/notes.py'");
    format!(
        "name: notes\ntarget:\n  local:\n    groups:\n      \
         api: {{command: [{server}, '{{listen.client}}', '{{nodes.store.data}}', {:?}]}}\n      \
         store: {{ports: [data], command: [{server}, '{{listen.data}}']}}\n\
         workload:\n  model: set\n  rate: 30/s\n  keys: 2\n  timeout: 10s\n  client:\n    http:\n      operations:\n        \
         insert: {{post: '/{{key}}', json: {{text: '{{value}}'}}}}\n        elements: {{get: '/{{key}}', values: '$[*]'}}\n\
         steady_state: {{window: 1s, success: 10%, rate: 10%}}\nrecover: 1s\n\
         faults: [{{at: 2s, for: 3s, inject: {{kill: {{nodes: store}}}}}}]\n\
         checks: [{{lost-writes: {{wait: 1s}}}}]\ntraces: {{url: 'https://traces.example/{{trace}}'}}\n",
        home.path("spans")
    )
}

#[test]
fn lost_write_has_its_request_its_log_line_and_its_trace() {
    let home = Home::new();
    home.write("s.yaml", &lossy_api(&home));
    let output = home.run("run s.yaml --junit junit.xml");
    let text = output.expect(1, &["logs api, ", "status 201"]).out.clone();
    super::manual::assert_shown("causes.md", &text);
    let name = home.run_folder().file_name().unwrap().to_str().unwrap().to_string();
    let log = home.read(&format!("reports/{name}/nodes/api.log"));
    let value = log.split_once("dropping ").unwrap().1.split(' ').next().unwrap();
    let spans = home.read("spans");
    let trace = |name: &str| {
        spans.lines().filter_map(|line| line.strip_suffix(name)).map(str::trim).collect::<Vec<_>>()
    };
    let lost = trace(&format!("write {value}"))[0];
    // The page is made again from the folder alone.
    home.run(&format!("report {name} -o again.html")).expect(0, &[]);
    let page = home.read("again.html").replace("&#x2f;", "/");
    assert_eq!(home.read("again.html"), home.read(&format!("reports/{name}/report.html")));
    for part in [
        format!("dropping {value} password=&lt;redacted&gt;</span>"),
        format!("<code>{value}</code>"),
        format!("href=\"https://traces.example/{lost}\""),
        "fault 1: kill store".into(),
        "&lt; status 503 {&quot;error&quot;: &quot;&lt;i&gt;no store".into(),
    ] {
        assert!(page.contains(&part), "{part}: {page}");
    }
    assert!(trace("failed read").iter().any(|id| page.contains(id)) && trace(" read").len() > 3);
    let junit = home.read("junit.xml");
    assert!(junit.contains("new in the logs: api, ") && junit.contains("buffer full"), "{junit}");
    assert!([text, page, junit].iter().all(|report| !report.contains("hunter2")));
    home.write("quiet.yaml", &(home.read("s.yaml") + "show_logs: false\n"));
    let quiet = home.run(&format!("check reports/{name} --scenario quiet.yaml"));
    let quiet = quiet.expect(1, &["status 201"]).out;
    assert!(!quiet.contains("buffer full"), "{quiet}");
}

#[test]
fn traces_need_a_web_page_and_an_http_client() {
    let home = Home::new();
    for (url, error) in [
        ("javascript:{trace}", "expected a URL with `{trace}`"),
        ("https://a/{trace}", "requires the client `http`"),
    ] {
        home.write("s.yaml", &format!("{}traces: {{url: '{url}'}}\n", firedrill_testkit::SHORT));
        home.run("plan s.yaml").expect(2, &[error]);
    }
}

#[test]
fn writes_are_not_called_lost_if_the_wait_for_them_is_interrupted() {
    let home = Home::new();
    home.write("s.yaml", &lossy_api(&home).replace("wait: 1s", "wait: 5m"));
    let mut drill = home.start("run s.yaml -v");
    drill.wait_for("are left for late ones");
    let text = drill.interrupt().out;
    assert!(text.contains("queue-not-drained") && !text.contains("FAIL"), "{text}");
}
