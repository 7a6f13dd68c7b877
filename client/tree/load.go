package tree

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/fencekv/fencekv/internal/text/lazy"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// Load reads a tree from a file or a directory. The name of a file says its format.
//
// In a directory, each file holds the value of one key, and its path is the key. A text becomes UTF-8
// with line feeds, and a newline at its end is not part of the value. Binary files stay as they are.
// Load skips files and directories that are hidden or that editors leave as backups, such as limits~
// and limits.bak.
func Load(path string) (Tree, error) { return Reader{}.Load(path) }

// Limits for a directory. The files that are parsed count as one file.
const (
	maxValueFile = 4<<20 + 4 // the largest value of any store, saved as UTF-16 with CR LF
	maxDirBytes  = 1 << 30
)

// dirFile is a file that is to be read.
type dirFile struct {
	path   string
	key    string // or the section of its keys
	format Format // empty if it is one value
}

func (r Reader) readDir(dir string) (Tree, Kinds, error) {
	p := newParser()
	p.expand = r.Expand
	files, err := r.list(p, dir)
	if err != nil {
		return nil, nil, err
	}
	for i, f := range files {
		if p.stopped {
			break
		}
		if r.Progress != nil {
			r.Progress(i, len(files))
		}
		data, err := textfile.ReadBytes(f.path, textfile.MaxData)
		if err != nil {
			return nil, nil, err
		}
		if f.format != "" {
			p.section = f.key
			p.parseFile(f.path, f.format, data)
		} else if before, twice := p.tree[f.key]; twice {
			p.report(secondValue(f.path, 0, f.key, before))
		} else if mistake := textfile.CheckValue(f.path, data); mistake != nil && r.Files != ExactValues {
			p.report(mistake)
		} else {
			p.tree[f.key] = Value{Data: r.valueOf(data), Position: f.path}
		}
	}
	return p.result()
}

func (r Reader) valueOf(data []byte) []byte {
	if r.Files != ExactValues {
		if text, isText := textfile.DecodeValue(data); isText {
			data = bytes.TrimSuffix(text, []byte("\n"))
		}
	}
	return bytes.Clone(data) // a small file is in a much larger buffer
}

// list returns the files to read. It checks their sizes before any is read, and reports mistakes to p.
func (r Reader) list(p *parser, dir string) (files []dirFile, err error) {
	top, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, err
	}
	var all, parsed int64 // bytes
	err = filepath.WalkDir(top, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || path == top:
			return err
		case p.stopped:
			return filepath.SkipAll
		case entry.IsDir() && notAKey().MatchString(entry.Name()):
			return filepath.SkipDir
		case entry.IsDir() || r.skips(entry.Name()):
			return nil
		}
		info, err := os.Stat(path) // follows symbolic links
		if err != nil {
			return err
		}
		relative, err := filepath.Rel(top, path)
		if err != nil {
			return err
		}
		f := r.fileAt(path, filepath.ToSlash(relative))
		if all += info.Size(); f.format != "" {
			parsed += info.Size()
		}
		switch {
		case !info.Mode().IsRegular():
			p.report(&textfile.Error{File: path, Text: "is not a regular file"})
		case f.format == "" && info.Size() > maxValueFile:
			all -= info.Size()
			p.report(&textfile.Error{File: path, Text: fmt.Sprintf("has %d bytes, but a value can have at most 1 MiB. Move it out of the directory", info.Size())})
		case parsed > textfile.MaxData:
			p.stop(&textfile.Error{File: path, Text: fmt.Sprintf("with this one, the files to parse have more than %d MiB, the limit for a directory", textfile.MaxData>>20)})
		case all > maxDirBytes:
			p.stop(textfile.TooLarge(dir, maxDirBytes))
		case len(files) == textfile.MaxEntries:
			p.stop(textfile.TooMany(dir))
		default:
			files = append(files, f)
		}
		return nil
	})
	return files, err
}

var (
	// notAKey matches the names of hidden files and of backups.
	notAKey = lazy.Regexp(`^\.|~$|^#.*#$|(?i:\.(bak|orig))$`)
	// hiddenEnv matches the hidden files that hold configuration.
	hiddenEnv = lazy.Regexp(`(?i)^\.env([._-][a-z0-9_.-]+)?$`)
)

func (r Reader) parsesFiles() bool { return r.Files == Sections || r.Files == Merged }

func (r Reader) skips(name string) bool {
	if r.parsesFiles() && hiddenEnv().MatchString(name) && !strings.HasSuffix(name, ".swp") {
		name = name[1:]
	}
	return notAKey().MatchString(name)
}

func (r Reader) fileAt(file, relative string) dirFile {
	section, name := path.Split(relative)
	format, rest := splitName(name)
	if !r.parsesFiles() || format == "" || !strings.Contains(name, ".") {
		return dirFile{path: file, key: relative}
	}
	if r.Files == Sections && rest != "" {
		section += rest + "/"
	}
	return dirFile{file, section, format}
}
