package demo

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
)

// loadedFile is one --load.
type loadedFile struct{ path, prefix string }

func parseLoads(a *cli.App, values []string) (files []loadedFile, err error) {
	for _, value := range values {
		at := strings.LastIndexByte(value, '=')
		if at <= 0 {
			return nil, fmt.Errorf("--load %q must be FILE=PREFIX/\nFor example: --load web.yaml=cfg/web/", value)
		}
		file := loadedFile{path: a.ExpandHome(value[:at]), prefix: value[at+1:]}
		if file.path == "-" {
			return nil, errors.New("--load can't read standard input\nGive a file or a directory.")
		}
		if err := trees.ParsePrefix(file.prefix); err != nil {
			return nil, fmt.Errorf("--load: %w", err)
		}
		files = append(files, file)
	}
	return files, nil
}

// load runs fencekv apply for each file. As a process of its own, that sees none of the flags and variables
// with which the user reaches another cluster. It prints its warnings and errors, but not the plan.
func (s *sandbox) load(ctx context.Context, files []loadedFile) error {
	for _, file := range files {
		apply := s.ownCommand(s.clientEnviron(), "apply", "--in-parts", "--timeout=1m", "--", file.path, file.prefix)
		apply.Stderr = term.HandOver(s.app.Stderr)
		if err := proc.Run(ctx, apply); err != nil {
			return fmt.Errorf("can't load %s into %s (%w)\nCorrect the file. If it needs flags, apply it yourself instead of with --load.", file.path, file.prefix, err)
		}
	}
	return nil
}
