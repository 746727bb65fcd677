//! The live page in two browsers, the keys in a terminal, and who may use the API.

use std::io::Write;
use std::process::Command;

use super::{home_with, result};
use firedrill_testkit::api::Api;
use firedrill_testkit::{Home, eventually, is_installed, javascript, repository};

#[test]
fn browser_leads_a_game_day_while_another_one_watches() {
    let Some(mut browser) = javascript::browser_script("game-day.cjs") else { return };
    let home = Home::new();
    let scenario = repository().join("scenarios/game-day/game-day.yaml");
    let set = "--set blind=true --set recover=2s --set steady_state.success=20% --set steady_state.rate=10%";
    let mut drill =
        home.start(&format!("run {} --ui {set} --set faults.1.for=1s", scenario.display()));
    browser.args(["control", "watch"].map(|name| Api::of(&mut drill, name).link()));
    assert_eq!(home.run_command(browser).expect(0, &[]).out, "");
    let expected =
        ["refuted by facilitator", "skipped by facilitator", "time to detect", "time to mitigate"];
    drill.wait_for("the page shows the report");
    drill.interrupt().expect(1, &expected);
    home.run(&format!("check {}", home.run_folder().display())).expect(1, &expected);
    home.assert_nothing_left();
}

#[test]
fn only_the_control_token_acts_and_blind_watchers_see_no_fault() {
    let home = home_with(
        "  - {at: 1s, for: 5m, inject: {pause: {nodes: n1}}, expect: all-is-well}\nblind: true\n",
    );
    let mut drill = home.start("run s.yaml --ui");
    let [watch, control] = ["watch", "control"].map(|name| Api::of(&mut drill, name));
    let stop = r#"{"action": "stop"}"#;
    let own = control.headers();
    for (headers, status) in [
        (watch.headers(), 403),
        (format!("Host: {}", control.host), 401),
        (format!("{own}x"), 401),
        (format!("{own}\r\nOrigin: http://other.example"), 403),
        (own.replace("127.0.0.1", "other.example"), 403),
    ] {
        assert_eq!(control.send("POST /actions", &headers, stop).0, status, "{headers}");
    }
    control.call("PUT /faults/any", "kill: {nodes: all}", 403);
    // A client that reads nothing delays nothing.
    let mut stalled = std::net::TcpStream::connect(&control.host).unwrap();
    write!(stalled, "GET /events HTTP/1.1\r\n{own}\r\n\r\n").unwrap();
    control.wait_for(1, "active");
    eventually("the timeline has the fault", || {
        let view = control.call("GET /view", "", 200).to_string();
        view.contains("bar fault").then_some(()).ok_or(view)
    });
    watch.call("GET /faults", "", 403);
    let events = std::thread::spawn({
        let watch = watch.clone();
        move || watch.send("GET /events", &watch.headers(), "").1
    });
    let seen = ["GET /view", "GET /nodes"]
        .map(|request| watch.call(request, "", 200).to_string())
        .concat();
    assert!(seen.contains("Successful operations"), "{seen}");
    control.act("stop", 1);
    let seen = seen + &events.join().unwrap();
    for secret in [
        "pause n1",
        "node paused",
        "bar paused",
        "\"paused\"",
        "bar fault",
        "all-is-well",
        "fault 1",
        "ended early",
    ] {
        assert!(!seen.contains(secret), "{secret}: {seen}");
    }
    drill.wait_for("the page shows the report");
    let report = watch.call("GET /view", "", 200)["report"].to_string();
    let (top, _) = report.split_once("</section>").unwrap();
    assert!(top.contains("All faults are healed") && !top.contains("Usual causes"), "{top}");
    drill.interrupt().expect(3, &["stopped by ops"]);
    home.run(&format!("report {} --markdown day.md", home.run_folder().display())).expect(0, &[]);
    assert!(home.read("day.md").contains("**Restored:** all faults are healed"));
}

#[test]
fn page_lists_each_fault_whose_hypothesis_has_no_mark() {
    let home =
        home_with("  - {at: 10m, for: 1s, inject: {pause: {nodes: n1}}}\nimprovise: [pause]\n");
    let mut drill = home.start("run s.yaml --ui");
    let api = Api::of(&mut drill, "control");
    for number in 1..=8 {
        let request = format!("{{inject: {{pause: {{nodes: n2}}}}, expect: guess-{number}}}");
        api.call("PUT /faults/short", &request, 200);
        api.call("DELETE /faults/short", "", 200);
    }
    let is_listed = || api.call("GET /view", "", 200).to_string().contains("guess-1");
    assert!(is_listed());
    api.call("POST /actions", r#"{"action": "hypothesis", "fault": 2, "confirmed": true}"#, 204);
    assert!(!is_listed());
    drill.interrupt().expect(3, &[]);
    home.run(&format!("report {} --markdown day.md", home.run_folder().display())).expect(0, &[]);
    let text = home.read("day.md");
    assert!(!text.contains("**Took part:** API"), "{text}");
    let steps: Vec<&str> = text.lines().filter(|line| line.contains("- {at: ")).collect();
    let faults = format!("{}\nblast_radius: {{nodes: 1}}\n", steps.join("\n"));
    assert_eq!(steps.len(), 8, "{text}");
    home_with(&faults).run("plan s.yaml").expect(0, &[]);
}

#[test]
fn keys_steer_the_drill() {
    if !is_installed("tmux") {
        return;
    }
    let home = home_with(
        "  - {at: 10m, for: 5m, inject: {pause: {nodes: n1}}}\n  - {at: 20m, for: 1s, inject: {kill: {nodes: n2}}}\n",
    );
    let tmux = |arguments: &[&str]| {
        let mut tmux = Command::new("tmux");
        tmux.arg("-S")
            .arg(home.path("tmux"))
            .args(arguments)
            .current_dir(home.path(""))
            .env_remove("CI");
        tmux.envs(home.command("").get_envs().filter_map(|(name, value)| Some((name, value?))));
        String::from_utf8_lossy(&tmux.env("SHELL", "/bin/sh").output().unwrap().stdout).into_owned()
    };
    let script = format!(
        "{} run s.yaml; stty -a; echo ended; sleep 100",
        firedrill_testkit::binary().display()
    );
    tmux(&["new-session", "-d", "-x", "100", "-y", "90", &script]);
    let press = |keys: &[&str], expected: &str| {
        tmux(&[&["send-keys"], keys].concat());
        eventually(expected, || {
            let screen = tmux(&["capture-pane", "-p"]);
            screen.contains(expected).then_some(()).ok_or(screen)
        });
    };
    press(&[], "next in 9:5");
    press(&["h"], "HELD");
    press(&["i"], "[y/N] Inject now: pause n1");
    press(&["y", "Enter"], "fault 1: injected");
    press(&["n"], "Enter or Esc");
    tmux(&["set-buffer", "all\nquiet", ";", "paste-buffer", "-p"]);
    press(&[" so far", "Enter"], ": all quiet so far");
    press(&["e", "y", "Enter"], "fault 1: healed");
    press(&["s", "y", "Enter"], "skips fault 2");
    press(&["q"], "\nended");
    press(&[], " icanon iexten echo ");
    tmux(&["kill-server"]);
    assert!(result(&home)["aborted"].as_str().unwrap().starts_with("stopped by"));
}
