//! Tests of when each warning applies, and that the value it gives removes it.

use super::*;
use crate::{Target, TargetKind, plan};

const KILL: &str = "{at: 5s, for: 5s, inject: {kill: {nodes: one}}}";

fn messages_of(text: &str) -> Vec<String> {
    let mut scenario = Scenario::parse("s.yaml", text, &[]).unwrap();
    scenario.retarget(TargetKind::Local).unwrap();
    let Target::Local(local) = &scenario.target.value else { panic!("not local") };
    let plan = plan::build(&scenario, &local.inventory(), 1, &|_, _| None).unwrap();
    warnings(&scenario, &plan).into_iter().map(|warning| warning.message).collect()
}

/// `rest`: further fields of the scenario.
fn messages(rate: &str, faults: &str, check: &str, rest: &str) -> String {
    let text = format!(
        "name: s\ntarget: {{local: {{zones: {{dc1: 3}}}}}}\n\
         workload: {{client: store, model: register, rate: {rate}}}\n\
         faults: [{faults}]\nchecks: [{{{check}}}]\n{rest}"
    );
    messages_of(&text).join("\n")
}

#[test]
fn fault_must_outlast_the_limit_of_recovery() {
    let of = |faults: &str, check| messages("50/s", faults, check, "");
    assert_eq!(
        of(KILL, "recovery: {within: 5s}"),
        "s.yaml:5: recovery cannot fail for a missing failover: `kill` at 5s ends after 5s, and the limit is 5s; set `for: 6s` or more, lower `within`, or count `from: heal`"
    );
    assert_eq!(of(&KILL.replace("for: 5s", "for: 6s"), "recovery: {within: 5s}"), "");
    assert_eq!(of(KILL, "recovery: {within: 5s, from: heal}"), "");
    assert_eq!(of(&KILL.replace("kill", "restart"), "recovery: {within: 5s}"), "");
    let two = format!("{KILL}, {{at: 20s, for: 9s, inject: {{pause: {{nodes: one}}}}}}");
    assert_eq!(of(&two, "recovery: {within: 5s, fault: pause}"), "");
    assert!(of(&two, "recovery: {within: 9s}").contains("`kill` at 5s (and 1 more)"));
    let series = "{every: 3s, until: 20s, for: 3s, inject: {pause: {nodes: n1}}}, \
                  {at: 30s, for: 9s, inject: {pause: {nodes: n1}}}";
    assert_eq!(of(series, "recovery: {within: 5s}"), "");
    assert!(
        of(&series.replacen("n1", "n2", 1), "recovery: {within: 5s}").contains("`pause` at 3s")
    );
}

#[test]
fn heal_counts_only_if_its_nodes_run() {
    let of = |length: &str, second: &str, check| {
        let cut = format!("{{at: 5s, for: {length}, inject: {{partition: {{isolate: leader}}}}}}");
        messages("50/s", &format!("{cut}, {{at: 9s, for: 25s, inject: {{{second}}}}}"), check, "")
    };
    let all = "recovery: {within: 24s}";
    let second = "recovery: {within: 24s, fault: 2}";
    for fault in ["kill: {nodes: leader}", "pause: {nodes: leader}"] {
        assert_eq!([of("6s", fault, all), of("6s", fault, second)], ["", ""]);
    }
    assert_eq!(
        of("6s", "kill: {nodes: n1}", second),
        "s.yaml:5: recovery has no verdict if the outage of `kill` at 9s lasts until `partition` at 5s is healed, 2s later; give that fault `for: 29s` or more, or count `from: heal`"
    );
    assert_eq!(of("29s", "kill: {nodes: n1}", all), "");
}

#[test]
fn latency_limit_must_not_exceed_the_timeout() {
    let message = messages("50/s", KILL, "latency: {p50: 10ms, max: 2s}", "");
    assert!(message.contains("`max: 2s`") && message.contains("such as 4s"), "{message}");
    assert_eq!(messages("50/s", KILL, "latency: {max: 1s}", ""), "");
}

