// Package term prints for people: tables, colours, diffs and the progress line. It also queues output whose
// reader hangs.
package term
