package proc

import (
	"errors"
	"io"
	"os"
	"syscall"
)

// Supported returns an error if this system can't supervise commands.
func Supported() error {
	return errors.New("fencekv can't run commands on Windows, because it could not stop them reliably\nUse the Linux binary in WSL, or a client library")
}

// Replace is refused.
func Replace(string, []string, []string) error { return Supported() }

// SignalNamed knows no signals.
func SignalNamed(string) syscall.Signal { return 0 }

// RunHelper does nothing, because no helper is ever started.
func RunHelper() {}

// ReapOrphans does nothing, because Windows has no zombies.
func ReapOrphans() {}

func readNow(*os.File, []byte) (int, error) { return 0, io.EOF }

func startHelper(string, bool, io.Reader, io.Writer, io.Writer) (*helper, error) {
	return nil, Supported()
}

func adoptOrphans(bool) bool           { return false }
func killStrays(*helper, int) bool     { return true }
func hasTerminal() bool                { return false }
func now() moment                      { return 0 }
func ignoredAtStart() []syscall.Signal { return nil }
func catch(chan<- os.Signal, bool)     {}
func dieOfInterrupt()                  {}
func flushSignals()                    {}
func awaitRoom(io.Writer) bool         { return false }

func signalName(s syscall.Signal) string { return s.String() }

// HasLostReader returns false, because no script runs here.
func HasLostReader(io.Writer) bool { return false }
