package snapshot_test

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

// If this fails, a snapshot loses a part of an issuer or a login, or brings in one that no store can have.
func TestIssuersAndLogins(t *testing.T) {
	for name, damage := range map[string]func(*fsm.Issuer, *fsm.Login){
		"":                     func(*fsm.Issuer, *fsm.Login) {},
		"mappings in disorder": func(i *fsm.Issuer, _ *fsm.Login) { slices.Reverse(i.Mappings) },
		"too many keys":        func(i *fsm.Issuer, _ *fsm.Login) { i.Fetched = strings.Repeat("k", fsm.MaxIssuerKeyBytes+1) },
		"limit too high":       func(i *fsm.Issuer, _ *fsm.Login) { i.MaxTTLMs = fsm.MaxLoginTTLMs + 1 },
		"login without an end": func(_ *fsm.Issuer, l *fsm.Login) { l.Expires = 0 },
	} {
		issuer := &fsm.Issuer{
			Name: "ci", URL: "url", Audience: "audience", CA: strings.Repeat("c", fsm.MaxIssuerCABytes), Keys: "keys", Fetched: "fetched", MaxTTLMs: 3,
			Mappings: []fsm.Mapping{{Subject: "a", Principal: "p"}, {Subject: "b", Principal: "q"}},
		}
		login := &fsm.Login{Credential: fsm.Credential{ID: "id", Principal: "p", Sum: [32]byte{1}, Expires: 2}, Issuer: "ci", Subject: "a"}
		damage(issuer, login)
		b := fsm.NewBuilder(fsm.Header{Level: fsm.Level3, Settings: fsm.DefaultSettings()})
		b.AddIssuer(issuer)
		b.AddLogin(login)
		state, err := b.State()
		var file bytes.Buffer
		if err == nil {
			_, err = snapshot.Write(&file, state)
		}
		if err != nil {
			t.Fatal(err)
		}
		read, _, err := snapshot.Read(&file, snapshot.NoLimit)
		if _, corrupt := errors.AsType[*snapshot.CorruptError](err); corrupt != (name != "") {
			t.Errorf("%q: %v", name, err)
		} else if err == nil {
			if diff := cmp.Diff([]any{issuer, login}, []any{read.Issuer("ci"), read.Login("id")}); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		}
	}
}
