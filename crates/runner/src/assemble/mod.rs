//! Converts a scenario into the options of a drill. Only this module knows both.

mod access;
mod alerts;
mod geography;
mod groups;
#[cfg(feature = "http")]
mod http;
mod messages;
#[cfg(feature = "mysql")]
mod mysql;
mod node_probe;
pub(crate) mod preflight;
mod probes;
mod tls_probe;
mod traffic;

pub(crate) use access::access;
pub(crate) use probes::single as single_probe;

use std::sync::Arc;
use std::time::Duration;

use crate::drill::guard::Guard;
use crate::drill::live_checker::LiveChecker;
use crate::drill::{self, MakeDriver, SteadyState};
use crate::error::Error;
use firedrill_consistency::streaming::Streaming;
use firedrill_core::address_book::AddressBook;
use firedrill_core::shared_copy::SharedCopy;
use firedrill_http::tls::Tls;
use firedrill_judge::not_tested::NotTestedCode;
use firedrill_judge::{RunCheck, Scope, Spec, spec};
use firedrill_platform::provider::Prepared;
use firedrill_platform::provider::RunPaths;
use firedrill_record::history::protection::Place;
use firedrill_record::history::{Call, Header, Outcome, Process, Time, WorkloadFacts};
use firedrill_scenario::{self as scenario, ClientSpec, Scenario};
use firedrill_workload::client::access::WithAccess;
#[cfg(feature = "etcd")]
use firedrill_workload::client::etcd;
#[cfg(feature = "http")]
use firedrill_workload::client::http::Http;
#[cfg(feature = "mqtt")]
use firedrill_workload::client::mqtt::Mqtt;
#[cfg(feature = "nats")]
use firedrill_workload::client::nats::Nats;
use firedrill_workload::client::none::NoClients;
#[cfg(feature = "postgres")]
use firedrill_workload::client::postgres;
#[cfg(feature = "redis")]
use firedrill_workload::client::redis;
use firedrill_workload::client::{ClientError, Driver, exec, store};
use firedrill_workload::generate::{Application, Mix};
use firedrill_workload::{Model, engine};

/// Pause before the final reads, in which the healed system settles.
const SETTLE: Duration = Duration::from_secs(2);
/// The default of `lost-writes.wait` for applications. BullMQ, for example, may need two of its leases of 30 s.
const LATE_WRITES: Duration = Duration::from_secs(90);

/// Returns the factory for the workload's clients, to call when the nodes' addresses are known.
pub fn driver(prepared: &Prepared, run: &str) -> MakeDriver {
    scenario_driver(&prepared.scenario, crate::traffic::renewal(prepared), run)
}

/// Like [`driver`]. `renewal`: after how many requests the client `http` opens a new connection.
pub fn scenario_driver(
    scenario: &Scenario,
    renewal: Option<std::num::NonZeroU64>,
    run: &str,
) -> MakeDriver {
    let Some(workload) = scenario.workload.clone() else {
        return Box::new(|_| Ok(Arc::new(NoClients)));
    };
    let has_labels = [Place::Data, Place::Backups].iter().any(|place| scenario.erases_in(*place))
        || scenario.call_checks().any(|(_, check)| check.guarantee.is_some());
    let is_marked = has_labels
        || scenario.has_disaster()
        || scenario.has_disk_faults()
        || scenario.has_check("no-plaintext");
    let name =
        if is_marked { format!("{run}-{}", drill::protection::mark(run)) } else { run.into() };
    let model = workload.model;
    let timeout = workload.timeout().0;
    let run = run.to_string();
    let inner = workload_driver(scenario, workload, renewal, &name, has_labels);
    match model {
        Model::Access => {
            Box::new(move |book| Ok(Arc::new(WithAccess::new(inner(book)?, book, &run, timeout))))
        }
        _ => inner,
    }
}

