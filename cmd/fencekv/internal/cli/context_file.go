package cli

import (
	"fmt"
	"os"
	"path/filepath"

	"go.yaml.in/yaml/v4"

	"github.com/fencekv/fencekv/internal/sys/durable"
	"github.com/fencekv/fencekv/internal/sys/platform"
	"github.com/fencekv/fencekv/internal/text/shell"
	"github.com/fencekv/fencekv/internal/text/textfile"
	"github.com/fencekv/fencekv/internal/text/yamlfile"
)

// ClusterContext says how to reach one cluster. It names files, and holds no secret itself.
type ClusterContext struct {
	Addr          string `yaml:"addr" json:"addr"`
	AuthTokenFile string `yaml:"auth-token-file,omitempty" json:"authTokenFile,omitempty"`
	Login         `yaml:",inline"`
	CACert        string `yaml:"cacert,omitempty" json:"cacert,omitempty"`
	Cert          string `yaml:"cert,omitempty" json:"cert,omitempty"`
	Key           string `yaml:"key,omitempty" json:"key,omitempty"`
	Production    bool   `yaml:"production,omitempty" json:"production"`
}

// ContextFile holds all contexts of a user.
type ContextFile struct {
	Current  string                    `yaml:"current,omitempty" json:"current,omitempty"`
	Contexts map[string]ClusterContext `yaml:"contexts,omitempty" json:"contexts"`
}

// ContextPath returns where the contexts are kept, or an empty string if there is no home directory.
func ContextPath(a *App) string {
	switch file, config, home := a.Env(EnvContextFile), a.Env("XDG_CONFIG_HOME"), a.home(); {
	case file != "":
		return file
	case filepath.IsAbs(config):
		return filepath.Join(config, "fencekv", "contexts.yaml")
	case home != "":
		return filepath.Join(home, ".config", "fencekv", "contexts.yaml")
	}
	return ""
}

func ReadContexts(path string) (*ContextFile, error) {
	file := new(ContextFile)
	info, err := os.Stat(path)
	if err != nil {
		return file, nil // there is none, or a service runs with a home that it may not enter
	}
	if platform.OthersMay(info.Mode(), 0o022) { // they could point a credential at their own server
		return nil, fmt.Errorf("other users can change your contexts\nCheck the addresses in the file, then run: %s", shell.Command("chmod %d %s", 600, path))
	}
	if err := file.read(path); err != nil {
		return nil, fmt.Errorf("%w\nCorrect the file, or use --addr.", err)
	}
	return file, nil
}

func (f *ContextFile) read(path string) error {
	text, err := textfile.Read(path, textfile.MaxSettings)
	if err != nil {
		return err
	}
	top, err := yamlfile.ParseOne(path, text)
	if err != nil {
		return err
	}
	// A typo in "production" must not switch the question off.
	if err := top.Load(f, yaml.WithKnownFields()); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

func (f *ContextFile) Find(name string) (ClusterContext, error) {
	c := f.Contexts[name]
	if c.Addr == "" {
		return c, fmt.Errorf("there is no context named %q\nRun fencekv context ls to see the names.", name)
	}
	return c, nil
}

func (f *ContextFile) Write(path string) error {
	if path == "" {
		return fmt.Errorf("there is no home directory to keep contexts in\nSet HOME or %s.", EnvContextFile)
	}
	text, err := yaml.Marshal(f)
	if err != nil {
		return fmt.Errorf("encode contexts: %w", err)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return durable.WriteFile(path, 0o600, func(file *os.File) error {
		_, err := file.Write(text)
		return err
	})
}