#[test]
fn fault_must_meet_operations() {
    let fault = KILL.replace("for: 5s", "for: 500ms");
    let check = "availability: {at_least: 50%}";
    let message = messages("2/s", &fault, check, "");
    assert!(message.contains("1.0 operations") && message.contains("`rate: 4/s`"), "{message}");
    assert_eq!(messages("4/s", &fault, check, ""), "");
    let stages = "[{hold: 100/s, for: 4s}, {hold: 1/s, for: 9s}]";
    assert!(messages(stages, &fault, check, "").contains("0.5 operations"));
}

#[test]
fn recovery_needs_time_for_its_window() {
    let check = "recovery: {within: 3s, from: heal}";
    let two = |at: &str| format!("{KILL}, {}", KILL.replace("at: 5s", at));
    let message = messages("50/s", &two("at: 10500ms"), check, "");
    assert!(message.ends_with("start that fault 3s 500ms later"), "{message}");
    assert_eq!(messages("50/s", &two("at: 14s"), check, ""), "");
    assert_eq!(messages("50/s", &two("at: 10500ms"), check, "steady_state: {before: each}"), "");
    let message = messages("50/s", KILL, check, "duration: 10500ms");
    assert!(message.contains("until the end of the load"), "{message}");
}

#[test]
fn first_drill_of_the_documentation_has_no_warning() {
    let page = include_str!("../../../../docs/first-drill.md").replace("\r\n", "\n");
    let (_, rest) = page.split_once("extends: base.yaml\nfaults:").unwrap();
    let drill = rest.split_once("```").unwrap().0.replace("pg/", "");
    let head = "name: s\ntarget: {local: {}}\nworkload: {client: store, model: set, rate: 20/s}";
    assert_eq!(messages_of(&format!("{head}\nfaults:{drill}")), [""; 0]);
}

#[test]
fn reads_must_be_able_to_show_a_loss() {
    let of = |workload: &str| {
        let text = format!(
            "name: s\ntarget: {{local: {{zones: {{dc1: 3}}}}}}\n\
             workload: {{client: store, rate: 50/s, {workload}}}\nfaults: [{KILL}]\nchecks: [lost-writes]"
        );
        messages_of(&text).join("\n")
    };
    assert!(of("model: counter").contains("use the model `set`"));
    assert!(of("model: register, keys: 1").contains("set `keys: 10`"));
    assert_eq!([of("model: set, keys: 1"), of("model: register, keys: 10")], ["", ""]);
}

#[test]
fn clients_must_notice_silence_before_the_limit() {
    let of = |workload: &str, fault: &str, check: &str| {
        let text = format!(
            "name: s\ntarget: {{local: {{zones: {{dc1: 3}}}}}}\nworkload: {{client: store, rate: 50/s, {workload}}}\n\
             faults: [{{at: 5s, for: 20s, inject: {{{fault}}}}}]\nchecks: [{{{check}}}]"
        );
        messages_of(&text).concat()
    };
    let silent = "kill: {nodes: one, silent: true}";
    let recovery = "recovery: {within: 8s}";
    for fault in [silent, "pause: {nodes: one}", "datacenter-loss: {zone: dc1, how: cut}"] {
        assert!(
            of("model: set, timeout: 10s", fault, recovery).contains("`workload.timeout` to 2s")
        );
        assert_eq!(of("model: set, timeout: 2s", fault, recovery), "");
    }
    assert_eq!(of("model: set, timeout: 10s", "kill: {nodes: one}", recovery), "");
    let reconnect = "reconnect: {within: 8s}";
    assert!(of("model: messages", silent, reconnect).contains("heartbeat` to 2s"));
    assert_eq!(of("model: messages, reconnect: {heartbeat: 2s}", silent, reconnect), "");
}
