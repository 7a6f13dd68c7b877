#!/bin/sh
# Makes a CA, the certificate and the admin secret, and prints Secrets for kubectl apply. It keeps
# those that exist, and renews the certificates that end soon. If it fails, it prints no Secret.
#
#   --renew            never make a CA or an admin secret, and print only the certificate's Secret
#   --new-ca           make a CA even if kubectl finds the Secret of another one
#   --name NAME        of the Helm release (default fencekv)
#   --namespace NAME   (default fencekv)
#   --host NAME        another DNS name for the certificate. Repeat it for each of them.
#                      Without it, the names of the last run stay
#
# Other arguments go to fencekv tls init, such as --client web. The files are in secrets/, and with
# another name or namespace in secrets/NAME.NAMESPACE/, so that two clusters share no secret.
set -eu
cd "$(dirname "$0")"

fail() {
	printf '%s\n' "$@" >&2
	exit 1
}

check_name() {
	case $2 in
	'' | -* | *[!a-z0-9$3-]*) fail "$1 needs a name of lowercase letters, digits and dashes, not \"$2\"." ;;
	esac
}

renew='' new_ca='' name=fencekv namespace=fencekv more_hosts='' option=''
for argument; do
	shift
	case $option$argument in
	--renew) renew=yes ;;
	--new-ca) new_ca=yes ;;
	-h | --help) sed -n '2,/^set /s/^# \{0,1\}//p' "$(basename "$0")" && exit ;;
	--name | --namespace | --host) option=$argument= && continue ;;
	--name=*) name=$option$argument name=${name#*=} ;;
	--namespace=*) namespace=$option$argument namespace=${namespace#*=} ;;
	--host=*)
		host=$option$argument host=${host#*=}
		check_name --host "$host" .
		more_hosts=$more_hosts,$host
		;;
	*) set -- "$@" "$argument" ;;
	esac
	option=''
done
[ -z "$option" ] || fail "${option%=} needs a name."
check_name --name "$name" ''
check_name --namespace "$namespace" ''

full=$name.$namespace
dir=secrets
[ "$full" = fencekv.fencekv ] || dir=secrets/$full

had_ca=yes
[ -e "$dir/ca-key.pem" ] || had_ca=''
if [ "$renew" ] && [ ! "$had_ca" ]; then
	fail "There is no CA in $PWD/$dir, so nothing was renewed." \
		"Check --name and --namespace, or put that directory back from your copy." \
		"Clients would refuse the certificate of a new CA."
fi

# Without a context, kubectl would try localhost.
is_installed() {
	kubectl config current-context && kubectl -n "$namespace" get secret "$name-tls" --request-timeout 10s
}
if [ ! "$had_ca" ] && [ ! "$new_ca" ] && is_installed </dev/null >/dev/null 2>&1; then
	fail "The namespace $namespace has the Secret $name-tls, but there is no CA in $PWD/$dir." \
		"Clients would refuse the certificate of a new CA, so put that directory back from your copy." \
		"If it is lost, or these Secrets are for another Kubernetes, add --new-ca."
fi

# All pods of a StatefulSet mount the same Secret, so they share one certificate. It is only for
# clients: between nodes, each one has its own key. A renewal keeps the names that it has.
[ "$more_hosts" ] || [ ! -e "$dir/hosts" ] || more_hosts=$(cat "$dir/hosts")
hosts=$name,$full,$full.svc,$full.svc.cluster.local
hosts="$hosts,*.$name-peers.$namespace.svc$more_hosts"
if [ ! "$renew" ] || [ "$more_hosts" ]; then
	set -- --node "$name=$hosts" "$@"
fi
[ $# = 0 ] || fencekv tls init "$dir" "$@" >/dev/null
if [ ! "$had_ca" ] && [ -e "$dir/ca-key.pem" ]; then
	echo "Made a new CA in $PWD/$dir. Keep that directory, and renew with --renew." >&2
fi
[ ! "$more_hosts" ] || echo "$more_hosts" >"$dir/hosts"
fencekv tls renew "$dir" >/dev/null

# The shell would ignore a failure inside a pipe, or inside the text below.
encode() {
	text=$(base64 <"$dir/$1") || exit
	[ "$text" ] || fail "$PWD/$dir/$1 is empty."
	printf %s "$text" | tr -d '\n'
}
certificate=$(encode "nodes/$name/cert.pem")
key=$(encode "nodes/$name/key.pem")
ca=$(encode ca.pem)
if [ ! "$renew" ]; then
	[ -e "$dir/admin.secret" ] || fencekv access new-secret "$dir/admin.secret" >/dev/null
	admin=$(encode admin.secret)
fi

cat <<END
apiVersion: v1
kind: Secret
metadata:
  name: $name-tls
  namespace: "$namespace"
type: kubernetes.io/tls
data:
  tls.crt: $certificate
  tls.key: $key
  ca.crt: $ca
END
[ "$renew" ] || cat <<END
---
apiVersion: v1
kind: Secret
metadata:
  name: $name-admin
  namespace: "$namespace"
data:
  admin.secret: $admin
END
