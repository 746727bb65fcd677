//! Tests of secrets in scenarios: references and redacted copies.

use super::*;
use firedrill_core::secret::{REDACTED, is_secret};

const CLEAR: &str = r#"name: clear
description: "its password is Tr0ub4dor&3"   # Tr0ub4dor&3
target:
  local:
    command: [server, --requirepass, "Tr0ub4dor&3", --port, "{listen.client}"]
    env: {SERVER_PASSWORD: "Tr0ub4dor&3", MODE: fast, PEER: "http://me:Tr0ub4dor&3@{address.peer}/"}
workload:
  client: {redis: {master: im, password: 'Tr0ub4dor&3', username: me}}   # who
  model: register
  rate: 1/s
checks: [lost-writes]
"#;

#[test]
fn redacted_copy_parses_as_the_same_scenario() {
    let scenario = Scenario::parse("s.yaml", CLEAR, &[]).unwrap();
    let copy = scenario.sources.text();
    assert!(!copy.contains("Tr0ub"), "{copy}");
    assert_eq!(copy.matches(REDACTED).count(), 6, "{copy}");
    assert!(copy.contains("password: <redacted>, username: me}}   # who"), "{copy}");
    assert!(copy.contains("MODE: fast") && copy.contains("http://<redacted>@{address"), "{copy}");
    let again = Scenario::parse("s.yaml", copy, &[]).unwrap();
    assert_eq!((&again.name, &again.checks), (&scenario.name, &scenario.checks));
    assert_eq!(again.sources.text(), copy);
    let clear = |scenario: &Scenario| {
        let all = scenario.sources.in_clear_text().iter().filter(|clear| !clear.is_redacted);
        all.map(|clear| clear.path.clone()).collect::<Vec<_>>()
    };
    let env = ["SERVER_PASSWORD", "PEER"].map(|name| format!("target.local.env.{name}"));
    assert_eq!(clear(&scenario), [&env[..], &["workload.client.redis.password".into()]].concat());
    assert!(clear(&again).is_empty());
}

#[test]
fn multiline_secret_keeps_line_numbers() {
    for secret in [
        "|\n        Yosemite-1\n        Yosemite-2\n",
        "\"Yosemite-1\n        Yosemite-2\"\n",
        "Yosemite-1\n        Yosemite-2\n",
    ] {
        let text = format!(
            "name: x\ntarget: {{docker: {{compose: c.yaml}}}}\nworkload:\n  client:\n    redis:\n      \
             password: {secret}      master: im\n  model: register\n  rate: 1/s\nchecks: [lost-writes]\n"
        );
        let scenario = Scenario::parse("s.yaml", &text, &[]).unwrap();
        let copy = scenario.sources.text();
        assert!(!copy.contains("Yosemite"), "{copy}");
        let again = Scenario::parse("s.yaml", copy, &[]).unwrap_or_else(|e| panic!("{copy}{e:?}"));
        assert_eq!(again.checks[0].place, scenario.checks[0].place, "{copy}");
    }
}

