//! Implements the log storage of the consensus library on top of the journal and the vote file.

use std::fmt::Debug;
use std::fs::{File, TryLockError};
use std::ops::{Bound, RangeBounds};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};

use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{
    AnyError, EntryPayload, LogState, OptionalSend, RaftLogReader, RaftTypeConfig, StorageIOError,
};
use parking_lot::{Mutex, RwLock};
use tokio::sync::oneshot;

use crate::error::{BackendError, DiskError};
use crate::raft::{LogEntry, LogId, StorageError, TypeConfig, Vote};

use super::journal::{self, Record};
use super::writer::{self, Completion, Job, SyncMode, Writer};

/// The maximum number of entries in a replication call.
const MAX_ENTRIES_PER_CALL: u64 = 100;

/// The log of a node. Clones share it.
#[derive(Clone)]
pub(crate) struct DiskLog(Arc<Shared>);

struct Shared {
    entries: RwLock<Vec<LogEntry>>,
    vote: Mutex<Option<Vote>>,
    jobs: Mutex<Option<mpsc::Sender<Job>>>,
    thread: Mutex<Option<std::thread::JoinHandle<()>>>,
    mode: SyncMode,
    diverged: AtomicBool,
    _lock: File,
}

impl DiskLog {
    /// Opens the folder, creates it if necessary, and locks it against other processes.
    pub(crate) fn open(folder: &Path, me: u64, mode: SyncMode) -> Result<DiskLog, DiskError> {
        let io = |source| DiskError::Io { path: folder.to_path_buf(), source };
        std::fs::create_dir_all(folder).map_err(io)?;
        let lock = File::create(folder.join("lock")).map_err(io)?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => DiskError::Locked { path: folder.to_path_buf() },
            TryLockError::Error(source) => io(source),
        })?;
        let (entries, file) = journal::open(&folder.join("log"))?;
        File::open(folder).and_then(|folder| folder.sync_all()).map_err(io)?;
        let path = folder.join("vote");
        let vote = super::vote::read(&path)?.map(|vote| step_down(vote, me));
        let (jobs, thread) = writer::start(Writer { file, vote: path, mode }).map_err(io)?;
        Ok(DiskLog(Arc::new(Shared {
            entries: RwLock::new(entries),
            vote: Mutex::new(vote),
            jobs: Mutex::new(Some(jobs)),
            thread: Mutex::new(Some(thread)),
            mode,
            diverged: AtomicBool::new(false),
            _lock: lock,
        })))
    }

    /// Writes all pending data and stops the writer thread. Later writes fail.
    pub(crate) fn close(&self) {
        drop(self.0.jobs.lock().take());
        let mut thread = self.0.thread.lock();
        if thread.take().is_some_and(|thread| thread.join().is_err()) {
            tracing::error!("the disk thread panicked");
        }
    }

    /// Whether, since the last call, this log has stopped the consensus because the leader committed other entries.
    pub(crate) fn take_diverged(&self) -> bool {
        self.0.diverged.swap(false, Ordering::SeqCst)
    }

    fn send(&self, job: Job) -> Result<(), AnyError> {
        let jobs = self.0.jobs.lock();
        let sent = jobs.as_ref().is_some_and(|jobs| jobs.send(job).is_ok());
        if sent { Ok(()) } else { Err(AnyError::error(BackendError::WriterStopped)) }
    }

    async fn write_durably(&self, job: impl FnOnce(Completion) -> Job) -> Result<(), AnyError> {
        let (reply, done) = oneshot::channel();
        self.send(job(Completion::Reply(reply)))?;
        match done.await {
            Ok(result) => result.map_err(|e| AnyError::new(&e)),
            Err(_) => Err(AnyError::error(BackendError::WriterStopped)),
        }
    }

    fn slice<R: RangeBounds<u64>>(&self, range: &R) -> Vec<LogEntry> {
        let entries = self.0.entries.read();
        let clamp = |index: u64| usize::try_from(index).unwrap_or(usize::MAX).min(entries.len());
        let from = match range.start_bound() {
            Bound::Included(from) => clamp(*from),
            Bound::Excluded(before) => clamp(before.saturating_add(1)),
            Bound::Unbounded => 0,
        };
        let to = match range.end_bound() {
            Bound::Included(last) => clamp(last.saturating_add(1)),
            Bound::Excluded(to) => clamp(*to),
            Bound::Unbounded => entries.len(),
        };
        entries.get(from..to).unwrap_or_default().to_vec()
    }
}

/// A leader that restarts must not continue to lead its term: the consensus library would let it serve reads before
/// it knows which entries were committed. Therefore its saved vote no longer counts as won, but it stays valid.
fn step_down(mut vote: Vote, me: u64) -> Vote {
    if vote.leader_id.voted_for() == Some(me) {
        vote.committed = false;
    }
    vote
}

impl RaftLogReader<TypeConfig> for DiskLog {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<LogEntry>, StorageError> {
        Ok(self.slice(&range))
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<LogEntry>, StorageError> {
        // Limits the entries of a call, so that a follower far behind can catch up within the time limit of each
        // call.
        Ok(self.slice(&(start..end.min(start.saturating_add(MAX_ENTRIES_PER_CALL)))))
    }
}

impl RaftLogStorage<TypeConfig> for DiskLog {
    type LogReader = DiskLog;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, StorageError> {
        let entries = self.0.entries.read();
        let last_log_id = entries.last().map(|entry| entry.log_id);
        Ok(LogState { last_purged_log_id: None, last_log_id })
    }

    async fn get_log_reader(&mut self) -> DiskLog {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        self.write_durably(|done| Job::Vote { vote: *vote, done })
            .await
            .map_err(|e| StorageError::from(StorageIOError::write_vote(e)))?;
        *self.0.vote.lock() = Some(*vote);
        Ok(())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        Ok(*self.0.vote.lock())
    }

