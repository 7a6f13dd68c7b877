# shellcheck shell=sh
# Functions for the steps of the corpus.

# await COMMAND... repeats a command until it succeeds. It gives up after about 30 s, so that a
# build which never gets there shows as a difference.
await() {
	end=$(($(date +%s) + 30))
	until "$@" >/dev/null 2>&1; do
		if [ "$(date +%s)" -ge "$end" ]; then
			echo "waited in vain for: $*"
			return 1
		fi
		sleep 0.1
	done
}

# environment COMMAND... runs a command that ends in --, and prints the variables that it gives to a
# program. Those that the gate itself sets are left out, unless the command has changed them.
environment() {
	env >"$TMPDIR/inherited"
	"$@" env >"$TMPDIR/given" || return
	sort "$TMPDIR/given" | grep -vxF -f "$TMPDIR/inherited"
	grep -vxF -f "$TMPDIR/given" "$TMPDIR/inherited" | sed 's/=.*//; s/^/lost or changed: /' | grep -v 'FENCEKV_COMPAT$' | sort
}

# quiet COMMAND... runs a command without its output, for one that only prepares the next steps.
quiet() {
	"$@" >/dev/null
}

# stop PID ends a command in the background, and returns its exit code.
stop() {
	kill "$1"
	wait "$1"
}

# reported PREFIX waits until a consumer has reported, if this build's consumers do.
reported() {
	if fencekv rollout status --help 2>&1 | grep -q 'rollout status'; then
		await sh -c "fencekv rollout status $1 -o json | grep '\"healthy\":[1-9]'"
	fi
}

# edited SCRIPT COMMAND... runs a command, and passes its output through sed -E to remove what differs
# from run to run. Unlike a pipe, it returns the command's exit code.
edited() (
	script=$1
	shift
	"$@" >"$TMPDIR/unedited"
	code=$?
	sed -E "$script" "$TMPDIR/unedited"
	exit $code
)

# uncounted COMMAND... runs a command, and prints N for each number, time and ID in its output.
uncounted() {
	edited "s|${TMPDIR%/*}|<dir>|g; "'s/kim@[^ :]+://g; s/[-0-9]+T[:.0-9]+Z|\b[0-9a-f]{7,}\b|[0-9]+(\.[0-9]+)*/N/g; s/  +/  /g' "$@"
}

# shape COMMAND... runs a command that prints JSON, and keeps only the names and types of its fields.
shape() {
	edited 's/":"([^"\\]|\\.)*"/":"text"/g; s/":[-0-9][-+.e0-9]*/":0/g' "$@"
}

# field NAME prints a field of the JSON on its standard input.
field() {
	sed -nE 's/.*"'"$1"'":"?([^",}]*).*/\1/p'
}

# gone KEY succeeds if the key does not exist.
gone() {
	[ "$(curl -s -o /dev/null -w '%{http_code}' "$FENCEKV_ADDR/v1/kv/$1")" = 404 ]
}

# new_postgres replaces the database with one that has the empty tables reports and totals.
new_postgres() {
	await psql -d postgres -c '' &&
		psql -q -d postgres -c 'DROP DATABASE IF EXISTS shop (FORCE)' -c 'CREATE DATABASE shop' -c '\c shop' \
			-c 'CREATE TABLE reports (body text); CREATE TABLE totals (n int)'
}
