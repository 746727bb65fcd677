//! Tests of the scenarios that are written for existing systems.

use super::*;
use firedrill_scenario::Scenario;

pub(super) fn service(name: &str, image: &str, ports: &[u16]) -> Component {
    let name = name.into();
    let image = image.into();
    let ports = ports.into();
    Component { name, image, ports, replicas: 1, ..Component::default() }
}

fn draft(components: &[Component]) -> Draft {
    let draft = Draft::new(
        Path::new("my drill"),
        Form::Drill,
        &Origin::Compose(vec!["a: b.yaml".into()]),
        components,
        None,
    );
    let draft = draft.unwrap();
    if let Err(errors) = Scenario::parse("s.yaml", &draft.text, &[]) {
        panic!("{}\n{}", errors[0].render(), draft.text);
    }
    draft
}

#[test]
fn application_gets_groups_clients_zones_and_faults() {
    let postgres = |name, zone: &str| Component {
        labels: [("com.example.zone".into(), zone.into())].into(),
        env: [("POSTGRES_USER", "chat"), ("POSTGRES_PASSWORD", "s3cret")]
            .map(|(name, value)| (name.into(), Some(value.into())))
            .into(),
        ..service(name, "docker.io/library/postgres:16", &[])
    };
    let draft = draft(&[
        Component { replicas: 2, ..service("api", "", &[8000]) },
        postgres("db-primary", "a"),
        postgres("db-replica1", "b"),
        service("edge", "nginx:1", &[443, 80]),
        service("metrics", "quay.io/x/postgres-exporter", &[9187]),
        service("sessions", "valkey/valkey", &[]),
    ]);
    for line in [
        "      db: [db-primary, db-replica1]\n",
        "zone_label: com.example.zone\n",
        "zones: {api-1: outside, api-2: outside, edge: outside, metrics: outside, sessions: outs",
        "ports: {client: {edge: 80}}\n",
        "db: {port: 5432, client: {postgres: {user: chat, password: {compose: db-replica1/POSTG",
        "sessions: {port: 6379, client: redis}",
        "{nodes: api/one}",
        "{nodes: db/leader}",
        "{nodes: sessions/one}",
        "redundancy: {group: db,",
    ] {
        assert!(draft.text.contains(line), "{line}\n{}", draft.text);
    }
    assert!(!draft.text.contains("s3cret") && !draft.text.contains("metrics: {port"));
    assert!(draft.files.is_empty() && !draft.text.contains("s3cret"));
}

#[test]
fn database_alone_is_the_workload() {
    let text = draft(&["primary", "replica"].map(|name| service(name, "redis", &[6379]))).text;
    assert!(
        text.contains("redis: [primary, replica]") && text.contains("  - lost-writes"),
        "{text}"
    );
}

#[test]
fn port_and_login_come_from_the_variables() {
    let with = |image, port, env: &[(&str, &str)]| {
        let env = env.iter().map(|(name, value)| (name.to_string(), Some(value.to_string())));
        draft(&[Component { env: env.collect(), ..service("db", image, &[port]) }]).text
    };
    let text = with("postgres", 5433, &[("PGPORT", "5433"), ("POSTGRES_PASSWORD_FILE", "/s")]);
    assert!(
        text.contains("5433, client: {postgres: {password: {compose: db/POSTGRES_PASSWORD}}}"),
        "{text}"
    );
    let text =
        with("mariadb", 3306, &[("MARIADB_RANDOM_ROOT_PASSWORD", "1"), ("MARIADB_USER", "u")]);
    assert!(text.contains("{mysql: {user: u}}"), "{text}");
    let unknown_port = [service("db", "postgres", &[5433])];
    assert!(draft(&unknown_port).skeleton.is_some());
}

#[test]
fn separate_databases_with_one_image_are_no_cluster() {
    let text = draft(&["auth-db", "shop-db"].map(|name| service(name, "mariadb", &[]))).text;
    assert!(!text.contains("/leader") && !text.contains("redundancy"), "{text}");
}

#[test]
fn system_without_a_port_is_refused() {
    let error = Draft::new(
        Path::new("s"),
        Form::Drill,
        &Origin::Cluster { namespace: "n".into(), agent_image: None },
        &[service("worker", "x", &[])],
        None,
    );
    assert!(error.unwrap_err().to_string().contains("known database in worker"));
}

