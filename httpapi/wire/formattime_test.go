package wire

import (
	"testing"
	"time"
)

// If this fails, responses have other times than those of earlier releases.
func TestFormatTimeHasMilliseconds(t *testing.T) {
	for _, ms := range []int64{1, -1, 1000, 1_798_450_353_020, 1_798_450_353_987, 1 << 50, -1 << 50} {
		if got, want := FormatTime(ms), time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z"); got != want {
			t.Errorf("%d is %s, want %s", ms, got, want)
		}
	}
}
