//! Ends TLS towards the caller and towards the real host, so that the proxy can read the requests.
//!
//! The handshake with the host comes first. The caller then gets the protocol that the host has chosen, and is asked
//! for a certificate only if the host has asked.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rustls::client::ResolvesClientCert;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{Accepted, Acceptor};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    AlertDescription, ClientConfig, DigitallySignedStruct, DistinguishedName, ServerConfig,
    SignatureScheme,
};
use tokio::net::TcpStream;
use tokio_rustls::server::StartHandshake;
use tokio_rustls::{TlsConnector, client};

use super::Interceptor;
use super::ends::{Side, Upstream};
use super::tls_stream::TlsStream;
use firedrill_core::condition::decryption::{DecryptedHost, Decryption};
use firedrill_record::history::calls::{CallFact, DecryptionError};

/// Node.js refuses a certificate without an alert: it closes the connection. So does a caller that gives up, or that
/// connects in advance. A caller that has done so this often, and has never sent a request, refuses the certificate.
const SILENT_CLOSES: u32 = 3;

/// What a node has shown of its trust in the certificate for one dependency.
#[derive(Debug, Default)]
pub(super) struct Trust {
    has_request: bool,
    silent_closes: u32,
}

/// The settings for the two handshakes of one dependency.
#[derive(Debug, Clone)]
pub(super) struct Decryptor {
    /// The name of the dependency.
    pub name: String,
    host: ServerName<'static>,
    to_host: ClientConfig,
    identity: Arc<SingleCertAndKey>,
}

impl Decryptor {
    pub fn all(decryption: &Decryption) -> impl Iterator<Item = Decryptor> {
        decryption.hosts.iter().filter_map(|(name, host)| {
            Decryptor::new(name, host, &decryption.system_authorities)
                .inspect_err(|error| tracing::warn!("cannot decrypt {name}: {error}"))
                .ok()
        })
    }

    fn new(
        name: &str,
        host: &DecryptedHost,
        system_authorities: &str,
    ) -> Result<Decryptor, Box<dyn std::error::Error>> {
        let provider = firedrill_http::tls::provider();
        let chain = CertificateDer::pem_slice_iter(host.chain.as_bytes());
        let key = PrivateKeyDer::from_pem_slice(host.key.as_bytes())?;
        let identity = CertifiedKey::from_der(chain.collect::<Result<_, _>>()?, key, &provider)?;
        // With its own chain, the list is never empty, even on a machine without authorities.
        let authorities = [system_authorities, &host.authorities, &host.chain].concat();
        let to_host = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(firedrill_http::tls::verifier(&authorities)?)
            .with_no_client_auth();
        let host = ServerName::try_from(host.name.clone())?;
        Ok(Decryptor { name: name.into(), host, to_host, identity: Arc::new(identity.into()) })
    }

    /// The name or the address of the host.
    pub fn host(&self) -> String {
        self.host.to_str().into()
    }

    /// Returns the decrypted ends: that of the caller, and that of the host. The caller's buffer must have its first
    /// message. `None`: the connection has ended.
    pub async fn open(
        &self,
        interceptor: &Interceptor,
        mut caller: Side,
        upstream: Upstream,
    ) -> Option<(Side, Side)> {
        let request = Arc::new(CertificateRequest::default());
        let connected = match read_hello(&caller.reader.buffer) {
            Ok(hello) => tokio::select! {
                host = self.connect(&hello, upstream, request.clone()) => {
                    host.map(|host| (hello, host))
                }
                () = caller.reader.await_close() => return None,
            },
            Err(error) => Err(error),
        };
        let is_asked = request.has_come.load(Ordering::Relaxed);
        let (hello, host) = match connected {
            Ok(connected) => connected,
            Err(error) => {
                interceptor.note_if_exhausted(&error);
                self.note(interceptor, cause_at_host(&error, is_asked));
                caller.reset();
                return None;
            }
        };

        let protocol = host.get_ref().1.alpn_protocol().map(<[u8]>::to_vec);
        let config = self.to_caller(protocol, is_asked).ok()?;
        let handshake = StartHandshake::from_parts(hello, caller.into_socket()?);
        match handshake.into_stream(Arc::new(config)).await {
            Ok(caller) if caller.get_ref().1.peer_certificates().is_some() => {
                self.note(interceptor, Some(DecryptionError::ClientCertificate));
                None
            }
            Ok(caller) => Some((
                Side::decrypted(TlsStream::new(caller)),
                Side::decrypted(TlsStream::new(host)),
            )),
            Err(error) => {
                match tls_error(&error) {
                    Some(error) => self.note(interceptor, Some(cause_at_caller(error))),
                    None => self.note_silent_close(interceptor),
                }
                None
            }
        }
    }

