//! Implements the log storage of the consensus library on top of the journal and the vote file.

use std::fmt::Debug;
use std::fs::{File, TryLockError};
use std::io;
use std::ops::{Bound, RangeBounds};
use std::path::Path;
use std::sync::{Arc, mpsc};

use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{EntryPayload, LogState, OptionalSend, RaftLogReader};
use parking_lot::{Mutex, RwLock};
use tokio::sync::oneshot;

use crate::error::{BackendError, DiskError};
use crate::raft::{LogEntry, LogId, TypeConfig, Vote};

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
    _lock: File,
}

impl DiskLog {
    /// Opens the folder, creates it if necessary, and locks it against other processes.
    pub(crate) fn open(folder: &Path, mode: SyncMode) -> Result<DiskLog, DiskError> {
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
        let vote = super::vote::read(&path)?;
        let (jobs, thread) = writer::start(Writer { file, vote: path, mode }).map_err(io)?;
        Ok(DiskLog(Arc::new(Shared {
            entries: RwLock::new(entries),
            vote: Mutex::new(vote),
            jobs: Mutex::new(Some(jobs)),
            thread: Mutex::new(Some(thread)),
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

    fn send(&self, job: Job) -> io::Result<()> {
        let jobs = self.0.jobs.lock();
        let sent = jobs.as_ref().is_some_and(|jobs| jobs.send(job).is_ok());
        if sent { Ok(()) } else { Err(io::Error::other(BackendError::WriterStopped)) }
    }

    async fn write_durably(&self, job: impl FnOnce(Completion) -> Job) -> io::Result<()> {
        let (reply, done) = oneshot::channel();
        self.send(job(Completion::Reply(reply)))?;
        done.await.map_err(|_| io::Error::other(BackendError::WriterStopped))?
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

impl RaftLogReader<TypeConfig> for DiskLog {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<LogEntry>> {
        Ok(self.slice(&range))
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(*self.0.vote.lock())
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<LogEntry>> {
        // Limits the entries of a call, so that a follower far behind can catch up within the time limit of each
        // call.
        Ok(self.slice(&(start..end.min(start.saturating_add(MAX_ENTRIES_PER_CALL)))))
    }
}

impl RaftLogStorage<TypeConfig> for DiskLog {
    type LogReader = DiskLog;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let entries = self.0.entries.read();
        let last_log_id = entries.last().map(|entry| entry.log_id);
        Ok(LogState { last_purged_log_id: None, last_log_id })
    }

    async fn get_log_reader(&mut self) -> DiskLog {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.write_durably(|done| Job::Vote { vote: *vote, done }).await?;
        *self.0.vote.lock() = Some(*vote);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = LogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut lines = vec![];
        let mut urgent = false;
        let mut added = vec![];
        for entry in entries {
            urgent |= matches!(entry.payload, EntryPayload::Membership(_));
            let record = Record::Entry(entry);
            lines.extend(record.line()?);
            if let Record::Entry(entry) = record {
                added.push(entry);
            }
        }
        self.0.entries.write().extend(added);
        self.send(Job::Append { lines, done: Completion::Flushed(callback), urgent })
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let length = last.map_or(0, |id| id.index + 1);
        let lines = Record::Truncate(length).line()?;
        self.0.entries.write().truncate(usize::try_from(length).unwrap_or(usize::MAX));
        self.write_durably(|done| Job::Append { lines, done, urgent: false }).await
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        Err(io::Error::other(BackendError::PurgeUnsupported(log_id.index)))
    }
}

#[cfg(test)]
mod tests {
    use openraft::Membership;
    use openraft::storage::RaftLogStorageExt;

    use super::*;

    fn id(index: u64) -> LogId {
        openraft::testing::log_id::<TypeConfig>(1, 0, index)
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
            let mut log = DiskLog::open(folder.path(), mode).unwrap();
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
        let mut log = DiskLog::open(folder.path(), SyncMode::Deferred).unwrap();
        let membership = Membership::new_with_defaults(vec![[0].into()], []);
        let first = LogEntry { log_id: id(0), payload: EntryPayload::Membership(membership) };
        log.blocking_append([first.clone()]).await.unwrap();
        log.blocking_append([blank(1)]).await.unwrap();
        assert_eq!(entries_on_disk(folder.path()), [first]);
    }

    #[tokio::test]
    async fn truncation_survives_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let mut log = DiskLog::open(folder.path(), SyncMode::Always).unwrap();
        log.blocking_append([blank(0), blank(1), blank(2)]).await.unwrap();
        log.truncate_after(Some(id(0))).await.unwrap();
        log.blocking_append([blank(1)]).await.unwrap();
        log.close();
        drop(log);
        let mut log = DiskLog::open(folder.path(), SyncMode::Always).unwrap();
        assert_eq!(log.try_get_log_entries(..).await.unwrap(), [blank(0), blank(1)]);
        assert_eq!(log.get_log_state().await.unwrap().last_log_id, Some(id(1)));
        log.close();
    }

    #[tokio::test]
    async fn vote_survives_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let vote = Vote::new_committed(3, 1);
        let mut log = DiskLog::open(folder.path(), SyncMode::Always).unwrap();
        log.save_vote(&vote).await.unwrap();
        log.close();
        drop(log);
        let mut log = DiskLog::open(folder.path(), SyncMode::Always).unwrap();
        assert_eq!(log.read_vote().await.unwrap(), Some(vote));
        log.close();
    }

    #[tokio::test]
    async fn unreadable_vote_is_an_error() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("vote"), "{").unwrap();
        let error = DiskLog::open(folder.path(), SyncMode::Always).err().unwrap().to_string();
        assert!(error.contains("vote: corrupt record at byte 0"), "{error}");
    }
}
