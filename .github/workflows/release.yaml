# A release from a tag, `v` and the version of the packages: images for two kinds of processors and charts in the
# registry of the repository's owner, wheels, bills of materials and checksums on the release's page, provenance for all.
# `./dev release` makes the same on any machine; only the upload is left to this workflow.
# Started by hand, even on a tag, it tests and builds everything and publishes nothing.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  tests:
    needs: images # which refuses a tag of another version within minutes
    strategy:
      fail-fast: false # so that only a failed group has to run again
      matrix:
        group:
          - command
          - services
          - manifests
          - keda
          - clients
          - tools
          - images
          - kind
          - neighbours
          - engines-1
          - engines-2
          - engines-3
          - autoscalers-1
          - autoscalers-2
          - cluster-1
          - cluster-2
          - cluster-3
          - cluster-4
          - upgrades
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests of upgrades build earlier releases
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      # Programs, models and images of the tests take more than the 14 GB that a runner promises.
      - run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/share/swift /usr/local/.ghcup /opt/hostedtoolcache/CodeQL
      # Root runs the tests in a checkout of another user.
      - run: sudo git config --system --add safe.directory "$GITHUB_WORKSPACE"
      # Ubuntu may have promtool in a package of its own, on which this one depends.
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends prometheus
      # Ubuntu gives user namespaces only to its own Podman, and the rootless build uses conda-forge's.
      - if: matrix.group == 'images'
        run: sudo sysctl --write kernel.apparmor_restrict_unprivileged_userns=0
      # The runner has kind, which would be the default, but can't add nodes. The provider `host` needs root.
      - run: sudo env "PATH=$PATH" CI=true NOCTAYA_E2E_CLUSTER=host python3 dev test --release --group ${{ matrix.group }}
  images:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the label `revision` is the last commit that changed an image
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - run: ./dev release --only images
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.runner }}
          path: dist
          retention-days: 7 # a failed job can be run again within this time
          overwrite: true
  publish:
    needs: [tests, images]
    runs-on: ubuntu-24.04
    permissions:
      contents: write # the release
      packages: write # images and charts
      id-token: write # signs the provenance
      attestations: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - uses: actions/download-artifact@v7
        with:
          path: dist
          merge-multiple: true
      - run: ./dev release --only files
      - run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$GH_TOKEN"
      - run: ./dev release --upload
        if: ${{ github.event_name == 'push' }}
      - uses: actions/attest-build-provenance@v3
        if: ${{ github.event_name == 'push' && !github.event.repository.private }} # most plans have no attestations for private repositories
        with:
          subject-checksums: dist/SHA256SUMS
      - uses: actions/attest-build-provenance@v3
        if: ${{ github.event_name == 'push' && !github.event.repository.private }}
        with:
          subject-checksums: dist/IMAGES.sha256
      - run: find dist -maxdepth 1 -type f -print0 | xargs -0 gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes
        if: ${{ github.event_name == 'push' }}