#[cfg_attr(not(feature = "http"), expect(unused_variables))]
fn workload_driver(
    scenario: &Scenario,
    workload: scenario::Workload,
    renewal: Option<std::num::NonZeroU64>,
    run: &str,
    has_labels: bool,
) -> MakeDriver {
    let model = workload.model;
    let keys = workload.keys.value;
    let timeout = workload.timeout().0;
    #[cfg(feature = "http")]
    if let Some(client) = workload.http().cloned() {
        let groups = http::groups(scenario);
        let has_traces = scenario.traces.is_some();
        let spares_existing_data = scenario.spares_existing_data();
        let may_have_existing_data = scenario.request_for_existing_data().is_some();
        return Box::new(move |book| {
            let (options, mut api) = http::options(&client, &workload, &groups)?;
            api.has_labels = has_labels;
            api.has_traces = has_traces;
            if let Some(operations) = &mut api.operations {
                operations.spares_existing_data = spares_existing_data;
                operations.may_have_existing_data = may_have_existing_data;
            }
            Ok(Arc::new(Http::with_api(book, options, api)?.with_renewal(renewal)))
        });
    }
    let resends = workload.resends();
    let users = messages::users(&workload);
    let run = run.into();
    make_driver(
        workload.client.value,
        DriverOptions { model, keys, timeout, resends, users, has_labels, run },
    )
}

#[cfg(feature = "postgres")]
fn postgres_login(client: scenario::PostgresClient) -> postgres::Login {
    let sslmode = client.mode();
    let scenario::PostgresClient { user, password, database, sslmode: _, tls } = client;
    let password = password.map(|password| password.value);
    let tls = tls.map(tls_config);
    postgres::Login { user, password, database, sslmode, tls: tls.unwrap_or_default() }
}

/// The options that all drivers have.
#[derive(Clone)]
struct DriverOptions {
    model: Model,
    keys: u32,
    timeout: Duration,
    /// Whether writes are sent again.
    #[cfg_attr(not(feature = "nats"), expect(dead_code))]
    resends: bool,
    users: Option<firedrill_workload::client::Users>,
    /// Whether the elements of sets are stored as texts.
    #[cfg_attr(
        not(any(feature = "etcd", feature = "mysql", feature = "postgres", feature = "redis")),
        expect(dead_code)
    )]
    has_labels: bool,
    /// The name that separates its data from that of other runs and clients.
    run: String,
}

/// Returns the factory for a client of a database, of the workload or of a group.
fn make_driver(client: ClientSpec, options: DriverOptions) -> MakeDriver {
    let salt = rand::random(); // distinguishes the writes of different runs
    Box::new(move |book: &AddressBook| {
        let DriverOptions { model, keys, timeout, users, run, .. } = options.clone();
        let driver: Arc<dyn Driver> = match client.clone() {
            ClientSpec::Store => {
                let opening = (model == Model::Bank).then_some((keys, Model::OPENING_BALANCE));
                let store = store::StoreDriver::new(book, timeout, salt, opening);
                Arc::new(store.with_channels(model == Model::Messages))
            }
            #[cfg(feature = "mqtt")]
            ClientSpec::Mqtt(client) => Arc::new(Mqtt::new(book, messages::mqtt(client), timeout)?),
            #[cfg(feature = "nats")]
            ClientSpec::Nats(client) => {
                Arc::new(Nats::new(book, messages::nats(*client, options.resends), keys, timeout)?)
            }
            #[cfg(feature = "etcd")]
            ClientSpec::Etcd(client) => {
                let etcd = etcd::Etcd::new(book, model, keys, timeout, &run)?
                    .with_labels(options.has_labels);
                let scenario::EtcdClient { username, password, tls } = client;
                let login = username.zip(password.map(|password| password.value));
                Arc::new(etcd.with_access(login, tls.map(tls_config).as_ref())?)
            }
            #[cfg(feature = "redis")]
            ClientSpec::Redis(client) => {
                let scenario::RedisClient { master, username, password, sentinel, tls } = client;
                let password = password.map(|password| password.value);
                let login = redis::Login { username, password };
                let sentinel = sentinel.map(|login| {
                    let scenario::SentinelLogin { username, password } = login;
                    redis::Login { username, password: Some(password.value) }
                });
                let sentinel = sentinel.unwrap_or_default();
                let tls = tls.map(tls_config);
                let access = redis::Options { master, login, sentinel, tls };
                Arc::new(
                    redis::Redis::new(book, access, timeout, &run)?.with_labels(options.has_labels),
                )
            }
            #[cfg(feature = "mysql")]
            ClientSpec::Mysql(client) => Arc::new(
                mysql::driver(client, book, model, keys, timeout, &run)?
                    .with_labels(options.has_labels),
            ),
            #[cfg(feature = "postgres")]
            ClientSpec::Postgres(client) => {
                let login = postgres_login(client);
                let postgres = postgres::Postgres::new(book, login, model, keys, timeout, &run)?;
                Arc::new(postgres.with_labels(options.has_labels))
            }
            ClientSpec::Exec(client) => {
                let env = client.env.into_iter().map(|(name, secret)| (name, secret.value));
                let options = exec::Options {
                    command: client.command.into(),
                    book: book.clone(),
                    model,
                    keys,
                    timeout,
                    run,
                };
                Arc::new(exec::Exec::new(options).with_env(env.collect()).with_users(users))
            }
            // Validation has already rejected this client, with its line in the scenario.
            absent => {
                let error = firedrill_workload::Error::NotBuilt;
                return Err(ClientError { client: absent.name(), error });
            }
        };
        Ok(driver)
    })
}

