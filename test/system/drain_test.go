//go:build linux

package system

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/issuer"
	"github.com/fencekv/fencekv/test/kit/page"
	balancers "github.com/fencekv/fencekv/test/kit/proxy/balancer"
)

// coloredServer responds with its name and color, and drops its connections at SIGTERM.
const coloredServer = `echo "$COLOR" >>starts
[ "$COLOR" != bad ] || exit 3
sleep 0.3 # the time that it takes to start
cat >"$POD_NAME.cfg" <<END
frontend web
  mode http
  timeout client 1m
  bind $1
  http-request return status 200 content-type text/plain string $POD_NAME-$COLOR
END
exec haproxy -db -f "$POD_NAME.cfg"
`

// If this fails, a service that follows docs/how-to/kubernetes-service.md loses requests to a change. HAProxy plays
// the Service, and retries nothing.
func TestDrainBehindHAProxy(t *testing.T) {
	t.Parallel()
	needTools(t, "haproxy")
	d := newDeployment(t)
	first := d.startPod("a")
	d.startPod("b")
	balancers.Start(t, "haproxy", `defaults
  mode http
  retries 0
  timeout connect 1m
  timeout client 1m
  timeout server 1m
listen web
  bind LISTEN
  balance roundrobin
  timeout check 1m
  default-server inter 300ms fall 1 rise 2
`+d.backends, d.address, t.TempDir())
	d.serves("a-blue", "b-blue")
	harness.Await(t, "both pods to report", func() bool {
		status, _ := d.try("fencekv rollout status app/web/")
		return strings.Contains(status, "2 of 2 consumers healthy")
	})
	stopRequests := d.sendRequests()

	d.enter("a good change for all at once")
	d.run("echo 'color: green' | fencekv apply - app/web/ --yes --stages= --bake 0s")
	d.serves("a-green", "b-green")

	d.enter("a bad change")
	out, err := d.try("echo 'color: bad' | fencekv apply - app/web/ --yes --stages each --bake 1s")
	if err == nil || !strings.Contains(out, "rolled back: 2 of 2 consumers healthy") {
		t.Errorf("the bad change ended with %v:\n%s", err, out)
	}
	d.serves("a-green", "b-green")
	stopRequests()
	if starts := d.run("cat starts"); strings.Count(starts, "bad") != 1 {
		t.Errorf("want one start with the bad value, got:\n%s", starts)
	}

	first.Kill() // no child may keep the port of the endpoint
	d.serves("b-green")
	if err := first.Start(); err != nil {
		t.Fatal(err)
	}
	d.serves("a-green", "b-green")
}

// deployment runs the container of the recipe as processes.
type deployment struct {
	*site
	node     *harness.Node
	backends string // lines for HAProxy
}

// recipeContainer has the fields of a container that deployment uses.
type recipeContainer struct {
	Command, Args  []string
	ReadinessProbe struct {
		HTTPGet struct {
			Port int
			Path string
		}
	}
}

func newDeployment(t *testing.T) *deployment {
	d := &deployment{
		site: &site{T: t, dir: t.TempDir(), page: readPage(t, "how-to/kubernetes-service")},
		node: harness.StartProtected(t, 1).Nodes[0],
	}
	d.address = d.freeAddress()
	k8s := issuer.Start(t)
	token := k8s.Token("system:serviceaccount:shop:web", time.Now().Add(time.Hour), nil)
	d.run(fmt.Sprintf(`ln -s %q fencekv; echo %s >token
fencekv access issuer set k8s %s --audience fencekv
echo 'color: blue' | fencekv apply - app/web/ --yes
kubectl() { :; }
`, os.Getenv(harness.BinaryVariable), token, k8s.URL) + page.Code(d.page, "sh")[0])
	return d
}

// environment returns arguments for env.
func (d *deployment) environment(more ...string) []string {
	return append([]string{"-C", d.dir, "PATH=" + d.dir + ":" + os.Getenv("PATH"), "XDG_CONFIG_HOME=" + d.dir, "FENCEKV_ADDR=" + d.node.URL}, more...)
}

// try runs a script as the administrator.
func (d *deployment) try(script string) (string, error) {
	out, err := exec.CommandContext(d.Context(), "env", d.environment("FENCEKV_AUTH_TOKEN="+d.node.Secret, "sh", "-ec", script)...).CombinedOutput()
	return string(out), err
}

func (d *deployment) run(script string) string {
	d.Helper()
	out, err := d.try(script)
	if err != nil {
		d.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

func (d *deployment) startPod(name string) *local.Process {
	address, endpoint := d.freeAddress(), d.freeAddress()
	_, port, _ := net.SplitHostPort(endpoint)
	text := strings.NewReplacer(
		"localhost:8080", address, "=:8081", "="+endpoint, "8081", port,
		"$(POD_NAME)", name, "/cache/", name+"-", "--drain=10s", "--drain=3s",
	).Replace(page.Code(d.page, "yaml")[0])
	var manifest struct {
		Spec struct {
			Template struct {
				Spec struct{ Containers []recipeContainer }
			}
		}
	}
	if err := yaml.Unmarshal([]byte(text), &manifest); err != nil {
		d.Fatal(err)
	}
	c := manifest.Spec.Template.Spec.Containers[0]
	probe := c.ReadinessProbe.HTTPGet
	d.backends += fmt.Sprintf("  option httpchk GET %s\n  server %s %s check port %d\n", probe.Path, name, address, probe.Port)

	p := &local.Process{Binary: "env", Log: filepath.Join(d.dir, name+".log"), Args: slices.Concat(
		d.environment("POD_NAME="+name, "FENCEKV_LOGIN_TOKEN_FILE=token"),
		c.Command, []string{"--wait=0s"}, c.Args[:len(c.Args)-1], []string{"sh", "-c", coloredServer, "sh", address},
	)}
	if err := p.Start(); err != nil {
		d.Fatal(err)
	}
	d.Cleanup(func() {
		p.Kill()
		if d.Failed() {
			d.Logf("%s printed:\n%s", name, p.LogEnd())
		}
	})
	return p
}
