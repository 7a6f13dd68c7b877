#!/usr/bin/env bash
# Runs fencekv diff or apply with the exceptions that the commits since $BASE ask for. A reviewer sees
# them in the commit message, and they count for one push:
#
#   Replace-Hotfix: cfg/prod/web/db/pool    adds --replace-hotfix
#   Accept-File: config/web.yaml            adds --accept-file
#
# Anybody can write a commit message. So each line becomes the value of one flag, and is never run.
set -eu

messages=
if base=$(git rev-parse --quiet --verify --end-of-options "${BASE:-}^{commit}" 2>/dev/null); then
  messages=$(git log --format=%B "$base..HEAD" --)
else # as on a branch's first push. The trailers of older commits must not count again
  echo "$0: BASE is no commit of this checkout, so no trailers are read" >&2
fi

# It reads all lines, because a squash merge moves trailers into the middle of its message.
shopt -s nocasematch
while read -r line; do
  read -r name value <<<"${line/:/: }"
  [[ -n $value ]] || continue # as a commit template leaves it
  case $name in
    Replace-Hotfix:) set -- "$@" "--replace-hotfix=$value" ;;
    Accept-File:) set -- "$@" "--accept-file=$value" ;;
  esac
done <<<"${messages//$'\r'/}"
exec "$@"