/// The TLS options of an HTTP client. `None`: it uses none.
fn tls(client: &scenario::HttpClient) -> Option<Tls> {
    let url = client.url.as_ref().and_then(|url| url.reveal());
    let is_https = url.is_some_and(|url| url.starts_with("https:") || url.starts_with("wss:"));
    client.tls.clone().or_else(|| is_https.then(Default::default)).map(tls_config)
}

/// What is wrong with the TLS options of a client, and with the files that they name.
pub(super) fn tls_error(client: &ClientSpec) -> Option<String> {
    let conflict = match client {
        ClientSpec::Postgres(postgres) => postgres.validate().err(),
        ClientSpec::Mysql(mysql) => mysql.validate().err(),
        _ => None,
    };
    let conflict = conflict.or_else(|| client.tls()?.validate().err());
    let tls = client.http().map_or_else(|| client.tls().cloned().map(tls_config), tls);
    conflict.map(|error| error.to_string()).or_else(|| Some(tls?.config().err()?.to_string()))
}

fn tls_config(options: scenario::TlsOptions) -> Tls {
    let scenario::TlsOptions { ca, cert, key, server_name } = options;
    Tls { ca, identity: cert.zip(key), server_name }
}

/// Creates the options of a drill.
pub fn options(prepared: &Prepared, paths: &RunPaths) -> Result<drill::Options, Error> {
    options_with(prepared, paths, AddressBook::default())
}