#[test]
fn large_project_starts_with_the_groups_that_matter_most() {
    let worker = |name: &str| Component { restart: "always".into(), ..service(name, "app", &[]) };
    let mut all: Vec<_> =
        ["mail", "sms", "push", "index", "resize"].map(worker).into_iter().collect();
    all.extend([
        service("dashboards", "grafana/grafana", &[3000]),
        service("db-init", "postgres", &[]),
        Component { command: "python manage.py migrate".into(), ..service("schema", "app", &[]) },
        service("queue", "rabbitmq", &[]),
        service("db", "postgres", &[]),
        Component {
            health_check: "CMD curl -f http://localhost:8000/up".into(),
            ..service("api", "app", &[8000])
        },
    ]);
    let text = draft(&all).text;
    let victims = |start: &str| {
        let lines = text.lines().filter(|line| line.starts_with(start));
        lines
            .filter_map(|line| line.rsplit(' ').next()?.split('/').next())
            .collect::<Vec<_>>()
            .join(" ")
    };
    assert_eq!(victims("  - {at"), "api queue db mail sms push");
    assert_eq!(victims("  # - {at"), "index resize dashboards");
    for part in ["no fault: [db-init, schema]", "{get: \"/up\"}", "node-deaths"] {
        assert!(text.contains(part), "{part}\n{text}");
    }
    assert!(!text.contains("status:"), "{text}");
}

#[test]
fn declared_port_is_used_or_named() {
    let monitoring =
        [service("a", "grafana/grafana", &[3000]), service("b", "prom/prometheus", &[9090])];
    assert!(draft(&monitoring).text.contains("ports: {client: {a: 3000}}"));
    let unknown = draft(&[service("bus", "memcached", &[11211])]);
    assert!(unknown.text.contains("client: {bus: 11211}"), "{}", unknown.text);
    assert_eq!(unknown.skeleton.as_deref(), Some("my drill-client.py"));
}

#[test]
fn side_services_and_bypassed_proxies_are_not_drilled_first() {
    let published =
        |name, image, port| Component { is_published: true, ..service(name, image, &[port]) };
    let text = draft(&[
        published("edge", "nginx", 443),
        published("login", "keycloak", 8080),
        published("api", "", 5000),
    ])
    .text;
    assert!(
        text.contains("{client: {api: 5000}}")
            && text.contains("# - {at: 45s, for: 3s, inject: {kill: {nodes: edge"),
        "{text}"
    );
    let routed = Component {
        labels: [("traefik.rule".into(), "Host(`app.test`)".into())].into(),
        ..service("app", "", &[])
    };
    let text = draft(&[published("edge", "traefik", 80), routed]).text;
    assert!(text.contains("{get: \"/\", headers: {Host: app.test}}"), "{text}");
}

impl Component {
    pub(super) fn published(self) -> Component {
        Component { is_published: true, ..self }
    }
    pub(super) fn running(self, command: &str) -> Component {
        Component { command: command.into(), ..self }
    }
    fn checked(self, command: &str) -> Component {
        Component { health_check: command.into(), ..self }
    }
    pub(super) fn after(mut self, name: &str) -> Component {
        self.depends_on.push(name.into());
        self
    }
    pub(super) fn with(mut self, name: &str, value: &str) -> Component {
        self.env.insert(name.into(), Some(value.into()));
        self
    }
}

#[track_caller]
fn assert_has(components: &[Component], parts: &[&str]) {
    let text = draft(components).text;
    for part in parts {
        assert!(text.contains(part), "{part}\n{text}");
    }
}

#[test]
fn services_of_one_image_are_told_apart_by_what_they_do() {
    let pg = |name| service(name, "patroni", &[5432]).running("sh -c exec /pg etcd:2379");
    let all = [
        service("lb", "patroni", &[80])
            .published()
            .running("/lb api:8080")
            .checked("curl localhost/up"),
        service("api", "patroni", &[]).running("/api pg1,pg2"),
        pg("pg1"),
        pg("pg2"),
        service("etcd", "etcd", &[]),
    ];
    assert_has(
        &all,
        &[
            "{client: {lb: 80}}",
            "reaches: [pg]\n",
            "{get: \"/up\"}",
            "api/one",
            "\n  pg: {port: 5432",
        ],
    );
}

