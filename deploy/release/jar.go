package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// jar builds the Java client, with the full text of the license. Another JDK may give other bytes.
func (r release) jar() ([]byte, error) {
	stage, err := os.MkdirTemp("", "fencekv-jar")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(stage)
	if err := writeFiles(stage, map[string][]byte{"LICENSE": r.licence}); err != nil {
		return nil, err
	}
	jar := filepath.Join(stage, "fencekv.jar")
	build := exec.Command("make", "jar", "JAR="+jar, "JAR_VERSION="+r.version, "JAR_DATE="+r.date.Format(time.RFC3339),
		"JAR_LICENSE="+filepath.Join(stage, "LICENSE"), "JAVACFLAGS=")
	if _, err := output(build); err != nil {
		return nil, fmt.Errorf("build the Java client, which needs JDK 25: %w", err)
	}
	return os.ReadFile(jar)
}
