package publish

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client/publish"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/internal/text/redact"
)

// bucketHelper is the program that talks to object stores, so that this binary needs none of their
// libraries. It is in the module client/buckets.
const bucketHelper = "fencekv-bucket"

// What the helper's exit codes mean beside 0.
const (
	helperNotExist = 3
	helperExist    = 4
	helperAgain    = 75
)

// parseBucket returns the bucket of a URL: a directory, or what the helper reaches.
func parseBucket(text string, timeout time.Duration) (publish.Bucket, error) {
	if text == "" {
		return nil, fmt.Errorf("--bucket (or %s) is missing", envBucket)
	}
	u, err := url.Parse(text)
	switch {
	case err != nil:
		return nil, fmt.Errorf("--bucket: %w", err)
	case u.Scheme == "":
		return nil, fmt.Errorf("--bucket %q must be a URL, such as file:///srv/reports or s3://reports", text)
	case u.Scheme != "file":
		program, err := exec.LookPath(bucketHelper)
		if err != nil {
			return nil, fmt.Errorf("--bucket %s: %w\nInstall it from a checkout of fencekv: go install -C client/buckets ./cmd/%s", text, err, bucketHelper)
		}
		return &helper{program, text, timeout}, nil
	case u.Host != "" || u.Path == "" || u.RawQuery != "":
		return nil, fmt.Errorf("--bucket %q must have an absolute path and nothing else, such as file:///srv/reports", text)
	}
	if info, err := os.Stat(u.Path); err != nil {
		return nil, fmt.Errorf("--bucket: %w", err)
	} else if !info.IsDir() {
		return nil, fmt.Errorf("--bucket: %s is not a directory", u.Path)
	}
	return publish.Dir(u.Path), nil
}

// helper is a bucket behind the helper program, one process for each call.
type helper struct {
	program string
	url     string
	timeout time.Duration // for an upload without progress, which the helper sees sooner than we do
}

// WatchesUploads reports whether the helper can tell a slow upload from a stuck one, see
// publish.Store.WithTimeout.
func (*helper) WatchesUploads() bool { return runtime.GOOS == "linux" }

// helperGrace is how long the helper may take to give up an upload.
const helperGrace = 5 * time.Second

// change runs the helper for a call that changes the bucket. That is work under a lock, so it is
// supervised where the system allows it.
func (h *helper) change(ctx context.Context, path string, stdin io.Reader, args ...string) error {
	if proc.Supported() != nil {
		cmd, said := h.command(ctx, args...)
		cmd.Stdin = stdin
		return h.failure(cmd.Run(), path, said)
	}
	said := &bytes.Buffer{}
	c := proc.Command{
		Path: h.program, Argv: append([]string{h.program}, args...), Env: append(os.Environ(), envBucket+"_TIMEOUT="+h.timeout.String()),
		Stdin: stdin, Stderr: said, Grace: helperGrace,
	}
	if lease, taken := cli.LeaseOf(ctx); taken {
		ttl := time.Duration(lease.Granted().TTLMs) * time.Millisecond
		c.Lease, c.Grace = lease, min(helperGrace, ttl/10)
	}
	return h.failure(proc.Run(ctx, c), path, said)
}

// command returns the helper without supervision.
func (h *helper) command(ctx context.Context, args ...string) (*exec.Cmd, *bytes.Buffer) {
	cmd := exec.CommandContext(ctx, h.program, args...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = helperGrace
	said := &bytes.Buffer{}
	cmd.Stderr = said
	return cmd, said
}

// failure is what the end of a process says.
func (h *helper) failure(err error, path string, said *bytes.Buffer) error {
	exit, ended := errors.AsType[interface {
		error
		ExitCode() int
	}](err)
	switch {
	case err == nil:
		return nil
	case ended && exit.ExitCode() == helperNotExist:
		return fmt.Errorf("%s in %s: %w", path, redact.Credentials(h.url), fs.ErrNotExist)
	case ended && exit.ExitCode() == helperExist:
		return fmt.Errorf("%s in %s: %w", path, redact.Credentials(h.url), fs.ErrExist)
	}
	err = fmt.Errorf("%s: %w", bucketHelper, err)
	if said.Len() > 0 { // the helper has hidden the credentials
		err = fmt.Errorf("%w: %s", err, strings.TrimSpace(said.String()))
	}
	if ended && exit.ExitCode() == helperAgain {
		return uploadConflict{err}
	}
	return err
}

type uploadConflict struct{ error }

// UploadAgain asks for the content once more, see publish.Bucket.
func (uploadConflict) UploadAgain() bool { return true }

// Create implements publish.Bucket.
func (h *helper) Create(ctx context.Context, path string, size int64, r io.Reader) error {
	content := &helperInput{content: r}
	err := h.change(ctx, path, content, "create", h.url, path, strconv.FormatInt(size, 10))
	return cmp.Or(content.failed, err)
}

// helperInput is an object that is sent to the helper. To the helper, an error looks like its end.
type helperInput struct {
	content io.Reader
	failed  error
}

// Read implements io.Reader.
func (i *helperInput) Read(b []byte) (int, error) {
	n, err := i.content.Read(b)
	if !errors.Is(err, io.EOF) {
		i.failed = err
	}
	return n, err
}

// Delete implements publish.Bucket.
func (h *helper) Delete(ctx context.Context, path string) error {
	return h.change(ctx, path, nil, "delete", h.url, path)
}

// Open implements publish.Bucket.
func (h *helper) Open(ctx context.Context, path string) (io.ReadCloser, error) {
	return h.output(ctx, "open", path)
}

// output starts the helper. It returns when the first byte is there, or it is known that there is none.
func (h *helper) output(ctx context.Context, verb, path string) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancel(ctx)
	cmd, said := h.command(ctx, verb, h.url, path)
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		cancel()
		return nil, err
	}
	o := &helperOutput{content: bufio.NewReader(out), cancel: cancel, wait: func() error {
		return errors.Join(h.failure(cmd.Wait(), path, said), ctx.Err())
	}}
	if _, err := o.content.Peek(1); err != nil {
		if o.end(); !errors.Is(o.ended, io.EOF) {
			cancel()
			return nil, o.ended
		}
	}
	return o, nil
}

// helperOutput is an object that is read from the helper.
type helperOutput struct {
	content *bufio.Reader
	cancel  context.CancelFunc
	wait    func() error
	ended   error // io.EOF or what the helper failed with; nil while it runs
}

// end waits for the helper. The end of its output is that of the object only if it
// says so.
func (o *helperOutput) end() {
	if o.ended == nil {
		o.ended = cmp.Or(o.wait(), io.EOF)
	}
}

// Read implements io.Reader.
func (o *helperOutput) Read(b []byte) (int, error) {
	if o.ended != nil {
		return 0, o.ended
	}
	n, err := o.content.Read(b)
	if errors.Is(err, io.EOF) {
		o.end()
		err = o.ended
	}
	return n, err
}

// Close implements io.Closer.
func (o *helperOutput) Close() error {
	o.cancel()
	o.end()
	return nil
}

// List implements publish.Bucket.
func (h *helper) List(ctx context.Context, prefix string, each func(path string, size int64, modified time.Time) error) error {
	out, err := h.output(ctx, "list", prefix)
	if err != nil {
		return err
	}
	defer out.Close()
	for lines := json.NewDecoder(out); ; {
		var o struct {
			Path     string    `json:"path"`
			Size     int64     `json:"size"`
			Modified time.Time `json:"modified"`
		}
		if err := lines.Decode(&o); err == io.EOF {
			return nil
		} else if err != nil {
			return fmt.Errorf("%s: list: %w", bucketHelper, err)
		}
		if err := each(o.Path, o.Size, o.Modified); err != nil {
			return err
		}
	}
}
