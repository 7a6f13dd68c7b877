package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"

	"github.com/goreleaser/nfpm/v2/files"
)

// writeManuals writes the man pages and completion scripts to dir, and returns the names of the pages.
// They come from a binary for this machine, because those of the release may not run here.
func writeManuals(dir string) (pages []string, err error) {
	binary, plain := filepath.Join(dir, "fencekv"), filepath.Join(dir, "plain")
	host := platform{runtime.GOOS, runtime.GOARCH}
	if _, err := host.goCommand("build", "-trimpath", "-buildvcs=false", "-ldflags=-w", "-o", binary, mainPackage); err != nil {
		return nil, err
	}
	fencekv := func(args ...string) (string, error) {
		cmd := exec.Command(binary, args...)
		cmd.Env = []string{"HOME=" + dir} // none of the user's settings
		return output(cmd)
	}
	generated := map[string][]byte{}
	for _, shell := range []string{"bash", "zsh", "fish"} {
		script, err := fencekv("completion", shell)
		if err != nil {
			return nil, err
		}
		generated["fencekv."+shell] = []byte(script + "\n")
	}
	if _, err := fencekv("man", plain); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(plain)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		page, err := os.ReadFile(filepath.Join(plain, entry.Name()))
		if err != nil {
			return nil, err
		}
		var compressed bytes.Buffer
		w := gzip.NewWriter(&compressed)
		_, err = w.Write(page)
		if err := errors.Join(err, w.Close()); err != nil {
			return nil, err
		}
		name := entry.Name() + ".gz"
		generated[name], pages = compressed.Bytes(), append(pages, name)
	}
	return pages, writeFiles(dir, generated)
}

// manuals lists the files of writeManuals. Distributions differ in the directory for zsh.
func (r release) manuals(zshDir string) files.Contents {
	all := files.Contents{
		file(filepath.Join(r.manualDir, "fencekv.bash"), "/usr/share/bash-completion/completions/fencekv", 0o644),
		file(filepath.Join(r.manualDir, "fencekv.zsh"), "/usr/share/zsh/"+zshDir+"/_fencekv", 0o644),
		file(filepath.Join(r.manualDir, "fencekv.fish"), "/usr/share/fish/vendor_completions.d/fencekv.fish", 0o644),
	}
	for _, name := range r.manPages {
		all = append(all, file(filepath.Join(r.manualDir, name), "/usr/share/man/man1/"+name, 0o644))
	}
	return all
}
