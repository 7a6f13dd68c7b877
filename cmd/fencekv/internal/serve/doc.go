// Package serve is fencekv serve: the settings of a node, its logs, its memory and systemd.
package serve
