#!/bin/sh
# Delete files older than 30 days, except the published one:
#
#	fencekv lock reports/daily -- ./cleanup.sh /srv/reports
#
# The lock makes this safe. It refuses workers that uploaded earlier and have not published yet.
set -eu
dir=$1
: "${FENCEKV_FENCE_TOKEN:?}"

published=$(fencekv get "$FENCEKV_LOCK" -o raw)
# Compare names, because a directory has many paths. Without the published file it is the wrong one.
name=${published##*/}
[ -f "$dir/$name" ] || { echo "nothing was deleted, because $dir does not have $name" >&2; exit 1; }
find "${dir%/}/" -maxdepth 1 -type f -name '[0-9]*-[0-9]*-[0-9]*' -mtime +30 ! -name "$name" -print -delete
