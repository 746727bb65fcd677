//! The probe `tls`, and the check `no-plaintext`.

use firedrill_testkit::certificates;

use super::{assert_case, home, run};

#[test]
fn postgres_with_tls_sends_no_clear_text() {
    let Some(home) = home("psql") else { return };
    run(&home, "postgres-encryption", &["probes.0.tls.timeout=10s"])
        .expect(0, &["ok    probe", "does not prove encryption"]);
}

#[test]
fn snapshot_that_redis_writes_at_its_end_is_searched() {
    let Some(home) = home("redis-server") else { return };
    let settings = ["backup=null", "faults=[]", "checks=[{no-plaintext: {in: [data]}}]"];
    run(&home, "redis-restore", &settings).expect(1, &["dump.rdb"]);
}

mod long {
    use super::*;

    #[test]
    fn mariadb_accounts_must_all_require_tls() {
        let Some(home) = home("mariadbd") else { return };
        certificates::make(&home.path(""));
        let options = "--ssl-cert=\"$PWD/server.pem\" --ssl-key=\"$PWD/server.key\"";
        let script = home.read("scenarios/mariadb/server").replace("--sync-binlog=1", options);
        home.write(
            "s.yaml",
            "name: tls\nduration: 3s\ntarget: {local: {nodes: {db: dc1}, ports: [client], ready: {timeout: 2m}, command: [sh, server, '1', \
             '{listen.client.host}', '{listen.client.port}', '{data}', none]}}\nworkload: {client: {mysql: {user: drill, password: \
             drill-password}}, model: set, rate: 10/s}\nprobes: [{name: tls, tls: {verify: none, timeout: 10s}}]\nchecks: [{probe: {name: tls}}]\n",
        );
        let reader = "GRANT SELECT ON mysql.* TO drill;\nDROP USER IF EXISTS root@'127.0.0.1';\nCREATE USER replica";
        for (grant, code, text) in [
            ("CREATE USER replica".to_string(), 0, "part-of-tls"),
            (reader.into(), 1, "'replica'@'%'"),
            (format!("{reader} REQUIRE SSL"), 0, "ok    probe"),
        ] {
            let script = script.replace("'drill-password';", "'drill-password' REQUIRE SSL;");
            home.write("server", &script.replace("CREATE USER replica", &grant));
            let output = run(&home, "s.yaml", &[]).expect(code, &[text]);
            assert_eq!(output.out.contains("part-of-tls"), text == "part-of-tls");
        }
    }

    #[test]
    fn replication_must_require_tls() {
        let Some(home) = home("psql") else { return };
        let rule = "backup={run: [sh, -c, 'cd {data}/data && echo host replication all all trust >>pg_hba.conf && kill -HUP $(head -n 1 postmaster.pid)']}";
        run(&home, "postgres-encryption", &["probes.0.tls.timeout=10s", rule])
            .expect(1, &["accepts replication without TLS"]);
    }

    #[test]
    fn postgres_must_refuse_all_users_without_tls() {
        let other = "host postgres app all trust";
        let own = "hostssl all postgres all trust";
        let rows = [
            (
                format!("{own}\\n{other}"),
                "postgres",
                1,
                "line 2 of pg_hba.conf allows that for the user `app`",
            ),
            (
                format!("hostssl all drill all trust\\n{other}"),
                "drill",
                0,
                "TLS for other users than `drill`",
            ),
            (
                other.into(),
                "drill",
                3,
                "refuses the user drill of the database postgres also with TLS",
            ),
        ];
        for (rules, user, exit_code, text) in rows {
            let Some(home) = home("psql") else { return };
            let prepare = format!(
                "initialize=[{{retry: true, run: [psql, 'postgresql://postgres@{{nodes.primary.client}}', -c, 'create user drill']}}, \
                 {{run: [sh, -c, 'cd {{data}}/data && printf \"{rules}\\n\" >pg_hba.conf && sleep 1 && kill -HUP $(head -n 1 postmaster.pid)']}}]"
            );
            let probe = format!("probes.0.tls={{user: {user}, timeout: 4s}}");
            home.write(
                "s.yaml",
                &home
                    .read("scenarios/disaster-recovery/postgres-encryption.yaml")
                    .replace("workload:", "#"),
            );
            let settings = [
                "target.local.nodes={primary: dc1}",
                "faults=[]",
                "duration=3s",
                "checks=[{probe: {name: tls}}]",
                &prepare,
                &probe,
            ];
            home.run_command(super::super::command(&home, "s.yaml", &settings))
                .expect(exit_code, &[]);
            assert!(home.read("j.json").contains(text), "{rules}: {}", home.read("j.json"));
        }
    }

