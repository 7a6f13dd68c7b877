// Package contexts has the commands that name clusters and switch between them.
package contexts