#[test]
fn database_needs_no_known_image() {
    let api = service("api", "flask-redis", &[5001]);
    let db = service("db", "acme/base", &[]);
    for all in [
        [api.clone(), db.clone().running("sh -c sleep 1 && exec /usr/bin/postgres -D /data")],
        [api.clone(), db.clone().checked("CMD-SHELL pg_isready -U app")],
        [api.clone().with("DB", "postgresql+asyncpg://app:api@db/api"), db.clone()],
        [api, service("db", "", &[5432])],
    ] {
        assert_has(
            &all,
            &["{client: {api: 5001}}", "db: {port: 5432, client: postgres}", "reaches: [db]"],
        );
    }
}

#[test]
fn load_avoids_static_files() {
    let web = || service("web", "nginx", &[80]).published().after("express");
    let configured = |text: &str| Component { configuration: vec![text.into()], ..web() };
    for (front, entry) in [
        (Component { mounts: vec!["/usr/share/nginx/html".into()], ..web() }, "express: 4000"),
        (Component { depends_on: vec![], ..web() }, "express: 4000"),
        (
            service("frontend", "", &[3000]).published().with("API", "http://express:4000"),
            "express: 4000",
        ),
        (
            configured("location / { root /a; } location /api { proxy_pass http://express:4000; }"),
            "web: 80",
        ),
        (
            configured(
                "location /static { root /a; } location / { proxy_pass http://express:4000; }",
            ),
            "web: 80",
        ),
    ] {
        for is_published in [false, true] {
            let api = Component { is_published, ..service("express", "", &[4000]).after("db") };
            let all = [front.clone(), api, service("db", "mongo", &[])];
            assert_has(&all, &[&format!("{{client: {{{entry}}}}}"), "reaches: [db]"]);
        }
    }
}

#[test]
fn load_goes_to_the_public_port_and_through_the_proxy() {
    let public = |component: Component| Component { is_public: true, ..component.published() };
    let admin = || service("media", "", &[8080]).published().after("db");
    let db = || service("db", "postgres", &[]);
    assert_has(&[admin(), public(service("web", "", &[8000])), db()], &["{client: {web: 8000}}"]);

    let api = public(service("api", "", &[8000])).after("db");
    let routes = "location / { root /a; } location /v1/ { proxy_pass http://api:8000; }";
    let edge = Component { configuration: vec![routes.into()], ..service("e", "openresty", &[80]) };
    assert_has(&[api, public(edge), db()], &["{client: {e: 80}}", "{get: \"/v1/\"}"]);
}

#[test]
fn databases_are_not_known_by_their_vendor_alone() {
    let mongodb = [service("db", "percona/percona-server-mongodb:7", &[])];
    assert_has(&mongodb, &["MONGODB_WRITE_CONCERN"]);
    assert_has(&[service("db", "percona/percona-server:8", &[])], &["client: mysql"]);
    assert_has(&[service("db", "eqalpha/keydb", &[])], &["{port: 6379, client: redis}"]);
}

#[test]
fn load_need_not_reach_standbys_and_unused_databases() {
    let api = service("api", "", &[8000]);
    let main = service("main", "redis", &[]);
    let copy = service("copy", "redis", &[]);
    let standby = copy.clone().running("redis-server --replicaof main 6379");
    assert_has(&[api.clone(), main.clone(), standby], &["reaches: [main]\n"]);
    assert_has(&[api.clone(), main.clone(), copy.clone()], &["reaches: [main, copy]\n"]);
    assert_has(&[api.with("REDIS_HOST", "main"), main, copy], &["reaches: [main]\n"]);
}

#[test]
fn service_that_may_end_is_no_node() {
    let all = [
        Component { restart: "always".into(), ..service("base", "app", &[]) },
        service("app", "app", &[]),
        service("prices", "app", &[]).running("python load_prices.py"),
        service("mail", "app", &[]).running("celery -A proj worker"),
        service("web", "app", &[8000]).after("base").after("prices"),
    ];
    assert_has(&all, &["no fault: [base, app, prices]", "services: [mail, web]"]);
}

