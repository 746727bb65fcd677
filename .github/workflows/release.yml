name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  packages:
    strategy:
      matrix:
        include:
          - {runner: ubuntu-24.04, architecture: amd64}
          - {runner: ubuntu-24.04-arm, architecture: arm64}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Compare the tag with the version in Cargo.toml
        run: |
          version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)
          if [[ "v$version" != "$GITHUB_REF_NAME" ]]; then
            echo "::error file=Cargo.toml::the tag is $GITHUB_REF_NAME, the version $version"
            exit 1
          fi
      - name: Install Rust
        run: |
          rustup toolchain install 1.100.1 --profile minimal
          rustup default 1.100.1
      - run: make dist
      - name: Run a drill with the packed binary
        run: |
          sudo dpkg --install target/packages/*.deb
          cd "$RUNNER_TEMP"
          firedrill run /usr/share/doc/firedrill/scenarios/leader-killed.yaml
      - name: Publish install.sh only once
        if: matrix.architecture != 'amd64'
        run: rm target/packages/install.sh
      - uses: actions/upload-artifact@v6
        with:
          name: packages-${{ matrix.architecture }}
          path: target/packages/
          if-no-files-found: error

  publish:
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write # to create the release
      packages: write # to push the image
    steps:
      - uses: actions/download-artifact@v7
        with:
          path: packages
          merge-multiple: true
      - name: Push the image for both architectures
        env:
          GITHUB_TOKEN: ${{ secrets.GITHUB_TOKEN }}
        run: |
          (cd packages && sha256sum --check ./*.sha256)
          version=${GITHUB_REF_NAME#v}
          for architecture in amd64 arm64; do
            tar --extract --gzip --file "packages/firedrill-$version-linux-$architecture.tar.gz"
          done
          # Repository names in a registry must be lower-case.
          image=ghcr.io/${GITHUB_REPOSITORY,,}:$version
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GITHUB_TOKEN"
          "firedrill-$version-linux-amd64/firedrill" image --tag "$image" --push \
            --binary "firedrill-$version-linux-amd64/firedrill" \
            --binary "firedrill-$version-linux-arm64/firedrill"
          docker logout ghcr.io
      - name: Create the release
        env:
          GH_TOKEN: ${{ secrets.GITHUB_TOKEN }}
        run: |
          gh release create "$GITHUB_REF_NAME" packages/* --repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes
