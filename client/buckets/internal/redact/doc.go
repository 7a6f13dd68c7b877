// Package redact has a copy of credentials.go from fencekv's internal/text/redact, on which this module doesn't
// depend. A test there keeps the two files equal.
package redact
