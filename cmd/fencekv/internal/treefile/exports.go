package treefile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/internal/text/jsonerror"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// The formats of other stores' exports.
const (
	formatConsul tree.Format = "consul"
	formatEtcd   tree.Format = "etcd"
)

// Consul's clients mark the keys of their locks and semaphores with these flags.
const (
	consulLockFlags      = 0x2ddccbc058a50c18
	consulSemaphoreFlags = 0xe0f69a2baa414de0
)

// exportedKey is an entry in an export of Consul or etcd.
type exportedKey struct {
	key     string // the full name in the other store
	value   []byte
	line    int
	leftOut string // why it is not imported; empty if it is
	flags   string // Consul's flags, unless they are 0
}

// detectExport returns the format of an export, or "" if text is none. Without this check, an export
// of etcd would pass for configuration with the keys header/… and kvs.
func detectExport(text []byte, maxEntries int) tree.Format {
	if !bytes.Contains(text, []byte(`"flags"`)) && !bytes.Contains(text, []byte(`"cluster_id"`)) {
		return ""
	}
	plain, mistake := textfile.PlainJSON("", text, maxEntries)
	if mistake == nil {
		text = plain
	}
	switch text = bytes.TrimSpace(text); {
	case bytes.HasPrefix(text, []byte("[")) && bytes.HasPrefix(bytes.TrimSpace(text[1:]), []byte("{")) && bytes.Contains(text, []byte(`"flags"`)):
		return formatConsul // configuration is never a list
	case bytes.HasPrefix(text, []byte(`{"header":{"cluster_id":`)):
		return formatEtcd // even if it is cut off
	}
	var reformatted etcdExport
	if mistake == nil && json.Unmarshal(text, &reformatted) == nil && reformatted.hasHeader() {
		return formatEtcd
	}
	return ""
}

// importTree reads an export, and returns its keys under from. If from is empty, all keys must be
// under prefix. Leading slashes don't count.
func importTree(path string, format tree.Format, text []byte, prefix string, f *Flags) (Tree, error) {
	from := f.from
	t := Tree{Tree: tree.Tree{}, Untyped: true, Imported: true, LeftOut: map[string]bool{}}
	if from != "" && !strings.HasSuffix(from, "/") {
		return t, fmt.Errorf("%s %q must end in a slash", f.wording().Name("from"), from)
	}
	entries, err := parseExport(path, format, text, f.MaxEntries())
	if err != nil {
		return t, err
	}
	source, outside := cmp.Or(from, prefix), 0
	names := map[string]string{} // the names in the export, by key
	for _, e := range entries {
		key, inside := strings.CutPrefix(strings.TrimPrefix(e.key, "/"), strings.TrimPrefix(source, "/"))
		v := tree.Value{Data: e.value, Position: fmt.Sprintf("%s:%d", path, e.line)}
		switch {
		case !inside && from == "":
			return t, fmt.Errorf("%s has the key %q, which is not under %s\nName the prefix to import with %s, or all keys with %s. Nothing was changed",
				path, e.key, prefix, f.wording().Set("from", "OLD/"), f.wording().Set("from", "/"))
		case !inside:
			outside++
		case e.leftOut != "":
			t.LeftOut[key] = true
			t.Notes = append(t.Notes, fmt.Sprintf("left out %q: %s", e.key, e.leftOut))
		case names[key] != "":
			t.Mistakes.add(v, 0, "%q and %q would both become %q", names[key], e.key, prefix+key)
		default:
			t.Tree[key], names[key] = v, e.key
			if e.flags != "" {
				t.Notes = append(t.Notes, fmt.Sprintf("left out the flags of %q: %s", e.key, e.flags))
			}
		}
	}
	if outside > 0 {
		t.Notes = append(t.Notes, fmt.Sprintf("left out %s outside %s", term.CountOf(outside, "key"), from))
	}
	if len(t.Tree) == 0 {
		lines := []string{path + " has no keys to import under " + source, "Check the prefix of the export, and its leading slash. Nothing was changed."}
		return t, errors.New(strings.Join(append(lines, t.Notes...), "\n"))
	}
	return t, nil
}

