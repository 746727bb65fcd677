//! The sentences about users who had to log in again.

use super::Unexplained;
use crate::describe;

pub(super) const NO_LOGIN: &str = "the workload has no `login`";

pub(super) fn logouts(found: &Unexplained) -> String {
    let Some(first) = found.first() else { return "0 logins forced by a fault".into() };
    let fault = describe::fault(first.fault);
    if found.forced.is_empty() {
        let doubt = format!(
            "{} after {fault}, which may be the expiry of sessions after {} s",
            describe::count(found.count(), "new login"),
            first.logout.age.as_secs()
        );
        let Some(life) = found.shortest_natural_life else { return doubt };
        return format!(
            "{doubt} (without a fault, they had expired at their use after {} s; with fewer \
             `workers`, each session is used more often)",
            life.as_secs()
        );
    }
    format!("{} forced, the first by {fault}", describe::count(found.forced.len(), "login"))
}

pub(super) fn not_tested(found: &Unexplained) -> String {
    format!(
        "that users stay logged in: {}; the drill's users logged in again without an error, so \
         limit that with the check `forced-logins`",
        logouts(found)
    )
}
