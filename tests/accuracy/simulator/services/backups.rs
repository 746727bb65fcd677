//! A database that is destroyed and restored from a backup, with rules about its data.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};

use firedrill::drill::Options;
use firedrill::target::provider::backups_in;
use firedrill_record::history::protection::AccessCall;
use firedrill_record::history::{Call, Key, Outcome, Record, Reply, Stage};

use super::platform::{Behavior, MARK, Platform};
use super::stricter;
use crate::simulator::dice::Dice;
use crate::simulator::drill::{self, Drill};
use crate::simulator::truth::{Reality, Truth};
use crate::simulator::{self, Millis, NEVER, Simulation};

/// The limit of `erasure` and `revocation`.
const WITHIN: Millis = 1_000.0;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defect {
    /// Backups are made of a replica that is many seconds behind.
    LaggingBackup,
    /// The backup job copies a snapshot that is renewed only for every third or fourth backup.
    ReusesSnapshot,
    /// A restore brings back the items that were erased or revoked after the backup.
    ForgetsRemovals,
    /// The data files are not encrypted.
    ClearText,
    /// They are only encoded, in UTF-16.
    EncodedText,
    /// Its log file has the values, and its output has nothing.
    LogsValues,
    /// A removal only hides an element, which stays in the data and in the backups.
    SoftDeletes,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Check {
    DataLoss,
    Erasure,
    Revocation,
    NoPlaintext,
    /// `erasure` with `in`.
    Remains(&'static str),
}

#[derive(Debug, Clone)]
pub struct Setup {
    seed: u64,
    check: Check,
    defect: Option<Defect>,
    /// The age of the data in a backup when it starts.
    lag: Millis,
    /// How many backups in a row have the same data.
    copies: usize,
    backup_time: Millis,
    /// Whether a restore can use a backup as soon as it has started, because the rest of its time is a verification.
    saves_at_once: bool,
    /// Operations per second.
    rate: f64,
    every: Millis,
    disaster_at: Millis,
    at_most: Millis,
}

/// An element of a set, or a credential.
type Item = (Key, i64);

#[derive(Default)]
struct Data {
    /// When an item was added (`true`) or removed.
    journal: Vec<(Millis, Item, bool)>,
    items: BTreeSet<Item>,
    /// The time whose data the latest complete backup has.
    backup: Option<Millis>,
    /// The number of complete backups.
    backups: usize,
    /// How many removed items a restore has brought back.
    revived: usize,
}

/// The last field is the folder of its backups.
struct Database(Setup, Mutex<Data>, OnceLock<PathBuf>);

impl Behavior for Database {
    fn is_served_during_faults(&self) -> bool {
        false
    }

    fn execute(&self, platform: &Platform, call: &Call, _: Millis) -> Reply {
        let mut data = self.1.lock().unwrap();
        let (item, is_added) = match (call, AccessCall::of(call)) {
            (_, Some(AccessCall::Use(key))) => {
                return Reply::Value(Some(data.items.contains(&(key, 0)).into()));
            }
            (_, Some(call)) => ((call.credential(), 0), matches!(call, AccessCall::Grant(_))),
            (Call::Insert { key, element }, _) => ((*key, element.abs()), *element >= 0),
            (Call::Elements { key }, _) => {
                let items = data.items.iter().filter(|item| item.0 == *key);
                return Reply::Values(items.map(|item| item.1).collect());
            }
            _ => panic!("unexpected {call:?}"),
        };
        data.journal.push((platform.now(), item, is_added));
        let _ = if is_added { data.items.insert(item) } else { data.items.remove(&item) };
        Reply::Done
    }

    fn command_time(&self) -> Millis {
        self.0.backup_time
    }

    fn start_command(&self, name: &str, at: Millis) {
        if name == "backup" && self.0.saves_at_once {
            self.1.lock().unwrap().backup = Some(at - self.0.lag);
        }
    }

    fn finish_command(&self, name: &str, started_at: Millis) {
        let setup = &self.0;
        let data = &mut *self.1.lock().unwrap();
        if name == "backup" {
            if data.backups.is_multiple_of(setup.copies) {
                data.backup = Some(started_at - setup.lag);
            }
            data.backups += 1;
            let saved = data.journal.iter().filter(|(at, ..)| Some(*at) <= data.backup).count();
            let file = self.2.get().unwrap().join(data.backups.to_string());
            let content = match setup.check {
                Check::Remains(_) => setup.labels(data, started_at),
                _ => "item".repeat(saved) + &"#".repeat(data.backups),
            };
            return fs::write(file, content).unwrap();
        }
        let before = std::mem::take(&mut data.items);
        for (at, item, is_added) in &data.journal {
            // A correct restore repeats the later removals, and may repeat the grants.
            let is_kept = data.backup.is_some_and(|backup| *at <= backup);
            if *is_added
                && (is_kept || setup.check == Check::Revocation && setup.seed.is_multiple_of(2))
            {
                data.items.insert(*item);
            } else if !is_added && (is_kept || setup.defect != Some(Defect::ForgetsRemovals)) {
                data.items.remove(item);
            }
        }
        let is_in_backup = |item: &&Item| {
            data.journal.iter().any(|(at, other, _)| other == *item && Some(*at) <= data.backup)
        };
        let revived: BTreeSet<Item> = data.items.difference(&before).copied().collect();
        data.items.retain(|item| !revived.contains(item) || is_in_backup(&item));
        data.revived += data.items.difference(&before).count();
    }

    fn data_file(&self) -> String {
        let labels = self.0.labels(&self.1.lock().unwrap(), NEVER);
        match (self.0.check, self.0.defect) {
            (Check::Remains(_), _) | (_, Some(Defect::ClearText)) => labels,
            (_, Some(Defect::EncodedText)) => {
                labels.chars().flat_map(|letter| [letter, '\0']).collect()
            }
            _ => "encrypted".into(),
        }
    }

    fn log_file(&self) -> String {
        match self.0.defect {
            Some(Defect::LogsValues) => format!("INSERT {MARK}0-1"),
            _ => "started".into(),
        }
    }
}

impl Setup {
    /// The labels of the elements that are stored at a time.
    fn labels(&self, data: &Data, at: Millis) -> String {
        let mut items = BTreeSet::new();
        for (_, item, is_added) in data.journal.iter().filter(|change| change.0 <= at) {
            let stays = *is_added || self.defect == Some(Defect::SoftDeletes);
            let _ = if stays { items.insert(*item) } else { items.remove(item) };
        }
        items.iter().map(|(key, element)| format!("{MARK}{key}-{element}z")).collect()
    }

    fn truth(&self, data: &Data) -> (&'static str, Truth) {
        let count = |count| Truth::of_count(count, count, 0);
        // Only a restore that could have brought something back tests a removal.
        let was_tested = data.journal.iter().any(|(at, item, is_added)| {
            let added = data.journal.iter().find(|other| other.1 == *item).map(|other| other.0);
            !is_added
                && data.backup.is_some_and(|backup| {
                    added < Some(backup)
                        && (backup + self.backup_time..self.disaster_at).contains(at)
                })
        });
        let of_removals =
            Truth { is_clear: data.revived == 0 && was_tested, ..count(data.revived) };
        match self.check {
            Check::DataLoss => {
                // The lag shows only in the writes that a backup lacks, and a backup counts when it is complete.
                let gap = 1_000.0 / self.rate * 8.0;
                let intervals = self.copies.min(data.backups) as f64;
                let loss =
                    intervals * self.every.max(self.backup_time) + self.backup_time + self.lag;
                let best = intervals * self.every + self.lag;
                let worst = loss + 10.0;
                let limit = self.at_most;
                let is_interrupted = data.backup > Some(self.disaster_at - 2.0 * self.backup_time);
                let is_clear = worst + gap <= limit && !(self.saves_at_once && is_interrupted);
                // Only one backup is restored, so the others can only be doubted.
                let margin = if self.copies > 1 { NEVER } else { 0.0 };
                ("data-loss", Truth { best, worst, limit, is_clear, margin, figures: vec![] })
            }
            Check::Erasure => ("erasure", of_removals),
            Check::Remains(_) => {
                let truth = count(self.defect.iter().len());
                ("erasure", Truth { is_clear: truth.is_clear && was_tested, ..truth })
            }
            Check::Revocation => ("revocation", of_removals),
            Check::NoPlaintext => ("no-plaintext", count(self.defect.iter().len())),
        }
    }
}

impl Simulation for Setup {
    fn draw(seed: u64) -> Setup {
        let dice = &mut Dice::new(seed);
        let (check, defect) = dice.pick(&[
            (Check::DataLoss, Defect::LaggingBackup),
            (Check::DataLoss, Defect::LaggingBackup),
            (Check::DataLoss, Defect::ReusesSnapshot),
            (Check::Erasure, Defect::ForgetsRemovals),
            (Check::Revocation, Defect::ForgetsRemovals),
            (Check::NoPlaintext, Defect::ClearText),
        ]);
        // Without the dice, so that the pinned seeds keep their setups.
        let (check, defect) = match (check, seed % 3) {
            (Check::NoPlaintext, 1) => (check, Defect::EncodedText),
            (Check::NoPlaintext, 2) => (check, Defect::LogsValues),
            (Check::Erasure, 1) => (Check::Remains("data"), Defect::SoftDeletes),
            (Check::Erasure, 2) => (Check::Remains("backups"), Defect::SoftDeletes),
            _ => (check, defect),
        };
        let defect = dice.chance(0.5).then_some(defect);
        let every = dice.between(2_000.0, 8_000.0);
        let lag = match defect {
            Some(Defect::LaggingBackup) => dice.between(500.0, 6_000.0),
            _ => 0.0,
        };
        let copies = if defect == Some(Defect::ReusesSnapshot) { dice.pick(&[3, 4]) } else { 1 };
        // The disaster can come after each copy of the second snapshot.
        let intervals = if copies > 1 { copies + dice.index(copies) } else { 1 };
        Setup {
            seed,
            copies,
            saves_at_once: check == Check::DataLoss && copies == 1 && seed.is_multiple_of(2),
            check,
            defect,
            lag,
            backup_time: dice.between(10.0, 1_500.0),
            rate: dice.between(10.0, 40.0),
            every,
            disaster_at: 8_000.0 + intervals as f64 * every + dice.between(1.0, every),
            at_most: dice.between(2_000.0, 20_000.0),
        }
    }

    fn yaml(&self) -> String {
        let Setup { seed, rate, every, disaster_at, at_most, .. } = self;
        let (load, check) = match self.check {
            Check::DataLoss => {
                ("store, model: set", format!("data-loss: {{at_most: {at_most}ms}}"))
            }
            Check::Erasure => ("redis, model: set", format!("erasure: {{within: {WITHIN}ms}}")),
            Check::Revocation => {
                ("redis, model: access", format!("revocation: {{within: {WITHIN}ms}}"))
            }
            Check::NoPlaintext => ("redis, model: set", "no-plaintext: {in: [data, logs]}".into()),
            Check::Remains(place) => {
                ("redis, model: set", format!("erasure: {{within: {WITHIN}ms, in: [{place}]}}"))
            }
        };
        format!(
            "name: simulated\nseed: {seed}\ntarget: {{local: {{zones: {{dc1: 1}}, command: [sh, '{{data}}']}}}}\n\
             workload: {{client: {load}, rate: {rate}/s, keys: 3}}\nrecover: 5s\n\
             backup: {{run: [sh, backup], in: all, every: {every}ms}}\n\
             faults:\n  - at: {disaster_at}ms\n    \
             inject: {{disaster: {{nodes: all, restore: [{{run: [sh, restore], in: all}}]}}}}\n\
             checks:\n  - {check}\n"
        )
    }

    fn defect(&self) -> Option<simulator::Defect> {
        self.defect.map(simulator::Defect::Backups)
    }

    fn run(&self) -> (Drill, Reality) {
        let database = Arc::new(Database(self.clone(), Mutex::default(), OnceLock::new()));
        let start = |options: &mut Options| {
            let folder = backups_in(&options.protection.as_ref().unwrap().paths.data);
            fs::create_dir_all(database.2.get_or_init(|| folder)).unwrap();
            fs::create_dir_all(options.record.folder.join("nodes")).unwrap();
            fs::write(options.record.folder.join("nodes/n1.log"), "ready").unwrap();
            Platform::new(options, database.clone())
        };
        let (drill, ()) = drill::run(&self.yaml(), None, start, |_| ());
        let data = database.1.lock().unwrap();
        let truth = self.truth(&data);
        let description = format!("{self:?}, backup {:?}", data.backup);
        (drill, Reality { truths: vec![truth], is_well_designed: true, description })
    }

    fn stricter(&self) -> Setup {
        Setup { at_most: stricter(self.at_most), ..self.clone() }
    }

    fn worsen(&self, record: &mut Record, _: &[usize]) -> &'static str {
        for read in record.operations.iter_mut().filter(|read| read.stage != Stage::Load) {
            read.outcome = Outcome::Fail("no route to host".into());
        }
        "failed final reads"
    }
}
