//! Builds the agent's image from the running binary alone, and loads it through the engine's API, without a registry
//! or a Dockerfile. The image's tag consists of a hash of the binary and the run's ID, so an engine never uses an
//! outdated image. The hash omits the shared libraries of a dynamic binary, because each image contains a complete
//! set of them.
//!
//! Runs of the same binary share the image, and the last one to end deletes it. The engine does not lock an image while
//! it deletes it, so the image can disappear during any call of another run, which then loads it again.

use std::collections::{BTreeSet, HashMap};
use std::fs::File;
use std::io::{self, Read, Seek};
use std::path::Path;
use std::time::{Duration, Instant};

use bollard::Docker as Api;
use bollard::errors::Error as ApiError;
use bollard::models::ContainerCreateBody;
use bollard::query_parameters::InspectImageOptions;
use bollard::query_parameters::{
    CreateContainerOptionsBuilder, ImportImageOptions, ListImagesOptions, ListImagesOptionsBuilder,
    RemoveImageOptions, TagImageOptionsBuilder,
};
use futures::StreamExt;
use hyper::body::Bytes;
use tokio::time::sleep;

use crate::api::engine::{connect, is_already_done, is_not_found};
use crate::error::{Error, ImageError, describe};
use crate::image::{BINARY_LABEL, Image, Part, Reference, archive, fingerprint, this_machine};
use firedrill_platform::api;

/// The repository name of the agent's images.
const REPOSITORY: &str = "firedrill/agent";
/// The running program, even if an upgrade has replaced its file.
pub(crate) const SELF: &str = "/proc/self/exe";
/// The maximum length of the run's ID in an image tag. A tag has at most 128 characters.
const SUFFIX_MAX: usize = 100;
/// How long a container of the image may take to disappear after it has ended.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(3);
/// The delay between two attempts to remove the image.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How often an image is loaded before the engine's error counts.
const LOAD_ATTEMPTS: usize = 3;

/// Makes sure that the engine has the agent's image, and returns the image's name, which is unique to this run. The
/// image is loaded only if no other run uses it. The engine deletes the image with its last name, so an image that
/// existed before the run remains.
pub(crate) async fn ensure(api: &Api, binary: &Path, run: &str) -> Result<String, Error> {
    let build_error = |source: ImageError| Error::BuildImage { binary: binary.into(), source };
    // Keep one file open throughout, because an upgrade may replace the file at this path.
    let open = File::open(binary).map_err(|e| build_error(e.into()))?;
    let hashed = blocking(open, |file| Ok(fingerprint(file)?)).await;
    let (file, hash) = hashed.map_err(build_error)?;
    let tag = format!("{hash}-{}", suffix(run));
    let name = format!("{REPOSITORY}:{tag}");
    let existing = tags(api).await?;
    if existing.contains(&name) {
        return Ok(name);
    }
    // Another run may have loaded the same image, or `firedrill image --docker`, under any name.
    let label = format!("{BINARY_LABEL}={hash}");
    let filters = HashMap::from([("label", vec![label.as_str()])]);
    let options = ListImagesOptionsBuilder::default().filters(&filters).build();
    let candidate = api.list_images(Some(options)).await;
    for candidate in candidate? {
        if tag_as(api, &candidate.id, &tag).await? {
            return Ok(name);
        }
    }
    let reference: Reference = name.parse()?;
    let path = binary.to_path_buf();
    let packed = blocking(file, move |file| pack(file, &path, &reference)).await;
    let (_, archive) = packed.map_err(build_error)?;
    load_archive(api, archive, &name).await?;
    Ok(name)
}

/// Returns the image of the open binary at `path`, as an archive. Blocks.
fn pack(binary: &mut File, path: &Path, name: &Reference) -> Result<Vec<u8>, ImageError> {
    let mut bytes = vec![];
    binary.rewind()?;
    binary.read_to_end(&mut bytes)?;
    let image = Image::new(Part::new(&bytes, path)?, vec![])?;
    Ok(archive(&image, name, this_machine())?)
}

