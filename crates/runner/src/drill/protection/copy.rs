//! The fault `restore-copy`: restores a backup next to the running system, and reads that copy.
//!
//! Invariant: neither the restore nor `cleanup` runs unless the copy was just seen to be separate from the source. The
//! reads of a copy that is not are discarded.
//!
//! The copy is a second target without faults ([`crate::other_target`]).

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::Options;
use super::backups::Backups;
use super::reads::Reads;
use super::steps::Steps;
use crate::Runner;
use crate::drill::commands::Purpose;
use crate::drill::context::Context;
use crate::drill::groups::Systems;
use crate::error::{Abort, CopyError};
use crate::journal::Undo;
use crate::leftovers::{self, Leftover};
use crate::other_target::{self, OtherTarget};
use crate::providers::Providers;
use firedrill_core::address_book::AddressBook;
use firedrill_core::event::EventKind;
use firedrill_core::secret::files;
use firedrill_judge::spec;
use firedrill_platform::Target;
use firedrill_platform::provider::{RunPaths, backups_in};
use firedrill_record::history::protection::{Observation, Source};
use firedrill_record::history::run::Stage;
use firedrill_record::history::{Call, Reply};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::fault::{CopyTarget, RestoreCopy, RestorePhase, RunnableCommand, Spec};
use firedrill_scenario::replace_placeholders;
use firedrill_text::quantity::Span;
use firedrill_workload::ledger::Reader;

/// How long the source may take to acknowledge a write.
const WRITE_LIMIT: Duration = Duration::from_secs(10);
/// How long a fresh write may take to reach a replica.
const LAG: Duration = Duration::from_secs(1);
/// How long a copy may take to appear, and then to answer, unless `recovery` allows more.
const READY_LIMIT: Duration = Duration::from_secs(30);

/// The copy of one fault.
pub(super) struct Restored<'a> {
    context: &'a Context,
    backups: &'a Backups<'a>,
    reads: &'a Reads<'a>,
    providers: &'a Providers,
    options: &'a Options,
    systems: &'a Systems,
    id: u32,
    spec: &'a RestoreCopy,
    /// Its nodes, from when they are known until they are closed.
    target: Option<Arc<dyn Target>>,
    /// Its addresses, once it has started.
    book: Option<AddressBook>,
}

async fn resolve(addresses: impl Iterator<Item = String>) -> BTreeSet<SocketAddr> {
    let mut all = BTreeSet::new();
    for address in addresses.collect::<Vec<_>>() {
        all.extend(tokio::net::lookup_host(address).await.into_iter().flatten());
    }
    all
}

fn addresses(book: &AddressBook) -> impl Iterator<Item = String> + use<> {
    let published =
        book.locations().into_values().flat_map(|location| location.published.into_values());
    book.read().1.into_values().flat_map(|endpoints| endpoints.into_values()).chain(published)
}

/// Converts the read of a set into one for the check `erasure`. `None`: it is another observation.
fn erasure_read(read: Observation) -> Option<Observation> {
    let Observation::Read { source, from, call, reply, .. } = read else { return None };
    let (Call::Elements { key }, Reply::Values(found)) = (call, reply) else { return None };
    Some(Observation::ErasureRead { source, from, key, found })
}

