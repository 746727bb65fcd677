//! The page and the result in a run's folder: when they are written, what they say, and how a browser shows them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use firedrill_testkit::{
    Home, SHORT, drill_until, eventually, exists, javascript, repository, with_faults,
};
use rustix::process::{Signal, kill_process};
use serde_json::Value;

const LONG_FAULT: &str = "  - {at: 1s, for: 60s, inject: {pause: {nodes: n1}}}\n";

/// Copies the runs of all releases to `reports`, and returns their folders.
pub fn released_runs(home: &Home) -> Vec<PathBuf> {
    fs::create_dir_all(home.path("reports")).unwrap();
    for version in fs::read_dir(repository().join("tests/fixtures/released")).unwrap() {
        let runs = version.unwrap().path().join("runs/.");
        assert!(
            Command::new("cp")
                .arg("-r")
                .arg(runs)
                .arg(home.path("reports"))
                .status()
                .unwrap()
                .success()
        );
    }
    home.runs()
}

fn result(folder: &Path) -> Value {
    serde_json::from_slice::<Value>(&fs::read(folder.join("report.json")).unwrap()).unwrap()["runs"]
        [0]
    .take()
}

fn page(folder: &Path) -> String {
    fs::read_to_string(folder.join("report.html")).unwrap()
}

fn after<'a>(text: &'a str, start: &str) -> &'a str {
    text.split_once(start).unwrap_or_else(|| panic!("no {start}")).1
}

/// The totals in the legend of a chart of rates, without the operations outside the plan.
fn charted(page: &str, title: &str) -> f64 {
    let legend = after(page, &format!("<h3>{title}")).split("</div>").next().unwrap();
    let series = legend
        .split("data-name=\"")
        .skip(1)
        .filter(|series| !series.starts_with("before or after"));
    let total = |series| after(series, "<b>").split('<').next().unwrap().replace(',', "");
    series.map(|series| total(series).parse::<f64>().unwrap()).sum()
}

#[test]
fn released_runs_get_a_page_with_their_figures() {
    let home = Home::new();
    for folder in released_runs(&home) {
        let name = folder.file_name().unwrap().to_str().unwrap();
        home.run(&format!("report {name}")).expect(0, &[&format!("reports/{name}/report.html")]);
        let checked = home.run(&format!("check reports/{name}"));
        let page = page(&folder);
        let result = result(&folder);
        let verdict = match name {
            "released-known" => "known failure",
            _ => result["verdict"].as_str().unwrap(),
        };
        assert_eq!(checked.code == Some(0), ["pass", "known failure"].contains(&verdict), "{name}");
        assert!(page.contains(&format!("<title>{}: ", verdict.to_uppercase())), "{name}");
        let Some(operations) = result.get("operations") else { continue };
        let count = |name: &str| operations[name].as_f64().unwrap();
        assert_eq!(charted(&page, "Successful operations"), count("ok"), "{name}");
        assert_eq!(
            charted(&page, "Errors"),
            count("failed") + count("unknown") + count("dropped"),
            "{name}"
        );
        let figures = &result["key_figures"]["values"];
        assert_eq!(figures["latency_p99_ms"]["value"], operations["latency_ms"]["p99"], "{name}");
        let availability = 100.0 * count("ok") / (count("invoked") + count("dropped"));
        assert!(
            (figures["availability_percent"]["value"].as_f64().unwrap() - availability).abs()
                < 1e-9
        );
    }
    let lossy = result(&home.path("reports/released-set-early-ack"));
    let loss = &lossy["headlines"][1];
    assert_eq!(
        loss["value"],
        format!("{} writes", lossy["figures"]["lost-writes.lost_writes"].as_f64().unwrap())
    );
    assert_eq!(loss["limits"][0]["status"], "fail");
    assert!(
        page(&home.path("reports/released-register-stale-reads")).contains("data:image/svg+xml")
    );
    assert_eq!(
        result(&home.path("reports/released-http-outage"))["headlines"][1]["value"],
        "not checked"
    );
}

#[test]
fn truncated_record_gives_a_page_that_says_so() {
    let home = Home::new();
    released_runs(&home);
    let folder = home.path("reports/released-register");
    home.run("report released-register").expect(0, &[]);
    fs::write(folder.join("run.jsonl"), "").unwrap();
    home.run("report released-register -o cut.html").expect(0, &["truncated"]);
    fs::remove_file(folder.join("run.jsonl")).unwrap();
    let history = folder.join("history.jsonl.zst");
    let compressed = fs::read(&history).unwrap();
    let text = zstd::decode_all(&compressed[..]).unwrap();
    let damaged = [&text[..text.len() / 2], b"\n\0\0\n", &text[text.len() / 2..]].concat();
    for (bytes, has_timeline) in
        [(&text[..text.len() / 2], true), (&damaged[..], true), (&compressed[..20], false)]
    {
        fs::write(&history, bytes).unwrap();
        home.run("report released-register -o cut.html").expect(0, &["truncated"]);
        let page = home.read("cut.html");
        assert!(page.contains("<title>INCONCLUSIVE") && page.contains("The record is truncated"));
        assert_eq!(page.contains("id=\"timeline\""), has_timeline, "{}", bytes.len());
    }
    home.run("report released-register").expect(0, &[]);
    assert_eq!(result(&folder)["verdict"], "pass");
    home.run("report released-register -o reports/released-register/report.json")
        .expect(2, &["is not overwritten"]);
    home.run("report nothing").expect(2, &["no run `nothing`"]);
}

