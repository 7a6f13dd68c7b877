package cli

import (
	"errors"
	"fmt"
	"os"

	"github.com/fencekv/fencekv/client"
)

// DefaultHolder returns user@host:pid.
func DefaultHolder(a *App) string {
	name := fmt.Sprintf(":%d", os.Getpid())
	if host, err := os.Hostname(); err == nil {
		name = host + name
	}
	if user := a.Env("USER"); user != "" {
		name = user + "@" + name
	}
	return name
}

// LeaseOver reports whether the error says for sure that the lease has ended.
func LeaseOver(err error) bool {
	_, ok := errors.AsType[*client.NotHolderError](err)
	return ok
}
