// Package help lays out --help, and makes man pages, completion scripts and advice on wrong usage.
package help
