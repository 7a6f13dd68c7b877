package main

import (
	"context"
	"fmt"
	"net/http"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// treeCall is a way to read all keys under a prefix from fencekv, with their values.
type treeCall string

const (
	viaTree     treeCall = ""
	viaDocument treeCall = "document"
	viaAll      treeCall = "all"
	viaList     treeCall = "list"
)

var treeReaders = map[treeCall]func(context.Context, *client.Client, work) error{
	viaTree: readTree, viaDocument: readDocument, viaAll: readAll, viaList: readList,
}

func readTree(ctx context.Context, c *client.Client, w work) error {
	tree, err := c.Tree(ctx, w.keyPrefix()+"/")
	if err != nil {
		return err
	}
	return w.checkCount(len(tree.Keys))
}

func readDocument(ctx context.Context, c *client.Client, w work) error {
	a, err := c.Do(ctx, client.Call{Method: http.MethodGet, Path: wire.RouteDocument + w.keyPrefix() + "/"})
	if err == nil && int64(len(a.Body)) < w.keys*int64(w.size) {
		err = fmt.Errorf("the document has only %d bytes", len(a.Body))
	}
	return err
}

// readAll leaves the size of the pages to the client.
func readAll(ctx context.Context, c *client.Client, w work) error {
	size := 0
	for key, err := range c.All(ctx, w.keyPrefix()+"/", client.Values()) {
		if err != nil {
			return err
		}
		size += valueSize(key)
	}
	return w.checkCount(size / w.size)
}

// readList asks for the largest pages.
func readList(ctx context.Context, c *client.Client, w work) error {
	for size, next := 0, ""; ; {
		page, err := c.List(ctx, w.keyPrefix()+"/", client.Values(), client.Limit(wire.MaxPage), client.After(next))
		if err != nil {
			return err
		}
		for _, key := range page.Keys {
			size += valueSize(key)
		}
		if next = page.Next; next == "" {
			return w.checkCount(size / w.size)
		}
	}
}

// valueSize returns 0 for a key without a value, so that the count fails.
func valueSize(key client.ListedKey) int {
	value, _ := key.Bytes()
	return len(value)
}
