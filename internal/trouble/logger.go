package trouble

import (
	"reflect"

	"github.com/hashicorp/go-hclog"
)

// Logger is for a library that logs each retry. It treats a line that repeats as a condition, and knows no
// message:
//
//   - A warning or error repeats if it has the same message and names the same things. Numbers and times
//     may differ. A few changes of its error are logged.
//   - Other lines report progress, so they only repeat if all their values are the same.
type Logger struct {
	hclog.Logger
	lines *Set
}

// NewLogger returns a Logger that writes to log, for a node that runs until stopped is closed.
func NewLogger(log hclog.Logger, stopped <-chan struct{}) Logger { return Logger{log, NewSet(stopped)} }

// Info implements hclog.Logger.
func (l Logger) Info(message string, args ...any) { l.Log(hclog.Info, message, args...) }

// Warn implements hclog.Logger.
func (l Logger) Warn(message string, args ...any) { l.Log(hclog.Warn, message, args...) }

// Error implements hclog.Logger.
func (l Logger) Error(message string, args ...any) { l.Log(hclog.Error, message, args...) }

// Log implements hclog.Logger.
func (l Logger) Log(level hclog.Level, message string, args ...any) {
	subject := values(args, func(value any) bool { return level <= hclog.Info || isName(value) })
	l.lines.report(l.Logger, key{Kind{Message: message, level: level}, subject}, values(args, isError), args)
}

// EndAll says that the situation has changed, so that every line is news again.
func (l Logger) EndAll() { l.lines.end(func(key, *condition) bool { return true }) }

// isName reports whether a value names something, like an ID or the record of a server.
func isName(value any) bool {
	kind := reflect.ValueOf(value).Kind()
	return !isError(value) && (kind == reflect.String || kind == reflect.Struct)
}

func isError(value any) bool {
	_, ok := value.(error)
	return ok
}
