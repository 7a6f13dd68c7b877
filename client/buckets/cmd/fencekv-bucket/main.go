// Command fencekv-bucket does one operation on a bucket. The command fencekv runs
// it for every bucket but a folder, so that it need not carry the software of the
// cloud providers itself.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/fencekv/fencekv/client/buckets"
)

// protocol is the version of what is below: verbs, streams and exit codes.
const protocol = "1"

const usage = `usage: fencekv-bucket create URL PATH SIZE   < object
       fencekv-bucket open URL PATH          > object
       fencekv-bucket delete URL PATH
       fencekv-bucket list URL PREFIX        > one JSON object per line
       fencekv-bucket version
exit codes: 0 done, 1 failed, 2 wrong use, 3 there is no such object, 4 the object exists already,
            75 create it again
`

const (
	exitDone    = 0
	exitFailed  = 1
	exitUsage   = 2
	exitMissing = 3
	exitExists  = 4
	exitAgain   = 75
)

// errUsage is the error of a command line that makes no sense.
var errUsage = errors.New("wrong use")

// envTimeout names the time for which an upload may make no progress.
const envTimeout = "FENCEKV_BUCKET_TIMEOUT"

var errStalled = errors.New("the bucket has made no progress")

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // so that a second signal ends the process
	// The providers' software prints warnings to both streams, of which one is for
	// the object and the other for one line; what matters is in its errors.
	stdout, stderr := os.Stdout, os.Stderr
	os.Stdout, os.Stderr = nil, nil
	log.SetOutput(io.Discard)
	code, err := run(ctx, os.Args[1:], os.Stdin, stdout)
	switch {
	case code == exitUsage:
		fmt.Fprint(stderr, usage)
	case err != nil:
		fmt.Fprintln(stderr, "fencekv-bucket:", strings.Join(strings.Fields(err.Error()), " "))
	}
	os.Exit(code)
}

// operation is one verb on a bucket. The arguments are those behind the URL.
type operation struct {
	arguments int
	do        func(ctx context.Context, b *buckets.Bucket, args []string, stdin io.Reader, stdout io.Writer) error
	known     error // the error that has an exit code of its own
	exit      int
}

func operations() map[string]operation {
	return map[string]operation{
		"create": {2, create, fs.ErrExist, exitExists},
		"open":   {1, open, fs.ErrNotExist, exitMissing},
		"delete": {1, remove, fs.ErrNotExist, exitMissing},
		"list":   {1, list, nil, exitFailed},
	}
}

// run does what args say and returns the exit code and what went wrong.
func run(ctx context.Context, args []string, stdin io.Reader, stdout io.Writer) (int, error) {
	if len(args) == 1 && args[0] == "version" {
		if _, err := fmt.Fprintln(stdout, protocol); err != nil {
			return exitFailed, err
		}
		return exitDone, nil
	}
	if len(args) == 0 {
		return exitUsage, errUsage
	}
	op, known := operations()[args[0]]
	if !known || len(args) != 2+op.arguments {
		return exitUsage, errUsage
	}
	bucket, err := buckets.Open(ctx, args[1])
	if err != nil {
		return exitFailed, err
	}
	defer bucket.Close()
	var conflict interface{ UploadAgain() bool }
	switch err := op.do(ctx, bucket, args[2:], stdin, stdout); {
	case err == nil:
		return exitDone, nil
	case errors.Is(err, errUsage):
		return exitUsage, err
	case errors.Is(err, op.known):
		return op.exit, err
	case errors.As(err, &conflict) && conflict.UploadAgain():
		return exitAgain, err
	default:
		return exitFailed, err
	}
}

func create(ctx context.Context, b *buckets.Bucket, args []string, stdin io.Reader, _ io.Writer) error {
	size, err := strconv.ParseInt(args[1], 10, 64)
	if err != nil || size < 0 {
		return errUsage
	}
	inputStep := func() {}
	if text := os.Getenv(envTimeout); text != "" {
		limit, err := time.ParseDuration(text)
		if err != nil || limit <= 0 {
			return fmt.Errorf("%s must be a positive duration, such as 30s", envTimeout)
		}
		ctx, inputStep = watchTraffic(ctx, limit)
	}
	// A read of standard input cannot be interrupted, one of this pipe can.
	content, w := io.Pipe()
	defer context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })()
	go func() {
		_, err := io.Copy(w, stdin)
		w.CloseWithError(err)
	}()
	err = b.Create(ctx, args[0], size, input{content, inputStep})
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, errStalled) {
		return fmt.Errorf("create %s: %w", args[0], cause)
	}
	return err
}

// input calls step before and after each read.
type input struct {
	content io.Reader
	step    func()
}

func (i input) Read(b []byte) (int, error) {
	i.step()
	defer i.step()
	return i.content.Read(b)
}

func open(ctx context.Context, b *buckets.Bucket, args []string, _ io.Reader, stdout io.Writer) error {
	object, err := b.Open(ctx, args[0])
	if err != nil {
		return err
	}
	_, err = io.Copy(stdout, object)
	return errors.Join(err, object.Close())
}

func remove(ctx context.Context, b *buckets.Bucket, args []string, _ io.Reader, _ io.Writer) error {
	return b.Delete(ctx, args[0])
}

func list(ctx context.Context, b *buckets.Bucket, args []string, _ io.Reader, stdout io.Writer) error {
	encode := json.NewEncoder(stdout) // no buffer, because each line shows progress
	return b.List(ctx, args[0], func(path string, size int64, modified time.Time) error {
		return encode.Encode(struct {
			Path     string    `json:"path"`
			Size     int64     `json:"size"`
			Modified time.Time `json:"modified"`
		}{path, size, modified.UTC()})
	})
}
