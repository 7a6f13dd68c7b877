//go:build unix

package compat

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/jvm"
)

const layerPrograms = "testdata/programs/layers"

var layerLanguages = []string{"go", "python", "javascript", "java"}

// layeredSettings is what the programs print. The number is too large for a float.
const layeredSettings = "db2 9007199254740993\n"

// writeLayerCaches lets the follower of each client write its cache.
func writeLayerCaches(d *desk) {
	d.start()
	d.write("layers.yaml", "defaults: {db: {host: db1, id: 9007199254740993}, greeting: süß}\nweb: {db: {host: db2}}\n")
	d.fencekv("apply", "layers.yaml", "cfg/")
	timeout := fmt.Sprint(harness.Patience.Milliseconds())
	client := func() jvm.ClassPath { return jvm.ClassPath{d.release.jar(d.t)} }
	for _, language := range layerLanguages {
		program := d.layerProgram(language, d.release.Source(d.t), d.release.runGo, client)
		d.same("the settings in "+language, d.run("env", append(program, timeout, language+".cache")...), layeredSettings)
	}
}

// useLayerCaches has no cluster. Processes may share a cache, so each client starts from those of all.
func useLayerCaches(d *desk) {
	args := []string{"100"}
	for _, language := range layerLanguages {
		args = append(args, language+".cache")
	}
	client := func() jvm.ClassPath { return thisJavaClient(d.t) }
	namesEndpoints := slices.Contains(releasesSince("0.7.0"), d.release)
	commands := map[string][]string{}
	for _, language := range layerLanguages {
		commands[language] = slices.Concat(d.layerProgram(language, Root(d.t), runTodaysGo, client), args)
		if namesEndpoints {
			d.refused("written for http", "env", commands[language]...)
		}
	}
	d.adoptCaches(args[1:]...)
	for language, command := range commands {
		d.same("the settings in "+language, d.run("env", command...), strings.Repeat(layeredSettings, len(layerLanguages)))
	}
}

type goCommand func(t testing.TB, dir string, args ...string) string

func runTodaysGo(t testing.TB, dir string, args ...string) string { return run(t, dir, "go", args...) }

// layerProgram returns the arguments with which env runs a follower that uses the clients in source.
func (d *desk) layerProgram(language, source string, runGo goCommand, javaClient func() jvm.ClassPath) []string {
	dir, err := filepath.Abs(layerPrograms)
	check(d.t, err)
	switch language {
	case "go":
		binary := filepath.Join(d.t.TempDir(), "follower")
		runGo(d.t, source, "build", "-o", binary, dir+"/follower.go")
		return []string{binary}
	case "python":
		return []string{"PYTHONPATH=" + source + "/clients/python/src", needTool(d.t, "python3"), "-B", dir + "/follower.py"}
	case "javascript":
		return []string{"CLIENT=" + source + "/clients/javascript/fencekv.js", needTool(d.t, "node"), dir + "/follower.mjs"}
	}
	return javaClient().Compile(d.t, dir+"/Follower.java").Command("Follower").Args
}
