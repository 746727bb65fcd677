//! The defects of all simulated systems, and the checks that must find them.

use firedrill::check::{RunCheck, Spec};

use super::services::{
    application, autoscaler, backups, broker, dependencies, deploys, devices, disks, gateways,
    monitoring, outages, regions, runbooks, sessions, shops, workers,
};
use super::store;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defect {
    Store(store::Defect),
    Application(application::Defect),
    Broker(broker::Defect),
    Monitoring(monitoring::Defect),
    Autoscaler(autoscaler::Defect),
    Backups(backups::Defect),
    Disks(disks::Defect),
    Dependencies(dependencies::Defect),
    Deploys(deploys::Defect),
    Devices(devices::Defect),
    Gateways(gateways::Defect),
    Outages(outages::Pattern),
    SlowerRelease,
    Runbooks(runbooks::Defect),
    Regions(regions::Defect),
    Shops(shops::Defect),
    Workers(workers::Defect),
    Sessions(sessions::Defect),
}

/// Returns the defects that a check exists to find. A new check needs an entry: without one, it does not compile,
/// or panics if its enum is `non_exhaustive`.
pub fn found_by(check: &RunCheck) -> Vec<Defect> {
    let of_store = |defects: &[store::Defect]| defects.iter().copied().map(Defect::Store).collect();
    match &check.spec {
        Spec::Probe(_) => monitoring::PROBE_DEFECTS.map(Defect::Monitoring).into(),
        Spec::Alert(_) => monitoring::ALERT_DEFECTS.map(Defect::Monitoring).into(),
        spec @ Spec::LostWrites(_) => {
            let late = [
                disks::Defect::SyncsLater,
                disks::Defect::SyncsAfterAnswer,
                disks::Defect::SkipsLastSync,
                disks::Defect::SkipsFlush,
            ];
            let others = vec![
                Defect::Regions(regions::Defect::SkipsKey),
                Defect::Shops(shops::Defect::Forgets),
                Defect::Shops(shops::Defect::Lags),
            ];
            [of_store(store::found_by(spec)), late.map(Defect::Disks).into(), others].concat()
        }
        spec @ (Spec::Availability(_) | Spec::Recovery(_)) => {
            let mut defects: Vec<Defect> = [
                of_store(store::found_by(spec)),
                deploys::DEFECTS.map(Defect::Deploys).into(),
                outages::DEFECTS.map(Defect::Outages).into(),
                runbooks::OUTAGE_DEFECTS.map(Defect::Runbooks).into(),
            ]
            .concat();
            if spec.name() == "recovery" {
                defects.push(Defect::Regions(regions::Defect::WestFails));
                defects.push(Defect::Regions(regions::Defect::WestHangs));
            }
            defects
        }
        check if check.judges_protection() => {
            let of_backups: &[_] = match check.name() {
                "data-loss" => &[backups::Defect::LaggingBackup, backups::Defect::ReusesSnapshot],
                "erasure" => &[backups::Defect::ForgetsRemovals, backups::Defect::SoftDeletes],
                "revocation" => &[backups::Defect::ForgetsRemovals],
                "no-plaintext" => &[
                    backups::Defect::ClearText,
                    backups::Defect::EncodedText,
                    backups::Defect::LogsValues,
                ],
                name => panic!("{name} needs a defect"),
            };
            let mut defects: Vec<_> = of_backups.iter().copied().map(Defect::Backups).collect();
            if check.name() == "data-loss" {
                defects.extend(runbooks::DATA_DEFECTS.map(Defect::Runbooks));
            }
            defects
        }
        Spec::Delivery(_) => {
            let of_brokers = broker::DELIVERY_DEFECTS.map(Defect::Broker);
            let of_devices = devices::DELIVERY_DEFECTS.map(Defect::Devices);
            [&of_brokers[..], &of_devices, &[Defect::Gateways(gateways::Defect::Silent)]].concat()
        }
        Spec::Reconnect(_) => {
            let of_brokers = broker::RECONNECT_DEFECTS.map(Defect::Broker);
            [&of_brokers[..], &[Defect::Devices(devices::Defect::SlowReconnect)]].concat()
        }
        Spec::Scaling(_) => autoscaler::DEFECTS.map(Defect::Autoscaler).into(),
        Spec::Calls(_) => dependencies::DEFECTS.map(Defect::Dependencies).into(),
        Spec::Invariant(_) => vec![Defect::Shops(shops::Defect::ChargesTwice)],
        Spec::BackToNormal(_) => workers::DEFECTS.map(Defect::Workers).into(),
        Spec::ForcedLogins(_) => vec![Defect::Sessions(sessions::Defect::InMemory)],
        Spec::Regression(_) => vec![Defect::SlowerRelease],
        spec => of_store(store::found_by(spec)),
    }
}
