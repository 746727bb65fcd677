//! Errors in backups, restores, and the checks of data protection.

use firedrill_record::history::protection::Place;

/// A part of a disaster recovery drill that cannot work.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)] // the messages describe the variants
pub enum ProtectionError {
    #[error("expected either a program with its arguments or a list of steps, found both")]
    ArgumentsAndSteps,
    #[error("`{name}` needs a workload of the model {}", .models.join(" or "))]
    Model { name: &'static str, models: &'static [&'static str] },
    #[error(
        "firedrill destroys only data that this run created, and this target is already running"
    )]
    NotCreated,
    #[error(
        "firedrill destroys only the folder `{{data}}`, and no node's `command` or `env` has it"
    )]
    NoDataFolder,
    #[error("this fault needs disks that the drill creates, and this target is already running")]
    ForeignDisks,
    #[error("the disks for this fault end with the drill, so `keep` cannot keep its containers")]
    KeptDisks,
    #[error("`keep` names volumes, which local nodes do not have")]
    KeepWithoutVolumes,
    #[error("firedrill does not start a Compose project for a copy")]
    ComposeCopy,
    #[error("only the check `data-loss` judges what a copy contains, and this scenario lacks it")]
    CopyWithoutCheck,
    #[error("the client sends its requests to a `url`, so it cannot read a copy")]
    CopyWithUrl,
    #[error("this command has no value for `{{{0}}}` on this target")]
    Placeholder(String),
    #[error("check `{0}` cannot tell the losses of a restore from others in this model")]
    CheckAcrossRestore(&'static str),
    #[error("expected at least one of links, data, backups and logs")]
    NoPlaces,
    #[error("firedrill cannot examine the {0} of pods")]
    PlaceInPods(Place),
    #[error("client `{0}` writes only numbers, which a search of files cannot recognise")]
    NoUniqueValues(&'static str),
    #[error("check `erasure` needs the operation `remove`")]
    NoRemove,
    #[error("check `erasure` searches the backups that the drill makes, and it makes none")]
    NoBackup,
    #[error("the nodes of a probe cannot depend on a leader")]
    ProbeOfLeader,
    #[error(
        "`plaintext: refused` needs a client `mysql`, because MySQL refuses only after the login"
    )]
    NoMysqlLogin,
    #[error("expected a duration such as 14d, found `{0}`")]
    Validity(String),
}

impl ProtectionError {
    /// How to fix the error.
    pub fn help(&self) -> Option<String> {
        let help = match self {
            Self::NotCreated => {
                "use `restore-copy`, which destroys nothing, or a target with `compose`"
            }
            Self::ForeignDisks => {
                "on Kubernetes, `machine-off` switches off the machines of pods; on Docker, use a \
                 target with `compose`"
            }
            Self::KeptDisks => "remove `keep`",
            Self::NoDataFolder => "let the nodes keep their data in `{data}`",
            Self::KeepWithoutVolumes => "let the nodes write to `{backups}` instead",
            Self::ComposeCopy => "start it in `run`, and name it with `project`",
            Self::CopyWithoutCheck => "add `data-loss: {at_most: DURATION}` to `checks`",
            Self::CopyWithUrl => "write `url: http://{address}`",
            Self::Placeholder(_) => {
                "see docs/disaster-recovery.md for the placeholders of each target"
            }
            Self::CheckAcrossRestore(_) => "use the model `set`, or leave out this check",
            Self::NoUniqueValues(_) => "use a client of a database, or `http`",
            Self::NoBackup => "add `backup`, or leave out `backups`",
            Self::NoRemove => "add it to `operations`",
            Self::ProbeOfLeader => "select `all` or `GROUP/all`",
            _ => return None,
        };
        Some(help.into())
    }
}
