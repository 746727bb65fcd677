//! `firedrill new --from`: reads an existing system, and writes a scenario or a suite for it, or updates a suite.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::new::{is_folder, write_draft};
use super::new_update;
use crate::cli::args::NewArgs;
use crate::cli::exit::Exit;
use crate::cli::{CliError, UsageError};
use firedrill_starter::draft::{Component, Draft, Form, Origin};

pub fn new_from(args: &NewArgs) -> Result<Exit, CliError> {
    let api = super::new_api::workload(args)?;
    let (form, file) = if is_folder(&args.file) {
        (Form::Suite, args.file.join("base.yaml"))
    } else {
        (Form::Drill, args.file.clone())
    };
    // Before anything creates the folder.
    let existing = if args.update { Some(new_update::read(&args.file, &file)?) } else { None };
    let objects: Vec<_> = args.from.iter().filter_map(|source| object(source)).collect();
    let (origin, components) = match (objects.len(), &args.namespace) {
        (0, None) if args.agent_image.is_none() => from_compose(&args.from, &file, form)?,
        (count, namespace) if count == args.from.len() => {
            let named = objects.iter().map(|(namespace, ..)| namespace.clone());
            let first = named
                .into_iter()
                .collect::<Option<Vec<_>>>()
                .and_then(|all| all.into_iter().next());
            let namespace = namespace.clone().or(first).unwrap_or_else(|| "default".into());
            let components = from_cluster(namespace.clone(), &objects)?;
            (Origin::Cluster { namespace, agent_image: args.agent_image.clone() }, components)
        }
        _ => {
            let expected = "either Compose files, or objects such as deployment/NAME, \
                            NAMESPACE/service/NAME and clusters.postgresql.cnpg.io/NAME; only \
                            objects take --namespace and --agent-image";
            return Err(UsageError::Expected(expected).into());
        }
    };
    if let Some(suite) = existing {
        return new_update::update(&suite, &file, &origin, &components);
    }
    if form == Form::Suite && file.exists() {
        return Err(UsageError::SuiteExists(file).into());
    }
    let draft = Draft::new(&file, form, &origin, &components, api.as_ref());
    let mut draft = draft.map_err(CliError::invalid)?;
    draft.advice.extend(api.into_iter().flat_map(|api| api.advice));
    write_draft(&file, &draft)
}

/// An object of a cluster: its namespace if it is named, its kind, and its name.
type Object = (Option<String>, String, String);

/// Parses `deployment/web` as kubectl does, also after a namespace and a slash. An existing file has priority.
fn object(source: &Path) -> Option<Object> {
    let extensions = ["yaml", "yml", "json"];
    let has_extension = source.extension().is_some_and(|own| extensions.iter().any(|e| own == *e));
    if source.is_file() || has_extension {
        return None;
    }
    let parts: Vec<_> = source.to_str()?.split('/').collect();
    if parts.iter().any(|part| ["", ".", ".."].contains(part)) {
        return None;
    }
    match parts[..] {
        [kind, name] => Some((None, kind.into(), name.into())),
        [namespace, kind, name] => Some((Some(namespace.into()), kind.into(), name.into())),
        _ => None,
    }
}

/// Reads the components of Compose files. The origin names the files relative to the folder of `scenario`.
fn from_compose(
    files: &[PathBuf],
    scenario: &Path,
    form: Form,
) -> Result<(Origin, Vec<Component>), CliError> {
    let mut files = files.to_vec();
    // `docker compose up` merges this file, too.
    if let [file] = &files[..] {
        let overrides = ["override.yaml", "override.yml"].map(|end| file.with_extension(end));
        files.extend(overrides.into_iter().find(|file| file.is_file()));
    }
    #[cfg(not(feature = "docker"))]
    let components =
        Err(firedrill_platform::TargetError::NotBuilt(firedrill_scenario::TargetKind::Docker));
    #[cfg(feature = "docker")]
    let components = firedrill_docker::components(&files);
    let components = components.map_err(CliError::invalid)?;
    let folder = match scenario.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    };
    // A relative path can only be computed from a folder that exists.
    if form == Form::Suite {
        fs::create_dir_all(folder).map_err(|source| CliError::write(folder, source))?;
    }
    let mut relative_files = vec![];
    for file in &files {
        let path =
            relative_path(folder, file).map_err(|source| CliError::write(scenario, source))?;
        relative_files.push(path.display().to_string());
    }
    Ok((Origin::Compose(relative_files), components))
}

/// Returns the path that leads from a folder to a file. Both must exist.
fn relative_path(folder: &Path, file: &Path) -> io::Result<PathBuf> {
    let folder = fs::canonicalize(folder)?;
    let file = fs::canonicalize(file)?;
    let common = folder.iter().zip(&file).take_while(|(a, b)| a == b).count();
    let mut path = PathBuf::new();
    for _ in folder.iter().skip(common) {
        path.push("..");
    }
    path.extend(file.iter().skip(common));
    Ok(path)
}

#[cfg(feature = "kubernetes")]
fn from_cluster(namespace: String, objects: &[Object]) -> Result<Vec<Component>, CliError> {
    let which = firedrill_kubernetes::Which { kubeconfig: None, context: None, namespace };
    let runtime = firedrill_core::runtime::Runtime::current_thread()?;
    let components = runtime.block_on(firedrill_kubernetes::components(&which, objects));
    components.map_err(|refused| CliError::invalid(refused.into_error()))
}

#[cfg(not(feature = "kubernetes"))]
fn from_cluster(_: String, _: &[Object]) -> Result<Vec<Component>, CliError> {
    let kind = firedrill_scenario::TargetKind::Kubernetes;
    Err(CliError::invalid(firedrill_platform::TargetError::NotBuilt(kind)))
}
