// Package proc starts and ends child processes.
package proc
