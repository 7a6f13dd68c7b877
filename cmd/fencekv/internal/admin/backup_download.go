package admin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"filippo.io/age"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/sys/durable"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/snapshot/backupfile"
	"github.com/fencekv/fencekv/snapshot/format1"
)

// downloadTries is how often a backup is downloaded if it breaks off, stalls or is damaged.
const downloadTries = 3

// download saves a backup to a file, or to standard output if the path is "-".
type download struct {
	app        *cli.App
	path       string
	stale      bool
	encryption backupEncryption

	// Of the newest try.
	recipients []*age.X25519Recipient // none for a plain file
	info       snapshot.Info          // zero if tooNew
	tooNew     bool                   // this build cannot verify the file
	received   int64
	written    int64
	broken     bool // the backup that the node sent is not whole
}

var errStalled = errors.New("the node has stopped sending the backup")

func (d *download) run(ctx context.Context, c *cli.Caller) error {
	for try := 1; ; try++ {
		err := d.try(ctx, c)
		if err == nil || !d.broken || ctx.Err() != nil {
			return err
		}
		if try == downloadTries || d.path == "-" && d.received > 0 {
			return cli.ExitWith(d.app, wire.ExitServer, fmt.Errorf("backup: %w\nRun fencekv doctor to see what is wrong.", err))
		}
	}
}

func (d *download) try(ctx context.Context, c *cli.Caller) error {
	d.received, d.written, d.broken = 0, 0, false
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	patience := 2 * d.app.Flags.Timeout // the client's own retries end sooner, with a better reason
	stall := time.AfterFunc(patience, func() { cancel(errStalled) })
	defer stall.Stop()
	sink := func(body io.Reader, announced []string) (err error) {
		stall.Stop()
		if d.recipients, err = d.encryption.choose(announced); err != nil {
			return err
		}
		meter, done := d.app.Progress.ShowBytes("saving the backup")
		defer done()
		return d.save(meter.Count(readerFunc(func(b []byte) (int, error) {
			stall.Reset(patience)
			defer stall.Stop() // whoever reads standard output may take any time
			n, err := body.Read(b)
			d.received += int64(n)
			return n, err
		}), 0))
	}
	var dir string
	if d.path != "-" {
		dir = filepath.Dir(d.path)
	}
	err := c.Run(ctx, func(ctx context.Context) error { return c.PlainBackupIn(ctx, dir, sink, cli.ReadOptions(d.stale)...) })
	if err != nil && errors.Is(context.Cause(ctx), errStalled) {
		d.broken = true
		return errStalled
	}
	return err
}

// save writes and verifies the backup. The file appears once it is complete and on disk.
func (d *download) save(r io.Reader) error {
	if d.path == "-" {
		return d.write(d.app.Stdout, r)
	}
	return durable.WriteFile(d.path, 0o600, func(file *os.File) error { return d.write(file, r) })
}

// write finishes an encrypted file only after a whole backup. So age, too, refuses one that broke off.
func (d *download) write(file io.Writer, r io.Reader) error {
	var start bytes.Buffer
	header, err := snapshot.Peek(io.TeeReader(r, &start)) // for the label. verify finds any problem again
	if start.Len() == 0 {
		d.broken = true // standard output stays empty for the next try
		return err
	}
	w, err := backupfile.Encrypt(writerFunc(func(b []byte) (int, error) {
		n, err := file.Write(b)
		d.written += int64(n)
		return n, err
	}), header.ClusterID, header.Revision, d.recipients)
	if err != nil {
		return err
	}
	if err := d.verify(io.TeeReader(io.MultiReader(&start, r), w)); err != nil {
		return err
	}
	return w.Close()
}

func (d *download) verify(r io.Reader) (err error) {
	d.info, err = format1.Verify(r, snapshot.NoLimit)
	if d.tooNew = errors.Is(err, snapshot.ErrNewer); d.tooNew {
		_, err = io.Copy(io.Discard, r) // HTTP still shows whether the download is complete
	}
	if local, ok := errors.AsType[*os.PathError](err); ok {
		return local
	}
	d.broken = err != nil
	return err
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }
