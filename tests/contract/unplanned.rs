//! Every target injects, proves and heals faults for which the plan has not prepared it.

use std::time::Duration;

use firedrill::report::Status;
use firedrill::runner::consent::Programs;
use firedrill::runner::{self, EventKind, Overrides, RunOptions};
use firedrill_testkit::{Home, binary};
use serde_json::json;

/// Runs `s.yaml`, which has no faults, and partitions, pauses and kills a node by commands. `observe` lists the
/// node's packet filter without firedrill's help.
pub fn assert_unplanned_faults(
    home: &Home,
    node: &str,
    overrides: &Overrides,
    observe: impl Fn() -> String,
) {
    let runner = firedrill::runner(binary());
    let prepared =
        runner.prepare(&home.path("s.yaml"), overrides, &Programs::allowed(false)).unwrap();
    let (controller, mut commands) = runner::channel();
    let (subscriber, mut events) = runner::subscribe(|kind| !kind.is_measurement());
    let options = RunOptions::new(home.path("reports")).with_subscriber(subscriber);
    let faults = [
        json!({"partition": {"isolate": node}}),
        json!({"pause": {"nodes": node}}),
        json!({"kill": {"nodes": node}}),
    ];
    let mut faults = faults.into_iter().map(|fault| serde_json::from_value(fault).unwrap());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let drill = runtime.spawn(async move { runner.run(&prepared, options, &mut commands).await });
    let mut drops = vec![];
    while let Some(event) = events.blocking_recv() {
        if matches!(&event.kind, EventKind::Injected { fault, .. } | EventKind::Healed(fault) if fault.id == 0)
        {
            drops.push(observe().contains("drop"));
        }
        if matches!(event.kind, EventKind::LoadStarted(_) | EventKind::Healed(_))
            && let Some(fault) = faults.next()
        {
            runtime.block_on(controller.inject(fault, Duration::from_secs(3))).unwrap();
        }
    }
    let report = runtime.block_on(drill).unwrap();
    assert_eq!((report.verdict, report.faults.len()), (Status::Pass, 3), "{report:#?}");
    assert_eq!(drops, [true, false], "during the partition, and after its heal");
}
