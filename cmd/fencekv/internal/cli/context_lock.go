package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
)

// dropForeignLock forgets the inherited lock and its token if the context leads to another store. outer is the
// run as it was before selectContext.
//
// Only fencekv lock is known to have its token from FENCEKV_ADDR. A script may have acquired one with the context.
//
// Two addresses can name one cluster, so both are asked. In doubt the token stays: another store only refuses
// it, whereas a command without it could overwrite a newer holder's work.
func dropForeignLock(a, outer *App, cmd *cobra.Command) {
	hasLock := a.Env(EnvLock) != "" && a.Env(EnvFenceToken) != ""
	hasMoved := outer.Env(EnvAddr) != "" && outer.Env(EnvAddr) != a.Env(EnvAddr)
	if !hasLock || !hasMoved || ImpactOf(cmd) == impactRead {
		return
	}
	ofLock := outer.askStore(cmd.Context(), client.TLSFiles{CA: outer.Env(EnvCACert), Cert: outer.Env(EnvCert), Key: outer.Env(EnvKey)})
	if ofLock == "" {
		return
	}
	if ofContext := a.askStore(cmd.Context(), a.Flags.Tls); ofContext != "" && ofContext != ofLock {
		unsetVariables(a, EnvFenceToken, EnvLock)
	}
}

// askStore returns the ID of the store at the addresses in the environment, or "" if no node tells it. That
// needs no credential.
func (a *App) askStore(ctx context.Context, tls client.TLSFiles) string {
	endpoints, err := ParseEndpoints(a.Env(EnvAddr), tls)
	if err != nil {
		return ""
	}
	c, err := client.New(client.Config{Endpoints: endpoints, Timeout: a.Flags.Timeout, TLS: tls, Dial: a.Dial})
	if err != nil {
		return ""
	}
	defer c.Close()
	store, _ := (&Caller{Client: c}).ReadyStore(ctx, "")
	return store
}
