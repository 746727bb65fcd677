//! Packs an image into one tar archive for all common tools: an OCI layout for containerd, Podman and Skopeo, with
//! the additional manifest for `docker load` (Docker Image Specification v1.2). Both refer to the same blobs. Pure.

use std::collections::BTreeSet;
use std::io;

use serde_json::json;

use super::{Blob, Image, Part, Reference, append};

/// Returns the part for `docker load`, whose manifest does not support multiple architectures.
fn for_docker<'a>(image: &'a Image, architecture: &str) -> Option<&'a Part> {
    image.parts.get(architecture).or_else(|| image.parts.values().next())
}

/// Returns the path of a blob in the layout.
fn path(blob: &Blob) -> String {
    format!("blobs/{}", blob.digest.replacen(':', "/", 1))
}

/// Packs an image under this name. `architecture` selects the part for `docker load` if the image has several.
pub fn archive(image: &Image, name: &Reference, architecture: &str) -> io::Result<Vec<u8>> {
    let blobs: Vec<&Blob> = image.blobs().chain(image.manifests()).collect();
    let size: usize = blobs.iter().map(|blob| blob.bytes.len() + 1024).sum();
    let mut archive = tar::Builder::new(Vec::with_capacity(size + (1 << 14)));
    append(&mut archive, "oci-layout", br#"{"imageLayoutVersion":"1.0.0"}"#, 0o644)?;

    let mut top = match (&image.index, image.parts.values().next()) {
        (None, Some(part)) => part.descriptor(),
        (Some(index), _) => index.descriptor(),
        (None, None) => json!({}),
    };
    // The specification's annotation contains only the tag; containerd needs the full name.
    top["annotations"] = json!({
        "io.containerd.image.name": name.canonical(),
        "org.opencontainers.image.ref.name": name.tag,
    });
    let index = json!({"schemaVersion": 2, "mediaType": super::INDEX, "manifests": [top]});
    append(&mut archive, "index.json", index.to_string().as_bytes(), 0o644)?;

    let docker: Vec<_> = for_docker(image, architecture)
        .map(|part| {
            let config = path(&part.config);
            let layer = path(&part.layer);
            json!({"Config": config, "RepoTags": [name.to_string()], "Layers": [layer]})
        })
        .into_iter()
        .collect();
    append(&mut archive, "manifest.json", json!(docker).to_string().as_bytes(), 0o644)?;

    let mut written = BTreeSet::new();
    for blob in blobs {
        if written.insert(&blob.digest) {
            append(&mut archive, path(blob), &blob.bytes, 0o644)?;
        }
    }
    archive.into_inner()
}
