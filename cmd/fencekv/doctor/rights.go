package doctor

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/fencekv/fencekv/cmd/fencekv/survey"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/accessinput"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/trouble"
)

// step is a part of some advice that needs more than the right metrics. A check declares it with facts.needs.
type step struct {
	name   string    // the subject of a sentence
	rights fsm.Right // all of them are necessary
}

var (
	showRollout  = step{"`fencekv rollout status`", fsm.RightRead}
	listJobs     = step{"Listing these jobs", fsm.RightRead}
	changeJob    = step{"Running a job or deleting its record", fsm.RightRead | fsm.RightWrite | fsm.RightLock}
	listLocks    = step{"Listing locks and fences", fsm.RightRead}
	revokeLock   = step{"`fencekv locks revoke`", fsm.RightAdmin}
	deleteKeys   = step{"Deleting keys", fsm.RightWrite}
	shrinkStore  = step{"Deleting keys in every tree", fsm.RightWrite}
	setRetention = step{"Changing the retention", fsm.RightAdmin}
	addQuota     = step{"Setting a quota", fsm.RightAdmin}
	setQuota     = step{"Raising the quota", fsm.RightAdmin}
	showAccess   = step{"Seeing credentials and issuers", fsm.RightAudit}
	changeAccess = step{"Changing principals, secrets or issuers", fsm.RightAccess}
	addMember    = step{"Making a node's join secret", fsm.RightAccess}
	removeMember = step{"Removing a member", fsm.RightMembers}
	transferLead = step{"`fencekv members transfer`", fsm.RightMembers}
	finalize     = step{"`fencekv upgrade finalize`", fsm.RightMembers}
	backUp       = step{"Making a backup", fsm.RightBackup}
	restore      = step{"`fencekv restore --access`", fsm.RightRestore | fsm.RightAccess}
)

// troubleSteps are those in the advice that nodes give, by kind. Their rights are on the whole store.
var troubleSteps = map[string][]step{
	trouble.Throttled.Name:    {changeAccess, finalize},
	trouble.Stray.Name:        {backUp, addMember},
	trouble.OtherCluster.Name: {backUp, removeMember, addMember},
	trouble.FilesLost.Name:    {backUp, removeMember, addMember},
	trouble.Differ.Name:       {backUp},
	trouble.Unrestored.Name:   {restore},
	trouble.Logins.Name:       {showAccess},
	trouble.Issuer.Name:       {showAccess},
	trouble.NameClaim.Name:    {changeAccess},
}

// wholeStore is the key for the rights that cover everything.
const wholeStore = ""

// gap is a step that the caller may be unable to take for some keys.
type gap struct {
	step
	keys []string
}

// readCaller returns the caller's principal, or nil if that is not known. The admin socket says nothing about the
// credential with which its user runs other commands.
func readCaller(ctx context.Context, n *survey.Node) *fsm.Principal {
	var caller wire.Caller
	if !readJSON(ctx, n, wire.RouteWhoami, &caller) || caller.Credential == fsm.SocketCredential {
		return nil
	}
	return new(accessinput.ParsePrincipal(&caller.Principal))
}

// caller returns nil if no node has said who asks.
func (f *facts) caller() *fsm.Principal {
	for _, n := range f.nodes {
		if n.caller != nil {
			return n.caller
		}
	}
	return nil
}

// allows reports whether the caller is known to have the rights for s on key, or needs none.
func (f *facts) allows(s step, key string) bool {
	caller := f.caller()
	if caller == nil {
		return !slices.ContainsFunc(f.seen, func(n node) bool { return n.Status.AccessControl })
	}
	for _, name := range s.rights.Names() {
		right := fsm.ParseRight(name)
		if right == fsm.RightAudit {
			right |= fsm.RightAccess // which includes it
		}
		if caller.GrantFor(right, key) == nil {
			return false
		}
	}
	return true
}

// needs declares that the check has advised s for key.
func (f *facts) needs(s step, key string) {
	if f.allows(s, key) {
		return
	}
	i := slices.IndexFunc(f.gaps, func(g gap) bool { return g.step == s })
	if i < 0 {
		f.gaps = append(f.gaps, gap{s, []string{key}})
	} else if !slices.Contains(f.gaps[i].keys, key) {
		f.gaps[i].keys = append(f.gaps[i].keys, key)
	}
}

// explainGaps adds to the advice of c which rights it needs, unless the caller has them.
func (f *facts) explainGaps(c *Check) {
	if len(f.gaps) == 0 {
		return
	}
	var sentences []string
	for _, g := range f.gaps {
		noun := "right"
		if len(g.rights.Names()) > 1 {
			noun = "rights"
		}
		sentences = append(sentences, fmt.Sprintf("%s needs the %s %s on %s.", g.name, g.rights, noun, describeKeys(g.keys)))
	}
	if f.caller() != nil {
		sentences = append(sentences, "Your rights don't cover that, so ask somebody whose rights do.")
	}
	c.Advice = append(c.Advice, strings.Join(sentences, " "))
}

func describeKeys(keys []string) string {
	var names []string
	for _, key := range keys {
		if key == wholeStore {
			names = append(names, "the whole store")
		} else {
			names = append(names, strconv.Quote(key))
		}
	}
	return strings.Join(names, ", ")
}

// folderOf returns the smallest tree that has all keys that begin with text.
func folderOf(text string) string { return fsm.PrefixNeed(fsm.RightRead, text).Key }
