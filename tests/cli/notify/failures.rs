//! Notifications and metrics if the scenario, the runner, the heal or the receiver fails.

use std::time::Duration;

use rustix::process::Signal;

use super::*;
use firedrill_testkit::{drill_until, eventually};

/// Ends at once, and has no node that could be slow.
fn with_failing_setup(notify: &Value) -> String {
    format!("{SHORT}setup: [{{run: [sh, -c, 'exit 7']}}]\nnotify: {notify}\n")
}

/// A drill whose fault lasts until the test ends it, and is healed by this shell command.
fn with_heal(heal: &str, notify: &Value) -> String {
    let command = json!({
        "inject": ["touch", "flag"],
        "prove": ["test", "-e", "flag"],
        "heal": ["sh", "-c", heal],
    });
    let fault = json!({"at": "1s", "for": "10m", "inject": {"command": command}});
    let scenario = with_faults(&format!("  - {fault}\n")).replace("duration: 3s", "recover: 1s");
    format!("{scenario}notify: {notify}\n")
}

fn texts(receiver: &MockServer, path: &str) -> Vec<String> {
    let text = |request: &Request| request.json()["text"].as_str().unwrap().to_string();
    receiver.requests_to(path).iter().map(text).collect()
}

fn assert_inconclusive(metrics: &str) {
    let verdicts = metrics.lines().filter(|line| line.starts_with("firedrill_verdict{"));
    let current: Vec<&str> = verdicts.filter(|line| line.ends_with(" 1")).collect();
    let expected = r#"firedrill_verdict{scenario="short",target="local",verdict="inconclusive"} 1"#;
    assert_eq!(current, [expected], "{metrics}");
    assert!(!metrics.contains("firedrill_availability_ratio"), "{metrics}");
}

const PASSED: &str = r#"firedrill_verdict{scenario="short",target="local",verdict="pass"} 1
firedrill_availability_ratio{scenario="short",target="local"} 1
"#;

#[test]
fn refused_scenario_is_notified_and_changes_the_metrics() {
    let secret = "{redis: {password: {env: NO_SUCH_PASSWORD}}}";
    let secret = SHORT.replace("client: store", &format!("client: {secret}"));
    let secret = secret.replace("{local: {", "{local: {command: [redis-server], ports: [client], ");
    for (scenario, options, cause) in [
        (secret, "", "the environment variable NO_SUCH_PASSWORD is not set"),
        (SHORT.replace("nodes: one", "nodes: [n9]"), "", "n9"),
        (SHORT.replace("checks: [", "checks: [["), "", "s.yaml:"),
        (SHORT.to_string(), "--out s.yaml/runs", "cannot write s.yaml/runs"),
        (SHORT.to_string(), "--junit s.yaml/junit.xml", "cannot write s.yaml/junit.xml"),
    ] {
        let home = Home::new();
        let receiver = receiver();
        let url = receiver.url();
        home.write(
            "s.yaml",
            &format!("{scenario}notify: [{{slack: {{url: {{file: hook}}, on: [failed]}}}}]\n"),
        );
        home.write("hook", &format!("{url}/slack"));
        let unusable = json!({"webhook": {"url": {"env": "NO_SUCH_URL"}}});
        let mut notify = vec![json!({"pushgateway": {"url": url}})];
        notify.extend(options.is_empty().then_some(unusable));
        home.write("firedrill.yaml", &json!({ "notify": notify }).to_string());
        home.write("m.prom", PASSED);
        home.run(&format!("run s.yaml --metrics m.prom {options}")).expect(2, &[cause]);
        let messages = texts(&receiver, "/slack");
        let [message] = &messages[..] else { panic!("{cause}: {messages:?}") };
        assert!(message.starts_with("firedrill short: inconclusive: "), "{message}");
        assert!(message.contains(cause), "{message}");
        assert_inconclusive(&home.read("m.prom"));
        assert_inconclusive(&receiver.requests_to("/metrics/job/firedrill/scenario/short")[0].body);
    }
}

#[test]
fn answers_of_receivers_are_respected() {
    let receiver = MockServer::start(|request| match request.path.as_str() {
        "/login-first" => Response::redirect(302, "/sign-in?next=x"),
        "/moved" => Response::redirect(308, "/new"),
        "/busy" if request.repetition == 0 => Response::status(429).header("retry-after", "3"),
        "/endless" => Response::status(400).endless_body(),
        _ => Response::status(200),
    });
    let hook =
        |path| json!({"slack": {"url": format!("{}{path}", receiver.url()), "on": ["failed"]}});
    let home = Home::new();
    let notify = json!(["/login-first", "/moved", "/busy", "/endless"].map(hook));
    home.write("s.yaml", &with_failing_setup(&notify));
    home.run("run s.yaml --json report.json").expect(3, &[]);
    let report: Value = serde_json::from_str(&home.read("report.json")).unwrap();
    let undelivered = [
        "slack: status 302: redirect to /sign-in; check `url` and the login".to_string(),
        format!("slack: status 400: {}...", "x".repeat(200)),
    ];
    assert_eq!(report["runs"][0]["undelivered"], json!(undelivered));
    assert!(receiver.requests_to("/sign-in").is_empty());
    let [message] = &texts(&receiver, "/new")[..] else {
        panic!("{:?}", receiver.requests_to("/"))
    };
    assert!(message.contains("setup") && !message.contains("steady state"), "{message}");
    let [first, second] = &receiver.requests_to("/busy")[..] else {
        panic!("{:?}", receiver.requests_to("/"))
    };
    assert!(second.received_at - first.received_at >= Duration::from_secs(3));
    assert_eq!(first.headers["user-agent"], concat!("firedrill/", env!("CARGO_PKG_VERSION")));
}

