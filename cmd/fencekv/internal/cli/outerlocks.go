package cli

import (
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// envOuterLocks has a line for each lock around that of EnvLock, with its addresses, a space and its name. It
// counts only together with EnvLock.
const envOuterLocks = "FENCEKV_OUTER_LOCKS"

// outerLock is a fencekv lock around the running command.
type outerLock struct {
	name, addr string
	tls        client.TLSFiles // of the innermost lock, so a node further out may not tell its store

	isChecked, isForeign bool // set by App.isForeign
}

// readOuterLocks returns the locks around a run that has not yet selected its context, the innermost first.
func readOuterLocks(a *App) []*outerLock {
	if a.Env(EnvLock) == "" {
		return nil
	}
	tls := client.TLSFiles{CA: a.Env(EnvCACert), Cert: a.Env(EnvCert), Key: a.Env(EnvKey)}
	locks := []*outerLock{{name: a.Env(EnvLock), addr: a.Env(EnvAddr), tls: tls}}
	for line := range strings.SplitSeq(a.Env(envOuterLocks), "\n") {
		if addr, name, found := strings.Cut(line, " "); found {
			locks = append(locks, &outerLock{name: name, addr: addr, tls: tls})
		}
	}
	return locks
}

// LockVariables returns what a command inherits from a lock that this one has taken.
func (a *App) LockVariables(lock string, token uint64) []string {
	variables := []string{EnvLock + "=" + lock, EnvFenceToken + "=" + wire.FormatNumber(token)}
	var lines []string
	for _, outer := range a.Flags.outerLocks {
		lines = append(lines, strings.ReplaceAll(outer.addr, " ", "")+" "+outer.name)
	}
	if len(lines) > 0 || a.Env(envOuterLocks) != "" {
		variables = append(variables, envOuterLocks+"="+strings.Join(lines, "\n"))
	}
	return variables
}

// lockOver returns the name of an outer lock that has keys in common with resource, or "".
func (a *App) lockOver(resource string) string {
	for _, lock := range a.Flags.outerLocks {
		overlaps := fsm.Covers(lock.name, resource) || fsm.Covers(resource, lock.name)
		if overlaps && !a.isForeign(lock) {
			return lock.name
		}
	}
	return ""
}

// dropForeignLock forgets the innermost lock and its token if the context leads to another store. A token that
// a script has exported stays, because it may have been acquired with that context.
func dropForeignLock(a *App) {
	f := &a.Flags
	if len(f.outerLocks) == 0 || a.Env(EnvFenceToken) == "" || ImpactOf(f.running) == impactRead {
		return
	}
	if lock := f.outerLocks[0]; lock.addr != a.Env(EnvAddr) && a.isForeign(lock) {
		unsetVariables(a, EnvFenceToken, EnvLock)
	}
}

// isForeign reports whether a lock is in another store than the one that this command uses.
//
// Two addresses can name one cluster, so both are asked. In doubt the lock counts: that costs at most a refusal,
// whereas a command that ignores it could overwrite a newer holder's work.
func (a *App) isForeign(lock *outerLock) bool {
	if lock.isChecked {
		return lock.isForeign
	}
	lock.isChecked = true
	if lock.addr == "" || lock.addr == strings.Join(a.Flags.Endpoints, ",") {
		return false
	}
	endpoints, err := ParseEndpoints(lock.addr, lock.tls)
	if err != nil {
		return false
	}
	if ofLock := a.askStore(endpoints, lock.tls); ofLock != "" {
		ofCommand := a.askStore(a.Flags.Endpoints, a.Flags.Tls)
		lock.isForeign = ofCommand != "" && ofCommand != ofLock
	}
	return lock.isForeign
}

// askStore returns the ID of the store at some endpoints, or "" if no node tells it. That needs no credential.
func (a *App) askStore(endpoints []string, tls client.TLSFiles) string {
	c, err := client.New(client.Config{Endpoints: endpoints, Timeout: a.Flags.Timeout, TLS: tls, Dial: a.Dial})
	if err != nil {
		return ""
	}
	defer c.Close()
	store, _ := (&Caller{Client: c}).ReadyStore(a.Flags.running.Context(), "")
	return store
}
