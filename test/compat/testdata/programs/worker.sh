#!/bin/sh
# Uses the command line as a script would. The argument is a prefix. The other workers do the same.
set -eu
p=$1

# fails runs a command that must exit with a code.
fails() {
	want=$1 status=0
	shift
	"$@" >/dev/null 2>&1 || status=$?
	[ "$status" = "$want" ] || { echo "$*: exit code $status, want $want" >&2; exit 1; }
}

first=$(fencekv acquire "${p}job" --holder first --ttl 1m -o json)
token=$(echo "$first" | jq .token)
fencekv put "${p}job" first --fence-token "$token" >/dev/null
fails 6 fencekv acquire "${p}job" --ttl 1m
echo "held by $(fencekv locks show "${p}job" -o json | jq -r .holder)"
fencekv release "${p}job" "$(echo "$first" | jq -r .leaseId)" >/dev/null

fencekv lock "${p}job" -- fencekv put "${p}job" second >/dev/null
fails 5 fencekv put "${p}job" late --fence-token "$token"
fencekv decisions --resource "${p}job" --late -o json | jq -r '.decisions[0].code'

echo '{"a": "1", "b": "2"}' | fencekv apply - "${p}tree/" --format json >/dev/null
fails 4 fencekv put "${p}tree/a" 3 --if-absent
echo revision_mismatch
fails 3 fencekv get "${p}missing"
echo key_not_found
printf '%s\n' "$(fencekv get "${p}job" -o raw)"
fencekv export "${p}tree/" --format json | jq -r 'keys | join(" ")'

for command in status 'members list' 'access list' 'locks list' "list $p" "history ${p}job"; do
	# shellcheck disable=SC2086 # a command has several words
	fencekv $command >/dev/null
done
