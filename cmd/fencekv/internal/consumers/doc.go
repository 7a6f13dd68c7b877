// Package consumers has exec and render, which bring configuration to programs, one replica at a time.
package consumers