#[test]
fn tokens_of_urls_are_neither_quoted_nor_copied() {
    // The second quotation crosses the length at which firedrill shortens an answer.
    let receiver = MockServer::start(|request| {
        let padding = if request.path.contains("token") { ".".repeat(170) } else { String::new() };
        Response::status(404).body(format!("{padding}Cannot POST {}", request.path))
    });
    let home = Home::new();
    let url = receiver.url();
    let notify = json!([
        {"slack": {"url": {"env": "SLACK"}}},
        {"webhook": {"url": format!("{url}/hook?token=Kumquat-of-the-scenario")}},
    ]);
    home.write("s.yaml", &with_failing_setup(&notify));
    let config =
        json!({"notify": [{"webhook": {"url": format!("{url}/hooks/Kumquat7f3a9c1e5b")}}]});
    home.write("firedrill.yaml", &config.to_string());
    let mut command = home.command("run s.yaml -vv --json report.json --junit junit.xml");
    command.env("SLACK", format!("{url}/services/T01/B02/Kumquat"));
    let output = home.run_command(command).expect(3, &["Cannot POST /<redacted>"]);
    assert_eq!(receiver.requests_to("/").iter().filter(|r| r.path.contains("Kumquat")).count(), 6);
    let files = std::fs::read_dir(home.run_folder()).unwrap().map(|entry| entry.unwrap().path());
    let files = files.filter_map(|path| std::fs::read_to_string(path).ok());
    for text in
        files.chain([output.out, output.err, home.read("report.json"), home.read("junit.xml")])
    {
        assert!(!text.contains("Kumq"), "{text}");
    }
    home.run(&format!("check {}", home.run_folder().display())).expect(3, &["setup"]);
}

#[test]
fn proxy_of_the_environment_is_chosen_as_for_the_cluster() {
    let (home, receiver, proxy) = (Home::new(), receiver(), receiver());
    let hook = |url: &str| json!({"webhook": {"url": url, "on": ["finished"]}});
    let notify = json!([hook(&receiver.url()), hook("http://hooks.invalid/a")]);
    home.write("s.yaml", &with_failing_setup(&notify));
    let mut command = home.command("run s.yaml");
    command.env("HTTP_PROXY", proxy.url()).env("NO_PROXY", "hooks.invalid:81");
    home.run_command(command).expect(3, &[]);
    assert_eq!(receiver.requests_to("/").len(), 1);
    let proxied: Vec<String> = proxy.requests().into_iter().map(|request| request.path).collect();
    assert_eq!(proxied, ["http://hooks.invalid/a"]);
}

#[test]
fn watchdog_reports_its_heal_after_sigkill() {
    for (heal, events, result) in [
        ("rm flag", &["aborted", "healed", "finished"][..], "the watchdog has restored the target"),
        ("exit 9", &["aborted", "finished"][..], "NOT RESTORED: sh -c"),
    ] {
        let home = Home::new();
        let receiver = receiver();
        let on = ["injected", "healed", "aborted", "failed"];
        let notify = json!([{"webhook": {"url": {"file": "hook"}, "on": on}}]);
        home.write("hook", &format!("{}/?token=Kumquat-2", receiver.url()));
        home.write("s.yaml", &with_heal(heal, &notify));
        let start = || home.start("run s.yaml --metrics m.prom");
        let mut drill = drill_until(&home, "fault 1: injected", start);
        let since_injection = || -> Vec<Value> {
            let all =
                receiver.requests_to("/?token=Kumquat-2").into_iter().map(|request| request.json());
            all.skip_while(|notice| notice["event"] != "injected").collect()
        };
        eventually("the injection is notified", || {
            since_injection().first().map(drop).ok_or(String::new())
        });
        home.write("m.prom", PASSED);
        drill.signal(Signal::KILL);
        drill.end();
        home.assert_nothing_left();
        let notices = &since_injection()[1..];
        assert_eq!(notices.iter().map(|notice| &notice["event"]).collect::<Vec<_>>(), events);
        let last = notices.last().unwrap();
        let text = last["text"].as_str().unwrap();
        assert!(text.contains(result) && text.contains("the runner died"), "{text}");
        assert_eq!(last["left_behind"].is_array(), home.path("flag").exists());
        assert_inconclusive(&home.read("m.prom"));
        for entry in std::fs::read_dir(home.run_folder()).unwrap() {
            let text = std::fs::read_to_string(entry.unwrap().path()).unwrap_or_default();
            assert!(!text.contains("Kumquat"), "{text}");
        }
    }
}

#[test]
fn unrestored_target_is_notified_and_then_its_heal() {
    let home = Home::new();
    let receiver = receiver();
    let notify = json!([{"slack": {"url": receiver.url(), "on": ["failed"]}}]);
    // Hangs in the runner, until the second Ctrl-C leaves it to the watchdog.
    let heal = "while test -e stuck; do sleep 0.1; done; rm flag";
    home.write("s.yaml", &with_heal(heal, &notify));
    home.write("stuck", "");
    let mut drill = drill_until(&home, "fault 1: injected", || home.start("run s.yaml"));
    drill.signal(Signal::INT).wait_for("healing all faults");
    drill.signal(Signal::INT).wait_for("again: exiting");
    drill.end().expect(4, &["the watchdog tries again"]);
    let message = texts(&receiver, "/").pop().unwrap();
    assert!(message.starts_with("firedrill short: NOT RESTORED: sh -c"), "{message}");
    std::fs::remove_file(home.path("stuck")).unwrap();
    home.assert_nothing_left();
    let message = texts(&receiver, "/").pop().unwrap();
    assert_eq!(message, "firedrill short: the watchdog has restored the target");
}
