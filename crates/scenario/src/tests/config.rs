//! Tests of the configuration file: how it joins a scenario.

use std::path::Path;

use super::*;

const SCENARIO: &str = "name: x
target: {local: {}}
probes: [{name: page, tcp: {address: 'own:1'}}]
notify: [{slack: {url: 'http://own'}}]
";

fn parse(config: &str, set: &[(&str, &str)]) -> Result<Scenario, String> {
    let config = ConfigFile { name: "shared/all.yaml".into(), text: config.into() };
    let set: Vec<_> =
        set.iter().map(|(path, value)| (path.to_string(), value.to_string())).collect();
    let parsed = Scenario::configured("drill.yaml", SCENARIO, Some(&config), &set);
    parsed.map_err(|found| found.iter().map(Diagnostic::render).collect::<Vec<_>>().join("\n"))
}

#[test]
fn entries_follow_those_of_the_scenario() {
    let config =
        "probes: [{name: page, tcp: {address: 'other:1'}}, {name: smtp, tcp: {address: 'mail:25'}}]
notify: [{slack: {url: 'http://shared'}}, {grafana: {url: 'http://grafana', tls: {ca: ca.pem}}}]
";
    let scenario = parse(config, &[]).unwrap();
    let address = |at: usize| scenario.probes[at].tcp.as_ref().unwrap().address.clone();
    assert_eq!(
        (scenario.probes.len(), address(0), address(1)),
        (2, "own:1".into(), "mail:25".into())
    );
    let names: Vec<&str> = scenario.notify.iter().map(|receiver| receiver.name()).collect();
    assert_eq!(names, ["slack", "slack", "grafana"]);
    let (_, tls) = scenario.notify[2].access();
    assert_eq!(tls.unwrap().ca.as_deref(), Some(Path::new("shared/ca.pem")));
    let place = scenario.probes[1].place;
    assert_eq!(scenario.sources.config_folder(place), Some(Path::new("shared")));
    assert_eq!(scenario.sources.label(place), "shared/all.yaml:1");

    let scenario = parse(config, &[("probes.1.every", "9s"), ("notify", "[]")]).unwrap();
    assert_eq!(
        (scenario.probes[1].every.unwrap().to_string(), scenario.notify.len()),
        ("9s".into(), 0)
    );
    assert_eq!(scenario.sources.overrides().len(), 2);
}

#[test]
fn secrets_are_redacted_in_both_files() {
    let config = "notify: [{webhook: {url: 'http://x', auth: {token: Open5esame}}}]\n";
    let scenario = parse(config, &[("description", "Open5esame")]).unwrap();
    let copy = scenario.sources.config().unwrap().text;
    assert_eq!(copy, config.replace("Open5esame", "<redacted>"));
    assert_eq!(scenario.sources.overrides(), [("description".into(), "<redacted>".into())]);
}

#[test]
fn errors_of_both_files_are_reported_together() {
    let errors = parse("probes: [{name: smtp, tpc: {}}]\n", &[("duration", "long")]).unwrap_err();
    assert!(errors.contains("shared/all.yaml:1:23: unknown field `tpc`"), "{errors}");
    assert!(errors.contains("--set:1:10: "), "{errors}");
    assert!(parse("# nothing yet\r\n\r\n---\n", &[]).is_ok());
    assert!(parse("[]\n", &[]).unwrap_err().contains("shared/all.yaml:1:1: expected a mapping"));
}
