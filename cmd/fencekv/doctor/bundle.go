package doctor

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/survey"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/shell"
)

// Bundle has what somebody else needs to understand a problem of a cluster.
//
// Nothing is filtered out of it. It is safe because it has only answers that the right "metrics" allows,
// and those contain no keys, values or credentials.
type Bundle struct {
	Files   map[string][]byte // by path
	Missing []string          // what could not be collected, and why
}

// Collect makes a bundle of whatever the nodes answer.
func Collect(ctx context.Context, nodes []*survey.Node) (*Bundle, error) {
	report := diagnose(probe(ctx, nodes), time.Now(), shell.Command)
	encoded, err := json.Marshal(report)
	if err != nil {
		return nil, err
	}
	b := &Bundle{Files: map[string][]byte{"doctor.txt": []byte(report.String()), "doctor.json": encoded}}
	var mu sync.Mutex // guards b
	var all sync.WaitGroup
	for i, n := range nodes {
		for file, target := range map[string]string{
			"status.json": wire.RouteStatus, "readyz.txt": wire.RouteReady + "?verbose", "metrics.txt": wire.RouteMetrics,
		} {
			// The number keeps equal names apart, and makes a name such as ".." harmless.
			path := fmt.Sprintf("%d-%s/%s", i+1, url.PathEscape(n.Name), file)
			all.Go(func() {
				body, err := fetch(ctx, n, target)
				mu.Lock()
				defer mu.Unlock()
				if err != nil {
					b.Missing = append(b.Missing, fmt.Sprintf("%s: %v", n, err))
				} else {
					b.Files[path] = body
				}
			})
		}
	}
	all.Wait()
	slices.Sort(b.Missing)
	b.Missing = slices.Compact(b.Missing)
	for _, line := range b.Missing {
		b.Files["missing.txt"] = fmt.Appendln(b.Files["missing.txt"], line)
	}
	return b, ctx.Err()
}

func fetch(ctx context.Context, n *survey.Node, target string) ([]byte, error) {
	if n.Err != nil {
		return nil, n.Err
	}
	answer, err := n.Get(ctx, target)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", target, err)
	}
	var problem wire.Problem
	if answer.Code != http.StatusOK && json.Unmarshal(answer.Body, &problem) == nil {
		return nil, fmt.Errorf("%s: %d %s", target, answer.Code, problem.Code)
	}
	return answer.Body, nil
}

// Pack writes the bundle as a .tar.gz archive.
func (b *Bundle) Pack(w io.Writer) error {
	zipped := gzip.NewWriter(w)
	archive := tar.NewWriter(zipped)
	now := time.Now().Truncate(time.Second)
	for _, path := range slices.Sorted(maps.Keys(b.Files)) {
		header := &tar.Header{Name: "fencekv-debug/" + path, Mode: 0o600, Size: int64(len(b.Files[path])), ModTime: now}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := archive.Write(b.Files[path]); err != nil {
			return err
		}
	}
	return errors.Join(archive.Close(), zipped.Close())
}
