//! A certificate authority that signs the certificates with which a proxy decrypts calls.
//!
//! Invariant: the key of the authority never leaves an [`Authority`].

use std::path::Path;
use std::time::{Duration, SystemTime};

use base64::prelude::{BASE64_STANDARD, Engine};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PublicKeyData, SignatureAlgorithm, SigningKey,
};
use rustls::SignatureScheme;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::sign::Signer;

use crate::{Error, tls};

/// How long before its creation a certificate is valid, for nodes whose clocks are behind.
const BACKDATING: Duration = Duration::from_secs(24 * 3600);
/// The length of a line in PEM format (RFC 7468).
const LINE_LENGTH: usize = 64;
/// The first byte of a certificate's version, and the positions of two of its fields (RFC 5280, section 4.1).
const VERSION_TAG: u8 = 0xa0;
const ISSUER_WITH_VERSION: usize = 3;
const SUBJECT_WITHOUT_VERSION: usize = 4;

/// An authority with its key.
pub struct Authority {
    issuer: Issuer<'static, Key>,
    /// Its certificate, and then those that have signed it.
    chain: Vec<CertificateDer<'static>>,
}

/// A certificate for a server, in PEM format.
pub struct Identity {
    /// The certificate, and then those of its authority.
    pub chain: String,
    /// Its key.
    pub key: String,
}

impl Authority {
    /// Makes a new authority that is valid for this time.
    pub fn generate(lifetime: Duration) -> Result<Authority, Error> {
        let key = KeyPair::generate()?;
        // The proxies' `HASHED_FILE` depends on this name.
        let mut params = params("firedrill, for one run", vec![], lifetime)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let certificate = params.self_signed(&key)?.der().clone();
        Authority::new(vec![certificate], &PrivateKeyDer::Pkcs8(key.serialize_der().into()))
    }

    /// Reads an authority from the file of its certificate, and its key in PEM format. `key_source` names the key in
    /// errors.
    pub fn read(cert: &Path, key: &str, key_source: &Path) -> Result<Authority, Error> {
        let key = tls::parse_key(key.as_bytes(), key_source.into())?;
        Authority::new(tls::certificates(cert)?, &key)
    }

    fn new(chain: Vec<CertificateDer<'static>>, key: &PrivateKeyDer) -> Result<Authority, Error> {
        let own = chain.first().ok_or(rcgen::Error::CouldNotParseCertificate)?;
        Ok(Authority { issuer: Issuer::from_ca_cert_der(own, Key::new(key)?)?, chain })
    }

    /// Its certificates in PEM format.
    pub fn certificates(&self) -> String {
        to_pem(&self.chain)
    }

    /// Signs a certificate for a host, and for these other names or addresses.
    pub fn sign(&self, host: &str, others: &[&str], lifetime: Duration) -> Result<Identity, Error> {
        let names = [host].iter().chain(others).map(ToString::to_string).collect();
        let mut params = params("firedrill's proxy", names, lifetime)?;
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate()?;
        let certificate = self.with_exact_issuer(params.signed_by(&key, &self.issuer)?.der())?;

        // Nothing else shows that the key belongs to the authority.
        let name = ServerName::try_from(host).map_err(|_| Error::InvalidServerName)?;
        tls::verifier(&self.certificates())?
            .verify_server_cert(&certificate, &[], &name, &[], UnixTime::now())
            .map_err(|error| Error::CannotSign(error.into()))?;
        Ok(Identity {
            chain: to_pem(&[certificate]) + &self.certificates(),
            key: pem_block("PRIVATE KEY", key.serialized_der()),
        })
    }

    /// Copies the authority's name into a certificate, and signs that again. rcgen keeps only one attribute of each
    /// type, so it changes a name such as `DC=com/DC=example`.
    fn with_exact_issuer(
        &self,
        certificate: &[u8],
    ) -> Result<CertificateDer<'static>, rcgen::Error> {
        let parts = elements(certificate)?;
        let mut fields = elements(&parts[0])?;
        let mut own_fields = elements(&elements(&self.chain[0])?[0])?;
        // Version 1 has no field for its version.
        own_fields.retain(|field| !field.starts_with(&[VERSION_TAG]));
        fields[ISSUER_WITH_VERSION] = own_fields.swap_remove(SUBJECT_WITHOUT_VERSION);