/// The same for nodes whose addresses are in this book.
pub(crate) fn options_with(
    prepared: &Prepared,
    paths: &RunPaths,
    book: AddressBook,
) -> Result<drill::Options, Error> {
    let Prepared { scenario, plan, .. } = prepared;
    let workload = scenario.workload.as_ref();
    let header = header(prepared, paths);
    let shared = Arc::new(prepared.clone());
    let all_groups = groups::options(prepared, &paths.run);
    let probes = probes::create(prepared, paths, &book, &all_groups)?;
    let is_initialized = prepared.copy.as_ref().is_some_and(SharedCopy::is_started);
    Ok(drill::Options {
        book,
        protection: Some(drill::protection::Options {
            prepared: shared.clone(),
            paths: paths.clone(),
            driver,
            preflight: |prepared, binary| Box::pin(preflight::ask(prepared, binary)),
        }),
        record: drill::RecordOptions {
            folder: paths.folder.clone(),
            header,
            notes: crate::traffic::notes(prepared),
            requests: workload.map(|workload| workload.request_names()).unwrap_or_default(),
            tolerated_stall: None,
            exchanges: Default::default(),
        },
        plan: plan.clone(),
        admission: Some(shared),
        hooks: drill::hooks::Options {
            setup: scenario.setup.clone(),
            initialize: if is_initialized { vec![] } else { scenario.initialize.clone() },
            invariants: scenario.invariants.clone(),
            teardown: scenario.teardown.clone(),
        },
        groups: drill::groups::Options {
            all: all_groups,
            of_workload: workload.and_then(|workload| Some(workload.group.clone()?.value)),
            redundancy: groups::redundancy(scenario, None),
            regions: geography::regions(scenario, &plan.inventory),
            folders: prepared.folder_copies(paths),
        },
        load: load_options(prepared),
        readiness: readiness_options(scenario),
        probes: drill::probing::Options {
            all: probes,
            tls: scenario
                .probes
                .iter()
                .filter(|p| p.tls.is_some())
                .map(|p| p.name.to_string())
                .collect(),
            receivers: alerts::receivers(scenario),
            awaited: probes::awaited(scenario),
        },
        scaling: groups::scaling(scenario),
        traffic: drill::traffic::Options {
            awaited: groups::redundancy_by_load(scenario),
            ..traffic::options(prepared)
        },
        final_reads: final_reads_options(prepared),
    })
}

/// The header of the record, still without the time of its start.
fn header(prepared: &Prepared, paths: &RunPaths) -> Header {
    let Prepared { scenario, plan, .. } = prepared;
    let workload = scenario.workload.as_ref();
    Header {
        run: paths.run.clone(),
        scenario: scenario.name.clone(),
        file: prepared.file.clone(),
        config: prepared.config(),
        labels: crate::operator::labels(scenario),
        seed: plan.seed,
        plan_digest: plan.digest(),
        target: plan.target.clone(),
        version: env!("CARGO_PKG_VERSION").into(),
        began: String::new(),
        inventory: plan.inventory.clone(),
        workload: workload.map_or_else(WorkloadFacts::none, |workload| WorkloadFacts {
            client: workload.client.name().into(),
            model: workload.model.to_string(),
            workers: workload.workers(highest_surge(scenario).unwrap_or(1.0)),
            rate: workload.rate.first(),
            keys: workload.keys.value,
            timeout: workload.timeout(),
        }),
    }
}

/// The highest factor by which a fault `surge` multiplies the rate. `None`: there is no such fault.
fn highest_surge(scenario: &Scenario) -> Option<f64> {
    scenario.surge_factors().map(|(_, factor)| factor).reduce(f64::max)
}

fn load_options(prepared: &Prepared) -> drill::load::Options {
    let Prepared { scenario, plan, .. } = prepared;
    let workload = scenario.workload.as_ref();
    let surge = highest_surge(scenario);
    let fail_fast = scenario.fail_fast.is_some_and(|fast| fast.value);
    drill::load::Options {
        workload: workload.map(|workload| engine::Options {
            model: workload.model,
            mix: mix(workload),
            keys: workload.keys.value,
            seed: plan.seed,
            rate: workload.rate.first(),
            workers: workload.workers(surge.unwrap_or(1.0)),
            regular_workers: workload.regular_workers(plan.inventory.nodes().len()),
            timeout: workload.timeout().0,
            from: Default::default(),
            until: Default::default(),
        }),
        pace: workload.and_then(|workload| pace(workload, surge.is_some())),
        generators: None,
        names: geography::uncached_names(scenario),
        messaging: messages::options(scenario, plan.seed),
        live_checker: fail_fast.then(|| Box::<StreamingChecker>::default() as Box<dyn LiveChecker>),
    }
}

fn readiness_options(scenario: &Scenario) -> drill::readiness::Options {
    let steady = &scenario.steady_state;
    let guard = |spec: &scenario::GuardSpec| {
        let availability = spec.abort_when.availability?;
        Some(Guard { availability, window: spec.abort_when.length.0 })
    };
    drill::readiness::Options {
        steady: SteadyState {
            window: steady.window.0,
            success: steady.success.value,
            rate: steady.rate.value,
            wait: steady.wait.0,
            before_each: steady.before == scenario::Before::Each,
        },
        guards: scenario.guards.iter().filter_map(guard).collect(),
        probe_guards: probes::guards(scenario),
        steady_probes: probes::steady(scenario),
        recovery: recovery(scenario),
        is_recovery_default: !scenario.has_check("recovery"),
    }
}

