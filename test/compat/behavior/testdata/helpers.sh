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
		sleep 0.05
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