        let body = sequence(&fields);
        let signature = self.issuer.key().sign(&body)?;
        let signature = yasna::construct_der(|writer| {
            writer.write_bitvec_bytes(&signature, 8 * signature.len())
        });
        Ok(sequence(&[body, parts[1].clone(), signature]).into())
    }
}

/// The elements of a sequence in DER.
fn elements(sequence: &[u8]) -> Result<Vec<Vec<u8>>, rcgen::Error> {
    let found =
        yasna::parse_der(sequence, |reader| reader.collect_sequence_of(|one| one.read_der()));
    found.map_err(|_| rcgen::Error::CouldNotParseCertificate)
}

fn sequence(elements: &[Vec<u8>]) -> Vec<u8> {
    yasna::construct_der(|writer| {
        writer.write_sequence(|writer| {
            for element in elements {
                writer.next().write_der(element);
            }
        });
    })
}

/// The certificates of this file, or else those that the system trusts, in PEM format.
pub fn authorities(file: Option<&Path>) -> Result<String, Error> {
    let tls = tls::Tls { ca: file.map(Path::to_path_buf), ..tls::Tls::default() };
    Ok(to_pem(&tls.authorities()?))
}

fn params(name: &str, hosts: Vec<String>, lifetime: Duration) -> Result<CertificateParams, Error> {
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_before = (SystemTime::now() - BACKDATING).into();
    params.not_after = (SystemTime::now() + lifetime).into();
    Ok(params)
}

fn to_pem(certificates: &[CertificateDer]) -> String {
    certificates.iter().map(|der| pem_block("CERTIFICATE", der)).collect()
}

fn pem_block(label: &str, der: &[u8]) -> String {
    let lines = der.chunks(LINE_LENGTH / 4 * 3).map(|part| BASE64_STANDARD.encode(part) + "\n");
    format!(
        "-----BEGIN {label}-----\n{}-----END {label}-----\n",
        lines.into_iter().collect::<String>()
    )
}

/// A key that rustls has read. rcgen reads only PKCS #8, but OpenSSL and cfssl also write PKCS #1 and SEC 1.
struct Key {
    signer: Box<dyn Signer>,
    algorithm: &'static SignatureAlgorithm,
}

impl Key {
    fn new(key: &PrivateKeyDer) -> Result<Key, Error> {
        let key = any_supported_type(key)?;
        let algorithms = [
            (SignatureScheme::ECDSA_NISTP256_SHA256, &rcgen::PKCS_ECDSA_P256_SHA256),
            (SignatureScheme::ECDSA_NISTP384_SHA384, &rcgen::PKCS_ECDSA_P384_SHA384),
            (SignatureScheme::ED25519, &rcgen::PKCS_ED25519),
            (SignatureScheme::RSA_PKCS1_SHA256, &rcgen::PKCS_RSA_SHA256),
        ];
        let found = algorithms.into_iter().find_map(|(scheme, algorithm)| {
            Some(Key { signer: key.choose_scheme(&[scheme])?, algorithm })
        });
        Ok(found.ok_or(rcgen::Error::UnsupportedSignatureAlgorithm)?)
    }
}

impl PublicKeyData for Key {
    /// An issuer takes the identifier of its key from its certificate, so it needs no public key.
    fn der_bytes(&self) -> &[u8] {
        &[]
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.algorithm
    }
}

impl SigningKey for Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        self.signer.sign(message).map_err(|_| rcgen::Error::RemoteKeyError)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    #[test]
    fn name_of_an_authority_may_repeat_an_attribute() {
        let folder = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/fixtures"));
        let file = folder.join("authority-with-domain.pem");
        let authority = Authority::read(&file, &std::fs::read_to_string(&file).unwrap(), &file);
        assert!(authority.unwrap().sign("push.example.com", &[], HOUR).is_ok());
    }

    #[test]
    fn key_of_another_authority_is_refused() {
        let authority = Authority::generate(HOUR).unwrap();
        assert!(authority.sign("push.example.com", &["127.0.0.1"], HOUR).is_ok());
        let other = PrivateKeyDer::Pkcs8(KeyPair::generate().unwrap().serialize_der().into());
        let mixed = Authority::new(authority.chain, &other).unwrap();
        assert!(matches!(mixed.sign("push.example.com", &[], HOUR), Err(Error::CannotSign(_))));
    }
}