#[test]
fn published_proxy_with_the_name_of_a_static_site_is_the_entry() {
    let env = |name: &str, value: &str| [(name.into(), Some(value.into()))].into();
    let frontend = Component {
        command: "nginx-entrypoint.sh".into(),
        is_published: true,
        env: env("BACKEND", "backend:8000"),
        ..service("frontend", "frappe/erpnext", &[8080])
    };
    let backend =
        Component { env: env("DB_HOST", "db"), ..service("backend", "frappe/erpnext", &[]) };
    let text = draft(&[backend, service("db", "mariadb", &[]), frontend]).text;
    assert!(text.contains("ports: {client: {frontend: 8080}}"), "{text}");
}

fn with_env(component: Component, env: &[(&str, &str)]) -> Component {
    let env = env.iter().map(|(name, value)| (name.to_string(), Some(value.to_string())));
    Component { env: env.collect(), accepts_agent: true, ..component }
}

#[test]
fn kafka_is_drilled_at_its_inner_listeners_and_not_through_its_tools() {
    let broker = |n: u16| {
        let listeners = format!("HOST://localhost:909{n},INNER://broker-{n}:1909{n}");
        let broker = service(&format!("broker-{n}"), "confluentinc/cp-server", &[9090 + n]);
        with_env(broker, &[("KAFKA_ADVERTISED_LISTENERS", &listeners)])
    };
    let controller = Component { replicas: 3, ..service("controller", "apache/kafka", &[]) };
    let all = [
        with_env(controller, &[("KAFKA_PROCESS_ROLES", "controller")]),
        broker(1),
        broker(2),
        service("console", "provectuslabs/kafka-ui", &[8080]),
        service("schemas", "confluentinc/cp-schema-registry", &[8081]),
    ];
    let ports = "client: {broker-1: 19091, broker-2: 19092}";
    assert_has(&all, &[ports, "KAFKA_REPLICATION: \"2\"", "{isolate: broker/leader}"]);
    let [(_, client), (_, requirements)] = &draft(&all).files[..] else { panic!() };
    assert!(client.contains("class Kafka") && requirements.contains("\naiokafka=="));
    assert_eq!(requirements.lines().count(), 2);
}

#[test]
fn product_is_known_by_its_port_and_gets_its_login() {
    let login = [("MONGO_INITDB_ROOT_USERNAME", "chat"), ("MONGO_INITDB_ROOT_PASSWORD", "s3cret")];
    let all = [with_env(service("db", "", &[27017]), &login)];
    assert_has(&all, &["  MONGODB_USER: chat", "  MONGODB_PASSWORD: {compose: ", "{nodes: db/one"]);
    let command = "sh -c mongod & ./initiate; sleep infinity".into();
    assert_has(&[Component { command, ..service("db", "mongo", &[27017]) }], &["MONGODB_"]);
}

#[test]
fn rabbitmq_has_a_leader_only_with_the_management_plugin() {
    let cluster = |image| [Component { replicas: 3, ..service("mq", image, &[]) }];
    assert_has(&cluster("rabbitmq:4-management"), &["  management: {mq: 15672}", "mq/leader"]);
    assert_has(&cluster("rabbitmq:4"), &["# management: {mq: 15672}", "mq/one"]);
    let pair = [service("mq1", "rabbitmq", &[15672]), service("mq2", "rabbitmq", &[])];
    assert_has(&pair, &["  management: {mq1: 15672, mq2: 15672}"]);
}

#[test]
fn application_needs_no_library() {
    for image in ["", "acme/kafka-orders", "acme/rest-api"] {
        let all = [service("api", image, &[8000]), service("log", "apache/kafka", &[9092])];
        assert_has(&all, &["{client: {api: 8000}}", "# log: {port: 9092, client: {exec:"]);
        assert_eq!(draft(&all).files, []);
    }
}

#[test]
fn each_product_has_a_starter() {
    for product in [Product::Kafka, Product::MongoDb, Product::RabbitMq] {
        let draft = Draft::of_product(Path::new("drills/a.yaml"), product).unwrap();
        assert!(Scenario::parse("a.yaml", &draft.text, &[]).is_ok(), "{}", draft.text);
        assert!(draft.text.contains("[python3, drills/a-client.py]"), "{}", draft.text);
        assert_eq!((draft.files.len(), draft.skeleton), (3, None));
    }
}

