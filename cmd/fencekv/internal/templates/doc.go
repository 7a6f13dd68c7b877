// Package templates reads and runs the templates of render, within limits of time and memory.
package templates
