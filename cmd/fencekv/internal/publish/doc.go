// Package publish has the commands that publish, fetch and collect files.
package publish
