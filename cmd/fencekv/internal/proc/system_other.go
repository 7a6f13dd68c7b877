//go:build unix && !linux

package proc

import (
	"os"
	"syscall"
)

// See system_linux.go for what these do where the system allows it.

func executable() (string, error)             { return os.Executable() }
func setName(string)                          {}
func adoptOrphans(bool) bool                  { return false }
func commandAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{} }
func systemSignals() []os.Signal              { return nil }
func descendants() ([]process, bool)          { return nil, false }

// awaitHandlers does nothing, because only Linux has a call that reaches all threads.
func awaitHandlers() {}
