package admin

import (
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// restoreSheet shows what a restore has done, or would do. r is nil if the cluster has forgotten that.
func restoreSheet(a *cli.App, done string, r *wire.Restoration) term.Sheet {
	return term.Sheet{Rows: slices.Concat([][]string{{"done", done}}, restorationSheet(a.ScreenOf(a.Stdout), r).Rows)}
}

func restorationSheet(on term.Screen, r *wire.Restoration) term.Sheet {
	if on.IsTerminal() {
		return restorationForPeople(r)
	}
	return restorationForScripts(r)
}

func restorationForPeople(r *wire.Restoration) term.Sheet {
	if r == nil {
		return term.Sheet{Rows: [][]string{{"restored", "by an earlier attempt of this request, whose details the cluster has forgotten"}}}
	}
	s := term.Sheet{Rows: [][]string{
		{"data", fmt.Sprintf("from cluster %s at revision %d", r.ImageCluster, r.ImageRevision)},
		{"keys", fmt.Sprintf("%d added, %d changed, %d removed", r.Added, r.Changed, r.Removed)},
		{"locks", fmt.Sprintf("%d ended, and %s turned away", r.Locks, term.CountOf(int(r.Waiters), "waiting caller"))},
		{"tokens", fmt.Sprintf("new fencing tokens start at %d, and all older ones are refused", r.Floor)},
		{"revision", fmt.Sprintf("jumps from %d to %d, so that none is used twice", r.RevisionBefore, r.Above)},
		{"epoch", fmt.Sprintf("%d, was %d (you need it only for --min-epoch)", r.Epoch, r.EpochBefore)},
	}}
	if r.Principals > 0 {
		added := term.CountOf(int(r.Principals), "principal") + " and " + term.CountOf(int(r.Credentials), "secret")
		s.Rows = append(s.Rows, []string{"access", added + " added from the backup"})
	}
	return s
}

// restorationForScripts has released lines, which must not change.
func restorationForScripts(r *wire.Restoration) term.Sheet {
	if r == nil {
		return term.Sheet{Rows: [][]string{{"restored", "earlier, by this request; its evidence is no longer kept"}}}
	}
	s := term.Sheet{Rows: [][]string{
		{"image", fmt.Sprintf("cluster %s, epoch %d, revision %d, newest token %d", r.ImageCluster, r.ImageEpoch, r.ImageRevision, r.ImageToken)},
		{"epoch", fmt.Sprintf("%d, was %d", r.Epoch, r.EpochBefore)},
		{"floor", fmt.Sprintf("%d, was %d: every token below is stale", r.Floor, r.FloorBefore)},
		{"revision", fmt.Sprintf("goes on above %d, was %d", r.Above, r.RevisionBefore)},
		{"keys", fmt.Sprintf("%d added, %d changed, %d removed", r.Added, r.Changed, r.Removed)},
		{"locks", fmt.Sprintf("%d ended, and %d waiters", r.Locks, r.Waiters)},
	}}
	if r.Principals > 0 {
		s.Rows = append(s.Rows, []string{"access", fmt.Sprintf("%d principals and %d secrets of the image added", r.Principals, r.Credentials)})
	}
	return s
}

// explainRestoration says on stderr what the lines of restorationForScripts mean, if those were printed.
func explainRestoration(a *cli.App, r *wire.Restoration) {
	if r == nil || a.Flags.Output == cli.AsJSON || a.ScreenOf(a.Stdout).IsTerminal() {
		return
	}
	cli.NoteLines(a, []string{
		`"image" says where the data comes from. You need "epoch" only for --min-epoch.`,
		`"floor" is where new fencing tokens start. All older ones are refused.`,
		`"revision" jumps ahead, so that none is used twice.`,
	})
}

// namesInQuestion is how many names of each kind fit on the screen with the question.
const namesInQuestion = 10

// keyRows names at most so many keys of each kind, and counts the others. keys may be nil.
func keyRows(keys *wire.ForecastKeys, most int) (rows [][]string) {
	if keys == nil {
		return nil
	}
	more := int(keys.More)
	add := func(action string, names []string) {
		shown := min(len(names), most)
		for _, name := range names[:shown] {
			rows = append(rows, []string{action, term.Printable(name)})
		}
		more += len(names) - shown
	}
	add("change", keys.Changed)
	add("remove", keys.Removed)
	add("add", keys.Added)
	if more > 0 {
		rows = append(rows, []string{"more", term.CountOf(more, "key")})
	}
	if keys.Hidden > 0 {
		rows = append(rows, []string{"hidden", term.CountOf(int(keys.Hidden), "key") + " that you may not read"})
	}
	return rows
}

// expiringNote explains the removed keys that a preview doesn't name. keys is nil without a preview.
func expiringNote(r *wire.Restoration, keys *wire.ForecastKeys) []string {
	const reason = "Keys with a TTL include the status reports and registrations of running services, which write them again. A restore removes them all."
	if r == nil || r.Removed == 0 {
		return nil
	}
	if keys == nil {
		return []string{"The count of removed keys includes any that have a TTL. " + reason}
	}
	expiring := int(r.Removed) - len(keys.Removed)
	if unnamed := int(keys.More + keys.Hidden); unnamed > 0 {
		addedOrChanged := int(r.Added+r.Changed) - len(keys.Added) - len(keys.Changed) // among the unnamed
		expiring -= unnamed - addedOrChanged
	}
	if expiring <= 0 {
		return nil
	}
	return []string{fmt.Sprintf("The count of removed keys includes %d with a TTL, which the preview doesn't name. %s", expiring, reason)}
}