#[test]
fn page_has_the_audit_trail_without_secrets() {
    let home = Home::new();
    let node = "import os, socket, sys, time\nserver = socket.create_server((sys.argv[1], int(sys.argv[2])))\n\
                while True:\n    print('<b>tick</b>', os.environ['DB_PASSWORD'], flush=True)\n    time.sleep(0.01)\n";
    home.write("node.py", node);
    let scenario = format!(
        "name: audit\ndescription: A <i>description</i>\n\
         target: {{local: {{nodes: {{a: dc1}}, ports: [client], env: {{DB_PASSWORD: {{env: SECRET}}}}, \
         command: [python3, {:?}, '{{listen.client.host}}', '{{listen.client.port}}']}}}}\n\
         probes: [{{name: up, every: 200ms, command: {{run: [echo, '3']}}}}]\nrecover: 1s\naccept: [unused-node]\n\
         faults: [{{at: 1s, for: 1s, inject: {{pause: {{nodes: a}}}}}}]\nchecks: [{{probe: {{name: up, at_least: 2}}}}]\n",
        home.path("node.py")
    );
    home.write("s.yaml", &scenario);
    let mut command = home.command("run s.yaml");
    command
        .env("SECRET", "s3<cr>et&42")
        .env("GITLAB_USER_LOGIN", "operator")
        .env_remove("GITHUB_ACTOR");
    let output = home.run_command(command);
    let output = output.expect(0, &[]);
    let folder = home.run_folder();
    assert!(output.out.trim_end().ends_with("/report.html"), "{}", output.out);
    let page = page(&folder);
    for text in [
        "A &lt;i&gt;description",
        ", for operator",
        "<td>process paused</td>",
        "class=\"bar paused\"",
        "at least 2",
        "<b>a</b><span>&lt;b&gt;tick&lt;&#x2f;b&gt; &lt;redacted&gt;</span>",
        "the injection of fault 1: pause a begins",
    ] {
        assert!(page.contains(text), "{text}: {page}");
    }
    assert!(!page.contains("et&amp;42"));
}

#[test]
fn reports_are_written_after_the_runner_is_killed() {
    for is_watchdog_killed in [false, true] {
        let home = Home::new();
        home.write("s.yaml", &with_faults(LONG_FAULT).replace("duration: 3s", "duration: 70s"));
        let mut drill = drill_until(&home, "injected", || home.start("run s.yaml"));
        home.run("history").expect(0, &["unfinished"]);
        home.run("prune --keep 0").expect(0, &["may still be running", "deleted 0"]);
        if is_watchdog_killed {
            kill_process(home.process("watchdog"), Signal::KILL).unwrap();
        }
        drill.signal(Signal::KILL);
        drill.end();
        let folder = home.run_folder();
        if is_watchdog_killed {
            home.run("prune --keep 0").expect(0, &["something left to heal", "deleted 0"]);
            home.run("heal --machine").expect(0, &["report.html"]);
        }
        eventually("the result is written", || exists(&folder.join("report.json")));
        assert_eq!(result(&folder)["verdict"], "inconclusive");
        let page = page(&folder);
        assert!(
            page.contains("The record is truncated") && page.contains("restored the target at"),
            "{page}"
        );
        home.assert_nothing_left();
        home.run("prune --keep 0").expect(0, &["it is the latest run"]);
    }
}

#[test]
fn pages_work_in_a_browser() {
    let Some(mut browser) = javascript::browser_script("browser.cjs") else { return };
    let home = Home::new();
    home.write(
        "s.yaml",
        &SHORT.replace("for: 1s", "for: 60s").replace("duration: 3s", "duration: 70s"),
    );
    drill_until(&home, "injected", || home.start("run s.yaml"))
        .interrupt()
        .expect(3, &["report.html"]);
    let mut pages = vec![home.run_folder().join("report.html"), home.path("history.html")];
    home.write("notes.yaml", &super::diagnosis::lossy_api(&home));
    home.run("run notes.yaml").expect(1, &[]);
    pages.extend(
        home.runs()
            .iter()
            .map(|run| run.join("report.html"))
            .filter(|page| *page != pages[0])
            .collect::<Vec<_>>(),
    );
    released_runs(&home);
    for name in ["register", "register-stale-reads", "probes-only"] {
        home.run(&format!("report released-{name}")).expect(0, &[]);
        pages.push(home.path(&format!("reports/released-{name}/report.html")));
    }
    home.run("history --html history.html").expect(0, &[]);
    let search = "explore s.yaml --trials 1 --out searches --set explore.for=1s --set recover=2s";
    home.run(&format!("{search} --set target.local.bugs=[stale-reads]"));
    pages.extend(
        fs::read_dir(home.path("searches"))
            .unwrap()
            .map(|entry| entry.unwrap().path().join("report.html"))
            .filter(|page| page.exists()),
    );
    browser.args(pages);
    assert_eq!(home.run_command(browser).expect(0, &[]).out, "");
}
