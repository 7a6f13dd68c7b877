//go:build unix

package harness

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/fencekv/fencekv/internal/local"
)

// Paths on a Machine.
const (
	DataDir      = "/var/lib/fencekv"
	SettingsFile = "/etc/fencekv/fencekv.yaml"
	KeyFile      = "/etc/fencekv/data.key"
)

// machineMounts gives a program the files of a Machine.
const machineMounts = `
mount -n --bind "$SHARED" "$ROOT/var/shared"
mount -n --bind "$ROOT/etc" /etc
mount -n --rbind "$ROOT/var" /var
cd "$HOME"`

var execStart = regexp.MustCompile(`(?m)^ExecStart=/usr/bin/(.*)`)

// Machine is the computer of one node of a Production. It has its own network address, /etc and /var,
// and its shell is root's. The node runs as the user fencekv, without the sandbox of the unit.
type Machine struct {
	Shell
	HostName string
	Address  string // its IP address

	production *Production
	root       string
	process    *local.Node
	systemd    *http.Server
}

func (p *Production) newMachine(name string, h *host) *Machine {
	m := &Machine{HostName: fmt.Sprintf("kv%d.test", h.number), Address: h.address(), production: p}
	m.root = filepath.Join(p.dir, m.HostName)
	m.Shell = Shell{t: p.t, Home: m.Path("/var/home"), enter: append(
		[]string{"nsenter", "--net=/run/netns/" + h.space(h.number)},
		inPrivateMounts(machineMounts, "ROOT="+m.root, "SHARED="+p.shared(), "HOME=/var/home",
			"REMOTE=/var/shared/remote", "PATH=/var/shared/bin:/usr/sbin:/usr/bin:/sbin:/bin")...,
	)}
	serve := execStart.FindStringSubmatch(p.source("deploy/systemd/fencekv.service"))[1]
	argv := m.Argv(strings.Fields("sudo -u fencekv " + serve)...)
	m.process = &local.Node{Process: local.Process{Name: name, Binary: argv[0], Args: argv[1:], Log: m.root + ".log"}}
	return m
}

// Path returns where the test finds a file that the machine has under /etc or /var.
func (m *Machine) Path(path string) string { return filepath.Join(m.root, path) }

// Reinstall kills the node and erases the machine. Afterwards it has only the fencekv package, and
// an rclone.conf in its home directory.
func (m *Machine) Reinstall() {
	m.t.Helper()
	m.erase()
	m.Run(m.production.packageScript())
}

func (m *Machine) erase() {
	m.t.Helper()
	m.process.Kill()
	m.stopSystemd()
	must(m.t, os.RemoveAll(m.root))
	for path, text := range map[string]string{
		"/etc/passwd":        "root:x:0:0::/var/home:/bin/sh\nfencekv:x:870:870::/var/cache/fencekv:/bin/false\n",
		"/etc/group":         "root:x:0:\nfencekv:x:870:\n",
		"/etc/nsswitch.conf": withoutDNS,
		// Debian gives a machine's own name this address.
		"/etc/hosts":            strings.Replace(m.production.hosts(), m.Address+" ", "127.0.1.1 ", 1),
		"/var/home/rclone.conf": "[remote]\n",
	} {
		writeFile(m.t, m.Path(path), text)
	}
	must(m.t, os.Mkdir(m.Path("/var/shared"), 0o755))
	m.startSystemd()
}

// packageScript makes the directories of the package and of the unit, whatever the test's umask is.
func (p *Production) packageScript() string {
	return `chmod a+rX "$ROOT/var" "$ROOT/etc" "$ROOT"/etc/*
install -d -m 700 -o fencekv -g fencekv /var/log/fencekv /var/cache/fencekv
` + p.source("deploy/systemd/postinstall")
}

// startSystemd serves the calls of programs/systemctl.
func (m *Machine) startSystemd() {
	listener, err := net.Listen("unix", m.Path("/var/systemd.sock"))
	must(m.t, err)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := m.systemctl(r.FormValue("command")); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})}
	m.systemd = server
	go func() { _ = server.Serve(listener) }() // until stopSystemd
}

func (m *Machine) stopSystemd() {
	if m.systemd != nil {
		m.systemd.Close()
	}
}

// systemctl never restarts a node that has exited, so that tests notice.
func (m *Machine) systemctl(command string) error {
	switch command {
	case "daemon-reload":
		return nil
	case "start fencekv", "enable --now fencekv":
		return m.startNode()
	case "stop fencekv", "disable --now fencekv":
		m.stopNode()
		return nil
	case "restart fencekv":
		m.stopNode()
		return m.startNode()
	case "reload fencekv":
		return m.process.Signal(syscall.SIGHUP)
	}
	return fmt.Errorf("the systemctl of the tests doesn't know %q", command)
}

// startNode returns when the node listens.
func (m *Machine) startNode() error {
	if err := m.process.Start(); err != nil {
		return err
	}
	for ; m.process.Runs(); time.Sleep(5 * time.Millisecond) {
		if conn, err := net.Dial("unix", m.Path(DataDir+"/admin.sock")); err == nil {
			return conn.Close()
		}
	}
	return errors.New("the node has exited")
}

func (m *Machine) stopNode() {
	if m.process.Signal(syscall.SIGTERM) == nil {
		<-m.process.Ended()
	}
}
