package fsm

import (
	"iter"
	"strings"
)

// Moment is a revision with the leader's wall clock at the time. WallMs is 0 if that is not known.
type Moment struct {
	Revision uint64
	WallMs   int64
}

// Later returns the later one of m and other.
func (m Moment) Later(other Moment) Moment {
	if other.Revision > m.Revision {
		return other
	}
	return m
}

// Forgetting says up to when the store has forgotten deleted keys of a folder, from Level2 on. With only
// one such revision for the store, a lease that ended yesterday would hide the past of all other trees.
type Forgetting struct {
	Folder string // ends in a slash, or is empty for the top of the store
	Direct Moment // of the keys in the folder itself
	Deep   Moment // of any key under it
}

// forgettings holds them by folder.
type forgettings struct{ sortedMap[string, Forgetting] }

func newForgettings() forgettings { return forgettings{newSortedMap[string, Forgetting]()} }

func (t forgettings) copy() forgettings { return forgettings{t.Copy()} }

// Forgettings yields those of trees in order of folder.
func (t *keyTable) Forgettings() iter.Seq[Forgetting] {
	return withPrefix(t.forgettings.sortedMap, "", "")
}

// LeasedForgettings yields those of leased keys in order of folder.
func (t *keyTable) LeasedForgettings() iter.Seq[Forgetting] {
	return withPrefix(t.leasedForgettings.sortedMap, "", "")
}

// Forgotten returns a moment from which on the store knows which keys existed that start with prefix.
// A key that was deleted up to then may be gone without a trace.
func (t *keyTable) Forgotten(prefix string) Moment {
	return t.TreeForgotten(prefix).Later(t.leasedForgettings.newest(prefix))
}

// TreeForgotten is Forgotten without the leased keys that were forgotten from Level3 on.
func (t *keyTable) TreeForgotten(prefix string) Moment {
	newest := t.forgettings.newest(prefix)
	if t.forgettings.Len() == 0 {
		newest.Revision = t.compacted
	}
	for p := range t.policiesOf(prefix) { // they know better if folders were joined
		if p.Forgotten.Revision < newest.Revision {
			newest = p.Forgotten
		}
	}
	return newest
}

// newest returns the newest moment that may be about a key that starts with prefix.
func (t forgettings) newest(prefix string) Moment {
	top, _ := t.Get("")
	newest := top.Deep
	for folder := range covering(prefix) {
		above, _ := t.Get(folder)
		newest = newest.Later(above.Deep)
	}
	around, _ := t.Get(folderOf(prefix))
	newest = newest.Later(around.Direct)
	for under := range withPrefix(t.sortedMap, prefix, "") {
		newest = newest.Later(under.Direct).Later(under.Deep)
	}
	return newest
}

func folderOf(key string) string { return key[:strings.LastIndexByte(key, '/')+1] }

// noteForgotten notes that the deleted key of e is about to be forgotten.
func (t *keyTable) noteForgotten(e *Entry, level uint64) {
	deletion := Moment{e.Now.Revision, e.Now.WallMs}
	if isKeptRecord(e, level) {
		t.leasedForgettings.note(e.Key, deletion)
		deletion = Moment{}
	} else if level >= Level3 && e.Now.Leased {
		t.leasedForgettings.note(e.Key, deletion)
		deletion = t.TreeChanged(e)
	}
	t.noteTreeForgotten(e.Key, deletion)
}

// noteTreeForgotten notes that a tree has lost the past of key up to a moment, which may be zero.
func (t *keyTable) noteTreeForgotten(key string, upTo Moment) {
	if t.forgettings.Len() == 0 { // what Level1 has forgotten may have been anywhere
		t.forgettings.Set("", Forgetting{Deep: Moment{Revision: t.compacted}})
	}
	if upTo.Revision == 0 {
		return
	}
	t.forgettings.note(key, upTo)
	for p := range t.policiesOf(key) {
		p.Forgotten = p.Forgotten.Later(upTo)
		t.policies.Set(p.Prefix, p)
	}
}

func (t forgettings) note(key string, upTo Moment) {
	folder := folderOf(key)
	f, _ := t.Get(folder)
	folder = strings.Clone(folder)
	t.Set(folder, Forgetting{folder, f.Direct.Later(upTo), f.Deep})
	if t.Len() > MaxForgettings {
		t.join(t.busiestFolder(""))
	}
}

// busiestFolder follows the subfolders with the most forgettings down from folder, as long as joining them
// would free much space. So a folder for each job costs only the tree of the jobs its precision.
func (t forgettings) busiestFolder(folder string) string {
	var busiest, current string
	most, count := 0, 0
	for f := range withPrefix(t.sortedMap, folder, "") {
		slash := strings.IndexByte(f.Folder[len(folder):], '/')
		if slash < 0 {
			continue
		}
		if child := f.Folder[:len(folder)+slash+1]; child != current {
			current, count = child, 0
		}
		if count++; count > most {
			busiest, most = current, count
		}
	}
	if most < MaxForgettings/16 {
		return folder
	}
	return t.busiestFolder(busiest)
}

// join replaces all forgettings under folder with one.
func (t forgettings) join(folder string) {
	joined := Forgetting{Folder: folder}
	for f := range withPrefix(t.Copy(), folder, "") {
		joined.Deep = joined.Deep.Later(f.Direct).Later(f.Deep)
		t.Delete(f.Folder)
	}
	t.Set(folder, joined)
}
