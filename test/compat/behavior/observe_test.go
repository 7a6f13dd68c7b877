//go:build linux

package behavior

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// masks replace what differs between two runs of one build. Revisions and tokens are not among them,
// because the nodes count from 1.
var masks = []struct {
	pattern *regexp.Regexp
	with    string
}{
	{regexp.MustCompile(`\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?Z?`), "<time>"},
	{regexp.MustCompile(`\b\d{4}-\d\d-\d\d$`), "<date>"},
	{regexp.MustCompile(`127\.0\.0\.1:\d+`), "<address>"},
	{regexp.MustCompile(`\bkim@[\w.-]+:\d+`), "<process>"},
	{regexp.MustCompile(`\b[0-9a-f]{32}\b`), "<id>"},
	{regexp.MustCompile(`\bfkv_[\w-]+`), "<secret>"},
	{regexp.MustCompile(`\b(the secret |credential  +)[a-z2-7]{10}\b`), "$1<id>"},
	{regexp.MustCompile(`\bplan-[0-9a-f]{24}\b`), "plan-<id>"},
	{regexp.MustCompile(`\b(clockMs|remainingMs|heldMs|ageMs)=\d+`), "$1=<ms>"},
	{regexp.MustCompile(`^(term  +|\.term=)\d+$`), "$1<term>"}, // a busy machine can cause an election
	{regexp.MustCompile(`\]\.index=\d+`), "].index=<number>"},  // of Raft's log, which also has entries for the clock
}

func (r *run) mask(text string) string {
	text = strings.ReplaceAll(text, r.dir, "<dir>")
	for _, m := range masks {
		text = m.pattern.ReplaceAllString(text, m.with)
	}
	return text
}

var padding = regexp.MustCompile(`(\S)  +`)

// outputLines returns the lines of a result for the standard output of a step.
func (r *run) outputLines(stdout string) (lines []string) {
	varies := r.mask(stdout) != stdout // and then so can the width of a table's columns
	for line := range strings.Lines(stdout) {
		line, complete := strings.CutSuffix(line, "\n")
		if fields := jsonFields(line); fields != nil {
			for _, field := range fields {
				lines = append(lines, "json "+r.mask(field))
			}
		} else if line = r.mask(line); varies {
			lines = append(lines, "out "+visible(padding.ReplaceAllString(line, "$1  ")))
		} else {
			lines = append(lines, "out "+visible(line))
		}
		if !complete {
			lines = append(lines, "no line end")
		}
	}
	return lines
}

// jsonFields returns a line for each value in a compact JSON object, so that a new field is a new
// line. It returns nil for other text.
func jsonFields(line string) (fields []string) {
	var compact bytes.Buffer
	if json.Compact(&compact, []byte(line)) != nil || compact.String() != line || line[0] != '{' {
		return nil
	}
	var walk func(path string, value json.RawMessage)
	walk = func(path string, value json.RawMessage) {
		var object map[string]json.RawMessage
		var list []json.RawMessage
		switch {
		case json.Unmarshal(value, &object) == nil && len(object) > 0:
			for _, name := range slices.Sorted(maps.Keys(object)) {
				walk(path+"."+name, object[name])
			}
		case json.Unmarshal(value, &list) == nil && len(list) > 0:
			for i, item := range list {
				walk(fmt.Sprintf("%s[%d]", path, i), item)
			}
		default:
			fields = append(fields, path+"="+string(value))
		}
	}
	walk("", json.RawMessage(line))
	return fields
}

// visible returns text as it is, or in quotes if a part of it could be overlooked.
func visible(text string) string {
	hidden := strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) || r == utf8.RuneError })
	if hidden || text == "" || text[0] == '"' || text != strings.TrimSpace(text) {
		return strconv.Quote(text)
	}
	return text
}

// changes returns a line for each file and key that has changed since the last call.
func (r *run) changes() (lines []string, err error) {
	before := r.state
	r.state = map[string]string{}
	if err := r.readFiles(); err != nil {
		return nil, err
	}
	if err := r.readKeys(); err != nil {
		return nil, err
	}
	for name, now := range r.state {
		if before[name] != now {
			lines = append(lines, name+" "+now)
		}
	}
	for name := range before {
		if r.state[name] == "" {
			lines = append(lines, name+" is gone")
		}
	}
	slices.Sort(lines)
	return lines, nil
}

func (r *run) readFiles() error {
	work := os.DirFS(r.path("work"))
	return fs.WalkDir(work, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		data, err := fs.ReadFile(work, name)
		r.state["file "+visible(name)] = info.Mode().String() + " " + r.describe(data)
		return err
	})
}

// readKeys reads all keys over plain HTTP, which each release serves.
func (r *run) readKeys() error {
	query := url.Values{"values": {"true"}, "limit": {strconv.Itoa(wire.MaxPage)}}
	for {
		var page wire.List
		if err := r.get(wire.RouteKV+"?"+query.Encode(), &page); err != nil {
			return fmt.Errorf("list the keys: %w", err)
		}
		for _, k := range page.Keys {
			if strings.HasSuffix(k.Key, "/@rollout") {
				continue // its revisions depend on when the consumers report
			}
			data, err := k.Value.Bytes()
			if err != nil {
				return err
			}
			r.state["key "+visible(r.mask(k.Key))] = strings.TrimSpace(fmt.Sprintf("v%d %s %s", k.Version, r.describe(data), k.ContentType))
		}
		if page.Next == "" {
			return nil
		}
		query.Set("after", page.Next)
	}
}

// get reads JSON from the node as its administrator.
func (r *run) get(path string, into any) error {
	request, err := http.NewRequest(http.MethodGet, r.node.Endpoint()+path, nil)
	if err != nil {
		return err
	}
	request.Close = true
	if secret := r.adminSecret(); secret != "" {
		request.Header.Set("Authorization", "Bearer "+secret)
	}
	response, err := (&http.Client{Timeout: patience}).Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %s", response.Status)
	}
	return json.NewDecoder(response.Body).Decode(into)
}

// adminSecret returns the administrator's credential, which is empty without access control.
func (r *run) adminSecret() string {
	secret, _ := os.ReadFile(filepath.Join(r.node.Data(), "admin.secret"))
	return strings.TrimSpace(string(secret))
}

// describe returns the contents of a file or a key for one line.
func (r *run) describe(data []byte) string {
	text := r.mask(string(data))
	if len(text) > 400 {
		return fmt.Sprintf("%d bytes with the sum %.8x", len(text), sha256.Sum256([]byte(text)))
	}
	return strconv.Quote(text)
}
