//! TLS of the clients: which servers they trust, and how they identify themselves.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};

/// The TLS options of a client.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tls {
    /// The authorities to trust (PEM). `None`: those of the system.
    pub ca: Option<PathBuf>,
    /// The client's certificate and its key (PEM).
    pub identity: Option<(PathBuf, PathBuf)>,
    /// The name to expect in the server's certificate. `None`: the host of the connection.
    pub server_name: Option<String>,
}

/// The configuration of a client that trusts no server, for connections without TLS.
pub fn trusting_none() -> Result<ClientConfig, String> {
    let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().map_err(|e| e.to_string())?;
    Ok(builder.with_root_certificates(RootCertStore::empty()).with_no_client_auth())
}

impl Tls {
    /// Reads the files. The error names the file and what is wrong with it.
    pub fn config(&self) -> Result<ClientConfig, String> {
        self.config_for(Trust::Name)
    }

    /// Like [`Tls::config`], for a client that trusts these servers.
    pub fn config_for(&self, trust: Trust) -> Result<ClientConfig, String> {
        let provider = Arc::new(ring::default_provider());
        let name = self.name()?;
        let verifier: Arc<dyn ServerCertVerifier> = match trust {
            Trust::Anything => Arc::new(NoVerifier(Arc::clone(&provider))),
            _ => {
                let roots = Arc::new(self.roots()?);
                let inner =
                    WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider));
                let inner = inner.build().map_err(|e| format!("no usable authority: {e}"))?;
                let pinned = self.ca.as_deref().map(certificates).transpose()?.unwrap_or_default();
                Arc::new(Verifier { inner, name, any_name: trust == Trust::Authority, pinned })
            }
        };
        let builder = ClientConfig::builder_with_provider(provider);
        let builder = builder.with_safe_default_protocol_versions().map_err(|e| e.to_string())?;
        let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
        match &self.identity {
            None => Ok(builder.with_no_client_auth()),
            Some((cert, key)) => {
                let chain = certificates(cert)?;
                let private = private_key(key)?;
                builder.with_client_auth_cert(chain, private).map_err(|e| match is_version_1(&e) {
                    true => format!("{}: {VERSION_1}", cert.display()),
                    false => {
                        format!("{} does not belong to {}: {e}", key.display(), cert.display())
                    }
                })
            }
        }
    }

    pub fn name(&self) -> Result<Option<ServerName<'static>>, String> {
        let name = self.server_name.clone().map(ServerName::try_from).transpose();
        name.map_err(|_| "`server_name` is neither a host name nor an IP address".into())
    }

    fn roots(&self) -> Result<RootCertStore, String> {
        let mut roots = RootCertStore::empty();
        match &self.ca {
            Some(file) => {
                for certificate in certificates(file)? {
                    let refused = |e| format!("{}: not an authority: {e}", file.display());
                    roots.add(certificate).map_err(refused)?;
                }
            }
            None => {
                let found = rustls_native_certs::load_native_certs().certs;
                roots.add_parsable_certificates(found);
                if roots.is_empty() {
                    return Err("the system has no list of authorities: install \
                        `ca-certificates`, or set `tls: {ca: FILE}`"
                        .into());
                }
            }
        }
        Ok(roots)
    }
}

/// Which servers a client trusts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trust {
    /// Servers with a certificate of a trusted authority for the expected name.
    Name,
    /// Servers with a certificate of a trusted authority.
    Authority,
    /// All servers.
    Anything,
}

/// For connections without TLS: it trusts no authority, and reads no file.
pub fn plain() -> Result<ClientConfig, String> {
    let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().map_err(|e| e.to_string())?;
    Ok(builder.with_root_certificates(RootCertStore::empty()).with_no_client_auth())
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let shown = file.display();
    let text = read(file)?;
    let all = CertificateDer::pem_slice_iter(&text).collect::<Result<Vec<_>, _>>();
    let all = all.map_err(|e| format!("{shown}: cannot be read as a certificate: {e}"))?;
    match all.is_empty() {
        true if is_binary(&text) => Err(format!(
            "{shown}: it is not in PEM format; convert it: `openssl x509 -inform der -in {shown} \
             -out FILE`"
        )),
        true => Err(format!("{shown}: it contains no certificate in PEM format")),
        false => Ok(all),
    }
}

fn private_key(file: &Path) -> Result<PrivateKeyDer<'static>, String> {
    let shown = file.display();
    let text = read(file)?;
    if memchr::memmem::find(&text, b"ENCRYPTED").is_some() {
        return Err(format!(
            "{shown}: the key is encrypted with a password; decrypt it: `openssl pkey -in {shown} \
             -out FILE`"
        ));
    }
    PrivateKeyDer::from_pem_slice(&text).map_err(|e| match is_binary(&text) {
        true => format!(
            "{shown}: it is not in PEM format; convert it: `openssl pkey -inform der -in {shown} \
             -out FILE`"
        ),
        false => format!("{shown}: no private key: {e}"),
    })
}

fn read(file: &Path) -> Result<Vec<u8>, String> {
    std::fs::read(file).map_err(|e| format!("{}: {e}", file.display()))
}

/// Whether a file may be in DER format, which begins with the tag of a sequence.
fn is_binary(text: &[u8]) -> bool {
    text.first() == Some(&0x30)
}