func parseExport(path string, format tree.Format, text []byte, maxEntries int) ([]exportedKey, error) {
	parse, command := parseConsul, "consul kv export PREFIX/"
	if format == formatEtcd {
		parse, command = parseEtcd, "etcdctl get --prefix PREFIX/ -w json"
	}
	text, err := textfile.JSONUpTo(path, text, maxEntries)
	if err != nil {
		return nil, fmt.Errorf("%w\nNothing was changed. Export again with: %s", err, command)
	}
	entries, err := parse(text)
	if wrongType, ok := errors.AsType[*jsonerror.TypeError](err); ok {
		err = wrongType
	}
	if err != nil {
		return nil, fmt.Errorf("%s can't be imported: %w\nNothing was changed. Export again with: %s", path, err, command)
	}
	return entries, nil
}

func parseConsul(text []byte) ([]exportedKey, error) {
	var list []json.RawMessage
	if err := jsonerror.Unmarshal(text, &list); err != nil {
		return nil, err
	}
	type entry struct {
		Key, Namespace, Partition string
		Flags                     json.Number
		Value                     []byte
	}
	namespaces := map[[2]string]bool{}
	return parseEntries(text, list, func(e entry) (exportedKey, error) {
		k := exportedKey{key: e.Key, value: e.Value}
		namespaces[[2]string{e.Partition, e.Namespace}] = true
		// The flags are compared as floats, because jq rounds them when it filters an export.
		switch flags, err := e.Flags.Float64(); {
		case e.Key == "" || e.Value == nil || err != nil:
			return k, errors.New("it needs a key, flags and a value")
		case len(namespaces) > 1:
			return k, errors.New("it is from another namespace or partition than the first")
		case flags == consulLockFlags || flags == consulSemaphoreFlags:
			k.leftOut = "it belongs to a lock or semaphore"
		case strings.HasSuffix(e.Key, "/") && len(e.Value) == 0:
			k.leftOut = "it only marks a folder"
		case flags != 0:
			k.flags = e.Flags.String()
		}
		return k, nil
	})
}

// etcdExport is the output of etcdctl get. It omits all fields that are empty or zero.
type etcdExport struct {
	Header map[string]json.RawMessage
	Kvs    []json.RawMessage
	More   bool
	Count  json.Number
}

func (e etcdExport) hasHeader() bool {
	return e.Header["cluster_id"] != nil && e.Header["member_id"] != nil && e.Header["revision"] != nil
}

func parseEtcd(text []byte) ([]exportedKey, error) {
	var export etcdExport
	switch err := jsonerror.Unmarshal(text, &export); {
	case err != nil:
		return nil, err
	case !export.hasHeader():
		return nil, errors.New("it lacks etcd's header")
	case export.More:
		return nil, fmt.Errorf("it has only %d of %s keys, as with --limit", len(export.Kvs), export.Count)
	}
	type entry struct {
		Key, Value []byte
		Lease      json.Number
	}
	entries, err := parseEntries(text, export.Kvs, func(e entry) (exportedKey, error) {
		k := exportedKey{key: string(e.Key), value: e.Value}
		switch {
		case k.key == "":
			return k, errors.New("it needs a key")
		case e.Lease != "" && e.Lease != "0":
			k.leftOut = "it has a lease, and would never expire here"
		case strings.HasSuffix(k.key, "/") && len(e.Value) == 0:
			k.leftOut = "it only marks a folder"
		}
		return k, nil
	})
	// Importing the output of --keys-only would empty every value.
	hasValues := slices.ContainsFunc(entries, func(k exportedKey) bool { return k.value != nil })
	if !hasValues && slices.ContainsFunc(entries, func(k exportedKey) bool { return k.leftOut == "" }) {
		return nil, errors.New("it has no values, as with --keys-only")
	}
	return entries, err
}

// parseEntries decodes and converts each element of list, and finds its line in text.
func parseEntries[E any](text []byte, list []json.RawMessage, convert func(E) (exportedKey, error)) ([]exportedKey, error) {
	entries, line := make([]exportedKey, len(list)), 1
	for i, raw := range list {
		before, after, _ := bytes.Cut(text, raw)
		line += bytes.Count(before, []byte("\n"))
		var e E
		err := jsonerror.Unmarshal(raw, &e)
		if err == nil {
			entries[i], err = convert(e)
		}
		if err != nil {
			return nil, fmt.Errorf("entry %d on line %d: %w", i+1, line, err)
		}
		entries[i].line = line
		text, line = after, line+bytes.Count(raw, []byte("\n"))
	}
	return entries, nil
}
