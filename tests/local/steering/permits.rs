//! What keeps a drill from running: the stop switch, windows, blackouts and `preflight`.

use jiff::{Timestamp, ToSpan};

use super::{Api, home_with, is_paused, result};
use firedrill_testkit::mock::{MockServer, Response};

const PAUSE: &str = "  - {at: 1s, for: 5m, inject: {pause: {nodes: n1}}}\n";

#[test]
fn halt_ends_running_drills_and_blocks_new_ones() {
    let home = home_with(PAUSE);
    let receiver = MockServer::always(Response::status(200));
    home.write("firedrill.yaml", &format!("notify: [{{webhook: {{url: '{}'}}}}]", receiver.url()));
    let mut drill = home.start("run s.yaml --repeat 2");
    drill.wait_for("fault 1: injected");
    assert!(is_paused(&home, "n1"));
    home.run("status --machine").expect(0, &["not halted", "running: short", "active: pause n1"]);
    home.run("halt --machine --reason INC-7").expect(0, &["stopping short"]);
    drill.end().expect(3, &["fault 1: healed", "not run: halted by", "INC-7"]);
    home.assert_nothing_left();
    home.run("run s.yaml --override anyway").expect(3, &["not run: halted by", "firedrill resume"]);
    home.run("serve --scenario s.yaml -- touch ran").expect(3, &["INC-7"]);
    assert!(home.runs().len() == 1 && !home.path("ran").exists());
    assert_eq!(
        receiver
            .requests()
            .iter()
            .filter(|request| request.body.contains("not run: halted"))
            .count(),
        3
    );
    home.run("status --machine --json").expect(0, &["\"reason\": \"INC-7\"", "\"drills\": []"]);
    home.run("resume --machine").expect(0, &["drills may run again"]);
    home.run("serve --scenario s.yaml --set checks=[] -- true").expect(0, &[]);
}

#[test]
fn drills_keep_to_windows_and_blackouts() {
    let home = home_with(PAUSE);
    let blackout = |seconds: i64| {
        let from = Timestamp::now() + seconds.seconds();
        home.write(
            "firedrill.yaml",
            &format!("blackouts: [{{from: '{from}', to: 2099-01-01, reason: freeze}}]"),
        );
    };
    blackout(-1);
    let expected =
        ["not run: blackout until", "(freeze); the next window opens Fri 2099-01-02 00:00 UTC"];
    home.run("run s.yaml").expect(3, &expected);
    home.run("run s.yaml --set blackouts=[]").expect(2, &["blackouts"]);
    std::fs::rename(home.path("firedrill.yaml"), home.path("firedrill.yml")).unwrap();
    home.run("run s.yaml").expect(2, &["firedrill.yml: its windows, blackouts", "--config"]);
    blackout(200);
    home.run("run s.yaml").expect(3, &["not run: the plan needs 5m"]);
    assert!(home.runs().is_empty());
    home.run("serve --scenario s.yaml --override approved-by-ops -- true");
    assert!(result(&home)["notes"].to_string().contains("overridden: approved-by-ops"));
    blackout(6);
    let output = home.run("serve --scenario s.yaml").expect(3, &[]);
    // A slow machine may not start within the window.
    assert!(
        ["window for drills has closed", "not run: blackout"]
            .iter()
            .any(|text| output.err.contains(text))
    );
}

#[test]
fn preflight_needs_a_yes() {
    let home = home_with(PAUSE);
    let server = MockServer::start(|request| match request.repetition {
        0 => Response::json(r#"{"allow": false, "reason": "INC-7 is open"}"#),
        1 => Response::status(503),
        2 => Response::status(200).endless_body(),
        _ => Response::json(r#"{"allow": true}"#),
    });
    let config = format!(
        "probes: [{{name: alerts, command: {{run: [cat, alerts]}}}}]\npreflight:\n  - {{webhook: {{url: '{}', timeout: \
         5s}}}}\n  - {{probe: alerts, at_most: 0}}\n",
        server.url()
    );
    home.write("firedrill.yaml", &config);
    for expected in
        ["webhook: refused: INC-7 is open", "webhook: status 503", "webhook: ", "probe alerts: "]
    {
        home.run("run s.yaml").expect(3, &[&format!("not run: preflight: {expected}")]);
    }
    home.write("alerts", "2");
    home.run("run s.yaml").expect(3, &["probe alerts: 2 is beyond its limits"]);
    home.run("run s.yaml --set preflight=[]").expect(2, &["cannot change `preflight`"]);
    home.run("run s.yaml --set probes.0.command.run=[date]")
        .expect(2, &["`preflight` asks that probe"]);
    let own = format!("{PAUSE}probes: [{{name: alerts, command: {{run: [date]}}}}]\n");
    home.write("own.yaml", &firedrill_testkit::with_faults(&own));
    home.run("run own.yaml").expect(2, &["would replace the one that `preflight`"]);
    assert!(home.runs().is_empty());
    assert_eq!(server.requests()[0].json()["scenario"], "short");
    home.write("alerts", "0");
    home.run("serve --scenario s.yaml --set checks=[] -- true").expect(0, &[]);
}

mod long {
    use super::*;

    #[test]
    fn preflight_is_asked_again_after_a_wait() {
        let home = home_with(
            "  - {after: confirm, for: 1s, inject: {pause: {nodes: n1}}}\nprobes: [{name: alerts, command: {run: [cat, alerts]}}]\n\
             preflight: [{probe: alerts, at_most: 0}]\n",
        );
        home.write("alerts", "0");
        let mut drill = home.start("run s.yaml --ui");
        let api = Api::of(&mut drill, "control");
        drill.wait_for("fault 1 waits");
        home.write("alerts", "1");
        std::thread::sleep(std::time::Duration::from_secs(6));
        api.act("inject-now", 1);
        assert!(!drill.end().expect(3, &["preflight: probe alerts"]).err.contains("injecting"));
    }
}
