//! Tests the packages for client programs: with one dialogue for both, and with the clients of `firedrill new`.

use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use firedrill_testkit::parallel::map_parallel;
use firedrill_testkit::{Home, repository};
use serde_json::Value;

const LANGUAGES: [(&str, &str, &str); 2] = [("python", "python3", "py"), ("node", "node", "cjs")];

/// Whether a value is as expected. A text may be longer.
fn fits(expected: &Value, found: &Value) -> bool {
    match (expected, found) {
        (Value::String(part), Value::String(text)) => text.contains(part),
        (Value::Object(fields), Value::Object(others)) => {
            fields.len() == others.len() && fields.iter().all(|(name, one)| fits(one, &found[name]))
        }
        _ => expected == found,
    }
}

#[test]
fn packages_conform_to_the_protocol() {
    let folder = repository().join("tests/fixtures/conformance");
    let packages = repository().join("scenarios/exec");
    let dialogue = std::fs::read_to_string(folder.join("dialogue.txt")).unwrap();
    let lines: Vec<_> = dialogue.lines().filter(|line| !line.starts_with('#')).collect();
    map_parallel(2, &LANGUAGES, |(_, program, extension)| {
        let mut command = Command::new(program);
        command.arg(folder.join(format!("client.{extension}"))).env("FIREDRILL_RUN", "test");
        command.env("PYTHONPATH", &packages).env("NODE_PATH", &packages);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut input = child.stdin.take().unwrap();
        let mut output = BufReader::new(child.stdout.take().unwrap()).lines();
        for turn in lines.chunk_by(|a, b| a[..1] == b[..1]) {
            if turn[0].starts_with('>') {
                let soon =
                    SystemTime::now().duration_since(UNIX_EPOCH).unwrap() + Duration::from_secs(2);
                let soon = soon.as_millis().to_string();
                turn.iter().for_each(|line| {
                    writeln!(input, "{}", line[2..].replace("SOON", &soon)).unwrap()
                });
                continue;
            }
            let parse = |line: &str| serde_json::from_str::<Value>(line).unwrap();
            let mut expected: Vec<_> = turn.iter().map(|line| parse(&line[2..])).collect();
            while !expected.is_empty() {
                let found = parse(&output.next().unwrap().unwrap());
                let index = expected.iter().position(|one| fits(one, &found));
                expected.remove(index.unwrap_or_else(|| panic!("{program}: {found} in {turn:?}")));
            }
        }
        drop(input);
        assert!(output.next().is_none() && child.wait().unwrap().success(), "{program}");
    });
}

#[test]
fn new_client_passes_its_drill_and_shows_its_errors() {
    map_parallel(2, &LANGUAGES, |(language, _, extension)| {
        let home = Home::new();
        std::fs::create_dir(home.path("drills")).unwrap();
        home.run(&format!("new drills/chat.yaml --client {language}"))
            .expect(0, &["firedrill try"]);
        home.run("run drills/chat.yaml").expect(0, &["delivered to 8 subscribers"]);
        home.run(&format!("new drills/chat.yaml --client {language}"))
            .expect(2, &["not overwritten"]);
        let client = format!("drills/chat-client.{extension}");
        home.write(&client, &home.read(&client).replace("serve(Chat)", "serve(Typo)"));
        home.run("try drills/chat.yaml").expect(3, &["exec ! ", "it wrote `", "Error: "]);
    });
}

/// Each subscription waits four seconds before it connects again, as its library might, and never answers.
const RECONNECTING: &str = r#"
class Reconnecting(Chat):
    async def listen(self, subscription):
        report = subscription.message
        def message(text, cursor):
            subscription.cursor = cursor
            report(text, cursor)
        subscription.message = message
        while True:
            subscription.connecting()
            try:
                await super().listen(subscription)
            except OSError:
                pass
            subscription.disconnected("closed")
            await asyncio.sleep(4)

asyncio.run(serve(Reconnecting))
"#;

#[test]
fn reconnect_measures_the_backoff_of_the_library() {
    let home = Home::new();
    home.run("new --client python").expect(0, &[]);
    let client = home.read("scenario-client.py").replace("asyncio.run(serve(Chat))", RECONNECTING);
    home.write("scenario-client.py", &client);
    // firedrill's own backoff is at most 2 s, and its limit for an attempt would end in the library's pause.
    let output = home.run(
        "run scenario.yaml --set faults.0.at=3s --set faults.0.for=100ms \
         --set checks.1.reconnect.within=2500ms",
    );
    output.expect(1, &["reconnect-too-slow", "delivered to 8 subscribers"]);
}

#[test]
fn copy_of_the_released_module_keeps_working() {
    let home = Home::new();
    home.run("new --client python").expect(0, &[]);
    let client = r#"
import asyncio
from firedrill_exec import Client, serve
class Old(Client):
    async def send(self, line):
        reader, writer = await asyncio.open_connection(*self.endpoints["chat"]["client"].split(":"))
        writer.write(line.encode())
        await reader.readline()
        return reader, writer
    async def publish(self, key, value, publisher):
        (await self.send(f"SEND {key} {value}\n"))[1].close()
    async def subscribe(self, subscription):
        reader, writer = await self.send(f"LISTEN {subscription['key']} 0\n")
        yield {"event": "subscribed"}
        async for line in reader:
            yield {"event": "message", "value": line.decode().split()[1]}
asyncio.run(serve(Old))
"#;
    home.write("scenario-client.py", client);
    std::fs::remove_dir_all(home.path("firedrill_exec")).unwrap();
    home.write("firedrill_exec.py", include_str!("../fixtures/firedrill_exec_released.py"));
    home.run("try scenario.yaml").expect(0, &["subscriber = message"]);
}
