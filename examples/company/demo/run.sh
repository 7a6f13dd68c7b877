#!/bin/bash
# Plays systemd or Kubernetes. It runs each service once in staging and twice in production, until
# you stop it. Logs and caches are in demo/run/.
set -eu
company=$(cd "$(dirname "$0")/.." && pwd)
services=$company/services
mkdir -p "$company/demo/run"
cd "$company/demo/run"

# Use the Python client of this checkout. Node.js finds its client through the top package.json.
export PYTHONPATH=$company/../../clients/python/src PYTHONDONTWRITEBYTECODE=1

# instance ENVIRONMENT SERVICE NAME becomes one instance, with the rights of its service.
instance() {
  local env=$1 service=$2 name=$3
  FENCEKV_AUTH_TOKEN=$(cat "$company/credentials/$env-$service.secret")
  export FENCEKV_AUTH_TOKEN
  exec >"$name.log" 2>&1
  case $service in
    web) exec python3 "$services/web.py" "$env" "$name" ;;
    api) exec node "$services/api.mjs" "$env" "$name" ;;
    worker)
      # The short times are for the demo. Leave them out for a real service.
      # Its --health is usually a URL. A command gets the service's variables.
      # shellcheck disable=SC2016 # the check expands $THREADS
      exec fencekv exec --watch --name "$name" --cache "$name.json" \
        --wait 0s --healthy-after 1s --health 'test "$THREADS" -gt 0' \
        --prefix "cfg/$env/defaults/" --prefix "cfg/$env/worker/" --prefix "secrets/$env/worker/" \
        -- "$services/worker.sh"
      ;;
  esac
}

# Each of these files plays a database, and lists the passwords that it accepts.
for env in staging prod; do
  [ -e "db.$env.example" ] || echo "made-up-for-$env" >"db.$env.example"
done

trap 'jobs -pr | xargs -r kill; wait' EXIT
for service in web api worker; do
  instance staging "$service" "staging-$service-1" &
  instance prod "$service" "prod-$service-1" &
  instance prod "$service" "prod-$service-2" &
done
wait
