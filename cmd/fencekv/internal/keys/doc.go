// Package keys has the commands that read and write single keys, and those about requests.
package keys
