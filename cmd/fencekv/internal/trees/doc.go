// Package trees reads the trees of keys that are in the store or in a backup, with their history and
// their rollouts.
package trees
