// Package help lays out --help, and makes man pages, the reference in the manual, completion scripts
// and advice on wrong usage.
package help
