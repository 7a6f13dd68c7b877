package consumers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/masking"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/safefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/templates"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
)

// renderer replaces the files of `fencekv render` when their contents change, and then runs --exec.
type renderer struct {
	app     *cli.App
	cfg     *renderConfig
	secrets *masking.Values

	turn     proc.Lease // under which --exec runs; nil if it needs none
	turnLost bool       // --exec was ended with its turn, and must wait for the next one

	printed []byte          // what standard output got last
	warned  map[string]bool // the warnings of the last run of the templates

	reporter *client.Reporter // nil without --watch
}

// scriptGrace is the time between SIGTERM and SIGKILL for --check and --exec. It is shorter than the
// grace of a turn's lease.
const scriptGrace = time.Second

// fileChange is the new content of a file.
type fileChange struct {
	out      string
	before   []byte
	content  []byte
	revision uint64
	create   bool // there is no such file yet
}

// compare returns the files that change with the values of a tree. If a template or a check fails,
// it returns none.
func (r *renderer) compare(ctx context.Context, t *client.Tree) (changes []fileChange, err error) {
	r.secrets.Add(t)
	keys := templates.NewKeys(t, r.cfg.Prefix)
	var printed [][]byte
	for _, f := range r.cfg.files {
		content, err := templates.Execute(ctx, f.template, keys, r.cfg.limits)
		if err != nil && ctx.Err() == nil {
			err = r.secrets.Mask(ctx).HideError(err) // it may name a key that is made of a value
		}
		if err != nil {
			return nil, err
		}
		if f.out == toStdout {
			printed = append(printed, content)
			continue
		}
		before, err := readOutput(f.out)
		missing := errors.Is(err, os.ErrNotExist)
		switch {
		case err == nil && bytes.Equal(before, content):
			continue
		case err != nil && !missing:
			return nil, err
		}
		if err := r.check(ctx, f.out, before, content); err != nil {
			return nil, err
		}
		changes = append(changes, fileChange{f.out, before, content, t.Revision, missing})
	}
	for _, warning := range slices.Sorted(maps.Keys(keys.Warnings())) {
		if !r.warned[warning] {
			cli.Notef(r.app, "%s\n", warning)
		}
	}
	r.warned = keys.Warnings()
	if text := slices.Concat(printed...); printed != nil && !bytes.Equal(text, r.printed) {
		changes = append(changes, fileChange{out: toStdout, content: text})
	}
	return changes, nil
}

// readOutput returns what the file of a template contains. A device or pipe counts as empty, because reading it may
// never end. It can't be replaced either.
func readOutput(path string) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && info.Mode()&(os.ModeDevice|os.ModeNamedPipe) != 0 {
		return nil, nil
	}
	return os.ReadFile(path)
}

// check runs --check on the new content of out.
func (r *renderer) check(ctx context.Context, out string, before, content []byte) (err error) {
	if r.cfg.check == "" {
		return nil
	}
	script := follow.Check(r.cfg.check)
	if script.IsURL() { // sh would split it at an &, and succeed
		return fmt.Errorf("%s was not changed: --check: %w", out, errCheckIsURL)
	}
	// The temporary file is in the same directory, because the content may have relative paths. It
	// has the same extension, because some programs need that.
	file, err := os.CreateTemp(filepath.Dir(safefile.Beside(out)), ".*."+filepath.Base(out))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.Remove(file.Name())) }()
	_, err = file.Write(content)
	if err := errors.Join(err, file.Close()); err != nil {
		return err
	}
	mask := r.secrets.Mask(ctx)
	mask.AddOldFile(before, content)
	var stderr masking.Output
	check := script.Command(file.Name())
	shown := mask
	if r.reporter != nil {
		check.Stderr, shown = &stderr, mask.ForLog()
	}
	if err := r.run(ctx, check, shown, "--check-timeout", r.cfg.checkTimeout); err != nil {
		return &checkError{fmt.Errorf("%s was not changed: --check: %w", out, err), stderr.End(mask)}
	}
	return nil
}

// checkError is a failure of --check. The log has its output already, so only a report repeats it.
type checkError struct {
	error
	said string
}

func (e *checkError) Unwrap() error { return e.error }

// run runs --check or --exec, for at most the time that a flag allows. Its output is shown without the secrets
// of mask. If c has a Stderr, that gets a copy.
func (r *renderer) run(ctx context.Context, c proc.Command, mask *masking.Mask, flag string, limit time.Duration) error {
	if limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, limit, fmt.Errorf("it was stopped after %s %s", flag, limit))
		defer cancel()
	}
	for _, output := range []struct {
		of *io.Writer
		to io.Writer
	}{{&c.Stdout, r.app.Stdout}, {&c.Stderr, r.app.Stderr}} {
		if r.cfg.Watch && proc.HasLostReader(term.HandOver(output.to)) { // SIGPIPE would kill the script at its first word
			nowhere, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
			if err != nil {
				return err
			}
			defer nowhere.Close()
			output.to = nowhere
		}
		to, end, err := r.maskOutput(output.to, *output.of, mask)
		if err != nil {
			return err
		}
		defer end()
		*output.of = to
	}
	c.Env, c.Grace = cli.WithoutCredential(childEnvironment(r.app)), scriptGrace
	return r.app.Host.Run(ctx, c)
}

