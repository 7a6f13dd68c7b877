package demo

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/targets"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
)

// loadedFile is one --load.
type loadedFile struct {
	path, prefix string
	isTarget     bool
}

func parseLoads(a *cli.App, values []string) (files []loadedFile, err error) {
	for _, value := range values {
		file, err := parseLoad(a, value)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	return files, nil
}

func parseLoad(a *cli.App, value string) (file loadedFile, err error) {
	target, err := targets.Load(a.ExpandHome(value))
	switch {
	case err != nil:
		return file, err
	case target != nil && target.ReadsStdin():
		return file, fmt.Errorf("%s reads standard input, which --load can't\nLoad a file with values for tests instead: --load FILE=%s", value, target.Prefix)
	case target != nil:
		return loadedFile{path: target.Path, prefix: target.Prefix, isTarget: true}, nil
	}
	at := strings.LastIndexByte(value, '=')
	if at <= 0 {
		return file, fmt.Errorf("--load %q must be FILE=PREFIX/, or a file with the line fencekvTarget: 2\nFor example: --load web.yaml=cfg/web/", value)
	}
	file = loadedFile{path: a.ExpandHome(value[:at]), prefix: value[at+1:]}
	if file.path == "-" {
		return file, errors.New("--load can't read standard input\nGive a file or a directory.")
	}
	if err := trees.ParsePrefix(file.prefix); err != nil {
		return file, fmt.Errorf("--load: %w", err)
	}
	return file, nil
}

// load runs fencekv apply for each file. As a process of its own, that sees none of the flags and variables
// with which the user reaches another cluster. It prints its warnings and errors, but not the plan.
func (s *sandbox) load(ctx context.Context, files []loadedFile) error {
	for _, file := range files {
		args, advice := []string{file.path, file.prefix}, " If it needs flags, load a target that has them."
		if file.isTarget {
			args, advice = []string{file.path}, ""
		}
		if s.data != s.scratch {
			advice += " To replace a hotfix or all keys of a file in the kept data, start without --load, and use fencekv apply."
		}
		apply := s.ownCommand(s.clientEnviron(), append([]string{"apply", "--in-parts", "--timeout=1m", "--rollout=false", "--yes", "--"}, args...)...)
		apply.Stderr = term.HandOver(s.app.Stderr)
		if err := proc.Run(ctx, apply); err != nil {
			return fmt.Errorf("can't load %s into %s (%w)\nCorrect the file.%s", file.path, file.prefix, err, advice)
		}
		if name := findUnparsed(file.path); name != "" {
			cli.Notef(s.app, "warning: each file in %s is stored as one text, even %s. To get a key for each of its values, "+
				"load a target with the line files: sections. See docs/configure/files.md#targets\n", term.Printable(file.path), term.Printable(name))
		}
	}
	return nil
}

// findUnparsed returns a file in a directory that has the ending of a format such as YAML, or "". It opens no file.
func findUnparsed(dir string) (found string) {
	_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error { // only a warning depends on it
		if err != nil || name == "." {
			return err
		}
		isHidden := strings.HasPrefix(entry.Name(), ".")
		if isHidden && entry.IsDir() {
			return fs.SkipDir
		}
		if _, unknown := tree.FormatOf("file" + path.Ext(name)); unknown == nil && !isHidden && !entry.IsDir() {
			found = name
			return fs.SkipAll
		}
		return nil
	})
	return found
}
