#!/bin/sh
# Runs the curl that $0 names, so that it fails on a status of 400 or more, unless the check reads the response.
# Descriptor 9 is the output of the whole check.

# The curl that this wrapper starts can be the wrapper on PATH.
test -z "${fencekv_curl_is_wrapped-}" || exec "$0" "$@"
export fencekv_curl_is_wrapped=1

# shellcheck disable=SC3013 # every shell has -ef
output_is() { test "$1" /dev/fd/1 && ! test /dev/fd/1 -ef /dev/fd/9; }

# A pipe or $(...) takes the response, and may want that of an error.
if output_is -p || output_is -S; then
	exec "$0" "$@"
fi

saves=false
if output_is -f; then
	saves=true
fi
previous=
for word; do
	case $word in
	--no-fail* | --fail-with-body) exec "$0" "$@" ;;
	- | /dev/null | /dev/std* | -o/dev/null) previous= ;;
	-o?* | -O* | -[!-]*O | --remote-name*) saves=true ;;
	esac
	case $previous in
	-[oD] | -[!-]*[oD] | --output | --dump-header) saves=true ;;
	esac
	previous=$word
done

# Only a file gets the body of an error, which would otherwise end up in reports.
options=--fail
if $saves; then
	test -n "${fencekv_curl_is_plain-}" || exec "$0" "$@" # the check may read that file next
	options='--fail-with-body --fail'
fi

# curl skips the .curlrc only if this comes first.
first=
case ${1-} in -q* | --disable) first=-q ;; esac

# An option may be unknown to this curl, or conflict with one that the check or its .curlrc has chosen. With
# --version, curl only reads its options.
accepts() {
	case " $* " in
	*" -- "* | */fd/*) test "$1" = --fail && "$0" $first --fail --version ;; # it would send the request, or use up a pipe
	*) "$0" $first "$@" --version ;;
	esac </dev/null >/dev/null 2>&1
}
for option in $options; do
	if accepts "$option" "$@"; then
		exec "$0" $first "$option" "$@"
	fi
done
exec "$0" "$@"