    #[test]
    fn nats_begins_tls_after_its_greeting() {
        let Some(home) = home("nats-server") else { return };
        certificates::make(&home.path(""));
        home.write(
            "s.yaml",
            "name: tls\nduration: 2s\ntarget: {local: {nodes: {mq: dc1}, ports: [client], command: [nats-server, -c, nats.conf, -a, \
             '{listen.client.host}', -p, '{listen.client.port}']}}\nprobes: [{name: tls, tls: {verify: none, timeout: 4s}}]\nchecks: [{probe: {name: tls}}]\n",
        );
        let tls = "tls {cert_file: server.pem, key_file: server.key}";
        for (config, code, text) in [
            (tls.into(), 0, "ok    probe"),
            (format!("{tls}\nallow_non_tls: true"), 1, "accepts clients without TLS"),
            (String::new(), 1, "does not offer TLS"),
        ] {
            home.write("nats.conf", &format!("{config}\nmax_payload: 1024\n"));
            run(&home, "s.yaml", &[]).expect(code, &[text]);
        }
    }

    #[test]
    fn postgres_without_tls_has_clear_text_in_links_data_and_archives() {
        let Some(home) = home("psql") else { return };
        let places = "checks.1.no-plaintext.in=[links, data, backups, logs]";
        run(&home, "postgres-encryption", &["target.local.env.TLS=off", places])
            .expect(1, &["does not offer TLS"]);
        for place in ["links (primary to standby)", "data (primary/{data}/", "backups (wal/"] {
            assert_case(&home, "no-plaintext", "plaintext-found", place);
        }
        assert!(!home.read("j.json").contains("logs ("));
    }

    #[test]
    fn backup_that_the_restore_moves_away_is_searched() {
        let Some(home) = home("redis-server") else { return };
        let fault = "faults=[{at: 8s, inject: {disaster: {nodes: all, restore: [sh, -c, 'mv {backups}/* {data}']}}}]";
        let settings =
            [fault, "backup.every=1h", "backup.at=1s", "checks=[{no-plaintext: {in: [backups]}}]"];
        run(&home, "redis-restore", &settings).expect(1, &["clear text in backups"]);
    }

    #[test]
    fn link_or_unknown_compression_gives_no_pass() {
        let Some(home) = home("redis-server") else { return };
        let backup = |end: &str| {
            format!(
                "backup={{run: [sh, -c, 'redis-cli -u redis://{{listen.client}} save && {end}']}}"
            )
        };
        let drill = |end| {
            let settings = [&backup(end), "faults=[]", "checks=[{no-plaintext: {in: [backups]}}]"];
            home.run_command(super::super::command(&home, "redis-restore", &settings))
        };
        drill("ln -s {data}/dump.rdb {backups}/latest").expect(1, &["backups (latest)"]);
        drill("xz <{data}/dump.rdb >{backups}/dump.xz").expect(3, &["cannot open its compression"]);
        drill("date >{backups}/log; sleep 999").expect(3, &["no backup finished"]);
    }

    #[test]
    fn each_requirement_of_tls_can_fail() {
        let Some(home) = home("redis-server") else { return };
        certificates::make(&home.path(""));
        let probes = [
            ("good", "{ca: ca.pem, server_name: shop.example, valid_for: 14d", "ok", ""),
            ("version", "{min_version: '1.3'", "probe-failed", "accepts TLS 1.2"),
            ("validity", "{valid_for: 60d", "probe-failed", "valid only until"),
            ("authority", "{ca: other.pem", "probe-failed", "is rejected"),
            ("plain", "{port: plain", "probe-failed", "without TLS"),
        ];
        let list = |line: fn(&str, &str) -> String| {
            probes.map(|(name, options, ..)| line(name, options)).concat()
        };
        let text = format!(
            "name: tls\nduration: 3s\ntarget:\n  local:\n    nodes: {{db: dc1}}\n    ports: [client, plain]\n    command: [redis-server, \
             --bind, '{{listen.client.host}}', --tls-port, '{{listen.client.port}}', --port, '{{listen.plain.port}}', --tls-cert-file, \
             server.pem, --tls-key-file, server.key, --tls-auth-clients, 'no']\nprobes:\n{}checks:\n{}",
            list(|name, options| format!("  - {{name: {name}, tls: {options}, timeout: 2s}}}}\n")),
            list(|name, _| format!("  - probe: {{name: {name}}}\n")),
        );
        home.write("s.yaml", &text);
        run(&home, "s.yaml", &[]).expect(1, &[]);
        for ((.., code, text), name) in
            probes.into_iter().zip(["probe", "probe 2", "probe 3", "probe 4", "probe 5"])
        {
            assert_case(&home, name, code, text);
        }
    }

    #[test]
    fn certificate_needs_the_right_name_and_authority() {
        let Some(home) = home("redis-server") else { return };
        certificates::make(&home.path(""));
        for (certificate, options, code) in [
            ("own", "server_name: shop.example", 1),
            ("own", "ca: ca.pem, verify: none", 0),
            ("server", "ca: ca.pem", 1),
            ("server", "ca: ca.pem, verify: authority", 0),
            ("server", "ca: ca.pem, server_name: shop.example", 0),
            ("db", "ca: ca.pem", 0),
        ] {
            let scenario = format!(
                "duration: 1s\ntarget: {{local: {{nodes: {{db: dc1}}, ports: [client], command: [redis-server, \
                 --bind, '{{listen.client.host}}', --port, '0', --tls-port, '{{listen.client.port}}', --tls-cert-file, \
                 {certificate}.pem, --tls-key-file, server.key, --tls-auth-clients, 'no']}}}}\n\
                 probes: [{{name: tls, tls: {{{options}}}}}]\nchecks: [{{probe: {{name: tls}}}}]\n"
            );
            home.write("s.yaml", &scenario);
            home.run("run s.yaml").expect(code, &[]);
        }
    }

