//! A scenario as the simulator knows it, and its YAML text.

use super::Millis;

#[derive(Debug, Clone)]
pub struct Scenario {
    pub seed: u64,
    pub nodes: usize,
    pub model: Model,
    /// Operations per second.
    pub rate: f64,
    pub timeout: Millis,
    pub workers: Option<u32>,
    pub recover: Millis,
    pub faults: Vec<Fault>,
    pub checks: Vec<Check>,
}

/// The number of keys of each workload.
pub const KEYS: u32 = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Model {
    Set,
    Register,
    Counter,
    Log,
    Queue,
    Bank,
    ListAppend,
}

impl Model {
    fn name(self) -> &'static str {
        match self {
            Model::Set => "set",
            Model::Register => "register",
            Model::Counter => "counter",
            Model::Log => "log",
            Model::Queue => "queue",
            Model::Bank => "bank",
            Model::ListAppend => "list-append",
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub struct Fault {
    pub kind: &'static str,
    pub nodes: &'static str,
    pub at: Millis,
    pub length: Millis,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Check {
    Recovery {
        within: Millis,
        from_heal: bool,
        /// The number of the only fault that it judges, from 1.
        fault: Option<u64>,
    },
    Availability {
        percent: f64,
    },
    Latency {
        percentile: u32,
        limit: Millis,
    },
    /// The same two with `when: faulted`.
    FaultedAvailability {
        percent: f64,
    },
    FaultedLatency {
        limit: Millis,
    },
    LostWrites {
        max: u32,
    },
    /// The check that has the name of this model.
    Model(Model),
    Linearizable,
    Sessions,
    NodeDeaths {
        max: u32,
    },
    Convergence,
    Redundancy {
        within: Millis,
    },
}

impl Scenario {
    pub fn yaml(&self) -> String {
        let Scenario { seed, nodes, rate, timeout, recover, .. } = self;
        let workers = self.workers.map(|count| format!(", workers: {count}")).unwrap_or_default();
        let model = format!("model: {}, keys: {KEYS}", self.model.name());
        let mut lines = vec![
            "name: simulated".to_string(),
            format!("seed: {seed}"),
            format!("target: {{local: {{zones: {{dc1: {nodes}}}}}}}"),
            format!(
                "workload: {{client: store, {model}, rate: {rate}/s, timeout: {timeout}ms{workers}}}"
            ),
            format!("recover: {recover}ms"),
            "faults:".into(),
        ];
        lines.extend(self.faults.iter().map(|fault| format!("  - {}", fault.yaml())));
        lines.push("checks:".into());
        lines.extend(self.checks.iter().map(|check| format!("  - {}", check.yaml())));
        lines.join("\n") + "\n"
    }
}

impl Fault {
    fn yaml(&self) -> String {
        let Fault { kind, nodes, at, length } = self;
        let field = if *kind == "partition" { "isolate" } else { "nodes" };
        format!("{{at: {at}ms, for: {length}ms, inject: {{{kind}: {{{field}: {nodes}}}}}}}")
    }
}

impl Check {
    pub fn name(&self) -> &'static str {
        match self {
            Check::Recovery { from_heal: false, .. } => "recovery",
            Check::Recovery { from_heal: true, .. } => "recovery from heal",
            Check::Availability { .. } => "availability",
            Check::Latency { .. } => "latency",
            Check::FaultedAvailability { .. } => "availability when faulted",
            Check::FaultedLatency { .. } => "latency when faulted",
            Check::LostWrites { .. } => "lost-writes",
            Check::Model(model) => model.name(),
            Check::Sessions => "sessions",
            Check::NodeDeaths { .. } => "node-deaths",
            Check::Linearizable => "linearizable",
            Check::Convergence => "convergence",
            Check::Redundancy { .. } => "redundancy",
        }
    }

    fn yaml(&self) -> String {
        match self {
            Check::Recovery { within, from_heal, fault } => {
                let from = if *from_heal { "heal" } else { "injection" };
                let fault = fault.map(|number| format!(", fault: {number}")).unwrap_or_default();
                format!("recovery: {{within: {within}ms, from: {from}{fault}}}")
            }
            Check::Availability { percent } => format!("availability: {{at_least: {percent}%}}"),
            Check::Latency { percentile: 100, limit } => format!("latency: {{max: {limit}ms}}"),
            Check::Latency { percentile, limit } => {
                format!("latency: {{p{percentile}: {limit}ms}}")
            }
            Check::FaultedAvailability { percent } => {
                format!("availability: {{at_least: {percent}%, when: faulted}}")
            }
            Check::FaultedLatency { limit } => {
                format!("latency: {{p90: {limit}ms, when: faulted}}")
            }
            Check::LostWrites { max } => format!("lost-writes: {{max: {max}}}"),
            Check::Redundancy { within } => format!("redundancy: {{within: {within}ms}}"),
            Check::Sessions => "sessions: {guarantees: [causal]}".into(),
            Check::NodeDeaths { max } => format!("node-deaths: {{max: {max}}}"),
            Check::Model(_) | Check::Linearizable | Check::Convergence => self.name().into(),
        }
    }

    /// Whether it judges the service, as opposed to the data or the members.
    pub fn judges_service(&self) -> bool {
        matches!(
            self,
            Check::Recovery { .. }
                | Check::Availability { .. }
                | Check::Latency { .. }
                | Check::FaultedAvailability { .. }
                | Check::FaultedLatency { .. }
        )
    }

    /// Returns the same check with a stricter limit, if it has a limit.
    pub fn stricter(self) -> Check {
        let reduce = |limit: Millis| (limit * 0.6).ceil();
        match self {
            Check::Recovery { within, from_heal, fault } => {
                Check::Recovery { within: reduce(within), from_heal, fault }
            }
            Check::Availability { percent } => {
                Check::Availability { percent: (percent / 2.0 + 50.0).ceil() }
            }
            Check::Latency { percentile, limit } => {
                Check::Latency { percentile, limit: reduce(limit) }
            }
            Check::FaultedAvailability { percent } => {
                Check::FaultedAvailability { percent: (percent / 2.0 + 50.0).ceil() }
            }
            Check::FaultedLatency { limit } => Check::FaultedLatency { limit: reduce(limit) },
            Check::LostWrites { max } => Check::LostWrites { max: max / 2 },
            Check::Redundancy { within } => Check::Redundancy { within: reduce(within) },
            Check::NodeDeaths { max } => Check::NodeDeaths { max: max / 2 },
            Check::Model(_) | Check::Linearizable | Check::Sessions | Check::Convergence => self,
        }
    }
}
