package client

import (
	"encoding/json"
	"testing"
)

// If this fails, a Go program gets other types than its file had, or servers among its configuration.
func TestDecodeTree(t *testing.T) {
	tree := &Tree{Keys: map[string]TreeKey{
		"app/db/port": {Value: []byte("5432")},
		"app/tag":     {Value: []byte("1.10"), Kind: "string"},
		"app/id":      {Value: []byte("99999999999999999999"), Kind: "number"},
		"app/server":  {Value: []byte("up"), Leased: true},
		"other/tag":   {Value: []byte("2")},
	}}
	var got struct {
		DB          struct{ Port int }
		Tag, Server string
		ID          any
	}
	if err := tree.Decode("app/", &got); err != nil || got.DB.Port != 5432 || got.Tag != "1.10" || got.Server != "" || got.ID != json.Number("99999999999999999999") {
		t.Errorf("decoded %+v, %v", got, err)
	}
}