    #[test]
    fn node_that_restarts_without_its_tls_port_gives_no_pass() {
        let Some(home) = home("redis-server") else { return };
        certificates::make(&home.path(""));
        home.write(
            "server",
            "port=$3; mkdir $4/started || port=0\nexec redis-server --bind $1 --port $2 --tls-port $port --tls-cert-file server.pem \
             --tls-key-file server.key --tls-auth-clients no",
        );
        home.write(
            "s.yaml",
            "name: tls\nrecover: 1s\ntarget: {local: {nodes: {db: dc1}, ports: [client, secure], command: [sh, server, '{listen.client.host}', \
             '{listen.client.port}', '{listen.secure.port}', '{data}']}}\nprobes: [{name: tls, tls: {port: secure, verify: none}}]\n\
             faults: [{at: 3s, for: 3s, inject: {kill: {nodes: db}}}]\nchecks: [{probe: {name: tls}}]\n",
        );
        home.run("run s.yaml").expect(3, &[]);
        let report = std::fs::read_to_string(home.run_folder().join("report.json")).unwrap();
        assert!(report.contains("probe-without-data"), "{report}");
    }

    #[test]
    fn mariadb_must_require_tls() {
        let Some(home) = home("mariadbd") else { return };
        certificates::make(&home.path(""));
        let script = std::fs::read_to_string(home.path("scenarios/mariadb/server")).unwrap();
        let text = "name: tls\nduration: 3s\ntarget: {local: {nodes: {db: dc1}, ports: [client], ready: {timeout: 2m}, command: [sh, server, '1', \
                    '{listen.client.host}', '{listen.client.port}', '{data}', none]}}\nworkload: {client: {mysql: {user: drill, password: \
                    drill-password}}, model: set, rate: 10/s}\nprobes: [{name: tls, tls: {verify: none, timeout: 10s}}]\nchecks: [{probe: {name: tls}}]\n";
        home.write("s.yaml", text);
        for (required, code, text) in
            [("ON", 0, "ok    probe"), ("OFF", 1, "accepts clients without TLS")]
        {
            let options = format!(
                "--ssl-cert=\"$PWD/server.pem\" --ssl-key=\"$PWD/server.key\" --require-secure-transport={required}"
            );
            home.write("server", &script.replace("--sync-binlog=1", &options));
            run(&home, "s.yaml", &[]).expect(code, &[text]);
        }
    }

    /// The server blocks an address after too many broken handshakes without a login between them. It exempts
    /// 127.0.0.1, so the test counts them in its logs.
    #[test]
    fn probes_do_not_make_mariadb_block_their_address() {
        let Some(home) = home("mariadbd") else { return };
        certificates::make(&home.path(""));
        let options = "--ssl-cert=\"$PWD/server.pem\" --ssl-key=\"$PWD/server.key\" --log-error=\"$PWD/error.log\" \
                       --general-log --general-log-file=\"$PWD/general.log\"";
        let port = firedrill_testkit::ports::several(1)[0];
        let script = home.read("scenarios/mariadb/server");
        home.write(
            "server",
            &script.replace(
                "--sync-binlog=1",
                &format!("{options} --bind-address=\"$host\",127.0.0.1 --extra-port={port} --extra-max-connections=100"),
            ),
        );
        let target = "name: tls\nduration: 4s\ntarget: {local: {nodes: {db: dc1}, ports: [client], ready: {timeout: 2m}, \
                      command: [sh, server, '1', '{listen.client.host}', '{listen.client.port}', '{data}', none]}}";
        let client = "workload: {client: {mysql: {user: drill, password: drill-password}}, model: set, rate: 10/s}";
        let tls = "tls: {verify: none, protocol: mysql, plaintext: allowed, timeout: 10s}";
        for (probe, client, code) in [
            (format!("tcp: {{address: '127.0.0.1:{port}'}}"), "", 0),
            (tls.into(), "", 0),
            (tls.into(), client, 0),
            (tls.replace("mysql", "direct"), "", 3),
        ] {
            let probes = format!(
                "probes: [{{name: p, every: 100ms, {probe}}}]\nchecks: [{{probe: {{name: p}}}}]"
            );
            home.write("s.yaml", &format!("{target}\n{client}\n{probes}\n"));
            match code {
                0 => run(&home, "s.yaml", &[]).expect(0, &[]),
                _ => home.run("run s.yaml").expect(code, &["set `protocol: mysql`"]),
            };
            let [broken, logins] =
                [("error.log", "user: 'unauthenticated'"), ("general.log", "Connect\tdrill@")].map(
                    |(log, text)| {
                        let count = home.read(log).matches(text).count();
                        std::fs::remove_file(home.path(log)).unwrap();
                        count
                    },
                );
            assert!(
                broken <= 25 + 2 * logins,
                "{probe}: {broken} broken handshakes, {logins} logins"
            );
        }
    }
}