#[test]
fn errors_do_not_quote_secrets() {
    let text = CLEAR.replace("username: me", "usrname: me");
    insta::assert_snapshot!(render_errors(&text), @r#"
drill.yaml:8:57: unknown field `usrname`
  |
8 |   client: {redis: {master: im, password: <redacted>, usrname: me}}   # who
  |                                                      ^^^^^^^
  |
  = did you mean `username`? known: master, username, password, sentinel, tls
"#);
    // This also applies to invalid YAML.
    for text in [
        CLEAR.replace("username: me}}", "username: me}"),
        CLEAR.replace("password: '", "pasword: '"),
    ] {
        let errors = render_errors(&text);
        assert!(errors.contains("drill.yaml:") && !errors.contains("Tr0ub"), "{errors}");
    }
}

#[test]
fn plain_settings_and_selectors_are_no_secrets() {
    let kept = |(name, value): (&str, &str)| {
        let set = [(format!("target.local.env.{name}"), value.to_string())];
        Scenario::parse("s.yaml", CLEAR, &set).unwrap().sources.overrides()[0].1 == value
    };
    let settings =
        [("LATENCY", "0.03"), ("WAIT", "250ms"), ("SYNC", "false"), ("MODE", "read-only")];
    assert_eq!(settings.map(kept), [true; 4]);
    assert_eq!([("DBPW", "abc"), ("X", "hunter2"), ("X", "83920174")].map(kept), [false; 3]);
    let login = "client: {http: {login: {post: /in, capture: {token: $.access_token}}, requests: [{get: /}]}}";
    let text = format!(
        "name: s\ntarget: {{local: {{zones: {{a: 1}}, command: [a]}}}}\nworkload: {{model: requests, rate: 1/s, {login}}}"
    );
    assert_eq!(Scenario::parse("s.yaml", &text, &[]).unwrap().sources.text(), text);
}

#[test]
fn override_is_redacted_by_its_path() {
    let set = |path: &str, value: &str| (path.to_string(), value.to_string());
    let all = [
        set("workload.client.redis.password", "Open5esame"),
        set("target.local.env.LEVEL", "open-sesame"),
        set("workload.client", "{redis: {password: Open5esame}}"),
        set("workload.rate", "2/s"),
    ];
    let scenario = Scenario::parse("s.yaml", CLEAR, &all).unwrap();
    let kept = scenario.sources.overrides();
    let values: Vec<&str> = kept.iter().map(|(_, value)| value.as_str()).collect();
    assert_eq!(values, [REDACTED, REDACTED, "{redis: {password: <redacted>}}", "2/s"]);
    assert_eq!(kept[0].0, all[0].0);
    let mut scenario = Scenario::parse("s.yaml", CLEAR, &all[..1]).unwrap();
    let place = scenario.secrets()[0].place;
    assert_eq!(scenario.sources.in_clear_text().last().map(|clear| clear.place), Some(place));
}

#[test]
fn references_can_replace_secrets() {
    let with = |secret: &str| {
        let text = CLEAR
            .replace("'Tr0ub4dor&3'", secret)
            .replace("\"Tr0ub4dor&3\", MODE", &format!("{secret}, MODE"));
        Scenario::parse("drill.yaml", &text, &[]).map_err(|_| render_errors(&text))
    };
    let mut scenario = with("{env: PW}").unwrap();
    let field: Vec<String> =
        scenario.secrets().iter().map(|field| format!("{} {}", field.path, field.secret)).collect();
    let expected =
        ["workload.client.redis.password {env: PW}", "target.local.env.SERVER_PASSWORD {env: PW}"];
    assert_eq!(field, expected);
    assert!(scenario.sources.text().contains("password: {env: PW}"));
    let error = with("{evn: PW}").unwrap_err();
    assert!(error.contains("did you mean `env`? known: env, file"), "{error}");
    let error = with("{env: PW, file: pw}").unwrap_err();
    assert!(error.contains("expected a single name, also found `file`"), "{error}");
    let error = with("[a]").unwrap_err();
    assert!(error.contains("expected text, {env: NAME} or {file: PATH}, found a list"), "{error}");
}

#[test]
fn url_of_a_slack_webhook_is_redacted() {
    let text = "name: x\ntarget: {local: {}}\nworkload: {client: store, model: register, rate: 1/s}\n\
                notify: [{slack: {url: 'https://hooks.example/T0/B0/x9Kq'}}]\n";
    let scenario = Scenario::parse("s.yaml", text, &[]).unwrap();
    let copy = scenario.sources.text();
    assert!(!copy.contains("x9Kq") && copy.contains("slack"), "{copy}");
}

const WITH_TOKENS: &str = r#"name: x
description: see https://git.example/commit/5f3a9c0e1b7d4a68b2c4e6f8a0d1c3e5
target: {docker: {compose: c.yaml}}
setup: [{run: [curl, "https://ci.example/start?job=1&token=in-a-c0mmand&wait=1"]}]
workload:
  client:
    http:
      url: "http://{address}/Zq81LmPx07RtYv3K"
      requests: [{get: /cart}, {get: "/items/{key}?page=2&api_key=of-a-r3quest"}]
  model: requests
  rate: 1/s
probes: [{name: up, http: {url: "https://app.example/health?access_token=of-a-pr0be&full=1"}}]
checks: [{alert: {name: Down, prometheus: "http://prometheus/?token=of-an-al3rt", fires: 1m}}]
notify: [{webhook: {url: https://chat.example/hooks/xk3mwq9fjbgrzp4ydn8ehtc1ao}}]
"#;

#[test]
fn tokens_in_urls_are_redacted() {
    let parse = |text| Scenario::parse("s.yaml", text, &[]).unwrap_or_else(|e| panic!("{e:?}"));
    let scenario = parse(WITH_TOKENS);
    let tokens = [
        "in-a-c0mmand",
        "Zq81LmPx07RtYv3K",
        "of-a-r3quest",
        "of-a-pr0be",
        "of-an-al3rt",
        "xk3mwq9fjbgrzp4ydn8ehtc1ao",
    ];
    let copy = tokens.iter().fold(WITH_TOKENS.into(), |text: String, t| text.replace(t, REDACTED));
    assert_eq!(scenario.sources.text(), copy);
    assert_eq!(parse(&copy).sources.text(), copy);
    let paths = [
        "workload.client.http.url",
        "workload.client.http.requests.1.get",
        "checks.0.alert.prometheus",
    ];
    for scenario in [&scenario, &parse(&copy)] {
        let found = scenario.inline_secrets().into_iter().map(|(path, _)| path);
        assert_eq!(found.collect::<Vec<_>>(), paths);
    }
}

#[test]
fn syntax_error_does_not_quote_the_token_of_a_url() {
    let errors =
        render_errors("notify: [{slack: {url: https://hooks.example/T0/Hn4Vc8Wd2Js6Qe0Bu5Gy}]\n");
    assert!(errors.contains("hooks.example") && !errors.contains("Hn4Vc8"), "{errors}");
}

#[test]
fn secret_fields_have_recognisable_names() {
    fn fields(schema: &serde_json::Value, found: &mut Vec<String>) {
        let children: Vec<&serde_json::Value> = match schema {
            serde_json::Value::Object(fields) => fields.values().collect(),
            serde_json::Value::Array(items) => items.iter().collect(),
            _ => vec![],
        };
        for (name, field) in schema["properties"].as_object().into_iter().flatten() {
            let keywords =
                field.as_object().into_iter().flatten().filter(|(key, _)| *key != "properties");
            let keywords: serde_json::Map<_, _> =
                keywords.map(|(k, v)| (k.clone(), v.clone())).collect();
            if serde_json::Value::from(keywords).to_string().contains("definitions/Secret\"") {
                found.push(name.clone());
            }
        }
        children.into_iter().for_each(|child| fields(child, found));
    }
    let mut found = vec![];
    fields(&schema(), &mut found);
    found.retain(|name| !is_secret(name));
    found.sort();
    found.dedup();
    // `env`, `headers` and `form` hold fields with names of their own. In a `url` or `proxy` only credentials and
    // tokens are secret, and in a `body` whatever follows the name of a secret.
    assert_eq!(found, ["body", "env", "form", "headers", "proxy", "url"]);
    assert!(is_secret("Authorization") && !is_secret("Idempotency-Key"));
    assert!(!is_secret("keys") && !is_secret("PASSWORD_FILE"));
}

#[test]
fn secrets_of_http_requests_are_found() {
    let text = r#"name: x
target: {docker: {compose: c.yaml}}
workload:
  client:
    http:
      headers: {Authorization: Bearer Tr0ub4dor&3, Idempotency-Key: "{id}", X-Api-Key: "{id}"}
      login: {post: /login, json: {user: me, more: [{password: {env: PW}}, {env: 5}, {env: PW2}]}}
      requests:
        - {post: /a, body: "user=me&password=Tr0ub4dor&3"}
        - {post: /a, form: {user: "is: me", pin: {file: pin}}}
        - {post: /a, body: {file: body}, headers: {X-Tenant: {env: TENANT}}}
  model: requests
  rate: 1/s
"#;
    let mut scenario =
        Scenario::parse("s.yaml", text, &[]).unwrap_or_else(|_| panic!("{}", render_errors(text)));
    let copy = scenario.sources.text();
    assert!(!copy.contains("Tr0ub") && copy.matches(REDACTED).count() == 2, "{copy}");
    assert!(copy.contains("X-Api-Key: \"{id}\""), "{copy}");
    let field = scenario.secrets().into_iter().filter(|field| field.secret.reference().is_some());
    let field: Vec<String> =
        field.map(|field| format!("{} {}", field.path, field.secret)).collect();
    let paths = [
        "login.json.more.0.password {env: PW}",
        "login.json.more.2 {env: PW2}",
        "requests.1.form.pin {file: pin}",
        "requests.2.headers.X-Tenant {env: TENANT}",
        "requests.2.body {file: body}",
    ];
    assert_eq!(field, paths.map(|path| format!("workload.client.http.{path}")));
}