/// Gives an image another tag. Returns `false` if the engine refuses, as it does if the image is being deleted.
async fn tag_as(api: &Api, image: &str, tag: &str) -> Result<bool, Error> {
    let options = TagImageOptionsBuilder::default().repo(REPOSITORY).tag(tag).build();
    match api.tag_image(image, Some(options)).await {
        Ok(()) => Ok(true),
        Err(e) if is_refusal(&e) => Ok(false),
        Err(e) => Err(Error::Image { name: format!("{REPOSITORY}:{tag}"), source: e.into() }),
    }
}

/// Creates a container from a run's image. Loads the image again if it has been removed in the meantime.
pub(crate) async fn create_container(
    api: &Api,
    run: &str,
    name: &str,
    body: ContainerCreateBody,
) -> Result<String, Error> {
    let options = CreateContainerOptionsBuilder::default().name(name).build();
    let created = api.create_container(Some(options.clone()), body.clone()).await;
    let created = match created {
        // The engine has the same status for other missing objects.
        Err(e) if is_not_found(&e) && describe(&e).contains("No such image") => {
            let image = ensure(api, Path::new(SELF), run).await?;
            let body = ContainerCreateBody { image: Some(image), ..body };
            api.create_container(Some(options), body).await
        }
        created => created,
    };
    Ok(created?.id)
}

/// Removes a run's image, unless the engine had it before the run or another container uses it.
pub(crate) async fn release(api: &Api, run: &str) -> Result<(), Error> {
    let suffix = format!("-{}", suffix(run));
    for name in tags(api).await?.iter().filter(|name| name.ends_with(&suffix)) {
        let deadline = Instant::now() + REMOVAL_TIMEOUT;
        loop {
            match api.remove_image(name, None::<RemoveImageOptions>, None).await {
                Ok(_) => break,
                Err(e) if is_not_found(&e) => break,
                // A container that has ended may not have been removed yet.
                Err(e) if is_already_done(&e) && Instant::now() < deadline => {
                    sleep(POLL_INTERVAL).await
                }
                Err(e) if is_already_done(&e) => {
                    tracing::info!("image {name} was not removed: {}", describe(&e));
                    break;
                }
                Err(e) => return Err(Error::Image { name: name.into(), source: e.into() }),
            }
        }
    }
    Ok(())
}

/// The runs that have an image, in the form that [`suffix`] returns.
pub(crate) async fn owners(api: &Api) -> Result<BTreeSet<String>, Error> {
    let owner = |name: &String| {
        let (hash, run) = name.strip_prefix(REPOSITORY)?.strip_prefix(':')?.split_once('-')?;
        let is_hash = hash.len() == 16 && hash.chars().all(|c| c.is_ascii_hexdigit());
        is_hash.then(|| run.to_string())
    };
    Ok(tags(api).await?.iter().filter_map(owner).collect())
}

/// The names of all agent images.
async fn tags(api: &Api) -> Result<BTreeSet<String>, Error> {
    let all = api.list_images(None::<ListImagesOptions>).await?;
    let names = all.iter().flat_map(|image| &image.repo_tags).map(|name| without_registry(name));
    Ok(names.filter(|name| name.starts_with(&format!("{REPOSITORY}:"))).map(String::from).collect())
}

/// Podman puts a registry before each name that has none.
fn without_registry(name: &str) -> &str {
    name.strip_prefix("docker.io/").or(name.strip_prefix("localhost/")).unwrap_or(name)
}

/// Converts a run's ID to a part of an image tag. Keeps the end of the ID, which is unique to the run.
pub(crate) fn suffix(run: &str) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() { c } else { '_' };
    let plain: String = run.chars().map(plain).collect();
    plain[plain.len().saturating_sub(SUFFIX_MAX)..].to_string()
}

