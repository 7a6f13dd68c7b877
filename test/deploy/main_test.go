//go:build linux

// Package deploy tests what operators install, in the way that the docs tell them to use it.
package deploy

import (
	"os"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Run(m)) }
