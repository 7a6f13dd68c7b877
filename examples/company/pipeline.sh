#!/bin/sh
# The three jobs that take a commit to production. Each runs as the principal of the same name.
# This script uses flags, and reads no target. For a new pipeline, copy github-workflow.yaml.
#
#   ./pipeline.sh review           shows what would change in each environment, and in access
#   ./pipeline.sh stage REASON     rolls out to staging, and then saves prod.plan
#   ./pipeline.sh release REASON   rolls out prod.plan
#
# Set RUN_NUMBER to the commit's time, $(git log -1 --format=%ct), so that the rerun of an old
# commit changes nothing. The counter of your CI won't do, because a restart gets a new number.
#
# In a step of CI, write "exec ./pipeline.sh ...". Cancel signals only the step's shell, and apply must
# get that signal to undo its change. After SIGKILL, the leader continues the rollout. To stop it,
# on-call runs: fencekv rollout abort cfg/prod/
#
# With --rollout, a job fails if no instance runs that could try the change.
set -eu
bake=${BAKE:-5m}

# cancelable COMMAND...
# Passes SIGINT and SIGTERM on, where exec can't be used because more commands follow. It sends SIGTERM
# for both, because a shell's background jobs ignore SIGINT.
cancelable() {
  "$@" &
  trap 'trap "" INT TERM; kill $!; wait $!; exit 1' INT TERM
  wait $!
  trap - INT TERM
}

# from_files diff|apply ENVIRONMENT [FLAG...]
# Each environment is built from its own file, so no value of staging can reach production.
from_files() {
  verb=$1 env=$2
  shift 2
  cancelable fencekv "$verb" config "cfg/$env/" --files sections --override "environments/$env.yaml" --prune "$@"
}

case ${1:-} in
  review)
    from_files diff staging
    from_files diff prod
    fencekv access apply access.yaml --dry-run
    ;;
  stage)
    rm -f prod.plan # if staging fails, there must be nothing to release
    from_files apply staging --yes --rollout --bake "$bake" \
      ${RUN_NUMBER:+--run "$RUN_NUMBER"} --reason "${2:?give a reason}"
    from_files diff prod --out prod.plan
    ;;
  release)
    exec fencekv apply prod.plan --rollout --bake "$bake" \
      ${RUN_NUMBER:+--run "$RUN_NUMBER"} --reason "${2:?give a reason}"
    ;;
  *)
    echo "usage: $0 review | stage REASON | release REASON" >&2
    exit 2
    ;;
esac
