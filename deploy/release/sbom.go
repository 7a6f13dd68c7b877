package main

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"net/url"
	"os"
	"strings"
	"time"

	cdx "github.com/CycloneDX/cyclonedx-go"
)

// sbom returns the list of a binary's modules in the CycloneDX format.
func (r release) sbom(binary string, deps []*dependency) ([]byte, error) {
	content, err := os.ReadFile(binary)
	if err != nil {
		return nil, err
	}
	self := component(&dependency{path: module, version: "v" + r.version, licences: []string{"Apache-2.0"}})
	self.Type = cdx.ComponentTypeApplication
	self.Hashes = &[]cdx.Hash{{Algorithm: cdx.HashAlgoSHA256, Value: fmt.Sprintf("%x", sha256.Sum256(content))}}

	var components []cdx.Component
	var refs []string
	for _, d := range deps {
		c := component(d)
		components, refs = append(components, c), append(refs, c.BOMRef)
	}
	bom := cdx.NewBOM()
	bom.Metadata = &cdx.Metadata{Timestamp: r.date.Format(time.RFC3339), Component: &self}
	bom.Components = &components
	bom.Dependencies = &[]cdx.Dependency{{Ref: self.BOMRef, Dependencies: &refs}}

	var out bytes.Buffer
	err = cdx.NewBOMEncoder(&out, cdx.BOMFileFormatJSON).SetPretty(true).EncodeVersion(bom, cdx.SpecVersion1_6)
	return out.Bytes(), err
}

func component(d *dependency) cdx.Component {
	id := "pkg:golang/" + d.path + "@" + url.QueryEscape(d.version)
	return cdx.Component{
		Type: cdx.ComponentTypeLibrary, Name: d.path, Version: d.version, BOMRef: id, PackageURL: id,
		Licenses: &cdx.Licenses{{Expression: strings.Join(d.licences, " AND ")}},
	}
}
