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

// Forgettings yields them in order of folder.
func (t *keyTable) Forgettings() iter.Seq[Forgetting] { return withPrefix(t.forgettings, "", "") }

// Forgotten returns a moment from which on the store knows which keys existed that start with prefix.
// A key that was deleted up to then may be gone without a trace.
func (t *keyTable) Forgotten(prefix string) Moment {
	var newest Moment
	if t.forgettings.Len() == 0 {
		newest.Revision = t.compacted
	}
	top, _ := t.forgettings.Get("")
	newest = newest.Later(top.Deep)
	for folder := range covering(prefix) {
		above, _ := t.forgettings.Get(folder)
		newest = newest.Later(above.Deep)
	}
	around, _ := t.forgettings.Get(folderOf(prefix))
	newest = newest.Later(around.Direct)
	for under := range withPrefix(t.forgettings, prefix, "") {
		newest = newest.Later(under.Direct).Later(under.Deep)
	}
	for p := range t.policiesOf(prefix) { // they know better if folders were joined
		if p.Forgotten.Revision < newest.Revision {
			newest = p.Forgotten
		}
	}
	return newest
}

func folderOf(key string) string { return key[:strings.LastIndexByte(key, '/')+1] }

// noteForgotten notes that the deleted key of e is about to be forgotten.
func (t *keyTable) noteForgotten(e *Entry) {
	if t.forgettings.Len() == 0 { // what Level1 has forgotten may have been anywhere
		t.forgettings.Set("", Forgetting{Deep: Moment{Revision: t.compacted}})
	}
	deletion, folder := Moment{e.Now.Revision, e.Now.WallMs}, folderOf(e.Key)
	f, _ := t.forgettings.Get(folder)
	t.forgettings.Set(folder, Forgetting{strings.Clone(folder), f.Direct.Later(deletion), f.Deep})
	for p := range t.policiesOf(e.Key) {
		p.Forgotten = p.Forgotten.Later(deletion)
		t.policies.Set(p.Prefix, p)
	}
	if t.forgettings.Len() > MaxForgettings {
		t.joinForgettings(t.busiestFolder(""))
	}
}

// busiestFolder follows the subfolders with the most forgettings down from folder, as long as joining them
// would free much space. So a folder for each job costs only the tree of the jobs its precision.
func (t *keyTable) busiestFolder(folder string) string {
	var busiest, current string
	most, count := 0, 0
	for f := range withPrefix(t.forgettings, folder, "") {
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

// joinForgettings replaces all forgettings under folder with one.
func (t *keyTable) joinForgettings(folder string) {
	joined := Forgetting{Folder: folder}
	for f := range withPrefix(t.forgettings.Copy(), folder, "") {
		joined.Deep = joined.Deep.Later(f.Direct).Later(f.Deep)
		t.forgettings.Delete(f.Folder)
	}
	t.forgettings.Set(folder, joined)
}