fn final_reads_options(prepared: &Prepared) -> drill::final_reads::Options {
    let Prepared { scenario, .. } = prepared;
    let workload = scenario.workload.as_ref();
    // The final reads must begin after the time limit of the last removal or revocation.
    let has_reads = workload.is_some_and(|load| load.model != Model::Requests)
        || !scenario.invariants.is_empty();
    let settle = scenario
        .checks
        .iter()
        .filter_map(|check| check.deadline())
        .map(|within| within.0 + SETTLE / 10)
        .fold(if has_reads { SETTLE } else { Duration::ZERO }, Duration::max);
    drill::final_reads::Options {
        settle: workload.map_or(SETTLE, |workload| settle.max(workload.visible_within().0)),
        visible_within: workload.map(|one| one.visible_within().0).unwrap_or_default(),
        late_writes: late_writes(scenario),
        of_load: checks_of_load(scenario),
        entries: geography::entries(scenario),
        cleanup: needs_cleanup(prepared).then(|| checks(scenario)),
        judgement: Default::default(),
    }
}

/// Whether the clients' data would outlive the drill, although the scenario does not ask to `keep` it.
fn needs_cleanup(prepared: &Prepared) -> bool {
    let keeps_data = prepared.keeps_data || prepared.copy.is_some();
    let Some(workload) = &prepared.scenario.workload else { return keeps_data };
    !workload.keep && (keeps_data || has_outside_data(workload))
}

/// Whether the data may outlive any target: that behind a URL, or in a stream that the run did not create.
fn has_outside_data(workload: &scenario::Workload) -> bool {
    match &workload.client.value {
        ClientSpec::Nats(nats) => nats.jetstream.as_ref().is_some_and(|js| js.stream.is_some()),
        client => client.http().is_some(),
    }
}

fn pace(workload: &scenario::Workload, has_surge: bool) -> Option<drill::pace::Options> {
    let retries = workload.retries.map(|r| engine::Retries {
        max: r.max,
        backoff: r.backoff.0,
        resend: r.resend,
    });
    let is_paced = has_surge || retries.is_some() || !workload.rate.length().is_zero();
    is_paced.then(|| drill::pace::Options {
        corners: workload.rate.corners().collect(),
        retries: retries.unwrap_or_default(),
    })
}

fn mix(workload: &scenario::Workload) -> Mix {
    let mut mix = Mix { backlog: workload.backlog(), ..Mix::for_model(workload.model) };
    if let Some(client) = workload.http() {
        let takes_amount = client.sends_amount();
        let takes_offset = client.reads_from_offset();
        mix.application =
            Some(Application { takes_amount, takes_offset, reads_by_id: client.reads_by_id() });
        if !client.operations.contains_key("cas") {
            mix.cas = firedrill_text::quantity::Ratio::new(0.0);
        }
    }
    mix
}

/// Checks operations during the drill.
#[derive(Debug, Default)]
struct StreamingChecker(Streaming);

impl LiveChecker for StreamingChecker {
    fn invoked(&mut self, id: u64, process: Process, at: Time, call: &Call) {
        self.0.invoked(id, process, at, call);
    }
    fn returned(&mut self, id: u64, at: Time, outcome: &Outcome) -> Option<String> {
        self.0.returned(id, at, outcome).map(|found| found.words)
    }
}

