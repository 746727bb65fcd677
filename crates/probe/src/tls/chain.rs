//! Finds how long the chain of certificates that a client uses is valid.
//!
//! A client prefers an authority that it trusts to the further certificates that a server sends, such as a root that an
//! older one has signed. So these do not count. The handshake checks the signatures; this module only follows names.

use jiff::Timestamp;
use tokio_rustls::rustls::pki_types::CertificateDer;

use super::wire::{Certificate, certificate};

/// When the first certificate of the chain expires, and whether it is that of an authority. `sent` begins with the
/// server's own.
pub fn first_expiry(
    sent: &[CertificateDer],
    trusted: &[CertificateDer],
) -> Option<(Timestamp, bool)> {
    let mut current = certificate(sent.first()?)?;
    let mut first = (current.expires_at, false);
    // The limit ends a cycle of names.
    for _ in 0..sent.len() + 2 {
        let Some(issuer) = issuer_in(trusted, &current).or_else(|| issuer_in(&sent[1..], &current))
        else {
            break;
        };
        first = first.min((issuer.expires_at, true));
        current = issuer;
    }
    Some(first)
}

/// Of several certificates of the issuer, the one that is valid for the longest time.
fn issuer_in<'a>(all: &'a [CertificateDer], signed: &Certificate) -> Option<Certificate<'a>> {
    let issuers = all.iter().filter_map(|der| certificate(der));
    let issuers =
        issuers.filter(|issuer| issuer.subject == signed.issuer && signed.issuer != signed.subject);
    issuers.max_by_key(|issuer| issuer.expires_at)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use tokio_rustls::rustls::pki_types::pem::PemObject;

    use super::*;

    /// `short` and `long` are the same authority, for 2 and for 60 days.
    const CERTIFICATES: &str = r#"
set -e
make() { openssl req -x509 -key key -out $1 -subj /CN=$2 -days $3 ${4:+-CA $4 -CAkey key}; }
openssl genpkey -algorithm ec -pkeyopt ec_paramgen_curve:prime256v1 -out key
make root root 90; make short middle 2 root; make long middle 60 root; make server shop 30 long
"#;

    #[test]
    fn only_the_chain_that_a_client_uses_counts() {
        let folder = tempfile::tempdir().unwrap();
        let made =
            Command::new("sh").args(["-c", CERTIFICATES]).current_dir(&folder).output().unwrap();
        assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        let read = |names: &str| {
            let one = |name| CertificateDer::from_pem_file(folder.path().join(name)).unwrap();
            names.split(' ').map(one).collect::<Vec<_>>()
        };
        let days = |sent, trusted| {
            let (at, is_authority) = first_expiry(&read(sent), &read(trusted)).unwrap();
            ((at.duration_since(Timestamp::now()).as_hours() + 12) / 24, is_authority)
        };
        assert_eq!(days("server short", "root"), (2, true));
        assert_eq!([days("server long", "root"), days("server short", "long")], [(30, false); 2]);
    }
}
