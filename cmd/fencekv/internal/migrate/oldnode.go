package migrate

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/internal/sys/datadir"
	"github.com/fencekv/fencekv/internal/sys/durable"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/snapshot/format1"
)

// oldNode is the old binary with a copy of the data directory.
type oldNode struct {
	binary string
	id     cluster.Identity
	dir    string
}

// copyFrom makes the copy. It refuses links, through which the old binary would change the original.
func (n oldNode) copyFrom(dir string) error {
	if err := durable.MakeDir(n.dir); err != nil {
		return err
	}
	identity, err := os.ReadFile(filepath.Join(dir, datadir.Identity))
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(n.dir, datadir.Identity), identity, 0o600); err != nil {
		return err
	}
	state := filepath.Join(dir, datadir.Raft)
	err = filepath.WalkDir(state, func(path string, entry os.DirEntry, err error) error {
		if err == nil && entry.Type()&os.ModeSymlink != 0 {
			return fmt.Errorf("%s is a symbolic link\nPut the files themselves there", path)
		}
		return err
	})
	if err != nil {
		return err
	}
	return os.CopyFS(n.raftPath(""), os.DirFS(state))
}

func (n oldNode) raftPath(name string) string { return filepath.Join(n.dir, datadir.Raft, name) }

// logStore returns the log store with which the directory was written.
func (n oldNode) logStore() string {
	if info, err := os.Stat(n.raftPath(boltFile)); err == nil && info.Size() > 0 {
		return storeBolt
	}
	return storeWAL
}

// command returns a command of the old binary for the copy. It does not get the FENCEKV_ variables,
// because those could name other nodes, addresses or settings.
func (n oldNode) command(ctx context.Context, name string, flags ...string) *exec.Cmd {
	args := append([]string{name, "--name", n.id.Name, "--data", n.dir, "--log-store", n.logStore()}, flags...)
	cmd := exec.CommandContext(ctx, n.binary, args...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "FENCEKV_") })
	cmd.SysProcAttr = local.ChildAttributes()
	cmd.WaitDelay = time.Second // if the binary is a script, its children keep the pipes open
	return cmd
}

// logEnd is what the old recover command says about a directory.
type logEnd struct {
	Term  uint64          `json:"term"`
	Index uint64          `json:"index"`
	Lost  []raft.ServerID `json:"lost"`
}

// findEnd returns the end of the log. The old binary checks all of the directory for damage on the
// way, and opens no connection. Without --yes it recovers nothing.
func (n oldNode) findEnd(ctx context.Context) (end logEnd, err error) {
	var messages bytes.Buffer
	cmd := n.command(ctx, "recover", "--output", "json")
	cmd.Stderr = &messages
	output, err := cmd.Output()
	if err == nil && (json.Unmarshal(output, &end) != nil || end.Index == 0) {
		err = errors.New("it did not say where the log ends")
	}
	if err != nil {
		return end, n.failure(ctx, err, messages.String()+string(output))
	}
	return end, nil
}

// readStore runs the node until it has applied its log, and returns the contents of its store. Call
// isolate first.
func (n oldNode) readStore(ctx context.Context) (*format1.Store, error) {
	running, stop := context.WithCancel(ctx)
	defer stop()
	var messages bytes.Buffer
	announced, output := io.Pipe()
	cmd := n.command(running, "serve", "--http", loopback, "--raft", loopback,
		"--raft-rtt", "2ms", "--storage-low", "0", "--snapshot-interval", "24h", "--log-level", "error")
	cmd.Stdout, cmd.Stderr = output, &messages
	if err := cmd.Start(); err != nil {
		return nil, n.failure(ctx, err, "")
	}
	exited := make(chan error, 1)
	go func() {
		exited <- cmd.Wait()
		output.Close()
		stop()
	}()
	store, err := fetchStore(running, announced)
	died := running.Err() != nil
	stop()
	announced.Close()
	if exit := <-exited; died && exit != nil {
		err = exit
	}
	if store == nil {
		return nil, n.failure(ctx, err, messages.String())
	}
	return store, nil
}

// loopback is an address with a free port that only this machine reaches.
const loopback = "127.0.0.1:0"

// fetchStore reads the node's URL from its output, and asks for a backup until it gets one. Like
// every read, that waits until the node leads and has applied its whole log.
func fetchStore(ctx context.Context, output io.Reader) (*format1.Store, error) {
	line, _ := bufio.NewReader(output).ReadString('\n')
	_, port, found := strings.Cut(strings.TrimSpace(line), " serves http://127.0.0.1:")
	if !found {
		return nil, errors.New("it did not start")
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1:"+port+"/v1/backup", nil)
	if err != nil {
		return nil, err
	}
	direct := &http.Transport{DisableKeepAlives: true} // without a proxy
	for {
		response, err := direct.RoundTrip(request)
		if err != nil {
			return nil, err
		}
		if response.StatusCode != http.StatusServiceUnavailable && response.StatusCode != http.StatusGatewayTimeout {
			return decodeBackup(response)
		}
		response.Body.Close()
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(10 * time.Millisecond): // soon, because leases run while the node leads
		}
	}
}

func decodeBackup(response *http.Response) (*format1.Store, error) {
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("it responds to a request for a backup with %s", response.Status)
	}
	store, _, err := format1.Decode(response.Body, snapshot.NoLimit)
	return store, err
}

// failure returns the error for a command of the old binary, with the messages that it printed.
func (n oldNode) failure(ctx context.Context, err error, messages string) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	// Not wrapped: the exit code of the old binary is not that of this command.
	what := strings.TrimSpace(fmt.Sprintf("%s failed on a copy of the data: %v\n%s", n.binary, err, messages))
	return errors.New(what + "\nNothing was changed. Check that --old-binary is release 0.1.0. If the data is damaged, migrate another node")
}