impl<'a> Restored<'a> {
    pub fn new(
        backups: &'a Backups<'a>,
        reads: &'a Reads<'a>,
        providers: &'a Providers,
        id: u32,
        spec: &'a RestoreCopy,
    ) -> Result<Restored<'a>, CopyError> {
        let context = backups.commands.context;
        let systems = backups.commands.systems;
        let options = backups.options.ok_or(CopyError::NoWrite)?;
        let target = None;
        let book = None;
        Ok(Restored {
            context,
            backups,
            reads,
            providers,
            options,
            systems,
            id,
            spec,
            target,
            book,
        })
    }

    /// Examines the place of the copy before its restore.
    pub async fn check_place(&mut self) -> Result<&'static str, CopyError> {
        self.verify_separate_and_close().await?;
        Ok("the place of the copy shares no node, volume or address with the source, and shows \
             no fresh write")
    }

    fn other(&self, target: firedrill_scenario::Target) -> OtherTarget {
        let Options { prepared, paths, .. } = self.options;
        let runner = Runner { binary: paths.binary.clone(), providers: self.providers.clone() };
        OtherTarget::new(runner, &prepared.scenario, Path::new(&prepared.file), target)
    }

    fn is_local(&self) -> bool {
        matches!(self.spec.into.value, CopyTarget::Local(_))
    }

    /// Finds its nodes. Local ones get their empty folders.
    async fn create(&mut self) -> Result<(), CopyError> {
        let (Some(spec), own) = (self.spec.into.target(), &self.options.paths) else {
            return Ok(());
        };
        let name = format!("copy-{}", self.id + 1);
        let separator = if self.is_local() { '/' } else { '-' };
        let run = format!("{}{separator}{name}", own.run);
        let data = own.data.join(format!(".{name}"));
        let paths = RunPaths { run, folder: data.clone(), data, binary: own.binary.clone() };
        let target = self.other(spec).create(&paths).await?;
        if self.is_local() {
            self.context.journal([Undo::ReapProcesses { run: paths.run }]).await?;
            let created = std::fs::create_dir_all(&paths.data)
                .and_then(|()| {
                    std::os::unix::fs::symlink(backups_in(&own.data), backups_in(&paths.data))
                })
                .and_then(|()| {
                    target
                        .inventory()
                        .ids()
                        .try_for_each(|id| files::create_folder(&paths.data.join(id.as_str())))
                });
            created.map_err(Abort::failed)?;
        }
        self.target = Some(target);
        Ok(())
    }

    async fn start(&mut self) -> Result<(), CopyError> {
        if self.target.is_none() {
            self.create().await?;
        }
        let mut book = AddressBook::default();
        if let CopyTarget::Address(address) = &self.spec.into.value {
            book.write(&NodeId::new("copy"), [("client".into(), address.clone())].into());
        } else if let Some(target) = self.target.clone() {
            self.context.journal(target.restores_start()).await?;
            book = other_target::start(target.as_ref()).await?;
        }
        self.book = Some(book);
        Ok(())
    }

    /// Like [`Restored::start`], for nodes that a platform may still be creating.
    async fn start_in_time(&mut self, limit: Duration) -> Result<(), CopyError> {
        let deadline = Instant::now() + limit;
        while let Err(error) = self.start().await {
            self.close().await;
            if self.is_local() || Instant::now() >= deadline {
                return Err(error);
            }
            sleep(LAG).await;
        }
        Ok(())
    }

    async fn close(&mut self) {
        self.book = None;
        if let Some(target) = self.target.take() {
            target.stop().await.iter().for_each(|left| tracing::warn!("{left}"));
        }
    }

    fn reader(&self) -> Result<Option<Reader>, CopyError> {
        let Some(book) = self.book.as_ref().map(|book| book.view(None, "client")) else {
            return Ok(None);
        };
        let new = || (self.options.driver)(&self.options.prepared, &self.options.paths.run)(&book);
        let own = self.systems.workload.driver.run_state();
        let driver = own.and_then(|own| own.for_copy(&book)).unwrap_or_else(new);
        let driver = driver.map_err(|error| CopyError::Read(error.to_string()))?;
        Ok(Some(self.reads.reader_of(driver, &book)))
    }

    /// Fails if it shares a container, a pod or storage with the source. Returns whether it has any.
    async fn check_resources(&self) -> Result<bool, CopyError> {
        let Some(spec) = self.spec.into.target() else { return Ok(true) };
        let source = self.other(self.options.prepared.scenario.target.value.clone());
        let source = source.resources(&self.options.paths.run).await?;
        let own = self.other(spec).resources("").await?;
        source
            .intersection(&own)
            .next()
            .map_or(Ok(!own.is_empty()), |shared| Err(CopyError::Shares(shared.clone())))
    }

    /// Fails if it shares an address with the source, or shows a fresh write.
    async fn check_data(&self) -> Result<(), CopyError> {
        let Some((book, reader)) = self.book.as_ref().zip(self.reader()?) else { return Ok(()) };
        let source = resolve(addresses(&self.systems.book)).await;
        let own = resolve(addresses(book)).await;
        if let Some(shared) = source.intersection(&own).next() {
            return Err(CopyError::Shares(format!("the address {shared}")));
        }
        let ledger = self.reads.ledger.as_ref().ok_or(CopyError::NoWrite)?;
        let write = timeout(WRITE_LIMIT, ledger.next_write())
            .await
            .ok()
            .flatten()
            .ok_or(CopyError::NoWrite)?;
        sleep(LAG).await;
        if reader.shows(&write).await { Err(CopyError::Follows) } else { Ok(()) }
    }

    /// Fails unless it is separate from the source, and closes it. A restore that failed may still have opened a way to
    /// the source. Only nodes that do not start cannot show a write.
    async fn verify_separate_and_close(&mut self) -> Result<(), CopyError> {
        let checked = async {
            if self.check_resources().await? && self.book.is_none() {
                let _ = self.start().await;
            }
            self.check_data().await
        };
        let checked = checked.await;
        self.close().await;
        checked
    }

    /// Runs the steps, starts the copy, and returns its reads. `None`: a step has failed, and is recorded.
    async fn restore(&mut self) -> Result<Option<Vec<Observation>>, CopyError> {
        let Restored { context, backups, id, spec, .. } = *self;
        let steps = Steps { commands: backups.commands, fault: id, all: &spec.run.0 };
        let began = Instant::now();
        if self.is_local() {
            self.create().await?;
        }
        let own = self.target.clone();
        let target = own.as_deref().unwrap_or(backups.commands.target);
        let nodes = if self.is_local() {
            target.inventory().ids().cloned().collect::<Vec<_>>()
        } else {
            vec![]
        };
        let purpose = Purpose {
            variables: &[],
            stage: Stage::Recovery,
            target,
            nodes: &nodes,
            are_down: false,
        };
        if !steps.run(RestorePhase::BeforeStart, purpose).await {
            return Ok(None);
        }

        let limit = self.ready_limit();
        let from = context.now();
        self.check_resources().await?;
        let started = context.unless_stopped(self.start_in_time(limit)).await?;
        if !steps.record("start", from, started.err().map(|error| error.to_string())) {
            return Ok(None);
        }
        if !steps.run(RestorePhase::AfterStart, purpose).await {
            return Ok(None);
        }
        self.read_data(&steps, began, limit).await
    }

    /// How long the copy may take to appear, and then to answer.
    fn ready_limit(&self) -> Duration {
        self.options
            .prepared
            .scenario
            .checks
            .iter()
            .filter_map(|check| match &check.value {
                firedrill_judge::Spec::Recovery(spec::Recovery { within, .. }) => Some(within.0),
                _ => None,
            })
            .fold(READY_LIMIT, Duration::max)
    }

    /// Reads the data of the started copy. `began`: when its restore began. `None`: it cannot be read.
    async fn read_data(
        &self,
        steps: &Steps<'_>,
        began: Instant,
        limit: Duration,
    ) -> Result<Option<Vec<Observation>>, CopyError> {
        let Restored { context, backups, id, .. } = *self;
        let Some(reader) = self.reader()? else { return Ok(None) };
        let Some(ledger) = &self.reads.ledger else { return Ok(None) };
        let reads = Mutex::new(vec![]);
        let keep = |read| reads.lock().push(read);

        let from = context.now();
        let read = reader.read_all(ledger.reads(), Source::Copy(id), limit, &keep);
        let read = context.unless_stopped(read).await?;
        let error = read.err().map(|why| CopyError::Read(why.to_string()).to_string());
        let is_read = steps.record("read", from, error);
        let calls = ledger.reads();
        context.unless_stopped(reader.read_nodes(&calls, Some(Source::Copy(id)), &keep)).await?;
        if let Some(archived_at) = backups.archived_at().await {
            keep(Observation::Copied { fault: id, archived_at });
        }
        if !is_read {
            return Ok(None);
        }

        // The last removals before the restore are due only later, so the sets are read again then.
        let checks = self.options.prepared.scenario.checks.iter();
        if let Some(within) = checks.filter_map(|check| check.deadline()).max() {
            let keep = |read| reads.lock().extend(erasure_read(read));
            context.unless_stopped(sleep(within.0.saturating_sub(began.elapsed()))).await?;
            let again = reader.read_all(ledger.reads(), Source::Copy(id), limit, &keep);
            let _ = context.unless_stopped(again).await?;
            let of_nodes = reader.read_nodes(&calls, Some(Source::Copy(id)), &keep);
            context.unless_stopped(of_nodes).await?;
        }
        Ok(Some(reads.into_inner()))
    }

    /// The entry of the journal for `cleanup`.
    async fn journal_cleanup(&self) -> Result<Option<u32>, Abort> {
        let (Some(argv), Options { prepared, paths, .. }) = (&self.spec.cleanup, self.options)
        else {
            return Ok(None);
        };
        let is_this = |spec: &Spec| matches!(spec, Spec::RestoreCopy(copy) if copy == self.spec);
        let position = prepared
            .scenario
            .all_faults()
            .position(|(_, fault)| is_this(fault))
            .unwrap_or_default();
        let backups = backups_in(&paths.data).display().to_string();
        let argv = replace_placeholders(argv, &[("backups", backups)]);
        let entry =
            Leftover::Copy(position, argv).save(&format!("copy-{}", self.id + 1), prepared, paths);
        Ok(self.context.journal([entry.map_err(Abort::failed)?]).await?.pop())
    }

    /// Restores the copy, records its reads, and removes it. Returns the proof of the fault.
    pub async fn run(&mut self) -> Result<&'static str, CopyError> {
        let context = self.context;
        let cleanup_entry = self.journal_cleanup().await?;
        // A copy is also verified and removed if its restore has failed.
        let restored = self.restore().await;
        if let Err(error) = self.verify_separate_and_close().await {
            // No one should be advised to run `cleanup` on the source.
            context.close_entry(cleanup_entry);
            let has_cleanup = cleanup_entry.is_some();
            return Err(if has_cleanup { CopyError::Kept(error.into()) } else { error });
        }
        let cleaned = self.clean_up().await;
        if cleaned.is_ok() {
            context.close_entry(cleanup_entry);
        }
        for read in restored?.unwrap_or_default() {
            context.emit(EventKind::Protection(read));
        }
        cleaned?;
        Ok("the copy is still separate from the source")
    }

    /// Runs the command `cleanup`, if there is one.
    async fn clean_up(&mut self) -> Result<(), CopyError> {
        let Some(run) = self.spec.cleanup.clone() else { return Ok(()) };
        let command = RunnableCommand::new(run, Span(leftovers::LIMIT));
        let commands = self.backups.commands;
        let purpose = commands.purpose(Stage::Cleanup, &[]);
        match commands.run(&command, purpose, self.context.stop.hard.cancelled()).await {
            Some(result) => result.map_err(CopyError::Cleanup),
            None => Err(Abort::Interrupted.into()),
        }
    }
}
