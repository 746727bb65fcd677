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
    CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
};

use crate::error::{Error, VERSION_1};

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

impl Tls {
    /// Reads the files. The error names the file and what is wrong with it.
    pub fn config(&self) -> Result<ClientConfig, Error> {
        self.config_for(Trust::Name)
    }

    /// Like [`Tls::config`], for a client that trusts these servers.
    pub fn config_for(&self, trust: Trust) -> Result<ClientConfig, Error> {
        let provider = provider();
        let name = self.name()?;
        let verifier: Arc<dyn ServerCertVerifier> = match trust {
            Trust::Anything => Arc::new(NoVerifier(Arc::clone(&provider))),
            _ => {
                let roots = Arc::new(self.roots()?);
                let inner =
                    WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider));
                let inner = inner.build().map_err(Error::NoUsableAuthority)?;
                let pinned = self.ca.as_deref().map(certificates).transpose()?.unwrap_or_default();
                Arc::new(Verifier { inner, name, any_name: trust == Trust::Authority, pinned })
            }
        };
        let builder = ClientConfig::builder_with_provider(provider);
        let builder = builder.with_safe_default_protocol_versions()?;
        let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
        match &self.identity {
            None => Ok(builder.with_no_client_auth()),
            Some((cert, key)) => {
                let chain = certificates(cert)?;

                builder.with_client_auth_cert(chain, private_key(key)?).map_err(|e| {
                    if is_version_1(&e) {
                        Error::Version1Certificate { path: cert.clone() }
                    } else {
                        Error::KeyMismatch {
                            key: key.clone(),
                            cert: cert.clone(),
                            source: e.into(),
                        }
                    }
                })
            }
        }
    }

    /// Parses `server_name`.
    pub fn name(&self) -> Result<Option<ServerName<'static>>, Error> {
        let name = self.server_name.clone().map(ServerName::try_from).transpose();
        name.map_err(|_| Error::InvalidServerName)
    }

    /// The certificates of `ca`, or else those that the system trusts.
    pub fn authorities(&self) -> Result<Vec<CertificateDer<'static>>, Error> {
        self.ca
            .as_deref()
            .map_or_else(|| Ok(rustls_native_certs::load_native_certs().certs), certificates)
    }

    fn roots(&self) -> Result<RootCertStore, Error> {
        let mut roots = RootCertStore::empty();
        match &self.ca {
            Some(file) => {
                for certificate in certificates(file)? {
                    roots.add(certificate).map_err(|e| Error::InvalidAuthority {
                        path: file.clone(),
                        source: e.into(),
                    })?;
                }
            }
            None => {
                let found = rustls_native_certs::load_native_certs().certs;
                roots.add_parsable_certificates(found);
                if roots.is_empty() {
                    return Err(Error::NoSystemAuthorities);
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

/// The cryptography of all TLS connections.
#[expect(deprecated, reason = "only aws-lc-rs has post-quantum algorithms, and deny.toml bans it")]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// The usual verification of servers, with the authorities in this PEM text.
pub fn verifier(authorities: &str) -> Result<Arc<dyn ServerCertVerifier>, Error> {
    let pinned: Vec<_> = CertificateDer::pem_slice_iter(authorities.as_bytes()).flatten().collect();
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(pinned.iter().cloned());
    let inner = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider());
    let inner = inner.build().map_err(Error::NoUsableAuthority)?;
    Ok(Arc::new(Verifier { inner, name: None, any_name: false, pinned }))
}

/// For connections without TLS: it trusts no authority, and reads no file.
pub fn plain() -> Result<ClientConfig, Error> {
    let builder = ClientConfig::builder_with_provider(provider());
    let builder = builder.with_safe_default_protocol_versions()?;
    Ok(builder.with_root_certificates(RootCertStore::empty()).with_no_client_auth())
}

/// Reads a PEM file with at least one certificate.
pub(crate) fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, Error> {
    let text = read(file)?;
    let path = file.to_path_buf();
    match CertificateDer::pem_slice_iter(&text).collect::<Result<Vec<_>, _>>() {
        Err(source) => Err(Error::InvalidCertificate { path, source }),
        Ok(chain) if !chain.is_empty() => Ok(chain),
        Ok(_) if is_der(&text) => Err(Error::DerCertificate { path }),
        Ok(_) => Err(Error::NoCertificate { path }),
    }
}

fn private_key(file: &Path) -> Result<PrivateKeyDer<'static>, Error> {
    parse_key(&read(file)?, file.into())
}

/// `path` names the source of the text in errors.
pub(crate) fn parse_key(text: &[u8], path: PathBuf) -> Result<PrivateKeyDer<'static>, Error> {
    if memchr::memmem::find(text, b"ENCRYPTED").is_some() {
        return Err(Error::EncryptedKey { path });
    }
    PrivateKeyDer::from_pem_slice(text).map_err(|source| {
        if is_der(text) { Error::DerKey { path } } else { Error::NoKey { path, source } }
    })
}

fn read(file: &Path) -> Result<Vec<u8>, Error> {
    std::fs::read(file).map_err(|source| Error::Read { path: file.into(), source })
}

/// Whether a file may be in DER format, which begins with the tag of a sequence.
fn is_der(text: &[u8]) -> bool {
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
    ) -> Result<ServerCertVerified, rustls::Error> {
        let name = self.name.as_ref().unwrap_or(server_name);
        // rustls compares the name last.
        match self.inner.verify_server_cert(end_entity, intermediates, name, ocsp_response, now) {
            Err(rustls::Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if self.any_name => Ok(ServerCertVerified::assertion()),
            // A certificate that is its own authority. rustls has verified its dates before this error.
            Err(rustls::Error::InvalidCertificate(CertificateError::Other(_)))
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
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.inner.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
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
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

/// What a message says of a connection that failed because of a certificate.
pub const REJECTED: &str = "TLS: certificate rejected";

/// Describes why a request got no answer.
pub fn describe(error: &reqwest::Error) -> String {
    if error.is_timeout() {
        return "time-out".into();
    }
    rejection(error).unwrap_or_else(|| super::root_cause(error))
}

/// Explains why the client or the server rejected a certificate. `None`: the error has another cause.
pub fn rejection(error: &reqwest::Error) -> Option<String> {
    find(error).and_then(describe_rejection)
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
        rustls::Error::InvalidMessage(_) => Some(NOT_USED.into()),
        other => describe_rejection(other),
    }
}

/// Explains why no request to this URL succeeds, if the server answers only with TLS, or only without it.
pub async fn wrong_scheme(url: Option<&str>) -> Option<&'static str> {
    let url = url?;
    let (other, hint) = match url.strip_prefix("https://") {
        Some(rest) => (format!("http://{rest}"), NOT_USED),
        None => (url.replacen("http://", "https://", 1), EXPECTED),
    };
    (!accepts_scheme(url).await && accepts_scheme(&other).await).then_some(hint)
}

/// Whether the server answers with the protocol of this URL.
async fn accepts_scheme(url: &str) -> bool {
    let Ok(trust_all) = Tls::default().config_for(Trust::Anything) else { return false };
    let http = reqwest::Client::builder()
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .timeout(std::time::Duration::from_secs(1))
        .tls_backend_preconfigured(trust_all)
        .build();
    let Ok(http) = http else { return false };
    let is_secure = url.starts_with("https:");
    match http.request(reqwest::Method::OPTIONS, url).send().await {
        // Many servers answer requests without TLS by this status, or redirect them.
        Ok(response) => {
            is_secure || !(response.status() == 400 || response.status().is_redirection())
        }
        // The server understood the handshake, and refused it.
        Err(e) => is_secure && matches!(find(&e), Some(rustls::Error::AlertReceived(_))),
    }
}

/// rustls has no variant for this error, and does not export the type of its source.
fn is_version_1(error: &rustls::Error) -> bool {
    format!("{error:?}").contains("UnsupportedCertVersion")
}

/// Explains why the client or the server rejected a certificate.
fn describe_rejection(error: &rustls::Error) -> Option<String> {
    let remedy = match error {
        rustls::Error::InvalidCertificate(cause) => match cause {
            _ if is_version_1(error) => VERSION_1,
            CertificateError::NotValidForNameContext { presented, .. } if presented.is_empty() => {
                "the common name does not count: the server needs a certificate with the extension \
                 `subjectAltName`"
            }
            CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
                "the server needs a new certificate"
            }
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                "`tls: {server_name: NAME}` sets the name to expect"
            }
            _ => "`tls: {ca: FILE}` names the authority to trust",
        },
        rustls::Error::AlertReceived(_) => "`tls: {cert: FILE, key: FILE}` identifies the client",
        _ => return None,
    };
    Some(format!("{REJECTED}: {error}; {remedy}"))
}

/// Returns the TLS error that caused this error.
pub fn find<'a>(error: &'a (dyn std::error::Error + 'static)) -> Option<&'a rustls::Error> {
    type Shared = Arc<dyn std::error::Error + Send + Sync>;
    let mut next = Some(error);
    while let Some(error) = next {
        if let Some(tls) = error.downcast_ref::<rustls::Error>() {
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
