package client_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
)

// If this fails, a program that reads many keys sees half of somebody else's transaction. All pages
// of a list must be from the same revision. If the store no longer keeps that revision, the caller
// must get an error.
func TestAllReadsOneState(t *testing.T) {
	c := clientOf(t, clienttest.New(t))
	for i := range 6 {
		if _, err := c.Put(t.Context(), fmt.Sprintf("app/%d", i), []byte("old")); err != nil {
			t.Fatal(err)
		}
	}
	move := func() error { // changes keys on several pages at once
		_, err := c.Txn(t.Context(), "app/", []client.Op{
			client.DeleteOp("app/4", client.Exists()), client.PutOp("app/1", []byte("new"), client.Exists()),
			client.PutOp("app/5", []byte("new"), client.Exists()), client.PutOp("app/9", []byte("new"), client.Absent()),
		})
		return err
	}
	seen, moved := "", false
	for key, err := range c.All(t.Context(), "app/", client.Limit(2), client.Values()) {
		if err != nil {
			t.Fatal(err)
		}
		value, err := key.Bytes()
		seen += fmt.Sprintf("%s=%s %d ", key.Key, value, key.CreateRevision)
		if !moved {
			moved = true
			err = errors.Join(err, move())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if want := "app/0=old 1 app/1=old 2 app/2=old 3 app/3=old 4 app/4=old 5 app/5=old 6 "; seen != want {
		t.Errorf("listed %q, want %q", seen, want)
	}
	now, err := c.Tree(t.Context(), "app/")
	if err != nil || now.Revision != 7 || len(now.Keys) != 6 || string(now.Keys["app/9"].Value) != "new" || now.Keys["app/0"].Revision != 1 {
		t.Fatalf("now %+v, %v", now, err)
	}
	for range 20 {
		if _, err := c.Put(t.Context(), "app/0", []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	var gone *client.CompactedError
	if _, err := c.List(t.Context(), "app/", client.AsOf(now.Revision)); !errors.As(err, &gone) {
		t.Errorf("a revision that is no longer kept: %v", err)
	}
	if _, err := c.List(t.Context(), "app/", client.AsOf(1000)); client.CodeOf(err) != "invalid_request" {
		t.Errorf("a future revision: %v", err)
	}
}

// If this fails, a key that is written all the time keeps programs from reading its prefix.
func TestAllWithHotKey(t *testing.T) {
	c := clientOf(t, clienttest.New(t))
	for _, key := range []string{"app/a", "app/b", "app/hot"} {
		if _, err := c.Put(t.Context(), key, []byte("old")); err != nil {
			t.Fatal(err)
		}
	}
	seen := ""
	for key, err := range c.All(t.Context(), "app/", client.Limit(1), client.Values()) {
		if err != nil {
			t.Fatal(err)
		}
		value, err := key.Bytes()
		if err != nil {
			t.Fatal(err)
		}
		seen += fmt.Sprintf("%s=%s ", key.Key, value)
		for range 10 { // more than the store keeps
			if _, err := c.Put(t.Context(), "app/hot", []byte("new")); err != nil {
				t.Fatal(err)
			}
		}
	}
	if want := "app/a=old app/b=old app/hot=old "; seen != want {
		t.Errorf("listed %q, want %q", seen, want)
	}
}