#[test]
fn chat_protocols_get_no_http_load() {
    for (image, ports) in [("inspircd", &[6667][..]), ("ejabberd", &[5280, 5269, 5222])] {
        let all = [
            service("db", "postgres", &[]),
            service("chat", image, ports).published(),
            service("dashboards", "grafana/grafana", &[3000]),
        ];
        assert!(draft(&all).skeleton.is_some());
        let client = format!("client: {{chat: {}}}", ports[ports.len() - 1]);
        assert_has(&all, &[&client, "# CHECK: the load may belong to db."]);
    }
    let with_api = [service("chat", "", &[5222, 8080])];
    assert_has(&with_api, &["{client: {chat: 8080}}", "connect to {chat: 5222} with a client"]);
}

#[test]
fn only_a_guess_is_marked() {
    let api = |port| service("api", "", &[port]).published();
    assert_has(&[api(7000)], &["# CHECK: nothing shows that port 7000 speaks HTTP"]);
    let shop = service("shop", "", &[8000]).published();
    assert_has(&[api(8080), shop], &["# CHECK: users may connect to {shop: 8000}."]);
    let edge = service("edge", "haproxy", &[80]).published().after("api");
    for all in [
        vec![api(8080), service("db", "postgres", &[]), service("search", "", &[9200])],
        vec![api(7000).checked("curl localhost:7000/up")],
        vec![edge, api(8080)],
    ] {
        let text = draft(&all).text.replace("# CHECK: this path", "");
        assert!(!text.contains(CHECK), "{text}");
    }
}

#[test]
fn proxy_of_a_store_is_named_and_gets_no_http() {
    let proxy = |ports| service("lb", "haproxy", ports).published();
    let rabbit = Component { replicas: 3, ..service("mq", "rabbitmq:4-management", &[]) };
    let all = [proxy(&[15672, 5672, 8404]).after("mq"), rabbit];
    assert_has(&all, &["  group: mq\n", "bypasses the proxy lb", "{client: {lb: 5672}}"]);
    let all =
        [proxy(&[8080, 3306]), service("db1", "mariadb", &[]), service("db2", "mariadb", &[])];
    assert_has(&all, &["  group: db\n", "bypasses the proxy lb", "{client: {lb: 3306}}"]);
}

#[test]
fn sharded_mongodb_is_used_through_its_routers() {
    let mongo = |name, replicas, command| Component {
        replicas,
        ..service(name, "mongo:7", &[]).running(command)
    };
    let all = [
        mongo("config", 3, "mongod --configsvr --replSet c --port 27019"),
        mongo("shard", 3, "mongod --shardsvr --replSet s --port 27018"),
        mongo("entry", 2, "mongos --configdb c/config:27019"),
    ];
    assert_has(&all, &["  group: entry\n", "client: {entry: 27017}", "entry/one", "shard/one"]);
}

#[test]
fn numbered_copies_keep_running() {
    let volume = |name| service(name, "seaweedfs", &[]).running("volume -mserver=master:9333");
    let all = [service("master", "seaweedfs", &[9333]), volume("volume1"), volume("volume2")];
    assert_has(&all, &["volume: [volume1, volume2]", "volume/one"]);
}

#[test]
fn default_user_of_rabbitmq_depends_on_its_image() {
    let with = |name| [with_env(service("mq", "rabbitmq", &[]), &[(name, "s3cret")])];
    assert_has(&with("RABBITMQ_DEFAULT_PASS"), &["  RABBITMQ_USER: guest"]);
    assert_has(&with("RABBITMQ_PASSWORD"), &["  RABBITMQ_USER: user"]);
}

pub(super) fn with_agent(component: Component) -> Component {
    Component { accepts_agent: true, ..component }
}

#[test]
fn first_drill_has_both_kinds_of_kill_in_25_seconds_for_each_group() {
    for count in 1..=6 {
        let names = ["api", "mail-worker", "sms-worker", "a-worker", "b-worker", "c-worker"];
        let port = |name| if name == "api" { vec![8000] } else { vec![] };
        let all = names.map(|name| with_agent(service(name, name, &port(name))));
        let text = draft(&all[..count]).text;
        for name in &names[..count] {
            for end in ["}", ", silent: true}"] {
                assert!(text.contains(&format!("{{nodes: {name}/one{end}")), "{text}");
            }
        }
        let last = text.lines().rfind(|line| line.starts_with("  - {at: ")).unwrap();
        let last_start: u64 = last[9..].split('s').next().unwrap().parse().unwrap();
        let recover = Scenario::parse("s.yaml", &text, &[]).unwrap().recover.0.as_secs();
        assert!(last_start + 3 + recover <= 25 * count as u64 - 5, "{text}");
    }
}

