name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      full:
        description: Run all stages in their long forms
        type: boolean

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 300
    container:
      image: golang:1.27-bookworm # .ci/run installs packages of Debian 12
      # Tests mount loop devices, make network namespaces, and wait for orphans to be reaped.
      options: --privileged --init --volume /dev:/dev
    env:
      GOTOOLCHAIN: auto
      FORM: ${{ (github.event_name == 'schedule' || inputs.full) && 'full' || '' }}
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the stage compat builds the releases
          persist-credentials: false
      - uses: actions/cache@v6
        with:
          path: |
            /go/pkg/mod
            ~/.cache
            /var/cache/fencekv
          key: go-${{ hashFiles('**/go.sum', 'go.mod', 'test/compat/release.go', 'test/kit/counterparts/pins.txt') }}-${{ env.FORM }}
          restore-keys: go-
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          package-manager-cache: false
      - uses: actions/setup-java@v6
        with:
          distribution: temurin
          java-version: 25
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
          post-cleanup: none
      - run: |
          micromamba create --yes --quiet --prefix /opt/python --override-channels --channel conda-forge python=3.15 pip
          echo /opt/python/bin >>"$GITHUB_PATH"
      # Debian's Maven is too old, but it can fetch the new one.
      - run: |
          apt-get update -qq && apt-get install -qq -y --no-install-recommends maven
          mvn --batch-mode --quiet org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy \
            -Dartifact=org.apache.maven:apache-maven:3.10.3:tar.gz:bin -DoutputDirectory=/opt
          tar -xzf /opt/apache-maven-3.10.3-bin.tar.gz -C /opt
          echo /opt/apache-maven-3.10.3/bin >>"$GITHUB_PATH"
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run ${FORM:+"$FORM"}
