//go:build linux

package system

import (
	"strings"
	"testing"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/harness"
	"github.com/fencekv/fencekv/test/page"
)

// shopSetup is what docs/how-to/bad-change.md assumes: access control, a quota, two replicas of nginx, and a
// Prometheus with the shipped alerts. These fire without their delay.
const shopSetup = `
await() { for _ in $(seq 600); do "$@" && return; sleep 0.2; done; echo "gave up on: $*"; return 1; }
as() { FENCEKV_AUTH_TOKEN=$(cat "$home/$1.secret") "${@:2}"; }
firing() { curl -s 'http://PROMETHEUS/api/v1/alerts' | jq -r '[.data.alerts[].labels.alertname | select(test("Change|Rollout|Consumers"))] | join(" ")'; }
alerts() { test "$(firing)" = "$1"; }
serves() { for name in web1 web2; do test "$(curl -s --unix-socket $name/http.sock shop)" = "timeout $1" || return; done; }
shows() { as ci fencekv rollout status shop/ | grep -q "$1"; }
home=$PWD
fencekv access new-secret admin.secret
fencekv serve STEADY --data data --http 127.0.0.1:8700 --raft 127.0.0.1:8701 --admin-secret-file admin.secret 2>node.log &
export FENCEKV_ADDR=http://127.0.0.1:8700 FENCEKV_AUTH_TOKEN=$(cat admin.secret)
fencekv ready --timeout 1m
grant() { fencekv access grant "$@"; fencekv access secret $1 $1.secret; }
grant web shop/ read,rollout
grant dev shop/ read,write,lock
grant ci shop/ read,write,lock,rollout
grant prometheus '' metrics
fencekv policy set shop/ --max-bytes 64KiB --max-keys 10 --retention 30d

sed 's/for: .*/for: 0s/' "$2/deploy/prometheus/alerts.yaml" >alerts.yaml
cat >prometheus.yaml <<END
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: fencekv
    authorization: {credentials_file: prometheus.secret}
    static_configs: [{targets: ['127.0.0.1:8700'], labels: {cluster: main}}]
END
prometheus --config.file prometheus.yaml --web.listen-address PROMETHEUS --storage.tsdb.path tsdb 2>prometheus.log &

echo 'timeout: 10s' | as ci fencekv apply - shop/ --format yaml
render='as web fencekv render --prefix shop/ ../nginx.tmpl:nginx.conf' nginx='nginx -e stderr -p .'
for name in web1 web2; do
  mkdir $name; cd $name; $render
  $nginx -c nginx.conf 2>log &
  await curl -s --unix-socket http.sock shop
  $render --watch --wait 0s --name $name --check "$nginx -qtc \$1" --exec "kill -HUP $!" 2>>log &
  cd ..
done
await shows '2 of 2'
bake() {
  echo "timeout: $1" >shop.yaml
  FENCEKV_AUTH_TOKEN=$(cat ci.secret) fencekv apply shop.yaml shop/ --rollout --bake 1h --reason faster --wait 1m >pipeline.log 2>&1 &
  pipeline=$!
  await grep -q baking pipeline.log
  await serves $1
}
`

// If this fails, whoever is on call gets no alert for a bad change, or can't undo it as the page says.
func TestBadChangePage(t *testing.T) {
	t.Parallel()
	needTools(t, "nginx", "curl", "jq", "prometheus")
	free, err := local.FreeAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	sh := func(script string) string { return "```sh\n" + script + "\n```\n" }
	const recovered = "await serves 10s\nawait alerts ''\n"
	template := page.Blocks(readPage(t, "how-to/change-configuration"))[0].Text
	setup := strings.NewReplacer("PROMETHEUS", free[0], "STEADY", harness.Steady).Replace(shopSetup)
	text := readPage(t, "how-to/bad-change")
	for heading, events := range map[string]string{
		"## A consumer refuses an edit\n": `as dev fencekv put shop/timeout soon --reason 'quick fix'
			await alerts FencekvChangeRefused
			as prometheus fencekv doctor | grep 'refused the last change of "shop/"'`,
		"## A rollout must stop\n": recovered + "bake 1s",
		"## The pipeline has died\n": recovered + `wait $pipeline || test $? = 9
			grep 'aborted by oncall: downloads break' pipeline.log
			bake 2s
			kill -KILL $pipeline
			await alerts FencekvRolloutStuck`,
	} {
		if !strings.Contains(text, heading) {
			t.Fatalf("the page lacks %q", heading)
		}
		text = strings.Replace(text, heading, sh(events), 1)
	}
	followText(t, sh(setup)+text+sh(recovered), "cat >nginx.tmpl <<'END'\n"+template+"END\n")
}
