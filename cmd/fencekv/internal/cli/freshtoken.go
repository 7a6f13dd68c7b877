package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// A command without a token takes a fresh one, which the store never refuses as late. That is right for a
// person at a terminal. But a script gets there too, when its acquire has failed and its variable is
// empty. Earlier releases accept that, so this file warns of it, and lets scripts forbid it.

// findEmptyToken returns the name of the flag or variable that gives an empty token, or "".
func findEmptyToken(a *App, cmd *cobra.Command) string {
	_, isSet := a.LookupEnv(EnvFenceToken)
	switch {
	case a.Flags.Token != 0:
		return ""
	case cmd.Flag("fence-token").Changed:
		return "--fence-token"
	case isSet:
		return EnvFenceToken
	}
	return ""
}

// emptyTokenReason returns the reason for a lock that is taken because the token is empty. It returns "" if
// there is another cause, or if the user has given a reason.
func (f *globalFlags) emptyTokenReason() string {
	if f.emptyToken == "" || f.hasReason {
		return ""
	}
	return fmt.Sprintf("%s took the lock because %s was empty", f.Command, f.emptyToken)
}

// warningOfLock returns the warning for a command that takes the lock of resource, or "" if it needs none.
func (a *App) warningOfLock(resource string) string {
	return a.warningOfEmpty("this command takes the lock of "+resource+" itself") + a.warningOfCover("this command", resource)
}

// warningOfEmpty returns a warning that names the effect of an empty token, or "" if the token isn't empty.
func (a *App) warningOfEmpty(effect string) string {
	source := a.Flags.emptyToken
	if source == "" {
		return ""
	}
	guarded := `--fence-token "${T:?}"`
	if source == EnvFenceToken {
		guarded = EnvFenceToken + `="${T:?}"`
	}
	return fmt.Sprintf("%s is empty, so %s, and may overwrite a newer holder's work\n"+
		"in a script, write %s, which fails if T is empty\n", source, effect, guarded)
}

// warningOfCover returns a warning if the command runs under a lock that covers resource, and so seems to
// be fenced. Otherwise it returns "". Taker names what takes a fresh token.
func (a *App) warningOfCover(taker, resource string) string {
	lock := a.Env(EnvLock)
	if lock == "" || !fsm.Covers(lock, resource) {
		return ""
	}
	return fmt.Sprintf("%s takes a fresh token for %s instead of using that of the lock %q, so it can write even after that lock is lost\n", taker, resource, lock)
}

// WarnOfTTL runs a put with a TTL. It warns if the user may have meant to write under another token.
func (a *App) WarnOfTTL(key string, put func() error) error {
	return a.warnAround(a.warningOfEmpty("--ttl takes a fresh token for "+key)+a.warningOfCover("--ttl", key), put)
}

// warnAround runs write with a warning, which may be empty. With -o json, programs read a refusal from
// stderr. So there the warning comes last, and only if the store has not refused.
func (a *App) warnAround(warning string, write func() error) error {
	if a.Flags.Output != AsJSON {
		a.ShowWarnings(warning)
		return write()
	}
	err := write()
	if !isRefusal(err) {
		a.ShowWarnings(warning)
	}
	return err
}

// isRefusal reports whether err is a refusal that -o json prints, or has printed, as JSON.
func isRefusal(err error) bool {
	if status, printed := errors.AsType[ExitStatus](err); printed {
		outdated, _ := wire.Lookup(wire.CodeRevisionMismatch)
		return int(status) == outdated.Exit
	}
	return refusalIn(err) != nil && !hasType[*client.UnknownError](err)
}

// DefineNoLock defines --no-lock for a command that can't write without a token, and that has --wait.
func DefineNoLock(cmd *cobra.Command) {
	cmd.Flags().Bool("no-lock", false, "fail without a token, instead of taking the lock")
	cmd.MarkFlagsMutuallyExclusive("no-lock", "wait")
}

// CheckNoLock refuses a command that has the flag of DefineNoLock, and no token.
func (a *App) CheckNoLock(cmd *cobra.Command) error {
	if a.Flags.Token != 0 || !isOn(cmd, "no-lock") {
		return nil
	}
	return &noTokenError{a.Flags.emptyToken}
}

// noTokenError refuses a command that has no token, and may not take one.
type noTokenError struct{ emptySource string }

func (e *noTokenError) Error() string {
	return "--no-lock needs a token" + term.Mark(e.emptySource != "", ", and "+e.emptySource+" is empty") +
		". Nothing was changed\nRun the command under fencekv lock, or give the token of your lock with --fence-token."
}
