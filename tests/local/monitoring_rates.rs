//! Drills a service that Debian's Prometheus watches with a `rate()` query and a rule with `for`. The service's users
//! log what they get, so each verdict is compared with an independent observer.

use std::process::{Child, Command, Stdio};

use firedrill_testkit::ports;
use firedrill_testkit::{Home, RunOutput, eventually};

const RATIO: &str = r#"sum(rate(requests_total{code="500"}[5s])) / sum(rate(requests_total[5s]))"#;

/// A service with metrics, and its users, who print each status. Requests fail while the file `broken` exists. With the
/// file `crashes`, the service exits instead.
const SHOP: &str = r#"
import http.server
import os
import sys
import threading
import time
import urllib.error
import urllib.request

port = int(sys.argv[1])
counts = {200: 0, 500: 0}


class Shop(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        status, body = 200, ""
        if os.path.exists("broken") and os.path.exists("crashes"):
            os._exit(1)
        if self.path == "/metrics":
            body = "".join(f'requests_total{{code="{code}"}} {count}\n' for code, count in counts.items())
        else:
            status = 500 if os.path.exists("broken") else 200
            counts[status] += 1
        self.send_response(status)
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass


server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Shop)
threading.Thread(target=server.serve_forever, daemon=True).start()
while True:
    try:
        print(urllib.request.urlopen(f"http://127.0.0.1:{port}/").status, flush=True)
    except urllib.error.HTTPError as error:
        print(error.code, flush=True)
    time.sleep(0.1)
"#;

/// The service and its monitoring.
struct Shop {
    servers: Vec<Child>,
    home: Home,
    prometheus: u16,
    alertmanager: u16,
    receiver: u16,
}

impl Drop for Shop {
    fn drop(&mut self) {
        for server in &mut self.servers {
            let _ = server.kill();
            let _ = server.wait();
        }
    }
}

impl Shop {
    /// `None`: Prometheus is not installed.
    fn start() -> Option<Shop> {
        if Command::new("prometheus").arg("--version").output().is_err() {
            assert_ne!(std::env::var("CI").as_deref(), Ok("true"), "CI has Prometheus");
            println!(
                "skipped: Prometheus is not installed (Debian: prometheus, prometheus-alertmanager)"
            );
            return None;
        }
        let [service, prometheus, alertmanager, receiver] = [(); 4].map(|()| ports::one());
        let mut shop =
            Shop { servers: vec![], home: Home::new(), prometheus, alertmanager, receiver };
        shop.home.write("shop.py", SHOP);
        shop.home.write(
            "prometheus.yml",
            &format!(
                "global: {{evaluation_interval: 1s, external_labels: {{site: berlin}}}}
rule_files: [rules.yml]
alerting: {{alertmanagers: [{{static_configs: [{{targets: ['127.0.0.1:{alertmanager}']}}]}}]}}
scrape_configs:
  - {{job_name: shop, scrape_interval: 1s, static_configs: [{{targets: ['127.0.0.1:{service}']}}]}}
  - {{job_name: rarely, scrape_interval: 10m}}
"
            ),
        );
        shop.home.write(
            "rules.yml",
            &format!(
                "groups:
  - name: shop
    rules:
      - {{alert: Errors, expr: '{RATIO} > 0.01', for: 2s}}
      - {{alert: Silenced, expr: '{RATIO} > 0.01'}}
      - {{alert: Unrelated, expr: 'vector(1)', for: 10m}}
"
            ),
        );
        shop.home.write(
            "alertmanager.yml",
            &format!(
                "route: {{receiver: drill, group_wait: 1s, group_interval: 1s, group_by: [alertname]}}
receivers: [{{name: drill, webhook_configs: [{{url: 'http://127.0.0.1:{receiver}'}}]}}]
"
            ),
        );
        for line in [
            format!("python3 shop.py {service}"),
            format!(
                "prometheus --config.file=prometheus.yml --storage.tsdb.path=data --web.listen-address=127.0.0.1:{prometheus}"
            ),
            format!(
                "prometheus-alertmanager --config.file=alertmanager.yml --storage.path=notified --web.listen-address=127.0.0.1:{alertmanager} --cluster.listen-address="
            ),
        ] {
            let mut parts = line.split(' ');
            let program = parts.next().unwrap();
            let log = std::fs::File::create(shop.home.path(&format!("{program}.log"))).unwrap();
            let mut command = Command::new(program);
            command.args(parts).current_dir(shop.home.path("")).stdin(Stdio::null());
            shop.servers.push(command.stdout(log).stderr(Stdio::null()).spawn().unwrap());
        }
        Some(shop)
    }

