#!/bin/sh
# Publish a file under the lock of the key that names it:
#
#	fencekv lock reports/daily -- ./publish.sh report.pdf /srv/reports
set -eu
file=$1 dir=$2

# No other upload ever uses this path. With -C the shell refuses to overwrite a file.
path=$dir/${FENCEKV_FENCE_TOKEN:?}-$(date +%s)-$$
set -C
cat "$file" >"$path"
sync "$path"

# Readers see the new file from here on. A worker that has lost the lock is refused.
fencekv put "$FENCEKV_LOCK" "$path"
