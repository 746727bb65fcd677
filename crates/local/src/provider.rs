//! Creates the target of local processes from a scenario.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use crate::error::Error;
use crate::supported_faults::cannot_intercept;
use crate::{Group, Local, Options};
use firedrill_core::condition::Condition;
use firedrill_platform::provider::{
    Inspection, Platform, Prepared, Provider, Request, RunPaths, undefined_port,
};
use firedrill_platform::{Refused, Target, TargetError};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::{self as scenario, EnvValue, TargetKind, Template};

/// The arguments of a node of the embedded store.
const STORE: &str = "store --name {name} --listen-client {listen.client} --listen-peer \
                     {listen.peer} --member {peers} --data {data}";

/// Provides the target `local`.
#[derive(Debug, Clone, Copy)]
pub struct LocalProvider;

impl Provider for LocalProvider {
    fn kind(&self) -> TargetKind {
        TargetKind::Local
    }

    fn inspect(&self, request: &Request) -> Result<Inspection, Refused> {
        let scenario::Target::Local(spec) = &request.scenario.target.value else {
            return Err(TargetError::NotBuilt(request.scenario.target.kind()).into());
        };
        let platform = Arc::new(Machine(spec.clone()));
        let inventory = spec.inventory();
        let groups = spec.members();
        Ok(Inspection { inventory, groups, platform, notes: vec![], keeps_data: false })
    }
}

#[derive(Debug)]
struct Machine(scenario::Local);

impl Platform for Machine {
    fn cannot(&self, _node: &NodeId, condition: &Condition) -> Option<String> {
        let parts = self.0.parts();
        let ports: BTreeSet<_> = parts.iter().flat_map(|(_, part)| part.ports.iter()).collect();
        crate::cannot(condition).or_else(|| undefined_port(ports.into_iter(), condition)).or_else(
            || {
                condition
                    .calls
                    .dependencies()
                    .into_iter()
                    .find_map(|to| cannot_intercept(&self.0, to))
            },
        )
    }

    fn describe(&self) -> String {
        "this machine".into()
    }

    fn create(
        &self,
        prepared: &Prepared,
        paths: &RunPaths,
    ) -> Result<Arc<dyn Target>, TargetError> {
        // Only the prepared scenario has the values of the secrets.
        let spec = match &prepared.scenario.target.value {
            scenario::Target::Local(spec) => spec,
            _ => &self.0,
        };
        let parts = spec.parts().into_iter();
        let groups =
            parts.map(|(name, part)| group(name.unwrap_or_default(), &part, &paths.binary));
        Ok(Arc::new(Local::new(Options {
            run: paths.run.clone(),
            folder: paths.folder.clone(),
            data: paths.data.clone(),
            groups: groups.collect::<Result<_, _>>()?,
            binary: paths.binary.clone(),
            hosts: prepared.scenario.dependency_hosts(),
            calls: prepared
                .plan
                .watched
                .iter()
                .map(|(node, c)| (node.clone(), c.calls.without_rules()))
                .collect(),
            decryption: prepared.plan.run_decryption(),
            standbys: prepared.scenario.standbys(&prepared.plan.inventory),
            drives: prepared.scenario.drives(&prepared.plan),
        })?))
    }
}

fn group(name: &str, spec: &scenario::Local, binary: &Path) -> Result<Group, TargetError> {
    let env = spec.env.iter().map(|(name, value)| Ok((name.clone(), env_value(value)?)));
    Ok(Group {
        name: name.into(),
        nodes: spec.inventory().nodes().iter().map(|n| (n.id.clone(), n.zone.clone())).collect(),
        command: command(spec, binary)?,
        env: env.collect::<Result<_, TargetError>>()?,
        ports: spec.ports.value.clone(),
        peers: spec.peers.value.clone(),
        ready_port: spec.ready.port.value.clone(),
        ready_timeout: spec.ready.timeout.0,
        stop_timeout: spec.stop_timeout.0,
    })
}

fn env_value(value: &EnvValue) -> Result<Template, TargetError> {
    match value {
        EnvValue::Text(text) => Ok(text.value.clone()),
        EnvValue::Secret(secret) => {
            let unresolved = || Error::UnresolvedSecret(secret.to_string()).into();
            secret.reveal().map(Template::literal).ok_or_else(unresolved)
        }
    }
}

/// The command of a node: the user's, or the embedded store.
fn command(spec: &scenario::Local, binary: &Path) -> Result<Vec<Template>, TargetError> {
    if let Some(command) = &spec.command {
        return Ok(command.iter().map(|template| template.value.clone()).collect());
    }
    let mut argv = vec![Template::literal(binary.to_string_lossy())];
    for argument in STORE.split_whitespace() {
        argv.push(argument.parse().map_err(TargetError::platform)?);
    }
    for bug in spec.bugs.iter() {
        argv.extend(["--bug", bug.name()].map(Template::literal));
    }
    Ok(argv)
}
