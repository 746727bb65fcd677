//! A scenario as the simulator knows it, and its YAML text.

use super::Millis;

#[derive(Debug, Clone)]
pub struct Scenario {
    pub seed: u64,
    pub nodes: usize,
    /// Operations per second.
    pub rate: f64,
    pub timeout: Millis,
    pub workers: Option<u32>,
    pub recover: Millis,
    pub faults: Vec<Fault>,
    pub checks: Vec<Check>,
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
    Recovery { within: Millis, from_heal: bool },
    Availability { percent: f64 },
    Latency { percentile: u32, limit: Millis },
    LostWrites { max: u32 },
    Set,
    Linearizable,
    Convergence,
    Redundancy { within: Millis },
}

impl Scenario {
    pub fn yaml(&self) -> String {
        let Scenario { seed, nodes, rate, timeout, recover, .. } = self;
        let workers = self.workers.map(|count| format!(", workers: {count}")).unwrap_or_default();
        let mut lines = vec![
            "name: simulated".to_string(),
            format!("seed: {seed}"),
            format!("target: {{local: {{zones: {{dc1: {nodes}}}}}}}"),
            format!(
                "workload: {{client: store, model: set, rate: {rate}/s, timeout: {timeout}ms{workers}}}"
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
            Check::LostWrites { .. } => "lost-writes",
            Check::Set => "set",
            Check::Linearizable => "linearizable",
            Check::Convergence => "convergence",
            Check::Redundancy { .. } => "redundancy",
        }
    }

    fn yaml(&self) -> String {
        match self {
            Check::Recovery { within, from_heal } => {
                let from = if *from_heal { "heal" } else { "injection" };
                format!("recovery: {{within: {within}ms, from: {from}}}")
            }
            Check::Availability { percent } => format!("availability: {{at_least: {percent}%}}"),
            Check::Latency { percentile: 100, limit } => format!("latency: {{max: {limit}ms}}"),
            Check::Latency { percentile, limit } => {
                format!("latency: {{p{percentile}: {limit}ms}}")
            }
            Check::LostWrites { max } => format!("lost-writes: {{max: {max}}}"),
            Check::Redundancy { within } => format!("redundancy: {{within: {within}ms}}"),
            Check::Set | Check::Linearizable | Check::Convergence => self.name().into(),
        }
    }

    /// Whether it judges the service, as opposed to the data or the members.
    pub fn judges_service(&self) -> bool {
        matches!(self, Check::Recovery { .. } | Check::Availability { .. } | Check::Latency { .. })
    }

    /// Returns the same check with a stricter limit, if it has a limit.
    pub fn stricter(self) -> Check {
        let reduce = |limit: Millis| (limit * 0.6).ceil();
        match self {
            Check::Recovery { within, from_heal } => {
                Check::Recovery { within: reduce(within), from_heal }
            }
            Check::Availability { percent } => {
                Check::Availability { percent: (percent / 2.0 + 50.0).ceil() }
            }
            Check::Latency { percentile, limit } => {
                Check::Latency { percentile, limit: reduce(limit) }
            }
            Check::LostWrites { max } => Check::LostWrites { max: max / 2 },
            Check::Redundancy { within } => Check::Redundancy { within: reduce(within) },
            Check::Set | Check::Linearizable | Check::Convergence => self,
        }
    }
}
