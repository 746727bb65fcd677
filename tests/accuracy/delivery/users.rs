//! Tests offline subscribers, stored messages and copies on real servers.

use super::{Drill, SHORT};

const MOSQUITTO: &str = "scenarios/mosquitto/restart.yaml";
const NATS: &str = "scenarios/nats/leader-killed.yaml";
const ONE_SERVER: &str = "target.local={nodes: {n1: dc1}, ports: [client], command: [nats-server, \
    --jetstream, --store_dir, '{data}', --addr, '{listen.client.host}', --port, '{listen.client.port}']}";

/// The broker saves its sessions only when it stops in order, and every half hour.
#[test]
fn killed_mosquitto_loses_the_messages_of_offline_users() {
    let Some(drill) = Drill::new("mosquitto") else { return };
    let settings = ["faults.0.inject={kill: {nodes: broker}}", "workload.reconnect={}"];
    drill.run(MOSQUITTO, &[SHORT, &settings].concat(), 1);
    assert!(drill.figure("missed_offline_messages") > 0);
}

#[test]
fn mqtt_works_over_a_websocket() {
    let Some(drill) = Drill::new("mosquitto") else { return };
    // The broker needs a plain listener, too.
    let settings = [
        "target.local.command=[scenarios/mosquitto/broker, '{data}', '{listen.client}', persistence true, \
         protocol websockets, socket_domain ipv4, 'listener 0 {data}/socket']",
        "workload.client.mqtt.websocket=/mqtt",
    ];
    drill.run(MOSQUITTO, &[SHORT, &settings].concat(), 0);
}

/// Removes the first messages of the stream, which all subscribers have read.
const PURGE: &str = r#"
import json, socket, sys
host, port = sys.argv[1].split(":")
link = socket.create_connection((host, int(port))).makefile("rw", newline="")
def request(subject, body):
    link.write(f"PUB $JS.API.STREAM.{subject} answer {len(body)}\r\n{body}\r\n")
    link.flush()
    return json.loads(next(line for line in link if line.startswith("{")))
link.write('CONNECT {"verbose": false}\r\nSUB answer 1\r\n')
assert request("PURGE." + request("NAMES", "")["streams"][0], '{"seq": 21}')["purged"] == 20
"#;

/// Ends TLS in front of a server, so that the handshake comes before the greeting, as with `handshake_first`.
const TLS_FIRST: &str = r#"
import asyncio, ssl, subprocess, sys
(host, port), (inner_host, inner_port) = (address.split(":") for address in sys.argv[1:3])
subprocess.Popen(["nats-server", "--jetstream", "--store_dir", sys.argv[3], "--addr", inner_host, "--port", inner_port])
async def copy(reader, writer):
    while data := await reader.read(65536):
        writer.write(data)
    writer.close()
async def serve(reader, writer):
    inner_reader, inner_writer = await asyncio.open_connection(inner_host, inner_port)
    await asyncio.gather(copy(reader, inner_writer), copy(inner_reader, writer))
async def main():
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("server.pem", "server.key")
    await (await asyncio.start_server(serve, host, port, ssl=tls)).serve_forever()
asyncio.run(main())
"#;

mod long {
    use super::*;

    const NTFY: &str = "scenarios/ntfy/killed.yaml";

    #[test]
    fn ntfy_without_a_cache_file_loses_more_than_offline_users_miss() {
        let Some(drill) = Drill::new("ntfy") else { return };
        drill.run(NTFY, &["target.local.command.3=--cache-file="], 1);
        assert!(drill.figure("unstored_messages") > drill.figure("missed_offline_messages"));
        assert!(drill.figure("missed_offline_messages") > 0);
    }

    #[test]
    fn synapse_drops_copies_by_their_transaction_id() {
        let Some(drill) = Drill::new("synapse_homeserver") else { return };
        for (id, code) in [("{id}", 0), ("{attempt}", 1)] {
            let publish = format!(
                "workload.client.http.publish.put='/rooms/{{room}}/send/m.room.message/{id}'"
            );
            let settings = [
                "workload.retries={max: 3, resend: true}",
                "faults.0={at: 8s, for: 5s, inject: {pause: {nodes: database}}}",
                "checks=[{delivery: {guarantee: exactly-once, within: 20s}}]",
                "workload.client.http.history={get: '/rooms/{room}/messages?dir=f&limit=20', \
                 values: '$.chunk[*].content.body', next: {token: $.end, query: from}}",
                &publish,
            ];
            drill.run("scenarios/matrix/sync-restart.yaml", &settings, code);
        }
        assert_eq!(drill.case()["code"], "duplicate");
    }

    #[test]
    fn jetstream_must_still_have_what_it_has_acknowledged() {
        let Some(drill) = Drill::new("nats-server") else { return };
        drill.home.write("purge.py", PURGE);
        let settings = [
            ONE_SERVER,
            "initialize=[{run: [sh, -c, 'echo $0 >address', '{nodes.n1.client}']}]",
            "faults.0.inject={command: {inject: [sh, -c, 'python3 purge.py $(cat address) && touch done'], \
             prove: [test, -e, done], heal: [rm, done]}}",
            "checks=[{delivery: {within: 3s}}]",
            "workload.client.nats.jetstream={}",
        ];
        drill.run(NATS, &[SHORT, &settings].concat(), 1);
        assert_eq!([drill.figure("unstored_messages"), drill.figure("lost_messages")], [20, 20]);
    }

    #[test]
    fn jetstream_drops_the_copies_of_a_message() {
        let Some(drill) = Drill::new("nats-server") else { return };
        let settings = [
            ONE_SERVER,
            "faults.0={at: 3s, for: 2s, inject: {pause: {nodes: n1}}}",
            "workload={client: {nats: {jetstream: {}}}, model: messages, rate: 20/s, keys: 2, retries: {max: 5, resend: true}}",
            "checks=[{delivery: {guarantee: exactly-once, within: 5s}}]",
        ];
        drill.run(NATS, &[SHORT, &settings].concat(), 0).expect(0, &["that were sent again: "]);
    }

    #[test]
    fn nats_may_expect_the_handshake_first() {
        let Some(drill) = Drill::new("nats-server") else { return };
        firedrill_testkit::certificates::make(&drill.home.path(""));
        drill.home.write("front.py", TLS_FIRST);
        let settings = [
            "target.local={nodes: {n1: dc1}, ports: [client, inner], \
             command: [python3, front.py, '{listen.client}', '{listen.inner}', '{data}']}",
            "workload.client={nats: {jetstream: {}, tls: {ca: ca.pem, server_name: shop.example}}}",
            "faults.0.inject={reset: {nodes: n1}}",
            "checks.0.delivery.within=3s",
        ];
        drill.run(NATS, &[SHORT, &settings].concat(), 0);
    }
}
