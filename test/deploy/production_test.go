//go:build linux

package deploy

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/doctor"
	"github.com/fencekv/fencekv/test/deploy/machine"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// TestProduction follows docs/setup/production.md, and then breaks one thing of each kind. If it fails, an
// alert stays quiet, the doctor gives wrong advice, or the cure does not work.
func TestProduction(t *testing.T) {
	machine.NeedTime(t)
	machine.NeedRoot(t)
	machine.NeedTools(t, "prometheus", "promtool", "rclone", "openssl", "strace", "nsenter", "ip")
	p := &production{installedCluster: installCluster(t, 0, 1, 2)}
	p.step = p.commandsOf("docs/setup/production.md")
	p.followPage()
	p.loseQuorum()
	p.slowDisk()
	p.fillDisk()
	p.stepClock()
	p.cutOff()
	p.endCertificate()
	p.loseBucket()
	p.allowPlaintext()
	p.upgrade()
	p.writeLate()
}

// production is the result of docs/setup/production.md. Prometheus and the bucket are on the operator's computer.
type production struct {
	*installedCluster
	step func(text string) string
}

const config = " /etc/fencekv/fencekv.yaml"

func (p *production) followPage() {
	remote := fmt.Sprintf(`printf '[remote]\ntype = webdav\nurl = http://%s:8080\n' | tee rclone.conf >.rclone.conf`, p.admin.address)
	p.lend(p.admin, "prometheus", "promtool", "rclone", "openssl")
	p.admin.run(remote)
	p.startBucket()
	p.operate(p.step("access grant"))
	p.operate(p.step("writeOnly"))
	p.operate(p.step("--retention"))
	public := regexp.MustCompile(`age1\w+`).FindString(p.operate(p.step("new-key")))
	recipient := strings.Replace(p.step("backup-recipient"), "age1…", public, 1)
	for _, n := range p.nodes {
		p.lend(n, "rclone")
		n.run(remote + "\n" + p.step("audit-log") + p.step("backup-command") + recipient + p.step("restart"))
	}
	p.admin.await("test $(rclone lsf remote:fencekv | wc -l) = 3")
	p.admin.await(p.exports + "export FENCEKV_ENCRYPTION_KEY_FILE=offline.key\n" + p.step("--dry-run"))
	p.startPrometheus()
	p.awaitHealthy()
	p.t.Log("a healthy cluster:\n" + p.operate(p.step("doctor")))
}

// lend copies programs of this machine to a host, which has no way to download them.
func (p *production) lend(h debianHost, programs ...string) {
	for _, name := range programs {
		machine.Docker(p.t, "cp", "/usr/bin/"+name, h.container+":/usr/bin/")
	}
}

func (p *production) operate(script string) string {
	p.t.Helper()
	return p.admin.run(p.exports + script)
}

func (p *production) startBucket() {
	p.admin.run("systemd-run --collect --unit bucket rclone serve webdav --addr :8080 /srv")
	p.admin.await("rclone mkdir remote:fencekv")
}

// startPrometheus follows docs/operate/runbook.md. Only the durations differ: each minute in the rules
// becomes a second, and an hour becomes 20 seconds.
func (p *production) startPrometheus() {
	step := p.commandsOf("docs/operate/runbook.md")
	p.operate(step("access grant") + step("cp "))
	for i, n := range p.nodes {
		p.admin.run(fmt.Sprintf("sed -i s/10.0.0.%d:/%s:/ prometheus.yaml", i+1, n.address))
	}
	p.admin.run(`sed -i s/15s/500ms/ prometheus.yaml; sed -Ei 's/\b([0-9]+)m\b/\1s/g; s/\b1h\b/20s/g; s/4 \* 3600/80/' alerts.yaml`)
	p.admin.run("systemd-run --same-dir sh -ec '" + step("promtool") + "'")
	p.admin.await(`curl -f localhost:9090/api/v1/query -d 'query=sum(up)' | grep '"3"'`)
	// Like a load balancer, this makes the cluster commit something now and then.
	p.admin.run("systemd-run --same-dir sh -c 'while sleep 1; do curl -sm 2 --cacert tls/ca.pem https://" + p.nodes[0].address + ":8700/readyz; done'")
}

