package guards

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
)

// succession moves all fences of one store in a database to the store that replaces it. Other clusters may
// use the same database, so their fences must stay.
type succession struct {
	app      *cli.App
	store    *client.Client
	db       database
	holder   string
	previous string // the ID of the replaced store; empty until it is chosen

	own    string             // the ID of store
	fences map[string][]fence // by the ID of their store
}

type fence struct {
	lock  string
	token uint64
}

// run takes one lock at a time, because locks may overlap, and one that fails must not stop the jobs of the
// others. Each step has the whole --timeout.
func (s *succession) run(ctx context.Context) error {
	if err := s.readFences(ctx); err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	if err := s.choosePrevious(ctx); err != nil {
		return err
	}
	failed := 0
	for _, f := range s.fences[s.previous] {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := s.adopt(ctx, f); err != nil {
			failed++
			cli.Notef(s.app, "fencekv: %s\n", term.Printable(f.lock+": "+strings.ReplaceAll(err.Error(), "\n", ". ")))
		}
	}
	adopted := term.CountOf(len(s.fences[s.previous])-failed, "lock") + " adopted"
	if failed > 0 {
		return fmt.Errorf("%s, and %d failed\nIt is safe to run the command again, with --from %s", adopted, failed, s.previous)
	}
	cli.Notef(s.app, "%s.\n", adopted)
	delete(s.fences, s.previous)
	if others := s.describeOthers(); others != "" {
		cli.Notef(s.app, "These locks stay with other clusters:%s\n", others)
	}
	ctx, cancel := context.WithTimeout(ctx, s.app.Flags.Timeout)
	defer cancel()
	showChanged(ctx, s.app, s.db)
	return nil
}

func (s *succession) readFences(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, s.app.Flags.Timeout)
	defer cancel()
	if s.own, err = s.store.StoreID(ctx); err != nil {
		return err
	}
	s.fences = map[string][]fence{}
	return s.db.Fences(ctx, func(lock, storeID string, token uint64) {
		if storeID == "" { // it may be that of a neighbor
			cli.Notef(s.app, "warning: the fence of %s names no cluster, so its last holder can still write. If that was of the replaced cluster, adopt this lock by name\n",
				term.Printable(lock))
			return
		}
		s.fences[storeID] = append(s.fences[storeID], fence{lock, token})
	})
}

// choosePrevious checks --from. Without that flag, it offers the store that has all fences.
func (s *succession) choosePrevious(ctx context.Context) error {
	others := s.describeOthers()
	switch {
	case s.previous != "" && s.previous == s.own:
		return fmt.Errorf("nothing was changed, because %s is the store of this cluster\nCheck --addr. It must lead to the new cluster.", s.own)
	case others == "":
		return nil
	case s.previous != "":
		if s.fences[s.previous] == nil {
			return fmt.Errorf("nothing was changed, because no lock belongs to the store %s\nEither they are adopted already, or the ID is wrong. These belong to other clusters:%s", s.previous, others)
		}
		return nil
	case len(s.fences) > 1: // this cluster counts, or a second run would take the locks of a neighbor
		return fmt.Errorf("nothing was changed, because several clusters use the database\nName the store that was replaced with --from:%s", others)
	}
	s.previous = slices.Collect(maps.Keys(s.fences))[0]
	return cli.Confirm(ctx, s.app, "The database will refuse the cluster that has these locks now:"+others, "Adopt them?")
}

// describeOthers returns a line for each other store, each after a newline.
func (s *succession) describeOthers() string {
	var text strings.Builder
	for _, id := range slices.Sorted(maps.Keys(s.fences)) {
		if id == s.own {
			continue
		}
		var locks []string
		for _, f := range s.fences[id] {
			locks = append(locks, f.lock)
		}
		text.WriteString("\n  store " + term.Printable(id+": "+strings.Join(locks, ", ")))
	}
	return text.String()
}

func (s *succession) adopt(ctx context.Context, f fence) error {
	ctx, cancel := context.WithTimeout(ctx, s.app.Flags.Timeout)
	defer cancel()
	// A job that keeps restarting has the lock for a moment each time.
	lease, err := s.store.Lock(ctx, f.lock, client.LockOptions{Holder: s.holder, Wait: min(s.app.Flags.Timeout/2, client.MaxWait)})
	if err != nil {
		return err
	}
	defer lease.Release(context.WithoutCancel(ctx)) // or else it expires
	if lease.Token() <= f.token {
		return fmt.Errorf("its fence is at %d, and this cluster's tokens only at %d\n"+
			"If no holder of the other cluster can reach the database, adopt this lock by name", f.token, lease.Token())
	}
	return s.db.Inherit(ctx, f.lock, s.previous, s.own, lease.Token())
}
