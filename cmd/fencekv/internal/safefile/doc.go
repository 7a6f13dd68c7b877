// Package safefile replaces files safely, also in directories that other users can write.
package safefile