func (p *production) firing() []string {
	answer := p.admin.run(`curl -fs localhost:9090/api/v1/query -d 'query=ALERTS{alertstate="firing"}'`)
	return regexp.MustCompile(`Fencekv\w+`).FindAllString(answer, -1)
}

// examine runs the doctor with the secret of the person on call.
func (p *production) examine() (report doctor.Report) {
	out := p.operate("fencekv doctor --auth-token-file alice.secret -o json || true")
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		p.t.Fatalf("the doctor printed %q: %v", out, err)
	}
	return report
}

// awaitSigns waits until the alerts and the doctor show something.
func (p *production) awaitSigns(what string, shown func(alerts []string, report doctor.Report) bool) {
	p.t.Helper()
	var alerts []string
	var report doctor.Report
	defer func() {
		if p.t.Failed() {
			p.t.Logf("alerts: %v\n%s", alerts, &report)
		}
	}()
	harness.Await(p.t, what, func() bool {
		alerts, report = p.firing(), p.examine()
		return shown(alerts, report)
	})
}

// awaitTrouble waits until an alert fires, and a check of the doctor gives some advice.
func (p *production) awaitTrouble(alert, check, advice string) {
	p.t.Helper()
	var found doctor.Check
	p.awaitSigns(alert+" and the advice "+advice, func(alerts []string, report doctor.Report) bool {
		found = report.Checks[slices.IndexFunc(report.Checks, func(c doctor.Check) bool { return c.Name == check })]
		return slices.Contains(alerts, alert) && strings.Contains(strings.Join(found.Advice, " "), advice)
	})
	p.t.Logf("%s fires, and the doctor says:\n%s", alert, &doctor.Report{Checks: []doctor.Check{found}})
}

func (p *production) awaitHealthy() {
	p.t.Helper()
	p.awaitSigns("a healthy cluster", func(alerts []string, report doctor.Report) bool {
		return len(alerts) == 0 && report.Result == doctor.Pass
	})
	p.operate("fencekv put app/billing/x 1 --auth-token-file billing.secret")
}

// pid returns the ID that this machine has for the process of a node.
func (p *production) pid(n debianHost) string {
	processes := machine.Docker(p.t, "top", n.container, "-eo", "pid,comm")
	return regexp.MustCompile(`(\d+) +fencekv`).FindStringSubmatch(processes)[1]
}

func (p *production) loseQuorum() {
	p.nodes[2].run("systemctl stop fencekv")
	p.awaitTrouble("FencekvNodeDown", "quorum", "Start n3")
	p.nodes[1].run("systemctl stop fencekv")
	p.awaitTrouble("FencekvNoLeader", "quorum", "back with their data")
	for _, n := range p.nodes[1:] {
		n.run("systemctl start fencekv")
	}
	p.awaitHealthy()
}

func (p *production) slowDisk() {
	const calls = "fsync,fdatasync"
	delay := exec.CommandContext(p.t.Context(), "strace", "-f", "-e", "trace="+calls, "-e", "inject="+calls+":delay_exit=300ms", "-p", p.pid(p.nodes[1]))
	if err := delay.Start(); err != nil {
		p.t.Fatal(err)
	}
	p.admin.run("systemd-run --same-dir --unit writer sh -c '" + p.exports + "while sleep 0.3; do fencekv put busy 1; done'")
	p.awaitTrouble("FencekvDiskSlow", "disk-latency", "a faster one")
	_ = delay.Process.Kill()
	_ = delay.Wait() // it was killed
	p.awaitHealthy()
	p.admin.run("systemctl stop writer")
}

func (p *production) fillDisk() {
	n := p.nodes[1]
	n.run(`systemctl stop fencekv; cp -a /var/lib/fencekv data
mount -t tmpfs -o size=100m none /var/lib/fencekv; cp -a data/. /var/lib/fencekv; systemctl start fencekv`)
	p.awaitTrouble("FencekvDiskLow", "disk-space", "Enlarge the volume")
	n.run("mount -o remount,size=2g /var/lib/fencekv")
	p.awaitHealthy()
}