    /// Saves nothing. With the bug `lost-fsync`, a new leader may lack entries that this node has applied. The
    /// consensus library would panic then, so it is stopped.
    async fn save_committed(&mut self, last: Option<LogId>) -> Result<(), StorageError> {
        let is_here = |id: LogId| self.slice(&(id.index..=id.index)).iter().any(|e| e.log_id == id);
        if self.0.mode == SyncMode::Always || last.is_none_or(is_here) {
            return Ok(());
        }
        self.0.diverged.store(true, Ordering::SeqCst);
        Err(StorageIOError::write_logs(AnyError::error(BackendError::Diverged)).into())
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: LogFlushed<TypeConfig>,
    ) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = <TypeConfig as RaftTypeConfig>::Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let failed = |e: AnyError| StorageError::from(StorageIOError::write_logs(e));
        let mut lines = vec![];
        let mut urgent = false;
        let mut added = vec![];
        for entry in entries {
            urgent |= matches!(entry.payload, EntryPayload::Membership(_));
            let record = Record::Entry(entry);
            lines.extend(record.line().map_err(|e| failed(AnyError::new(&e)))?);
            if let Record::Entry(entry) = record {
                added.push(entry);
            }
        }
        self.0.entries.write().extend(added);
        self.send(Job::Append { lines, done: Completion::Flushed(callback), urgent })
            .map_err(failed)
    }

    async fn truncate(&mut self, log_id: LogId) -> Result<(), StorageError> {
        let failed = |e: AnyError| StorageError::from(StorageIOError::write_logs(e));
        let line = Record::Truncate(log_id.index).line();
        let lines = line.map_err(|e| failed(AnyError::new(&e)))?;
        let length = usize::try_from(log_id.index).unwrap_or(usize::MAX);
        self.0.entries.write().truncate(length);
        self.write_durably(|done| Job::Append { lines, done, urgent: false }).await.map_err(failed)
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), StorageError> {
        let error = AnyError::error(BackendError::PurgeUnsupported(log_id));
        Err(StorageIOError::write_logs(error).into())
    }
}

#[cfg(test)]
mod tests {
    use openraft::storage::RaftLogStorageExt;
    use openraft::{CommittedLeaderId, Membership};

    use super::*;

    fn id(index: u64) -> LogId {
        LogId::new(CommittedLeaderId::new(1, 0), index)
    }
    fn blank(index: u64) -> LogEntry {
        LogEntry { log_id: id(index), payload: EntryPayload::Blank }
    }

    /// Returns the entries in the file while the process is running, which are those that would survive a SIGKILL.
    fn entries_on_disk(folder: &Path) -> Vec<LogEntry> {
        journal::open(&folder.join("log")).unwrap().0
    }

    #[tokio::test]
    async fn acknowledged_entries_are_on_disk_unless_the_bug_is_on() {
        for (mode, expected) in
            [(SyncMode::Always, vec![blank(0), blank(1)]), (SyncMode::Deferred, vec![])]
        {
            let folder = tempfile::tempdir().unwrap();
            let mut log = DiskLog::open(folder.path(), 0, mode).unwrap();
            log.blocking_append([blank(0), blank(1)]).await.unwrap();
            assert_eq!(entries_on_disk(folder.path()), expected, "{mode:?}");
            log.close();
            assert_eq!(
                entries_on_disk(folder.path()),
                [blank(0), blank(1)],
                "a clean end writes everything"
            );
        }
    }

    #[tokio::test]
    async fn membership_is_on_disk_even_with_lost_fsync() {
        let folder = tempfile::tempdir().unwrap();
        let mut log = DiskLog::open(folder.path(), 0, SyncMode::Deferred).unwrap();
        let membership = Membership::new(vec![[0].into()], None);
        let first = LogEntry { log_id: id(0), payload: EntryPayload::Membership(membership) };
        log.blocking_append([first.clone()]).await.unwrap();
        log.blocking_append([blank(1)]).await.unwrap();
        assert_eq!(entries_on_disk(folder.path()), [first]);
    }

    #[tokio::test]
    async fn truncation_survives_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let mut log = DiskLog::open(folder.path(), 0, SyncMode::Always).unwrap();
        log.blocking_append([blank(0), blank(1), blank(2)]).await.unwrap();
        log.truncate(id(1)).await.unwrap();
        log.blocking_append([blank(1)]).await.unwrap();
        log.close();
        drop(log);
        let mut log = DiskLog::open(folder.path(), 0, SyncMode::Always).unwrap();
        assert_eq!(log.try_get_log_entries(..).await.unwrap(), [blank(0), blank(1)]);
        assert_eq!(log.get_log_state().await.unwrap().last_log_id, Some(id(1)));
        log.close();
    }

    #[tokio::test]
    async fn restarted_leader_must_be_elected_again() {
        for (voted_for, committed) in [(0, false), (1, true)] {
            let folder = tempfile::tempdir().unwrap();
            let mut log = DiskLog::open(folder.path(), 0, SyncMode::Always).unwrap();
            log.save_vote(&Vote::new_committed(3, voted_for)).await.unwrap();
            log.close();
            drop(log);
            let mut log = DiskLog::open(folder.path(), 0, SyncMode::Always).unwrap();
            let vote = log.read_vote().await.unwrap().unwrap();
            assert_eq!((vote.leader_id.term, vote.committed), (3, committed));
            log.close();
        }
    }

    #[tokio::test]
    async fn unreadable_vote_is_an_error() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("vote"), "{").unwrap();
        let error = DiskLog::open(folder.path(), 0, SyncMode::Always).err().unwrap().to_string();
        assert!(error.contains("vote: corrupt record at byte 0"), "{error}");
    }
}