/// Processes a file on a thread that may block, so that other tasks continue.
async fn blocking<T: Send + 'static>(
    mut file: File,
    work: impl FnOnce(&mut File) -> Result<T, ImageError> + Send + 'static,
) -> Result<(File, T), ImageError> {
    let work = move || work(&mut file).map(|result| (file, result));
    tokio::task::spawn_blocking(work).await.map_err(io::Error::other)?
}

/// Loads an image archive into the engine that the environment names. Blocks.
pub fn load(archive: Vec<u8>, name: &str) -> Result<(), Error> {
    let loaded = api::block_on(async || load_archive(&connect(None).await?, archive, name).await);
    loaded.map_err(Error::runtime)?
}

/// Loads an image archive. Tries again if the engine refuses, because another run may be deleting the same image.
async fn load_archive(api: &Api, archive: Vec<u8>, name: &str) -> Result<(), Error> {
    let archive = Bytes::from(archive);
    let mut attempt = 1;
    loop {
        match import(api, archive.clone(), name).await {
            Err(e) if is_refusal(&e) && attempt < LOAD_ATTEMPTS => attempt += 1,
            Err(e) => return Err(Error::Image { name: name.into(), source: e.into() }),
            Ok(()) => return Ok(()),
        }
    }
}

async fn import(api: &Api, archive: Bytes, name: &str) -> Result<(), ApiError> {
    let body = bollard::body_full(archive);
    let mut steps = std::pin::pin!(api.import_image(ImportImageOptions::default(), body, None));
    while let Some(step) = steps.next().await {
        step?;
    }
    // An engine may accept an archive in which it finds no image.
    api.inspect_image(name, None::<InspectImageOptions>).await.map(drop)
}

/// Whether the engine answered with an error, as opposed to a failed connection.
fn is_refusal(error: &ApiError) -> bool {
    matches!(error, ApiError::DockerResponseServerError { .. } | ApiError::DockerStreamError { .. })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::mock::{MockResponse, mock_engine};

    const LOADED: MockResponse = (200, r#"{"stream":"Loaded image: agent:1"}"#);
    const BROKEN: MockResponse = (200, r#"{"errorDetail":{"message":"failed to get digest"}}"#);
    const FOUND: MockResponse = (200, "{}");
    const ABSENT: MockResponse = (404, r#"{"message":"No such image: agent:1"}"#);

    #[tokio::test]
    async fn image_that_is_deleted_while_it_loads_is_loaded_again() {
        let (api, remaining) = mock_engine(&[LOADED, ABSENT, BROKEN, LOADED, FOUND]).await;
        load_archive(&api, b"archive".into(), "agent:1").await.unwrap();
        assert_eq!(*remaining.lock(), []);
    }

    #[tokio::test]
    async fn archive_without_an_image_fails_after_three_attempts() {
        let (api, remaining) = mock_engine(&[LOADED, ABSENT].repeat(3)).await;
        let error = load_archive(&api, b"archive".into(), "agent:1").await.unwrap_err();
        assert_eq!(error.to_string(), "image agent:1: No such image: agent:1");
        assert_eq!(*remaining.lock(), []);
    }

    #[tokio::test]
    async fn image_has_an_owner_under_the_name_that_podman_gives_it() {
        let images = r#"[{"Id":"1","ParentId":"","RepoDigests":[],"Created":0,"Size":0,
            "SharedSize":0,"Labels":{},"Containers":0,
            "RepoTags":["docker.io/firedrill/agent:0123456789abcdef-run"]}]"#;
        let (api, _) = mock_engine(&[(200, images)]).await;
        assert_eq!(owners(&api).await.unwrap(), BTreeSet::from(["run".into()]));
    }

    #[tokio::test]
    async fn image_that_is_deleted_while_it_is_tagged_counts_as_gone() {
        let (api, _) =
            mock_engine(&[(500, r#"{"message":"failed to get digest"}"#), (201, "")]).await;
        assert!(!tag_as(&api, "sha256:1", "1").await.unwrap());
        assert!(tag_as(&api, "sha256:1", "1").await.unwrap());
    }
}
