package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// A command without a token takes a fresh one, which the store never refuses as late. That is right for a
// person at a terminal. This file refuses it wherever something shows that the write was meant to be fenced.

// unfencedError refuses a write that has no token that fits. Its second line names the way through.
type unfencedError string

func (e unfencedError) Error() string { return string(e) }

const (
	withoutToken = "env -u " + EnvFenceToken
	withoutLock  = withoutToken + " -u " + EnvLock
)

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

// CheckEmptyToken refuses an empty token, which is what a script has after its acquire has failed.
func (a *App) CheckEmptyToken() error {
	if a.Flags.emptyToken == "" {
		return nil
	}
	way := "begin the command with " + withoutToken
	if _, isSet := a.LookupEnv(EnvFenceToken); a.Flags.emptyToken != EnvFenceToken {
		way = "leave the flag out" + term.Mark(isSet, ", and "+way)
	}
	return unfencedError(a.Flags.emptyToken + " is empty. Nothing was changed\n" +
		"Check that the script has got its lock. To write without a token, " + way + ".")
}

// CheckLock refuses a write to resource unless the command's token and the fencekv lock around it fit that.
// Every command that writes with a token calls it first.
func (a *App) CheckLock(resource string) error {
	if a.Flags.Token == 0 {
		if isOn(a.Flags.running, "dry-run") {
			return nil
		}
		lock := a.lockOver(resource)
		if err := a.CheckEmptyToken(); err != nil || lock == "" {
			return err
		}
		return lacksTokenOf(lock, resource)
	}
	// The store would refuse this too, but it doesn't always know the name of the lock.
	lock := a.Env(EnvLock)
	inherited := lock != "" && a.Env(EnvFenceToken) == wire.FormatNumber(a.Flags.Token)
	if inherited && !fsm.Covers(lock, resource) {
		if outer := a.lockOver(resource); outer != "" && outer != lock {
			return lacksTokenOf(outer, resource)
		}
		return unfencedError(fmt.Sprintf("the lock %q does not cover %s\n"+
			"Lock %s instead. Or use a transaction that lists your token and checks a key of your lock: see fencekv txn --help.\n"+
			"After %s the write is not fenced: it succeeds even after your lock is lost.",
			lock, term.Printable(resource), term.Printable(wire.LocksFor(resource)), withoutToken))
	}
	return nil
}

func lacksTokenOf(lock, resource string) error {
	return unfencedError(fmt.Sprintf("this command runs under the lock %q, but has no token for %s. Nothing was changed\n"+
		"Pass on the %s of that lock, or give it with --fence-token. To write even after that lock is lost, begin the command with %s.",
		lock, term.Printable(resource), EnvFenceToken, withoutLock))
}

// CheckRegistration is CheckLock for register. Under a lock that covers its key, it could only write once that is lost.
func (a *App) CheckRegistration(key string) error {
	lock := a.lockOver(key)
	if err := a.CheckEmptyToken(); err != nil || lock == "" {
		return err
	}
	return unfencedError(fmt.Sprintf("this command runs under the lock %q, so it could register %s only after that is lost. Nothing was changed\n"+
		"Give the lock a --lease-key instead. For a server that outlives the lock, begin the command with %s.",
		lock, term.Printable(key), withoutLock))
}

// CheckTTL is CheckLock for a put with a TTL, which always takes a fresh token.
func (a *App) CheckTTL(ctx context.Context, c *Caller, key string) error {
	if err := a.CheckEmptyToken(); err != nil {
		return err
	}
	isCovered := a.lockOver(key) != ""
	if a.Env(EnvLock) == "" && a.Flags.Token != 0 { // the script has exported a token, and only the fence tells of its lock
		found, err := c.fencing(ctx, key)
		if err != nil {
			return err
		}
		isCovered = found.Fenced
	}
	if !isCovered {
		return nil
	}
	return unfencedError(fmt.Sprintf("--ttl takes a fresh token for %s, so it could write after your lock is lost. Nothing was changed\n"+
		"Leave out --ttl, or give the lock a --lease-key, which ends with it. To write as a new holder, begin the command with %s.",
		term.Printable(key), withoutLock))
}

// CheckResult refuses a put with a TTL over the lasting value of key if fencekv locks require covers it. No token
// helps, because that put takes a fresh one.
func (a *App) CheckResult(ctx context.Context, c *Caller, key string) error {
	found, err := c.fencing(ctx, key)
	if err != nil || !found.Required {
		return err
	}
	return unfencedError(fmt.Sprintf("%s requires a token, so --ttl can't replace its lasting value. Nothing was changed\n"+
		"Use another key, or first delete this one under its lock:\n  %s %s",
		term.Printable(key), a.Flags.suggestUnderLock(key), a.Flags.Suggest("delete", key)))
}

// CheckRequired refuses a command without a token if fencekv locks require covers key. It is for commands that
// have work to do before the store could refuse them.
func (a *App) CheckRequired(ctx context.Context, c *Caller, key string) error {
	if a.Flags.Token != 0 {
		return nil
	}
	found, err := c.fencing(ctx, key)
	if err != nil || !found.Required {
		return err
	}
	return unfencedError(term.Printable(key) + " requires a token. Nothing was changed\n" + a.Flags.adviseLock(key))
}

// adviseLock says how the running command gets a token for key.
func (f *globalFlags) adviseLock(key string) string {
	return "Give the token of your lock with --fence-token, or begin the command with:\n  " + f.suggestUnderLock(key)
}

// suggestUnderLock returns the beginning of a line that runs another command under the lock of key.
func (f *globalFlags) suggestUnderLock(key string) string {
	return f.Suggest("lock", key) + " --"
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
	return unfencedError("--no-lock needs a token. Nothing was changed\n" +
		"Run the command under fencekv lock, or give the token of your lock with --fence-token.")
}
