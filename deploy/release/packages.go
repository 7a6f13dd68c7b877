package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
	"github.com/goreleaser/nfpm/v2/rpm"
)

const (
	docDir   = "/usr/share/doc/fencekv/"
	shareDir = "/usr/share/fencekv/"
)

// contents lists the files of an archive or a package. The generated ones are in stage.
func (r release) contents(p platform, stage string) files.Contents {
	all := files.Contents{
		file(filepath.Join(stage, "fencekv"), "/usr/bin/fencekv", 0o755),
		file(filepath.Join(stage, "LICENSE"), docDir+"LICENSE", 0o644),
		file(filepath.Join(stage, noticesFile), docDir+noticesFile, 0o644),
		file(descriptionFile, shareDir+"openapi.yaml", 0o644),
		file("deploy/prometheus/prometheus.yaml", shareDir+"prometheus.yaml", 0o644),
		file("deploy/prometheus/alerts.yaml", shareDir+"alerts.yaml", 0o644),
		file("deploy/grafana/dashboard.json", shareDir+"dashboard.json", 0o644),
	}
	if p.os == "linux" {
		all = append(all, file("deploy/systemd/fencekv.service", "/usr/lib/systemd/system/fencekv.service", 0o644))
	}
	return append(all, r.docFiles()...)
}

func file(source, destination string, mode os.FileMode) *files.Content {
	return &files.Content{Source: source, Destination: destination, FileInfo: &files.ContentFileInfo{Mode: mode}}
}

// archive returns a tar.gz that has all files in the directory dir. The docs keep their subdirectories,
// and the man pages are in dir/share.
func (r release) archive(dir string, all files.Contents) ([]byte, error) {
	var out bytes.Buffer
	compressed := gzip.NewWriter(&out)
	w := tar.NewWriter(compressed)
	for _, f := range slices.Concat(all, r.manuals("site-functions")) {
		name, isDoc := strings.CutPrefix(f.Destination, docDir)
		if !isDoc {
			name = filepath.Base(f.Destination)
		}
		if !slices.Contains(all, f) {
			name = strings.TrimPrefix(f.Destination, "/usr/")
		}
		content, err := os.ReadFile(f.Source)
		if err != nil {
			return nil, err
		}
		header := tar.Header{
			Name: dir + "/" + name, Mode: int64(f.FileInfo.Mode), Size: int64(len(content)), ModTime: r.date,
		}
		if err := w.WriteHeader(&header); err != nil {
			return nil, err
		}
		if _, err := w.Write(content); err != nil {
			return nil, err
		}
	}
	err := errors.Join(w.Close(), compressed.Close())
	return out.Bytes(), err
}

// linuxPackage returns a deb or an rpm.
func (r release) linuxPackage(format string, p platform, stage string) ([]byte, error) {
	info := &nfpm.Info{
		Name: "fencekv", Version: r.version, Arch: p.arch, MTime: r.date,
		Section: "database", Priority: "optional", License: "Apache-2.0",
		Maintainer: "The fencekv authors",
		Description: "Replicated key-value store with fencing tokens\n" +
			"fencekv grants locks, and refuses the writes of workers that have lost theirs.",
	}
	info.Scripts = nfpm.Scripts{
		PostInstall: "deploy/systemd/postinstall", PreRemove: "deploy/systemd/preremove", PostRemove: "deploy/systemd/postremove",
	}
	var packager nfpm.Packager
	if format == "deb" {
		packager, info.Depends = deb.Default, []string{"passwd"}
		info.Contents = append(r.contents(p, stage), file("LICENSE", docDir+"copyright", 0o644))
		info.Contents = append(info.Contents, r.manuals("vendor-completions")...)
	} else {
		packager, info.Depends = rpm.DefaultRPM, []string{"/bin/sh", "/usr/sbin/useradd"}
		info.Contents = append(r.contents(p, stage), &files.Content{Destination: docDir, Type: files.TypeDir}, &files.Content{Destination: shareDir, Type: files.TypeDir})
		info.Contents = slices.Concat(info.Contents, r.docDirs(), r.manuals("site-functions"))
		info.RPM.BuildHost = "localhost"
	}
	var out bytes.Buffer
	err := packager.Package(nfpm.WithDefaults(info), &out)
	return out.Bytes(), err
}
