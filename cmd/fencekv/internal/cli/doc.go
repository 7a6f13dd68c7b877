// Package cli is what all commands share: the global flags, contexts, the client, questions and the
// explanation of errors.
package cli
