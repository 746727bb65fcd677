//! TLS 1.3 between a runner and a generator. Both derive the same key pair from the drill's token, and accept only a
//! peer that has it (raw public keys, RFC 7250). The token itself is never sent.

use std::io;
use std::sync::Arc;

use rustls::client::AlwaysResolvesClientRawPublicKeys;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, ring, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, ServerName, UnixTime};
use rustls::server::AlwaysResolvesServerRawPublicKeys;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, ServerConfig,
    SignatureScheme,
};
use sha2::{Digest, Sha256};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

/// What precedes the 32 bytes of an Ed25519 key in PKCS #8 (RFC 8410).
const PKCS8_START: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

/// The key pair of a token.
#[derive(Debug)]
struct Key {
    pair: Arc<CertifiedKey>,
    provider: Arc<CryptoProvider>,
}

impl Key {
    fn of(token: &str) -> Result<Arc<Key>, Error> {
        let bytes = [PKCS8_START, &Sha256::digest(token)[..]].concat();
        let private = ring::sign::any_eddsa_type(&PrivatePkcs8KeyDer::from(bytes))?;
        let public = private.public_key().ok_or(Error::NoCertificatesPresented)?.to_vec();
        let pair = Arc::new(CertifiedKey::new(vec![public.into()], private));
        Ok(Arc::new(Key { pair, provider: firedrill_http::tls::provider() }))
    }

    fn require_same(&self, key: &CertificateDer) -> Result<(), Error> {
        self.pair.cert.contains(key).then_some(()).ok_or(CertificateError::UnknownIssuer.into())
    }
}

/// The methods that the verifiers of both ends have in common.
macro_rules! verify_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(rustls::PeerIncompatible::Tls12NotOffered.into())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            key: &CertificateDer,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let algorithms = &self.provider.signature_verification_algorithms;
            verify_tls13_signature_with_raw_key(message, &key[..].into(), signature, algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ED25519]
        }

        fn requires_raw_public_keys(&self) -> bool {
            true
        }
    };
}

impl ServerCertVerifier for Key {
    fn verify_server_cert(
        &self,
        key: &CertificateDer,
        _: &[CertificateDer],
        _: &ServerName,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.require_same(key).map(|()| ServerCertVerified::assertion())
    }

    verify_signatures!();
}

impl ClientCertVerifier for Key {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        key: &CertificateDer,
        _: &[CertificateDer],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.require_same(key).map(|()| ClientCertVerified::assertion())
    }

    verify_signatures!();
}

/// The handshake of the runner.
pub(super) async fn accept(stream: TcpStream, token: &str) -> io::Result<TlsStream<TcpStream>> {
    let config = Key::of(token).and_then(|key| {
        let own = AlwaysResolvesServerRawPublicKeys::new(key.pair.clone());
        let builder = ServerConfig::builder_with_provider(key.provider.clone());
        let builder = builder.with_protocol_versions(&[&TLS13])?.with_client_cert_verifier(key);
        Ok(builder.with_cert_resolver(Arc::new(own)))
    });
    stream.set_nodelay(true)?;
    let acceptor = TlsAcceptor::from(Arc::new(config.map_err(io::Error::other)?));
    Ok(acceptor.accept(stream).await?.into())
}

/// The handshake of a generator.
pub(super) async fn connect(stream: TcpStream, token: &str) -> io::Result<TlsStream<TcpStream>> {
    let config = Key::of(token).and_then(|key| {
        let own = AlwaysResolvesClientRawPublicKeys::new(key.pair.clone());
        let builder = ClientConfig::builder_with_provider(key.provider.clone());
        let builder = builder.with_protocol_versions(&[&TLS13])?.dangerous();
        Ok(builder.with_custom_certificate_verifier(key).with_client_cert_resolver(Arc::new(own)))
    });
    stream.set_nodelay(true)?;
    let connector = TlsConnector::from(Arc::new(config.map_err(io::Error::other)?));
    Ok(connector.connect(stream.peer_addr()?.ip().into(), stream).await?.into())
}
