package client

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/fencekv/fencekv/internal/cacheorigin"
)

const configCacheFormat = 1

var errIrregularCache = errors.New("it is not a regular file")

// configCache keeps the last good document of a LiveConfig in a file.
type configCache struct {
	path      string // empty if there is no cache
	layers    []string
	endpoints []string
	written   configDocument // by this process
}

// configCacheFile is the format that all clients share.
type configCacheFile struct {
	Format    int      `json:"format"`
	Layers    []string `json:"layers"`
	Endpoints []string `json:"endpoints"` // of the writer; 0.6.0 names none
	configDocument
}

func newConfigCache(path string, layers, endpoints []string) configCache {
	if absolute, err := filepath.Abs(path); path != "" && err == nil { // the program may change its directory
		path = absolute
	}
	return configCache{path: path, layers: layers, endpoints: endpoints}
}

// findFlaw returns a flaw that the next write would hide until an outage.
func (c *configCache) findFlaw() error {
	return cacheorigin.FindFlaw(c.path, func() error {
		_, err := c.read()
		return err
	})
}

// read returns nil without an error if there is no file.
func (c *configCache) read() (*configDocument, error) {
	if c.path == "" {
		return nil, nil
	}
	text, err := readPrivateFile(c.path)
	var saved configCacheFile
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	case json.Unmarshal(text, &saved) != nil || saved.Format != configCacheFormat || !saved.isComplete():
		return nil, errors.New("it is damaged, or has an unknown format")
	case !slices.Equal(saved.Layers, c.layers):
		return nil, errors.New("it belongs to other layers")
	}
	if err := cacheorigin.Check(saved.Endpoints, c.endpoints); err != nil {
		return nil, err
	}
	return &saved.configDocument, nil
}

// write replaces the file in one step. It can't use package durable, which would add a module to users' programs.
func (c *configCache) write(d configDocument) error {
	isWritten := c.written.Digest == d.Digest && sameOrigins(c.written.Origins, d.Origins)
	if c.path == "" || isWritten {
		return nil
	}
	if old, err := os.Stat(c.path); err == nil && !old.Mode().IsRegular() {
		return errIrregularCache
	}
	file, err := os.CreateTemp(filepath.Dir(c.path), "."+filepath.Base(c.path)+".*")
	if err != nil {
		return err
	}
	err = errors.Join(newEncoder(file).Encode(configCacheFile{configCacheFormat, c.layers, c.endpoints, d}), file.Sync(), file.Close())
	if err == nil {
		err = os.Rename(file.Name(), c.path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(file.Name()))
	}
	c.written = d
	return nil
}

// readPrivateFile refuses a file that another user may have written.
func readPrivateFile(path string) ([]byte, error) {
	named, err := os.Lstat(path)
	if err != nil {
		return nil, err
	}
	if !named.Mode().IsRegular() {
		return nil, errIrregularCache
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	opened, err := file.Stat()
	if err != nil {
		return nil, err
	}
	if !isPrivateFile(opened) {
		return nil, errors.New("it must belong to this user, and have the mode 0600. " +
			"If Kubernetes' fsGroup changes it, set fsGroupChangePolicy: OnRootMismatch")
	}
	return io.ReadAll(io.LimitReader(file, maxAnswer))
}
