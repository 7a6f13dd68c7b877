package logs

import (
	"context"
	"log/slog"
	"runtime"
	"time"
)

// defaultLog is shared by all clients, as the default logger is.
var defaultLog = Queue{OnDrop: func(count int) {
	slog.Warn("fencekv: messages were dropped, because the log was blocked", "count", count)
}}

// Warn is [slog.Warn] through a [Queue].
func Warn(message string, args ...any) { write(context.Background(), slog.LevelWarn, message, args) }

// WarnContext is [slog.WarnContext] through a [Queue].
func WarnContext(ctx context.Context, message string, args ...any) {
	write(ctx, slog.LevelWarn, message, args)
}

// DebugContext is [slog.DebugContext] through a [Queue].
func DebugContext(ctx context.Context, message string, args ...any) {
	write(ctx, slog.LevelDebug, message, args)
}

// write makes the record at once, so that it has the time and the source line of the call.
func write(ctx context.Context, level slog.Level, message string, args []any) {
	handler := slog.Default().Handler()
	if !handler.Enabled(ctx, level) {
		return
	}
	var source [1]uintptr
	runtime.Callers(3, source[:]) // skips Callers, write and the exported function
	record := slog.NewRecord(time.Now(), level, message, source[0])
	record.Add(args...)
	defaultLog.Do(func() { _ = handler.Handle(ctx, record) }) // a Logger ignores this error too
}
