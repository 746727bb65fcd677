//! Runs one drill with its terminal view, its log and its live page.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};

use super::report_page::ReportPage;
use crate::cli::CliError;
use crate::cli::args::RunArgs;
use crate::cli::args::steering::{Address, PermitArgs};
use crate::cli::display::live;
use crate::cli::display::logs::Logs;
use crate::cli::steering::keys::Keys;
use crate::cli::steering::{Server, Session};
use crate::cli::terminal::{self, Show};
use firedrill_core::condition::Condition;
use firedrill_core::secret::files;
use firedrill_record::inventory::NodeId;
use firedrill_report::RunReport;
use firedrill_report::html::{self, Page};
use firedrill_runner::{
    Commands, Controller, Error, Prepared, RunOptions, Runner, Steering, Subscriber,
};

const LOG_FILE: &str = "firedrill.log";

/// A drill and how to run it.
#[derive(Clone)]
pub struct Launch<'a> {
    pub runner: &'a Runner,
    pub drill: &'a Prepared,
    pub controller: &'a Controller,
    pub out: &'a Path,
    pub permit: &'a PermitArgs,
    pub metrics: Option<PathBuf>,
    /// The address of the live page, if there is one.
    pub ui: Option<&'a Address>,
    /// Takes over the page when the drill has ended. `None`: the page ends with the drill.
    pub report_page: Option<&'a ReportPage>,
    /// Whether the control token is printed. It is not if a command gets it in its environment.
    pub prints_token: bool,
    /// Whether the drill continues until a person finishes it.
    pub is_open_ended: bool,
    /// Whether the API takes faults that the scenario does not list.
    pub takes_any_fault: bool,
    /// The processes that run the clients. `None`: this one does.
    pub generators: Option<std::sync::Arc<firedrill_workload::remote::Generators>>,
    /// Whether the drill must test everything that its scenario does not accept.
    pub is_strict: bool,
    /// See [`RunOptions::agents_for`].
    pub agents_for: BTreeMap<NodeId, Condition>,
    /// Remarks for the record and the report.
    pub notes: Vec<String>,
    /// The runs of earlier attempts.
    pub replaces: Vec<String>,
    pub show: Show,
    pub logs: &'a Logs,
}

impl<'a> Launch<'a> {
    /// A planned drill with the options of `run`.
    pub fn of_run(
        args: &'a RunArgs,
        runner: &'a Runner,
        drill: &'a Prepared,
        controller: &'a Controller,
        show: Show,
        logs: &'a Logs,
    ) -> Launch<'a> {
        Launch {
            runner,
            drill,
            controller,
            out: &args.out,
            permit: &args.permit,
            metrics: args.metrics.clone(),
            ui: args.ui.as_ref(),
            report_page: None,
            prints_token: true,
            is_open_ended: false,
            takes_any_fault: false,
            generators: None,
            is_strict: args.strict,
            agents_for: BTreeMap::new(),
            notes: vec![],
            replaces: vec![],
            show,
            logs,
        }
    }

    /// Runs the drill and `companion` side by side, until both have ended. `Err`: the drill has not started.
    pub async fn run<T>(
        self,
        commands: &mut Commands,
        mut subscribers: Vec<Subscriber>,
        companion: impl AsyncFnOnce(&Session, Option<&Server>) -> T,
    ) -> Result<(RunReport, T), CliError> {
        let (session, for_session) =
            Session::start(self.drill, self.controller.clone(), self.takes_any_fault);
        if let Some(earlier) = self.report_page {
            earlier.close().await;
        }
        let server = match self.ui {
            Some(address) => Some(Server::start(address, session.clone()).await?),
            None => None,
        };
        let _link_file = match &server {
            Some(server) => print_links(server, self.prints_token)?,
            None => None,
        };
        let keys = (self.show == Show::Live).then(|| Keys::new(session.clone()));
        commands.steering = if self.is_open_ended {
            Steering::OpenEnded
        } else if keys.is_some() || server.is_some() {
            Steering::Plan
        } else {
            Steering::None
        };
        let (for_display, events) = firedrill_runner::subscribe(|kind| !kind.is_measurement());
        let display =
            live::spawn(events, self.show, self.logs, keys.map(|keys| Box::new(keys) as _));
        let display =
            display.map_err(|e| CliError::of("cannot start the thread for the live view", e))?;
        subscribers.extend([for_session, for_display]);
        let mut log = None;
        let options = RunOptions {
            metrics: self.metrics,
            subscribers,
            on_folder: Some(Box::new(|folder| {
                let (path, _) = (folder.join(LOG_FILE), session.folder.set(folder.into()));
                log =
                    Some(self.logs.to_file(&path).map_err(|source| Error::Write { path, source })?);
                Ok(())
            })),
            override_reason: self.permit.override_reason.clone(),
            wait: self.permit.wait.unwrap_or_default(),
            takes_any_fault: self.takes_any_fault,
            generators: self.generators,
            is_strict: self.is_strict,
            tolerated_stall: self.permit.tolerate_stalls,
            agents_for: self.agents_for,
            notes: self.notes,
            replaces: self.replaces,
            ..RunOptions::new(self.out)
        };
        let drill = self.runner.run(self.drill, options, commands);
        let (report, output) = tokio::join!(drill, companion(&session, server.as_ref()));
        let _ = display.join(); // a panic in the view was already printed
        if let Some(server) = server {
            server.show_report(page(&report)).await;
            match self.report_page {
                Some(report_page) => report_page.keep(server).await,
                None => server.stop().await,
            }
        }
        Ok((report, output))
    }
}

/// Prints the links of the live page. Many can read the log of a CI job, so there the link with the control token goes
/// to a file, which exists until the result is dropped.
fn print_links(server: &Server, prints_token: bool) -> Result<Option<LinkFile>, CliError> {
    let mut text = format!("watch    {}", server.watch_link());
    let mut file = None;
    if prints_token && terminal::in_ci() {
        let path =
            std::env::temp_dir().join(format!("firedrill-control-{:08x}", rand::random::<u32>()));
        let created = files::options().write(true).create_new(true).open(&path);
        let written = created.and_then(|mut file| writeln!(file, "{}", server.control_link()));
        written.map_err(|source| CliError::write(&path, source))?;
        text += &format!("\ncontrol  in the file {}", path.display());
        file = Some(LinkFile(path));
    } else if prints_token {
        text += &format!("\ncontrol  {}", server.control_link());
    }
    terminal::say(&text);
    Ok(file)
}

/// A file that is removed on drop.
struct LinkFile(PathBuf);

impl Drop for LinkFile {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0); // its token ends with the drill anyway
    }
}

/// The page of a run. One that did not start has none in a folder.
fn page(report: &RunReport) -> String {
    let saved = report.page.as_ref().and_then(|path| std::fs::read_to_string(path).ok());
    let short = || {
        html::page(Page { report, run: None, thresholds: &[], diagnosis: None, warnings: &[] }).ok()
    };
    saved.or_else(short).unwrap_or_default()
}