    /// Breaks the service for 12 s. `heal`: the command that is meant to repair it.
    fn drill(&self, heal: &str, checks: &str) -> RunOutput {
        let url = format!("'http://127.0.0.1:{}'", self.prometheus);
        let checks = checks
            .replace("PROMETHEUS", &url)
            .replace("RECEIVER", &format!("'127.0.0.1:{}'", self.receiver));
        let scenario = format!(
            "name: rates
target: {{local: {{zones: {{a: 1}}}}}}
probes: [{{name: errors, prometheus: {{url: {url}, query: '{RATIO}'}}}}]
steady_state: {{probes: [{{probe: errors, at_most: 1%}}], wait: 5m}}
faults:
  - at: 1s
    for: 12s
    inject: {{command: {{inject: [touch, broken, injected], prove: [test, -e, injected], heal: [{heal}]}}}}
recover: 2s
checks:
{checks}"
        );
        self.home.write("s.yaml", &scenario);
        self.home.run("run s.yaml --json report.json")
    }

    /// The status of the users' last request.
    fn last_status(&self) -> String {
        self.home.read("python3.log").lines().last().unwrap().to_string()
    }

    /// The code of each check.
    fn codes(&self) -> Vec<String> {
        let report: serde_json::Value =
            serde_json::from_str(&self.home.read("report.json")).unwrap();
        let cases = report["runs"][0]["cases"].as_array().unwrap().iter();
        cases
            .filter(|case| case["kind"] == "check")
            .map(|case| case["code"].as_str().unwrap().to_string())
            .collect()
    }
}

const PROBES: &str = "  - probe: {name: errors, at_most: 1%, within: 6s, from: heal}
  - probe: {name: errors, at_most: 1%, when: recovered}
";

#[test]
fn guard_aborts_while_the_service_cannot_be_scraped() {
    let Some(shop) = Shop::start() else { return };
    let guard = "  - probe: {name: errors, at_most: 1%}\nguards: [{abort_when: {probe: errors, above: 20%, for: 1s}}]";
    shop.home.write("crashes", "");
    shop.drill("rm, -f, broken, injected", guard)
        .expect(3, &["ABORTING", "no target of its metrics can be scraped"]);
}

mod long {
    use super::*;

    #[test]
    fn recovered_service_passes_although_its_rate_lags() {
        let Some(shop) = Shop::start() else { return };
        let alert = "  - alert: {name: Errors, labels: {site: berlin}, prometheus: PROMETHEUS, fires: 1m, resolves: 1m, receiver: RECEIVER, delivered: 1m}";
        let output = shop.drill("rm, -f, broken, injected", &format!("{PROBES}{alert}"));
        assert!(shop.last_status() == "200" && shop.home.read("python3.log").contains("500"));
        output.expect(0, &["PASS  rates", "lag 6.00 s"]);
    }

    #[test]
    fn broken_service_fails_and_missing_alerts_are_explained() {
        let Some(shop) = Shop::start() else { return };
        eventually("the alert is silenced", || {
            let url = format!("--alertmanager.url=http://127.0.0.1:{}", shop.alertmanager);
            let mut amtool = Command::new("amtool");
            let added = amtool
                .args([&url, "silence", "add", "--comment=test", "alertname=Silenced"])
                .output()
                .unwrap();
            added.status.success().then_some(()).ok_or_else(|| format!("{added:?}"))
        });
        let alerts = "  - alert: {name: Silenced, receiver: RECEIVER, delivered: 5s}
  - alert: {name: Mistyped, prometheus: PROMETHEUS, fires: 5s}
  - alert: {name: Unrelated, prometheus: PROMETHEUS, fires: 5s}";
        let output = shop.drill("rm, -f, injected", &format!("{PROBES}{alerts}"));
        assert_eq!(shop.last_status(), "500");
        output.expect(
            1,
            &[
                "was silenced in Alertmanager",
                "no alerting rule `Mistyped`",
                "its rule's `for` is 10m",
            ],
        );
        assert_eq!(
            shop.codes(),
            ["probe-too-slow", "probe-failed", "alert-missing", "alert-missing", "alert-missing"]
        );
    }
}
