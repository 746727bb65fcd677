//! Runs a drill through the library: commands in, events out.

use std::time::Duration;

use firedrill::report::Status;
use firedrill::runner::consent::Programs;
use firedrill::runner::record::Recorder;
use firedrill::runner::{self, Event, EventKind, Overrides, RunOptions};
use firedrill_record::history::Record;
use firedrill_record::history::run::{Stage, find_history};
use firedrill_testkit::{Home, SHORT, binary};

#[test]
fn record_is_rebuilt_from_the_events_of_a_commanded_drill() {
    let home = Home::new();
    let hooks =
        "setup: [{run: [echo, a]}]\nteardown: [{run: [echo, b]}]\nblast_radius: {nodes: 1}\n";
    let file = home.write("s.yaml", &format!("{SHORT}{hooks}"));
    let runner = firedrill::runner(binary());
    let prepared = runner.prepare(&file, &Overrides::default(), &Programs::allowed(false)).unwrap();
    let (controller, mut commands) = runner::channel();
    let (subscriber, mut events) = runner::subscribe(|_| true);
    let options = RunOptions::new(home.path("reports")).with_subscriber(subscriber);
    let inject = async |fault| {
        controller.inject(serde_json::from_str(fault).unwrap(), Duration::from_millis(500)).await
    };
    let control = async {
        let mut received = vec![];
        while let Some(event) = events.recv().await {
            let parsed: Event =
                serde_json::from_str(&serde_json::to_string(&event).unwrap()).unwrap();
            // Parsing may change the last digit of a float.
            let has_floats = matches!(event.kind, EventKind::Steady(_) | EventKind::Sample(_));
            received.push(if has_floats { event.clone() } else { parsed });
            if matches!(&event.kind, EventKind::Healed(fault) if fault.id == 0) {
                let too_many = inject(r#"{"kill": {"nodes": "majority"}}"#).await.unwrap_err();
                assert!(too_many.to_string().contains("limit 1 (`blast_radius`)"), "{too_many}");
                let unsupported =
                    inject(r#"{"cpu-stress": {"nodes": "one", "workers": 1}}"#).await.unwrap_err();
                assert!(
                    unsupported.to_string().contains("not possible on target local"),
                    "{unsupported}"
                );
                assert_eq!(inject(r#"{"pause": {"nodes": "n2"}}"#).await.unwrap(), 1);
            }
        }
        received
    };
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let (report, events) = runtime
        .block_on(async { tokio::join!(runner.run(&prepared, options, &mut commands), control) });
    assert_eq!(report.verdict, Status::Pass, "{report:#?}");

    let recorded = Record::read(&find_history(&home.run_folder()).unwrap()).unwrap();
    let pause = &recorded.faults[1];
    for change in [&pause.injected, &pause.healed].map(|change| change.as_ref().unwrap()) {
        assert!(change.unproven.is_none() && change.evidence[0].node.as_str() == "n2", "{pause:?}");
    }
    let stages: Vec<Stage> = recorded.stages.iter().map(|(_, stage)| *stage).collect();
    assert_eq!(
        stages,
        [
            Stage::Setup,
            Stage::Startup,
            Stage::Load,
            Stage::FinalReads,
            Stage::Restore,
            Stage::Teardown
        ]
    );
    let steps: Vec<_> = recorded
        .steps
        .iter()
        .map(|step| (step.command.as_str(), step.ended_at.is_some()))
        .collect();
    assert_eq!(steps, [("echo a", true), ("echo b", true)]);
    assert!(recorded.operations.len() > 50);

    let EventKind::Started(start) = &events[0].kind else { panic!("{:?}", events[0]) };
    let copy = tempfile::tempdir().unwrap();
    let mut recorder = Recorder::create(copy.path(), start).unwrap();
    events.into_iter().for_each(|event| recorder.write(event));
    assert_eq!(Record::read(&find_history(copy.path()).unwrap()).unwrap(), recorded);
}
