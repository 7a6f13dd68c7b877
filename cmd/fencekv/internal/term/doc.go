// Package term prints for people: tables, colours, diffs and the progress line.
package term
