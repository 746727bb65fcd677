//! The codes of findings. Programs compare them instead of the summary, whose wording can change. `docs/codes.md`
//! lists them.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Verdict;

macro_rules! codes {
    ($($verdict:ident { $(#[doc = $meaning:literal] $name:ident $text:literal,)* })*) => {
        /// The kind of a finding. A code never changes its name or meaning; later versions may add codes.
        #[derive(
            Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize,
            Deserialize,
        )]
        #[non_exhaustive]
        pub enum Code {
            $($(#[doc = $meaning] #[serde(rename = $text)] $name,)*)*
            /// Another reason, or a finding of a program or check that is not firedrill's.
            #[default]
            #[serde(rename = "other", other)]
            Other,
        }

        const ALL: &[(Code, &str, Verdict, &str)] = &[
            $($((Code::$name, $text, Verdict::$verdict, $meaning),)*)*
            (
                Code::Other,
                "other",
                Verdict::Inconclusive,
                "Another reason, or a finding of a program or check that is not firedrill's.",
            ),
        ];
    };
}

codes! {
    Pass {
        /// The requirement is met.
        Ok "ok",
        /// The requirement does not apply, because the plan has no fault.
        NotApplicable "not-applicable",
        /// A default check saw no damage, but lacked the evidence for a pass.
        NotJudged "not-judged",
    }
    Fail {
        /// An operation read a write that had been reported as failed.
        AbortedRead "aborted-read",
        /// A granted credential is still refused after the recovery.
        AccessLost "access-lost",
        /// A reading of a bank lacks an account, or has one too many.
        AccountMissing "account-missing",
        /// An alert was resolved while its fault was still active.
        AlertClearedEarly "alert-cleared-early",
        /// An alert did not fire, resolve or arrive within the limit.
        AlertMissing "alert-missing",
        /// An alert fired, was resolved or arrived, but later than the limit.
        AlertTooSlow "alert-too-slow",
        /// A request without a credential was accepted.
        AnonymousAccess "anonymous-access",
        /// The share of successful operations is below the limit.
        AvailabilityTooLow "availability-too-low",
        /// The command of a backup failed.
        BackupFailed "backup-failed",
        /// The session guarantee `causal` does not hold.
        CausalViolated "causal-violated",
        /// Transactions read from each other in a cycle (G1c).
        CircularInformationFlow "circular-information-flow",
        /// The versions of a key contradict each other.
        CyclicVersions "cyclic-versions",
        /// A fault lost the writes of a longer time than the limit.
        DataLossTooHigh "data-loss-too-high",
        /// After a fault of its disk, a node runs, but answers the reads of some data only with errors.
        DataUnreadable "data-unreadable",
        /// A transaction changed a value that an aborted one had written.
        DirtyUpdate "dirty-update",
        /// A dependency accepted the call for one write more than once.
        DuplicateCall "duplicate-call",
        /// A dependency accepted no call for an acknowledged write within the limit.
        LostCall "lost-call",
        /// A caller repeated a call earlier than the answer told it to.
        RetriedTooEarly "retried-too-early",
        /// The calls to a dependency for each operation rose above the limit.
        TooManyCalls "too-many-calls",
        /// An element or a message is found more than once.
        Duplicate "duplicate",
        /// A read saw an element later than the limit after its removal.
        ErasedDataFound "erased-data-found",
        /// The command of an `invariant` failed after the load.
        InvariantViolated "invariant-violated",
        /// A program of `tests` exited with another code than 0, or exceeded its `timeout`.
        TestFailed "test-failed",
        /// A queue was found empty although it held an element.
        FoundEmpty "found-empty",
        /// An operation read a value before its write began.
        FutureRead "future-read",
        /// A fault lost a write, but not a later one to the same key.
        HoleInData "hole-in-data",
        /// A person marked the hypothesis of a fault as refuted.
        HypothesisRefuted "hypothesis-refuted",
        /// Two reads show the elements of a list in different orders.
        IncompatibleOrder "incompatible-order",
        /// Several messages are at one offset of a log.
        InconsistentOffsets "inconsistent-offsets",
        /// Within one poll, a message does not follow the previous one.
        IntNonmonotonicPoll "int-nonmonotonic-poll",
        /// Within one send, a message does not follow the previous one.
        IntNonmonotonicSend "int-nonmonotonic-send",
        /// One poll skipped a message.
        IntPollSkip "int-poll-skip",
        /// A transaction read a value that its writer replaced before it committed (G1b).
        IntermediateRead "intermediate-read",
        /// A transaction did not find its own earlier reads or writes.
        InternalInconsistency "internal-inconsistency",
        /// A message reached a subscriber later than the limit.
        LateMessage "late-message",
        /// A latency percentile exceeds its limit.
        LatencyTooHigh "latency-too-high",
        /// Two readers each miss a write that the other one saw.
        LongFork "long-fork",
        /// An acknowledged message reached no subscriber.
        LostMessage "lost-message",
        /// Two transactions changed the same version of a key.
        LostUpdate "lost-update",
        /// An acknowledged write is missing from a later read.
        LostWrite "lost-write",
        /// A member is still not healthy and caught up when the limit has passed.
        MemberNotRestored "member-not-restored",
        /// A node cannot run on the files that a power loss or failed syncs have left.
        NodeNotStarted "node-not-started",
        /// A node still crashes `ready.timeout` after the last heal.
        CrashLoop "crash-loop",
        /// After a heal, two groups no longer exchange data, or a node stays dead or no longer serves.
        NotBackToNormal "not-back-to-normal",
        /// The faults have logged more users out than allowed.
        ForcedLogins "too-many-forced-logins",
        /// A disruption budget still refuses a drain after `ready.timeout`.
        DrainBlocked "drain-blocked",
        /// A migration failed, or a new version did not become ready or did not keep running.
        DeployFailed "deploy-failed",
        /// The old version did not become ready after a rollback, or did not keep running.
        RollbackFailed "rollback-failed",
        /// A step of a failover, a switchover or a failback failed.
        RunbookFailed "runbook-failed",
        /// A system that began with one primary ends with several.
        TwoPrimaries "two-primaries",
        /// Writes are lost that the surviving side acknowledged while the other side was away.
        LostInFailback "lost-in-failback",
        /// An acknowledged message reached some subscribers, but not all.
        MissedMessage "missed-message",
        /// The session guarantee `monotonic-reads` does not hold.
        MonotonicReadsViolated "monotonic-reads-violated",
        /// The session guarantee `monotonic-writes` does not hold.
        MonotonicWritesViolated "monotonic-writes-violated",
        /// The polls of a process went back in a log.
        NonmonotonicPoll "nonmonotonic-poll",
        /// The sends of a process are out of order in a log.
        NonmonotonicSend "nonmonotonic-send",
        /// No order of the operations explains their results.
        NotLinearizable "not-linearizable",
        /// A subscriber did not receive messages again after a fault.
        NotReconnected "not-reconnected",
        /// Service is not back when the limit has passed.
        NotRecovered "not-recovered",
        /// A group did not grow to the required size.
        NotScaled "not-scaled",
        /// A group did not shrink to its earlier size.
        NotScaledBack "not-scaled-back",
        /// A restore brought back none of the acknowledged writes.
        NothingRestored "nothing-restored",
        /// The subscribers of a channel received its messages in different orders.
        OrdersDiffer "orders-differ",
        /// After a fault, a cursor named another message than before it.
        CursorReused "cursor-reused",
        /// Elements or messages came in another order than they were sent.
        OutOfOrder "out-of-order",
        /// An alert that does not belong to the fault fired.
        OtherAlert "other-alert",
        /// An account of a bank has a negative balance.
        Overdrawn "overdrawn",
        /// An operation read a value that no operation wrote.
        Phantom "phantom",
        /// The drill's values are in clear text.
        PlaintextFound "plaintext-found",
        /// A process skipped a message between two polls.
        PollSkip "poll-skip",
        /// The session guarantee `pram` does not hold.
        PramViolated "pram-violated",
        /// An operation read a message that it sent itself.
        PrecommittedRead "precommitted-read",
        /// A figure of a probe was beyond its limit, or its condition did not hold.
        ProbeFailed "probe-failed",
        /// A probe met its requirement again, but later than the limit, or not at all.
        ProbeTooSlow "probe-too-slow",
        /// A transaction saw only a part of another one (G-single).
        ReadSkew "read-skew",
        /// The session guarantee `read-your-writes` does not hold.
        ReadYourWritesViolated "read-your-writes-violated",
        /// A message precedes one that had been acknowledged before it was sent.
        RealtimeReorder "realtime-reorder",
        /// Subscribers tried to connect at a higher rate than the limit.
        ReconnectStorm "reconnect-storm",
        /// All subscribers received messages again, but later than the limit.
        ReconnectTooSlow "reconnect-too-slow",
        /// Service came back, but later than the limit.
        RecoveryTooSlow "recovery-too-slow",
        /// All members are caught up again, but later than the limit.
        RedundancyTooSlow "redundancy-too-slow",
        /// A figure is worse than in the baseline, beyond the tolerance and the noise.
        Regression "regression",
        /// Replicas hold different data after the heal.
        ReplicasDiffer "replicas-differ",
        /// A step of a restore failed, or the restored system does not answer.
        RestoreFailed "restore-failed",
        /// A credential was accepted later than the limit after its revocation.
        RevokedAccess "revoked-access",
        /// A group grew or shrank as required, but later than the limit.
        ScalingTooSlow "scaling-too-slow",
        /// An operation read an old value after a newer one was acknowledged or read.
        StaleRead "stale-read",
        /// Servers announced more gaps than the limit allows.
        TooManyGaps "too-many-gaps",
        /// More nodes died of another cause than firedrill than the limit allows.
        TooManyNodeDeaths "too-many-node-deaths",
        /// The total of a counter is impossible for its additions.
        TotalOutOfBounds "total-out-of-bounds",
        /// A write of unknown outcome was read, and is missing from a later read.
        VanishedWrite "vanished-write",
        /// Transactions overwrote each other in a cycle (G0).
        WriteCycle "write-cycle",
        /// Transactions each missed a write of another one (G2).
        WriteSkew "write-skew",
        /// The session guarantee `writes-follow-reads` does not hold.
        WritesFollowReadsViolated "writes-follow-reads-violated",
        /// A subscriber received a message that was sent to another channel.
        WrongChannel "wrong-channel",
        /// The balances of a bank do not add up to its total.
        WrongTotal "wrong-total",
    }
    Inconclusive {
        /// The drill ended before its plan was done.
        Aborted "aborted",
        /// The baseline is missing, lacks a figure, or is of another scenario, target or workload.
        BaselineUnusable "baseline-unusable",
        /// An alert was already pending or firing before the fault.
        AlertAlreadyFiring "alert-already-firing",
        /// The state of an alert is unknown.
        AlertUnknown "alert-unknown",
        /// A member was not caught up before the first fault either.
        AlreadyDegraded "already-degraded",
        /// The program of an `exec` check gave no valid answer, or that of an `invariant` could not run.
        CheckProgramFailed "check-program-failed",
        /// A program of `tests` could not start.
        TestNotStarted "test-not-started",
        /// The drill, a person or a fault on its own node ended a program of `tests`.
        TestNotFinished "test-not-finished",
        /// A program of `tests` has failed, and has asked for faults for several tests at once.
        TestsOverlap "tests-overlap",
        /// No fault was in effect while a program of `tests` ran.
        NoFaultDuringTests "no-fault-during-tests",
        /// The check was not run, because its program is not allowed.
        CheckRefused "check-refused",
        /// An outage may be due to either of two overlapping faults, and the verdict depends on which.
        CauseUnknown "cause-unknown",
        /// The nodes keep their data outside of the disks that a fault affected.
        DataElsewhere "data-elsewhere",
        /// The system may keep its data outside of what a disaster destroyed.
        DataNotDestroyed "data-not-destroyed",
        /// An outage lasted until firedrill healed a fault, so the system may never recover by itself.
        EndedByHeal "ended-by-heal",
        /// Nodes talked by a path that the fault of their link does not affect.
        FaultBypassed "fault-bypassed",
        /// A person healed a fault before its planned duration was over.
        FaultCutShort "fault-cut-short",
        /// A requested fault ended at its time limit before the tests deleted it.
        FaultExpired "fault-expired",
        /// A fault was not healed.
        FaultNotHealed "fault-not-healed",
        /// A fault was not injected.
        FaultNotInjected "fault-not-injected",
        /// Nothing was measured that proves an injection or a heal.
        FaultNotMeasured "fault-not-measured",
        /// The measurements do not prove an injection or a heal.
        FaultNotProven "fault-not-proven",
        /// A person skipped a fault.
        FaultSkipped "fault-skipped",
        /// Another fault was active until the end.
        FaultsOverlap "faults-overlap",
        /// The check reached its limit of time, memory or steps.
        LimitReached "limit-reached",
        /// The load caused no traffic at any node.
        LoadMissedNodes "load-missed-nodes",
        /// The imitated loss of a machine was milder than the real one, by enough to decide the verdict.
        LossTooMild "loss-too-mild",
        /// A figure is beyond the limit of its baseline, but not by enough to rule out noise.
        MayBeWorse "may-be-worse",
        /// The state of a member cannot be determined.
        MemberStateUnknown "member-state-unknown",
        /// The state of the members was not recorded.
        MembersNotPolled "members-not-polled",
        /// The check does not support the model of the workload.
        ModelUnsupported "model-unsupported",
        /// A subscriber received no message before the first fault.
        NoDeliveries "no-deliveries",
        /// The record has no end, because the runner died.
        NoEnd "no-end",
        /// The plan has no fault, or not the one that the check names.
        NoFault "no-fault",
        /// The check has no limit or requirement to compare with.
        NoLimit "no-limit",
        /// There was no operation to judge.
        NoOperations "no-operations",
        /// No successful operation read anything.
        NoReads "no-reads",
        /// There is no record that can be read, for example because the drill did not start.
        NoRecord "no-record",
        /// No operation succeeded, or no write did.
        NoSuccess "no-success",
        /// No node made a call that a fault or a check of a dependency needs.
        NoCalls "no-calls",
        /// Calls to a dependency were encrypted or not HTTP, or did not have the drill's values.
        CallsUnreadable "calls-unreadable",
        /// Calls to a dependency, or their answers, may have passed unseen.
        CallsMissed "calls-missed",
        /// The nodes made no sync while their disks stalled.
        NoSyncs "no-syncs",
        /// The nodes sync in a way that a power loss cannot hold back.
        SyncsNotHeld "syncs-not-held",
        /// One version of a deploy got no traffic.
        VersionUnused "version-unused",
        /// A fault cut off a whole group, which had no traffic on any link of that fault.
        NoTraffic "no-traffic",
        /// The load did not use a group that it must reach.
        LoadMissedGroup "load-missed-group",
        /// No operation met a fault, so nothing would have shown its effect.
        NoWitness "no-witness",
        /// A node died of another cause than firedrill.
        NodeDied "node-died",
        /// The record ends while missing messages might still arrive.
        NotDrained "not-drained",
        /// Subscribers were disconnected, but no message tested how they resume.
        ResumeUntested "resume-untested",
        /// Only other connections with the subscribers' login received the missing messages.
        SharedLogin "shared-login",
        /// The messages that the server has stored could not be read completely.
        HistoryUnread "history-unread",
        /// The clients did too little in some phase.
        NotEnoughWork "not-enough-work",
        /// A place could not be searched for clear text, or was empty.
        NotExamined "not-examined",
        /// No fault disconnected or interrupted a subscriber.
        NotInterrupted "not-interrupted",
        /// An object was written, and not read after that.
        NotReadAtEnd "not-read-at-end",
        /// Something could not be restored.
        NotRestored "not-restored",
        /// The drill has not tested what it is for, or with `--strict`, something else that `accept` does not list.
        NotTested "not-tested",
        /// All acknowledged writes were overwritten before a read.
        OverwrittenUnread "overwritten-unread",
        /// A probe has no samples, or too few of them contain a figure.
        ProbeWithoutData "probe-without-data",
        /// A queue was not emptied, so missing elements may still be in it.
        QueueNotDrained "queue-not-drained",
        /// A replica could not be read at the end.
        ReplicaNotRead "replica-not-read",
        /// The runner's machine was too busy for reliable figures.
        RunnerBusy "runner-busy",
        /// The drill or the fault is not possible here (status `skipped`).
        Skipped "skipped",
        /// The steady state did not hold before the first fault.
        SteadyStateNotHeld "steady-state-not-held",
        /// The steady state was not measured.
        SteadyStateNotMeasured "steady-state-not-measured",
        /// The next fault or the end came too early for a figure.
        TooShort "too-short",
        /// The limit lies within the resolution of the figure.
        TooUncertain "too-uncertain",
        /// The history does not determine a verdict, or the search for one gave up.
        Undecided "undecided",
        /// A proof was required, and there is none.
        Unproven "unproven",
    }
}

impl Code {
    /// Returns all codes: of passes, of violations, and of findings without a verdict.
    pub fn all() -> impl Iterator<Item = Code> {
        ALL.iter().map(|(code, ..)| *code)
    }

    /// Returns the name in reports: `stale-read`.
    pub fn name(self) -> &'static str {
        ALL[self as usize].1
    }

    /// Finds a code by its name.
    pub fn of(name: &str) -> Option<Code> {
        Code::all().find(|code| code.name() == name)
    }

    /// Returns the verdict of findings with this code. [`Code::Other`] can have any verdict.
    pub fn verdict(self) -> Verdict {
        ALL[self as usize].2
    }

    /// Describes the code in one sentence.
    pub fn meaning(self) -> &'static str {
        ALL[self as usize].3.trim()
    }
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_have_their_name_in_json() {
        for (place, code) in Code::all().enumerate() {
            assert_eq!(code as usize, place);
            let json = format!("\"{code}\"");
            assert_eq!(serde_json::to_string(&code).unwrap(), json);
            assert_eq!(serde_json::from_str::<Code>(&json).unwrap(), code);
        }
        assert_eq!(serde_json::from_str::<Code>("\"of-a-later-version\"").unwrap(), Code::Other);
    }
}