/// The usual verification, with another expected name where one is given.
#[derive(Debug)]
struct Verifier {
    inner: Arc<WebPkiServerVerifier>,
    name: Option<ServerName<'static>>,
    /// Whether to accept certificates for other names.
    any_name: bool,
    /// The certificates in the `ca` file. A server may use one of them itself.
    pinned: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let name = self.name.as_ref().unwrap_or(server_name);
        // rustls compares the name last.
        match self.inner.verify_server_cert(end_entity, intermediates, name, ocsp_response, now) {
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if self.any_name => Ok(ServerCertVerified::assertion()),
            // A certificate that is its own authority. rustls has verified its dates before this error.
            Err(Error::InvalidCertificate(CertificateError::Other(_)))
                if self.pinned.iter().any(|pinned| pinned == end_entity) =>
            {
                if !self.any_name {
                    verify_server_name(&ParsedCertificate::try_from(end_entity)?, name)?;
                }
                Ok(ServerCertVerified::assertion())
            }
            verified => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}

/// Accepts all certificates. It does not read them, because some servers have one that rustls does not support.
#[derive(Debug)]
struct NoVerifier(Arc<CryptoProvider>);

impl ServerCertVerifier for NoVerifier {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

/// What a message says of a connection that failed because of a certificate.
pub const REJECTED: &str = "TLS: certificate rejected";

/// Why a request got no answer.
pub fn explained(error: &reqwest::Error) -> String {
    if error.is_timeout() {
        return "time-out".into();
    }
    rejection(error).unwrap_or_else(|| super::innermost(error))
}

/// Explains why the client or the server rejected a certificate. `None`: the error has another cause.
pub fn rejection(error: &reqwest::Error) -> Option<String> {
    find(error).and_then(rejected)
}

/// What a message says of a server that does not answer a TLS handshake, but other requests.
pub const NOT_USED: &str =
    "the server does not use TLS on this port; remove `tls`, or change the port";

/// What a message says of a server that answers only with TLS.
pub const EXPECTED: &str = "the server expects TLS; set `tls`, such as `{ca: FILE}`";

/// Explains an error that another attempt would not change, and names the option to set. `None`: the error has another
/// cause.
pub fn mismatch(error: &(dyn std::error::Error + 'static)) -> Option<String> {
    match find(error)? {
        Error::InvalidMessage(_) => Some(NOT_USED.into()),
        other => rejected(other),
    }
}

/// Explains why no request to this URL succeeds, if the server answers only with TLS, or only without it.
pub async fn wrong_scheme(url: Option<&str>) -> Option<&'static str> {
    let url = url?;
    let (other, why) = match url.strip_prefix("https://") {
        Some(rest) => (format!("http://{rest}"), NOT_USED),
        None => (url.replacen("http://", "https://", 1), EXPECTED),
    };
    (!speaks(url).await && speaks(&other).await).then_some(why)
}

/// Whether the server answers with the protocol of this URL.
async fn speaks(url: &str) -> bool {
    let Ok(any) = Tls::default().config_for(Trust::Anything) else { return false };
    let http = reqwest::Client::builder()
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .timeout(std::time::Duration::from_secs(1))
        .tls_backend_preconfigured(any)
        .build();
    let Ok(http) = http else { return false };
    let is_secure = url.starts_with("https:");
    match http.request(reqwest::Method::OPTIONS, url).send().await {
        // Many servers answer requests without TLS by this status, or redirect them.
        Ok(answer) => is_secure || !(answer.status() == 400 || answer.status().is_redirection()),
        // The server understood the handshake, and refused it.
        Err(e) => is_secure && matches!(find(&e), Some(Error::AlertReceived(_))),
    }
}

/// The remedy for a certificate without extensions, which older versions of `openssl x509 -req` create by default.
const VERSION_1: &str = "the certificate has X.509 version 1, which is not supported; issue one \
    of version 3, for example with the extension `subjectAltName`";

/// rustls has no variant for this error, and does not export the type of its source.
fn is_version_1(error: &Error) -> bool {
    format!("{error:?}").contains("UnsupportedCertVersion")
}

/// Explains why the client or the server rejected a certificate.
fn rejected(error: &Error) -> Option<String> {
    use CertificateError as Wrong;
    let remedy = match error {
        Error::InvalidCertificate(wrong) => match wrong {
            _ if is_version_1(error) => VERSION_1,
            Wrong::NotValidForNameContext { presented, .. } if presented.is_empty() => {
                "the common name does not count: the server needs a certificate with the extension \
                 `subjectAltName`"
            }
            Wrong::Expired | Wrong::ExpiredContext { .. } => "the server needs a new certificate",
            Wrong::NotValidForName | Wrong::NotValidForNameContext { .. } => {
                "`tls: {server_name: NAME}` sets the name to expect"
            }
            _ => "`tls: {ca: FILE}` names the authority to trust",
        },
        Error::AlertReceived(_) => "`tls: {cert: FILE, key: FILE}` identifies the client",
        _ => return None,
    };
    Some(format!("{REJECTED}: {error}; {remedy}"))
}

/// Returns the TLS error that caused this error.
pub fn find<'a>(error: &'a (dyn std::error::Error + 'static)) -> Option<&'a Error> {
    type Shared = Arc<dyn std::error::Error + Send + Sync>;
    let mut next = Some(error);
    while let Some(error) = next {
        if let Some(tls) = error.downcast_ref::<Error>() {
            return Some(tls);
        }
        // The source of an I/O error is that of the error in it, not that error itself. The same applies to an `Arc`.
        next = match (error.downcast_ref::<std::io::Error>(), error.downcast_ref::<Shared>()) {
            (Some(io), _) if io.get_ref().is_some() => io.get_ref().map(|inner| inner as _),
            (_, Some(shared)) => Some(&**shared),
            _ => error.source(),
        };
    }
    None
}
