//! Ends a drill whose proxy cannot decrypt a call. The calls then fail because of firedrill, and not of the system.

use std::future::pending;

use super::context::Context;
use crate::error::Abort;
use firedrill_platform::Target;
use firedrill_record::history::calls::{CallFact, DecryptionError};
use firedrill_record::inventory::NodeId;

/// Keeps the first fact that reports such a call.
pub(super) fn note(context: &Context, node: &NodeId, fact: &CallFact) {
    if let CallFact::NotDecrypted { to, cause, .. } = fact
        && context.decryption_failure.borrow().is_none()
    {
        context.decryption_failure.send_replace(Some(describe(node, to, cause)));
    }
}

/// Returns when there has been such a call.
pub(super) async fn await_failure(context: &Context) -> Abort {
    let mut changes = context.decryption_failure.subscribe();
    let failure = changes.wait_for(Option::is_some).await.ok().and_then(|found| found.clone());
    match failure {
        Some(message) => Abort::NotDecrypted(message),
        None => pending().await,
    }
}

/// If a drill has ended early after such a call, makes that its reason. A node's start or the first request may have
/// failed for it.
pub(super) async fn explain<T>(
    context: &Context,
    target: &dyn Target,
    result: Result<T, Abort>,
) -> Result<T, Abort> {
    let Err(abort) = result else { return result };
    let Some(network) = target.network() else { return Err(abort) };
    // An interrupted drill must heal at once.
    let reports = context.unless_stopped(network.calls(false)).await;
    for report in reports.unwrap_or_default() {
        report.facts.iter().for_each(|fact| note(context, &report.node, fact));
    }
    Err(context.decryption_failure.borrow().clone().map_or(abort, Abort::NotDecrypted))
}

fn describe(node: &NodeId, to: &str, cause: &DecryptionError) -> String {
    match cause {
        DecryptionError::CertificateRefused => format!(
            "{node} refuses the certificate with which firedrill decrypts {to}; make its program \
             trust the authority of `decrypt.cert`, or with `decrypt: true`, the file in \
             $FIREDRILL_CA: add it to a file of authorities that the node writes itself, import it \
             for Java, or give $SSL_CERT_FILE to an SDK with its own list, as in \
             `stripe.ca_bundle_path`; if it pins the certificate, remove `decrypt`"
        ),
        DecryptionError::ClientCertificate => format!(
            "{to} wants a client certificate of {node}, which firedrill cannot pass on; remove \
             `decrypt`, or call a test host that wants none"
        ),
        DecryptionError::HostNotVerified(reason) => format!(
            "firedrill does not accept the certificate of {to}: {reason}; check its `host`, and \
             name a private authority in its `ca`"
        ),
        DecryptionError::Incompatible(reason) => format!(
            "firedrill cannot decrypt the calls from {node} to {to}: {reason}; both ends need TLS \
             1.2 or newer with a current cipher, or remove `decrypt`"
        ),
        _ => format!("firedrill cannot decrypt the calls from {node} to {to}"),
    }
}
