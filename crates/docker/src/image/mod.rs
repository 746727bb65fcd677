//! Builds the agent's image from the firedrill binary, with one part for each architecture (OCI Image Specification
//! v1.0). Equal binaries result in equal images with the same digest on every machine, so the image contains no
//! timestamps. Pure, except that the shared libraries of a dynamic binary are read from this machine.
//!
//! Layers are not compressed, because the digest would then depend on the version of the compressor. The targets and
//! [`crate::registry`] transfer the image.
//!
//! A static binary needs nothing else. For a dynamic one, as `cargo install` builds it, the image also contains its
//! loader and shared libraries.
//!
//! May use `error`.

mod archive;
mod elf;
mod fingerprint;
mod libraries;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use ring::digest::{SHA256, digest};
use serde_json::{Value, json};

pub use crate::error::ImageError;
pub use archive::archive;
pub use fingerprint::fingerprint;
pub use firedrill_core::image_reference::{DOCKER_HUB, Reference, ReferenceError};
use libraries::Libraries;

/// Path of the binary in the image.
pub const BINARY: &str = "firedrill";
/// Label with the [`fingerprint`] of the image's binary.
pub const BINARY_LABEL: &str = "firedrill.binary";

const INDEX: &str = "application/vnd.oci.image.index.v1+json";
const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const CONFIG: &str = "application/vnd.oci.image.config.v1+json";
const LAYER: &str = "application/vnd.oci.image.layer.v1.tar";

/// Content that is addressed by its digest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Blob {
    /// `sha256:` and 64 hexadecimal digits.
    pub digest: String,
    /// The media type for registries.
    pub media_type: &'static str,
    /// The content.
    pub bytes: Vec<u8>,
}

impl Blob {
    fn new(media_type: &'static str, bytes: Vec<u8>) -> Blob {
        Blob { digest: format!("sha256:{}", sha256(&bytes)), media_type, bytes }
    }

    fn from_json(media_type: &'static str, json: &Value) -> Blob {
        Blob::new(media_type, json.to_string().into_bytes())
    }

    /// Returns the descriptor for a manifest.
    fn descriptor(&self) -> Value {
        json!({"mediaType": self.media_type, "digest": self.digest, "size": self.bytes.len()})
    }
}

/// The image for one architecture.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Part {
    /// The architecture, as named in images: amd64 or arm64.
    pub architecture: &'static str,
    layer: Blob,
    config: Blob,
    manifest: Blob,
}

impl Part {
    /// Packs a binary into an image. For a dynamic binary, it adds the loader and the shared libraries that this
    /// machine uses for the file at `path`.
    pub fn new(binary: &[u8], path: &Path) -> Result<Part, ImageError> {
        let architecture = elf::architecture(binary)?;
        let libraries = match elf::loader(binary)? {
            None => Libraries::default(),
            Some(_) if architecture != this_machine() => {
                return Err(ImageError::NotStatic(architecture));
            }
            Some(loader) => Libraries::collect(&loader, path)?,
        };
        let mut files = tar::Builder::new(Vec::with_capacity(binary.len() + 4096));
        append(&mut files, BINARY, binary, 0o755)?;
        append_libraries(&mut files, &libraries)?;
        let mut environment = vec!["PATH=/".to_string()];
        if !libraries.search.is_empty() {
            environment.push(format!("LD_LIBRARY_PATH={}", libraries.search));
        }
        let layer = Blob::new(LAYER, files.into_inner()?);
        let config = json!({
            "architecture": architecture,
            "os": "linux",
            "config": {
                "Entrypoint": [format!("/{BINARY}")],
                "Env": environment,
                "Labels": {BINARY_LABEL: fingerprint(&mut &binary[..])?},
            },
            "rootfs": {"type": "layers", "diff_ids": [layer.digest]},
            "history": [{"created_by": "firedrill image"}],
        });
        let config = Blob::from_json(CONFIG, &config);
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": MANIFEST,
            "config": config.descriptor(),
            "layers": [layer.descriptor()],
        });
        Ok(Part { architecture, manifest: Blob::from_json(MANIFEST, &manifest), layer, config })
    }

    /// Returns the descriptor for an index.
    fn descriptor(&self) -> Value {
        let mut descriptor = self.manifest.descriptor();
        descriptor["platform"] = json!({"architecture": self.architecture, "os": "linux"});
        descriptor
    }
}

/// An image for one or more architectures.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Image {
    /// Parts by architecture.
    parts: BTreeMap<&'static str, Part>,
    /// The index of the parts, if there are several.
    index: Option<Blob>,
}

impl Image {
    /// Combines one or more parts into an image.
    pub fn new(first: Part, others: Vec<Part>) -> Result<Image, ImageError> {
        let mut parts = BTreeMap::from([(first.architecture, first)]);
        for part in others {
            if let Some(duplicate) = parts.insert(part.architecture, part) {
                return Err(ImageError::DuplicateArchitecture(duplicate.architecture));
            }
        }
        let several = parts.len() > 1;
        let index = several.then(|| {
            let manifests: Vec<Value> = parts.values().map(Part::descriptor).collect();
            let index = json!({"schemaVersion": 2, "mediaType": INDEX, "manifests": manifests});
            Blob::from_json(INDEX, &index)
        });
        Ok(Image { parts, index })
    }

    /// Returns the architectures of the image.
    pub fn architectures(&self) -> Vec<&'static str> {
        self.parts.keys().copied().collect()
    }

    /// Returns the layers and configs, to which the manifests refer.
    pub fn blobs(&self) -> impl Iterator<Item = &Blob> {
        self.parts.values().flat_map(|part| [&part.layer, &part.config])
    }

    /// Returns the manifests. The last one represents the whole image: the index, if there are several parts.
    pub fn manifests(&self) -> impl Iterator<Item = &Blob> {
        self.parts.values().map(|part| &part.manifest).chain(&self.index)
    }

    /// Returns the digest of the whole image.
    pub fn digest(&self) -> &str {
        self.manifests().last().map_or("", |manifest| &manifest.digest)
    }
}

/// Returns the SHA-256 digest in hexadecimal.
pub fn sha256(bytes: &[u8]) -> String {
    digest(&SHA256, bytes).as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Returns this machine's architecture, as named in images (GOARCH).
pub fn this_machine() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

/// Adds the files and entries for their folders: without an entry, some engines create folders that only root can
/// read.
fn append_libraries(archive: &mut tar::Builder<Vec<u8>>, libraries: &Libraries) -> io::Result<()> {
    let relative = |path: &Path| path.strip_prefix("/").map(Path::to_path_buf).unwrap_or_default();
    let folders = libraries.files.keys().flat_map(|path| path.ancestors().skip(1)).map(relative);
    for folder in folders.filter(|f| !f.as_os_str().is_empty()).collect::<BTreeSet<_>>() {
        let mut header = tar::Header::new_gnu();
        header.set_size(0);
        header.set_mode(0o755);
        header.set_entry_type(tar::EntryType::Directory);
        archive.append_data(&mut header, folder, io::empty())?;
    }
    for (path, bytes) in &libraries.files {
        append(archive, relative(path), bytes, 0o755)?;
    }
    Ok(())
}

fn append(
    archive: &mut tar::Builder<Vec<u8>>,
    path: impl AsRef<Path>,
    bytes: &[u8],
    mode: u32,
) -> io::Result<()> {
    let mut header = tar::Header::new_gnu();
    header.set_size(bytes.len() as u64);
    header.set_mode(mode);
    header.set_entry_type(tar::EntryType::Regular);
    archive.append_data(&mut header, path, bytes)
}

#[cfg(test)]
mod tests;
