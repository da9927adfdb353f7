# .ci/run tests each push and each pull request. The nightly suites run every night, each in a job of its own. A tag v*, or a
# request, runs all of these and the release suites. A push to main that passes becomes images, and a tag also becomes a release.
#
# The demo's MySQL images come from Debian sid, which can break on any day. A release waits neither for them nor for their tests.
#
# The repository's settings say where images go: the variables REGISTRY (a host and a folder) and REGISTRY_USER, the secret
# REGISTRY_PASSWORD. Without REGISTRY none are made.
name: ci
on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  workflow_dispatch:
  schedule:
    - cron: "17 2 * * *"
permissions:
  contents: read

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      commands: ${{ steps.list.outputs.commands }}
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with: {persist-credentials: false}
      - id: list
        run: python3 .github/plan.py "$(python3 tests/run.py --list nightly)" "$(python3 tests/run.py --list release)" >>"$GITHUB_OUTPUT"

  test:
    name: ${{ matrix.command }}
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        command: ${{ fromJSON(needs.plan.outputs.commands) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # Debian 12, as root, and free to start a Docker Engine of its own. Without --init, nothing would reap orphaned processes.
    container:
      image: debian:bookworm
      options: --init --privileged --shm-size=4g --cgroupns=host -v /sys/fs/cgroup:/sys/fs/cgroup
    steps:
      - run: apt-get update -qq && apt-get install -y -qq --no-install-recommends ca-certificates curl git make
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with: {persist-credentials: false, fetch-depth: 0} # the upgrade tests build earlier releases
      # The tests install HashiCorp Vault, MySQL and other servers with it.
      - run: |
          curl -fsSL -o /usr/local/bin/micromamba \
            https://github.com/mamba-org/micromamba-releases/releases/download/2.0.5-0/micromamba-linux-64
          echo "cdf5a2e18d213617b6c5c32d8763b4e8fc05f8173b4f4017997683cb984357eb  /usr/local/bin/micromamba" | sha256sum -c
          chmod 0755 /usr/local/bin/micromamba
      # Debian 12's Go, Java and Maven are too old for the libraries. The links keep the environment's other programs out of PATH.
      - run: |
          micromamba create -q -y -p /opt/toolchains --override-channels -c conda-forge go-nocgo=1.27 openjdk=25 maven=3.10
          for program in go java javac keytool mvn; do ln -s "/opt/toolchains/bin/$program" /usr/local/bin; done
      - run: git config --system --add safe.directory "$PWD" && .ci/${{ matrix.command }}
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        if: ${{ failure() || cancelled() }}
        with: {name: "logs of ${{ matrix.command }}", path: build/test-logs}

  images:
    needs: test
    if: github.event_name != 'pull_request' && github.event_name != 'schedule' && vars.REGISTRY != ''
    runs-on: ubuntu-24.04
    timeout-minutes: 240 # arm64 compiles under emulation
    outputs:
      digests: ${{ steps.push.outputs.digests }}
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with: {persist-credentials: false}
      - run: printf %s "$PASSWORD" | docker login --username "$REGISTRY_USER" --password-stdin "${REGISTRY%%/*}"
        env:
          REGISTRY: ${{ vars.REGISTRY }}
          REGISTRY_USER: ${{ vars.REGISTRY_USER }}
          PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
      - run: sudo apt-get update -qq && sudo apt-get install -y -qq qemu-user-static
      - run: docker buildx create --use
      - id: push
        run: |
          .ci/images --push --sbom=true --provenance=mode=max | tee digests
          { echo 'digests<<END'; cat digests; echo END; } >>"$GITHUB_OUTPUT"
          { echo '```'; cat digests; echo '```'; } >>"$GITHUB_STEP_SUMMARY"
        shell: bash
        env:
          LEASEKEEPER_IMAGES: ${{ vars.REGISTRY }}
          LEASEKEEPER_PLATFORMS: linux/amd64,linux/arm64

  mysql-images:
    needs: images
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with: {persist-credentials: false}
      - run: printf %s "$PASSWORD" | docker login --username "$REGISTRY_USER" --password-stdin "${REGISTRY%%/*}"
        env:
          REGISTRY: ${{ vars.REGISTRY }}
          REGISTRY_USER: ${{ vars.REGISTRY_USER }}
          PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
      - run: sudo apt-get update -qq && sudo apt-get install -y -qq qemu-user-static
      - run: docker buildx create --use
      - run: DB=mysql .ci/images --push --sbom=true --provenance=mode=max
        env:
          LEASEKEEPER_IMAGES: ${{ vars.REGISTRY }}
          LEASEKEEPER_PLATFORMS: linux/amd64,linux/arm64

  release:
    needs: [test, images]
    if: ${{ !cancelled() && github.ref_type == 'tag' && needs.test.result == 'success' && needs.images.result != 'failure' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # .ci/release installs the cross compiler and rpmbuild by itself, from Debian 12.
    container: {image: "debian:bookworm", options: --init}
    permissions:
      contents: write
    steps:
      - run: apt-get update -qq && apt-get install -y -qq --no-install-recommends ca-certificates dpkg-dev gh git lintian make
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with: {persist-credentials: false}
      - run: |
          git config --system --add safe.directory "$PWD"
          apt-get build-dep -y -qq --no-install-recommends ./systemd
          .ci/release "$GITHUB_REF_NAME"
          [ -z "$DIGESTS" ] || printf '%s\n' "$DIGESTS" >build/publish/files/images.txt
          gh release create "$GITHUB_REF_NAME" --title "Leasekeeper ${GITHUB_REF_NAME#v}" --notes-file build/publish/notes.md \
                build/publish/files/*
        env:
          DIGESTS: ${{ needs.images.outputs.digests }}
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
