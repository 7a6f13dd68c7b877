package client

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/fencekv/fencekv/internal/text/textfile"
)

// credential is what the client presents to the nodes.
type credential struct {
	file string // holds the credential; empty if it never changes

	mu    sync.Mutex // guards token, also while the file is read
	token string     // empty if there is none
}

// maxCredential is the largest file with a credential, in bytes.
const maxCredential = 64 << 10

func newCredential(token, file string) (*credential, error) {
	c := &credential{token: token, file: file}
	if file != "" {
		return c, c.read()
	}
	return c, checkCredential(token)
}

// read reads the file. If that fails, the token stays as it is.
func (c *credential) read() error {
	text, err := textfile.Read(c.file, maxCredential)
	if err != nil {
		return err
	}
	token := strings.TrimSpace(string(text))
	if err := checkCredential(token); err != nil {
		return fmt.Errorf("%s: %w", c.file, err)
	}
	c.token = token
	return nil
}

func checkCredential(token string) error {
	if invisible := textfile.FindInvisible(token); invisible != "" {
		return fmt.Errorf("the credential must be one word of visible ASCII, but has %s", invisible)
	}
	if strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return errors.New("the credential must be one word of visible ASCII")
	}
	return nil
}

func (c *credential) current() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.token
}

// renew is called after a node has refused a token. It reads the file again, unless another call
// has done so since, and reports whether there is a new token to try.
func (c *credential) renew(refused string) (bool, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.file == "" || c.token != refused {
		return c.token != refused, nil
	}
	err := c.read()
	return c.token != refused, err
}
