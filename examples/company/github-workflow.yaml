# The pipeline in GitHub Actions. Its commands are tested, but this file has not run on GitHub.
#
# - Runners need bash, Git, fencekv, FENCEKV_ADDR and FENCEKV_CACERT. Use a fresh one for each job,
#   because a pull request can run anything on it.
# - The actions run on Node.js 24, so a self-hosted runner must have version 2.327.1 or newer.
# - Keep FENCEKV_STAGE and FENCEKV_RELEASE in their environments, and allow only main to use those.
# - Let the environment production require an approval.
# - Keep each rollout in a separate step that begins with exec. Cancel signals only the step's shell,
#   and apply must get that signal to undo its change.
# - If a job is killed, the leader finishes or undoes its rollout, so a failed job can have a live
#   change. A cancel that comes only as SIGKILL, as in a job with container:, stops no rollout.
#   To stop one, on-call runs: fencekv rollout abort cfg/prod/
# - --run stops the rerun of an old commit, unless that is from before you added the flag. Its number
#   is the commit's time. Never commit --force-run, because that commit's rerun would go backwards.
# - trailers.sh lets a commit message ask for --replace-hotfix or --accept-file. It needs the history.
# - Keep queue: max. Without it, a push cancels the run that waits, and that run's trailers are lost.
#   Up to 100 runs then wait, so approve or reject each release.
on:
  pull_request:
  push:
    branches: [main]
concurrency:
  group: configuration-${{ github.ref }}
  queue: max
env:
  MESSAGE: ${{ github.event.head_commit.message }}
  BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
jobs:
  review:
    if: github.event_name == 'pull_request'
    runs-on: self-hosted
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0}
      - run: |
          ./trailers.sh fencekv diff staging.target.yaml
          ./trailers.sh fencekv diff prod.target.yaml
          fencekv access apply access.yaml --dry-run
        env:
          FENCEKV_AUTH_TOKEN: ${{ secrets.FENCEKV_REVIEW }}
  stage:
    if: github.event_name == 'push'
    runs-on: self-hosted
    environment: staging
    outputs:
      number: ${{ steps.commit.outputs.number }}
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0}
      - id: commit
        run: echo "number=$(git log -1 --format=%ct)" >>"$GITHUB_OUTPUT"
      - run: exec ./trailers.sh fencekv apply staging.target.yaml --yes --run "$RUN_NUMBER" --reason "$MESSAGE"
        env:
          FENCEKV_AUTH_TOKEN: ${{ secrets.FENCEKV_STAGE }}
          RUN_NUMBER: ${{ steps.commit.outputs.number }}
      - run: ./trailers.sh fencekv diff prod.target.yaml --out prod.plan
        env:
          FENCEKV_AUTH_TOKEN: ${{ secrets.FENCEKV_STAGE }}
      - uses: actions/upload-artifact@v7
        with: {name: plan, path: prod.plan, overwrite: true}
  release:
    needs: stage
    runs-on: self-hosted
    environment: production
    steps:
      - uses: actions/download-artifact@v8
        with: {name: plan}
      - run: exec fencekv apply prod.plan --run "$RUN_NUMBER" --reason "$MESSAGE"
        env:
          FENCEKV_AUTH_TOKEN: ${{ secrets.FENCEKV_RELEASE }}
          RUN_NUMBER: ${{ needs.stage.outputs.number }}
