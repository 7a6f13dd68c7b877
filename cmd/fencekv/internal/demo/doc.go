// Package demo has dev and demo, which run a cluster on this machine.
package demo
