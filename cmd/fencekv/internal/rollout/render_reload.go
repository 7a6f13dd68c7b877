package rollout

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/safefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/durable"
)

// renderer replaces the files of `fencekv render` when their contents change, and then runs --exec.
type renderer struct {
	app *cli.App
	cfg *renderConfig
}

// fileChange is the new content of a file.
type fileChange struct {
	out      string
	content  []byte
	revision uint64
	create   bool // there is no such file yet
}

// compare returns the files that change with the values of a tree. If a template or a check fails,
// it returns none.
func (r *renderer) compare(ctx context.Context, t *client.Tree) (changes []fileChange, err error) {
	for _, f := range r.cfg.files {
		var content bytes.Buffer
		if err := f.template.Funcs(treeFunctions(t, r.cfg.Prefix)).Execute(&content, nil); err != nil {
			return nil, err
		}
		before, err := os.ReadFile(f.out)
		missing := errors.Is(err, os.ErrNotExist)
		switch {
		case err == nil && bytes.Equal(before, content.Bytes()):
			continue
		case err != nil && !missing:
			return nil, err
		}
		if err := r.check(ctx, f.out, content.Bytes()); err != nil {
			return nil, err
		}
		changes = append(changes, fileChange{f.out, content.Bytes(), t.Revision, missing})
	}
	return changes, nil
}

// check runs --check on the new content of out.
func (r *renderer) check(ctx context.Context, out string, content []byte) (err error) {
	if r.cfg.check == "" {
		return nil
	}
	// The temporary file is in the same directory, because the content may have relative paths. It
	// has the same extension, because some programs need that.
	file, err := os.CreateTemp(filepath.Dir(out), ".*."+filepath.Base(out))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.Remove(file.Name())) }()
	_, err = file.Write(content)
	if err := errors.Join(err, file.Close()); err != nil {
		return err
	}
	if err := r.shell(ctx, r.cfg.check, file.Name()); err != nil {
		return fmt.Errorf("%s was not changed: --check: %w", out, err)
	}
	return nil
}

func (r *renderer) shell(ctx context.Context, command string, args ...string) error {
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-c", command, "sh"}, args...)...)
	cmd.Stdout, cmd.Stderr, cmd.Env = r.app.Stdout, r.app.Stderr, cli.WithoutCredential(childEnvironment(r.app))
	return cmd.Run()
}

// apply replaces files and runs --exec. It also runs --exec if that is still due for a file that
// was replaced earlier.
func (r *renderer) apply(ctx context.Context, changes []fileChange) error {
	if err := r.replace(changes); err != nil {
		return err
	}
	due := r.reloadsDue()
	if len(due) == 0 {
		return nil
	}
	if err := r.shell(ctx, r.cfg.exec); err != nil {
		return fmt.Errorf("--exec: %w", err)
	}
	for _, note := range due {
		if err := os.Remove(note); err != nil {
			cli.Notef(r.app, "fencekv: --exec has succeeded, but will run again after the next change: %v\n", err)
		}
	}
	return nil
}

// replace replaces all files or none. First it writes everything that needs space on the disk.
func (r *renderer) replace(changes []fileChange) (err error) {
	var files []*durable.File
	defer func() {
		for _, file := range files { // those that were not used
			err = errors.Join(err, file.Discard())
		}
	}()
	for _, c := range changes {
		file, err := safefile.New(c.out, os.FileMode(r.cfg.mode), false, bytes.NewReader(c.content))
		if err != nil {
			return err
		}
		files = append(files, file)
	}
	for _, c := range changes {
		if r.cfg.exec == "" {
			break
		}
		text := fmt.Sprintf("fencekv render has replaced %s, and --exec has not succeeded since then.\n", filepath.Base(c.out))
		if err := safefile.Replace(reloadNote(c.out), 0o600, strings.NewReader(text)); err != nil {
			return err
		}
	}
	for _, c := range changes {
		err := files[0].Replace()
		files = files[1:]
		if err != nil {
			return err
		}
		fmt.Fprintf(r.app.Stderr, "wrote %s at revision %d\n", c.out, c.revision)
	}
	return nil
}

// reloadNote returns the path of a file that exists from before out is replaced until --exec has
// succeeded. Without it, a program would keep its old configuration if --exec failed and render was
// restarted, because then nothing changes any more.
func reloadNote(out string) string {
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

// watch keeps the files up to date until ctx ends. With --exec, it takes a turn before it replaces
// files, and keeps the turn until --exec has succeeded. So values with which the program does not
// work reach only one replica.
func (r *renderer) watch(ctx context.Context, c *cli.Caller) error {
	var newest *client.Tree
	var changes []fileChange
	err := r.cfg.First(ctx, r.app, c, func(t *client.Tree) (err error) {
		newest = t
		changes, err = r.compare(ctx, t)
		return err
	})
	if err != nil {
		return err
	}
	parallel := r.cfg.MaxParallel
	if r.cfg.exec == "" {
		parallel = 0
	}
	turns := newTurns(r.app, c, r.cfg.Prefix, "render", parallel)
	defer turns.close()
	settle := trees.NewSettling(r.cfg.Quiescence)
	trees, order := r.cfg.Follow(ctx, r.app, c, newest), r.cfg.NewTreeOrder(newest)
	update := func(changes []fileChange, refused error) {
		if err := r.update(ctx, newest, changes, refused, turns); err != nil && ctx.Err() == nil {
			cli.Notef(r.app, "fencekv: %v\n", err)
			settle.Again()
		}
	}
	update(changes, nil)
	for {
		select {
		case t, more := <-trees:
			if !more {
				return nil
			}
			if order.AcceptFollowed(t) {
				newest = t
				settle.Change()
			}
			continue
		case turn := <-turns.granted:
			turns.lease = turn.lease
			if order.Accept(turn.tree) {
				newest = turn.tree
			}
			if settle.Pending() {
				continue
			}
		case <-settle.Timer.C:
			settle.Done()
		}
		update(r.compare(ctx, newest))
	}
}

// update applies what compare has returned for the values of a tree, or requests a turn if it needs one
// for that.
func (r *renderer) update(ctx context.Context, t *client.Tree, changes []fileChange, refused error, turns *turns) error {
	// A new file is for a program that does not run yet, so it does not have to wait.
	replaces := slices.ContainsFunc(changes, func(c fileChange) bool { return !c.create })
	if replaces && !turns.mine() {
		turns.request()
		return nil
	}
	if err := r.apply(ctx, changes); err != nil {
		turns.request() // it may have none yet, or have lost it
		return errors.Join(refused, err)
	}
	turns.giveBack()
	if refused == nil {
		r.cfg.Keep(r.app, t)
	}
	return refused
}