/// How long the final reads wait for missing writes, and the checks that decide whether they are missing. A later write
/// to a register hides an earlier one, so nothing can arrive there late.
fn late_writes(scenario: &Scenario) -> Option<(Duration, Vec<RunCheck>)> {
    let workload =
        scenario.workload.as_ref().filter(|workload| workload.model != Model::Register)?;
    let may_have_queue =
        workload.http().is_some() || matches!(workload.client.value, ClientSpec::Exec(_));
    let default = if may_have_queue { LATE_WRITES } else { Duration::ZERO };
    let mut all = checks(scenario);
    // `data-loss` takes the losses of disasters away from `lost-writes`.
    all.retain(|check| matches!(check.spec, Spec::LostWrites(_) | Spec::DataLoss(_)));
    // The wait ends when they pass, for which a default also needs its evidence.
    all.iter_mut().for_each(|check| check.is_default = false);
    let waits = all.iter().filter_map(|check| match &check.spec {
        Spec::LostWrites(rule) => Some(rule.wait.map_or(default, |wait| wait.0)),
        _ => None,
    });
    let wait = waits.max();
    wait.filter(|wait| !wait.is_zero()).map(|wait| (wait, all))
}

/// The checks whose failure shortens that wait. There are none if a late write would also fail another check of data.
fn checks_of_load(scenario: &Scenario) -> Vec<RunCheck> {
    let mut all = RunCheck::written(&checks(scenario)).to_vec();
    let counts_losses =
        ["data-loss", "convergence", "delivery", "set", "log", "queue", "counter", "list-append"];
    let may_shorten = all.iter().all(|check| !counts_losses.contains(&check.spec.name()));
    all.retain(|check| {
        may_shorten && ["recovery", "availability", "latency", "probe"].contains(&check.spec.name())
    });
    all
}

/// The `recovery` checks that may extend the load. An explicit `duration` is not extended.
fn recovery(scenario: &Scenario) -> Vec<spec::Recovery> {
    if scenario.duration.is_some() {
        return vec![];
    }
    let recovery = scenario.all_checks().filter_map(|check| match check {
        Spec::Recovery(spec) => Some(spec.clone()),
        _ => None,
    });
    recovery.collect()
}

/// The scenario's checks, each with its line, and then its defaults.
pub fn checks(scenario: &Scenario) -> Vec<RunCheck> {
    let written = scenario.checks.iter().map(|written| RunCheck {
        line: written.place.file_line(),
        ..complete_check(scenario, &written.value)
    });
    let defaults = scenario.default_checks.iter();
    let defaults =
        defaults.map(|spec| RunCheck { is_default: true, ..complete_check(scenario, spec) });
    written.chain(defaults).collect()
}

/// Gives a check the settings that it needs from other parts of the scenario.
fn complete_check(scenario: &Scenario, spec: &Spec) -> RunCheck {
    let mut check = RunCheck::from(spec.clone());
    check.accepts_gentle_kill = scenario.accept.contains(&NotTestedCode::GentleKill);
    match &mut check.spec {
        Spec::DataLoss(loss) => {
            loss.backup_interval = scenario.backup.as_ref().and_then(|backup| backup.every);
        }
        Spec::LostWrites(_)
        | Spec::Set
        | Spec::Log
        | Spec::Counter
        | Spec::Queue(_)
        | Spec::Linearizable => {
            if let Some(workload) = &scenario.workload
                && workload.http().is_some()
            {
                check.scope = Scope::VisibleWithin(workload.visible_within().0);
            }
        }
        _ => {}
    }
    check
}

/// Whether this build of firedrill contains the client.
pub(super) fn is_built(client: &ClientSpec) -> bool {
    match client {
        ClientSpec::Store | ClientSpec::Exec(_) => true,
        ClientSpec::Etcd(_) => cfg!(feature = "etcd"),
        ClientSpec::Redis(_) => cfg!(feature = "redis"),
        ClientSpec::Postgres(_) => cfg!(feature = "postgres"),
        ClientSpec::Mysql(_) => cfg!(feature = "mysql"),
        ClientSpec::Http(_) => cfg!(feature = "http"),
        ClientSpec::Websocket(_) => cfg!(feature = "websocket"),
        ClientSpec::Mqtt(_) => cfg!(feature = "mqtt"),
        ClientSpec::Nats(_) => cfg!(feature = "nats"),
    }
}