func (p *production) stepClock() {
	n := p.nodes[1]
	pid, _ := strconv.Atoi(p.pid(n))
	clock, err := harness.FindWallClock(fmt.Sprintf("/proc/%d/exe", pid))
	if err == nil {
		err = clock.Set(pid, 5*time.Minute)
	}
	if err != nil {
		p.t.Fatal(err)
	}
	p.awaitTrouble("FencekvClockStepped", "clock", "NTP")
	n.run(p.step("restart")) // gives the process the right time again
	p.awaitHealthy()
}

func (p *production) cutOff() {
	route := func(verb string) {
		for _, other := range p.nodes[:2] {
			machine.Run(p.t, "nsenter", "--net", "--target", p.pid(p.nodes[2]), "ip", "route", verb, "blackhole", other.address)
		}
	}
	route("add")
	p.awaitTrouble("FencekvNodeLagging", "lag", "Check the network between n3")
	route("delete")
	p.awaitHealthy()
}

func (p *production) endCertificate() {
	const cert = "tls/nodes/n1/cert.pem"
	install := func() {
		p.nodes[0].run("echo '" + p.admin.run("cat "+cert) + "' >/etc/fencekv/tls/cert.pem; systemctl reload fencekv")
	}
	p.admin.run("openssl req -config /dev/null -new -key tls/nodes/n1/key.pem -subj /CN=n1 -addext subjectAltName=IP:" + p.nodes[0].address +
		" | openssl x509 -req -copy_extensions copy -CA tls/ca.pem -CAkey tls/ca-key.pem -days 2 -out " + cert)
	install()
	p.awaitTrouble("FencekvCertificateEnding", "certificates", "fencekv tls renew")
	p.admin.run("fencekv tls renew tls")
	install()
	p.awaitHealthy()
}

func (p *production) loseBucket() {
	n := p.nodes[0]
	n.run("echo 'backup-interval: 5s' >>" + config + "; echo RCLONE_LOW_LEVEL_RETRIES=1 >/etc/fencekv/environment\n" + p.step("restart"))
	p.awaitHealthy()
	p.admin.run("systemctl stop bucket")
	p.awaitTrouble("FencekvBackupOld", "backups", "try --backup-command")
	n.await("journalctl -u fencekv | grep '8080.*connection refused'")
	p.startBucket()
	p.awaitHealthy()
}

func (p *production) allowPlaintext() {
	n := p.nodes[2]
	n.run("echo 'insecure-allow-plaintext: true' >>" + config + "\n" + p.step("restart"))
	p.awaitTrouble("FencekvUnprotected", "protection", "Remove --insecure-allow-plaintext")
	n.run("sed -i /insecure/d" + config + "\n" + p.step("restart"))
	p.awaitHealthy()
}

// upgrade follows docs/operate/upgrade.md, and stops halfway for a while. A worker holds a lock all the time.
func (p *production) upgrade() {
	step := p.commandsOf("docs/operate/upgrade.md")
	next := makeRelease(p.t, "1.0.0") + ".deb"
	p.admin.await(p.exports + "fencekv doctor && fencekv backup before-upgrade.fksnap")
	p.admin.run("systemd-run --same-dir --unit worker sh -c '" + p.exports + "exec fencekv lock job -- sleep infinity'")
	for i, n := range p.nodes {
		n.run("rm *.deb")
		n.upload(next)
		n.run(step("apt-get"))
		if i == 0 {
			p.awaitTrouble("FencekvMixedVersions", "versions", "Finish the upgrade")
		}
	}
	p.awaitHealthy()
	p.admin.run("systemctl is-active worker")
}

func (p *production) writeLate() {
	n := p.nodes[0]
	p.operate(`old=$(fencekv lock report -- printenv FENCEKV_FENCE_TOKEN); fencekv put report new
curl --cacert tls/ca.pem --oauth2-bearer $FENCEKV_AUTH_TOKEN -H "Fence-Token: $old" -X PUT -d late https://` + n.address + ":8700/v1/kv/report")
	harness.Await(p.t, "FencekvLateWrites", func() bool { return slices.Contains(p.firing(), "FencekvLateWrites") })
	p.t.Log(n.run("journalctl -u fencekv -o cat | grep 'late write refused.*principal=admin address=" + p.admin.address + "'"))
	p.awaitHealthy()
}