    async fn connect(
        &self,
        hello: &Accepted,
        mut upstream: Upstream,
        request: Arc<CertificateRequest>,
    ) -> io::Result<client::TlsStream<TcpStream>> {
        let mut config = self.to_host.clone();
        let offered = hello.client_hello().alpn().map(|all| all.map(<[u8]>::to_vec).collect());
        config.alpn_protocols = offered.unwrap_or_default();
        config.client_auth_cert_resolver = request;
        // In a resumed session, the host would not ask for a certificate.
        config.resumption = rustls::client::Resumption::disabled();
        let _ = upstream.get().await; // its error is in `upstream`
        let Some(socket) = upstream.side.and_then(Side::into_socket) else {
            return Err(upstream.error.unwrap_or(io::ErrorKind::ConnectionRefused.into()));
        };
        TlsConnector::from(Arc::new(config)).connect(self.host.clone(), socket).await
    }

    fn to_caller(
        &self,
        protocol: Option<Vec<u8>>,
        asks_for_certificate: bool,
    ) -> Result<ServerConfig, rustls::Error> {
        let builder = ServerConfig::builder_with_provider(self.to_host.crypto_provider().clone());
        let builder = builder.with_safe_default_protocol_versions()?;
        let builder = if asks_for_certificate {
            builder.with_client_cert_verifier(Arc::new(AnyCertificate))
        } else {
            builder.with_no_client_auth()
        };
        let mut config = builder.with_cert_resolver(self.identity.clone());
        config.alpn_protocols.extend(protocol);
        // No later connection has this configuration, so none could resume its session.
        config.send_tls13_tickets = 0;
        Ok(config)
    }

    /// Notes that the caller has sent a request, and so trusts the certificate.
    pub fn note_request(&self, interceptor: &Interceptor) {
        interceptor.trust.lock().entry(self.name.clone()).or_default().has_request = true;
    }

    /// Notes that the caller has closed a connection after it got the certificate, without a request.
    pub fn note_silent_close(&self, interceptor: &Interceptor) {
        let mut all = interceptor.trust.lock();
        let trust = all.entry(self.name.clone()).or_default();
        trust.silent_closes += 1;
        if !trust.has_request && trust.silent_closes >= SILENT_CLOSES {
            self.note(interceptor, Some(DecryptionError::CertificateRefused));
        }
    }

    /// Notes the error with which a decrypted connection has ended. In TLS 1.3, a host rejects a client only then.
    pub fn note_end(&self, interceptor: &Interceptor, error: &io::Error) {
        let missing = rustls::Error::AlertReceived(AlertDescription::CertificateRequired);
        if tls_error(error) == Some(&missing) {
            self.note(interceptor, Some(DecryptionError::ClientCertificate));
        }
    }

    fn note(&self, interceptor: &Interceptor, cause: Option<DecryptionError>) {
        if let Some(cause) = cause {
            let at = interceptor.log.now();
            interceptor.log.note(CallFact::NotDecrypted { to: self.name.clone(), at, cause });
        }
    }
}

fn read_hello(mut bytes: &[u8]) -> io::Result<Accepted> {
    let mut acceptor = Acceptor::default();
    while acceptor.read_tls(&mut bytes)? > 0 && !bytes.is_empty() {}
    let hello = acceptor.accept().map_err(|(error, _)| io::Error::other(error))?;
    hello.ok_or(io::ErrorKind::UnexpectedEof.into())
}

/// The error of TLS in an error of a connection.
fn tls_error(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}

/// Why the handshake with the host has failed. `None`: it would also have failed for the caller.
fn cause_at_host(error: &io::Error, is_asked: bool) -> Option<DecryptionError> {
    Some(match tls_error(error)? {
        rustls::Error::InvalidCertificate(reason) => {
            DecryptionError::HostNotVerified(match reason {
                rustls::CertificateError::UnknownIssuer | rustls::CertificateError::Other(_) => {
                    "its authority is unknown".into()
                }
                other => other.to_string(),
            })
        }
        _ if is_asked => DecryptionError::ClientCertificate,
        rustls::Error::AlertReceived(AlertDescription::InternalError) => return None,
        other => DecryptionError::Incompatible(other.to_string()),
    })
}

fn cause_at_caller(error: &rustls::Error) -> DecryptionError {
    match error {
        // Some versions of OpenSSL send their alert unencrypted.
        rustls::Error::AlertReceived(_) | rustls::Error::DecryptError => {
            DecryptionError::CertificateRefused
        }
        other => DecryptionError::Incompatible(other.to_string()),
    }
}

/// Notes whether a host asks for a certificate, and gives none.
#[derive(Debug, Default)]
struct CertificateRequest {
    has_come: AtomicBool,
}

impl ResolvesClientCert for CertificateRequest {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.has_come.store(true, Ordering::Relaxed);
        None
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// Asks a caller for a certificate, only to learn whether it has one. Such a connection is then closed.
#[derive(Debug)]
struct AnyCertificate;

impl ClientCertVerifier for AnyCertificate {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer,
        _: &[CertificateDer],
        _: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        firedrill_http::tls::provider().signature_verification_algorithms.supported_schemes()
    }
}
