// Command vulnerabilities prints the known vulnerabilities in a Go program, and fails if there are any. It
// runs govulncheck. That would ask a web service for the known ones, so a machine that only reaches a proxy
// for Go modules could not check anything. The same list is in a Go module, and this program uses that.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

const (
	list    = "golang.org/x/vulndb"
	scanner = "golang.org/x/vuln/cmd/govulncheck@v1.11.0"
)

func main() {
	if err := run(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "vulnerabilities:", err)
		os.Exit(1)
	}
}

func run(program string) error {
	output, err := exec.Command("go", "mod", "download", "-json", list+"@latest").Output()
	if err != nil {
		return fmt.Errorf("download %s: %w: %s", list, err, output)
	}
	var module struct{ Dir, Version string }
	if err := json.Unmarshal(output, &module); err != nil {
		return err
	}
	database, err := os.MkdirTemp("", "vulnerabilities")
	if err != nil {
		return err
	}
	defer os.RemoveAll(database)
	if err := writeIndex(database, filepath.Join(module.Dir, "data", "osv")); err != nil {
		return err
	}
	fmt.Printf("%s, compared with %s %s\n", program, list, module.Version)
	scan := exec.Command("go", "run", scanner, "-db", "file://"+database, "-mode", "binary", program)
	scan.Stdout, scan.Stderr = os.Stdout, os.Stderr
	return scan.Run()
}

// writeIndex makes a database for govulncheck from a directory with a file for each vulnerability. See
// https://go.dev/doc/security/vuln/database for the format.
func writeIndex(database, files string) error {
	if err := os.Symlink(files, filepath.Join(database, "ID")); err != nil {
		return err
	}
	type vulnerability struct {
		ID string `json:"id"`
	}
	type module struct {
		Path            string          `json:"path"`
		Vulnerabilities []vulnerability `json:"vulns"`
	}
	byPath := make(map[string]*module)
	var modules []*module
	names, err := filepath.Glob(filepath.Join(files, "*.json"))
	if err != nil {
		return err
	}
	if len(names) == 0 {
		return fmt.Errorf("%s has no files: the module has changed", files)
	}
	for _, name := range names {
		data, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		var entry struct {
			vulnerability
			Affected []struct {
				Package struct{ Name string }
			}
		}
		if err := json.Unmarshal(data, &entry); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		for _, affected := range entry.Affected {
			path := affected.Package.Name
			if byPath[path] == nil {
				byPath[path] = &module{Path: path}
				modules = append(modules, byPath[path])
			}
			if m := byPath[path]; !slices.Contains(m.Vulnerabilities, entry.vulnerability) {
				m.Vulnerabilities = append(m.Vulnerabilities, entry.vulnerability)
			}
		}
	}
	index := filepath.Join(database, "index")
	if err := os.Mkdir(index, 0o755); err != nil {
		return err
	}
	for name, content := range map[string]any{"db.json": map[string]string{"modified": "0001-01-01T00:00:00Z"}, "modules.json": modules} {
		data, err := json.Marshal(content)
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(index, name), data, 0o644); err != nil {
			return err
		}
	}
	return nil
}
