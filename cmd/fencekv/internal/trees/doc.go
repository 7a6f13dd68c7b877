// Package trees reads, compares and follows trees of keys, for the commands that manage or use
// configuration.
package trees
