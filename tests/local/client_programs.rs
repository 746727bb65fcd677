//! The client programs that `new` writes, and what they need from a drill.

use firedrill_testkit::Home;

/// Is ready at its third attempt, and then uses the address that the node announces to its peers.
const CLIENT: &str = r#"
import asyncio, os, pathlib, urllib.request
from firedrill_exec import Client, serve

class Own(Client):
    attempts = 0
    async def prepare(self):
        self.attempts += 1
        assert self.attempts > 2, "not yet"
        pathlib.Path("data").touch()
    async def call(self, call):
        await asyncio.to_thread(urllib.request.urlopen, "http://" + open("announced").read().strip())
        return {"values": []} if call["f"] == "elements" else "done"
    async def cleanup(self):
        os.rename("data", "removed")

asyncio.run(serve(Own))
"#;

const SCENARIO: &str = r#"name: own
target:
  local:
    groups:
      db: {command: [sh, -c, 'echo {address.client} >announced; exec python3 -m http.server -b {listen.client.host} {listen.client.port}']}
workload: {client: {exec: {command: [python3, own.py]}}, model: set, rate: 10/s, timeout: 20s}
duration: 1s
check_data: false
checks: [{availability: {at_least: 1%}}]
"#;

fn passed_drill(scenario: &str) -> Home {
    let home = Home::new();
    home.run("new a.yaml --client python").expect(0, &[]);
    home.write("own.py", CLIENT);
    home.write("s.yaml", scenario);
    home.run("run s.yaml --yes").expect(0, &["PASS"]);
    home
}

#[test]
fn client_waits_for_its_server_and_follows_its_announced_address() {
    assert!(passed_drill(SCENARIO).path("data").exists());
}

#[test]
fn client_of_a_group_removes_what_it_has_prepared() {
    let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let home = passed_drill(&format!(
        "name: own\ntarget: {{external: {{nodes: {{db: '{}'}}}}}}\ntests: [{{run: ['true']}}]\n\
         groups: {{db: {{client: {{exec: {{command: [python3, own.py]}}}}}}}}",
        server.local_addr().unwrap()
    ));
    assert!(home.path("removed").exists());
}

#[test]
fn missing_library_ends_the_drill_before_its_nodes_start() {
    let home = Home::new();
    home.run("new a.yaml --client kafka").expect(0, &["a-client.py", "a-requirements.txt"]);
    home.write("a-requirements.txt", "\u{feff}no-such-library==1\r\n");
    let text = home.read("a.yaml");
    let (client, _) = text.split_once("target:").unwrap();
    let target = "target: {local: {groups: {kafka: {command: [touch, started]}}}}";
    home.write("a.yaml", &format!("{client}{target}\nduration: 1s\nchecks: [lost-writes]"));
    let remedy =
        ["no-such-library is not installed", "pip install --requirement a-requirements.txt"];
    home.run("run a.yaml").expect(3, &remedy);
    assert!(!home.path("started").exists());
}
