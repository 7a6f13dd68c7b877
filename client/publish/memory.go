package publish

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"sync"
	"time"
)

// Memory is a Bucket for tests. Its zero value is empty.
type Memory struct {
	mu      sync.Mutex
	objects map[string]memoryObject
}

type memoryObject struct {
	content  []byte
	modified time.Time
}

// Create implements Bucket.
func (m *Memory) Create(_ context.Context, path string, size int64, r io.Reader) error {
	content, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	if int64(len(content)) != size {
		return fmt.Errorf("%s has %d bytes instead of %d", path, len(content), size)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, there := m.objects[path]; there {
		return fmt.Errorf("create %s: %w", path, fs.ErrExist)
	}
	if m.objects == nil {
		m.objects = map[string]memoryObject{}
	}
	m.objects[path] = memoryObject{content, time.Now()}
	return nil
}

// Open implements Bucket.
func (m *Memory) Open(_ context.Context, path string) (io.ReadCloser, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	o, there := m.objects[path]
	if !there {
		return nil, fmt.Errorf("open %s: %w", path, fs.ErrNotExist)
	}
	return io.NopCloser(bytes.NewReader(o.content)), nil
}

// Delete implements Bucket.
func (m *Memory) Delete(_ context.Context, path string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, there := m.objects[path]; !there {
		return fmt.Errorf("delete %s: %w", path, fs.ErrNotExist)
	}
	delete(m.objects, path)
	return nil
}

// List implements Bucket.
func (m *Memory) List(_ context.Context, prefix string, each func(path string, size int64, modified time.Time) error) error {
	m.mu.Lock()
	found := map[string]memoryObject{}
	for path, o := range m.objects {
		if strings.HasPrefix(path, prefix) {
			found[path] = o
		}
	}
	m.mu.Unlock()
	for path, o := range found {
		if err := each(path, int64(len(o.content)), o.modified); err != nil {
			return err
		}
	}
	return nil
}
