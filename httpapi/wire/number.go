package wire

import (
	"errors"
	"strconv"
	"strings"
	"time"
)

// MaxNumber is the largest token, revision, version or sequence number. It is also the largest
// integer in RFC 9651. Every JSON reader can represent it exactly.
const MaxNumber = 999_999_999_999_999

// ErrNumber is returned by ParseNumber.
var ErrNumber = errors.New("must be a decimal number of 1 to 15 digits without sign, spaces or leading zeros")

// ParseNumber reads a decimal number from 0 to MaxNumber. Each number has only one spelling:
// 05, +5 and 5.0 are errors.
func ParseNumber(s string) (uint64, error) {
	v, err := strconv.ParseUint(s, 10, 64)
	if err != nil || v > MaxNumber || strconv.FormatUint(v, 10) != s {
		return 0, ErrNumber
	}
	return v, nil
}

// FormatNumber returns v in the form that ParseNumber reads.
func FormatNumber(v uint64) string { return strconv.FormatUint(v, 10) }

// ErrETag is returned by ParseETag.
var ErrETag = errors.New(`must be one revision in double quotes, like "12"`)

// FormatETag returns a revision as a strong entity tag (RFC 9110, 8.8.3).
func FormatETag(revision uint64) string { return `"` + FormatNumber(revision) + `"` }

// ParseETag reads an entity tag from FormatETag. It may have come through a proxy that compresses, which
// makes it W/"12" or "12-gzip". It still names the same revision. A list is an error.
func ParseETag(s string) (uint64, error) {
	inner, quoted := strings.CutPrefix(strings.TrimPrefix(s, "W/"), `"`)
	inner, closed := strings.CutSuffix(inner, `"`)
	if !quoted || !closed {
		return 0, ErrETag
	}
	number, coding, _ := strings.Cut(inner, "-")
	v, err := ParseNumber(number)
	if err != nil || strings.Trim(coding, "-abcdefghijklmnopqrstuvwxyz") != "" {
		return 0, ErrETag
	}
	return v, nil
}

// FormatTime returns Unix milliseconds as RFC 3339 in UTC, and "" for 0.
func FormatTime(unixMs int64) string {
	if unixMs == 0 {
		return ""
	}
	// Package time is several times faster with this layout than with one that has milliseconds. A list has a time for each key.
	t := time.UnixMilli(unixMs).UTC()
	text, ms := t.AppendFormat(make([]byte, 0, 32), time.RFC3339), t.Nanosecond()/1e6
	return string(append(text[:len(text)-1], '.', byte('0'+ms/100), byte('0'+ms/10%10), byte('0'+ms%10), 'Z'))
}
