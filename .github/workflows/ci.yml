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
      image: golang:1.26-bookworm # .ci/run installs packages of Debian 12
      # Tests mount loop devices, make network namespaces, and wait for orphans to be reaped.
      options: --privileged --init --volume /dev:/dev
    env:
      GOTOOLCHAIN: auto
      FORM: ${{ (github.event_name == 'schedule' || inputs.full) && 'full' || '' }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the stage compat builds the releases
          persist-credentials: false
      - uses: actions/cache@v4
        with:
          path: |
            /go/pkg/mod
            ~/.cache
            /var/cache/fencekv
          key: go-${{ hashFiles('**/go.sum', 'go.mod', 'test/compat/release.go', 'test/kit/counterparts/pins.txt') }}-${{ env.FORM }}
          restore-keys: go-
      - uses: actions/setup-node@v5
        with:
          node-version: 22 # Debian's Node.js 18 can't read .env files
          package-manager-cache: false
      # test/kit/counterparts/install needs these package managers.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
          post-cleanup: none
      - run: apt-get update -qq && apt-get install -qq -y --no-install-recommends maven python3-venv
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run ${FORM:+"$FORM"}
