//go:build linux && campaign

package containers

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/internal/version"
	"github.com/fencekv/fencekv/test/compat"
	"github.com/fencekv/fencekv/test/deploy/machine"
	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// The guest is an emulated machine with a kubelet, containerd and kube-proxy. They must never run
// outside it, because they change cgroups and kernel settings. The rest of Kubernetes runs natively.
const (
	hostAddress  = subnet + "1"
	guestAddress = subnet + "2"
	podRange     = "198.19.89.0/24"
	guestTimeout = 10 * time.Minute
)

// buildGuest returns a directory with the guest's files, and the last release's chart in old/.
func buildGuest(t *testing.T, kubernetes *counterparts.Counterpart) string {
	dir, last := t.TempDir(), compat.Last()
	source := machine.Path(t, "test/deploy/containers/guest")
	machine.Run(t, "env", "CGO_ENABLED=0", "go", "build", "-C", source, "-o", dir, "./web")
	t.Chdir(machine.Path(t, ".")) // compat works in the root module
	check(t, os.CopyFS(filepath.Join(dir, "old"), os.DirFS(filepath.Join(last.Source(t), "deploy/helm"))))
	check(t, os.Symlink(last.Binary(t), filepath.Join(dir, "fencekv-"+last.Version)))
	check(t, os.Symlink(os.Getenv(harness.BinaryVariable), filepath.Join(dir, "fencekv-"+version.Number)))
	machine.Run(t, "env", "-C", dir, filepath.Join(source, "build"), kubernetes.Bin, version.Number, last.Version)
	return dir
}

// startGuest starts a Kubernetes whose only machine is the guest in dir. From then on, the test reaches
// and resolves pods and Services. Call isolate first.
func startGuest(t *testing.T, kubernetes *counterparts.Counterpart, dir, logs string) *controlPlane {
	if routes := machine.Run(t, "ip", "route", "show", "default"); routes != "" {
		t.Fatalf("the guest would have a route out: %s", routes)
	}
	machine.Run(t, "sh", "-ec", `ip tuntap add guest mode tap; ip link set guest up master pods
		for range; do ip route add $range via $0; done`, guestAddress, podRange, serviceRange)
	c := startAPIServer(t, kubernetes, "--bind-address=0.0.0.0 --kubelet-preferred-address-types=InternalIP")
	c.emulate(dir, logs)
	const common = "--kubeconfig=config --secure-port=0 --leader-elect=false"
	c.start(kubernetes.Program("kube-controller-manager"), common+" --root-ca-file=ca.pem")
	c.start(kubernetes.Program("kube-scheduler"), common)
	c.startDNS(filepath.Join(dir, "coredns"))
	return c
}

func (c *controlPlane) write(name, text string) string {
	path := filepath.Join(c.dir, name)
	check(c.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (c *controlPlane) emulate(dir, logs string) {
	c.write("guest", strings.NewReplacer("127.0.0.1", hostAddress, "server:", "tls-server-name: localhost, server:").Replace(readFile(c.t, c.config())))
	machine.Run(c.t, "tar", "-cf", filepath.Join(dir, "vdf.disk"), "-C", c.dir, "guest", "ca.pem", "nodes")

	// A guest that measures its clock on a busy machine gets it wrong, so it gets the host's rate.
	rate := regexp.MustCompile(`cpu MHz\s*: (\d+)\.(\d{3})`).FindStringSubmatch(readFile(c.t, "/proc/cpuinfo"))
	if rate == nil {
		c.t.Fatal("/proc/cpuinfo has no clock rate")
	}
	// With norandmaps, QEMU translates a program's code once, and not for each process.
	c.write("qemu.conf", fmt.Sprintf("[machine]\nappend = %q\n", strings.Join([]string{
		"console=ttyS0 quiet panic=-1 norandmaps mitigations=off nowatchdog apparmor=0 audit=0 init_on_alloc=0 cryptomgr.notests",
		"no_timer_check tsc=reliable tsc_early_khz=" + rate[1] + rate[2],
		"HOST=" + hostAddress, "GUEST=" + guestAddress, "PODS=" + podRange,
	}, " ")))
	args := fmt.Sprintf(`-accel tcg,thread=multi -cpu Westmere,+rdrand -smp 2 -m 7G -nodefaults -display none -no-reboot
		-kernel %[1]s/kernel -initrd %[1]s/initrd.cpio -readconfig qemu.conf
		-serial file:%[2]s/console.log -serial unix:%[1]s/shell,server=on,wait=off
		-netdev tap,id=net,ifname=guest,script=no,downscript=no -device virtio-net-pci,netdev=net,romfile=`, dir, logs)
	for _, disk := range "abcdef" {
		args += fmt.Sprintf(" -drive file=%s/vd%c.disk,format=raw,if=virtio,cache=unsafe", dir, disk)
	}
	c.start("qemu-system-x86_64", args)
	c.t.Logf("for a shell in the guest: nc -U %s/shell", dir)
}

// startDNS lets answers last 30 s, as kubeadm does. No name exists outside the cluster.
func (c *controlPlane) startDNS(coreDNS string) {
	c.write("Corefile", `cluster.local {
		kubernetes {
			kubeconfig config test
			ttl 30
		}
		cache 30
	}
	. {
		template ANY ANY {
			rcode NXDOMAIN
		}
	}`)
	c.start(coreDNS, "-conf Corefile")
	resolver := c.write("resolv.conf", "nameserver "+hostAddress+"\nsearch svc.cluster.local cluster.local\noptions ndots:5\n")
	machine.Run(c.t, "mount", "--bind", resolver, "/etc/resolv.conf")
}

// guestVolumes is a script that offers the guest's empty disks to claims without a class.
const guestVolumes = `for disk in vd{b..e}; do kubectl create -f - <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: $disk}
spec:
  capacity: {storage: 10Gi}
  accessModes: [ReadWriteOnce]
  local: {path: /dev/$disk, fsType: ext4}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
END
done`

// awaitGuest is harness.Await for the guest, which is slow and needs the processors.
func awaitGuest(t *testing.T, what string, met func() bool) {
	t.Helper()
	for end := time.Now().Add(guestTimeout); !met(); time.Sleep(2 * time.Second) {
		if time.Now().After(end) {
			t.Fatalf("waited %s for %s", guestTimeout, what)
		}
	}
}
