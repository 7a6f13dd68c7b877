// Package access has the commands for principals, secrets and certificates.
package access