#[test]
fn path_comes_from_the_proxy_or_from_a_server_behind_it() {
    let api = service("api", "", &[8000]).checked("curl localhost:8000/health");
    let location = |prefix: &str, end: &str| {
        format!("location {prefix} {{ proxy_pass http://api:8000{end}; }}")
    };
    for (configuration, path) in [
        (location("/", ""), "/health"),
        (location("/api/", "/"), "/api/health"),
        (location("/api/", ""), "/api/"),
        (
            "location /api/ { if ($request_method = OPTIONS) { return 204; } proxy_pass http://api:8000/; }".into(),
            "/api/health",
        ),
        ("bind :80\n  option httpchk GET /ready HTTP/1.1\n  server a api:8000".into(), "/ready"),
    ] {
        let proxy = service("lb", "nginx", &[80]).published();
        let all = [Component { configuration: vec![configuration], ..proxy }, api.clone()];
        let request = format!("{{get: {}}}", quote(path));
        assert_has(&all, &[&request, "# CHECK: this path is a guess, from the", "timeout: 10s"]);
    }
}

#[test]
fn brokers_get_their_built_in_clients() {
    let nats = || service("bus", "nats:2", &[4222, 8222]);
    for (broker, client, guarantee) in [
        (service("bus", "eclipse-mosquitto:2", &[]), "{mqtt: {qos: 0}}", "AtMostOnce"),
        (nats().running("--user a --pass b"), "username: a, password: {compose", "AtMostOnce"),
        (nats().running("-js -m 8222"), "{nats: {jetstream: {}}}", "AtLeastOnce"),
    ] {
        assert_eq!(draft(std::slice::from_ref(&broker)).skeleton, None);
        assert_has(std::slice::from_ref(&broker), &[client]);
        let scenario = Scenario::parse("s.yaml", &draft(&[broker]).text, &[]).unwrap();
        let checks = format!("{:?}", scenario.checks);
        assert!(checks.contains(guarantee), "{checks}");
    }
}

/// A StatefulSet of Bitnami's chart, with Sentinel in each pod.
pub(super) fn bitnami_redis() -> Component {
    let pod = service("cache-redis-node", "docker.io/bitnami/redis:7.4", &[6379])
        .running("/bin/bash -c /opt/bitnami/scripts/start-scripts/start-node.sh")
        .with("REDIS_PASSWORD_FILE", "/opt/bitnami/redis/secrets/redis-password");
    Component { replicas: 3, sidecar_ports: vec![26379], ..pod }
}

#[test]
fn logins_of_charts_and_operators_are_found_or_asked_for() {
    assert_has(&[bitnami_redis()], &["password: {compose: cache-redis-node/REDIS_PASSWORD}"]);
    let mut spilo = Component { replicas: 2, ..service("pg", "spilo-17", &[8008, 5432]) };
    assert_has(std::slice::from_ref(&spilo), &["# CHECK: found no password"]);
    spilo.env.insert("PGPASSWORD_SUPERUSER".into(), None);
    assert_has(&[spilo], &["password: {compose: pg/PGPASSWORD_SUPERUSER}"]);
}

#[test]
fn check_data_adds_the_check_of_the_model() {
    let checks = |model: &str, checks: &str| {
        let text = format!(
            "target: {{docker: {{containers: [a], ports: {{client: 1}}}}}}\nduration: 9s\n\
             workload: {model}\ncheck_data: true\nchecks: [{checks}]"
        );
        let scenario = Scenario::parse("s.yaml", &text, &[]).unwrap();
        scenario.checks.iter().map(|check| check.name()).collect::<Vec<_>>()
    };
    assert_eq!(checks("{client: store, rate: 9/s, model: set}", "set"), ["set", "lost-writes"]);
    assert_eq!(checks("{client: store, rate: 9/s, model: set}", "lost-writes"), ["lost-writes"]);
    assert_eq!(checks("{client: store, rate: 9/s, model: bank}", ""), ["bank"]);
    assert_eq!(checks("{client: nats, rate: 9/s, model: messages}", ""), ["delivery"]);
    assert_eq!(
        checks("{client: http, rate: 9/s, model: requests}", "forced-logins"),
        ["forced-logins"]
    );
}