// maskOutput returns the output for a script that leads to shown, and to kept unless that is nil. Call end after
// the script has exited.
func (r *renderer) maskOutput(shown, kept io.Writer, mask *masking.Mask) (_ io.Writer, end func(), _ error) {
	if mask.IsEmpty() && kept == nil {
		return term.HandOver(shown), func() {}, nil
	}
	lines := &masking.Lines{Mask: mask, To: term.Relay(shown)}
	var filter io.Writer = lines
	if mask.IsEmpty() {
		filter = lines.To
	}
	if kept != nil {
		filter = io.MultiWriter(kept, filter)
	}
	f, err := proc.NewFiltered(filter)
	if err != nil {
		return nil, nil, err
	}
	return f.File, func() {
		err := f.Close(term.HandOver(shown))
		if lines.Flush(); err != nil {
			cli.Notef(r.app, "fencekv: the background processes of the script have lost their output: %v\n", err)
		}
	}, nil
}

// install replaces files and runs --exec. It also runs --exec if that is still due for a file that
// was replaced earlier.
func (r *renderer) install(ctx context.Context, changes []fileChange) error {
	if last := len(changes) - 1; last >= 0 && changes[last].out == toStdout {
		if err := term.WriteData(ctx, r.app.Stdout, changes[last].content); err != nil {
			return err
		}
		r.printed, changes = changes[last].content, changes[:last]
	}
	if err := r.replace(changes); err != nil {
		return err
	}
	due := r.reloadsDue()
	if len(due) == 0 {
		return nil
	}
	mask := r.secrets.Mask(ctx)
	for _, c := range changes {
		mask.AddOldFile(c.before, c.content)
	}
	reload := proc.Shell(r.cfg.exec)
	reload.Lease = r.turn
	err := r.run(ctx, reload, mask, "--exec-timeout", r.cfg.execTimeout)
	r.turnLost = errors.Is(err, proc.ErrLeaseLost)
	if err != nil {
		return fmt.Errorf("--exec: %w", err)
	}
	for _, note := range due {
		if err := os.Remove(note); err != nil {
			cli.Notef(r.app, "fencekv: --exec has succeeded, but will run again after the next change: %v\n", err)
		}
	}
	return nil
}

// replace replaces all files or none. The notes for --exec come first.
func (r *renderer) replace(changes []fileChange) error {
	var notes, files []safefile.Content
	var paths []string
	for _, c := range changes {
		paths = append(paths, c.out)
		files = append(files, safefile.Content{Path: c.out, Mode: os.FileMode(r.cfg.mode), Bytes: c.content})
		if r.cfg.exec != "" {
			text := fmt.Appendf(nil, "fencekv render has replaced %s, and --exec has not succeeded since then.\n", filepath.Base(c.out))
			notes = append(notes, safefile.Content{Path: reloadNote(c.out), Mode: 0o600, Bytes: text})
		}
	}
	defer safefile.WatchReaders(r.app.ShowWarnings, paths...)()
	if err := safefile.ReplaceAll(append(notes, files...)...); err != nil {
		return err
	}
	for _, c := range changes {
		fmt.Fprintf(r.app.Stderr, "wrote %s at revision %d\n", c.out, c.revision)
	}
	return nil
}

// reloadNote returns the path of a file that exists from before out is replaced until --exec has
// succeeded. Without it, a program would keep its old configuration if --exec failed and render was
// restarted, because then nothing changes any more.
func reloadNote(out string) string {
	out = safefile.Beside(out)
	return filepath.Join(filepath.Dir(out), "."+filepath.Base(out)+".reload")
}

// reloadsDue returns the notes that exist. If there are any, --exec has to run.
func (r *renderer) reloadsDue() (notes []string) {
	for _, f := range r.cfg.files {
		note := reloadNote(f.out)
		if _, err := os.Stat(note); err == nil && r.cfg.exec != "" {
			notes = append(notes, note)
		}
	}
	return notes
}

// once makes the files one time.
func (r *renderer) once(ctx context.Context, c *cli.Caller) error {
	proc.ReapOrphans()
	err := r.cfg.First(ctx, r.app, c, func(t *client.Tree) error {
		changes, err := r.compare(ctx, t)
		if err != nil {
			return err
		}
		return r.install(ctx, changes)
	})
	switch {
	case errors.Is(err, proc.ErrKeeperKilled):
		return cli.ExitWith(r.app, proc.ExitKilled, err)
	case err != nil && proc.CtrlC():
		return cli.ExitWith(r.app, proc.ExitInterrupted, err)
	}
	return err
}
