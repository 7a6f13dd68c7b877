# shellcheck shell=bash
# Runs the stages of .ci/run, and keeps and prints their results. The caller defines the function stage.
#
# Each attempt at a stage gets a numbered directory, such as bin/ci/COMMIT/full/matrix/deno/2, with these files:
#
#   log       the output
#   tests     the seconds and the name of each slow test, from strictgo
#   repeats   a line for each test that ran again because the machine had stalled
#   result    passed or FAILED, the seconds, and the seconds of processor time. An interrupted attempt has none
#   changed   exists if the source has changed meanwhile, so that the result isn't that of the commit

# source_name prints the commit, or "uncommitted" if the files differ from it.
source_name() {
	local changes
	if changes=$(git --no-optional-locks status --porcelain 2>/dev/null) && [ -z "$changes" ]; then
		git rev-parse --short=12 HEAD
	else
		echo uncommitted
	fi
}

# open_results FORM chooses the directory for the results.
open_results() {
	tested=$(source_name)
	results=$PWD/bin/ci/$tested/$1
	[ "$tested" != uncommitted ] || rm -rf "$results" # those were the results of other files
	mkdir -p "$results"
}

# attempts STAGE prints how often a stage has begun.
attempts() {
	local count=0
	while [ -d "$results/$1/$((count + 1))" ]; do
		count=$((count + 1))
	done
	echo $count
}

# has_passed STAGE succeeds if the last attempt has passed on this commit.
has_passed() {
	local last
	last=$results/$1/$(attempts "$1")
	[ ! -e "$last/changed" ] && grep -qs '^passed ' "$last/result"
}

# run runs stages one after the other. The first command that fails ends a stage. Never call it in a
# condition or before || and &&, because bash ignores set -e there.
run() {
	local name attempt status result times seconds user system TIMEFORMAT='%0R %0U %0S'
	for name; do
		[ "${planned[$name]-}" ] || continue
		attempt=${planned[$name]}
		mkdir -p "$attempt"
		echo "== $name begins. Its log is ${attempt#"$PWD"/}/log"
		times=$({ time run_logged "$name" "$attempt"; } 2>&1)
		status=$?
		result=passed
		[ $status = 0 ] || result=FAILED
		read -r seconds user system <<<"${times##*$'\n'}" # bash may first report a signal
		[ "$(source_name)" = "$tested" ] || touch "$attempt/changed"
		echo "$result $seconds $((user + system))" >"$attempt/result"
		(
			flock 9 # keeps the logs of two lanes apart
			echo "== log of $name"
			cat "$attempt/log"
			echo "== $name: $result after $(minutes "$seconds")"
		) 9<"$results"
	done
}

run_logged() (
	exec </dev/null >"$2/log" 2>&1
	set -e
	export FENCEKV_TEST_TIMES=$2/tests FENCEKV_TEST_REPEATS=$2/repeats
	stage "$1"
)

# planned has the directory of each stage's attempt in this run.
declare -A planned

plan() { planned[$1]=$results/$1/$(($(attempts "$1") + 1)); }

# attempt_of STAGE prints the directory of the attempt that counts: that of this run, or else the last one.
attempt_of() { echo "${planned[$1]-$results/$1/$(attempts "$1")}"; }

minutes() { printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); }

# summarize STAGE... fails unless all these stages have passed.
summarize() {
	local name attempt result seconds processor note failed=0 total=0 row='%-24s %-10s %7s %10s%s\n'
	print_slowest_tests "$@"
	print_repeats "$@"
	print_earlier_failures "$@"
	# shellcheck disable=SC2059 # the rows share their format
	{
		printf "\n$row" STAGE RESULT TIME PROCESSOR ''
		for name; do
			attempt=$(attempt_of "$name")
			result=unfinished seconds=0 processor=0 note=
			[ ! -s "$attempt/result" ] || read -r result seconds processor <"$attempt/result"
			[ "$result" = passed ] || failed=1
			[ "${planned[$name]-}" ] || note='  in an earlier run'
			[ ! -e "$attempt/changed" ] || note='  but the source has changed'
			total=$((total + processor))
			printf "$row" "$name" "$result" "$(minutes "$seconds")" "$(minutes "$processor")" "$note"
		done
		printf "$row" 'in all' '' "$(minutes $SECONDS)" "$(minutes $total)" ''
	}
	echo "The logs are in ${results#"$PWD"/}"
	return $failed
}

# collect FILE STAGE... prints that file of each stage.
collect() {
	local name
	for name in "${@:2}"; do
		cat "$(attempt_of "$name")/$1" 2>/dev/null
	done
}

print_slowest_tests() {
	printf '\nThe slowest tests:\n'
	collect tests "$@" | sort -rn | awk 'NR <= 15 { printf "%5d s  %s %s\n", $1, $2, $3 }'
}

print_repeats() {
	printf '\nTests that ran again because the machine had stalled: %d\n' "$(collect repeats "$@" | wc -l)"
	collect repeats "$@" | sed 's/^/  /'
}

# print_earlier_failures keeps a stage that passes only sometimes from looking sound.
print_earlier_failures() {
	local name file title=$'\nThese have failed before on this commit:\n'
	for name; do
		for file in "$results/$name"/[0-9]*/result; do
			[ "$file" != "${planned[$name]-}/result" ] || continue
			grep -qs '^FAILED ' "$file" || continue
			file=${file#"$PWD"/}
			printf '%s  %s, see %s\n' "$title" "$name" "${file%result}log"
			title=
		done
	done
}
